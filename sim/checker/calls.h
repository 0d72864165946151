// Checks whether a history of calls to any kind of object is linearizable. A SequentialModel says
// how the object behaves when it gets one call at a time. Five models are ready-made:
//
//     const CheckResult result = check_calls(calls, register_model());
//
// The verdicts kOk and kViolation are always correct, and kUnknown says which limit was reached.
// Before the checker says kOk, it executes the order that it has found on the model once more.
// Counters have a faster checker of their own (checker.h).
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/checker/checker.h"

namespace tally::sim {

// One operation of a client, with what the client learned about it.
struct Call {
  enum class Status : uint8_t {
    kOk,       // it took effect between its invocation and its return
    kUnknown,  // it may take effect at any time after its invocation, or never
    kFailed,   // it had no effect, and says nothing
  };

  uint64_t client = 0;
  // Names the object. Objects with different keys are independent, and are checked one by one.
  std::string key = {};
  std::string function = {};  // such as "write"
  std::vector<std::string> arguments = {};
  Status status = Status::kOk;
  // The answer, if the status is kOk. Without one, the checker accepts whatever the model answers.
  std::optional<std::string> result = {};
  // Call a precedes call b if a.return_time < b.invoke_time. So it does if the times are equal and
  // the client is the same, unless calls of this client overlap. Only kOk needs a return time.
  int64_t invoke_time = 0;
  std::optional<int64_t> return_time = {};
  // True if it has the times of the client's previous call, but took effect after it, like the
  // dequeues that drain a queue.
  bool is_continuation = false;
};

// How one object behaves when it gets one call at a time. Its state is a string in any format, and
// equal states should be equal strings. The functions must be deterministic, and several threads
// may call them at once.
class SequentialModel {
 public:
  virtual ~SequentialModel() = default;

  virtual std::string initial_state() const { return {}; }
  // Applies the function and the arguments of `call` to `state`, and returns the right answer.
  virtual std::string execute(std::string& state, const Call& call) const = 0;

  // Optional: returns true if `call` cannot have changed the state, given its result if it has one.
  // This makes the search much faster.
  virtual bool is_read(const Call& /*call*/) const { return false; }
  // Optional: returns why execute() cannot take `call`, or nullopt if it can.
  virtual std::optional<std::string> refusal(const Call& /*call*/) const { return std::nullopt; }
  // Optional: returns the request and its answer in a few words, such as "read → 3".
  virtual std::string describe(const Call& call) const;
};

// A register, which starts as "nil":
//     read          answers the value
//     write VALUE   answers "ok"
//     cas OLD NEW   if the value is OLD, sets it to NEW and answers "true"; otherwise "false"
const SequentialModel& register_model();
// One key of a map, which starts as the empty string. It has `get`, `put VALUE` and `cas OLD NEW`
// like a register, and `append TEXT`, which answers "ok".
const SequentialModel& kv_model();
// A mutex, which starts free. `acquire` and `release` answer "true", or "false" if it is already
// held or free. Any client may release it.
const SequentialModel& mutex_model();
// A set of words, which starts empty. `add WORD` answers "ok". `read` answers all words, sorted by
// their bytes, with single spaces between them.
const SequentialModel& set_model();
// A queue of words, which starts empty. `enqueue WORD` answers "ok". `dequeue` removes and answers
// the oldest word, or answers "nil".
const SequentialModel& queue_model();

// Returns what is wrong with `call`, or nullopt if check_calls() can take it.
std::optional<std::string> call_error(const Call& call, const SequentialModel& model);

// Judges `calls`. The indexes in the result refer to them. The limits of `options` hold for each
// key, and its fields `initial` and `beam_width` are not used.
// REQUIRES: no call has a call_error(), and there are fewer than 2^32 - 1 calls.
CheckResult check_calls(std::span<const Call> calls, const SequentialModel& model,
                        const CheckOptions& options = {},
                        const ForEach& for_each = for_each_in_order);

// Describes a call on one line, such as "client 3: read → 4, between 1200 and 1890 ns".
std::string describe_call(const Call& call, const SequentialModel& model, TimeUnit unit);
// The same for calls[index], with the name and the lines that `options.source` gives.
std::string describe_call(std::span<const Call> calls, size_t index, const SequentialModel& model,
                          const CheckOptions& options);

// Returns a web page that shows the verdict and the calls around it, like check_html() (html.h).
// REQUIRES: check_calls() returned `result` for the same arguments.
std::string calls_html(std::span<const Call> calls, const SequentialModel& model,
                       const CheckResult& result, const CheckOptions& options,
                       std::string_view title);

}  // namespace tally::sim
