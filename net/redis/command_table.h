// The table of all commands that the Redis port supports, with their names, argument counts and
// required permissions. The code that executes the commands is in the
// *_commands.cpp files of the same folder.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "net/system/permission.h"

namespace tally {

// The Redis version that Tally reports to clients. Client libraries use the version to decide which
// reply formats they can expect.
inline constexpr std::string_view kRedisVersion = "7.2.0";

// The kinds of commands. The metrics show the number of commands of each kind. kTally stands for
// the commands that only Tally has, such as TALLY.INCRBY. kCount is not a kind, but the number of
// kinds.
enum class RedisCommandKind : uint8_t { kIncrement, kRead, kTally, kOther, kCount };

enum class RedisVerb : uint8_t {
  kIncr,
  kIncrBy,
  kDecr,
  kDecrBy,
  kIncrEx,
  kExpire,
  kPExpire,
  kExpireAt,
  kPExpireAt,
  kPersist,
  kSet,
  kSetEx,
  kPSetEx,
  kSetNx,
  kMset,
  kGetDel,
  kDel,
  kTtl,
  kPTtl,
  kGet,
  kMget,
  kExists,
  kType,
  kScan,
  kDbSize,
  kPing,
  kEcho,
  kHello,
  kAuth,
  kReset,
  kSelect,
  kInfo,
  kCommand,
  kConfig,
  kClient,
  kQuit,
  kMulti,
  kExec,
  kDiscard,
  kUnwatch,
  kSentinel,
  kRole,
  kSubscribe,
  kUnsubscribe,
  kTallyOpen,
  kTallyIncrBy,
  kTallyOutcome,
};

struct RedisCommand {
  RedisVerb verb;
  RedisCommandKind kind;
  Permission needs;       // the permission that a client needs to use the command
  std::string_view name;  // in lower case
  // The number of arguments, including the command's name. As in Redis, a negative number -n means
  // "n or more arguments".
  int arity;
  // Says which arguments are keys (counter names), using Redis's own convention: 0 means none
  // (PING), 1 means only the first (INCRBY a 5), and -1 means all (MGET a b c).
  int last_key;
  std::string_view summary;

  // The distance from one key to the next among the arguments.
  size_t key_step() const { return verb == RedisVerb::kMset ? 2 : 1; }
  bool is_increment() const {
    return kind == RedisCommandKind::kIncrement || kind == RedisCommandKind::kTally;
  }
  bool accepts_argument_count(size_t argument_count) const {
    const int count = static_cast<int>(argument_count);
    return arity >= 0 ? count == arity : count >= -arity;
  }
  // Returns true for the few commands that a client may send before it has logged in, such as AUTH.
  bool is_allowed_before_login() const {
    return verb == RedisVerb::kAuth || verb == RedisVerb::kHello || verb == RedisVerb::kReset ||
           verb == RedisVerb::kQuit;
  }
};

std::span<const RedisCommand> redis_commands();
// Returns the command called `name`, ignoring upper and lower case. Returns null if Tally does not
// support such a command.
const RedisCommand* find_redis_command(std::string_view name);
// If `name` is a Redis command that Tally does not support, such as KEYS, returns a text that tells
// the user what to do instead. Returns an empty string for all other names.
std::string_view redis_advice(std::string_view name);
// Returns true for EVAL and its relatives.
bool is_script_command(std::string_view name);

// Returns true if `text` equals `lowercase`, ignoring upper and lower case in `text`.
// REQUIRES: `lowercase` has only lower-case letters.
bool equals_ignoring_case(std::string_view text, std::string_view lowercase);
// Shortens an argument that a client has sent, so that it fits into an error message.
inline std::string_view truncated(std::string_view argument) { return argument.substr(0, 128); }

}  // namespace tally
