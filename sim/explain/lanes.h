// Draws the nodes of a run as lines of text, with time running from left to right:
//
//              0 s            1 s            2 s
//     n1       1=============~~~~~----3=======xxxxxxxx
//     n2       ---------------------------------------
//              = leader, with its term   - follower   ~ cut off   x down
#pragma once

#include <optional>
#include <string>

#include "sim/world/chronicle.h"

namespace tally::sim {

struct LanesStyle {
  bool has_roles = true;  // false: the nodes are programs, of which little is known
  bool has_colours = false;
};

// Returns whole lines of at most kColumnCountMax columns, for the time from 0 to `end`. A change
// takes at least one column, however short it is, unless a graver change shares that column.
std::string lanes_text(const Chronicle& chronicle, VirtualTime end,
                       std::optional<VirtualTime> violation_at, LanesStyle style);

}  // namespace tally::sim
