// TallyctlClient runs generated commands of tallyctl in the last phase of a run, if all members
// run, so that each command has only one right result. The commands change nothing: they ask, make
// plans, or must be refused for a wrong argument, name or certificate.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/node/node.h"
#include "sim/server/connections/tallyctl.h"
#include "sim/server/models/members_model.h"
#include "sim/server/platform/picker.h"

namespace tally::sim {

class TallyctlClient {
 public:
  TallyctlClient(ClientMachine& machine, const RaftHosts& hosts);

  void on_wake();

 private:
  struct Question {
    std::string words;
    Tallyctl::Command command;
    std::optional<int> exit = tools::kExitDone;  // nullopt: any failure
    std::string output = "*";                    // a pattern
    std::string_view reason = {};                // for the result, unless that is plain
    std::string needless = {};                   // the output instead, if there was nothing to do
  };

  std::vector<uint32_t> calm_members(VirtualTime since) const;
  void ask();
  Question draw_question(const Node& leader, const Access& access, bool is_json);
  Question draw_plan(const ModelMembers& now, bool is_json);
  Question draw_operation(const Access& access);
  Question draw_forbidden();
  std::string draw_list(const ModelMembers& now);
  void judge();

  ClientMachine& machine_;
  const RaftHosts& hosts_;
  Duration period_;
  VirtualTime next_at_;
  Picker picker_;
  uint64_t process_count_ = 0;
  Question question_;
  VirtualTime asked_at_{};
  std::unique_ptr<Tallyctl> process_;
};

}  // namespace tally::sim
