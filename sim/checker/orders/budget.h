// Limits the work and the memory that the checker may spend on one counter. When a limit is
// reached, the checker gives up and reports that it could not decide.
//
// Work is counted in states, because most of it consists of visiting the states of a search. A
// state is a set of operations that have taken effect. Algorithms that do not search count each of
// their small steps as one state. Memory is counted in bytes. Neither number depends on a clock or
// on the operating system, so the budget is deterministic: it runs out at the same point on every
// computer, however fast the computer is, and whatever other counters are checked.
//
// The memory limit covers only data that grows with the work: the states, the recorded orders of
// operations that led to them, and the dead ends that the search remembers. It does not cover the
// operations themselves and their sorted copies, which take about 200 bytes per operation.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "sim/checker/checker.h"

namespace tally::sim::checker {

class Budget {
 public:
  // REQUIRES: `options` outlives this object.
  explicit Budget(const CheckOptions& options) : options_(options), states_left_(options.budget) {}
  Budget(const Budget&) = delete;
  Budget& operator=(const Budget&) = delete;

  // Takes `count` steps from the budget. If the budget has too few steps left, empties it and
  // returns false. The caller must then give up.
  bool spend(uint64_t count = 1) {
    if (count > states_left_) {
      spent_count_ += states_left_;
      states_left_ = 0;
      out_of_memory_ = false;
      return false;
    }
    states_left_ -= count;
    spent_count_ += count;
    if (spent_count_ - reported_state_count_ >= kReportStates) report();
    return true;
  }
  uint64_t states_left() const { return states_left_; }
  uint64_t spent_count() const { return spent_count_; }
  // Reserves `count` of the remaining search steps for a later search. spend() cannot use these
  // steps until put_back() returns them.
  // REQUIRES: count <= states_left(), and the caller later puts back the same amount.
  void set_aside(uint64_t count) { states_left_ -= count; }
  void put_back(uint64_t count) { states_left_ += count; }

  // Makes room for `more` new elements in `vector`, and charges the memory to the budget. Returns
  // false and changes nothing if this would exceed the memory limit.
  template <class T>
  bool make_room(std::vector<T>& vector, size_t more) {
    const size_t size = vector.size() + more;
    if (size <= vector.capacity()) return true;
    const size_t capacity = std::max(2 * vector.capacity(), size);
    // The old and the new buffer must fit within the limit together, because both exist while the
    // elements are copied.
    if (!charge_memory(capacity * sizeof(T))) return false;
    const size_t old_bytes = vector.capacity() * sizeof(T);
    vector.reserve(capacity);
    release_memory(old_bytes);
    return true;
  }
  // Frees the memory of a vector that was grown with make_room(), and gives the memory back to the
  // budget.
  template <class T>
  void free(std::vector<T>& vector) {
    release_memory(vector.capacity() * sizeof(T));
    vector = std::vector<T>();
  }
  // Charges `bytes` of memory to the budget. Returns false and charges nothing if the memory limit
  // would be exceeded. Do not call this for vectors that grow through make_room(), because they are
  // charged automatically.
  bool charge_memory(uint64_t bytes) {
    if (bytes > options_.memory_bytes - held_bytes_) {
      out_of_memory_ = true;
      return false;
    }
    held_bytes_ += bytes;
    return true;
  }
  void release_memory(uint64_t bytes) { held_bytes_ -= bytes; }
  uint64_t bytes_max() const { return options_.memory_bytes; }

  // Describes the limit that the checker reached most recently, for example "its budget of 50000000
  // states was spent". The text is meant to be part of a longer message.
  std::string describe_limit_reached() const;

  // Records that the checker has finished `op_count` operations so far. This is used only for
  // progress reports.
  void set_finished_op_count(uint64_t op_count) {
    finished_op_count_ = std::max(finished_op_count_, op_count);
  }
  uint64_t reported_op_count() const { return reported_op_count_; }

 private:
  // How often the checker reports its progress: roughly once every 1024 search states.
  static constexpr uint64_t kReportStates = 1024;

  void report();

  const CheckOptions& options_;
  uint64_t states_left_;
  uint64_t spent_count_ = 0;
  uint64_t held_bytes_ = 0;  // never more than options_.memory_bytes
  // Says which limit the checker reached last: true for the limit on memory, false for the limit on
  // search steps.
  bool out_of_memory_ = false;
  uint64_t finished_op_count_ = 0;
  // Each progress report contains only the work done since the previous one. So remember the totals
  // reported so far: search steps in `reported_state_count_`, and operations in
  // `reported_op_count_`.
  uint64_t reported_state_count_ = 0;
  uint64_t reported_op_count_ = 0;
};

}  // namespace tally::sim::checker
