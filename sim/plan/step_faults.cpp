#include "sim/plan/step_faults.h"

#include <algorithm>
#include <utility>

#include "sim/plan/fault_kinds.h"
#include "sim/plan/param_drawer.h"
#include "sim/plan/plan.h"

namespace tally::sim {
namespace {

ParamDrawer step_drawer(uint64_t seed, int64_t fault_id) {
  return ParamDrawer(
      draw(seed, static_cast<uint64_t>(Stream::kStep), static_cast<uint64_t>(fault_id)));
}

}  // namespace

Pick::Pick(const Fault& fault) {
  const auto number = static_cast<uint64_t>(fault.trigger().when().step().pick());
  manner = static_cast<Manner>(number % 3);
  patience = number / 3 % (kPatienceMax + 1);
  skips_starts = number / 3 / (kPatienceMax + 1) % 2 == 1;
  rest = number / 3 / (kPatienceMax + 1) / 2;
}

void Pick::store_in(Fault& fault) const {
  const uint64_t number =
      ((rest * 2 + (skips_starts ? 1 : 0)) * (kPatienceMax + 1) + patience) * 3 + manner;
  fault.mutable_trigger()->mutable_when()->mutable_step()->set_pick(static_cast<int64_t>(number));
}

void deal_turn(uint64_t turn, Fault& fault) {
  fault.mutable_trigger()->mutable_when()->mutable_step()->set_pick(
      -1 - static_cast<int64_t>(turn % kTurnCount));
}

std::optional<uint64_t> dealt_turn_of(const Fault& fault) {
  const int64_t number = fault.trigger().when().step().pick();
  if (number >= 0) return std::nullopt;
  return static_cast<uint64_t>(-1 - number) % kTurnCount;
}

void aim_at_rare_step(uint64_t seed, int64_t deadline_ms, Fault& fault) {
  const ParamDrawer drawer = step_drawer(seed, fault.id());
  Trigger& trigger = *fault.mutable_trigger();
  trigger.set_from_ms(trigger.at_ms());
  trigger.set_deadline_ms(std::max(deadline_ms, trigger.at_ms()));
  trigger.clear_at_ms();
  trigger.mutable_when()->mutable_step()->set_pick(drawer.between("pick", 0, 999'999'999));
  if (fault.target_size() > 0 && fault.kind() != CHANGE_MEMBERS) {
    fault.clear_target();
    fault.add_target()->set_role(SUBJECT);
  }
  if (fault.kind() != DISK_FULL) return;
  // This call must fail, and often no other.
  fault.set_room_bytes(0);
  fault.set_copy_on_write(true);
  if (drawer.chance("one call", 50)) fault.set_duration_ms(1);
}

void aim_crash_points(uint64_t seed, const Params& params, std::vector<Fault>& plan) {
  const int64_t end_ms = params.duration_ms() - params.faults().calm_end_ms();
  for (Fault& fault : plan) {
    if (fault.kind() == CRASH_POINT && fault.trigger().has_at_ms())
      aim_at_rare_step(seed, end_ms - fault.duration_ms(), fault);
  }
}

void add_step_faults(uint64_t seed, const Params& params, const PlanStyle& style,
                     std::vector<Fault>& plan) {
  const int64_t election_ms = params.raft().election_timeout_ms();
  const int64_t begin_ms = params.faults().calm_start_ms();
  const int64_t end_ms = params.duration_ms() - params.faults().calm_end_ms();
  if (style.kinds.empty() || begin_ms >= end_ms) return;
  for (int64_t left = params.faults().rare_paths(); left > 0; --left) {
    const ParamDrawer drawer = step_drawer(seed, std::ssize(plan) + 1);
    const int64_t from_ms =
        drawer.between("from", begin_ms, begin_ms + (end_ms - begin_ms) * 3 / 4);
    Fault& fault =
        plan.emplace_back(draw_fault(drawer.bits("fault"), params, style, 1, from_ms, end_ms));
    fault.set_id(std::ssize(plan));
    const bool is_for_call = traits_of(fault.kind()).waits_for_call || fault.kind() == DISK_FULL;
    // A node that is down takes no steps.
    const bool is_short = (takes_down(fault) || is_for_call) && drawer.chance("short", 70);
    fault.set_duration_ms(
        std::min(fault.duration_ms(), is_short ? 1 + election_ms / 4 : 4 * election_ms));
    aim_at_rare_step(seed, end_ms, fault);
    Pick pick(fault);
    pick.patience = 0;
    while (pick.patience < Pick::kPatienceMax &&
           std::cmp_less(pick.spread_min(), 2 * params.faults().rare_paths()))
      ++pick.patience;
    pick.store_in(fault);
    // What a step sets going, such as a transfer, may have no steps of its own.
    if (!is_for_call && drawer.chance("later", 15)) {
      fault.mutable_trigger()->set_after_ms(
          drawer.between("after", 1, 1 + election_ms / drawer.one_of("span", {1, 10, 100})));
    }
    if (fault.kind() != SYNC_FAILS || !style.has_kind(CRASH_POINT) || drawer.chance("alone", 40))
      continue;
    // Only this shows what a swallowed error has lost. Both wait for a sync, and pick the same.
    Fault loss = fault;
    loss.set_id(std::ssize(plan) + 1);
    loss.set_kind(CRASH_POINT);
    loss.set_point(AFTER_SYNC);
    loss.set_duration_ms(1 + election_ms / 2);
    loss.mutable_trigger()->set_after_ms(drawer.between("after", 1, 1 + election_ms / 2));
    plan.push_back(std::move(loss));
  }
}

}  // namespace tally::sim
