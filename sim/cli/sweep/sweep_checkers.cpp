#include "sim/cli/sweep/sweep_checkers.h"

#include <algorithm>
#include <vector>

#include "sim/cli/output/output.h"
#include "sim/plan/chosen_oracles.h"
#include "sim/plan/levels.h"
#include "sim/plan/planner.h"

namespace tally::tools {
namespace {

// An oracle that no list here names appears only when it fails, so it is never taken for passed.
class CheckerNotes {
 public:
  CheckerNotes(const SweepOptions& options, const sim::RunResult& result, sim::SweepRecord& record)
      : options_(options), subject_(options.subject), result_(result), record_(record) {}

  void add() {
    using enum sim::Oracle;
    if (result_.violation) {
      record_.raise_checker(name_of(result_.violation->oracle), result_.is_known()
                                                                    ? sim::CheckerState::kKnown
                                                                    : sim::CheckerState::kFailed);
    }
    for (const sim::Expect& expect : options_.scenario.expect()) {
      if (!result_.is_ok() || !sim::oracle_named(expect.violation())) continue;
      record_.raise_checker(expect.violation(), sim::CheckerState::kKnown);
      record_.raise_checker(name_of(kExpectation), sim::CheckerState::kPassed);
      has_passed_ = false;  // the expected violation has ended the run
    }
    if (options_.scenario.expect_size() > 0) note({kExpectation});
    if (const auto* chosen = dynamic_cast<const sim::ChosenOracles*>(subject_.planner.get()))
      return note(chosen->oracles());
    note({kHang, kCrash, kCheck});
    note({kLiveness, kConvergence}, !result_.liveness_excused);
    note({kElectionSafety, kLeaderCompleteness, kMonotone}, has_seen(NoteKind::became_leader));
    note({kStateMachineSafety}, has_seen(NoteKind::committed));
    if (has_levels(subject_)) {
      note({kMembers, kLogMatching, kLeaderAppendOnly, kDurability, kBeliefs, kDuties, kService,
            kAnswers, kReads, kSessions, kLeadership, kLogTime, kCodec});
      note({kCatchingUp}, has_seen(NoteKind::snapshot_installed));
      if (has_fired(sim::STOP)) note({kPlannedStop});
      if (has_fired(sim::UNSAFE_RECOVER)) note({kRecovery, kDrill});
      if (has_fired(sim::BACKUP)) note({kBackup, kDrill});
    }
    add_by_parameters();
  }

 private:
  void add_by_parameters() {
    using enum sim::Oracle;
    // One process takes the results of all workers, so it cannot draw every plan again. This
    // many seeds have all common parameters.
    constexpr uint64_t kDrawnSeedsMax = 1000;
    if (result_.seed - options_.first_seed >= kDrawnSeedsMax) return;
    sim::RunSpec spec;
    if (!make_run_spec(subject_, options_.scenario, result_.seed, options_.assignments, spec)
             .empty())
      return;
    const bool has_counters = subject_.has_counters(spec.params);
    const bool may_have_counters = subject_.requests.has_counters;
    if (may_have_counters) note({kLinearizability, kExactlyOnce}, has_counters);
    if (!has_levels(subject_)) return;
    note({kWitness}, !has_counters);
    if (may_have_counters)
      note({kLifetimes}, has_counters && spec.params.workload().lifetime_percent() > 0);
    if (!sim::is_server_level(spec.params)) return;
    const auto& server = spec.params.server();
    note({kProcess, kIdentity});
    note({kReadiness, kResources}, server.monitor_ms() > 0);
    if (may_have_counters) note({kReplies, kErrors}, has_counters && server.redis_percent() > 0);
    note({kCommands}, server.script_ms() > 0 || server.status_ms() > 0);
    note({kPlannedStop, kRecovery, kBackup, kDrill}, false);  // until their faults fire
  }

  bool has_seen(NoteKind kind) const {
    const auto index = static_cast<size_t>(kind);
    return index < result_.notes.size() && result_.notes[index] > 0;
  }
  bool has_fired(sim::FaultKind kind) const {
    const auto index = static_cast<size_t>(kind);
    return index < result_.faults_fired.size() && result_.faults_fired[index] > 0;
  }

  void note(const std::vector<sim::Oracle>& oracles, bool is_exercised = true) {
    using sim::CheckerState;
    const CheckerState state = !is_exercised ? CheckerState::kNeverExercised
                               : has_passed_ ? CheckerState::kPassed
                                             : CheckerState::kInconclusive;
    for (const sim::Oracle oracle : oracles) record_.raise_checker(name_of(oracle), state);
  }

  const SweepOptions& options_;
  const sim::Subject& subject_;
  const sim::RunResult& result_;
  sim::SweepRecord& record_;
  bool has_passed_ = result_.is_ok();
};

}  // namespace

void note_checkers(const SweepOptions& options, const sim::RunResult& result,
                   sim::SweepRecord& record) {
  CheckerNotes(options, result, record).add();
}

}  // namespace tally::tools
