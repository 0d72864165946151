// A client may send the same command twice, but the state machine (core/state_machine.h) must
// execute it only once. So the log stores each command together with a sequence number or an
// idempotency key that identifies it. This file defines that format, LogCommand.
#pragma once

#include <cstdint>
#include <limits>
#include <string>
#include <string_view>

#include "core/limits.h"
#include "core/types.h"
#include "core/wire/message.h"

namespace tally {

// Returns `time` plus the duration, or the latest possible time if the sum would overflow.
constexpr LogTime saturating_add(LogTime time, uint64_t duration_ns) {
  const uint64_t sum = time.value() + duration_ns;
  return LogTime(sum < duration_ns ? std::numeric_limits<uint64_t>::max() : sum);
}

// A client's request, in the form in which it is stored in the log. One log entry can hold several
// of them. See core/wire/README.md for the byte format.
struct LogCommand {
  // These numbers are stored on disk and sent to other nodes, so never give an old number a new
  // meaning.
  enum class Kind : uint64_t {
    // Opens a session. The session's number is the index of the log entry that contains this
    // command. So one log entry can open only one session.
    kOpenSession = 1,
    // Ends a session at once. Has no effect if the session does not exist.
    kCloseSession = 2,
    // Executes a command, unless it was already executed with the same sequence number in this
    // session.
    kExecute = 3,
    // Executes a command, unless a command with the same idempotency key was already executed.
    kExecuteOnce = 4,
    // Raises the feature level to `feature_level`, and has no answer (core/node/ticks.h). Since
    // feature level 2.
    kTick = 5,
    // Calls StateMachine::skip_versions(), and has no answer. No leader appends it: it is written
    // when a group is founded from the remains of another.
    kSkipVersions = 6,
  };
  Kind kind = Kind::kExecute;

  // Used only by kOpenSession: the session ends if it is not used for this many nanoseconds. Time
  // is measured by the timestamps of the log entries.
  uint64_t timeout_ns = 0;
  // Used only by kOpenSession. If this many sessions are open already, the command is refused.
  uint64_t session_count_max = 0;

  // The id of the command's session, which consists of a number and a random secret. For
  // kOpenSession, only the secret is set, because the session has no number yet. Not used for
  // kExecuteOnce.
  SessionId session = {};

  // Used only by kExecute: the number of the request within its session.
  uint64_t sequence = 0;
  // The lowest request number for which the client has no answer yet. The client has received the
  // answers to all earlier requests, so the nodes no longer need to store these answers. Used only
  // if `kind` is kExecute.
  uint64_t first_outstanding = 0;

  // Used only by kExecuteOnce: the idempotency key, by which the nodes recognise repetitions of the
  // request.
  Bits128 key = {};
  // How long the nodes remember the request's idempotency key, in nanoseconds. They measure this
  // time by the timestamps of the log entries. Used only in commands of kind kExecuteOnce.
  uint64_t key_lifetime_ns = 0;
  // The maximum number of idempotency keys that a node stores, for all clients together. Used only
  // by kExecuteOnce.
  uint64_t key_count_max = 0;
  // Each IP address may store only a limited number of idempotency keys, so kExecuteOnce records
  // the client's address here. 0 means that the address is unknown or exempt from this limit.
  Origin origin = {};
  // The nodes store at most this many idempotency keys for one client IP address (see also
  // Keys::has_room_for()). Used only by commands that have such a key (kExecuteOnce).
  uint64_t origin_key_count_max = 0;

  // Used by kExecute and kExecuteOnce:
  // - Not empty: the command for the state machine to execute.
  // - Empty: the client only asks whether the request with this sequence number or idempotency key
  //   was executed.
  std::string_view command = {};

  // Used only by kSkipVersions: microseconds since 1970.
  uint64_t wall_time_us = 0;
  // Used only by kTick.
  FeatureLevel feature_level = FeatureLevel::k1;
};

// Converts a client's request into the command that is written to the log. The result points into
// `request`, so `request` must outlive it.
// REQUIRES: !is_read(request), limits.session_timeout >= 0.
LogCommand log_command_of(const ClientRequest& request, const NodeLimits& limits);

// Appends `command` to the data of a log entry.
void append_log_command(const LogCommand& command, std::string& data);

// Parses one command from the front of `data`, and advances `data` past it. Returns false if it is
// invalid. The result points into the input bytes, so keep them alive. Fields that the command does
// not use keep their old values, except that `command.command` is cleared.
bool read_log_command(std::string_view& data, LogCommand& command);

}  // namespace tally
