#include "net/redis/tally_commands.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <optional>
#include <span>
#include <utility>

#include "core/counter/marks.h"
#include "core/integers.h"
#include "core/text.h"
#include "core/user_text.h"
#include "net/redis/errors.h"

namespace tally {
namespace {

constexpr std::string_view kUnknownIncrement =
    "UNKNOWN the increment may have been applied, or may still be applied. Repeat exactly the same "
    "command before its key or session expires: it will be executed only once. Or check with "
    "TALLY.OUTCOME";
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
// Release a6ac1cb had numbers as ids. Its sessions end when its data is migrated.
constexpr std::string_view kSessionOfOldRelease =
    "EXPIRED REJECTED nothing was executed now, because sessions with a number as their id ended "
    "when the cluster was updated. Open a new one with TALLY.OPEN. But if you have sent this "
    "increment before, it may have been applied then: look at the counter before you send it again";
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
    return read_integer(digits, value, 16);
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
    execute.fallback = increment_command(increment);
    std::string marked;
    append_mark(CounterMark::kKeep, marked);
    execute.command = Bytes::short_lived(marked.append(execute.fallback.view()));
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
      if (!time || *time < std::chrono::seconds(1) || *time > kKeyLifetimeMax) {
        return "ERR FOR is not valid. It says how long the key is remembered: give a number with a "
               "unit, such as 90s, 10m, 24h or 7d; from 1s to 30d";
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
  if (int64_t number = 0; parse_integer(*session, number) && number > 0) {
    return std::string(kSessionOfOldRelease);
  }
  const auto id = parse_session(*session);
  if (!id) return "ERR SESSION must be an id that TALLY.OPEN returned";
  execute.identity = Client::Execute::Numbered{*id, static_cast<uint64_t>(*sequence),
                                               static_cast<uint64_t>(*first)};
  return {};
}

// Replies to TALLY.OUTCOME with three values: whether the increment was applied, the new value of
// the counter, and the index of the log entry that determined the outcome.
void reply_outcome(RedisParts& parts, RedisConnection& connection, const TallySlot& slot) {
  const Client::Done& done = *slot.done;
  const bool applied = done.outcome == Outcome::kOk;
  const bool refused = done.reason == Reason::kRefused;
  // A client names the increment that it asks about either by an idempotency key, or by a session
  // and a sequence number. `name_hash` is set only in the second case.
  const bool by_key = slot.name_hash == 0;
  if (done.reason == Reason::kExpired) {
    return put_failure(parts, connection, by_key ? kKeyExpired : kSessionExpired);
  }
  if (done.reason == Reason::kStaleSequence) return put_failure(parts, connection, kAnswerDeleted);
  if (done.reason == Reason::kWindow) return put_failure(parts, connection, kNotYetExecuted);
  if (done.reason == Reason::kKeysFull) return put_failure(parts, connection, kNoRoomForOutcome);
  // The client asked whether an earlier increment was applied, but the lookup itself failed, for
  // example because there was no leader. So tell the client that the outcome is still unknown.
  if (!applied && !refused && done.reason != Reason::kNeverApplied) {
    return put_failure(parts, connection, kUnknownLookupFailed);
  }
  const CounterAnswer answer = first_answer(done.reply);
  if ((applied || refused) && slot.name_hash != 0 && answer.name_hash != slot.name_hash) {
    return put_failure(parts, connection, kOtherCounter);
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

}  // namespace

Origin origin_for_quota(const RedisCall& call) {
  const bool exempt = !call.parts.config.users_file.empty() &&
                      permission_of(call.connection) == Permission::kAdminister;
  return exempt ? Origin(0) : call.connection.origin();
}

std::string read_tally_command(const RedisCall& call, TallySlot& slot) {
  if (call.command.verb == RedisVerb::kTallyOpen) {
    slot.secret = call.parts.platform.random_bits();
    slot.operation = Client::OpenSession{slot.secret};
    return {};
  }
  Client::Execute execute;
  std::string error = parse(call.command.verb, call.arguments, execute);
  if (!error.empty()) return error;
  if (auto* keyed = std::get_if<Client::Execute::Keyed>(&execute.identity)) {
    keyed->origin = origin_for_quota(call);
  } else if (execute.command.empty()) {
    slot.name_hash = counter_name_hash(call.arguments[1]);
  }
  slot.operation = std::move(execute);
  return {};
}

void reply_to_tally_command(RedisParts& parts, RedisConnection& connection, const TallySlot& slot) {
  const Client::Done& done = *slot.done;
  const RedisRefusal why = redis_refusal_for(done.reason);
  const bool has_verdict = done.outcome == Outcome::kOk || done.outcome == Outcome::kRejected;
  if (!has_verdict && why == RedisRefusal::kLeaderless) send_elsewhere(parts, connection);
  if (slot.verb == RedisVerb::kTallyOutcome) return reply_outcome(parts, connection, slot);
  if (done.outcome == Outcome::kUnknown) {
    ++parts.counts.unknown;
    return put_failure(parts, connection,
                       slot.verb == RedisVerb::kTallyOpen      ? kUnknownOpen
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
    return put_failure(
        parts, connection,
        first_answer(done.reply).error == CounterAnswer::Error::kOverflow
            ? "ERR increment or decrement would overflow"
            : "BOUNDS REJECTED when this increment was first sent, the new value would "
              "have been below MIN or above MAX. Nothing was changed. If you repeat it, "
              "you get the same answer. To try again, send it with another key or SEQ");
  }
  std::string error(not_executed_text(done.reason));
  record_refusal(parts, connection, why, error);
  // An earlier copy may wait in any node's log, so no node can speak for it.
  if (slot.verb != RedisVerb::kTallyOpen && done.outcome == Outcome::kNotApplied) {
    error += ". If you have sent this increment before, that copy may count: keep its key or SEQ";
  }
  put_failure(parts, connection, error);
}

}  // namespace tally
