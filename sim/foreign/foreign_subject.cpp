#include "sim/foreign/foreign_subject.h"

#include <memory>
#include <utility>

#include "sim/foreign/foreign_cluster.h"
#include "sim/foreign/foreign_planner.h"
#include "sim/plan/declared.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/params.h"
#include "sim/world/world.h"

namespace tally::sim {
namespace {

void declare_faults(const System& system, Subject& subject) {
  for (int number = FaultKind_MIN; number <= FaultKind_MAX; ++number) {
    const auto kind = static_cast<FaultKind>(number);
    const FaultGroup group = traits_of(kind).group;
    // These depend on Tally's files, on how it watches connections, or on whole processes.
    const bool is_impossible = kind == LOST_WRITE || kind == NEW_DISK || kind == FALSE_ALARM ||
                               group == FaultGroup::kServer || group == FaultGroup::kPrograms ||
                               group == FaultGroup::kClients;
    if (!is_impossible && system.survives(kind)) declare_fault(subject, kind);
  }
}

void declare_parameters(NodeHabits habits, Subject& subject) {
  declare_world(subject);
  declare(subject,
          {"raft.grouping_us", "disk.bytes_per_ms", "network.duplicate_ppm", "network.replay_ppm",
           "network.replay_ms_max", "network.fifo", "workload.no_retry_percent",
           "workload.unreached_percent", "workload.rare_branch_percent"});
  if (habits.reads_params) {
    declare(subject, {"raft", "network", "workload", "disk.segment_bytes", "disk.batch_bytes",
                      "disk.confirm_syncs", "disk.crash_copies"});
  }
  if (habits.has_status) declare(subject, {"workload.silent_end"});
  if (subject.faults.contains(CHANGE_MEMBERS)) declare(subject, {"spares"});
  if (subject.requests.has_counters) {
    declare(subject, {"workload.negative_percent", "workload.zero_percent",
                      "workload.bounded_percent", "workload.bound", "workload.edge_percent"});
  }
}

}  // namespace

Subject foreign_subject(const MakeSystem& make, Requests requests, NodeHabits habits) {
  const std::unique_ptr<const System> system = make();
  Subject subject;
  subject.make_cluster = [make](const RunEnv& run) {
    return std::make_unique<ForeignCluster>(run, make());
  };
  subject.requests = std::move(requests);
  subject.planner = make_foreign_planner(make);
  subject.infers_notes = true;
  declare_faults(*system, subject);
  declare_parameters(habits, subject);
  for (const NoteKind note : kGeneralNotes) {
    const bool is_change =
        note == NoteKind::members_change_begun || note == NoteKind::members_changed;
    if (is_change && !subject.faults.contains(CHANGE_MEMBERS)) continue;
    if (habits.has_status || note == NoteKind::recovered) subject.notes.push_back(note);
  }
  for (const std::string& state : system->required_states()) {
    subject.required_states.push_back(state_label(state));
  }
  return subject;
}

NodeHabits observe_habits(const MakeSystem& make, Requests requests) {
  RunSpec spec;
  spec.subject = foreign_subject(make, std::move(requests));
  const ForeignCluster* cluster = nullptr;
  spec.subject.make_cluster = [&](const RunEnv& run) {
    auto made = std::make_unique<ForeignCluster>(run, make());
    cluster = made.get();
    return made;
  };
  spec.params = spec.subject.planner->calm();
  spec.params.set_duration_ms(5 * spec.params.raft().election_timeout_ms());
  spec.params.set_event_count_max(5000);
  if (!params_error(spec.params).empty()) return {};
  World world(spec);
  world.run();
  const auto reads_params = [](const std::unique_ptr<RaftHost>& host) {
    return static_cast<const ForeignHost&>(*host).has_read_params();
  };
  return {cluster->has_status(), std::ranges::any_of(cluster->raft_hosts(), reads_params)};
}

}  // namespace tally::sim
