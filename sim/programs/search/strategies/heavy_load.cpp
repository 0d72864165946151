// Thousands of requests make servers begin new files, compact them and send snapshots. The load
// piles up undisturbed while one node is away, and the faults come when that node catches up.
#include "sim/plan/step_faults.h"
#include "sim/programs/search/strategy.h"

namespace tally::sim {
namespace {

bool load_fits(const SeedDraw& draw) {
  return !draw.setup.has_free_clients && !draw.given.workload().has_think_us_max();
}

void tune_load(const SeedDraw& draw, Params& params) {
  if (kFaultsAtSteps.fits(draw)) {
    kFaultsAtSteps.tune(draw, params);
    params.mutable_faults()->set_rare_paths(6);  // a node that is down gathers no load
  }
  draw.set_window(10, params);
  params.set_event_count_max(10 * params.event_count_max());
  params.mutable_faults()->set_length_ms_max(draw.timeout_ms);
  Params::Workload& workload = *params.mutable_workload();
  // A request of a client program costs at least twice as much.
  const int64_t count =
      draw.one_of("load.requests", {2000, 2000, 6000}) / (draw.setup.clients.empty() ? 1 : 2);
  workload.set_think_us_max(1 + 2000 * params.duration_ms() * workload.clients() / count);
  workload.set_get_percent(10);
  workload.set_names(4);
  if (draw.chance("load.large", 40)) kLargeValues.tune(draw, params);
}

void plan_load(PlanDraft& plan) {
  const SeedDraw& draw = plan.draw;
  const int64_t length_ms = (plan.end_ms - plan.begin_ms) * 2 / 3;
  // For a node that is only cut off, the others fill their buffers.
  const std::optional<FaultKind> absence =
      draw.allows(PARTITION) && draw.chance("load.cut", 50)
          ? PARTITION
          : draw.first_allowed({KILL, STOP, CRASH, PARTITION, PAUSE});
  const bool is_away = absence && plan.params.nodes() >= 3;
  if (is_away) {
    Target& target = *plan.add(*absence, plan.begin_ms, length_ms).add_target();
    target.set_node(draw.between("away", 1, plan.params.nodes()));
    if (draw.knows_leader()) target.set_role(RANDOM_FOLLOWER);
  }
  plan.add_at_random_times(plan.begin_ms + length_ms);
  plan.add_at_rare_steps(plan.begin_ms + (is_away ? length_ms : 0));
  for (Fault& fault : plan.faults) {
    if (!fault.trigger().when().has_step()) continue;
    Pick pick(fault);
    pick.manner = Pick::kSeldom;
    pick.skips_starts = false;
    pick.store_in(fault);
  }
}

}  // namespace

const Strategy kHeavyLoad = {load_fits, tune_load, plan_load};

}  // namespace tally::sim
