// Reads the events of a Jepsen history in any of its syntaxes, and pairs each invocation with its
// completion. This header is internal to sim/checker: jepsen.h says what the operations mean.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/checker/edn.h"
#include "sim/checker/jepsen.h"

namespace tally::sim::checker {

struct JepsenOp {
  enum class Outcome : uint8_t { kOk, kFail, kInfo };
  // The place of an event in the file, and its time.
  struct Moment {
    int64_t line = 0;
    int64_t event = 0;  // counted from 0, like Jepsen's :index
    int64_t time = 0;
  };

  uint64_t process = 0;
  std::string function;
  std::optional<std::string> key;
  Datum input;   // the :value of the invocation
  Datum output;  // the :value of the completion
  Outcome outcome = Outcome::kInfo;
  // True if the completion has an :error other than a failed precondition.
  bool has_error = false;
  Moment invoked;
  std::optional<Moment> completed;
};

struct JepsenOps {
  std::vector<JepsenOp> ops;
  TimeUnit unit = TimeUnit::kNanosecond;  // of Moment::time
  std::string error;                      // if not empty, the text is not valid
  int64_t error_line = 0;
};

JepsenOps read_jepsen_ops(std::string_view text, const JepsenProgress& on_progress);

// Returns a key as text, without the quotes of a string.
std::string key_text(const Datum& key);

}  // namespace tally::sim::checker
