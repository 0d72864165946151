#include "sim/programs/search/gray_failures.h"

#include <algorithm>

#include "core/draw.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/param_drawer.h"
#include "sim/plan/plan.h"

namespace tally::sim {
namespace {

// Appends one failure, and returns when it is over.
int64_t add_gray_failure(const ParamDrawer& drawer, const Params& params, bool knows_leader,
                         int64_t at_ms, int64_t end_ms, std::vector<Fault>& plan) {
  Target victim;
  Target other;
  const int64_t pick = drawer.between("other", 0, params.nodes() - 2);
  if (knows_leader && drawer.chance("leader", 85)) {
    victim.set_role(LEADER);
    other.set_role(RANDOM_FOLLOWER);
    other.set_pick(pick);
  } else {
    victim.set_node(drawer.between("node", 1, params.nodes()));
    other.set_node((victim.node() + pick) % params.nodes() + 1);
  }
  const auto add = [&](FaultKind kind, int64_t length_ms) -> Fault& {
    Fault& fault = plan.emplace_back();
    fault.set_id(std::ssize(plan));
    fault.set_kind(kind);
    fault.mutable_trigger()->set_at_ms(at_ms);
    fault.set_duration_ms(length_ms);
    *fault.add_target() = victim;
    return fault;
  };

  // Too little for a failure detector.
  const int64_t timeout_ms = params.raft().election_timeout_ms();
  Fault& slow = add(SLOW_LINK, drawer.between("slow", timeout_ms, 3 * timeout_ms / 2));
  slow.set_by_ms(drawer.between("by", timeout_ms / 2, timeout_ms));
  *slow.add_peer() = other;
  if (drawer.chance("inbound", 60)) slow.mutable_target()->Swap(slow.mutable_peer());
  at_ms += slow.duration_ms();

  // Enough to be replaced, and mostly also for the successor to do some work.
  const int64_t gone_ms =
      std::min({std::max(drawer.between("gone", 2 * timeout_ms, 5 * timeout_ms),
                         drawer.between("longer", 2 * timeout_ms, 5 * timeout_ms)),
                params.faults().length_ms_max(), end_ms - at_ms});
  const bool is_cut = drawer.chance("cut", 80);
  if (is_cut) add(PARTITION, gone_ms);
  if (!is_cut || drawer.chance("hangs", 80)) add(PAUSE, gone_ms);
  return at_ms + gone_ms;
}

}  // namespace

std::vector<Fault> draw_gray_failures(uint64_t seed, const Params& params, bool knows_leader) {
  const Params::Faults& faults = params.faults();
  const int64_t timeout_ms = params.raft().election_timeout_ms();
  const auto is_off = [&](FaultKind kind) { return weight_of(faults, kind) == 0; };
  if (faults.interval_ms() == 0 || faults.length_ms_max() < 2 * timeout_ms || params.nodes() < 2 ||
      std::ranges::any_of(kGrayFailureKinds, is_off) || !ParamDrawer(seed).chance("gray", 90)) {
    return {};
  }
  std::vector<Fault> plan;
  const int64_t end_ms = params.duration_ms() - faults.calm_end_ms();
  for (int64_t at_ms = faults.calm_start_ms(); at_ms + 4 * timeout_ms <= end_ms;) {
    const ParamDrawer drawer(draw(seed, plan.size()));
    at_ms = add_gray_failure(drawer, params, knows_leader, at_ms, end_ms, plan) + timeout_ms;
  }
  return plan;
}

}  // namespace tally::sim
