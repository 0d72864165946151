// The power fails at an answer that no majority has synced. The nodes that have the write stay away
// until the others have answered reads, or elected a leader.
#include "sim/plan/risks.h"
#include "sim/programs/search/strategy.h"

namespace tally::sim {
namespace {

bool early_answer_fits(const SeedDraw& draw) {
  return !draw.setup.has_free_clients && draw.setup.has_judge() &&
         draw.first_allowed({CRASH_ALL, CRASH});
}

// Many systems always answer early, or seem to because they have shards. If every seed acted on
// that, none would get any further.
std::optional<std::string_view> awaited_answer(const SeedDraw& draw) {
  const bool takes_any = draw.chance("early.any", draw.setup.allowances.admitted.empty() ? 35 : 10);
  if (!draw.allows(CRASH_ALL))
    return draw.chance("early.thin", 50) ? std::optional(kThinEarlyAnswer) : std::nullopt;
  if (!takes_any) return kRareEarlyAnswer;
  return draw.allows(CRASH) && draw.chance("early.thin", 35) ? kThinEarlyAnswer : kEarlyAnswer;
}

void plan_early_answer(PlanDraft& plan) {
  const SeedDraw& draw = plan.draw;
  const std::optional<std::string_view> step = awaited_answer(draw);
  if (!step) return;
  const bool is_thin = step == kThinEarlyAnswer;
  const int64_t from_ms =
      step == kRareEarlyAnswer || draw.chance("early.first", 50)
          ? plan.begin_ms
          : draw.between("early.from", plan.begin_ms, (plan.begin_ms + plan.end_ms) / 2);
  // Clients notice a kill at once. But only a cut stops the copies that are on their way.
  const std::optional<FaultKind> absence =
      is_thin ? draw.first_allowed({PARTITION, KILL}) : draw.first_allowed({KILL, PARTITION});
  if (absence && draw.setup.data_nodes.size() > 1)
    plan.add_at_step(*absence, *step, from_ms, 5 * draw.timeout_ms)
        .mutable_target(0)
        ->set_role(NOTED_PEER);
  plan.add_at_step(is_thin ? CRASH : CRASH_ALL, *step, from_ms, draw.timeout_ms / 10)
      .set_loses(Fault::EVERYTHING);
  plan.add_at_step(IDLE, *step, from_ms, 5 * draw.timeout_ms)
      .set_reads(true);  // a write would hide the loss
}

}  // namespace

const Strategy kAfterEarlyAnswer = {.fits = early_answer_fits, .plan = plan_early_answer};

}  // namespace tally::sim
