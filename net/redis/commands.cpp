// The part of RedisServer (net/redis/redis_server.h) that decides how each command is executed, and
// that answers reads. Commands that need a Raft log entry are in logged_commands.cpp.
#include <fmt/format.h>

#include <iterator>
#include <memory>

#include "net/redis/redis_server.h"

namespace tally {

// Executes one command, if this is possible now. Returns Step::kWait if the command must wait
// first, either for the replies to earlier commands or for a read index. (A read index is a log
// index that the leader has sent. This node must apply the log up to this index before it answers a
// read.)
//
// `may_read` is true if a read may be answered now. This requires that the leader was asked for a
// read index after the read had arrived. With an older read index, the read could miss a recent
// increment, and would not be linearizable.
//
// `failed` is true if the node has not received a read index in time. A read is then answered with
// an error.
RedisServer::Step RedisServer::execute(Connection& connection, const Arguments& arguments,
                                       bool may_read, bool failed) {
  const RedisCommand* command = find_redis_command(arguments.front());
  if (command != nullptr &&
      (connection.user == nullptr || permission_of(connection) < command->needs)) {
    const std::string error = permission_error(connection, *command);
    if (!error.empty()) {
      const Step step = refuse(connection, error);
      if (step == Step::kDone) log_refusal(connection, error);
      return step;
    }
  }
  const bool fits = command != nullptr && command->accepts_argument_count(arguments.size());
  if (fits && connection.transaction == nullptr) {
    if (command->kind == RedisCommandKind::kIncrement || may_join_bundle(connection, *command)) {
      return add_to_bundle(connection, *command, arguments);
    }
    if (command->kind == RedisCommandKind::kTally) {
      return start_tally_command(connection, *command, arguments);
    }
  }
  // A client must get its replies in the order of its commands. So this command must wait until all
  // earlier commands of the client have been answered.
  if (connection.is_busy()) return Step::kWait;
  const bool reads =
      fits && command->kind == RedisCommandKind::kRead && connection.transaction == nullptr;
  if (reads && !may_read) return Step::kWait;
  if (command == nullptr) {
    reply_unknown_command(connection, arguments);
    return Step::kDone;
  }
  ++counts_.commands[static_cast<size_t>(command->kind)];
  mark_dirty(connection);
  if (!fits) {
    fail(connection, fmt::format("ERR wrong number of arguments for '{}' command", command->name));
    return Step::kDone;
  }
  if (reads && failed) {
    fail(connection, kNoLeader);
    return Step::kDone;
  }
  // As in Redis, RESET and QUIT are executed immediately, even in a transaction.
  const bool ends = command->verb == RedisVerb::kReset || command->verb == RedisVerb::kQuit;
  if (connection.transaction != nullptr && !ends) {
    return queue_in_transaction(connection, *command, arguments);
  }
  switch (command->verb) {
    case RedisVerb::kGet: get(connection, arguments); break;
    case RedisVerb::kMget: mget(connection, arguments); break;
    case RedisVerb::kExists: exists(connection, arguments); break;
    case RedisVerb::kDbSize:
      put_integer(connection.out, static_cast<int64_t>(counters().counter_count()));
      break;
    case RedisVerb::kPing: ping(connection, arguments); break;
    case RedisVerb::kEcho: put_bulk(connection.out, arguments[1]); break;
    case RedisVerb::kHello: hello(connection, arguments); break;
    case RedisVerb::kAuth: auth(connection, arguments); break;
    case RedisVerb::kReset: reset(connection); break;
    case RedisVerb::kSelect: select(connection, arguments); break;
    case RedisVerb::kInfo: info(connection, arguments); break;
    case RedisVerb::kCommand: this->command(connection, arguments); break;
    case RedisVerb::kConfig: config(connection, arguments); break;
    case RedisVerb::kClient: client(connection, arguments); break;
    case RedisVerb::kQuit:
      put_simple(connection.out, "OK");
      connection.closing = true;
      break;
    case RedisVerb::kMulti:
      connection.transaction = std::make_unique<Transaction>();
      put_simple(connection.out, "OK");
      break;
    case RedisVerb::kExec: fail(connection, "ERR EXEC without MULTI"); break;
    case RedisVerb::kDiscard: fail(connection, "ERR DISCARD without MULTI"); break;
    case RedisVerb::kUnwatch:
      connection.relies_on_watch = false;
      put_simple(connection.out, "OK");
      break;
    default: break;  // commands that need a log entry: they were handled above
  }
  return Step::kDone;
}

void RedisServer::log_refusal(const Connection& connection, std::string_view error) {
  owner_.on_redis_event(fmt::format("redis command refused address={} error=\"{}\"",
                                    connection.remote_address().text(), error));
}

// Returns what the client is permitted to do, according to its Redis user account. If the client
// also has a TLS certificate, returns the lower of the account's and the certificate's permission.
// REQUIRES: connection.user is not null.
Permission RedisServer::permission_of(const Connection& connection) {
  const Stream& stream = connection;
  const TlsIdentity* identity = stream.has_tls() ? stream.identity() : nullptr;
  const Permission permission = connection.user->permission;
  return identity == nullptr ? permission : std::min(permission, identity->permission);
}

// Returns the "permission denied" or "login required" error for `command`. Returns an empty string
// if the command needs no login, such as AUTH.
// REQUIRES: the client is not logged in, or lacks the permission for `command`.
std::string RedisServer::permission_error(const Connection& connection,
                                          const RedisCommand& command) {
  if (connection.user != nullptr) {
    return fmt::format(
        "NOPERM User {} has no permissions to run the '{}' command: it needs the '{}' permission",
        connection.user->name, command.name, to_string(command.needs));
  }
  return command.is_allowed_before_login() ? "" : "NOAUTH Authentication required.";
}

// Replies with an error to a command that Tally does not support.
void RedisServer::reply_unknown_command(Connection& connection, const Arguments& arguments) {
  // Close the connection if this is an HTTP request. A malicious web page can make a browser send
  // one to this port, with Redis commands in its body.
  if (equals_ignoring_case(arguments[0], "post") || equals_ignoring_case(arguments[0], "host:")) {
    owner_.on_redis_event("redis client cut off: it sent an HTTP request");
    connection.closing = true;
    mark_dirty(connection);
    return;
  }
  ++counts_.commands[static_cast<size_t>(RedisCommandKind::kOther)];
  if (equals_ignoring_case(arguments[0], "watch") && connection.transaction == nullptr) {
    connection.relies_on_watch = true;
  }
  const std::string_view advice = redis_advice(arguments[0]);
  if (!advice.empty()) {
    return fail(connection, fmt::format("ERR {} is not supported: {}", arguments[0], advice));
  }
  std::string text =
      fmt::format("ERR unknown command '{}', with args beginning with: ", truncated(arguments[0]));
  for (size_t i = 1; i < arguments.size() && text.size() < 256; ++i) {
    fmt::format_to(std::back_inserter(text), "'{}' ", truncated(arguments[i]));
  }
  fail(connection, text);
}

// ---- Reads

const Counters& RedisServer::counters() const {
  return static_cast<const Counters&>(owner_.redis_state().machine());
}

// Returns true if `name` is a valid counter name. Otherwise, replies to the client with an error
// and returns false.
bool RedisServer::check_counter_name(Connection& connection, std::string_view name) {
  const std::string error = counter_name_error(name);
  if (!error.empty()) fail(connection, "ERR " + error);
  return error.empty();
}

void RedisServer::put_value(Connection& connection, int64_t value) {
  if (value == 0) return put_null(connection.out, connection.resp3);
  put_bulk_integer(connection.out, value);
}

void RedisServer::get(Connection& connection, const Arguments& arguments) {
  if (!check_counter_name(connection, arguments[1])) return;
  put_value(connection, counters().value(arguments[1]));
}

void RedisServer::mget(Connection& connection, const Arguments& arguments) {
  for (size_t i = 1; i < arguments.size(); ++i) {
    if (!check_counter_name(connection, arguments[i])) return;
  }
  put_array(connection.out, arguments.size() - 1);
  for (size_t i = 1; i < arguments.size(); ++i) {
    put_value(connection, counters().value(arguments[i]));
  }
}

void RedisServer::exists(Connection& connection, const Arguments& arguments) {
  int64_t count = 0;
  for (size_t i = 1; i < arguments.size(); ++i) {
    if (!check_counter_name(connection, arguments[i])) return;
    count += counters().value(arguments[i]) != 0;
  }
  put_integer(connection.out, count);
}

}  // namespace tally
