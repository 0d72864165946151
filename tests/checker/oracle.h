// Helpers for testing the history checker: a brute-force oracle that tries every order of the
// operations, and generators of random histories.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "core/draw.h"
#include "sim/checker/checker.h"

namespace tally::sim {

// A small and fast random number generator (SplitMix64). It is deterministic: a seed gives the same
// numbers on every system.
class TestRandom {
 public:
  explicit TestRandom(uint64_t seed) : state_(seed) {}

  uint64_t next() { return draw(std::exchange(state_, state_ + 0x9E3779B97F4A7C15U), 0); }
  // Returns a random number from `low` to `high`, both inclusive. The distribution is uniform as
  // long as the range is much smaller than 2^64.
  int64_t between(int64_t low, int64_t high) {
    return low + static_cast<int64_t>(next() % (static_cast<uint64_t>(high - low) + 1));
  }
  bool chance(int64_t percent) { return between(0, 99) < percent; }

 private:
  uint64_t state_;
};

// Returns true if the history is linearizable. Tries every order of the operations, so this is only
// feasible for short histories.
// REQUIRES: each counter has at most 20 operations.
bool oracle_accepts(const History& history, const CheckOptions& options);

// A history, and the options for judging it.
struct TestCase {
  History history;
  CheckOptions options;
};
// Generates a random history of at most 11 operations, which may or may not be linearizable. The
// result is deterministic for each seed.
TestCase make_small_case(uint64_t seed);

// Generates a random history of `op_count` operations in which all answers are correct. Set
// `like_simulator` to imitate the simulator's workload, in which a counter only counts up or only
// counts down.
TestCase make_long_case(uint64_t seed, int64_t op_count, bool like_simulator);

// Formats the history and its options as text, for the messages of failing tests.
std::string to_text(const History& history, const CheckOptions& options);

}  // namespace tally::sim
