// A history can break one rule thousands of times. Instances keeps only the findings that are
// hardest to excuse: of each name the earliest, and one with a write that was sent after healing.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/programs/findings/finding.h"

namespace tally::sim {

// When the rule was broken, in nanoseconds. INT64_MAX if no call tells.
int64_t broken_at_ns(const Finding& finding, const CallHistory& history);
bool harms_late_write(const Finding& finding, const CallHistory& history);

class Instances {
 public:
  explicit Instances(const CallHistory& history) : history_(history) {}

  void add(Finding finding);
  // In the order in which their names were first added.
  const std::vector<Finding>& all() const { return all_; }

 private:
  const CallHistory& history_;
  std::vector<Finding> all_;
};

}  // namespace tally::sim
