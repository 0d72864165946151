#include "net/redis/lifetime_commands.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <optional>
#include <vector>

#include "core/check.h"
#include "net/redis/errors.h"
#include "net/redis/resp.h"

namespace tally {
namespace {

using Reply = RedisBundle::Reply;

constexpr std::string_view kOnlyIntegers =
    "ERR value is not an integer or out of range: Tally stores only 64-bit integers";
// One DEL or MSET must fit into a command together with a full bundle, and so must its reply.
constexpr size_t kDeletedNamesMax = 4096;
constexpr size_t kDeletedBytesMax = size_t{48} << 10;
constexpr size_t kDeletionExtraBytes = 5;

// A way to give the end of a lifetime.
struct TimeUnit {
  std::string_view option;
  int64_t ms = 1;
  bool is_date = false;
};
constexpr TimeUnit kEx{"ex", 1000, false};
constexpr TimeUnit kPx{"px", 1, false};
constexpr TimeUnit kExAt{"exat", 1000, true};
constexpr TimeUnit kPxAt{"pxat", 1, true};

const TimeUnit* find_unit(std::string_view option) {
  for (const TimeUnit* unit : {&kEx, &kPx, &kExAt, &kPxAt}) {
    if (equals_ignoring_case(option, unit->option)) return unit;
  }
  return nullptr;
}

// Gives `change` the lifetime that `text` names. Only EXPIRE and its relatives accept a number that
// is not positive. A date becomes a duration here, by this node's clock.
std::string set_lifetime(const RedisCall& call, const TimeUnit& unit, std::string_view text,
                         Change& change) {
  int64_t number = 0;
  if (!parse_integer(text, number)) return std::string(kNotAnInteger);
  const int64_t now_ms = std::max<int64_t>(
      0, std::chrono::floor<std::chrono::milliseconds>(call.parts.platform.wall_time()).count());
  int64_t ms = 0;
  if ((number <= 0 && change.kind != Change::Kind::kLifetime) ||
      __builtin_mul_overflow(number, unit.ms, &ms) || (!unit.is_date && ms > INT64_MAX - now_ms)) {
    return fmt::format("ERR invalid expire time in '{}' command", call.command.name);
  }
  const int64_t start_ms = unit.is_date ? now_ms : 0;
  change.lifetime = Change::Lifetime::kSet;
  change.lifetime_ms = static_cast<uint64_t>(std::max(ms, start_ms) - start_ms);
  return {};
}

// EXPIRE name time [NX | XX | GT | LT], and its relatives.
std::string add_expire(const RedisCall& call, const TimeUnit& unit, RedisBundle& bundle) {
  Change change{.name = call.arguments[1]};
  for (const std::string_view option : call.arguments.subspan(3)) {
    const uint64_t condition = equals_ignoring_case(option, "nx")   ? Change::kIfNoLifetime
                               : equals_ignoring_case(option, "xx") ? Change::kIfLifetime
                               : equals_ignoring_case(option, "gt") ? Change::kIfLonger
                               : equals_ignoring_case(option, "lt") ? Change::kIfShorter
                                                                    : 0;
    if (condition == 0) return fmt::format("ERR Unsupported option {}", truncated(option));
    change.conditions |= condition;
  }
  const auto has = [&](uint64_t conditions) { return (change.conditions & conditions) != 0; };
  if (has(Change::kIfNoLifetime) && has(~Change::kIfNoLifetime)) {
    return "ERR NX and XX, GT or LT options at the same time are not compatible";
  }
  if (has(Change::kIfLonger) && has(Change::kIfShorter)) {
    return "ERR GT and LT options at the same time are not compatible";
  }
  std::string error = set_lifetime(call, unit, call.arguments[2], change);
  if (error.empty()) bundle.add_change(change, Reply::kOneIfApplied);
  return error;
}

Change deletion(std::string_view name) {
  return {.kind = Change::Kind::kSet, .name = name, .lifetime = Change::Lifetime::kRemove};
}

std::string add_value(std::string_view value, Change change, Reply reply, RedisBundle& bundle) {
  if (!parse_integer(value, change.amount)) return std::string(kOnlyIntegers);
  bundle.add_change(change, reply);
  return {};
}

// SET name value [NX | XX] [GET] [EX | PX | EXAT | PXAT time | KEEPTTL]
std::string add_set(const RedisCall& call, RedisBundle& bundle) {
  const auto arguments = call.arguments;
  Change change = deletion(arguments[1]);
  Reply reply = Reply::kOkIfApplied;
  const TimeUnit* unit = nullptr;
  std::string_view time;
  for (size_t i = 3; i < arguments.size(); ++i) {
    const TimeUnit* named = find_unit(arguments[i]);
    if (equals_ignoring_case(arguments[i], "nx")) {
      change.conditions |= Change::kIfAbsent;
    } else if (equals_ignoring_case(arguments[i], "xx")) {
      change.conditions |= Change::kIfPresent;
    } else if (equals_ignoring_case(arguments[i], "get")) {
      reply = Reply::kOldValue;
    } else if (equals_ignoring_case(arguments[i], "keepttl")) {
      change.lifetime = Change::Lifetime::kKeep;
    } else if (named != nullptr && (unit == nullptr || unit == named) && i + 1 < arguments.size()) {
      unit = named;
      time = arguments[++i];
    } else {
      return std::string(kSyntaxError);
    }
  }
  if (change.conditions == (Change::kIfAbsent | Change::kIfPresent) ||
      (unit != nullptr && change.lifetime == Change::Lifetime::kKeep)) {
    return std::string(kSyntaxError);
  }
  const std::string error = unit == nullptr ? "" : set_lifetime(call, *unit, time, change);
  return error.empty() ? add_value(arguments[2], change, reply, bundle) : error;
}

// SETEX name time value, and PSETEX.
std::string add_set_with_lifetime(const RedisCall& call, const TimeUnit& unit,
                                  RedisBundle& bundle) {
  Change change = deletion(call.arguments[1]);
  const std::string error = set_lifetime(call, unit, call.arguments[2], change);
  return error.empty() ? add_value(call.arguments[3], change, Reply::kOkIfApplied, bundle) : error;
}

// Returns an error if a DEL or MSET of `count` counters, which take `bytes`, is too long.
std::string length_error(const RedisCall& call, size_t count, size_t bytes) {
  if (count <= kDeletedNamesMax && bytes <= kDeletedBytesMax) return {};
  return fmt::format("ERR NOT_APPLIED one '{}' may name {} counters, in {} KiB. Split it",
                     call.command.name, kDeletedNamesMax, kDeletedBytesMax >> 10);
}

std::string add_delete(const RedisCall& call, RedisBundle& bundle) {
  const auto names = call.arguments.subspan(1);
  size_t bytes = 0;
  for (const std::string_view name : names) bytes += name.size() + kDeletionExtraBytes;
  std::string error = length_error(call, names.size(), bytes);
  if (error.empty()) bundle.add_delete(names);
  return error;
}

// MSET name value [name value ...]
std::string add_mset(const RedisCall& call, RedisBundle& bundle) {
  if (call.arguments.size() % 2 == 0) return "ERR wrong number of arguments for 'mset' command";
  std::vector<Change> changes;
  std::string encoded;
  for (size_t i = 1; i < call.arguments.size(); i += 2) {
    Change& change = changes.emplace_back(deletion(call.arguments[i]));
    if (!parse_integer(call.arguments[i + 1], change.amount)) return std::string(kOnlyIntegers);
    append_change(change, encoded);
  }
  std::string error = length_error(call, changes.size(), encoded.size());
  if (error.empty()) bundle.add_mset(changes);
  return error;
}

// The options of INCREX, each of which may be given once.
struct IncrexOptions {
  std::optional<std::string_view> amount, lower, upper, time;
  const TimeUnit* unit = nullptr;
  bool saturates = false;
  bool persists = false;
  bool keeps_lifetime = false;  // ENX
};

std::string_view read_increx_options(std::span<const std::string_view> words,
                                     IncrexOptions& options) {
  for (size_t i = 0; i < words.size(); ++i) {
    const auto is = [&](std::string_view name) { return equals_ignoring_case(words[i], name); };
    if (is("byfloat")) return "ERR BYFLOAT is not supported: counters are 64-bit integers";
    const TimeUnit* unit = find_unit(words[i]);
    bool* flag = is("saturate")  ? &options.saturates
                 : is("persist") ? &options.persists
                 : is("enx")     ? &options.keeps_lifetime
                                 : nullptr;
    auto* value = is("byint")       ? &options.amount
                  : is("lbound")    ? &options.lower
                  : is("ubound")    ? &options.upper
                  : unit != nullptr ? &options.time
                                    : nullptr;
    if (flag != nullptr && !*flag) {
      *flag = true;
    } else if (value != nullptr && !*value && i + 1 < words.size()) {
      *value = words[++i];
      if (unit != nullptr) options.unit = unit;
    } else {
      return kSyntaxError;
    }
  }
  const bool contradicts = options.persists && (options.time || options.keeps_lifetime);
  return contradicts ? kSyntaxError : std::string_view();
}

// INCREX name [BYINT n] [LBOUND n] [UBOUND n] [SATURATE] [EX | PX | EXAT | PXAT time | PERSIST]
// [ENX]
std::string add_increx(const RedisCall& call, RedisBundle& bundle) {
  IncrexOptions options;
  const std::string_view wrong = read_increx_options(call.arguments.subspan(2), options);
  if (!wrong.empty()) return std::string(wrong);
  Change change{.kind = Change::Kind::kAdd,
                .name = call.arguments[1],
                .amount = 1,
                .saturates = options.saturates,
                .lifetime = options.persists ? Change::Lifetime::kRemove : Change::Lifetime::kKeep,
                .conditions = options.keeps_lifetime ? Change::kIfNoLifetime : 0};
  if (options.amount && !parse_integer(*options.amount, change.amount)) {
    return "ERR Increment is not an integer or out of range";
  }
  if (options.lower && !parse_integer(*options.lower, change.lower.emplace())) {
    return "ERR LBOUND is not an integer or out of range";
  }
  if (options.upper && !parse_integer(*options.upper, change.upper.emplace())) {
    return "ERR UBOUND is not an integer or out of range";
  }
  if (change.lower.value_or(INT64_MIN) > change.upper.value_or(INT64_MAX)) {
    return "ERR LBOUND can't be greater than UBOUND";
  }
  if (options.keeps_lifetime && !options.time) return "ERR ENX flag requires an expiration";
  std::string error = options.time ? set_lifetime(call, *options.unit, *options.time, change) : "";
  if (error.empty()) {
    bundle.add_change(change, change.saturates ? Reply::kSaturatedSum : Reply::kSum);
  }
  return error;
}

}  // namespace

std::string add_lifetime_command(const RedisCall& call, RedisBundle& bundle) {
  const std::string_view name = call.arguments[1];
  switch (call.command.verb) {
    case RedisVerb::kIncrEx: return add_increx(call, bundle);
    case RedisVerb::kExpire: return add_expire(call, kEx, bundle);
    case RedisVerb::kPExpire: return add_expire(call, kPx, bundle);
    case RedisVerb::kExpireAt: return add_expire(call, kExAt, bundle);
    case RedisVerb::kPExpireAt: return add_expire(call, kPxAt, bundle);
    case RedisVerb::kSet: return add_set(call, bundle);
    case RedisVerb::kSetEx: return add_set_with_lifetime(call, kEx, bundle);
    case RedisVerb::kPSetEx: return add_set_with_lifetime(call, kPx, bundle);
    case RedisVerb::kSetNx: {
      Change change = deletion(name);
      change.conditions = Change::kIfAbsent;
      return add_value(call.arguments[2], change, Reply::kOneIfApplied, bundle);
    }
    case RedisVerb::kDel: return add_delete(call, bundle);
    case RedisVerb::kGetDel: bundle.add_get_and_delete(name); break;
    case RedisVerb::kMset: return add_mset(call, bundle);
    case RedisVerb::kType: bundle.add_change({.name = name}, Reply::kType); break;
    case RedisVerb::kPersist:
      bundle.add_change(
          {.name = name, .lifetime = Change::Lifetime::kRemove, .conditions = Change::kIfLifetime},
          Reply::kOneIfApplied);
      break;
    case RedisVerb::kTtl: bundle.add_change({.name = name}, Reply::kSecondsLeft); break;
    case RedisVerb::kPTtl: bundle.add_change({.name = name}, Reply::kMsLeft); break;
    default: CHECK(false, "'{}' has nothing to do with lifetimes", call.command.name);
  }
  return {};
}

}  // namespace tally
