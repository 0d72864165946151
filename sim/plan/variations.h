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

// Returns the texts of all files in scenarios/, sorted by file name. The texts are compiled into
// the program, so a seed gives the same run wherever the program runs. CMakeLists.txt generates
// this function.
std::span<const std::string_view> scenario_texts();

// Returns a copy of `scenario` with small changes and additional faults, which `seed` chooses. The
// copy has a value for every simulation parameter, even if `scenario` omits it. It lacks the
// expected results (`expect`), because the changes may lead to other results.
// REQUIRES: make_run_spec() accepts `scenario`.
Scenario vary(const Scenario& scenario, uint64_t seed);

// Returns true if the random run with this seed is a variation. That is so for one seed in four.
bool is_variation(uint64_t seed);

// Chooses a scenario from scenarios/ at random, and returns the result of vary() for it.
Scenario draw_variation(uint64_t seed);

}  // namespace tally::sim
