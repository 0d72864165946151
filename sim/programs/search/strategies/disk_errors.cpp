// Rare calls on the disk fail. Kills and actions lead to the calls of recoveries and compactions,
// and a power loss shows what a swallowed error has lost.

#include "sim/plan/risks.h"
#include "sim/plan/step_faults.h"
#include "sim/programs/search/strategy.h"

namespace tally::sim {
namespace {

bool disk_errors_fit(const SeedDraw& draw) {
  const Params::Faults& given = draw.given.faults();
  return (!given.has_rare_paths() || given.rare_paths() > 0) &&
         (draw.allows(DISK_FULL) || (draw.allows(SYNC_FAILS) && draw.allows(KILL)));
}

void tune_disk_errors(const SeedDraw& draw, Params& params) {
  const KindWeight weights[] = {{SYNC_FAILS, 5}, {DISK_FULL, 3}, {KILL, 2}, {ACTION, 10}};
  draw.set_weights(weights, params);
  draw.set_window(5, params);
  draw.hurry_sometimes(params);
  params.mutable_faults()->set_rare_paths(draw.one_of("faults.rare_paths", {4, 8, 12}));
  params.mutable_faults()->set_aimed_percent(0);
}

// It comes when the server has relied on the sync, and before a later one repairs the damage.
void add_loss_after_error(int64_t count, PlanDraft& plan) {
  const ParamDrawer drawer(draw(plan.draw.seed, plan.faults.size()));
  const int64_t timeout_ms = plan.draw.timeout_ms;
  Fault& loss = plan.add_at_step(plan.draw.power_loss("errors.all"), kFailedSync, plan.begin_ms,
                                 timeout_ms / 10);
  loss.set_loses(drawer.chance("contents", 30) ? Fault::CONTENTS : Fault::EVERYTHING);
  Trigger& trigger = *loss.mutable_trigger();
  trigger.mutable_when()->mutable_step()->set_count(count);
  trigger.set_after_ms(
      drawer.between("after", 1, 1 + timeout_ms / drawer.one_of("span", {2, 5, 30})));
}

void plan_disk_errors(PlanDraft& plan) {
  plan.add_at_random_times(plan.begin_ms);
  plan.add_at_rare_steps(plan.begin_ms);
  // Only few steps can fail, so these faults need not leave any to each other.
  for (Fault& fault : plan.faults) {
    if (!fault.trigger().when().has_step()) continue;
    Pick pick(fault);
    pick.patience = 0;
    pick.store_in(fault);
  }
  // The sync of each write is no rare step.
  for (const char* which : {"errors.first", "errors.second"}) {
    if (plan.draw.allows(SYNC_FAILS))
      plan.add_drawn(SYNC_FAILS, plan.draw.between(which, plan.begin_ms, plan.end_ms - 1));
  }
  if (!kLastPowerLoss.fits(plan.draw)) return;
  // Without these, a restart finds in the cache what the disk will never get.
  for (int64_t count = plan.draw.one_of("errors.losses", {0, 6, 6}); count > 0; --count)
    add_loss_after_error(count, plan);
  if (plan.draw.chance("errors.loss", 60)) kLastPowerLoss.plan(plan);
}

}  // namespace

const Strategy kDiskErrors = {disk_errors_fit, tune_disk_errors, plan_disk_errors};

}  // namespace tally::sim
