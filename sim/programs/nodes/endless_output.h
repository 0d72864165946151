// A test that hangs may print for ever, and so never falls silent. If it prints in a tight loop,
// its simulated time is not even over before the user's patience. EndlessOutput notices that a test
// only repeats itself.
#pragma once

#include <cstdint>
#include <set>
#include <string_view>

#include "sim/programs/runners/test_output.h"

namespace tally::sim {

class EndlessOutput {
 public:
  // `more_count` raises the limits, for a test that is known to be large.
  explicit EndlessOutput(uint64_t more_count) : more_count_(more_count) {}

  // `write_count` is the number of all writes of output so far, because a line may never end.
  void on_line(VirtualTime at, uint64_t write_count, std::string_view line);
  bool is_endless(VirtualTime at, uint64_t write_count, const TestOutput& output);

 private:
  // Counts the lines since the last new one, or since the last look that has found more tests.
  struct Repeats {
    void add(VirtualTime at, std::string_view text);

    std::set<uint64_t> hashes;  // up to a limit
    uint64_t count = 0;
    VirtualTime since{};
  };

  const uint64_t more_count_;
  Repeats same_;
  Repeats similar_;                // by shape_of_line()
  uint64_t line_write_count_ = 0;  // at the end of the last line
  uint64_t test_count_ = 0;        // that had ended at the last look
};

}  // namespace tally::sim
