// The part of RedisServer (net/redis/redis_server.h) that executes Tally's own commands, such as
// TALLY.INCRBY. These commands let a client safely repeat an increment, or ask for its outcome.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <optional>
#include <span>
#include <utility>

#include "core/text.h"
#include "net/redis/redis_server.h"

namespace tally {
namespace {

constexpr std::string_view kUnknownIncrement =
    "UNKNOWN the increment may have been applied, or may still be applied. Repeat exactly the same "
    "command: it will be executed only once. Or check with TALLY.OUTCOME";
constexpr std::string_view kUnknownStale =
    "UNKNOWN SEQ is below the FIRST of an earlier command, so this attempt was not executed. "
    "However, an earlier attempt may have been executed";
constexpr std::string_view kUnknownExpired =
    "UNKNOWN this attempt was not executed, because SESSION is wrong or the session has ended. "
    "Compare SESSION with the id that TALLY.OPEN has returned. If it is right, an earlier attempt "
    "may have been executed: look at the counter before you send the increment in a new session";
constexpr std::string_view kUnknownWindow =
    "UNKNOWN SEQ is too far above FIRST, so this attempt was not executed. Wait for the answers to "
    "earlier commands, and then repeat it";
constexpr std::string_view kUnknownKeysFull =
    "UNKNOWN the increment was refused, because there is no room for a new key (--keys-max and "
    "--keys-per-address-max of tallyd). But a copy of it may still arrive and be applied. To rule "
    "this out, call TALLY.OUTCOME. Only if it answers not_found, send the increment with another "
    "key once some keys have expired";
constexpr std::string_view kUnknownOpen =
    "UNKNOWN no answer came in time. Send TALLY.OPEN again: an unused session does no harm";
constexpr std::string_view kUnknownLookupFailed =
    "UNKNOWN the outcome could not be looked up right now. Ask again";
constexpr std::string_view kNoRoomForOutcome =
    "UNKNOWN the cluster does not know this key. To promise that the increment will never be "
    "applied, it must store the key, but there is no room (--keys-max and --keys-per-address-max "
    "of "
    "tallyd). Ask again when some keys have expired";
constexpr std::string_view kKeyExpired =
    "EXPIRED the key has expired, so the cluster cannot tell whether the increment was applied. "
    "Look at the counter";
constexpr std::string_view kSessionExpired =
    "EXPIRED the cluster cannot tell whether the increment was applied, because SESSION is wrong "
    "or the session has ended. Compare SESSION with the id that TALLY.OPEN has returned. If it is "
    "right, look at the counter";
constexpr std::string_view kAnswerDeleted =
    "EXPIRED the cluster has deleted the answer to this increment, because SEQ is below the FIRST "
    "of a later command. By sending that FIRST, the client confirmed that it had received the "
    "answer";
constexpr std::string_view kNotYetExecuted =
    "WINDOW no increment with this SEQ has been applied yet, because SEQ is too far above FIRST. "
    "Check SEQ. If it is right, send the increment again when you have the answers to earlier ones";
constexpr std::string_view kOtherCounter =
    "REUSED this SEQ belongs to an increment of another counter. Check the name, SESSION and SEQ, "
    "and ask again";
constexpr std::string_view kTallySyntaxError =
    "ERR syntax error: after the name (and the delta, for TALLY.INCRBY), give either ONCE key or "
    "SESSION id SEQ n FIRST n. TALLY.INCRBY also accepts MIN n, MAX n and, with ONCE, FOR time";

// Returns the id of a session as text, such as "2f-00112233445566778899aabbccddeeff": the session's
// number and its secret, both in hexadecimal. Redis clients get a text because the id is too long
// for a Redis integer.
std::string session_text(const SessionId& session) {
  return fmt::format("{:x}-{:016x}{:016x}", session.number, session.secret.high,
                     session.secret.low);
}

// Parses the text that session_text() has created. Returns nullopt if `text` is not valid.
std::optional<SessionId> parse_session(std::string_view text) {
  constexpr size_t kWordDigits = 16;
  const size_t dash = text.find('-');
  if (dash == std::string_view::npos || text.size() != dash + 1 + 2 * kWordDigits) return {};
  const auto read = [](std::string_view digits, uint64_t& value) {
    const char* end = digits.data() + digits.size();
    const auto [stop, code] = std::from_chars(digits.data(), end, value, 16);
    return code == std::errc() && stop == end;
  };
  SessionId session;
  const bool valid = read(text.substr(0, dash), session.number) &&
                     read(text.substr(dash + 1, kWordDigits), session.secret.high) &&
                     read(text.substr(dash + 1 + kWordDigits), session.secret.low);
  return valid && session.number != 0 ? std::optional(session) : std::nullopt;
}

// Parses the arguments of TALLY.INCRBY or TALLY.OUTCOME. Returns an empty string on success, and
// otherwise an error message for the client.
std::string parse(RedisVerb verb, std::span<const std::string_view> arguments,
                  Client::Execute& execute) {
  const bool increments = verb == RedisVerb::kTallyIncrBy;
  Increment increment{.name = arguments[1]};
  const std::string error = counter_name_error(increment.name);
  if (!error.empty()) return "ERR " + error;
  if (increments && !parse_integer(arguments[2], increment.delta)) {
    return std::string(kNotAnInteger);
  }
  arguments = arguments.subspan(increments ? 3 : 2);
  if (arguments.size() % 2 != 0) return std::string(kTallySyntaxError);

  constexpr std::array<std::string_view, 7> kOptions{"once",  "for", "session", "seq",
                                                     "first", "min", "max"};
  std::array<std::optional<std::string_view>, kOptions.size()> values;
  for (; !arguments.empty(); arguments = arguments.subspan(2)) {
    const auto option = std::find_if(kOptions.begin(), kOptions.end(), [&](std::string_view each) {
      return equals_ignoring_case(arguments[0], each);
    });
    if (option == kOptions.end()) return std::string(kTallySyntaxError);
    auto& value = values[static_cast<size_t>(option - kOptions.begin())];
    if (value) return std::string(kTallySyntaxError);
    value = arguments[1];
  }
  const auto& [key, lifetime, session, sequence_text, first_text, lower, upper] = values;
  const auto read = [](const std::optional<std::string_view>& text, std::optional<int64_t>& out) {
    return !text || parse_integer(*text, out.emplace());
  };
  std::optional<int64_t> sequence;
  std::optional<int64_t> first;
  if (!read(sequence_text, sequence) || !read(first_text, first) || !read(lower, increment.lower) ||
      !read(upper, increment.upper)) {
    return std::string(kNotAnInteger);
  }
  if (increments) {
    // With a session, a client can later look up this increment by its sequence number. Store a
    // hash of the counter's name, so that a lookup with the wrong name can be rejected.
    increment.wants_name_hash = session.has_value();
    execute.command = increment_command(increment);
  } else if (increment.lower || increment.upper) {
    return std::string(kTallySyntaxError);
  }
  if (key) {
    if (session || sequence || first || (lifetime && !increments)) {
      return std::string(kTallySyntaxError);
    }
    if (key->empty()) {
      return "ERR the key after ONCE is empty: give a key that is unique to this increment";
    }
    Client::Execute::Keyed keyed{idempotency_key_for(increment.name, *key), kDefaultKeyLifetime};
    if (lifetime) {
      const auto time = parse_time_span(*lifetime);
      if (!time || *time > kKeyLifetimeMax) {
        return "ERR FOR is not valid. It says how long the key is remembered: give a number with a "
               "unit, such as 90s, 10m, 24h or 7d; at most 30d";
      }
      keyed.lifetime = *time;
    }
    execute.identity = keyed;
    return {};
  }
  // With the option "FIRST 7", a client says "I have received answers 1 to 6, so you can delete
  // them". Commands other than increments may leave the option out. They then get the value 1,
  // which deletes no answers.
  if (!increments && !first) first = 1;
  // An increment in a session must have the option FIRST, which says which stored answers the
  // cluster may delete. Otherwise, these answers would pile up.
  if (!session || !sequence || !first || lifetime) return std::string(kTallySyntaxError);
  if (*first < 1 || *sequence < *first) {
    return "ERR FIRST must be at least 1, and SEQ must be at least FIRST. FIRST is the lowest SEQ "
           "for which you have no answer yet";
  }
  const auto id = parse_session(*session);
  if (!id) return "ERR SESSION must be an id that TALLY.OPEN returned";
  execute.identity = Client::Execute::Numbered{*id, static_cast<uint64_t>(*sequence),
                                               static_cast<uint64_t>(*first)};
  return {};
}

}  // namespace

std::string_view not_executed_text(Reason reason) {
  switch (reason) {
    case Reason::kOtherCommand:
      return "REUSED REJECTED another command was sent with this SEQ or key before, so nothing was "
             "executed now. To repeat that command, send it exactly as it was. Give a different "
             "increment its own SEQ or key";
    case Reason::kNeverApplied:
      return "ABANDONED REJECTED TALLY.OUTCOME was called for this increment before the increment "
             "was executed, so it will never be executed. Send it with another SEQ or key";
    case Reason::kKeysFull:
      return "TRYAGAIN NOT_APPLIED there is no room for a new key, because the cluster or the "
             "clients at your address have too many keys (--keys-max and --keys-per-address-max of "
             "tallyd). Try again when some have expired, or use TALLY.OPEN";
    case Reason::kRecordsFull:
      return "ERR NOT_APPLIED this command would create a counter, but the number of counters has "
             "reached the limit (--counters-max of tallyd). Existing counters can still change. "
             "'tallyctl counters' lists all counters, and can remove those that you no longer need";
    case Reason::kExpired:
      return "EXPIRED REJECTED nothing was executed now, because SESSION is wrong or the session "
             "has ended. Compare SESSION with the id that TALLY.OPEN has returned. If it is right, "
             "open a new session. But if you have sent this increment before, it may have been "
             "applied then: look at the counter before you send it again";
    case Reason::kStaleSequence:
      return "STALE REJECTED SEQ is below the FIRST of an earlier command, so nothing was executed "
             "now. If you have sent this increment before, it may have been applied then";
    case Reason::kWindow:
      return "WINDOW NOT_APPLIED SEQ is too far above FIRST: wait for the answers to earlier "
             "commands";
    case Reason::kSessionsFull:
      return "TRYAGAIN NOT_APPLIED there are too many sessions (--sessions-max of tallyd); try "
             "again when some have ended";
    default: return kNoLeader;
  }
}

// Returns the client's IP address, for the limits on sessions and idempotency keys per address.
// Returns 0 for a client that has logged in as an administrator, who is exempt from these limits.
Origin RedisServer::origin_for_quota(const Connection& connection) const {
  const bool exempt =
      !config_.users_file.empty() && permission_of(connection) == Permission::kAdminister;
  return exempt ? Origin(0) : connection.origin();
}

// Called before the client opens a session. Returns an error if clients with the same IP address
// already have too many open sessions.
std::string RedisServer::reserve_session(const Connection& connection, TallySlot& slot) {
  const Origin origin = origin_for_quota(connection);
  if (config_.sessions == nullptr || origin == Origin(0)) return {};
  std::string error = config_.sessions->try_reserve(origin, now_);
  if (error.empty()) slot.origin = origin;
  return error;
}

RedisServer::Step RedisServer::start_tally_command(Connection& connection,
                                                   const RedisCommand& command,
                                                   const Arguments& arguments) {
  if (!connection.bundle.empty()) return Step::kWait;
  TallySlot slot{.verb = command.verb};
  Client::Operation operation = Client::OpenSession{};
  if (command.verb == RedisVerb::kTallyOpen) {
    slot.secret = platform_.random_bits();
    operation = Client::OpenSession{slot.secret};
  } else {
    Client::Execute execute;
    const std::string error = parse(command.verb, arguments, execute);
    if (!error.empty()) return refuse(connection, error);
    const bool asks_by_number = execute.command.empty() &&
                                std::holds_alternative<Client::Execute::Numbered>(execute.identity);
    if (asks_by_number) slot.name_hash = counter_name_hash(arguments[1]);
    if (auto* keyed = std::get_if<Client::Execute::Keyed>(&execute.identity)) {
      keyed->origin = origin_for_quota(connection);
    }
    operation = std::move(execute);
  }
  if (connection.tally_slots.empty()) {
    const std::string_view name = arguments.size() > 1 ? arguments[1] : std::string_view();
    const std::string error = admission_error(name);
    if (!error.empty()) return refuse(connection, error);
    const std::optional<uint32_t> session_index = pool_.choose();
    if (!session_index) return refuse(connection, refuse_for_overload());
    connection.session_index = *session_index;
  } else if (in_flight_count_ >= config_.limits.waiting_count_max ||
             !pool_.has_room(connection.session_index)) {
    return Step::kWait;
  }
  if (command.verb == RedisVerb::kTallyOpen) {
    const std::string error = reserve_session(connection, slot);
    if (!error.empty()) {
      const Step step = refuse(connection, "TRYAGAIN NOT_APPLIED " + error);
      if (step == Step::kDone) log_refusal(connection, error);
      return step;
    }
  }
  ++counts_.commands[static_cast<size_t>(command.kind)];
  ++in_flight_count_;
  const uint32_t number =
      connection.first_tally_slot_number + static_cast<uint32_t>(connection.tally_slots.size());
  connection.tally_slots.push_back(std::move(slot));
  pool_.start(now_, connection.session_index, uint64_t{connection.index} << 32 | number,
              std::move(operation));
  return Step::kDone;
}

void RedisServer::on_tally_command_done(Connection& connection, const Client::Done& done) {
  const uint32_t position =
      static_cast<uint32_t>(done.operation_id) - connection.first_tally_slot_number;
  --in_flight_count_;
  TallySlot& finished = connection.tally_slots[position];
  finished.done = done;
  if (finished.origin) {
    const bool opened = done.outcome == Outcome::kOk;
    config_.sessions->finish_reservation(*finished.origin, opened ? done.index : LogIndex(0));
  }
  if (position != 0) return;
  size_t count = 0;
  for (; count < connection.tally_slots.size() && connection.tally_slots[count].done; ++count) {
    reply_to_tally_command(connection, connection.tally_slots[count]);
  }
  connection.first_tally_slot_number += static_cast<uint32_t>(count);
  connection.tally_slots.erase(connection.tally_slots.begin(),
                               connection.tally_slots.begin() + static_cast<std::ptrdiff_t>(count));
  resume(connection);
}

void RedisServer::reply_to_tally_command(Connection& connection, const TallySlot& slot) {
  if (!connection.is_open()) return;
  mark_dirty(connection);
  const Client::Done& done = *slot.done;
  if (slot.verb == RedisVerb::kTallyOutcome) return reply_outcome(connection, slot);
  if (done.outcome == Outcome::kUnknown) {
    ++counts_.unknown;
    return fail(connection, slot.verb == RedisVerb::kTallyOpen      ? kUnknownOpen
                            : done.reason == Reason::kExpired       ? kUnknownExpired
                            : done.reason == Reason::kStaleSequence ? kUnknownStale
                            : done.reason == Reason::kWindow        ? kUnknownWindow
                            : done.reason == Reason::kKeysFull      ? kUnknownKeysFull
                                                                    : kUnknownIncrement);
  }
  if (done.outcome == Outcome::kOk) {
    if (slot.verb == RedisVerb::kTallyOpen) {
      return put_bulk(connection.out, session_text(SessionId(done.index.value(), slot.secret)));
    }
    return put_integer(connection.out, first_answer(done.reply).value);
  }
  if (done.reason == Reason::kRefused) {
    return fail(connection,
                first_answer(done.reply).error == CounterAnswer::Error::kOverflow
                    ? "ERR increment or decrement would overflow"
                    : "BOUNDS REJECTED when this increment was first sent, the new value would "
                      "have been below MIN or above MAX. Nothing was changed. If you repeat it, "
                      "you get the same answer. To try again, send it with another key or SEQ");
  }
  fail(connection, not_executed_text(done.reason));
}

// Replies to TALLY.OUTCOME with three values: whether the increment was applied, the new value of
// the counter, and the index of the log entry that determined the outcome.
void RedisServer::reply_outcome(Connection& connection, const TallySlot& slot) {
  const Client::Done& done = *slot.done;
  const bool applied = done.outcome == Outcome::kOk;
  const bool refused = done.reason == Reason::kRefused;
  // A client names the increment that it asks about either by an idempotency key, or by a session
  // and a sequence number. `name_hash` is set only in the second case.
  const bool by_key = slot.name_hash == 0;
  if (done.reason == Reason::kExpired) {
    return fail(connection, by_key ? kKeyExpired : kSessionExpired);
  }
  if (done.reason == Reason::kStaleSequence) return fail(connection, kAnswerDeleted);
  if (done.reason == Reason::kWindow) return fail(connection, kNotYetExecuted);
  if (done.reason == Reason::kKeysFull) return fail(connection, kNoRoomForOutcome);
  // The client asked whether an earlier increment was applied, but the lookup itself failed, for
  // example because there was no leader. So tell the client that the outcome is still unknown.
  if (!applied && !refused && done.reason != Reason::kNeverApplied) {
    return fail(connection, kUnknownLookupFailed);
  }
  const CounterAnswer answer = first_answer(done.reply);
  if ((applied || refused) && slot.name_hash != 0 && answer.name_hash != slot.name_hash) {
    return fail(connection, kOtherCounter);
  }
  put_array(connection.out, 3);
  // If an idempotency key is unknown, its increment may still have been applied long ago, because
  // keys expire. So reply "not_found" rather than "never_applied".
  const char* no_result = by_key ? "not_found" : "never_applied";
  put_bulk(connection.out, applied ? "applied" : refused ? "refused" : no_result);
  if (applied) {
    put_integer(connection.out, answer.value);
  } else {
    put_null(connection.out, connection.resp3);
  }
  put_integer(connection.out, static_cast<int64_t>(done.index.value()));
}

}  // namespace tally
