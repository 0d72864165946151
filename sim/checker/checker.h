// The checker decides whether a history of counter operations is linearizable. A history is
// linearizable if every operation can have taken effect atomically at some moment between its
// invocation and its return, in an order that explains all answers. The verdicts kOk and kViolation
// are always correct. If the checker reaches its limit on search steps or memory before it has
// decided, the verdict is kUnknown, and comes with a reason.
//
// General linearizability checkers search over sets of operations, and give up when twenty clients
// use the same counter. This checker exploits the special properties of counters. If all deltas of
// a counter have the same sign, it usually needs no search and takes O(n log n) time, no matter how
// many operations overlap. For all other counters, it uses the search in search.h.
//
// Every kOk comes with a proof: an order in which the operations can have taken effect.
// verify_linearization checks this order, and shares no code with the algorithms that found it.
//
// Counters are judged independently of each other. A caller with several threads can have several
// counters judged in parallel, and gets the same result.
//
// The checker is deterministic. It does no I/O, reads no clock, and starts no threads. It expects
// well-formed histories, so callers must call validate_history first.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "core/counter/history.h"
#include "sim/checker/source.h"

namespace tally::sim {

// What the times of a history count. A file without times has only the order of its events.
enum class TimeUnit : uint8_t { kNanosecond, kLine, kEvent };

// A higher value need not be a stronger level.
enum class Isolation : uint8_t {
  kReadCommitted,
  kSnapshot,
  kSerializable,
  kStrictSerializable,
  kSessionReadCommitted,
  kSessionSnapshot,
  kSessionSerializable,
};

struct CheckOptions {
  int64_t initial = 0;  // the value that every counter starts with
  // The maximum error of the clocks that recorded the history. A wrong clock must not make a
  // correct history look like a violation. The checker therefore lets every operation begin this
  // much earlier and end this much later than recorded.
  int64_t max_clock_error_ns = 0;
  // The maximum number of search steps for one counter. If the checker needs more, it gives up, and
  // the verdict is kUnknown. Each counter has its own budget, so its verdict does not depend on the
  // other counters in the history.
  uint64_t budget = 50'000'000;
  // The search on one counter may use this many bytes. If several searches run in parallel, each
  // may use this much. The limit does not include the operations themselves (about 200 bytes each).
  uint64_t memory_bytes = uint64_t{512} << 20;
  // After each step, the search keeps only this many states, which are sets of operations that have
  // taken effect. This number is called the beam width. A small number makes the search fast, but
  // it can then drop the state that leads to the solution. If the search cannot continue, it goes
  // back and tries again with a larger number. So the value affects how long the search takes, and
  // whether it finishes within the budget. It never turns a kOk into a kViolation or the other way
  // round.
  // REQUIRES: at least 1.
  size_t beam_width = 16;
  // An optional callback that reports progress: the number of operations and search steps finished
  // since the previous call. It must be thread-safe if counters are checked in parallel.
  std::function<void(uint64_t op_count, uint64_t state_count)> on_progress = {};
  TimeUnit time_unit = TimeUnit::kNanosecond;  // affects only the words of explanations
  // For check_calls(): the state with which every key starts, in place of that of the model.
  std::optional<std::string> initial_state = {};
  // If true, the checker goes on after a violation, so that CheckResult::bad_keys is complete.
  bool judges_all_keys = false;
  const HistorySource* source = nullptr;  // if not null, explanations give lines and names
  Isolation isolation = Isolation::kStrictSerializable;  // for transactions.h
};

struct CheckResult {
  enum class Verdict : uint8_t { kOk, kViolation, kUnknown };
  Verdict verdict = Verdict::kOk;
  // The number of operations that were checked. Failed operations (kFailed) are skipped, because
  // they neither changed a counter nor returned its value.
  uint64_t op_count = 0;
  // The number of operations that got no answer, but that the checker assumes took effect. Always 0
  // unless the verdict is kOk.
  uint64_t unknown_used_count = 0;
  // The number of unanswered increments that, as far as the checker can tell, have not taken
  // effect. A high number means a weaker check: each of them could still take effect at any time,
  // so a wrong value is more likely to look valid.
  uint64_t unknown_unused_count = 0;
  uint64_t states_visited = 0;  // the number of search steps for all counters together
  // Explains why the verdict is not kOk. The text names the counter, the operations involved, and
  // their times. Empty if the verdict is kOk.
  std::string reason;
  // If the verdict is not kOk, this lists the operations to look at, such as a read that returned
  // an impossible value. Each operation is given by its index in the history (the list of all
  // recorded operations).
  std::vector<size_t> culprits;
  // True if the answers in `culprits` alone prove the violation, whatever values the other
  // operations have returned. False if they only show where the checker noticed it.
  bool culprits_contradict = false;
  // The proof of a kOk verdict: replaying these operations in this order reproduces every answer.
  // Empty for other verdicts.
  // - Each element is an index into the history.
  // - The operations are grouped by counter, in the order in which the counters first appear.
  std::vector<uint32_t> linearization;
  // The counters or keys that have a violation, of which `reason` explains the first, and those on
  // which the checker gave up.
  std::vector<std::string> bad_keys = {};
  std::vector<std::string> undecided_keys = {};
};

// A task checks one counter. Tasks are numbered from 0. A task returns false if all later tasks can
// be skipped, because it has found a violation.
using Task = std::function<bool(size_t number)>;
// Runs task(0) to task(count - 1), in any order and on any threads, and waits for them to finish.
//
// If a task returns false, tasks with higher numbers may be skipped. Those with lower numbers must
// still run, so that the result does not depend on timing.
using ForEach = std::function<void(size_t count, const Task& task)>;

// Runs the tasks one after the other on the caller's thread, and stops after the first task that
// returns false.
void for_each_in_order(size_t count, const Task& task);

// Checks whether `history` is linearizable. By default, the counters are checked one after another.
// To check them on several threads, pass a `for_each` that runs its tasks in parallel. The result
// is the same.
// REQUIRES:
// - validate_history(history) returns an empty string.
// - options.max_clock_error_ns >= 0.
// - The history has fewer than 2^32 - 1 operations.
CheckResult check_history(const History& history, const CheckOptions& options,
                          const ForEach& for_each = for_each_in_order);

// Checks that `history` is well-formed, for example that one client's operations do not overlap.
// Returns the first error, or an empty string if there is none.
std::string validate_history(const History& history);

// The checker itself could have a bug. So before check_history() returns kOk, it calls this
// function to replay the operations in the order that it found (CheckResult::linearization), in
// O(n) time. Returns an empty string if all answers match the history, and otherwise an error
// message.
std::string verify_linearization(const History& history, const CheckOptions& options,
                                 const std::vector<uint32_t>& linearization);

}  // namespace tally::sim
