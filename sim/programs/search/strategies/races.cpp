// Threads are delayed at locks, while a second request for the same key arrives.
#include "sim/programs/search/strategy.h"

namespace tally::sim {
namespace {

bool races_fit(const SeedDraw& draw) { return draw.allows(DELAY_THREADS); }

void tune_races(const SeedDraw& draw, Params& params) {
  Params::Faults& faults = *params.mutable_faults();
  faults.set_delay_threads(1);
  faults.set_interval_ms(faults.interval_ms() * draw.one_of("races.calm", {1, 4}));
  params.mutable_workload()->set_names(draw.one_of("races.names", {1, 1, 2}));
  params.mutable_workload()->set_think_us_max(draw.timeout_ms *
                                              draw.one_of("races.think", {50, 100}));
}

}  // namespace

const Strategy kRaces = {races_fit, tune_races};

}  // namespace tally::sim
