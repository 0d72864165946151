// Draws transactions of which each must come before the next, and the last before the first.
#pragma once

#include <string>
#include <vector>

namespace tally::sim {

struct CycleLink {
  std::string transaction;  // what it has done
  std::string kind;         // of the edge to the next, such as "rw"
  std::string reason;       // for that edge, as a sentence
};
using Cycle = std::vector<CycleLink>;

// The transactions are called T1, T2 and so on. shared.css has the style.
std::string cycle_html(const Cycle& cycle);

}  // namespace tally::sim
