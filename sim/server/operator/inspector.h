// Inspector is the part of the administrator's work that leaves the cluster alone: it runs
// `tallyctl status` and `tallyctl backup`, and holds the drills (sim/server/drills/drill.h).
// It checks that the status names only leaders that were elected, that it succeeds only if every
// group has had a leader while it ran, and that it reports no split.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "sim/server/connections/client_machine.h"
#include "sim/server/connections/tallyctl.h"
#include "sim/server/drills/restore_drill.h"
#include "sim/server/hosts/server_host.h"
#include "sim/server/platform/backup_in_memory.h"

namespace tally::sim {

class Inspector {
 public:
  Inspector(ClientMachine& machine, const RaftHosts& hosts);

  void on_wake();
  void on_node_step(const ServerHost& host);
  // Call this after each step of a node in any other group.
  void on_state(size_t group, const Node& node);
  // `fault` is an UNSAFE_RECOVER or a BACKUP. Returns false if it has no effect.
  bool begin_fault(const Fault& fault, const ServerHost& host);
  // From now on, another cluster may answer in place of this one. Its answers are not judged.
  void expect_foreign_node() { may_meet_foreign_node_ = true; }
  // Ends the running commands, and begins no more.
  void stop();

 private:
  std::unique_ptr<Tallyctl> run(std::string words, uint32_t first_peer, Tallyctl::Command command);
  void check_status(const std::string& said);
  void check_verdict(const Tallyctl& status) const;

  ClientMachine& machine_;
  const RaftHosts& hosts_;
  Duration status_period_;
  VirtualTime next_status_at_;
  uint64_t process_count_ = 0;
  uint64_t drill_count_ = 0;
  bool may_meet_foreign_node_ = false;
  std::set<std::pair<NodeId, Term>> leaders_;
  std::vector<bool> has_led_;        // by group, since the last status began
  std::vector<GroupStates> states_;  // by group, while a backup runs
  BackupInMemory file_;
  std::unique_ptr<Tallyctl> status_;
  std::unique_ptr<Tallyctl> backup_;
};

}  // namespace tally::sim
