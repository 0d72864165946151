// Why a write was refused. Many libraries hide errors, so the node counts and logs them. A bound or
// a condition that is not met is an answer, and no refusal.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

namespace tally {

enum class RedisRefusal : uint8_t {
  kName,
  kArgument,
  kPermission,
  kScript,
  kCommand,  // any other that Tally lacks; it may be no write
  kTransaction,
  kCountersFull,
  kKeysFull,
  kSessionsFull,
  kDiskFull,
  kNotUpdated,
  kBusy,
  kMoved,
  kLeaderless,
};
inline constexpr std::array kRedisRefusalNames{
    "name",        "argument",      "permission", "script",        "command",
    "transaction", "counters_full", "keys_full",  "sessions_full", "disk_full",
    "not_updated", "busy",          "moved",      "no_leader"};
static_assert(kRedisRefusalNames.size() == static_cast<size_t>(RedisRefusal::kLeaderless) + 1);

}  // namespace tally
