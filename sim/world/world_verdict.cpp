// This file computes the verdict on a run after its last event.
#include <fmt/format.h>

#include "sim/plan/plan.h"
#include "sim/world/world.h"

namespace tally::sim {

// Decides whether the run has passed. The clients must have received correct answers, and the run
// must not be trivial, for example one that committed nothing.
void World::judge() {
  clients_.finish();
  cluster_->finish_local_reads();
  if (story_ != nullptr) workload_->add_requests_to(*story_);
  // If the run has already failed, workload_->judge() skips its checks. We still call it because it
  // also saves the clients' operations in `result_`, which helps to debug the failure.
  if (oracles_.violation() || oracles_.limit()) return workload_->judge(nullptr, oracles_, result_);
  const Host& host = liveness_.most_applied_host();
  const bool recovered = host.has_node() && !liveness_.is_excused() && cluster_->has_status();
  workload_->judge(recovered ? host.machine() : nullptr, oracles_, result_);
  if (!oracles_.violation() && result_.verdict == RunResult::Verdict::kOk) check_if_vacuous();
}

// Gives the run the verdict kVacuous if it proves nothing. This is the case if no entry was
// committed, if no client received an answer that could be checked, or if none of the planned
// faults actually happened.
void World::check_if_vacuous() {
  uint64_t fired = 0;
  for (const uint64_t count : faults_.fired()) fired += count;
  const uint64_t answer_count = clients_.counts().ok + clients_.counts().rejected;
  // One answer may belong to the simulator's own health check at the end of the run. So only a
  // second answer proves that a client got one.
  const bool has_enough_answers = answer_count >= 2;
  if (result_.committed_count == 0 && cluster_->has_status() && cluster_->reported().commit_index) {
    result_.reason = "nothing was committed in the safety phase";
  } else if (!has_enough_answers && clients_.kind() != ClientConnections::Kind::kFree) {
    result_.reason = "the clients received too few answers to check";
  } else if (!spec_.plan.empty() && fired == 0) {
    result_.reason = "none of the planned faults had an effect";
    if (const Fault* fault = faults_.first_untriggered()) {
      result_.reason += fmt::format("; fault {} was to begin {}, which never happened", fault->id(),
                                    trigger_text(fault->trigger()));
    }
  }
  if (!result_.reason.empty()) result_.verdict = RunResult::Verdict::kVacuous;
}

void World::give_verdict(const std::optional<Violation>& violation) {
  if (oracles_.limit()) {
    result_.verdict = RunResult::Verdict::kUnsupported;
    result_.reason = *oracles_.limit();
  } else if (violation) {
    result_.verdict = RunResult::Verdict::kViolation;
    result_.violation = violation;
    result_.reason.clear();
  }
}

}  // namespace tally::sim
