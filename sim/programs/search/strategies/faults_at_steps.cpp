// A fault at a random time mostly finds a server idle. These wait for its rare steps instead.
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

}  // namespace

const Strategy kFaultsAtSteps = {steps_fit, tune_steps};

}  // namespace tally::sim
