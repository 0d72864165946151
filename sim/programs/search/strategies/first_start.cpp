// Faults hit the nodes while they create their files and found their cluster.
#include <algorithm>
#include <vector>

#include "sim/plan/step_faults.h"
#include "sim/programs/search/strategy.h"

namespace tally::sim {
namespace {

bool first_start_fits(const SeedDraw& draw) {
  if (!draw.given.faults().has_first_start()) return !draw.setup.has_project();
  return draw.given.faults().first_start() > 0;
}

void tune_first_start(const SeedDraw& draw, Params& params) {
  if (kFaultsAtSteps.fits(draw)) {
    kFaultsAtSteps.tune(draw, params);
    params.mutable_faults()->set_rare_paths(draw.one_of("first_start.steps", {3, 6, 6}));
  }
  if (draw.setup.shows_readiness()) params.mutable_faults()->set_first_start(1);
  draw.set_window(draw.setup.shows_readiness() ? 3 : 5, params);
}

// Nothing has written back what the first start has left unsynced.
void plan_first_start(PlanDraft& plan) {
  plan.add_at_random_times(plan.begin_ms);
  if (kLastPowerLoss.fits(plan.draw) && plan.draw.chance("first_start.loss", 60))
    kLastPowerLoss.plan(plan);
}

void add_in_first_start(std::vector<FaultKind> kinds, bool waits_for_step, PlanDraft& plan) {
  std::erase_if(kinds, [&](FaultKind kind) { return !plan.draw.allows(kind); });
  if (kinds.empty()) return;
  const int64_t timeout_ms = plan.draw.timeout_ms;
  const ParamDrawer drawer(draw(plan.draw.seed, plan.faults.size()));
  // A first start is soon over, so most faults are early.
  const int64_t at_ms =
      drawer.between("at", 1, 1 + 3 * timeout_ms / drawer.one_of("span", {1, 3, 10, 100}));
  Fault& fault = plan.add_drawn(kinds[scale(drawer.bits("kind"), kinds.size())],
                                waits_for_step && drawer.chance("from the start", 70) ? 0 : at_ms);
  fault.mutable_trigger()->set_first_start(true);
  if (!waits_for_step && fault.kind() != CRASH_POINT) return;
  fault.set_duration_ms(std::min(fault.duration_ms(), 1 + timeout_ms / 4));
  aim_at_rare_step(plan.draw.seed, 3 * timeout_ms, fault);
  // Otherwise, the first lines that all nodes print would take all faults.
  fault.mutable_trigger()->mutable_when()->mutable_step()->set_node(
      drawer.between("node", 1, plan.params.nodes()));
}

}  // namespace

void add_first_start_faults(PlanDraft& plan) {
  const Params::Faults& faults = plan.params.faults();
  if (faults.first_start() == 0) return;
  for (int64_t left = faults.first_start(); left > 0; --left)
    add_in_first_start({CRASH, CRASH_ALL, CRASH_POINT, KILL, PAUSE, PARTITION}, false, plan);
  if (const auto turn = dealt_turn(plan.draw); turn && faults.rare_paths() > 0) {
    const size_t first = plan.faults.size();
    plan.add_dealt_crashes(*turn, 0, 3 * plan.draw.timeout_ms);
    for (size_t i = first; i < plan.faults.size(); ++i)
      plan.faults[i].mutable_trigger()->set_first_start(true);
    return;
  }
  for (int64_t left = std::min<int64_t>(faults.rare_paths(), 6); left > 0; --left)
    add_in_first_start({KILL, KILL, KILL, KILL, KILL, CRASH, CRASH, STOP, SYNC_FAILS, DISK_FULL},
                       true, plan);
}

const Strategy kFirstStartFaults = {first_start_fits, tune_first_start, plan_first_start};

}  // namespace tally::sim
