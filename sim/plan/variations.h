// Variations are random runs that begin like one of the files in scenarios/.
//
// Each scenario file leads the cluster into a state that random faults almost never reach. For
// example, the leader changes while a follower is receiving a snapshot. To test such states more
// often, one in four seeds runs a scenario file with small random changes, and adds random faults
// after some time.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "sim/plan/scenario.pb.h"

namespace tally::sim {

// Returns the texts of all files in scenarios/, sorted by file name. CMakeLists.txt generates this
// function with the texts built in, so that a seed gives the same variation on every computer.
std::span<const std::string_view> scenario_texts();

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
