// Programs is what the machines of one run share: its set-up, its clock, its trace and its
// findings.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "sim/explain/properties.h"
#include "sim/plan/plan.h"
#include "sim/programs/config/cluster_file.h"
#include "sim/programs/findings/findings.h"
#include "sim/programs/machines/project_network.h"
#include "sim/world/host.h"
#include "sim/world/narrator.h"

namespace tally::sim {

class FaultRunner;
class Program;

// What programs have said through Antithesis's SDKs.
struct SdkState {
  bool is_used = false;
  bool is_setup_complete = false;
  Properties properties = {};
};

struct Programs {
  const ClusterSetup& setup;
  const RunSpec& spec;
  const HostEnv env;
  const Tracing tracing;
  const FaultRunner& faults;
  Findings& findings;
  Narrator* narrator = nullptr;  // null if the run is not traced
  const Story* story = nullptr;  // null if the run records none
  std::vector<Program*> all = {};
  ProjectNetwork network{*this};
  bool is_booting = true;    // until the first command of a template, or else the test
  VirtualTime test_begin{};  // when the cluster was ready
  Duration plan_delay{0};    // so long, the plan has waited for the clients
  SdkState sdk = {};
  std::shared_ptr<os::SharedVolumes> shared_volumes = std::make_shared<os::SharedVolumes>();
  bool reads_half_lines = false;  // which the end of the run has cut short
  std::vector<CoreFile> cores = {};
  mutable uint64_t last_ordinal = 0;  // see TraceLine::ordinal; it has no influence on the run

  VirtualTime now() const { return env.queue.now(); }
  int64_t plan_ms() const { return (now() - test_begin - plan_delay) / ms(1); }
  bool takes_stacks() const { return spec.takes_stacks || spec.explain; }
  uint32_t node_count() const { return static_cast<uint32_t>(setup.nodes.size()); }
  // `number` is that of the machine.
  Who who(uint32_t number) const;
  NodeNames node_names() const;
  // For verdicts. People know the nodes of a project by their services, as in "db (n1)".
  std::string name_of(Who who) const;
  void say(Who who, std::string_view text, TraceLine::Kind kind = TraceLine::kPlain) const;
  void say(uint32_t number, std::string_view text, TraceLine::Kind kind = TraceLine::kPlain) const {
    say(who(number), text, kind);
  }
  // Traces a line that a program has printed, after `label`. It may have any bytes.
  void write_log(uint32_t number, std::string_view label, std::string_view line,
                 const OutputWrites& writes) const;
  // Returns the place of what a program does now. REQUIRES: there is a `story`.
  StoryPlace next_place() const { return {now(), story->event_count(), ++last_ordinal}; }
  VirtualTime calm_until() const { return test_begin + setup.calm_start(env.params); }
};

}  // namespace tally::sim
