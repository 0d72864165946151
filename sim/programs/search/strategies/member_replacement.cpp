// A member is replaced. That takes several elections, and many servers refuse it while they are in
// trouble. So the other faults are few, or wait for its steps.
#include "sim/programs/search/strategy.h"

namespace tally::sim {
namespace {

bool replacement_fits(const SeedDraw& draw) { return draw.allows(NEW_DISK); }

void tune_replacement(const SeedDraw& draw, Params& params) {
  if (kFaultsAtSteps.fits(draw) && draw.chance("replacement.steps", 60))
    kFaultsAtSteps.tune(draw, params);
  draw.set_window(12, params);
  params.mutable_faults()->set_new_disk(1);
  params.mutable_faults()->set_interval_ms(2 * params.faults().interval_ms());
  params.mutable_workload()->set_think_us_max(draw.timeout_ms * 500);
}

void plan_replacement(PlanDraft& plan) {
  plan.add_drawn(NEW_DISK, plan.begin_ms);
  const int64_t from_ms =
      plan.begin_ms + plan.draw.between("head start", 0, (plan.end_ms - plan.begin_ms) / 2);
  plan.add_at_random_times(from_ms);
  // The new member begins with nothing, and has hardly ever met a fault in that state.
  for (const FaultKind kind : {PARTITION, ACTION, KILL, NEW_DISK}) {
    const ParamDrawer drawer(draw(plan.draw.seed, static_cast<uint64_t>(kind)));
    if (!plan.draw.allows(kind) || !drawer.chance("joining", 40)) continue;
    Fault& fault = plan.add_drawn(kind, 0);
    fault.clear_trigger();
    fault.mutable_trigger()->mutable_when()->mutable_step()->set_name("run add_member");
    fault.mutable_trigger()->set_after_ms(drawer.between(
        "after", 0,
        plan.draw.timeout_ms / drawer.one_of("span", {1, 10, kind == NEW_DISK ? 3 : 100})));
    fault.clear_target();
    fault.add_target()->set_role(SUBJECT);
  }
  plan.add_at_rare_steps(from_ms);
}

}  // namespace

const Strategy kMemberReplacement = {replacement_fits, tune_replacement, plan_replacement};

}  // namespace tally::sim
