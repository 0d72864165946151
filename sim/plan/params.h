// Functions that choose, check and print the parameters of a simulated run. sim/plan/scenario.proto
// lists all parameters and their ranges.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "sim/plan/scenario.pb.h"

namespace tally::sim {

// Returns the default parameters. They describe a realistic run in which nothing goes wrong: there
// are no faults, and no messages are lost or duplicated.
Params calm_params();

// Turns `seed` into a random configuration for nodes with leaders and logs: cluster size, timing,
// message loss and which faults occur (at least one kind). The same seed always gives the same
// result. If `groups` is 1, the seed may choose more groups at the server level.
Params draw_params(uint64_t seed, Params::Level level = Params::NODE, int64_t groups = 1);

// Raises event_count_max for a long run, because heartbeats and attempts to connect keep their
// pace.
void fit_event_limit_to_duration(Params& params);

// Makes the nodes take snapshots less often, if sending large snapshots would slow down the
// simulation too much. Call this for every state machine except the default one, which stores
// counters. The others have larger snapshots.
void fit_to_larger_state(Params& params);

// Sets one parameter. `assignment` contains its path and its value, such as
// "network.loss_ppm=1000". Returns an empty string on success, and otherwise a message that
// describes the error.
std::string set_param(Params& params, std::string_view assignment);

// Checks that all parameters are set, within their ranges, and consistent with each other. Returns
// a message about the first error, or an empty string if there is none.
std::string params_error(const Params& params);

// Returns the parameters as a single line in protobuf's text format.
std::string params_text(const Params& params);

}  // namespace tally::sim
