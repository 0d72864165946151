// One rule for each command of the Redis port, written from docs/counter/redis.md,
// core/counter/README.md and Redis's manual. RedisGenerator draws commands from these rules, and
// RedisModel judges the replies.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace tally::sim {

struct RedisRule {
  // The part of the model that knows the command.
  enum class Family : uint8_t {
    kCounter,     // may be part of a transaction
    kKeyed,       // TALLY.INCRBY and TALLY.OUTCOME
    kAllNames,    // SCAN and DBSIZE
    kConnection,  // reads or changes a property of the connection
    kFixed,       // fixed_reply() has its replies
  };
  enum class Needs : uint8_t { kNothing, kLogin, kWriter };

  std::string_view name;
  int arity = 0;  // the number of words; -n: at least n
  Family family = Family::kCounter;
  Needs needs = Needs::kLogin;
  // Groups of words, separated by commas. Each group has alternatives, separated by '|'. A word in
  // <> stands for any value of that type.
  std::string_view arguments;

  bool accepts_word_count(size_t count) const;
  // Returns true if the word at this position is the name of a counter.
  bool is_name(size_t position) const;
};

std::span<const RedisRule> redis_rules();
// Returns null for a command that Tally lacks.
const RedisRule* find_redis_rule(std::string_view name);

// Returns the pattern for the reply to a command that depends on no state.
std::string_view fixed_reply(std::span<const std::string> words, std::string_view cluster);

// An id that has the right form, but belongs to no session.
inline constexpr std::string_view kUnknownSession = "ffffffff-00000000000000000000000000000000";
// One DEL may name this many counters.
inline constexpr size_t kDeletedCountMax = 4096;

std::string upper_case(std::string_view word);

}  // namespace tally::sim
