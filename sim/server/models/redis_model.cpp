#include "sim/server/models/redis_model.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "sim/server/models/redis_rules.h"
#include "sim/server/platform/text_search.h"

namespace tally::sim {

namespace {

constexpr size_t kTransactionBytesMax = size_t{48} << 10;
constexpr size_t kWordBytesMax = 8;

bool is_client_name(std::string_view name) {
  return std::ranges::all_of(name, [](char c) { return c > ' ' && c <= '~'; });
}

// PING and ECHO
std::string echo_reply(std::span<const std::string> words) {
  return words.size() == 1 ? "+PONG" : words.size() == 2 ? "$" + words[1] : "-ERR";
}

// `allowed` has patterns, separated by '|'.
bool is_among(const RespReply& reply, std::string_view allowed) {
  const std::string given = reply.notation();
  if (given == allowed) return true;
  const size_t bar = allowed.find('|');
  return matches(given, allowed.substr(0, bar)) ||
         (bar != std::string_view::npos && is_among(reply, allowed.substr(bar + 1)));
}

}  // namespace

RedisModel::RedisModel(std::string prefix, bool has_passwords, std::string cluster)
    : prefix_(std::move(prefix)), has_passwords_(has_passwords), cluster_(std::move(cluster)) {
  on_new_connection();
}

void RedisModel::on_new_connection() {
  connection_ = {.user = has_passwords_ ? User::kNobody : User::kWriter};
}

std::string RedisModel::apply(const RedisRequest& request, const RespReply& reply,
                              const Facts& facts) {
  RedisModel next = *this;
  std::string allowed = next.expected_reply(request, reply, facts);
  if (!is_among(reply, allowed)) return allowed;
  *this = std::move(next);
  return {};
}

void RedisModel::on_not_applied(const RedisRequest& request) {
  if (request.words.size() == 1 && upper_case(request.words[0]) == "EXEC") {
    connection_.transaction.reset();
  }
  refuse({});
}

std::string RedisModel::refuse(std::string_view error) {
  if (connection_.transaction) connection_.transaction->has_failed = true;
  return std::string(error);
}

std::string RedisModel::expected_reply(const RedisRequest& request, const RespReply& reply,
                                       const Facts& facts) {
  using enum RedisRule::Family;
  const std::string verb = upper_case(request.words[0]);
  const RedisRule* rule = find_redis_rule(verb);
  std::optional<Transaction>& transaction = connection_.transaction;
  connection_.has_watched |= verb == "WATCH" && !transaction;
  if (rule == nullptr) return refuse("-ERR");
  if (rule->needs != RedisRule::Needs::kNothing && connection_.user == User::kNobody) {
    return refuse("-NOAUTH");
  }
  if (rule->needs == RedisRule::Needs::kWriter && !may_write()) return refuse("-NOPERM");
  if (!rule->accepts_word_count(request.words.size())) return refuse("-ERR");
  if (transaction && verb != "RESET" && verb != "QUIT") {
    if (verb == "EXEC") return execute_transaction(reply, facts);
    if (verb == "MULTI") return "-ERR";
    if (verb == "DISCARD") {
      transaction.reset();
      connection_.has_watched = false;
      return "+OK";
    }
    if (rule->family != kCounter && verb != "PING" && verb != "ECHO") return refuse("-ERR");
    return queue(request, reply);
  }
  if (rule->family == kFixed) return std::string(fixed_reply(request.words, cluster_));
  if (rule->family == kConnection) return use_connection(verb, request.words);
  begin_commands(facts);
  std::string allowed = step(request, reply, facts.now_ms);
  end_commands();
  return allowed;
}

// Call this before a command or a transaction.
void RedisModel::begin_commands(const Facts& facts) {
  for (ModelCounters state : std::exchange(states_, {})) {
    for (const Zero zero : {Zero::kDropped, Zero::kHeld, Zero::kKept}) {
      state.zero = zero;
      if (facts.zero_min <= zero && zero <= facts.zero_max) states_.insert(state);
    }
  }
}

void RedisModel::end_commands() {
  for (ModelCounters state : std::exchange(states_, {})) {
    state.zero = Zero::kDropped;
    for (ModelCounters::Counter& counter : state.counters) {
      if (counter.zero == Zero::kHeld) counter.zero = Zero::kDropped;
    }
    states_.insert(state);
  }
}

// The manual gives the size of a command only roughly. So a transaction may be refused as too long
// once its words, with a few bytes for each, exceed the limit. No client here sends 4096 commands.
std::string RedisModel::queue(const RedisRequest& request, const RespReply& reply) {
  Transaction& transaction = *connection_.transaction;
  for (const std::string& word : request.words)
    transaction.bytes_max += word.size() + kWordBytesMax;
  if (transaction.bytes_max > kTransactionBytesMax && reply.type == '-') {
    transaction = Transaction();
    return refuse("-ERR");
  }
  transaction.queued.push_back(request);
  return "+QUEUED";
}

// Keeps the states that explain `reply`, and returns that. If none does, returns the other replies.
std::string RedisModel::step(const RedisRequest& request, const RespReply& reply, int64_t now_ms) {
  for (size_t i = 0; i < ModelCounters().counters.size(); ++i) {
    for (ModelCounters state : States(states_)) {
      ModelCounters::Counter& counter = state.counters[i];
      if (!counter.lifetime || counter.lifetime->left_ms_min(now_ms) > 0) continue;
      counter = {};
      states_.insert(state);
    }
  }
  std::string given = reply.notation();
  std::set<std::string> others;
  for (ModelCounters state : std::exchange(states_, {})) {
    for (size_t i = 0; i < state.counters.size(); ++i) {
      if (!state.counters[i].exists()) state.is_owed[i] = false;
    }
    for (ModelResult& result : possible_results(state, prefix_, request, reply, now_ms)) {
      if (result.reply == given) states_.insert(result.after);
      others.insert(std::move(result.reply));
    }
  }
  if (!states_.empty()) return given;
  return fmt::to_string(fmt::join(others, "|"));
}

std::string RedisModel::execute_transaction(const RespReply& reply, const Facts& facts) {
  const Transaction transaction = *std::exchange(connection_.transaction, {});
  if (std::exchange(connection_.has_watched, false) || transaction.has_failed) {
    return "-EXECABORT NOT_APPLIED";
  }
  if (reply.type != '*' || reply.items.size() != transaction.queued.size()) {
    return fmt::format("a list of {} replies", transaction.queued.size());
  }
  begin_commands(facts);
  for (size_t i = 0; i < reply.items.size(); ++i) {
    const RedisRequest& request = transaction.queued[i];
    const bool echoes = find_redis_rule(request.words[0])->family != RedisRule::Family::kCounter;
    const std::string allowed =
        echoes ? echo_reply(request.words) : step(request, reply.items[i], facts.now_ms);
    if (allowed == reply.items[i].notation()) continue;
    return fmt::format("{} for '{}' in place {}", allowed, fmt::join(request.words, " "), i + 1);
  }
  end_commands();
  return reply.notation();
}

// REQUIRES: no transaction is open, unless `verb` is RESET or QUIT.
std::string RedisModel::use_connection(std::string_view verb, Words words) {
  if (verb == "PING" || verb == "ECHO") return echo_reply(words);
  if (verb == "EXEC" || verb == "DISCARD") return "-ERR";
  if (verb == "HELLO") return hello(words);
  if (verb == "AUTH") {
    if (words.size() > 3 || (words.size() == 2 && !has_passwords_)) return "-ERR";
    return log_in(words.size() == 3 ? words[1] : "default", words.back()) ? "+OK" : "-WRONGPASS";
  }
  if (verb == "CLIENT") {
    const std::string what = upper_case(words[1]);
    if (what == "GETNAME" && words.size() == 2) {
      return connection_.name.empty() ? "nil" : "$" + connection_.name;
    }
    if (what != "SETNAME" || words.size() != 3) return std::string(fixed_reply(words, cluster_));
    if (!is_client_name(words[2])) return "-ERR";
    connection_.name = words[2];
  }
  if (verb == "MULTI") connection_.transaction = Transaction();
  if (verb == "UNWATCH") connection_.has_watched = false;
  if (verb != "RESET") return "+OK";
  on_new_connection();
  return "+RESET";
}

// HELLO [version [AUTH user password] [SETNAME name]]
std::string RedisModel::hello(Words words) {
  const std::optional<int64_t> protocol =
      words.size() > 1 ? strict_integer(words[1]) : connection_.protocol;
  if (!protocol) return "-ERR";
  if (*protocol != 2 && *protocol != 3) return "-NOPROTO";
  Words login;
  std::string name = connection_.name;
  for (Words rest = words.subspan(std::min<size_t>(2, words.size())); !rest.empty();) {
    const std::string option = upper_case(rest[0]);
    if (option == "AUTH" && rest.size() >= 3) {
      login = rest.subspan(1, 2);
      rest = rest.subspan(3);
    } else if (option == "SETNAME" && rest.size() >= 2 && is_client_name(rest[1])) {
      name = rest[1];
      rest = rest.subspan(2);
    } else {
      return "-ERR";
    }
  }
  if (!login.empty() && !log_in(login[0], login[1])) return "-WRONGPASS";
  if (connection_.user == User::kNobody) return "-NOAUTH";
  connection_.protocol = *protocol;
  connection_.name = name;
  return fmt::format("[$server, $redis, $version, $*, $proto, :{}, $id, *]", *protocol);
}

bool RedisModel::log_in(std::string_view user, std::string_view password) {
  const bool writes = user == "default" && (!has_passwords_ || password == "open-sesame");
  const bool reads = has_passwords_ && user == "reader" && password == "only-read";
  if (writes || reads) connection_.user = writes ? User::kWriter : User::kReader;
  return writes || reads;
}

}  // namespace tally::sim
