#include "net/redis/command_table.h"

#include <algorithm>
#include <array>

#include "core/text.h"

namespace tally {
namespace {

using Verb = RedisVerb;
using Kind = RedisCommandKind;
using Needs = Permission;

constexpr std::array kCommands{
    RedisCommand{Verb::kIncr, Kind::kIncrement, Needs::kCount, "incr", 2, 1, "Adds 1 to a counter"},
    RedisCommand{Verb::kIncrBy, Kind::kIncrement, Needs::kCount, "incrby", 3, 1,
                 "Adds to a counter"},
    RedisCommand{Verb::kDecr, Kind::kIncrement, Needs::kCount, "decr", 2, 1,
                 "Subtracts 1 from a counter"},
    RedisCommand{Verb::kDecrBy, Kind::kIncrement, Needs::kCount, "decrby", 3, 1,
                 "Subtracts from a counter"},
    RedisCommand{Verb::kGet, Kind::kRead, Needs::kRead, "get", 2, 1,
                 "Returns the value of a counter"},
    RedisCommand{Verb::kMget, Kind::kRead, Needs::kRead, "mget", -2, -1,
                 "Returns the values of several counters"},
    RedisCommand{Verb::kExists, Kind::kRead, Needs::kRead, "exists", -2, -1,
                 "Returns how many of the given counters exist"},
    RedisCommand{Verb::kIncrEx, Kind::kIncrement, Needs::kCount, "increx", -2, 1,
                 "Adds to a counter within bounds, and sets its lifetime"},
    RedisCommand{Verb::kExpire, Kind::kIncrement, Needs::kCount, "expire", -3, 1,
                 "Sets the lifetime of a counter in seconds"},
    RedisCommand{Verb::kPExpire, Kind::kIncrement, Needs::kCount, "pexpire", -3, 1,
                 "Sets the lifetime of a counter in milliseconds"},
    RedisCommand{Verb::kExpireAt, Kind::kIncrement, Needs::kCount, "expireat", -3, 1,
                 "Ends the lifetime of a counter at a Unix time in seconds"},
    RedisCommand{Verb::kPExpireAt, Kind::kIncrement, Needs::kCount, "pexpireat", -3, 1,
                 "Ends the lifetime of a counter at a Unix time in milliseconds"},
    RedisCommand{Verb::kPersist, Kind::kIncrement, Needs::kCount, "persist", 2, 1,
                 "Removes the lifetime of a counter"},
    RedisCommand{Verb::kSet, Kind::kIncrement, Needs::kCount, "set", -3, 1,
                 "Sets a counter to an integer"},
    RedisCommand{Verb::kSetEx, Kind::kIncrement, Needs::kCount, "setex", 4, 1,
                 "Sets a counter, and its lifetime in seconds"},
    RedisCommand{Verb::kPSetEx, Kind::kIncrement, Needs::kCount, "psetex", 4, 1,
                 "Sets a counter, and its lifetime in milliseconds"},
    RedisCommand{Verb::kSetNx, Kind::kIncrement, Needs::kCount, "setnx", 3, 1,
                 "Sets a counter if it does not exist"},
    RedisCommand{Verb::kGetDel, Kind::kIncrement, Needs::kCount, "getdel", 2, 1,
                 "Removes a counter, and returns its value"},
    RedisCommand{Verb::kDel, Kind::kIncrement, Needs::kCount, "del", -2, -1, "Removes counters"},
    RedisCommand{Verb::kDel, Kind::kIncrement, Needs::kCount, "unlink", -2, -1, "Removes counters"},
    RedisCommand{Verb::kTtl, Kind::kRead, Needs::kRead, "ttl", 2, 1,
                 "Returns the seconds that a counter has left"},
    RedisCommand{Verb::kPTtl, Kind::kRead, Needs::kRead, "pttl", 2, 1,
                 "Returns the milliseconds that a counter has left"},
    RedisCommand{Verb::kMset, Kind::kIncrement, Needs::kCount, "mset", -3, -1,
                 "Sets several counters at once"},
    RedisCommand{Verb::kType, Kind::kRead, Needs::kRead, "type", 2, 1,
                 "Returns 'string' if a counter exists, and otherwise 'none'"},
    RedisCommand{Verb::kScan, Kind::kRead, Needs::kRead, "scan", -2, 0,
                 "Returns some names of counters, and a cursor for the next"},
    RedisCommand{Verb::kDbSize, Kind::kRead, Needs::kRead, "dbsize", 1, 0,
                 "Returns the number of counters"},
    RedisCommand{Verb::kPing, Kind::kOther, Needs::kNone, "ping", -1, 0,
                 "Returns PONG, or the given text"},
    RedisCommand{Verb::kEcho, Kind::kOther, Needs::kNone, "echo", 2, 0, "Returns the given text"},
    RedisCommand{Verb::kHello, Kind::kOther, Needs::kNone, "hello", -1, 0,
                 "Chooses the version of the protocol, RESP2 or RESP3"},
    RedisCommand{Verb::kAuth, Kind::kOther, Needs::kNone, "auth", -2, 0, "Logs in with a password"},
    RedisCommand{Verb::kReset, Kind::kOther, Needs::kNone, "reset", 1, 0,
                 "Resets the connection to its initial state"},
    RedisCommand{Verb::kSelect, Kind::kOther, Needs::kNone, "select", 2, 0,
                 "Accepts only database 0, because there is no other"},
    RedisCommand{Verb::kInfo, Kind::kOther, Needs::kRead, "info", -1, 0,
                 "Returns information about this node"},
    RedisCommand{Verb::kCommand, Kind::kOther, Needs::kNone, "command", -1, 0,
                 "Returns information about the commands"},
    RedisCommand{Verb::kConfig, Kind::kOther, Needs::kRead, "config", -2, 0,
                 "CONFIG GET returns a few settings"},
    RedisCommand{Verb::kClient, Kind::kOther, Needs::kNone, "client", -2, 0,
                 "Returns or sets properties of this connection"},
    RedisCommand{Verb::kQuit, Kind::kOther, Needs::kNone, "quit", -1, 0, "Closes the connection"},
    RedisCommand{Verb::kMulti, Kind::kOther, Needs::kNone, "multi", 1, 0, "Begins a transaction"},
    RedisCommand{Verb::kExec, Kind::kOther, Needs::kNone, "exec", 1, 0, "Executes a transaction"},
    RedisCommand{Verb::kDiscard, Kind::kOther, Needs::kNone, "discard", 1, 0,
                 "Discards a transaction"},
    RedisCommand{Verb::kUnwatch, Kind::kOther, Needs::kNone, "unwatch", 1, 0,
                 "Allows transactions again after a refused WATCH"},
    RedisCommand{Verb::kTallyOpen, Kind::kTally, Needs::kCount, "tally.open", 1, 0,
                 "Opens a session for increments that are safe to retry, and returns its id"},
    RedisCommand{Verb::kTallyIncrBy, Kind::kTally, Needs::kCount, "tally.incrby", -5, 1,
                 "name delta ONCE key [FOR time] [MIN n] [MAX n]: adds only once, even if the "
                 "command is repeated"},
    RedisCommand{Verb::kTallyOutcome, Kind::kTally, Needs::kCount, "tally.outcome", -4, 1,
                 "name ONCE key: returns the outcome of the increment with this key"},
    RedisCommand{Verb::kSentinel, Kind::kOther, Needs::kRead, "sentinel", -2, 0,
                 "Finds the master"},
    RedisCommand{Verb::kRole, Kind::kOther, Needs::kRead, "role", 1, 0,
                 "Returns the role of this node"},
    RedisCommand{Verb::kSubscribe, Kind::kOther, Needs::kRead, "subscribe", -2, 0,
                 "Accepts only the channels of Sentinel"},
    RedisCommand{Verb::kSubscribe, Kind::kOther, Needs::kRead, "psubscribe", -2, 0,
                 "Accepts only patterns for the channels of Sentinel"},
    RedisCommand{Verb::kUnsubscribe, Kind::kOther, Needs::kNone, "unsubscribe", -1, 0,
                 "Undoes SUBSCRIBE"},
    RedisCommand{Verb::kUnsubscribe, Kind::kOther, Needs::kNone, "punsubscribe", -1, 0,
                 "Undoes PSUBSCRIBE"},
};

// A Redis command that Tally does not support, and what the user can do instead.
struct UnsupportedCommand {
  std::string_view name;
  std::string_view advice;
};
constexpr std::string_view kNoSet = "use SET, which also has the option GET, or several in MULTI";
constexpr std::string_view kNoText = "counters are 64-bit integers; use SET or INCRBY";
constexpr std::string_view kNoDelete =
    "use DEL. To remove many counters, use 'tallyctl counters PREFIX --remove'";
// An interpreter inside the state machine would put its determinism at risk.
constexpr std::string_view kNoScripts =
    "Tally runs no scripts. For a rate limit, use INCREX name UBOUND limit EX seconds ENX, which "
    "counts, checks the limit and begins the window in one step";
constexpr std::array kScriptCommands{"eval",   "evalsha", "eval_ro",  "evalsha_ro",
                                     "script", "fcall",   "fcall_ro", "function"};
constexpr std::array kUnsupportedCommands{
    UnsupportedCommand{"msetnx", kNoSet},
    UnsupportedCommand{"getset", kNoSet},
    UnsupportedCommand{"append", kNoText},
    UnsupportedCommand{"setrange", kNoText},
    UnsupportedCommand{"incrbyfloat", "counters are 64-bit integers; use INCRBY"},
    UnsupportedCommand{"rename", "use GETDEL and SET"},
    UnsupportedCommand{"flushdb", kNoDelete},
    UnsupportedCommand{"flushall", kNoDelete},
    UnsupportedCommand{"keys", "use 'tallyctl counters PREFIX' or SCAN to list counters"},
    UnsupportedCommand{"getex", "use GET and EXPIRE in MULTI"},
    UnsupportedCommand{"watch",
                       "to change a counter only within limits, use TALLY.INCRBY with MIN and MAX"},
};

}  // namespace

bool equals_ignoring_case(std::string_view text, std::string_view lowercase) {
  return text.size() == lowercase.size() &&
         std::equal(text.begin(), text.end(), lowercase.begin(),
                    [](char a, char b) { return lower_letter(a) == b; });
}

std::span<const RedisCommand> redis_commands() { return kCommands; }

const RedisCommand* find_redis_command(std::string_view name) {
  for (const RedisCommand& each : kCommands) {
    if (equals_ignoring_case(name, each.name)) return &each;
  }
  return nullptr;
}

bool is_script_command(std::string_view name) {
  return std::ranges::any_of(
      kScriptCommands, [&](std::string_view each) { return equals_ignoring_case(name, each); });
}

std::string_view redis_advice(std::string_view name) {
  if (is_script_command(name)) return kNoScripts;
  for (const UnsupportedCommand& each : kUnsupportedCommands) {
    if (equals_ignoring_case(name, each.name)) return each.advice;
  }
  return {};
}

}  // namespace tally
