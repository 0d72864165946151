#include "net/redis/sentinel_commands.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "net/redis/connections.h"
#include "net/redis/errors.h"
#include "net/redis/scan_command.h"

namespace tally {
namespace {

constexpr size_t kSubscriptionsMax = 64;
constexpr size_t kChannelBytesMax = 64;

enum class SentinelQuestion : uint8_t { kAddress, kMaster, kMasters, kReplicas, kSentinels };

std::optional<SentinelQuestion> find_sentinel_question(std::string_view word) {
  using enum SentinelQuestion;
  constexpr std::array<std::pair<std::string_view, SentinelQuestion>, 6> kQuestions{{
      {"get-master-addr-by-name", kAddress},
      {"master", kMaster},
      {"masters", kMasters},
      {"replicas", kReplicas},
      {"slaves", kReplicas},
      {"sentinels", kSentinels},
  }};
  for (const auto& [name, question] : kQuestions) {
    if (equals_ignoring_case(word, name)) return question;
  }
  return {};
}

// A member that has a Redis port.
struct SentinelInstance {
  uint64_t id = 0;
  HostAndPort address;
  bool is_up = true;
};

std::vector<SentinelInstance> other_instances(const RedisCall& call, const net::Status& status) {
  std::vector<SentinelInstance> all;
  if (call.parts.owner.redis_master().is_disputed) return all;
  for (const net::Status::Peer& peer : status.peers()) {
    const auto address = HostAndPort::parse(call.parts.owner.redis_address_of(NodeId(peer.id())));
    if (address) all.push_back({peer.id(), *address, peer.connected() && !peer.silent()});
  }
  return all;
}

// The master is no replica, because it would fail a client's check of its role.
std::vector<SentinelInstance> replica_instances(const RedisCall& call, const net::Status& status) {
  const RedisMaster& master = call.parts.owner.redis_master();
  std::vector<SentinelInstance> all = other_instances(call, status);
  const NodeId id = call.parts.config.node;
  const auto own = HostAndPort::parse(call.parts.owner.redis_address_of(id));
  const bool is_member = std::ranges::count(status.members(), id.value(), &net::Member::id) > 0;
  if (own && is_member && !master.is_disputed) all.push_back({id.value(), *own});
  std::erase_if(all, [&](const SentinelInstance& each) {
    return each.id == status.leader() || each.id == master.id.value();
  });
  std::ranges::sort(all, {}, &SentinelInstance::id);
  return all;
}

using SentinelFields = std::vector<std::pair<std::string_view, std::string>>;

void put_instance(const RedisCall& call, const std::string& name, const SentinelInstance& instance,
                  std::string_view role, const SentinelFields& more = {}) {
  SentinelFields fields{
      {"name", name},
      {"ip", instance.address.host},
      {"port", fmt::to_string(instance.address.port)},
      {"runid", fmt::format("{:040x}", instance.id)},
      {"flags", fmt::format("{}{}", role, instance.is_up ? "" : ",s_down,disconnected")}};
  fields.insert(fields.end(), more.begin(), more.end());
  put_map(call.out(), fields.size(), call.connection.resp3);
  for (const auto& [key, value] : fields) {
    put_bulk(call.out(), key);
    put_bulk(call.out(), value);
  }
}

void put_instances(const RedisCall& call, const std::vector<SentinelInstance>& all,
                   std::string_view role) {
  put_array(call.out(), all.size());
  for (const SentinelInstance& each : all) {
    put_instance(call, fmt::format("{}:{}", each.address.host, each.address.port), each, role);
  }
}

// Each of these replies makes the libraries that ask in this way go on to the next node. After a
// master with the flag s_down, node-redis would ask this one again.
void name_no_master(const RedisCall& call, SentinelQuestion question, std::string_view error) {
  if (question == SentinelQuestion::kMasters) return put_array(call.out(), 0);
  if (question != SentinelQuestion::kAddress) return call.fail(error);
  call.out() += call.connection.resp3 ? "_\r\n" : "*-1\r\n";
}

HostAndPort address_in(const std::string& text) {
  return HostAndPort::parse(text).value_or(HostAndPort());
}

void name_master(const RedisCall& call, SentinelQuestion question, const net::Status& status) {
  const RedisMaster& master = call.parts.owner.redis_master();
  if (!master.has_clients) call.parts.owner.on_master_named();
  const HostAndPort address = address_in(master.address);
  if (question == SentinelQuestion::kAddress) {
    put_array(call.out(), 2);
    put_bulk(call.out(), address.host);
    return put_bulk(call.out(), fmt::to_string(address.port));
  }
  if (question == SentinelQuestion::kMasters) put_array(call.out(), 1);
  put_instance(call, status.cluster(), {master.id.value(), address}, "master",
               {{"role-reported", "master"},
                {"config-epoch", fmt::to_string(status.term())},
                {"num-slaves", fmt::to_string(replica_instances(call, status).size())},
                {"num-other-sentinels", fmt::to_string(other_instances(call, status).size())}});
}

// The channels of Sentinel begin with '+' or '-'. The other forms are patterns that libraries use.
bool is_sentinel_channel(std::string_view name) {
  return name.size() <= kChannelBytesMax &&
         (name.starts_with('+') || name.starts_with('-') || name.starts_with("[-+]") ||
          name == "switch-master" || name == "*");
}

}  // namespace

bool asks_for_master(std::span<const std::string_view> arguments) {
  if (arguments.size() < 2 || !equals_ignoring_case(arguments[0], "sentinel")) return false;
  const std::optional<SentinelQuestion> question = find_sentinel_question(arguments[1]);
  return question && question != SentinelQuestion::kReplicas &&
         question != SentinelQuestion::kSentinels;
}

HostAndPort followed_address(const RedisParts& parts) {
  return address_in(parts.followed_address());
}

void answer_sentinel(const RedisCall& call, std::string_view read_error) {
  using enum SentinelQuestion;
  const std::optional<SentinelQuestion> question = find_sentinel_question(call.arguments[1]);
  if (!question) {
    return call.fail(fmt::format(
        "ERR unknown subcommand '{}'. The supported subcommands are GET-MASTER-ADDR-BY-NAME, "
        "MASTER, MASTERS, REPLICAS and SENTINELS.",
        truncated(call.arguments[1])));
  }
  if (call.arguments.size() != (question == kMasters ? 2u : 3u)) {
    return call.fail(
        fmt::format("ERR wrong number of arguments for 'sentinel|{}' command", call.arguments[1]));
  }
  net::Status status;
  call.parts.owner.on_status_request(status);
  if (question != kMasters && call.arguments[2] != status.cluster()) {
    return name_no_master(
        call, *question,
        fmt::format("ERR No such master with that name. Use the cluster's name, '{}'",
                    status.cluster()));
  }
  if (question == kSentinels) return put_instances(call, other_instances(call, status), "sentinel");
  if (question == kReplicas) return put_instances(call, replica_instances(call, status), "slave");
  if (call.parts.is_stopping()) return name_no_master(call, *question, kStopping);
  const RedisMaster& master = call.parts.owner.redis_master();
  if (read_error.empty() && master.id != kNoNode) return name_master(call, *question, status);
  // go-redis now ends its subscription, and asks the next node.
  call.connection.owner.expect_subscribers_to_move();
  if (!read_error.empty()) return name_no_master(call, *question, read_error);
  name_no_master(call, *question,
                 master.is_disputed
                     ? "ERR NOT_APPLIED this node names no master, because the Redis ports of the "
                       "members serve different groups. Give all nodes the same --redis-group"
                     : kNoLeader);
}

void answer_role(const RedisCall& call) {
  std::string& out = call.out();
  const auto offset = static_cast<int64_t>(call.parts.owner.redis_state().applied_index().value());
  if (call.parts.is_master()) {
    put_array(out, 3);
    put_bulk(out, "master");
    put_integer(out, offset);
    return put_array(out, 0);
  }
  net::Status status;
  call.parts.owner.on_status_request(status);
  const HostAndPort master = followed_address(call.parts);
  put_array(out, 5);
  put_bulk(out, "slave");
  put_bulk(out, master.host);
  put_integer(out, master.port);
  put_bulk(out, status.leader() == 0 ? "connect" : "connected");
  put_integer(out, offset);
}

void answer_subscription(const RedisCall& call) {
  RedisConnection& connection = call.connection;
  const bool subscribes = call.command.verb == RedisVerb::kSubscribe;
  std::vector<std::string> names(call.arguments.begin() + 1, call.arguments.end());
  RedisSubscriptions all =
      connection.subscriptions ? *connection.subscriptions : RedisSubscriptions();
  if (subscribes && (!std::ranges::all_of(names, is_sentinel_channel) ||
                     all.count() + names.size() > kSubscriptionsMax)) {
    return call.fail(fmt::format(
        "ERR {} is not supported, except for up to {} channels of Sentinel, such as +switch-master",
        call.arguments[0], kSubscriptionsMax));
  }
  auto& own = call.command.name.starts_with('p') ? all.patterns : all.channels;
  const auto confirm = [&](const std::string* name) {
    call.out() += connection.resp3 ? ">3\r\n" : "*3\r\n";
    put_bulk(call.out(), call.command.name);
    name != nullptr ? put_bulk(call.out(), *name) : put_null(call.out(), connection.resp3);
    put_integer(call.out(), static_cast<int64_t>(all.count()));
  };
  if (names.empty()) names.assign(own.begin(), own.end());
  if (names.empty()) confirm(nullptr);
  for (const std::string& name : names) {
    if (subscribes) {
      own.insert(name);
    } else {
      own.erase(name);
    }
    confirm(&name);
  }
  connection.subscriptions =
      all.count() == 0 ? nullptr : std::make_unique<RedisSubscriptions>(std::move(all));
  if (!subscribes) return;
  connection.owner.add_subscriber(connection);
  call.parts.owner.on_subscribed();
}

void SentinelEvents::move_fence() {
  const RedisMaster& master = parts_.owner.redis_master();
  const bool has_successor = master.last_id != parts_.config.node;
  // The fence stays if this node is named again, because dropped connections may hold commands.
  if (parts_.now >= fenced_until_) parts_.fence_id = 0;
  if (master.id == parts_.config.node) {
    parts_.awaits_successor = false;
    if (master.has_lost_subscribers) connections_.orphan_all();
    was_last_master_ = master.has_subscribers || connections_.has_orphans();
  } else if (was_last_master_ && (master.has_leader || has_successor) &&
             (parts_.awaits_successor || !parts_.is_stopping())) {
    parts_.awaits_successor = was_last_master_ = !has_successor;
    if (!has_successor) return;
    parts_.fence_id = connections_.next_id();
    fenced_until_ = parts_.now + kConnectTime;
    parts_.orphan_fence_id = parts_.orphan_id;
  }
}

bool SentinelEvents::serves_orphans() const {
  return was_last_master_ && connections_.has_orphans();
}

bool SentinelEvents::is_draining() const {
  if (parts_.is_stopping()) return !connections_.has_answered();
  return was_last_master_ && is_down_ && (!parts_.awaits_successor || !connections_.has_answered());
}

void SentinelEvents::publish() {
  if (parts_.is_master()) parts_.named_until = parts_.now + kConnectTime;
  move_fence();
  const RedisMaster& master = parts_.owner.redis_master();
  if (master.id == kNoNode ? is_down_ : !is_down_ && master.address == address_) return;
  net::Status status;
  parts_.owner.on_status_request(status);
  const HostAndPort from = address_in(address_.empty() ? master.address : address_);
  const std::string old = fmt::format("{} {} {}", status.cluster(), from.host, from.port);
  is_down_ = master.id == kNoNode;
  if (is_down_) return publish("+sdown", "master " + old);
  if (master.address == address_) return publish("-sdown", "master " + old);
  const HostAndPort to = address_in(master.address);
  publish("+switch-master", fmt::format("{} {} {}", old, to.host, to.port));
  // node-redis listens for this event. Its pattern for the one above lacks the '+'.
  if (!std::exchange(address_, master.address).empty()) {
    publish("+slave", fmt::format("slave {0}:{1} {0} {1} @ {2} {3} {4}", from.host, from.port,
                                  status.cluster(), to.host, to.port));
  }
}

void SentinelEvents::publish(std::string_view channel, const std::string& text) {
  connections_.publish([&](RedisConnection& connection) {
    const auto put = [&](std::initializer_list<std::string_view> words) {
      connection.out += fmt::format("{}{}\r\n", connection.resp3 ? '>' : '*', words.size());
      for (const std::string_view word : words) put_bulk(connection.out, word);
    };
    if (connection.subscriptions->channels.contains(channel)) put({"message", channel, text});
    for (const std::string& pattern : connection.subscriptions->patterns) {
      if (matches_glob(pattern, channel)) put({"pmessage", pattern, channel, text});
    }
  });
}

}  // namespace tally
