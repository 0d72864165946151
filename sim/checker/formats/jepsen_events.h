// Reads the events of a Jepsen history in any of its syntaxes, and pairs each invocation with its
// completion. This header is internal to sim/checker: jepsen.h says what the operations mean.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "sim/checker/formats/edn.h"
#include "sim/checker/jepsen.h"

namespace tally::sim::checker {

struct JepsenOp {
  enum class Outcome : uint8_t { kOk, kFail, kInfo };
  enum class Reason : uint8_t { kNone, kPrecondition, kOther };  // what its :error says
  // The place of an event in the file, and its time.
  struct Moment {
    int64_t line = 0;
    int64_t event = 0;  // counted from 0, like Jepsen's :index
    int64_t time = 0;
  };

  uint64_t process = 0;
  std::string function;
  std::optional<Datum> key;
  Datum input;   // the :value of the invocation
  Datum output;  // the :value of the completion
  Outcome outcome = Outcome::kInfo;
  Reason reason = Reason::kNone;
  bool has_invocation = true;  // if not, `invoked` is a copy of `completed`
  Moment invoked;
  std::optional<Moment> completed;

  bool is_ok() const { return outcome == Outcome::kOk; }
  Call::Status status() const {
    if (is_ok()) return Call::Status::kOk;
    return outcome == Outcome::kFail ? Call::Status::kFailed : Call::Status::kUnknown;
  }
  bool is_read() const { return function == "read" || function == "get"; }
  bool returns_other_number() const {
    return is_ok() && input.integer() && output.integer() && input.integer() != output.integer();
  }
};

struct JepsenOps {
  std::vector<JepsenOp> ops;
  TimeUnit unit = TimeUnit::kNanosecond;  // of Moment::time
  std::string error;                      // if not empty, the text is not valid
  int64_t error_line = 0;
  size_t last_offset = 0;        // where the last event or line that was read begins
  int64_t transaction_line = 0;  // of the first event that is one, or 0
  std::string_view format;
  std::vector<std::string> meanings;  // what was assumed about the events of transactions
  std::vector<PassedOver> passed_over;
  std::map<uint64_t, std::string> process_names;  // by the numbers that they have been given

  // Keeps only the first error.
  void fail(int64_t line, std::string what) {
    if (!error.empty()) return;
    error = std::move(what);
    error_line = line;
  }
};

// Gets the :value of each event of ops[index], which then keeps none. Returns an error, or "".
using TransactionReader =
    std::function<std::string(size_t index, const JepsenOp& op, const Datum& value)>;

// With `read_transaction`, events need neither :f nor :process, and a completion needs no
// invocation, as in Elle. Times that give no order are then ignored.
JepsenOps read_jepsen_ops(std::string_view text, const JepsenProgress& on_progress,
                          const TransactionReader& read_transaction = {});

// Returns "r" for a step of a transaction such as [:r 1 nil], or "" if `step` is no list.
std::string_view step_verb(const Datum& step);

// Says that `op` was answered for the wrong key.
std::string other_key_error(const JepsenOp& op, const Datum& answered_key);

}  // namespace tally::sim::checker
