// Rare calls on the disk fail. Kills and actions lead to the calls of recoveries and compactions,
// and a power loss shows what a swallowed error has lost.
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
  if (kLastPowerLoss.fits(plan.draw) && plan.draw.chance("errors.loss", 60))
    kLastPowerLoss.plan(plan);
}

}  // namespace

const Strategy kDiskErrors = {disk_errors_fit, tune_disk_errors, plan_disk_errors};

}  // namespace tally::sim
