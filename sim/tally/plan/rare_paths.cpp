#include "sim/tally/plan/rare_paths.h"

#include <algorithm>
#include <utility>

#include "sim/plan/fault_kinds.h"
#include "sim/plan/levels.h"
#include "sim/plan/param_drawer.h"
#include "sim/plan/plan.h"
#include "sim/plan/step_faults.h"

namespace tally::sim {
namespace {

// With their weights. Losses of power, cuts and errors show the most.
constexpr std::pair<FaultKind, int64_t> kBlows[] = {
    {CRASH, 4},      {KILL, 1},        {CRASH_POINT, 2},   {ISOLATE_LEADER, 4}, {ONE_WAY, 1},
    {SLOW_LINK, 1},  {RESET_LINKS, 1}, {PAUSE, 1},         {DISK_STALL, 1},     {DISK_FULL, 2},
    {SYNC_FAILS, 3}, {TRANSFER, 2},    {TAKE_SNAPSHOT, 2}, {CHANGE_MEMBERS, 1}, {CLOCK_JUMP, 1},
    {STOP, 1},       {IDLE, 1}};

// Some kinds need other parameters to fit, and so only the runs that have drawn them get them.
bool is_usable_blow(const Params& params, const Params& asked, FaultKind kind) {
  const FaultTraits& traits = traits_of(kind);
  if (params.nodes() < traits.nodes_min) return false;
  if (weight_of(params.faults(), kind) > 0) return true;
  const auto* weight = Params::Faults::descriptor()->FindFieldByNumber(kind + 2);
  return !Params::Faults::GetReflection()->HasField(asked.faults(), weight) &&
         traits.group != FaultGroup::kMembers && kind != CLOCK_JUMP &&
         (traits.group != FaultGroup::kServer || is_server_level(params));
}

// With the same pick, they come at the same step.
Fault requests_beside(const Fault& blow, int64_t election_ms) {
  Fault ask;
  ask.set_kind(ASK);
  *ask.mutable_trigger() = blow.trigger();
  *ask.mutable_target() = blow.target();
  ask.set_duration_ms(election_ms);
  ask.set_period_ms(std::max<int64_t>(1, election_ms / 10));
  return ask;
}

}  // namespace

void add_rare_paths(uint64_t seed, const Params& params, const Params& asked, PlanStyle style,
                    std::vector<Fault>& plan) {
  if (plan.empty()) return;
  Params weighted = params;
  style.kinds.clear();
  for (const auto& [kind, weight] : kBlows) {
    if (is_usable_blow(params, asked, kind)) style.kinds.push_back(kind);
    set_weight(*weighted.mutable_faults(), kind, weight);
  }
  const size_t first = plan.size();
  add_step_faults(seed, weighted, style, plan);
  for (size_t i = first, end = plan.size(); i < end; ++i) {
    Fault& blow = plan[i];
    const FaultKind kind = blow.kind();
    if (kind == IDLE || kind == CHANGE_MEMBERS || kind == DISK_FULL ||
        traits_of(kind).waits_for_call)
      continue;
    const ParamDrawer drawer(static_cast<uint64_t>(blow.trigger().when().step().pick()));
    if (kind == TRANSFER) blow.clear_period_ms();
    if (drawer.chance("peer", 25)) blow.mutable_target(0)->set_role(NOTED_PEER);
    if (!is_usable_blow(params, asked, ASK) || !drawer.chance("ask", 40)) continue;
    plan.push_back(requests_beside(blow, params.raft().election_timeout_ms()));
    plan.back().set_id(std::ssize(plan));
  }
}

}  // namespace tally::sim
