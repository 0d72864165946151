// A program can write one line of output in pieces, or never end it. The trace has the whole line,
// at the time at which the simulator has read it. These functions give each piece the time of its
// write. All of them need `lines` in the order of their events, and keep that order.
#pragma once

#include <cstddef>
#include <vector>

#include "sim/world/trace_line.h"

namespace tally::sim {

// Adds `others`, each where its event and its ordinal put it.
void insert_lines(std::vector<TraceLine> others, std::vector<TraceLine>& lines);

// Moves each line to the last piece that was written until `end`, and forgets its later pieces. The
// line keeps all its words, so that it can be rated as a whole.
void move_to_last_pieces(VirtualTime end, std::vector<TraceLine>& lines);

// Replaces each line with its pieces. With `folds`, one line stands for all pieces between the
// first and the last, because a progress bar has hundreds.
void split_into_pieces(bool folds, std::vector<TraceLine>& lines);

}  // namespace tally::sim
