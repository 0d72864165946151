// The part of RedisServer (net/redis/redis_server.h) that executes increments and transactions.
// They change counters, so they need a Raft log entry.
#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <memory>
#include <optional>
#include <span>
#include <utility>

#include "net/redis/redis_server.h"

namespace tally {
namespace {

constexpr std::string_view kTooManyInFlight =
    "TRYAGAIN NOT_APPLIED too many increments are under way; it is safe to try again";
constexpr std::string_view kUnknownOutcomeError =
    "UNKNOWN the increment may have been applied, or may still be applied. Do not just repeat it: "
    "look at the counter first. With TALLY.INCRBY, repeating is safe";
// A transaction may have at most this many commands, and may read or increment at most this many
// counters. All its results come back in a single reply, which must not get too long.
constexpr size_t kTransactionSizeMax = 4096;
constexpr size_t kTransactionBytesMax = kCommandBytesMax - Thresholds().bundle_bytes_max;
// If a client sends "INCR a, GET b", the GET can go into the INCR's log entry, which saves a round
// trip. But too many reads would bloat the log. So allow only this many per increment.
constexpr size_t kReadsPerIncrement = 8;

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

// Returns true if the command can be part of a transaction. A transaction becomes a log entry,
// which must name every counter that it accesses. So DBSIZE, which counts all counters without
// naming them, is not allowed.
bool can_be_queued(const RedisCommand& command) {
  const bool uses_counters =
      command.kind == RedisCommandKind::kIncrement || command.kind == RedisCommandKind::kRead;
  return (uses_counters && command.last_key != 0) || command.verb == RedisVerb::kPing ||
         command.verb == RedisVerb::kEcho;
}

// Adds a command to `bundle`. Returns an error message for the client, or an empty string on
// success.
// REQUIRES: the command is allowed in transactions, and has the right number of arguments.
std::string add_command(const RedisCommand& command, std::span<const std::string_view> arguments,
                        RedisBundle& bundle) {
  if (command.verb == RedisVerb::kPing || command.verb == RedisVerb::kEcho) {
    return add_echo(arguments, bundle);
  }
  const auto names = arguments.subspan(1, command.last_key == 1 ? 1 : arguments.size() - 1);
  for (const std::string_view name : names) {
    const std::string error = counter_name_error(name);
    if (!error.empty()) return "ERR " + error;
  }
  int64_t delta = 1;
  if (command.arity == 3 && !parse_integer(arguments[2], delta)) return std::string(kNotAnInteger);
  switch (command.verb) {
    case RedisVerb::kGet: bundle.add_get(names[0]); return {};
    case RedisVerb::kMget: bundle.add_mget(names); return {};
    case RedisVerb::kExists: bundle.add_exists(names); return {};
    case RedisVerb::kDecr:
    case RedisVerb::kDecrBy:
      if (delta == std::numeric_limits<int64_t>::min()) return "ERR decrement would overflow";
      delta = -delta;
      break;
    default: break;
  }
  bundle.add_increment({.name = names[0], .delta = delta});
  return {};
}

}  // namespace

// Sends the error `text` to the client. If earlier commands are still unanswered, returns kWait
// instead, because replies must stay in order.
RedisServer::Step RedisServer::refuse(Connection& connection, std::string_view text) {
  if (connection.is_busy()) return Step::kWait;
  fail(connection, text);
  return Step::kDone;
}

// Returns an error for the client if this node is not the leader and forwarding is off. Otherwise,
// returns an empty string.
std::string RedisServer::redirect_error(std::string_view name) const {
  if (config_.forward || owner_.redis_is_leader()) return {};
  const std::optional<HostAndPort> leader = HostAndPort::parse(owner_.redis_leader_address());
  if (!leader) return std::string(kNoLeader);
  // Redis clients split the address at its last colon, and expect no brackets around IPv6.
  return fmt::format("MOVED {} {}:{}", key_slot(name), leader->host, leader->port);
}

// Checks whether this node can accept another increment now. Returns an error message for the
// client, or an empty string if it can.
std::string RedisServer::admission_error(std::string_view name) {
  std::string error = redirect_error(name);
  if (!error.empty() || in_flight_count_ < config_.limits.waiting_count_max) return error;
  return refuse_for_overload();
}

// Counts an increment that is refused because of overload, and returns the error for the client.
std::string RedisServer::refuse_for_overload() {
  ++counts_.shed;
  return std::string(kTooManyInFlight);
}

// ---- Bundles: commands that share one log entry

// A read normally needs its own request to the leader. But if a client sends "INCR a, GET a", the
// server can save that request by putting both commands into one log entry, where the GET runs
// after the INCR. Returns true if `command` is a read that can be handled this way.
bool RedisServer::may_join_bundle(const Connection& connection, const RedisCommand& command) const {
  const RedisBundle& bundle = connection.bundle;
  const size_t names = parsed_.arguments.size() - 1;
  if (command.kind != RedisCommandKind::kRead) return false;
  // A log entry must name every counter that it reads. So it cannot hold a command such as DBSIZE,
  // which names no counter.
  if (names == 0) return false;
  return !bundle.empty() && !connection.bundle_sent && !connection.bundle_closed &&
         parsed_.consumed <= config_.thresholds.bundle_bytes_max &&
         bundle.read_count() + names <= kReadsPerIncrement * bundle.increment_count();
}

// Returns true if the number of counters could be at 90 % of its limit or above once the commands
// in `bundle` are executed. Assumes the worst case, in which every increment creates a new counter.
bool RedisServer::is_near_counter_limit(const RedisBundle& bundle) const {
  const uint64_t count = counters().counter_count() + bundle.increment_count();
  return 10 * count >= 9 * config_.limits.record_count_max;
}

// Adds a command to the connection's bundle, which is a group of commands that will share one log
// entry. Nothing is sent yet: execute_all() sends the bundle once it has added all the commands
// that it can.
RedisServer::Step RedisServer::add_to_bundle(Connection& connection, const RedisCommand& command,
                                             const Arguments& arguments) {
  if (connection.bundle_sent || !connection.tally_slots.empty()) return Step::kWait;
  RedisBundle& bundle = connection.bundle;
  // Creating a counter fails if there are too many counters. All other commands in the same request
  // would then fail, too. So near the limit, a command that creates a counter gets a request of its
  // own.
  const bool alone = is_near_counter_limit(bundle) && counters().value(arguments[1]) == 0;
  if (bundle.empty()) {
    const std::string error = admission_error(arguments[1]);
    if (!error.empty()) return refuse(connection, error);
    connection.bundle_closed = alone;
  } else if (alone || connection.bundle_closed ||
             bundle.command().size() >= config_.thresholds.bundle_bytes_max ||
             in_flight_count_ + bundle.weight() >= config_.limits.waiting_count_max) {
    return Step::kWait;
  }
  const std::string error = add_command(command, arguments, bundle);
  if (!error.empty()) return refuse(connection, error);
  ++counts_.commands[static_cast<size_t>(command.kind)];
  return Step::kDone;
}

// Queues the commands that this connection has collected. The next submit() sends them to the Raft
// node.
void RedisServer::send_bundle(Connection& connection) {
  connection.bundle_sent = true;
  in_flight_count_ += connection.bundle.weight();
  outgoing_.push_back(connection.index);
}

// Moves the clients whose commands may be combined into one request to the front of `outgoing_`.
// Returns their number.
size_t RedisServer::pick_combinable() {
  // Increments that create a counter must not be combined with others (see below). Only the leader
  // knows for certain which counters exist, so followers combine nothing.
  if (outgoing_.size() < config_.thresholds.combined_clients_min || !owner_.redis_is_leader())
    return 0;
  // The number of counters is limited, so the leader may refuse an increment that creates a new
  // one. Do not combine such an increment with those of other clients, or they would be refused
  // too.
  const auto end = std::partition(outgoing_.begin(), outgoing_.end(), [&](uint32_t index) {
    return counters().added_record_count(connections_[index]->bundle.command(), 0) == 0;
  });
  return static_cast<size_t>(end - outgoing_.begin());
}

// Turns the commands that clients have just sent into requests for the Raft node. If there are many
// clients, several of them share one request. Returns how many requests this has saved.
size_t RedisServer::start_requests() {
  const size_t combinable_count = pick_combinable();
  const auto bundle_at = [&](size_t i) -> RedisBundle& {
    return connections_[outgoing_[i]]->bundle;
  };
  size_t saved_count = 0;
  for (size_t first = 0, end = 0; first < outgoing_.size(); first = end) {
    std::string command;
    do {
      command += bundle_at(end).command();
      bundle_at(end++).drop_command();
    } while (end < combinable_count && command.size() + bundle_at(end).command().size() <=
                                           config_.thresholds.bundle_bytes_max);
    const auto senders = std::span(outgoing_).subspan(first, end - first);
    if (start_request(senders, command)) saved_count += senders.size() - 1;
  }
  outgoing_.clear();
  return saved_count;
}

// Sends `command` to the Raft node as one request. `senders` lists the connections whose increments
// it contains, in order. If all sessions are full, replies with errors and returns false.
bool RedisServer::start_request(std::span<const uint32_t> senders, std::string_view command) {
  const std::optional<uint32_t> session_index = pool_.choose();
  if (!session_index) {
    for (const uint32_t index : senders) {
      Connection& connection = *connections_[index];
      counts_.shed += connection.bundle.increment_count();
      counts_.errors +=
          connection.bundle.put_errors(kTooManyInFlight, kTooManyInFlight, connection.out);
      end_bundle(connection);
    }
    return false;
  }
  for (size_t i = 1; i < senders.size(); ++i) {
    connections_[senders[i - 1]]->next_in_request = connections_[senders[i]].get();
  }
  pool_.start(now_, *session_index, uint64_t{senders.front()} << 32,
              Client::Execute{Bytes::short_lived(command)});
  return true;
}

// One request can carry the commands of several clients. This function gives each of them its part
// of the result. The clients form a linked list that begins with `first`.
void RedisServer::on_bundles_done(Connection& first, const Client::Done& done) {
  std::string_view answers = done.reply;
  for (Connection* next = &first; next != nullptr;) {
    Connection& connection = *next;
    next = std::exchange(connection.next_in_request, nullptr);
    if (&connection != &first) owner_.on_redis_shared_answer(done.outcome);
    // In two cases, the state machine has produced a reply, which we translate for the Redis
    // client:
    // - kOk: it executed the commands.
    // - kRefused: the only command was an increment, and it would have overflowed.
    if (done.outcome == Outcome::kOk || done.reason == Reason::kRefused) {
      counts_.errors += connection.bundle.put_replies(answers, connection.resp3, connection.out);
      end_bundle(connection);
    } else if (done.outcome == Outcome::kUnknown) {
      counts_.unknown += connection.bundle.increment_count();
      fail_bundle(connection, kUnknownOutcomeError);
    } else {
      fail_bundle(connection, not_executed_text(done.reason));
    }
  }
}

// Fails the client's pending commands. Increments and transactions get the message `error`, and
// reads get a "no leader" error.
void RedisServer::fail_bundle(Connection& connection, std::string_view error) {
  counts_.errors += connection.bundle.put_errors(error, kNoLeader, connection.out);
  end_bundle(connection);
}

// Cleans up after all commands in the connection's bundle have been answered. The connection can
// then continue with its next commands.
void RedisServer::end_bundle(Connection& connection) {
  in_flight_count_ -= connection.bundle.weight();
  connection.bundle_sent = false;
  connection.bundle.clear();
  if (connection.is_open()) {
    mark_dirty(connection);
  } else {
    std::string().swap(connection.out);  // the client is gone
  }
  resume(connection);
}

// ---- Transactions

// Handles a command that arrives between MULTI and EXEC: adds it to the transaction without
// executing it.
RedisServer::Step RedisServer::queue_in_transaction(Connection& connection,
                                                    const RedisCommand& command,
                                                    const Arguments& arguments) {
  Transaction& transaction = *connection.transaction;
  switch (command.verb) {
    case RedisVerb::kExec: execute_transaction(connection); return Step::kDone;
    case RedisVerb::kDiscard:
      connection.transaction = nullptr;
      connection.relies_on_watch = false;
      put_simple(connection.out, "OK");
      return Step::kDone;
    case RedisVerb::kMulti:
      // As in Redis, a MULTI within a transaction gets an error, but does not abort the
      // transaction. Do not call fail() here, because it would make the later EXEC fail.
      ++counts_.errors;
      put_error(connection.out, "ERR MULTI calls can not be nested");
      return Step::kDone;
    default: break;
  }
  RedisBundle& bundle = transaction.bundle;
  std::string error = arguments.size() > 1 ? redirect_error(arguments[1]) : std::string();
  if (error.empty() && !can_be_queued(command)) {
    error = fmt::format("ERR '{}' cannot be part of a transaction", command.name);
  }
  if (error.empty()) {
    // As in Redis, a command with an invalid argument, such as "INCRBY a x", is still added to the
    // transaction. When the client sends EXEC, it gets an error for this command, and the other
    // commands are executed.
    const std::string failure = add_command(command, arguments, bundle);
    if (!failure.empty()) {
      std::string reply;
      put_error(reply, failure);
      bundle.add_known_reply(reply);
    }
  }
  if (bundle.command().size() > kTransactionBytesMax || bundle.size() > kTransactionSizeMax ||
      bundle.increment_count() + bundle.read_count() > kTransactionSizeMax) {
    error = fmt::format(
        "ERR the transaction is too long: the limits are {} commands, {} counters and {} KiB. "
        "Split it into several transactions",
        kTransactionSizeMax, kTransactionSizeMax, kTransactionBytesMax >> 10);
    bundle.clear();
  }
  if (error.empty()) {
    put_simple(connection.out, "QUEUED");
  } else {
    fail(connection, error);
  }
  return Step::kDone;
}

// Handles EXEC: starts to execute the queued commands.
void RedisServer::execute_transaction(Connection& connection) {
  const auto transaction = std::exchange(connection.transaction, nullptr);
  if (std::exchange(connection.relies_on_watch, false)) {
    return fail(
        connection,
        "EXECABORT NOT_APPLIED this connection sent WATCH earlier, but WATCH is not supported. The "
        "transaction was not executed, because it could have changed counters that WATCH was meant "
        "to protect. To change a counter only within limits, use TALLY.INCRBY with MIN and MAX");
  }
  // If one command could not be queued, discard the whole transaction, so that it does not run only
  // in part. The client cannot be relied on to cancel it: many client libraries send the final EXEC
  // before they read any errors.
  if (transaction->failed) {
    return fail(connection,
                "EXECABORT NOT_APPLIED Transaction discarded because of previous errors.");
  }
  if (transaction->bundle.command().empty()) {
    // A transaction such as "MULTI, PING, EXEC" neither reads nor changes a counter. It needs no
    // log entry, so send its replies right away.
    put_array(connection.out, transaction->bundle.size());
    std::string_view no_answers;
    counts_.errors += transaction->bundle.put_replies(no_answers, connection.resp3, connection.out);
    return;
  }
  const std::string error = admission_error({});
  if (!error.empty()) return fail(connection, error);
  connection.bundle.add_transaction(transaction->bundle);
  // A log entry that creates too many counters fails as a whole. So if we are near that limit, stop
  // adding commands to this entry.
  connection.bundle_closed = is_near_counter_limit(connection.bundle);
}

}  // namespace tally
