#include "sim/server/quota_model.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <string_view>
#include <utility>

namespace tally::sim {

namespace {

using Counter = QuotaModel::Counter;
using State = QuotaModel::State;

// Finds the possible results of one command in one state.
class Step {
 public:
  struct Result {
    State state;
    std::string reply;  // as RespReply::describe() writes it
  };

  Step(const State& state, const QuotaCommand& command, const RespReply& reply, int64_t now_ms)
      : state_(state), command_(command), reply_(reply), now_ms_(now_ms), own_(named(1)) {}

  std::vector<Result> results() {
    const std::string& verb = command_.words[0];
    if (verb.find("EXPIRE") != std::string::npos) return expire();
    if (verb == "SCAN") return scan();
    const std::string reply = verb == "INCREX"          ? increx()
                              : verb.ends_with("TTL")   ? time_left(verb == "TTL" ? 1000 : 1)
                              : verb.ends_with("SETEX") ? set(number(3))
                              : verb.starts_with("SET") ? set(number(2))
                                                        : other(verb);
    return {{state_, reply}};
  }

 private:
  Counter& named(size_t word) {
    return state_.counters[command_.words[word].back() == '1' ? 1 : 0];
  }
  int64_t number(size_t word) const { return std::stoll(command_.words[word]); }
  bool has(std::string_view word) const { return std::ranges::count(command_.words, word) > 0; }
  int64_t option(std::string_view word, int64_t otherwise) const {
    const auto found = std::ranges::find(command_.words, word);
    return found == command_.words.end() ? otherwise : std::stoll(found[1]);
  }
  static std::string value_of(const Counter& counter) {
    return counter.exists() ? std::to_string(counter.value) : "(nil)";
  }

  std::string other(const std::string& verb) {
    if (verb == "GET") return value_of(own_);
    if (verb == "GETDEL") return value_of(std::exchange(own_, {}));
    if (verb == "MGET") return fmt::format("[{}, {}]", value_of(own_), value_of(named(2)));
    if (verb == "TYPE") return own_.exists() ? "string" : "none";
    if (verb == "MSET") {
      for (const size_t word : {1u, 3u}) named(word) = {number(word + 1), {}, state_.holds};
      return "OK";
    }
    if (verb.ends_with("BY") || (verb == "PERSIST" && own_.lifetime)) own_.is_held = state_.holds;
    if (verb == "PERSIST") return std::exchange(own_.lifetime, {}) ? "1" : "0";
    if (verb == "INCRBY") return std::to_string(own_.value += number(2));
    if (verb == "DECRBY") return std::to_string(own_.value -= number(2));
    int count = 0;  // EXISTS, DEL and UNLINK
    for (size_t word = 1; word < command_.words.size(); ++word) {
      count += named(word).exists() ? 1 : 0;
      if (verb != "EXISTS") named(word) = {};
    }
    return std::to_string(count);
  }

  std::string set(int64_t value) {
    const bool is_setnx = command_.words[0] == "SETNX";
    const bool applies = own_.exists() ? !has("NX") && !is_setnx : !has("XX");
    const std::string old = value_of(own_);
    if (applies) own_ = {value, has("KEEPTTL") ? own_.lifetime : command_.lifetime, state_.holds};
    if (is_setnx) return applies ? "1" : "0";
    return has("GET") ? old : applies ? "OK" : "(nil)";
  }

  std::string increx() {
    const int64_t sum = own_.value + option("BYINT", 1);
    const int64_t allowed =
        std::clamp(sum, option("LBOUND", INT64_MIN), option("UBOUND", INT64_MAX));
    if (allowed != sum && !has("SATURATE")) return fmt::format("[{}, 0]", own_.value);
    own_.is_held = state_.holds;
    const int64_t added = allowed - std::exchange(own_.value, allowed);
    if (has("PERSIST") || (command_.lifetime && !(has("ENX") && own_.lifetime))) {
      own_.lifetime = command_.lifetime;
    }
    return fmt::format("[{}, {}]", allowed, added);
  }

  // Returns the possible reply that is nearest to the real one.
  std::string time_left(int64_t unit_ms) const {
    if (!own_.lifetime) return own_.exists() ? "-1" : "-2";
    const auto rounded = [&](int64_t ms) {
      return (std::max<int64_t>(0, ms) + unit_ms / 2) / unit_ms;
    };
    return std::to_string(std::clamp(reply_.number().value_or(0),
                                     rounded(own_.lifetime->left_ms_min(now_ms_)),
                                     rounded(own_.lifetime->ms)));
  }

  // SCAN cursor MATCH prefix? ...
  std::vector<Result> scan() {
    if (reply_.items.size() != 2 || !reply_.items[0].number())
      return {{state_, "a cursor and names"}};
    const std::vector<RespReply>& names = reply_.items[1].items;
    std::string name = command_.words[3];
    ptrdiff_t known_count = 0;
    for (size_t i = 0; i < state_.counters.size(); ++i) {
      name.back() = static_cast<char>('0' + i);
      const ptrdiff_t count = std::ranges::count(names, name, &RespReply::text);
      const bool exists = state_.counters[i].exists();
      if (exists) known_count += count;
      state_.is_owed[i] = exists && count == 0 && (state_.is_owed[i] || command_.words[1] == "0");
      if (state_.is_owed[i] && reply_.items[0].text == "0")
        return {{state_, name + " before the end"}};
    }
    return {{state_, known_count == std::ssize(names) ? reply_.describe()
                                                      : "only names that match and exist"}};
  }

  std::vector<Result> expire() {
    const QuotaLifetime& fresh = *command_.lifetime;
    const std::optional<QuotaLifetime> old = own_.lifetime;
    // No lifetime counts as an endless one.
    const bool may_be_longer = old && fresh.ms >= old->left_ms_min(now_ms_);
    const bool may_be_shorter = !old || fresh.left_ms_min(now_ms_) <= old->ms;
    const bool is_allowed = own_.exists() && !has(old ? "NX" : "XX");
    std::vector<Result> all;
    if (!is_allowed || (has("GT") && may_be_shorter) || (has("LT") && may_be_longer)) {
      all.push_back({state_, "0"});
    }
    if (is_allowed && (!has("GT") || may_be_longer) && (!has("LT") || may_be_shorter)) {
      own_ = fresh.ms > 0 ? Counter{own_.value, fresh} : Counter{};
      all.push_back({state_, "1"});
    }
    return all;
  }

  State state_;
  const QuotaCommand& command_;
  const RespReply& reply_;
  const int64_t now_ms_;
  Counter& own_;  // the first counter that the command names
};

}  // namespace

QuotaModel::QuotaModel() : states_{State()} {}

void QuotaModel::begin_transaction(bool may_hold, bool may_drop) {
  for (State state : std::exchange(states_, {})) {
    if (may_drop) states_.insert(state);
    state.holds = true;
    if (may_hold) states_.insert(state);
  }
}

void QuotaModel::end_transaction() {
  for (State state : std::exchange(states_, {})) {
    state.holds = false;
    for (Counter& counter : state.counters) counter.is_held = false;
    states_.insert(state);
  }
}

std::string QuotaModel::apply(const QuotaCommand& command, const RespReply& reply, int64_t now_ms) {
  for (size_t i = 0; i < State().counters.size(); ++i) {
    for (State state : std::set(states_)) {
      Counter& counter = state.counters[i];
      if (!counter.lifetime || counter.lifetime->left_ms_min(now_ms) > 0) continue;
      counter = {};
      states_.insert(state);
    }
  }
  std::set<std::string> others;
  for (State state : std::exchange(states_, {})) {
    for (size_t i = 0; i < state.counters.size(); ++i) {
      if (!state.counters[i].exists()) state.is_owed[i] = false;
    }
    for (Step::Result& result : Step(state, command, reply, now_ms).results()) {
      if (result.reply == reply.describe()) states_.insert(result.state);
      others.insert(std::move(result.reply));
    }
  }
  return states_.empty() ? fmt::format("'{}'", fmt::join(others, "' or '")) : "";
}

}  // namespace tally::sim
