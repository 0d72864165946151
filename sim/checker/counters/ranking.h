// Chooses the states that the beam search (search.cpp) keeps. This affects how long the search
// takes, but never its verdict.
//
// With many clients, a wrong choice shows only a hundred layers later, for example when a slow
// operation returns whose value the counter has left for good. By then, the states that look best
// all share that mistake. So for each operation, the best state in which it has taken effect and
// the best in which it has not come first; then the second best of each, and so on.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

namespace tally::sim::checker {

struct Layer;

class Ranking {
 public:
  // Operations are named by their positions in StateSpace::ops().
  explicit Ranking(size_t op_count) : urgencies_(op_count), pending_counts_(op_count) {}

  // The search was stuck at `op`. From now on, states in which it has taken effect are better.
  void urge(uint32_t op) { ++urgencies_[op]; }
  // Returns the positions of the `width` states to keep, sorted. Valid until the next call.
  // REQUIRES: the layer has more states than that.
  const std::vector<uint32_t>& choose(const Layer& layer, size_t width);

 private:
  void find_contested(const Layer& layer);

  std::vector<uint32_t> urgencies_;
  std::vector<uint32_t> pending_counts_;  // by operation; all 0 between calls
  // The rest are members only so that their memory is reused.
  std::vector<uint32_t> contested_;  // the operations on which the states may differ, sorted
  std::vector<uint32_t> seen_counts_;
  std::vector<uint64_t> scores_;  // by state; lower is better
  std::vector<uint32_t> chosen_;
};

}  // namespace tally::sim::checker
