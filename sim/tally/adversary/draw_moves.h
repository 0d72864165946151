// Draws the parameters and the moves of a run at the Raft level.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/plan/scenario.pb.h"

namespace tally::sim {

void draw_raft_params(uint64_t seed, Params& params);

// Appends one phase: the adversary holds back some links, disks or nodes, lets the rest run for a
// while or until a chosen note, and strikes at that moment. `seed` says which kinds of moves the
// run has, and `phase` chooses among them.
void draw_phase(uint64_t seed, uint64_t phase, const Params& params, std::vector<Move>& moves);

// Adds the last moves. They may remove the entries that a follower needs after healing.
void draw_ending(uint64_t seed, const Params& params, std::vector<Move>& moves);

}  // namespace tally::sim
