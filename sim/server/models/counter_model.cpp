#include "sim/server/models/counter_model.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <initializer_list>

#include "core/integers.h"
#include "sim/server/models/redis_rules.h"

namespace tally::sim {

namespace {

using Wide = __int128;

bool fits_64_bits(Wide number) { return number >= INT64_MIN && number <= INT64_MAX; }

// The options of a command. Reading them may find the command malformed.
class CommandOptions {
 public:
  using Names = std::initializer_list<std::string_view>;

  CommandOptions() = default;
  // The words from `first` on are `flags`, and options of `valued` that each have a value.
  CommandOptions(const std::vector<std::string>& words, size_t first, Names flags, Names valued) {
    for (size_t i = first; i < words.size(); ++i) {
      const std::string name = upper_case(words[i]);
      const bool has_value = std::ranges::count(valued, name) > 0 && i + 1 < words.size();
      refuse_if(!has_value && std::ranges::count(flags, name) == 0);
      repeats_one |= !values_.insert_or_assign(name, has_value ? words[++i] : "").second;
    }
  }

  void refuse_if(bool is_wrong) { is_malformed |= is_wrong; }
  bool has(std::string_view name) const { return values_.contains(name); }
  ptrdiff_t count(Names names) const {
    return std::ranges::count_if(names, [&](std::string_view name) { return has(name); });
  }
  std::string text(std::string_view name) const {
    return has(name) ? values_.find(name)->second : "";
  }
  int64_t integer(std::string_view word) {
    const std::optional<int64_t> number = strict_integer(word);
    refuse_if(!number);
    return number.value_or(0);
  }
  int64_t integer_of(std::string_view name, int64_t otherwise) {
    return has(name) ? integer(text(name)) : otherwise;
  }

  bool is_malformed = false;
  bool repeats_one = false;

 private:
  std::map<std::string, std::string, std::less<>> values_;
};

// Finds the possible results of one command in one state.
class CounterStep {
 public:
  CounterStep(ModelCounters state, std::string_view prefix, const RedisRequest& request,
              const RespReply& reply, int64_t now_ms)
      : state_(std::move(state)),
        prefix_(prefix),
        request_(request),
        words_(request.words),
        verb_(upper_case(words_[0])),
        reply_(reply),
        now_ms_(now_ms) {}

  std::vector<ModelResult> results() {
    if (verb_ == "DEL" && words_.size() - 1 > kDeletedCountMax)
      return {{state_, "-ERR NOT_APPLIED"}};
    const RedisRule& rule = *find_redis_rule(verb_);
    for (size_t i = 1; i < words_.size(); ++i) {
      if (rule.is_name(i) && !words_[i].starts_with(prefix_)) return {{state_, "-ERR"}};
    }
    const ModelCounters before = state_;
    std::vector<ModelResult> all;
    if (verb_.find("EXPIRE") != std::string::npos) {
      all = expire();
    } else {
      std::string reply = execute();
      all.push_back({state_, std::move(reply)});
    }
    if (options_.is_malformed) return {{before, "-ERR"}};
    return all;
  }

 private:
  using Counter = ModelCounters::Counter;

  Counter& named(size_t word) { return state_.counters[words_[word].back() == '1' ? 1 : 0]; }
  Counter& own() { return named(1); }
  int64_t integer(size_t word) { return options_.integer(words_[word]); }
  static std::string number_reply(Wide number) {
    return fmt::format(":{}", static_cast<int64_t>(number));
  }
  static std::string value_of(const Counter& counter) {
    return counter.exists() ? fmt::format("${}", counter.value) : "nil";
  }

  std::string execute() {
    if (verb_ == "GET") return value_of(own());
    if (verb_ == "GETDEL") return value_of(std::exchange(own(), {}));
    if (verb_ == "TYPE") return own().exists() ? "+string" : "+none";
    if (verb_ == "TTL" || verb_ == "PTTL") return time_left(verb_ == "TTL" ? 1000 : 1);
    if (verb_ == "INCR" || verb_ == "DECR") return add(verb_ == "INCR" ? 1 : -1);
    if (verb_ == "INCRBY") return add(integer(2));
    if (verb_ == "DECRBY") return add(-Wide{integer(2)});
    if (verb_ == "INCREX") return increx();
    if (verb_ == "PERSIST") return persist();
    if (verb_ == "MSET") return mset();
    if (verb_.find("SET") != std::string::npos) return set();
    if (verb_.starts_with("TALLY.")) return keyed();
    if (verb_ == "SCAN") return scan();
    if (verb_ == "DBSIZE") {
      return number_reply(std::max<int64_t>(
          reply_.number().value_or(0), std::ranges::count_if(state_.counters, &Counter::exists)));
    }
    std::vector<std::string> values;  // MGET, EXISTS, DEL and UNLINK
    for (size_t word = 1; word < words_.size(); ++word) {
      values.push_back(value_of(named(word)));
      if (verb_ == "DEL" || verb_ == "UNLINK") named(word) = {};
    }
    if (verb_ == "MGET") return fmt::format("[{}]", fmt::join(values, ", "));
    return number_reply(std::ssize(values) - std::ranges::count(values, "nil"));
  }

  // ---- Values

  std::string add(Wide delta) {
    if (!fits_64_bits(delta) || !fits_64_bits(own().value + delta)) return "-ERR";
    own().zero = std::max(own().zero, state_.zero);
    return number_reply(own().value += static_cast<int64_t>(delta));
  }

  std::string increx() {
    options_ = {words_,
                2,
                {"SATURATE", "PERSIST", "ENX"},
                {"BYINT", "LBOUND", "UBOUND", "EX", "PX", "EXAT", "PXAT"}};
    const std::optional<ModelLifetime> lifetime = lifetime_option("PERSIST");
    const int64_t lower = options_.integer_of("LBOUND", INT64_MIN);
    const int64_t upper = options_.integer_of("UBOUND", INT64_MAX);
    const Wide sum = Wide{own().value} + options_.integer_of("BYINT", 1);
    options_.refuse_if(options_.repeats_one || lower > upper || (options_.has("ENX") && !lifetime));
    const auto allowed = static_cast<int64_t>(std::max<Wide>(lower, std::min<Wide>(sum, upper)));
    if (allowed != sum && !options_.has("SATURATE")) return fmt::format("[:{}, :0]", own().value);
    const Wide added = Wide{allowed} - own().value;
    if (!fits_64_bits(added)) return "-ERR";
    const bool keeps = lifetime ? options_.has("ENX") && own().lifetime : !options_.has("PERSIST");
    store(own(), allowed, keeps ? own().lifetime : lifetime, options_.has("PERSIST"));
    return fmt::format("[:{}, {}]", allowed, number_reply(added));
  }

  // SET, SETNX, SETEX and PSETEX
  std::string set() {
    const bool has_time = verb_.ends_with("EX");
    options_ = {
        words_, has_time ? 4u : 3u, {"NX", "XX", "GET", "KEEPTTL"}, {"EX", "PX", "EXAT", "PXAT"}};
    options_.refuse_if(options_.count({"NX", "XX"}) > 1);
    const std::optional<ModelLifetime> lifetime =
        has_time ? lifetime_in(words_[2], verb_ == "SETEX", /*is_date=*/false)
                 : lifetime_option("KEEPTTL");
    const int64_t value = integer(has_time ? 3 : 2);
    const bool applies =
        own().exists() ? !options_.has("NX") && verb_ != "SETNX" : !options_.has("XX");
    const std::string old = value_of(own());
    const bool keeps = options_.has("KEEPTTL");
    if (applies) store(own(), value, keeps ? own().lifetime : lifetime, !keeps && !lifetime);
    if (verb_ == "SETNX") return number_reply(applies ? 1 : 0);
    return options_.has("GET") ? old : applies ? "+OK" : "nil";
  }

  std::string mset() {
    options_.refuse_if(words_.size() % 2 == 0);
    for (size_t word = 1; word + 1 < words_.size(); word += 2)
      store(named(word), integer(word + 1), {}, /*persists=*/true);
    return "+OK";
  }

  void store(Counter& counter, int64_t value, std::optional<ModelLifetime> lifetime,
             bool persists) const {
    const bool deletes =
        lifetime ? lifetime->ms == 0 : persists && value == 0 && state_.zero == Zero::kDropped;
    counter = deletes ? Counter{} : Counter{value, lifetime, std::max(counter.zero, state_.zero)};
  }

  // ---- Lifetimes

  ModelLifetime lifetime_in(std::string_view word, bool is_seconds, bool is_date) {
    const Wide ms = Wide{options_.integer(word)} * (is_seconds ? 1000 : 1);
    // The end must be a date of 64 bits.
    options_.refuse_if(!fits_64_bits(is_date ? ms : ms + std::max<int64_t>(1, request_.date_ms)) ||
                       !fits_64_bits(ms));
    options_.refuse_if(ms <= 0 && verb_.find("EXPIRE") == std::string::npos);
    const Wide left_ms = std::clamp<Wide>(ms - (is_date ? request_.date_ms : 0), 0, INT64_MAX);
    return {static_cast<int64_t>(left_ms), request_.sent_at_ms};
  }

  // `rival` is the option that no lifetime may stand beside.
  std::optional<ModelLifetime> lifetime_option(std::string_view rival) {
    options_.refuse_if(options_.count({"EX", "PX", "EXAT", "PXAT", rival}) > 1);
    for (const std::string_view unit : {"EX", "PX", "EXAT", "PXAT"}) {
      if (options_.has(unit))
        return lifetime_in(options_.text(unit), unit[0] == 'E', unit.ends_with("AT"));
    }
    return std::nullopt;
  }

  std::string persist() {
    if (!own().lifetime) return ":0";
    store(own(), own().value, {}, /*persists=*/true);
    return ":1";
  }

  std::string time_left(int64_t unit_ms) {
    if (!own().lifetime) return own().exists() ? ":-1" : ":-2";
    const auto rounded = [&](Wide ms) { return (std::max<Wide>(0, ms) + unit_ms / 2) / unit_ms; };
    return number_reply(std::clamp<Wide>(reply_.number().value_or(0),
                                         rounded(own().lifetime->left_ms_min(now_ms_)),
                                         rounded(own().lifetime->ms)));
  }

  std::vector<ModelResult> expire() {
    options_ = {words_, 3, {"NX", "XX", "GT", "LT"}, {}};
    options_.refuse_if(options_.count({"GT", "LT"}) > 1 ||
                       (options_.has("NX") && options_.count({"XX", "GT", "LT"}) > 0));
    const ModelLifetime fresh = lifetime_in(words_[2], verb_[0] != 'P', verb_.ends_with("AT"));
    const std::optional<ModelLifetime> old = own().lifetime;
    // No lifetime counts as an endless one.
    const bool may_be_longer = old && fresh.ms >= old->left_ms_min(now_ms_);
    const bool may_be_shorter = !old || fresh.left_ms_min(now_ms_) <= old->ms;
    const bool is_allowed = own().exists() && !options_.has(old ? "NX" : "XX");
    const bool wants_longer = options_.has("GT");
    const bool wants_shorter = options_.has("LT");
    std::vector<ModelResult> all;
    if (!is_allowed || (wants_longer && may_be_shorter) || (wants_shorter && may_be_longer)) {
      all.push_back({state_, ":0"});
    }
    if (is_allowed && (!wants_longer || may_be_longer) && (!wants_shorter || may_be_shorter)) {
      store(own(), own().value, fresh, /*persists=*/false);
      all.push_back({state_, ":1"});
    }
    return all;
  }

  // ---- Increments with keys

  std::string keyed() {
    const bool asks = verb_ == "TALLY.OUTCOME";
    options_ = {
        words_, asks ? 2u : 3u, {}, {"ONCE", "FOR", "SESSION", "SEQ", "FIRST", "MIN", "MAX"}};
    options_.refuse_if(options_.repeats_one || (asks && options_.count({"FOR", "MIN", "MAX"}) > 0));
    const int64_t delta = asks ? 0 : integer(2);
    const int64_t lower = options_.integer_of("MIN", INT64_MIN);
    const int64_t upper = options_.integer_of("MAX", INT64_MAX);
    if (!options_.has("ONCE")) {
      const int64_t first = options_.integer_of("FIRST", asks ? 1 : 0);
      options_.refuse_if(options_.text("SESSION") != kUnknownSession || options_.has("FOR") ||
                         first < 1 || options_.integer_of("SEQ", 0) < first);
      return "-EXPIRED";
    }
    options_.refuse_if(options_.text("ONCE").empty() ||
                       options_.count({"SESSION", "SEQ", "FIRST"}) > 0 ||
                       (options_.has("FOR") && !is_key_lifetime(options_.text("FOR"))));
    const auto [entry, is_new] = state_.keys.try_emplace({words_[1], options_.text("ONCE")});
    ModelCounters::Key& key = entry->second;
    if (asks) return outcome_of(key);
    const std::string increment =
        fmt::format("{} {} {}", delta, options_.text("MIN"), options_.text("MAX"));
    if (is_new) {
      const Wide sum = Wide{own().value} + delta;
      const bool is_outside = fits_64_bits(sum) && (sum < lower || sum > upper);
      key = {increment, is_outside ? "-BOUNDS" : add(delta)};
    }
    return key.increment == increment ? key.reply
           : key.increment.empty()    ? "-ABANDONED"
                                      : "-REUSED";
  }

  std::string outcome_of(const ModelCounters::Key& key) const {
    const std::string index = reply_.items.size() == 3 ? reply_.items[2].text : "INDEX";
    if (key.increment.empty()) return fmt::format("[$not_found, nil, :{}]", index);
    if (key.reply.starts_with('-')) return fmt::format("[$refused, nil, :{}]", index);
    return fmt::format("[$applied, {}, :{}]", key.reply, index);
  }

  static bool is_key_lifetime(std::string_view word) {
    const std::optional<int64_t> count = strict_integer(word.substr(0, word.size() - 1));
    const std::string unit = upper_case(word.substr(word.empty() ? 0 : word.size() - 1));
    return count && *count > 0 && *count <= (unit == "D" ? 30 : unit == "H" ? 30 * 24 : 0);
  }

  // ---- Listing

  std::string scan() {
    options_ = {words_, 2, {}, {"MATCH", "COUNT", "TYPE"}};
    options_.refuse_if(words_[1].empty() ||
                       words_[1].find_first_not_of("0123456789") != std::string::npos ||
                       options_.integer_of("COUNT", 1) < 1);
    if (options_.has("TYPE") && upper_case(options_.text("TYPE")) != "STRING") return "[$0, []]";
    if (reply_.items.size() != 2 || reply_.items[0].type != '$') return "a cursor and names";
    const std::vector<RespReply>& names = reply_.items[1].items;
    ptrdiff_t own_count = 0;
    for (size_t i = 0; i < state_.counters.size(); ++i) {
      const std::string name = fmt::format("{}{}", prefix_, i);
      const ptrdiff_t count = std::ranges::count(names, name, &RespReply::text);
      const bool exists = state_.counters[i].exists();
      if (count > (exists ? 1 : 0)) return "no name twice, and none that is absent";
      own_count += count;
      if (!request_.is_own_scan) continue;
      state_.is_owed[i] = exists && count == 0 && (state_.is_owed[i] || words_[1] == "0");
      if (state_.is_owed[i] && reply_.items[0].text == "0") return name + " before the end";
    }
    return request_.is_own_scan && own_count != std::ssize(names) ? "only names that match"
                                                                  : reply_.notation();
  }

  ModelCounters state_;
  const std::string_view prefix_;
  const RedisRequest& request_;
  const std::vector<std::string>& words_;
  const std::string verb_;
  const RespReply& reply_;
  const int64_t now_ms_;
  CommandOptions options_;
};

}  // namespace

std::vector<ModelResult> possible_results(const ModelCounters& before, std::string_view prefix,
                                          const RedisRequest& request, const RespReply& reply,
                                          int64_t now_ms) {
  return CounterStep(before, prefix, request, reply, now_ms).results();
}

std::optional<int64_t> strict_integer(std::string_view word) {
  const int64_t number = whole_integer<int64_t>(word).value_or(0);
  return std::to_string(number) == word ? std::optional(number) : std::nullopt;
}

}  // namespace tally::sim
