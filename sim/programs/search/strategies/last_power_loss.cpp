// Replicas hide a missing sync from every other fault. At the end, this one shows all that the run
// has left unsynced.
#include "sim/programs/search/strategy.h"

namespace tally::sim {
namespace {

bool last_loss_fits(const SeedDraw& draw) {
  return draw.first_allowed({CRASH_ALL, CRASH}).has_value();
}

void plan_last_loss(PlanDraft& plan) {
  Fault& loss = plan.add(plan.draw.allows(CRASH_ALL) ? CRASH_ALL : CRASH, plan.end_ms - 1,
                         plan.draw.timeout_ms);
  if (loss.kind() == CRASH)
    loss.add_target()->set_node(plan.draw.between("last.node", 1, plan.params.nodes()));
  if (plan.draw.chance("last.contents", 25)) loss.set_loses(Fault::CONTENTS);
}

}  // namespace

const Strategy kLastPowerLoss = {.fits = last_loss_fits, .plan = plan_last_loss};

}  // namespace tally::sim
