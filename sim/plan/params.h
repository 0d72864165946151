// Functions that choose, check and print the parameters of a simulated run. The parameters are
// either chosen at random from the seed, or set to defaults that cause no faults. Users can then
// override single parameters. sim/plan/scenario.proto lists all parameters and their ranges.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "sim/plan/scenario.pb.h"

namespace tally::sim {

// Returns the default parameters. They describe a realistic run in which nothing goes wrong: there
// are no faults, and no messages are lost or duplicated.
Params calm_params();

// Chooses all parameters at random from the seed. Each seed gets its own cluster size, timing, rate
// of lost messages and mix of faults, a technique known as swarm testing. A seed may switch off
// whole groups of faults, but never all of them.
//
// Each value is computed from the seed and the parameter's name, so adding a parameter does not
// change the values of the others.
Params draw_params(uint64_t seed);

// Makes snapshots less frequent if `params` sends them in tiny pieces. Every piece costs simulator
// events, and a run with too many events is reported as a hang, even if it is healthy. Call this
// for every state machine except the counters, because the others have larger snapshots.
void fit_to_larger_state(Params& params);

// Sets one parameter. `assignment` contains its path and its value, such as
// "network.loss_ppm=1000". Returns an empty string on success, and otherwise a message that
// describes the error.
std::string set_param(Params& params, std::string_view assignment);

// Checks that every parameter is set and within its range, and that the parameters do not
// contradict each other. Returns an empty string if they are valid. Otherwise returns a message
// about the first error, with the parameter's name, its value and the allowed range.
std::string params_error(const Params& params);

// Returns the parameters as a single line in protobuf's text format.
std::string params_text(const Params& params);

}  // namespace tally::sim
