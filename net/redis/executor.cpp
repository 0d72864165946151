#include "net/redis/executor.h"

#include <fmt/format.h>

#include <iterator>
#include <string>

#include "core/check.h"
#include "net/redis/connection_commands.h"
#include "net/redis/counter_commands.h"
#include "net/redis/errors.h"
#include "net/redis/info_commands.h"
#include "net/redis/sentinel_commands.h"
#include "net/redis/transactions.h"

namespace tally {
namespace {

constexpr RespLimits kLimits{};
// The limits before a client has logged in are low, so that a stranger cannot use much memory.
constexpr RespLimits kLimitsBeforeLogin{.argument_count_max = 16, .command_bytes_max = 16 << 10};

// Returns the error for a client that may not use the command, and otherwise an empty string.
std::string permission_error(const RedisCall& call) {
  const RedisUser* user = call.connection.user;
  if (user == nullptr) {
    return call.command.is_allowed_before_login() ? "" : "NOAUTH Authentication required.";
  }
  if (permission_of(call.connection) >= call.command.needs) return {};
  return fmt::format(
      "NOPERM User {} has no permissions to run the '{}' command: it needs the '{}' permission",
      user->name, call.command.name, to_string(call.command.needs));
}

// Reads, commands with a key or a session, and changes of lifetimes. SET and DEL are not among
// them, because a late copy would undo the increments that came after the first.
bool is_safe_to_repeat(const RedisCommand& command) {
  switch (command.verb) {
    case RedisVerb::kExpire:
    case RedisVerb::kPExpire:
    case RedisVerb::kExpireAt:
    case RedisVerb::kPExpireAt:
    case RedisVerb::kPersist: return true;
    case RedisVerb::kMulti:
    case RedisVerb::kExec: return false;
    default: return command.kind != RedisCommandKind::kIncrement;
  }
}

// Returns true if a successor has been announced that ends this connection.
bool is_behind_fence(const RedisParts& parts, const RedisConnection& connection) {
  return connection.id < std::max(parts.fence_id, parts.orphan_fence_id);
}

bool meets_fence(const RedisParts& parts, const RedisConnection& connection,
                 std::string_view name) {
  if ((!is_behind_fence(parts, connection) && !parts.awaits_successor) ||
      !connection.came_to_master || connection.failed_count > 0 ||
      !parts.may_follow_master(connection.id))
    return false;
  const RedisCommand* command = find_redis_command(name);
  return command != nullptr && !is_safe_to_repeat(*command);
}

}  // namespace

void RedisExecutor::execute_all(RedisConnection& connection, std::string_view bytes,
                                const ReadPass& pass) {
  CHECK(!connection.is_busy());
  const std::string_view input = bytes;
  size_t bundle_begin = 0;
  // The commands of a failed bundle must get their own error: they may have been executed.
  if (connection.block_bytes() > parts_.config.thresholds.unread_bytes_max &&
      connection.failed_count == 0) {
    refuse_for_unread_replies(connection);
  }
  size_t covered_bytes = pass.covered_bytes;
  while (!bytes.empty() && !connection.is_ending() && connection.out.size() < Stream::kBlockBytes &&
         parse(connection, bytes)) {
    const size_t begin = input.size() - bytes.size();
    if (connection.bundle.empty()) bundle_begin = begin;
    if (!parsed_.arguments.empty()) {
      const bool is_covered = begin + parsed_.consumed <= covered_bytes;
      if (execute(connection, bytes.substr(parsed_.consumed), is_covered ? &pass : nullptr) ==
          RedisStep::kWait) {
        if (connection.is_busy()) break;
        if (!asks_for_master(parsed_.arguments) &&
            !meets_fence(parts_, connection, parsed_.arguments[0])) {
          reads_.hold(connection, bytes.size(), Duration::max());
        } else if (is_covered) {
          reads_.hold_again(connection, bytes.size(), kSentinelWaitMax);
        } else {
          reads_.hold(connection, bytes.size(), kSentinelWaitMax);
        }
        break;
      }
      // SCAN can do much work for a short reply, so other clients come between two of them.
      if (pass.error.empty() && equals_ignoring_case(parsed_.arguments[0], "scan"))
        covered_bytes = 0;
      if (connection.returned_count > 0) --connection.returned_count;
      if (connection.failed_count > 0) --connection.failed_count;
    }
    bytes.remove_prefix(parsed_.consumed);
  }
  const size_t used = input.size() - bytes.size();
  if (!connection.bundle.empty()) {
    bundles_.send(connection, input.substr(bundle_begin, used - bundle_begin));
  }
  connection.keep_input(connection.is_ending() ? std::string_view() : bytes);
  if (!connection.tally_slots.empty()) chains_.send(connection);
}

// Parses the next command into `parsed_`. Returns false if there is none to execute.
bool RedisExecutor::parse(RedisConnection& connection, std::string_view bytes) {
  const RespLimits& limits = connection.user == nullptr ? kLimitsBeforeLogin : kLimits;
  const RespStatus status = parse_command(bytes, limits, parsed_, connection.progress);
  if (status == RespStatus::kError && !connection.is_busy()) {
    put_failure(parts_, connection, "ERR " + parsed_.error);
    connection.closing = true;
  }
  return status == RespStatus::kOk;
}

// Executes the command in `parsed_`, if this is possible now. `pass` is null if a read must wait
// for a read index. MULTI may take its transaction from `rest`, and add it to `parsed_.consumed`.
RedisStep RedisExecutor::execute(RedisConnection& connection, std::string_view rest,
                                 const ReadPass* pass) {
  const RedisCommand* command = find_redis_command(parsed_.arguments.front());
  if (command == nullptr) {
    if (connection.is_busy()) return RedisStep::kWait;
    refuse_unknown_command(connection);
    return RedisStep::kDone;
  }
  const RedisCall call{parts_, connection, *command, parsed_.arguments};
  if (const std::string error = permission_error(call); !error.empty()) {
    call.record(RedisRefusal::kPermission, error);
    return call.refuse_and_log(error);
  }
  const bool needs_pass = pass == nullptr && !parts_.is_too_late_to_begin();
  if (meets_fence(parts_, connection, command->name)) {
    const bool pauses = !is_behind_fence(parts_, connection) && (needs_pass || awaits_master(pass));
    if (pauses || connection.is_busy()) return RedisStep::kWait;
    connection.closing = connection.must_linger = true;
    return RedisStep::kDone;
  }
  connection.is_bundle_safe_to_repeat =
      is_safe_to_repeat(*command) &&
      (connection.bundle.empty() || connection.is_bundle_safe_to_repeat);
  if (needs_pass && executes_reads(call)) return RedisStep::kWait;
  if (connection.transaction == nullptr && command->accepts_argument_count(call.arguments.size())) {
    switch (command->kind) {
      case RedisCommandKind::kIncrement:
        return connection.failed_count > 0 ? call.refuse(connection.failure) : bundles_.add(call);
      case RedisCommandKind::kTally: return chains_.add(call);
      case RedisCommandKind::kRead:
        if (bundles_.may_take_read(call, parsed_.consumed, pass != nullptr && pass->asks_leader)) {
          return bundles_.add(call);
        }
        if (needs_pass) return RedisStep::kWait;
        break;
      default:
        if (command->verb == RedisVerb::kMulti) {
          const size_t taken_bytes = bundles_.add_whole_transaction(call, rest);
          parsed_.consumed += taken_bytes;
          if (taken_bytes > 0) return RedisStep::kDone;
        }
        if (asks_for_master(call.arguments) && (needs_pass || awaits_master(pass))) {
          return RedisStep::kWait;
        }
    }
  }
  return connection.is_busy() ? RedisStep::kWait : execute_alone(call, pass);
}

// Returns true if there is a leader but no master, as while the old master stops.
bool RedisExecutor::awaits_master(const ReadPass* pass) const {
  const RedisMaster& master = parts_.owner.redis_master();
  return pass != nullptr && pass->error.empty() && master.id == kNoNode && !master.is_disputed &&
         !parts_.is_stopping();
}

// Executes a command that has nothing to wait for.
RedisStep RedisExecutor::execute_alone(const RedisCall& call, const ReadPass* pass) {
  const RedisVerb verb = call.command.verb;
  const std::string_view read_error = pass == nullptr ? kStopping : pass->error;
  call.count();
  if (!call.command.accepts_argument_count(call.arguments.size())) {
    call.refuse(RedisRefusal::kArgument,
                fmt::format("ERR wrong number of arguments for '{}' command", call.command.name));
  } else if (call.connection.transaction != nullptr && verb != RedisVerb::kReset &&
             verb != RedisVerb::kQuit) {
    if (executes_reads(call) && !read_error.empty()) send_elsewhere(parts_, call.connection);
    continue_transaction(call, read_error, pass != nullptr && pass->asks_leader);
  } else if (call.command.kind == RedisCommandKind::kRead) {
    read_error.empty() ? answer_read(call) : call.fail(read_error);
    if (!read_error.empty()) send_elsewhere(parts_, call.connection);
  } else if (verb == RedisVerb::kSentinel) {
    answer_sentinel(call, read_error);
  } else if (verb == RedisVerb::kInfo) {
    answer_info(call);
  } else if (verb == RedisVerb::kCommand) {
    answer_command(call);
  } else if (verb == RedisVerb::kConfig) {
    answer_config(call);
  } else {
    answer_connection_command(call);
  }
  return RedisStep::kDone;
}

void RedisExecutor::refuse_unknown_command(RedisConnection& connection) {
  const auto& arguments = parsed_.arguments;
  // Close the connection if this is an HTTP request. A malicious web page can make a browser send
  // one to this port, with Redis commands in its body.
  if (equals_ignoring_case(arguments[0], "post") || equals_ignoring_case(arguments[0], "host:")) {
    parts_.owner.on_redis_event("redis client cut off: it sent an HTTP request");
    connection.closing = true;
    return;
  }
  ++parts_.counts.commands[static_cast<size_t>(RedisCommandKind::kOther)];
  if (equals_ignoring_case(arguments[0], "watch") && connection.transaction == nullptr) {
    connection.relies_on_watch = true;
  }
  const std::string_view advice = redis_advice(arguments[0]);
  record_refusal(
      parts_, connection,
      is_script_command(arguments[0]) ? RedisRefusal::kScript : RedisRefusal::kCommand,
      advice.empty() ? "unknown command" : fmt::format("{} is not supported", arguments[0]));
  // After an ordinary error for EVAL, django-redis increments with GET and SET, on any connection
  // to any node, and so loses increments. redis-py raises another class of exception for NOAUTH,
  // which reaches the application. Of the codes that do so, only this one promises no success
  // later.
  if (equals_ignoring_case(arguments[0], "eval") && arguments.size() > 3 && arguments[2] != "0" &&
      connection.transaction == nullptr) {
    return put_failure(
        parts_, connection,
        fmt::format("NOAUTH {} is not supported, whatever the password: {}", arguments[0], advice));
  }
  if (!advice.empty()) {
    return put_failure(parts_, connection,
                       fmt::format("ERR {} is not supported: {}", arguments[0], advice));
  }
  std::string text =
      fmt::format("ERR unknown command '{}', with args beginning with: ", truncated(arguments[0]));
  for (size_t i = 1; i < arguments.size() && text.size() < 256; ++i) {
    fmt::format_to(std::back_inserter(text), "'{}' ", truncated(arguments[i]));
  }
  put_failure(parts_, connection, text);
}

void RedisExecutor::refuse_for_unread_replies(RedisConnection& connection) {
  put_failure(parts_, connection,
              fmt::format("ERR NOT_APPLIED more than {} MiB of replies are unread: this command "
                          "and all that follow it on this connection were not executed. Read "
                          "replies while sending, or send fewer commands at once",
                          parts_.config.thresholds.unread_bytes_max >> 20));
  connection.closing = true;
  connection.must_linger = true;
}

}  // namespace tally
