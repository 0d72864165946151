// These switch on the faults of delay_plans.h, beside all others.
#include "sim/plan/plan.h"
#include "sim/programs/search/strategy.h"

namespace tally::sim {
namespace {

template <FaultKind kKind>
void switch_delay_on(const SeedDraw& /*draw*/, Params& params) {
  set_weight(*params.mutable_faults(), kKind, 1);
}

}  // namespace

const Strategy kThreadDelays = {[](const SeedDraw& draw) { return draw.allows(DELAY_THREADS); },
                                switch_delay_on<DELAY_THREADS>};
const Strategy kBusyServer = {
    [](const SeedDraw& draw) { return draw.allows(BUSY) && !draw.setup.test; },
    switch_delay_on<BUSY>};
const Strategy kBusyTest = {
    [](const SeedDraw& draw) { return draw.allows(BUSY) && draw.setup.test; },
    switch_delay_on<BUSY>};
const Strategy kSlowLoopback = {[](const SeedDraw& draw) { return draw.allows(SLOW_LOOPBACK); },
                                switch_delay_on<SLOW_LOOPBACK>};

}  // namespace tally::sim
