#include "sim/programs/search/shrink_risks.h"

#include <algorithm>
#include <vector>

#include "sim/plan/risks.h"

namespace tally::sim {
namespace {

Shrinker::Change with_timed_risks(const RunRecord& record, int64_t later_ms, int64_t subject,
                                  int64_t peer) {
  return [=, &record](RunSpec& spec) {
    for (size_t i = 0; const int64_t begun_ns : record.begun_ns()) {
      Fault& fault = spec.plan[i++];
      if (!waits_for_risk(fault) || begun_ns < 0) continue;
      Trigger timed;
      timed.set_at_ms(begun_ns / 1'000'000 + later_ms);
      if (fault.trigger().first_start()) timed.set_first_start(true);
      *fault.mutable_trigger() = timed;
      spec.params.set_duration_ms(std::max(spec.params.duration_ms(), timed.at_ms() + 1));
      for (Target& target : *fault.mutable_target()) {
        if (target.has_role()) target.set_node(target.role() == NOTED_PEER ? peer : subject);
      }
    }
  };
}

}  // namespace

void pin_risks(Shrinker& shrinker) {
  const RunRecord record = shrinker.best_result().record;
  const auto pinned = [&](int64_t margin_ms) -> Shrinker::Change {
    return [&record, margin_ms](RunSpec& spec) {
      for (size_t i = 0; const int64_t begun_ns : record.begun_ns()) {
        Fault& fault = spec.plan[i++];
        if (!waits_for_risk(fault) || begun_ns < 0) continue;
        Trigger& trigger = *fault.mutable_trigger();
        trigger.set_from_ms(
            std::max<int64_t>(0, begun_ns / 1'000'000 - trigger.after_ms() - margin_ms));
        if (!trigger.first_start()) trigger.clear_deadline_ms();
        StepSeen& step = *trigger.mutable_when()->mutable_step();
        step.clear_count();
        if (step.name() == kRareEarlyAnswer) step.set_name(std::string(kEarlyAnswer));
      }
    };
  };
  shrinker.accept_first(
      std::vector{pinned(shrinker.best().params.raft().election_timeout_ms() / 50), pinned(0)});
}

void time_risks(Shrinker& shrinker) {
  if (std::ranges::none_of(shrinker.best().plan, waits_for_risk)) return;
  shrinker.step = "simplify steps";
  const RunRecord record = shrinker.best_result().record;
  const Params& params = shrinker.best().params;
  std::vector<Shrinker::Change> changes;
  // The later time leaves room for the sync that a correction adds. Equal runs are tried only once.
  for (const int64_t later_ms : {1 + params.raft().election_timeout_ms() / 20, int64_t{1}}) {
    for (int64_t subject = 1; subject <= params.nodes(); ++subject) {
      for (int64_t peer = 1; peer <= params.nodes(); ++peer)
        changes.push_back(with_timed_risks(record, later_ms, subject, peer));
    }
  }
  shrinker.accept_first(changes);
}

}  // namespace tally::sim
