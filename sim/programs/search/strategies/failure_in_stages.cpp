// A real computer often fails in stages: it is slow for a while, and then hangs or is unreachable.
// Meanwhile its peers repeat their requests, and it gets the copies when it is back. Independent
// faults hardly ever line up like that in the few runs that real programs can afford.
#include <algorithm>

#include "sim/programs/search/strategy.h"

namespace tally::sim {
namespace {

// Appends one failure, and returns when it is over.
int64_t add_gray_failure(int64_t at_ms, PlanDraft& plan) {
  const ParamDrawer drawer(draw(plan.draw.seed, plan.faults.size()));
  const Params& params = plan.params;
  Target victim;
  Target other;
  const int64_t pick = drawer.between("other", 0, params.nodes() - 2);
  if (plan.draw.knows_leader() && drawer.chance("leader", 85)) {
    victim.set_role(LEADER);
    other.set_role(RANDOM_FOLLOWER);
    other.set_pick(pick);
  } else {
    victim.set_node(drawer.between("node", 1, params.nodes()));
    other.set_node((victim.node() + pick) % params.nodes() + 1);
  }
  const auto add = [&](FaultKind kind, int64_t length_ms) -> Fault& {
    Fault& fault = plan.add(kind, at_ms, length_ms);
    *fault.add_target() = victim;
    return fault;
  };

  // Too little for a failure detector.
  const int64_t timeout_ms = plan.draw.timeout_ms;
  Fault& slow = add(SLOW_LINK, drawer.between("slow", timeout_ms, 3 * timeout_ms / 2));
  slow.set_by_ms(drawer.between("by", timeout_ms / 2, timeout_ms));
  *slow.add_peer() = other;
  if (drawer.chance("inbound", 60)) slow.mutable_target()->Swap(slow.mutable_peer());
  at_ms += slow.duration_ms();

  // Enough to be replaced, and mostly also for the successor to do some work.
  const int64_t gone_ms =
      std::min(std::max(drawer.between("gone", 2 * timeout_ms, 5 * timeout_ms),
                        drawer.between("longer", 2 * timeout_ms, 5 * timeout_ms)),
               plan.end_ms - at_ms);
  const bool is_cut = drawer.chance("cut", 80);
  if (is_cut) add(PARTITION, gone_ms);
  if (!is_cut || drawer.chance("hangs", 80)) add(PAUSE, gone_ms);
  return at_ms + gone_ms;
}

bool stages_fit(const SeedDraw& draw) {
  return draw.allows(SLOW_LINK) && draw.allows(PAUSE) && draw.allows(PARTITION);
}

void tune_stages(const SeedDraw& draw, Params& params) { draw.set_window(6, params); }

void plan_stages(PlanDraft& plan) {
  const int64_t timeout_ms = plan.draw.timeout_ms;
  for (int64_t at_ms = plan.begin_ms; at_ms + 4 * timeout_ms <= plan.end_ms;)
    at_ms = add_gray_failure(at_ms, plan) + timeout_ms;
}

}  // namespace

const Strategy kFailureInStages = {stages_fit, tune_stages, plan_stages};

}  // namespace tally::sim
