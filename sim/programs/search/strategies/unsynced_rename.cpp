// A rename mostly says that a file is complete. If it is not yet synced, the power fails so that
// the name survives, and the contents do not.
#include "sim/plan/risks.h"
#include "sim/programs/search/strategy.h"

namespace tally::sim {
namespace {

bool unsynced_rename_fits(const SeedDraw& draw) {
  return draw.first_allowed({CRASH, CRASH_ALL}).has_value();
}

Trigger& add_loss_of_contents(int64_t from_ms, PlanDraft& plan) {
  const ParamDrawer drawer(draw(plan.draw.seed, plan.faults.size()));
  const int64_t timeout_ms = plan.draw.timeout_ms;
  Fault& loss = plan.add_at_step(plan.draw.power_loss("rename.all"), kUnsyncedRename, from_ms,
                                 timeout_ms / 10);
  loss.set_loses(Fault::CONTENTS);
  Trigger& trigger = *loss.mutable_trigger();
  // The first one may be harmless, such as that of an old log.
  if (drawer.chance("passes", 40))
    trigger.mutable_when()->mutable_step()->set_count(drawer.between("count", 2, 4));
  // By then, the server has removed what the file replaces.
  if (drawer.chance("later", 40)) trigger.set_after_ms(drawer.between("after", 1, timeout_ms / 10));
  return trigger;
}

void plan_unsynced_rename(PlanDraft& plan) {
  add_loss_of_contents(plan.first_step_ms(), plan);
  add_loss_of_contents(plan.draw.between("rename.from", plan.begin_ms, plan.end_ms), plan);
  if (plan.params.faults().first_start() == 0) return;
  Trigger& trigger = add_loss_of_contents(0, plan);
  trigger.set_first_start(true);
  trigger.set_deadline_ms(3 * plan.draw.timeout_ms);
}

}  // namespace

const Strategy kAfterUnsyncedRename = {.fits = unsynced_rename_fits, .plan = plan_unsynced_rename};

}  // namespace tally::sim
