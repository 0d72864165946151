#include "net/redis/call.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/text.h"
#include "net/redis/errors.h"

namespace tally {

void put_failure(RedisParts& parts, RedisConnection& connection, std::string_view text) {
  ++parts.counts.errors;
  if (connection.transaction != nullptr) connection.transaction->failed = true;
  put_error(connection.out, text);
}

void record_refusal(RedisParts& parts, RedisConnection& connection, RedisRefusal why,
                    std::string_view text, size_t count) {
  constexpr Duration kWarningInterval = std::chrono::minutes(1);
  if (why == RedisRefusal::kMoved || why == RedisRefusal::kLeaderless)
    send_elsewhere(parts, connection);
  const auto index = static_cast<size_t>(why);
  parts.counts.refused[index] += count;
  if (count == 0 || why == RedisRefusal::kMoved || parts.now < parts.warn_at[index]) return;
  parts.warn_at[index] = parts.now + kWarningInterval;
  parts.owner.on_redis_warning(fmt::format(
      "refused a command of a Redis client, whose library may hide this reason={} total={} "
      "address={} error={}",
      kRedisRefusalNames[index], parts.counts.refused[index], connection.remote_address().text(),
      json_string(text)));
}

void send_elsewhere(RedisParts& parts, RedisConnection& connection) {
  const bool may_use_sentinel = connection.came_to_master && parts.owner.redis_master().has_clients;
  if (!may_use_sentinel || parts.is_master()) return;
  connection.is_sent_elsewhere = true;
  connection.must_linger = true;
}

Permission permission_of(const RedisConnection& connection) {
  const TlsIdentity* identity = connection.has_tls() ? connection.identity() : nullptr;
  const Permission permission = connection.user->permission;
  return identity == nullptr ? permission : std::min(permission, identity->permission);
}

RedisStep RedisCall::refuse(std::string_view text) const {
  if (connection.is_busy()) return RedisStep::kWait;
  fail(text);
  return RedisStep::kDone;
}

RedisStep RedisCall::refuse_and_log(std::string_view text) const {
  if (connection.is_busy()) return RedisStep::kWait;
  parts.owner.on_redis_event(fmt::format("redis command refused address={} error={}",
                                         connection.remote_address().text(), json_string(text)));
  return refuse(text);
}

void RedisCall::record(RedisRefusal why, std::string_view text) const {
  const bool writes = command.is_increment() || command.verb == RedisVerb::kExec;
  if (writes && !connection.is_busy()) record_refusal(parts, connection, why, text);
}

RedisStep RedisCall::refuse(RedisRefusal why, std::string_view text) const {
  record(why, text);
  return refuse(text);
}

RedisStep RedisCall::refuse_admission(std::string_view text) const {
  return refuse(redirect_error().empty() ? RedisRefusal::kBusy : RedisRefusal::kMoved, text);
}

void RedisCall::count() const {
  if (connection.returned_count == 0) ++parts.counts.commands.at(static_cast<size_t>(command.kind));
}

std::string RedisCall::redirect_error() const {
  if (parts.config.forward || parts.is_master()) return {};
  const std::optional<HostAndPort> leader = HostAndPort::parse(parts.followed_address());
  if (!leader) return std::string(kNoLeader);
  // Redis clients split the address at its last colon, and expect no brackets around IPv6.
  return fmt::format("MOVED {} {}:{}", key_slot(arguments.size() > 1 ? arguments[1] : ""),
                     leader->host, leader->port);
}

std::string RedisCall::admission_error() const {
  if (parts.is_too_late_to_begin()) return std::string(kStopping);
  std::string error = redirect_error();
  if (!error.empty() || parts.in_flight_count < parts.config.limits.waiting_count_max) return error;
  ++parts.counts.shed;
  return std::string(kTooManyInFlight);
}

}  // namespace tally
