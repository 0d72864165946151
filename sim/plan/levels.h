// A run is simulated at one of three levels. The node level runs the class Node over simulated
// messages. The server level runs all of tallyd over simulated sockets (sim/server). The Raft
// level runs the class Raft alone, against an adversary (sim/tally/adversary).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "sim/plan/scenario.pb.h"

namespace tally::sim {

inline bool is_server_level(const Params& params) { return params.level() == Params::SERVER; }
inline bool is_raft_level(const Params& params) { return params.level() == Params::RAFT; }

// Returns true if the run begins with the survivor of `tallyctl unsafe-recover`.
inline bool is_recovered(const Params& params) { return params.server().past() == 2; }

// Returns "raft", "node" or "server".
std::string_view level_name(const Params& params);

// Sets the level to the one called `name`. Returns an empty string, or an error message.
std::string set_level(Params& params, std::string_view name);

// Returns the level of a run that leaves the choice to its seed, if the subject has both.
Params::Level draw_level(uint64_t seed);

// A run of the Raft level costs far less than any other, so a sweep needs many more of them. They
// have seeds of their own: from here on, a seed that may choose its level has the Raft level.
inline constexpr uint64_t kFirstRaftSeed = 9'000'000'000'000'000;
// A default sweep adds this many to each of its seeds, which gives them a fifth of its CPU time.
inline constexpr uint64_t kRaftRunsPerSeed = 12;
// Returns the first of them.
constexpr uint64_t first_raft_seed_of(uint64_t seed) {
  return kFirstRaftSeed + seed % 70'000'000'000 * 100;
}

// Returns an empty string if a run with these parameters can have the fault, and otherwise the end
// of a sentence that says why not.
std::string level_error(const Fault& fault, const Params& params);

}  // namespace tally::sim
