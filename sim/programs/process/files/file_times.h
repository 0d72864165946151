// FileTimes gives real files times that are in the same order as their real ones, and say nothing
// else about them. make then rebuilds what it would in the shell, and a run repeats in any checkout
// whose files are in that order.
//
// A real time gets its shown time when a program first asks for it, between those of its neighbours
// in the order. So a file that no program looks at changes nothing. In another order, the shown
// times differ, but that changes only a run that compares or prints them.
#pragma once

#include <cstdint>
#include <map>

namespace tally::sim::os {

// The time of all files whose real time stays hidden: 2020-01-01.
inline constexpr int64_t kFixedTimeNs = 1'577'836'800'000'000'000;

class FileTimes {
 public:
  // Returns a time between kFixedTimeNs and 2026, so before any that a run makes. It is a whole
  // second while there is room for one.
  int64_t shown_ns(int64_t real_ns);
  // True once two real times had to share a shown time.
  bool is_exhausted() const { return is_exhausted_; }

 private:
  struct Mark {
    int64_t shown_ns;
    int64_t weight;
  };

  // ninja compares files with the real times in its log, so the end must lie in the real past.
  static constexpr int64_t kEndNs = 1'767'225'600'000'000'000;

  std::map<int64_t, Mark> marks_{{INT64_MIN, {kFixedTimeNs, 1}}, {INT64_MAX, {kEndNs, 1}}};
  bool is_exhausted_ = false;
};

}  // namespace tally::sim::os
