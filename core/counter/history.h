// A history records what clients requested, which answers they got, and when. The simulator and the
// load tools write histories, and the linearizability checker decides whether the answers were
// correct.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace tally {

// One operation of a client, with what the client learned about it.
struct Operation {
  enum class Kind : uint8_t { kAdd, kGet };
  enum class Status : uint8_t {
    kOk,  // `value` is the answer
    // The client does not know what happened. The operation may take effect at any time after
    // `invoke_ns`, or never.
    kUnknown,
    // The addition was refused, because the counter would overflow 64 bits or exceed the limits
    // that the client set. The history checker verifies that the refusal was justified.
    kRejected,
    // The operation definitely had no effect, and never will, for example because there was no
    // leader. The client learned nothing about the counter.
    kFailed,
  };
  enum class RejectReason : uint8_t { kNone, kBounds, kOverflow };

  // The number of the client. Operations with the same number never overlap in time. So a program
  // that executes several operations at once appears in the history as several clients.
  uint64_t client = 0;
  // The operation's number, unique among the operations with the same `client`. In the JSON text,
  // this field is called "seq".
  uint64_t sequence = 0;
  Kind kind = Kind::kAdd;
  Status status = Status::kOk;
  RejectReason reject_reason = RejectReason::kNone;
  std::string counter;
  // The number that was added to the counter. Used only if `kind` is kAdd.
  int64_t delta = 0;
  // The bounds that the client has set for the counter's new value. Each is empty if the client has
  // set no such bound.
  std::optional<int64_t> lower;
  std::optional<int64_t> upper;
  // When the first request of this operation was sent, in nanoseconds of a monotonic clock.
  int64_t invoke_ns = 0;
  // When the answer arrived (same clock as `invoke_ns`), or empty if it never did. A client runs
  // one operation at a time, so only its last operation may be unanswered.
  std::optional<int64_t> return_ns;
  // The counter's value in the answer. Used only if `status` is kOk.
  int64_t value = 0;
  // False for an add that was acknowledged without the counter's new value.
  bool has_value = true;
};

// One record for each operation, no matter how often the client sent the request.
using History = std::vector<Operation>;

// Appends the operation to `out` as one line of JSON, with the newline. For example (here on two
// lines):
//   {"client":1,"seq":7,"op":"add","counter":"hits","delta":5,"invoke":1200,"return":1890,
//    "status":"ok","value":17}
//
// "return" is null if no answer came. Some fields are written only in certain cases:
// - "delta": if the operation is an "add".
// - "value": if the status is "ok", unless it is an add whose answer had no value.
// - "reason": if the status is "rejected". The reason is "bounds" or "overflow".
// - "lower" and "upper": if the client has set them.
void write_history_line(const Operation& operation, std::string& out);

}  // namespace tally
