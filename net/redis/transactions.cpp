#include "net/redis/transactions.h"

#include <fmt/format.h>

#include <utility>

#include "core/check.h"
#include "net/redis/connection_commands.h"
#include "net/redis/counter_commands.h"

namespace tally {
namespace {

// A transaction may have at most this many commands, and may read or increment at most this many
// counters. All its results come back in a single reply, which must not get too long.
constexpr size_t kTransactionSizeMax = 4096;
constexpr size_t kTransactionBytesMax = size_t{48} << 10;
static_assert(kTransactionBytesMax + kTransactionSizeMax < kCommandBytesMax, "room for the marks");

// Adds PING or ECHO to a transaction. Many client libraries send PING from time to time to check
// the connection, also between MULTI and EXEC. Returns an empty string on success, and otherwise an
// error message for the client.
std::string add_echo(std::span<const std::string_view> arguments, RedisBundle& transaction) {
  if (arguments.size() > 2) return "ERR wrong number of arguments for 'ping' command";
  std::string reply;
  if (arguments.size() == 2) {
    put_bulk(reply, arguments[1]);
  } else {
    put_simple(reply, "PONG");
  }
  transaction.add_known_reply(reply);
  return {};
}

void answer_reads(const RedisCall& exec, const RedisTransaction& transaction) {
  put_array(exec.out(), transaction.bundle.size());
  RespCommand parsed;
  RespProgress progress;
  for (std::string_view rest = transaction.reads; !rest.empty();
       rest.remove_prefix(parsed.consumed)) {
    // A command that was sent inline is longer in this encoding, but still within the limits.
    CHECK(parse_command(rest, {}, parsed, progress) == RespStatus::kOk, "{}", parsed.error);
    const RedisCall call{exec.parts, exec.connection, *find_redis_command(parsed.arguments[0]),
                         parsed.arguments};
    call.command.kind == RedisCommandKind::kRead ? answer_read(call)
                                                 : answer_connection_command(call);
  }
}

// Handles EXEC: starts to execute the queued commands.
void execute_transaction(const RedisCall& call, std::string_view read_error, bool asks_leader) {
  const auto transaction = std::exchange(call.connection.transaction, nullptr);
  const auto abort = [&](std::string_view error) {
    call.refuse(RedisRefusal::kTransaction, error);
  };
  // It has come back from a bundle, and may have been executed.
  if (call.connection.failed_count > 0 && transaction->writes)
    return call.fail(call.connection.failure);
  if (std::exchange(call.connection.relies_on_watch, false)) {
    return abort(
        "EXECABORT NOT_APPLIED this connection sent WATCH earlier, but WATCH is not supported. The "
        "transaction was not executed, because it could have changed counters that WATCH was meant "
        "to protect. To change a counter only within limits, use TALLY.INCRBY with MIN and MAX");
  }
  // If one command could not be queued, discard the whole transaction, so that it does not run only
  // in part. The client cannot be relied on to cancel it: many client libraries send the final EXEC
  // before they read any errors.
  if (transaction->failed) {
    return abort("EXECABORT NOT_APPLIED Transaction discarded because of previous errors.");
  }
  if (transaction->bundle.command().empty()) {
    // A transaction such as "MULTI, PING, EXEC" neither reads nor changes a counter. It needs no
    // log entry, so send its replies right away.
    put_array(call.out(), transaction->bundle.size());
    std::string_view no_answers;
    call.parts.counts.errors +=
        transaction->bundle.put_replies(no_answers, call.connection.resp3, call.out());
    return;
  }
  if (!transaction->writes && !asks_leader) {
    return read_error.empty() ? answer_reads(call, *transaction) : call.fail(read_error);
  }
  const std::string error = call.admission_error();
  if (error.empty()) return call.connection.bundle.add_transaction(transaction->bundle);
  call.refuse_admission(error);
}

void queue(const RedisCall& call) {
  RedisTransaction& transaction = *call.connection.transaction;
  RedisBundle& bundle = transaction.bundle;
  const bool echoes =
      call.command.verb == RedisVerb::kPing || call.command.verb == RedisVerb::kEcho;
  const bool may_redirect = call.arguments.size() > 1 && call.connection.failed_count == 0;
  std::string error = may_redirect ? call.redirect_error() : std::string();
  if (!error.empty()) call.record(RedisRefusal::kMoved, error);
  if (error.empty() && !echoes && !fits_into_log_entry(call.command)) {
    error = fmt::format("ERR '{}' cannot be part of a transaction", call.command.name);
  }
  if (error.empty()) {
    // As in Redis, a command with an invalid argument, such as "INCRBY a x", is still added to the
    // transaction. When the client sends EXEC, it gets an error for this command, and the other
    // commands are executed.
    const std::string failure =
        echoes ? add_echo(call.arguments, bundle) : add_counter_command(call, bundle);
    if (!failure.empty()) {
      call.record(argument_refusal(call), failure);
      std::string reply;
      put_error(reply, failure);
      bundle.add_known_reply(reply);
    }
  }
  if (bundle.operation_bytes() > kTransactionBytesMax || bundle.size() > kTransactionSizeMax ||
      bundle.increment_count() + bundle.read_count() > kTransactionSizeMax) {
    error = fmt::format(
        "ERR the transaction is too long: the limits are {} commands, {} counters and {} KiB. "
        "Split it into several transactions",
        kTransactionSizeMax, kTransactionSizeMax, kTransactionBytesMax >> 10);
    bundle.clear();
  }
  if (!error.empty()) return call.fail(error);
  put_simple(call.out(), "QUEUED");
  transaction.writes = transaction.writes || call.command.kind == RedisCommandKind::kIncrement;
  if (transaction.writes || transaction.failed) return;
  put_array(transaction.reads, call.arguments.size());
  for (const std::string_view argument : call.arguments) put_bulk(transaction.reads, argument);
}

}  // namespace

std::optional<WholeTransaction> read_whole_transaction(const RedisCall& multi,
                                                       std::string_view input, size_t bytes_max) {
  if (multi.connection.relies_on_watch) return {};
  WholeTransaction whole;
  ++whole.commands[static_cast<size_t>(multi.command.kind)];
  RespCommand parsed;
  RespProgress progress;
  while (whole.input_bytes < input.size() && whole.bundle.command().size() < bytes_max &&
         parse_command(input.substr(whole.input_bytes), {}, parsed, progress) == RespStatus::kOk &&
         !parsed.arguments.empty()) {
    const RedisCommand* command = find_redis_command(parsed.arguments[0]);
    if (command == nullptr || !command->accepts_argument_count(parsed.arguments.size())) break;
    whole.input_bytes += parsed.consumed;
    ++whole.commands[static_cast<size_t>(command->kind)];
    if (command->verb == RedisVerb::kExec && !whole.bundle.empty()) return whole;
    const RedisCall call{multi.parts, multi.connection, *command, parsed.arguments};
    if (!fits_into_log_entry(*command) || permission_of(call.connection) < command->needs ||
        !add_counter_command(call, whole.bundle).empty()) {
      break;
    }
  }
  return {};
}

bool executes_reads(const RedisCall& call) {
  const RedisTransaction* transaction = call.connection.transaction.get();
  return call.command.verb == RedisVerb::kExec && transaction != nullptr && !transaction->writes &&
         !transaction->failed && !transaction->bundle.command().empty();
}

void continue_transaction(const RedisCall& call, std::string_view read_error, bool asks_leader) {
  switch (call.command.verb) {
    case RedisVerb::kExec: return execute_transaction(call, read_error, asks_leader);
    case RedisVerb::kDiscard:
      call.connection.transaction = nullptr;
      call.connection.relies_on_watch = false;
      return put_simple(call.out(), "OK");
    case RedisVerb::kMulti:
      // As in Redis, this error does not make the later EXEC fail.
      ++call.parts.counts.errors;
      return put_error(call.out(), "ERR MULTI calls can not be nested");
    default: return queue(call);
  }
}

}  // namespace tally
