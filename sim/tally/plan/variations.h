// Some situations almost never arise from random faults alone, such as a leader change while a
// follower is receiving a snapshot. The files in scenarios/ create such situations on purpose.
// To test these situations more often, one in four random runs takes such a file, changes it
// slightly, and adds random faults partway through. Such a run is called a variation.
#pragma once

#include <cstdint>

#include "sim/plan/scenario.pb.h"

namespace tally::sim {

// Returns a copy of `scenario` with small random changes and additional random faults, all chosen
// by `seed`. The copy sets every simulation parameter, and has no expected results (`expect`).
// REQUIRES: make_run_spec() accepts `scenario`.
Scenario vary(const Scenario& scenario, uint64_t seed);

// Returns true if a random run with this seed should be based on a scenario file, instead of being
// fully random. This is the case for one seed in four.
bool is_variation(uint64_t seed);

// Chooses a file from scenarios/ at random. Returns its scenario with small random changes and
// additional random faults (see vary()).
Scenario draw_variation(uint64_t seed);

}  // namespace tally::sim
