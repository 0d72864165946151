// Helpers for tests that apply log entries to a ReplicatedState whose state machine is a set of
// counters.
#pragma once

#include <cstdint>
#include <limits>
#include <memory>
#include <optional>
#include <string>

#include "core/counter/counters.h"
#include "core/session/log_command.h"
#include "core/session/replicated_state.h"

namespace tally {

inline constexpr int64_t kLowest = std::numeric_limits<int64_t>::min();
inline constexpr int64_t kHighest = std::numeric_limits<int64_t>::max();

inline ReplicatedState counter_state() { return ReplicatedState(std::make_unique<Counters>()); }
inline const Counters& counters_in(const ReplicatedState& state) {
  return static_cast<const Counters&>(state.machine());
}

// A request to add `delta` to a counter. It carries a session and a sequence number, by which the
// nodes recognise it if it is sent again.
struct SessionIncrement {
  std::string name = "hits";
  int64_t delta = 0;
  std::optional<int64_t> lower = {};
  std::optional<int64_t> upper = {};
  SessionId session = {};
  uint64_t sequence = 0;
  uint64_t first_outstanding = 0;
  // If true, this request increments nothing. It only asks whether the earlier request with the
  // same sequence number was executed.
  bool is_outcome_query = false;

  Bytes command() const {
    if (is_outcome_query) return {};
    return increment_command({.name = name, .delta = delta, .lower = lower, .upper = upper});
  }
};

// Each of these functions returns the data of a log entry that contains one command.
inline Bytes data_of(const LogCommand& command) {
  std::string data;
  append_log_command(command, data);
  return Bytes(data);
}
inline Bytes open_session_data(uint64_t timeout_ns = 1'000'000'000,
                               uint64_t session_count_max = 10) {
  return data_of({.kind = LogCommand::Kind::kOpenSession,
                  .timeout_ns = timeout_ns,
                  .session_count_max = session_count_max});
}
inline Bytes close_session_data(SessionId session) {
  return data_of({.kind = LogCommand::Kind::kCloseSession, .session = session});
}
inline Bytes increment_data(const SessionIncrement& increment) {
  const Bytes command = increment.command();
  return data_of({.kind = LogCommand::Kind::kExecute,
                  .session = increment.session,
                  .sequence = increment.sequence,
                  .first_outstanding = increment.first_outstanding,
                  .command = command.view()});
}

// Builds log entry data for an increment that uses an idempotency key instead of a session. Of
// several increments with the same `key`, only the first is executed.
inline Bytes keyed_increment_data(Bits128 key, const SessionIncrement& increment,
                                  uint64_t lifetime_ns = 1'000'000'000, uint64_t key_count_max = 10,
                                  Origin origin = {}, uint64_t origin_key_count_max = 0) {
  const Bytes command = increment.command();
  return data_of({.kind = LogCommand::Kind::kExecuteOnce,
                  .key = key,
                  .key_lifetime_ns = lifetime_ns,
                  .key_count_max = key_count_max,
                  .origin = origin,
                  .origin_key_count_max = origin_key_count_max,
                  .command = command.view()});
}

// The answer to a command. It leaves out the log index, so that tests can compare the answers to
// commands in different log entries.
struct Result {
  Outcome outcome = Outcome::kOk;
  Reason reason = Reason::kNone;
  CounterAnswer answer = {};
  bool duplicate = false;

  friend bool operator==(const Result&, const Result&) = default;
};
inline Result result_of(const Answer& answer) {
  return {.outcome = answer.outcome,
          .reason = answer.reason,
          .answer = answer.reply.empty() ? CounterAnswer{} : first_answer(answer.reply),
          .duplicate = answer.duplicate};
}

constexpr Result ok(int64_t value = 0) { return {.answer = {.value = value}}; }
constexpr Result rejected(Reason reason) {
  return {.outcome = Outcome::kRejected, .reason = reason};
}
constexpr Result refused(CounterAnswer::Error error) {
  return {.outcome = Outcome::kRejected, .reason = Reason::kRefused, .answer = {.error = error}};
}
inline constexpr Result kOutOfBounds = refused(CounterAnswer::Error::kBounds);
inline constexpr Result kOverflows = refused(CounterAnswer::Error::kOverflow);
inline Result repeated(Result result) {
  result.duplicate = true;
  return result;
}

}  // namespace tally
