// The error replies that several kinds of commands share.
//
// Many client libraries repeat a command by themselves after CLUSTERDOWN, TRYAGAIN and MOVED. So
// these codes are used only if the command was not applied and never will be.
#pragma once

#include <string_view>

#include "core/wire/message.h"
#include "net/redis/refusal.h"

namespace tally {

// These texts are the same as in Redis.
inline constexpr std::string_view kSyntaxError = "ERR syntax error";
inline constexpr std::string_view kNotAnInteger = "ERR value is not an integer or out of range";

inline constexpr std::string_view kNoLeader =
    "CLUSTERDOWN NOT_APPLIED no leader has accepted this in time: an election is in progress, a "
    "majority of the nodes is unreachable, the leader is overloaded, or this node is no member; it "
    "is safe to try again";
inline constexpr std::string_view kBehindLeader =
    "TRYAGAIN NOT_APPLIED this node has not caught up with the leader in time; try again, or ask "
    "another node";
inline constexpr std::string_view kTooManyInFlight =
    "TRYAGAIN NOT_APPLIED too many increments are under way; it is safe to try again";
inline constexpr std::string_view kStopping =
    "TRYAGAIN NOT_APPLIED this node is stopping; it is safe to try again at another node";

// Returns the error reply for a command that was not executed for `reason`. It is a constant.
std::string_view not_executed_text(Reason reason);

// Returns what not_executed_text() puts into words.
RedisRefusal redis_refusal_for(Reason reason);

}  // namespace tally
