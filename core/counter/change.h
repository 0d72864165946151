// Change: an operation on a counter that knows about lifetimes. It can stand in a command wherever
// an Increment can (core/counter/operations.h), once the group has reached feature level 2.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "core/counter/operations.h"

namespace tally {

// A counter exists if its value is not 0, if it has a lifetime, or if it is kept
// (core/counter/marks.h). When its lifetime ends, it is absent. An absent counter has the value 0.
// A change with Lifetime::kRemove and without a mark deletes the counter if it leaves it at 0.
struct Change {
  // What happens to the value. These numbers are stored on disk.
  enum class Kind : uint8_t {
    // Adds `amount`. The answer has the new value.
    kAdd = 8,
    // Sets the value to `amount`. The answer has the old value.
    kSet = 9,
    // Leaves the value alone. The answer has the value. Does nothing to an absent counter.
    kLifetime = 10,
  };
  // What happens to the lifetime.
  enum class Lifetime : uint8_t { kKeep = 0, kRemove = 1, kSet = 2 };
  // Conditions. If one of the first two is not met, nothing changes. If one of the others is not
  // met, the lifetime stays as it is. For the last two, no lifetime counts as an endless one.
  static constexpr uint64_t kIfAbsent = 1;
  static constexpr uint64_t kIfPresent = 2;
  static constexpr uint64_t kIfNoLifetime = 4;
  static constexpr uint64_t kIfLifetime = 8;
  static constexpr uint64_t kIfLonger = 16;
  static constexpr uint64_t kIfShorter = 32;

  Kind kind = Kind::kLifetime;
  std::string_view name;
  int64_t amount = 0;
  // Only for kAdd. A sum outside these bounds, or outside 64 bits, is refused, and the lifetime
  // stays as it is. With `saturates`, the value becomes the nearest allowed one instead.
  std::optional<int64_t> lower = {};
  std::optional<int64_t> upper = {};
  bool saturates = false;
  Lifetime lifetime = Lifetime::kKeep;
  // Only for Lifetime::kSet: the lifetime, counted from the log entry. 0 ends it at once.
  uint64_t lifetime_ms = 0;
  uint64_t conditions = 0;
  bool wants_name_hash = false;  // see Increment
};

inline constexpr uint64_t kLifetimeMsMax = INT64_MAX;

// The answer to a Change. first_answer() and take_answer() read its first part, `counter`.
struct ChangeAnswer {
  // Unlike the answer to an Increment, a refusal has the counter's value.
  CounterAnswer counter;
  // Whether the counter existed before the change.
  bool existed = false;
  // For kLifetime, whether the lifetime was set or removed. Otherwise, whether the value was.
  bool is_applied = false;
  // For kAdd: how much was added.
  int64_t added = 0;
  // What is left of the counter's lifetime after the change.
  std::optional<uint64_t> left_ms = {};

  friend bool operator==(const ChangeAnswer&, const ChangeAnswer&) = default;
};

// Appends a change to `command`.
void append_change(const Change& change, std::string& command);
// Returns true if the first operation in `command` is a Change, and not an Increment.
inline bool begins_with_change(std::string_view command) {
  return !command.empty() && static_cast<uint8_t>(command[0]) >= uint8_t{8};
}
// Like take_operation() for an Increment.
bool take_operation(std::string_view& command, Change& change);
// Removes the first operation of either kind from `command`, and returns the name of its counter.
// Its marks (core/counter/marks.h) go with it. Returns nullopt if the bytes are malformed.
std::optional<std::string_view> take_operation_name(std::string_view& command);

void append_change_answer(const ChangeAnswer& answer, std::string& reply);
// Reads the first answer in `reply`, to an operation of either kind, and removes it from `reply`.
ChangeAnswer take_change_answer(std::string_view& reply);

// Like list_query(), but each counter in the reply has what is left of its lifetime. Nodes of
// feature level 1 refuse this query.
std::string lifetimes_query(std::string_view prefix, std::string_view after);
bool read_lifetimes_query(std::string_view query, std::string_view& prefix,
                          std::string_view& after);
// Append and read what follows each counter in the reply to a lifetimes_query().
void append_left_ms(std::optional<uint64_t> left_ms, std::string& reply);
std::optional<uint64_t> take_left_ms(std::string_view& reply);

// What a node takes the log time to be `now`, counted on from the log time of its `state`. This
// holds only for that state: later entries may come from a slower clock, or from after an outage.
struct TimeEstimate {
  LogTime state;
  LogTime now;
};

// Returns a query that answers the operations of `command` as reads: increments as if they added 0,
// and changes as if they changed nothing. Lifetimes are counted from `time` if it holds, and
// otherwise from the last entry. Nodes of feature level 1 refuse this query.
std::string reads_query(TimeEstimate time, std::string_view command);
bool read_reads_query(std::string_view query, TimeEstimate& time, std::string_view& command);

// Returns a change in words, for example "set hits to 0 for 500 ms if absent".
std::string change_text(const Change& change);

}  // namespace tally
