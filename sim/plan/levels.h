// A run is simulated at one of two levels. The node level runs the class Node over simulated
// messages. The server level runs all of tallyd over simulated sockets (sim/tally/server).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "sim/plan/scenario.pb.h"

namespace tally::sim {

inline bool is_server_level(const Params& params) { return params.level() == Params::SERVER; }

// Returns true if the run begins with the survivor of `tallyctl unsafe-recover`.
inline bool is_recovered(const Params& params) { return params.server().past() == 2; }

// Returns "node" or "server".
std::string_view level_name(const Params& params);

// Sets the level to the one called `name`. Returns an empty string, or an error message.
std::string set_level(Params& params, std::string_view name);

// Returns the level of a run that leaves the choice to its seed, if the subject has both.
Params::Level draw_level(uint64_t seed);

// Returns an empty string if a run with these parameters can have the fault, and otherwise the end
// of a sentence that says why not.
std::string level_error(const Fault& fault, const Params& params);

}  // namespace tally::sim
