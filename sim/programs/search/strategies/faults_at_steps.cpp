// A fault at a random time mostly finds a server idle. These wait for its rare steps instead.
#include <algorithm>

#include "sim/plan/step_faults.h"
#include "sim/programs/search/strategy.h"

namespace tally::sim {
namespace {

bool steps_fit(const SeedDraw& draw) {
  const Params::Faults& given = draw.given.faults();
  return (!given.has_rare_paths() || given.rare_paths() > 0) &&
         draw.first_allowed({KILL, CRASH, CRASH_ALL, PAUSE, STALL_THREADS, PARTITION});
}

void tune_steps(const SeedDraw& draw, Params& params) {
  const KindWeight weights[] = {
      {KILL, 16},         {CRASH, 4},
      {CRASH_ALL, 4},     {CRASH_POINT, 3},
      {STOP, 3},          {PAUSE, 1},
      {STALL_THREADS, 2}, {PARTITION, 1},
      {RESET_CLIENTS, 1}, {ACTION, draw.one_of("steps.action", {0, 40, 80})}};
  draw.set_weights(weights, params);
  draw.set_window(draw.one_of("steps.window", {4, 5, 6, 8}), params);
  draw.hurry_sometimes(params);
  params.mutable_faults()->set_rare_paths(draw.one_of("faults.rare_paths", {3, 6, 12, 20}));
  params.mutable_faults()->set_aimed_percent(0);
}

// Random kills would end the sequences of steps before their last points have had their turn.
void tune_steps_or_turn(const SeedDraw& draw, Params& params) {
  tune_steps(draw, params);
  if (!dealt_turn(draw)) return;
  draw.set_window(8, params);
  params.mutable_faults()->set_rare_paths(1);
}

void plan_turn(PlanDraft& plan) {
  const SeedDraw& draw = plan.draw;
  const std::optional<uint64_t> turn = dealt_turn(draw);
  if (!turn) return;
  plan.add_at_random_times(plan.begin_ms);
  const int64_t later_ms =
      draw.between("steps.later", plan.begin_ms, (plan.begin_ms + plan.end_ms) / 2);
  // In each second round, the frequent steps get their turn when there is more data.
  const bool is_late = *turn / kTurnCount % 2 == 1;
  plan.add_dealt_crashes(*turn, is_late ? later_ms : plan.first_step_ms(), plan.end_ms);
  // Without a restart, its crash points would miss their turn.
  if (const auto kind = draw.first_allowed({KILL, STOP, CRASH})) {
    Fault& restart = plan.add_drawn(*kind, later_ms);
    restart.set_duration_ms(std::min(restart.duration_ms(), 1 + draw.timeout_ms / 4));
  }
}

}  // namespace

const Strategy kFaultsAtSteps = {steps_fit, tune_steps};
const Strategy kStepsOrTurn = {steps_fit, tune_steps_or_turn, plan_turn};

}  // namespace tally::sim
