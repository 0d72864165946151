#include "sim/programs/search/strategy.h"

#include <algorithm>
#include <iterator>

#include "sim/plan/fault_kinds.h"
#include "sim/plan/plan.h"
#include "sim/plan/step_faults.h"
#include "sim/programs/search/delay_plans.h"
#include "sim/world/stages.h"

namespace tally::sim {
namespace {

bool waits_for_steps(FaultKind kind) {
  constexpr FaultKind kKinds[] = {KILL,          CRASH,     CRASH_ALL,   CRASH_POINT,
                                  SYNC_FAILS,    DISK_FULL, STOP,        PAUSE,
                                  STALL_THREADS, PARTITION, RESET_LINKS, RESET_CLIENTS};
  return std::ranges::count(kKinds, kind) > 0;
}

void add_program_details(const SeedDraw& draw, const FaultDrawer& drawer, uint64_t fault_id,
                         Fault& fault) {
  if (fault.kind() == CLOCK_JUMP && fault.by_ms() % 2 == 1) fault.set_by_ms(-fault.by_ms());
  if (fault.kind() == DISK_FULL) {
    // Servers write little in a run, and mostly into blocks that they have.
    const int64_t manner = drawer.between(fault_id, FaultAspect::kFullManner, 1, 8);
    if (manner > 1) fault.set_room_bytes(0);
    if (manner > 3) fault.set_copy_on_write(true);
  }
  if (fault.kind() == ACTION) {
    const auto& actions = draw.setup.actions();
    const int64_t which =
        drawer.between(fault_id, FaultAspect::kAction, 0, std::ssize(actions) - 1);
    fault.set_action(std::next(actions.begin(), which)->first);
  }
  if (fault.kind() == NEW_DISK) {
    fault.clear_period_ms();
    fault.clear_duration_ms();
    return;
  }
  if (!traits_of(fault.kind()).damages_disk) return;
  // All damage of a run hits the same minority.
  const int64_t node_count = std::ssize(draw.setup.nodes);
  const int64_t first = draw.between("damaged", 0, node_count - 1);
  const int64_t which = drawer.between(fault_id, FaultAspect::kDamage, 1, (node_count - 1) / 2);
  fault.mutable_target(0)->set_node((first + which) % node_count + 1);
}

}  // namespace

bool SeedDraw::allows(FaultKind kind) const {
  if (!setup.faults.contains(kind) || std::ssize(setup.nodes) < traits_of(kind).nodes_min)
    return false;
  Params::Faults weights;
  set_weight(weights, kind, 1);
  weights.MergeFrom(given.faults());
  return weight_of(weights, kind) > 0;
}

std::optional<FaultKind> SeedDraw::first_allowed(std::initializer_list<FaultKind> kinds) const {
  const auto* found = std::ranges::find_if(kinds, [&](FaultKind kind) { return allows(kind); });
  return found == kinds.end() ? std::nullopt : std::optional(*found);
}

void SeedDraw::set_window(int64_t timeouts, Params& params) const {
  params.set_duration_ms(params.faults().calm_start_ms() + timeouts * timeout_ms +
                         params.faults().calm_end_ms());
}

void SeedDraw::hurry_sometimes(Params& params) const {
  if (setup.clients.empty() && chance("hurry", 25))
    params.mutable_workload()->set_think_us_max(timeout_ms * 40);
}

void SeedDraw::set_weights(std::span<const KindWeight> weights, Params& params) const {
  for (const FaultKind kind : setup.faults) {
    if (!traits_of(kind).damages_disk && kind != UPGRADE)
      set_weight(*params.mutable_faults(), kind, 0);
  }
  for (const auto& [kind, weight] : weights) {
    if (allows(kind)) set_weight(*params.mutable_faults(), kind, weight);
  }
}

PlanDraft::PlanDraft(const SeedDraw& drawn, const Params& chosen)
    : draw(drawn), params(chosen), style_(style_of(drawn.subject, chosen)) {
  std::erase_if(style_.kinds, [](FaultKind kind) {
    return kind == UPGRADE || kind == MOVE_ADDRESS || is_delay(kind);
  });
  style_.add_details = [&drawn](const FaultDrawer& drawer, uint64_t fault_id, Fault& fault) {
    add_program_details(drawn, drawer, fault_id, fault);
  };
}

// Without `ready_when`, nobody knows if the arguments of `first_start` must be given again.
int64_t PlanDraft::first_step_ms() const {
  const auto is_plain = [](const Launch& node) { return node.first_start.empty(); };
  return !has_stages(params) && !draw.setup.shows_readiness() &&
                 std::ranges::all_of(draw.setup.nodes, is_plain)
             ? 0
             : begin_ms;
}

Params PlanDraft::beginning_at(int64_t from_ms) const {
  Params later = params;
  later.mutable_faults()->set_calm_start_ms(from_ms);
  return later;
}

Fault& PlanDraft::add(FaultKind kind, int64_t at_ms, int64_t length_ms) {
  Fault& fault = faults.emplace_back();
  fault.set_id(std::ssize(faults));
  fault.set_kind(kind);
  fault.mutable_trigger()->set_at_ms(at_ms);
  const bool is_limited = draw.given.faults().has_length_ms_max();
  if (!traits_of(kind).is_instant)
    fault.set_duration_ms(is_limited ? std::min(length_ms, params.faults().length_ms_max())
                                     : length_ms);
  return fault;
}

Fault& PlanDraft::add_drawn(FaultKind kind, int64_t at_ms) {
  constexpr uint64_t kFirstFaultId = 3'000'000;  // draw_plan() never gets this far
  PlanStyle style = style_;
  style.kinds = {kind};
  faults.push_back(draw_fault(draw.seed, params, style, kFirstFaultId + faults.size(), at_ms,
                              at_ms + draw.timeout_ms));
  faults.back().set_id(std::ssize(faults));
  return faults.back();
}

Fault& PlanDraft::add_at_step(FaultKind kind, std::string_view step, int64_t from_ms,
                              int64_t length_ms) {
  Fault& fault = add(kind, 0, length_ms);
  Trigger& trigger = *fault.mutable_trigger();
  trigger.Clear();
  trigger.set_from_ms(from_ms);
  trigger.set_deadline_ms(std::max(from_ms, end_ms));
  trigger.mutable_when()->mutable_step()->set_name(std::string(step));
  if (traits_of(kind).targets_min > 0) fault.add_target()->set_role(SUBJECT);
  return fault;
}

void PlanDraft::add_at_random_times(int64_t from_ms) {
  for (const Fault& fault : draw_plan(draw.seed, beginning_at(from_ms), style_)) {
    if (params.faults().rare_paths() > 0 && waits_for_steps(fault.kind())) continue;
    faults.push_back(fault);
    faults.back().set_id(std::ssize(faults));
  }
  aim_crash_points(draw.seed, params, faults);
}

void PlanDraft::add_at_rare_steps(int64_t from_ms) {
  if (std::exchange(has_rare_steps_, true)) return;
  PlanStyle style = style_;
  std::erase_if(style.kinds,
                [](FaultKind kind) { return !waits_for_steps(kind) && kind != ACTION; });
  Params weighted = beginning_at(from_ms);
  // Most actions come at random times, where they lead to further steps.
  weighted.mutable_faults()->set_action(params.faults().action() / 12);
  add_step_faults(draw.seed, weighted, style, faults);
}

void PlanDraft::add_dealt_crashes(uint64_t turn, int64_t from_ms, int64_t deadline_ms) {
  // Turns differ in size, so this is enough for about 150 crash points.
  constexpr int kCrashCountMax = 16;
  std::vector<FaultKind> kinds = {KILL, KILL, KILL, KILL, CRASH, CRASH_ALL};
  std::erase_if(kinds, [&](FaultKind kind) { return !draw.allows(kind); });
  for (int i = 0; i < kCrashCountMax && !kinds.empty(); ++i) {
    const ParamDrawer drawer(tally::draw(draw.seed, faults.size()));
    Fault& fault = add_drawn(kinds[scale(drawer.bits("dealt"), kinds.size())], from_ms);
    fault.set_duration_ms(std::min(fault.duration_ms(), 1 + draw.timeout_ms / 8));
    aim_at_rare_step(draw.seed, deadline_ms, fault);
    deal_turn(turn, fault);
  }
}

void PlanDraft::ensure_effect() {
  // A late fault stops no protocol from being reached, and shows what the others have left behind.
  const bool is_late = params.faults().rare_paths() > 0 && begin_ms < end_ms;
  faults = finish();
  add_effective_fault(draw.seed,
                      beginning_at(is_late ? end_ms - 1 - (end_ms - begin_ms - 1) / 8 : begin_ms),
                      style_, faults);
}

std::vector<Fault> PlanDraft::finish() {
  std::erase_if(faults, [&](const Fault& fault) {
    return !fault.trigger().first_start() && fault.trigger().at_ms() >= params.duration_ms();
  });
  for (int64_t id = 0; Fault & fault : faults) fault.set_id(++id);
  return std::exchange(faults, {});
}

}  // namespace tally::sim
