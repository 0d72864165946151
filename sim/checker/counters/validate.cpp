// Two functions that check the input and the output of the history checker. validate_history checks
// that a history is well-formed. verify_linearization checks that the order of operations which the
// checker has found is correct. They share no code with the checker's algorithms, so that the same
// bug cannot both produce a wrong result and approve it.
#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <numeric>
#include <unordered_map>

#include "sim/checker/checker.h"

namespace tally::sim {
namespace {

using Kind = Operation::Kind;
using Status = Operation::Status;
using Wide = __int128;

// Functions that look for a position in the history return this value if they find none.
constexpr size_t kNone = std::numeric_limits<size_t>::max();

std::string name_of(const History& history, size_t index) {
  return fmt::format("operation {} (client {} seq {})", index, history[index].client,
                     history[index].sequence);
}

// Returns what is wrong with this operation, without comparing it with other operations. Returns an
// empty string if nothing is wrong.
std::string operation_error(const Operation& op) {
  if (op.kind != Kind::kAdd && op.kind != Kind::kGet) {
    return fmt::format("has the unknown kind {}", static_cast<int>(op.kind));
  }
  if (op.status > Status::kFailed) {
    return fmt::format("has the unknown status {}", static_cast<int>(op.status));
  }
  if (op.kind == Kind::kGet && op.status == Status::kRejected) {
    return "is a get that was rejected; only increments can be rejected";
  }
  if (op.kind == Kind::kGet && op.status == Status::kOk && !op.has_value) {
    return "is a get that was answered without a value";
  }
  if (!op.return_ns && (op.status == Status::kOk || op.status == Status::kRejected)) {
    return "has an answer but no return time";
  }
  if (op.return_ns && *op.return_ns < op.invoke_ns) {
    return fmt::format("returns at {}, before its invocation at {}", *op.return_ns, op.invoke_ns);
  }
  return {};
}

// A quick test that no client reuses a sequence number or runs two operations at once. Returns true
// if the history passes. The test expects each client's operations to be listed in order, so it can
// return false for a valid but unsorted history.
bool lanes_are_in_order(const History& history) {
  // What we remember about each client's previous operation, so that we can check its next one.
  struct Lane {
    uint64_t sequence;
    int64_t ret;
    // True if the client may start another operation, because its previous one has returned.
    bool has_returned;
  };
  std::unordered_map<uint64_t, Lane> lanes;
  for (const Operation& op : history) {
    const Lane now{op.sequence, op.return_ns.value_or(0), op.return_ns.has_value()};
    const auto [it, fresh] = lanes.try_emplace(op.client, now);
    if (fresh) continue;
    Lane& before = it->second;
    if (!before.has_returned || op.invoke_ns < before.ret || op.sequence <= before.sequence) {
      return false;
    }
    before = now;
  }
  return true;
}

// Finds the first operation that reuses one of its client's sequence numbers. Returns its index in
// `history`, or kNone if there is none.
// REQUIRES: `order` holds each index of `history` once. The function sorts it as scratch space.
size_t first_duplicate(const History& history, std::vector<size_t>& order) {
  std::sort(order.begin(), order.end(), [&](size_t a, size_t b) {
    const Operation& x = history[a];
    const Operation& y = history[b];
    if (x.client != y.client) return x.client < y.client;
    if (x.sequence != y.sequence) return x.sequence < y.sequence;
    return a < b;
  });
  size_t first = kNone;
  for (size_t i = 1; i < order.size(); ++i) {
    const Operation& before = history[order[i - 1]];
    const Operation& op = history[order[i]];
    if (before.client == op.client && before.sequence == op.sequence) {
      first = std::min(first, order[i]);
    }
  }
  return first;
}

// If a client ran two operations at the same time, returns their indexes, the larger one first.
// Otherwise, returns (kNone, kNone).
// REQUIRES: `order` holds all indexes of `history`. It gets sorted.
std::pair<size_t, size_t> first_overlap(const History& history, std::vector<size_t>& order) {
  auto end_of = [&](size_t index) {
    return history[index].return_ns.value_or(std::numeric_limits<int64_t>::max());
  };
  auto ends_lane = [&](size_t index) { return !history[index].return_ns; };
  std::sort(order.begin(), order.end(), [&](size_t a, size_t b) {
    const Operation& x = history[a];
    const Operation& y = history[b];
    if (x.client != y.client) return x.client < y.client;
    if (x.invoke_ns != y.invoke_ns) return x.invoke_ns < y.invoke_ns;
    if (ends_lane(a) != ends_lane(b)) return ends_lane(b);
    if (end_of(a) != end_of(b)) return end_of(a) < end_of(b);
    return a < b;
  });
  std::pair<size_t, size_t> first{kNone, kNone};
  for (size_t i = 1; i < order.size(); ++i) {
    const size_t before = order[i - 1];
    const size_t after = order[i];
    if (history[before].client != history[after].client) continue;
    if (!ends_lane(before) && end_of(before) <= history[after].invoke_ns) continue;
    const std::pair<size_t, size_t> found{std::max(before, after), std::min(before, after)};
    // Keep only the earliest error in the history.
    if (found.first < first.first) first = found;
  }
  return first;
}

// Checks a proposed order of the operations: executes them one after the other in that order, and
// compares the results with the answers that the clients got.
class Replay {
 public:
  Replay(const History& history, const CheckOptions& options)
      : history_(history), options_(options), seen_(history.size(), false) {}

  // Checks `linearization`, which is a proposed order of the operations. Returns an empty string if
  // it is valid, and otherwise an error message.
  std::string run(const std::vector<uint32_t>& linearization) {
    for (size_t i = 0; i < linearization.size(); ++i) {
      const uint32_t index = linearization[i];
      if (index >= history_.size()) return fmt::format("index {} is not in the history", index);
      if (seen_[index]) return name_of(history_, index) + " appears twice";
      seen_[index] = true;
      if (counters_.empty() || *counters_.back() != history_[index].counter) {
        start_counter(history_[index].counter);
      }
      const char* error = step(history_[index]);
      if (error != nullptr) return name_of(history_, index) + " " + error;
    }
    for (size_t i = 0; i < history_.size(); ++i) {
      const Status status = history_[i].status;
      if ((status == Status::kOk || status == Status::kRejected) && !seen_[i]) {
        return name_of(history_, i) + " is missing";
      }
    }
    return {};
  }

 private:
  // This class replays the operations one counter at a time: first all operations on counter "a",
  // then all on "b". Call this function when a new counter begins, to start again from the initial
  // value.
  void start_counter(const std::string& counter) {
    counters_.push_back(&counter);
    value_ = options_.initial;
    invoke_max_ = std::numeric_limits<Wide>::min();
  }

  // Checks that `op` can be the next operation, and applies it to the counter. Returns null on
  // success, or an error message.
  const char* step(const Operation& op) {
    if (op.status == Status::kFailed) return "failed, but takes effect";
    // If `op` finished before another operation started, `op` must come first. Check this rule,
    // with some tolerance for clock error.
    const Wide error = options_.max_clock_error_ns;
    if (op.status != Status::kUnknown && Wide{*op.return_ns} + error < invoke_max_) {
      return "returned before an operation earlier in the order was invoked";
    }
    // Clocks are not exact, so `op` may have started earlier than recorded. Subtract the maximum
    // clock error to allow for that.
    invoke_max_ = std::max(invoke_max_, Wide{op.invoke_ns} - error);

    if (op.kind == Kind::kGet) {
      if (op.status == Status::kOk && op.value != value_) {
        return "read a different value than this order gives";
      }
      return nullptr;
    }
    const Wide sum = Wide{value_} + op.delta;
    const Wide low = op.lower.value_or(std::numeric_limits<int64_t>::min());
    const Wide high = op.upper.value_or(std::numeric_limits<int64_t>::max());
    const bool admitted = low <= sum && sum <= high;
    if (op.status == Status::kRejected) {
      return admitted ? "was refused, but would succeed in this order" : nullptr;
    }
    if (!admitted) return "takes the counter out of bounds";
    if (op.status == Status::kOk && op.has_value && op.value != sum) {
      return "returned a different value than this order gives";
    }
    value_ = static_cast<int64_t>(sum);
    return nullptr;
  }

 public:
  // All operations on one counter must be listed together. Returns the name of a counter that
  // breaks this rule, or an empty string.
  std::string scattered_counter() {
    std::sort(counters_.begin(), counters_.end(),
              [](const std::string* a, const std::string* b) { return *a < *b; });
    for (size_t i = 1; i < counters_.size(); ++i) {
      if (*counters_[i - 1] == *counters_[i]) return *counters_[i];
    }
    return {};
  }

 private:
  const History& history_;
  const CheckOptions& options_;
  std::vector<bool> seen_;
  std::vector<const std::string*> counters_;
  int64_t value_ = 0;
  // The latest start time among the operations on this counter that were checked so far. Clocks may
  // be inexact, so each start time is first moved back by the maximum clock error.
  Wide invoke_max_ = 0;
};

}  // namespace

std::string validate_history(const History& history) {
  size_t first = kNone;
  std::string error;
  for (size_t i = 0; i < history.size() && first == kNone; ++i) {
    error = operation_error(history[i]);
    if (!error.empty()) first = i;
  }
  // The slow checks below look for reused sequence numbers and overlapping operations. Skip them if
  // this fast test rules out both errors, as it does for most histories.
  if (lanes_are_in_order(history)) {
    return first == kNone ? "" : name_of(history, first) + " " + error;
  }
  std::vector<size_t> order(history.size());
  std::iota(order.begin(), order.end(), size_t{0});
  const size_t duplicate = first_duplicate(history, order);
  if (duplicate < first) {
    first = duplicate;
    error = "has a sequence number that its client used before";
  }
  const auto [overlap, other] = first_overlap(history, order);
  if (overlap < first) {
    first = overlap;
    error = fmt::format("overlaps in time with {} of the same client", name_of(history, other));
  }
  return first == kNone ? "" : name_of(history, first) + " " + error;
}

std::string verify_linearization(const History& history, const CheckOptions& options,
                                 const std::vector<uint32_t>& linearization) {
  Replay replay(history, options);
  std::string error = replay.run(linearization);
  if (!error.empty()) return error;
  const std::string scattered = replay.scattered_counter();
  return scattered.empty() ? ""
                           : "the operations of counter " + scattered + " are not listed together";
}

}  // namespace tally::sim
