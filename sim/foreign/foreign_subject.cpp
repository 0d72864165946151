#include "sim/foreign/foreign_subject.h"

#include <memory>
#include <utility>

#include "sim/foreign/foreign_cluster.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/fit.h"
#include "sim/plan/params.h"
#include "sim/world/world.h"

namespace tally::sim {
namespace {

std::set<FaultKind> faults_survived_by(const System& system) {
  std::set<FaultKind> kinds;
  for (int number = FaultKind_MIN; number <= FaultKind_MAX; ++number) {
    const auto kind = static_cast<FaultKind>(number);
    const FaultGroup group = traits_of(kind).group;
    // These depend on Tally's files, on how it watches connections, or on whole processes.
    const bool is_impossible = kind == LOST_WRITE || kind == NEW_DISK || kind == FALSE_ALARM ||
                               group == FaultGroup::kServer || group == FaultGroup::kThreads;
    if (!is_impossible && system.survives(kind)) kinds.insert(kind);
  }
  return kinds;
}

std::set<std::string> parameters_of_system(const Requests& requests, NodeHabits habits) {
  if (habits.reads_params) return {"tcp", "raft", "network", "disk", "workload"};
  std::set<std::string> names = {"tcp",
                                 "raft.grouping_us",
                                 "network.duplicate_ppm",
                                 "network.replay_ppm",
                                 "network.replay_ms_max",
                                 "network.fifo",
                                 "workload.no_retry_percent",
                                 "workload.unreached_percent",
                                 "workload.rare_branch_percent"};
  if (habits.has_status) names.insert("workload.silent_end");
  if (requests.has_counters) {
    names.insert({"workload.negative_percent", "workload.zero_percent", "workload.bounded_percent",
                  "workload.bound", "workload.edge_percent"});
  }
  return names;
}

}  // namespace

Subject foreign_subject(const MakeSystem& make, Requests requests, NodeHabits habits) {
  const std::unique_ptr<const System> system = make();
  Subject subject;
  subject.make_cluster = [make](const HostEnv& env, Workload&, Tracing tracing) {
    return std::make_unique<ForeignCluster>(env, make(), tracing != Tracing::kNone);
  };
  subject.parameters = parameters_of_system(requests, habits);
  subject.requests = std::move(requests);
  subject.adjust = [make](Params& params) {
    // Many systems forward no requests to their leader, and lifetimes need log time.
    params.mutable_workload()->set_one_node_percent(0);
    params.mutable_workload()->set_lifetime_percent(0);
    if (params.faults().interval_ms() > 0) params.mutable_workload()->set_rare_branch_percent(25);
    make()->adjust(params);
  };
  subject.faults = faults_survived_by(*system);
  for (const NoteKind note : kGeneralNotes) {
    const bool is_change =
        note == NoteKind::members_change_begun || note == NoteKind::members_changed;
    if (is_change && !subject.faults.contains(CHANGE_MEMBERS)) continue;
    if (habits.has_status || note == NoteKind::recovered) subject.notes.push_back(note);
  }
  subject.names_messages_like_tally = system->names_messages_like_tally();
  for (const std::string& state : system->required_states()) {
    subject.required_states.push_back(state_label(state));
  }
  return subject;
}

NodeHabits observe_habits(const MakeSystem& make, Requests requests) {
  RunSpec spec;
  spec.subject = foreign_subject(make, std::move(requests));
  const ForeignCluster* cluster = nullptr;
  spec.subject.make_cluster = [&](const HostEnv& env, Workload&, Tracing) {
    auto made = std::make_unique<ForeignCluster>(env, make(), /*is_traced=*/false);
    cluster = made.get();
    return made;
  };
  spec.params = calm_params_for(spec.subject);
  spec.params.set_duration_ms(5 * spec.params.raft().election_timeout_ms());
  spec.params.set_event_count_max(5000);
  if (!params_error(spec.params).empty()) return {};
  World world(spec);
  world.run();
  const auto reads_params = [](const std::unique_ptr<Host>& host) {
    return static_cast<const ForeignHost&>(*host).has_read_params();
  };
  return {cluster->has_status(), std::ranges::any_of(cluster->hosts(), reads_params)};
}

}  // namespace tally::sim
