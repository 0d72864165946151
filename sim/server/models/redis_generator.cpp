#include "sim/server/models/redis_generator.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "core/check.h"
#include "core/text.h"

namespace tally::sim {

namespace {

constexpr size_t kLongestName = 255;

std::vector<std::string_view> parts_between(std::string_view text, char separator) {
  std::vector<std::string_view> parts;
  for (size_t end = 0; end != std::string_view::npos; text.remove_prefix(end + 1)) {
    end = text.find(separator);
    parts.push_back(text.substr(0, end));
  }
  return parts;
}

}  // namespace

void RedisGenerator::take_new_names() {
  prefix_ = fmt::format("quota:{}:", prefix_count_++);
  if (pick(8) != 0) return;
  prefix_ += "\xc3\xa9 \xf0\x9f\x98\x80";
  prefix_.resize(kLongestName - 1, '_');
}

RedisGenerator::Words RedisGenerator::draw_any(int64_t date_ms) {
  if (pick(30) == 0) return {pick_of({"WATCH", "WATCH", "GETEX", "NO-SUCH-COMMAND"}), draw_name()};
  return draw(redis_rules()[pick(redis_rules().size())], date_ms);
}

RedisGenerator::Words RedisGenerator::draw_for_counters(int64_t date_ms) {
  for (;;) {
    const RedisRule& rule = redis_rules()[pick(redis_rules().size())];
    // Commands with many options have more to show.
    const bool is_plain = rule.arity > 0;
    if (rule.family == RedisRule::Family::kCounter && (!is_plain || pick(2) == 0)) {
      return draw(rule, date_ms);
    }
  }
}

RedisGenerator::Words RedisGenerator::draw(const RedisRule& rule, int64_t date_ms) {
  Words words{std::string(rule.name)};
  for (const std::string_view group : parts_between(rule.arguments, ',')) {
    const std::vector<std::string_view> choices = parts_between(group, '|');
    for (const std::string_view word : parts_between(choices[pick(choices.size())], ' ')) {
      if (word.empty()) continue;
      words.push_back(word.starts_with('<') ? draw_word(word, date_ms) : std::string(word));
    }
  }
  if (pick(8) != 0) return words;
  spoil(words);
  // Other clients must not see a stray word become a counter.
  for (size_t i = 1; i < words.size(); ++i) {
    if (rule.is_name(i)) words[i] = draw_name();
  }
  return words;
}

std::string RedisGenerator::draw_word(std::string_view type, int64_t date_ms) {
  if (type == "<name>") return draw_name();
  if (type == "<cluster>") return pick_of({cluster_, cluster_, cluster_, "tally", "x"});
  if (type == "<value>") return draw_value();
  if (type == "<s>") return draw_time(1000, 0);
  if (type == "<ms>") return draw_time(1, 0);
  if (type == "<date>") return draw_time(1000, date_ms);
  if (type == "<date_ms>") return draw_time(1, date_ms);
  if (type == "<key>") return pick_of({"a", "a", "a", "b", "b", "b", "\xff", ""});
  if (type == "<span>") return pick_of({"1d", "24H", "30d", "720h", "721h", "999ms", "ever"});
  if (type == "<session>") return pick_of({kUnknownSession, "x"});
  CHECK(type == "<text>", "a rule has the unknown type {}", type);
  return pick_of({"a", "b", "", "two words", "\r\n", "\xc3\xa9"});
}

std::string RedisGenerator::draw_name() {
  if (pick(40) == 0) return pick_of({"", "\xc3", std::string(kLongestName + 1, 'x')});
  return prefix_ + pick_of({"0", "1"});
}

std::string RedisGenerator::draw_value() {
  const uint64_t kind = pick(24);
  if (kind == 0) {
    return pick_of(
        {"", "x", "+1", "01", "-0", " 1", "1.0", "9223372036854775808", "-9223372036854775809"});
  }
  if (kind < 4) {
    return pick_of({"9223372036854775807", "9223372036854775806", "-9223372036854775808",
                    "-9223372036854775807", "4294967296"});
  }
  return pick_of({"0", "0", "1", "1", "-1", "2", "3", "5"});
}

std::string RedisGenerator::draw_time(int64_t unit_ms, int64_t from_ms) {
  if (pick(8) == 0) {
    return pick_of({"0", "-1", "1", "x", "9000000000000000", "9223372036854776",
                    "9223372036854775807", "-9223372036854775808"});
  }
  const std::array<int64_t, 4> lengths_ms{2, 1 + pause_ms_, 10 * pause_ms_, 10'000 * pause_ms_};
  return std::to_string((from_ms + lengths_ms[pick(lengths_ms.size())] + unit_ms - 1) / unit_ms);
}

void RedisGenerator::spoil(Words& words) {
  const auto place = [&](size_t count) {
    return words.begin() + 1 + static_cast<int>(pick(count));
  };
  const size_t count = words.size() - 1;
  const uint64_t kind = pick(5);
  if (kind == 0) {
    for (std::string& word : words) {
      if (word == upper_case(word)) word = lower_case(word);
    }
  } else if (kind == 1 && count > 0) {
    words.erase(place(count));
  } else if (kind == 2 && count > 1) {
    const auto first = place(count - 1);
    std::swap(first[0], first[1]);
  } else if (kind == 3 && count > 1) {
    const Words last(words.end() - 2, words.end());
    words.insert(words.end(), last.begin(), last.end());
  } else {
    std::string word = pick_of({"NX", "XX", "GT", "LT", "GET", "KEEPTTL", "PERSIST", "ENX", "EX",
                                "SATURATE", "BYFLOAT", "COLOUR"});
    words.insert(pick(2) == 0 ? words.end() : place(count + 1), std::move(word));
  }
}

}  // namespace tally::sim
