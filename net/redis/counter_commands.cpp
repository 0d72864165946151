#include "net/redis/counter_commands.h"

#include <algorithm>
#include <limits>

#include "core/check.h"
#include "net/redis/errors.h"
#include "net/redis/lifetime_commands.h"
#include "net/redis/scan_command.h"

namespace tally {
namespace {

using Names = std::span<const std::string_view>;

Names names_in(const RedisCall& call) {
  if (call.command.last_key == 0) return {};
  return call.arguments.subspan(1, call.command.last_key == 1 ? 1 : call.arguments.size() - 1);
}

std::string names_error(const RedisCall& call) {
  const Names names = names_in(call);
  for (size_t i = 0; i < names.size(); i += call.command.key_step()) {
    const std::string error = counter_name_error(names[i]);
    if (!error.empty()) return "ERR " + error;
  }
  return {};
}

void put_value(const RedisCall& call, std::string_view name) {
  const std::optional<Counters::Found> found = call.parts.counters().look_up(name);
  if (!found) return put_null(call.out(), call.connection.resp3);
  put_bulk_integer(call.out(), found->value);
}

void put_time_left(const RedisCall& call, std::string_view name, uint64_t unit_ms) {
  const std::optional<Counters::Found> found =
      call.parts.counters().look_up(name, call.parts.owner.redis_log_time());
  put_lifetime(call.out(), found.has_value(), found ? found->left_ms : std::nullopt, unit_ms);
}

}  // namespace

bool fits_into_log_entry(const RedisCommand& command) {
  const bool uses_counters =
      command.kind == RedisCommandKind::kIncrement || command.kind == RedisCommandKind::kRead;
  return uses_counters && command.last_key != 0;
}

std::string add_counter_command(const RedisCall& call, RedisBundle& bundle) {
  const Names names = names_in(call);
  std::string error = names_error(call);
  if (!error.empty()) return error;
  const RedisVerb verb = call.command.verb;
  switch (verb) {
    case RedisVerb::kGet: bundle.add_get(names[0]); return {};
    case RedisVerb::kMget: bundle.add_mget(names); return {};
    case RedisVerb::kExists: bundle.add_exists(names); return {};
    case RedisVerb::kIncr:
    case RedisVerb::kIncrBy:
    case RedisVerb::kDecr:
    case RedisVerb::kDecrBy: break;
    default: return add_lifetime_command(call, bundle);
  }
  int64_t delta = 1;
  if (call.command.arity == 3 && !parse_integer(call.arguments[2], delta)) {
    return std::string(kNotAnInteger);
  }
  if (verb == RedisVerb::kDecr || verb == RedisVerb::kDecrBy) {
    if (delta == std::numeric_limits<int64_t>::min()) return "ERR decrement would overflow";
    delta = -delta;
  }
  bundle.add_increment({.name = names[0], .delta = delta});
  return {};
}

RedisRefusal argument_refusal(const RedisCall& call) {
  return names_error(call).empty() ? RedisRefusal::kArgument : RedisRefusal::kName;
}

void answer_read(const RedisCall& call) {
  const Counters& counters = call.parts.counters();
  const Names names = names_in(call);
  const std::string error = names_error(call);
  if (!error.empty()) return call.fail(error);
  const auto exists = [&](std::string_view name) { return counters.look_up(name).has_value(); };
  switch (call.command.verb) {
    case RedisVerb::kGet: return put_value(call, names[0]);
    case RedisVerb::kMget:
      put_array(call.out(), names.size());
      for (const std::string_view name : names) put_value(call, name);
      return;
    case RedisVerb::kExists:
      return put_integer(call.out(), std::count_if(names.begin(), names.end(), exists));
    case RedisVerb::kTtl: return put_time_left(call, names[0], 1000);
    case RedisVerb::kPTtl: return put_time_left(call, names[0], 1);
    case RedisVerb::kType: return put_simple(call.out(), exists(names[0]) ? "string" : "none");
    case RedisVerb::kScan: return answer_scan(call);
    case RedisVerb::kDbSize:
      return put_integer(call.out(), static_cast<int64_t>(counters.counter_count()));
    default: CHECK(false, "'{}' is not a read", call.command.name);
  }
}

}  // namespace tally
