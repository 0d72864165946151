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

namespace tally {
namespace {

// A client checks the role within this time after it was given the address.
constexpr Duration kRoleCheckTime = std::chrono::seconds(10);
// Beyond this many addresses, a node forgets some.
constexpr size_t kSentinelClientsMax = 100'000;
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
  for (const net::Status::Peer& peer : status.peers()) {
    const auto address = HostAndPort::parse(call.parts.owner.redis_address_of(NodeId(peer.id())));
    if (address) all.push_back({peer.id(), *address, peer.connected() && !peer.silent()});
  }
  return all;
}

// The leader is no replica, because it would fail a client's check of its role.
std::vector<SentinelInstance> replica_instances(const RedisCall& call, const net::Status& status) {
  std::vector<SentinelInstance> all = other_instances(call, status);
  std::erase_if(all, [&](const SentinelInstance& each) { return each.id == status.leader(); });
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

void name_this_node(const RedisCall& call, SentinelQuestion question, const net::Status& status) {
  auto& clients = call.parts.sentinel_clients;
  if (clients.size() >= kSentinelClientsMax) clients.erase(clients.begin());
  clients[call.connection.origin()] = call.parts.now;
  const NodeId id = call.parts.config.node;
  const HostAndPort address =
      HostAndPort::parse(call.parts.owner.redis_address_of(id)).value_or(HostAndPort());
  if (question == SentinelQuestion::kAddress) {
    put_array(call.out(), 2);
    put_bulk(call.out(), address.host);
    return put_bulk(call.out(), fmt::to_string(address.port));
  }
  if (question == SentinelQuestion::kMasters) put_array(call.out(), 1);
  put_instance(call, status.cluster(), {id.value(), address}, "master",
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

bool is_master_for(const RedisCall& call) {
  if (call.parts.owner.redis_is_leader()) return true;
  const auto named = call.parts.sentinel_clients.find(call.connection.origin());
  return call.parts.config.forward && named != call.parts.sentinel_clients.end() &&
         call.parts.now - named->second < kRoleCheckTime;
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
  if (!read_error.empty()) return name_no_master(call, *question, read_error);
  if (!call.redirect_error().empty()) {
    return name_no_master(call, *question,
                          "TRYAGAIN NOT_APPLIED with --redis-redirect, only the leader names a "
                          "master; ask another node");
  }
  name_this_node(call, *question, status);
}

void answer_role(const RedisCall& call) {
  std::string& out = call.out();
  const auto offset = static_cast<int64_t>(call.parts.owner.redis_state().applied_index().value());
  if (is_master_for(call)) {
    put_array(out, 3);
    put_bulk(out, "master");
    put_integer(out, offset);
    return put_array(out, 0);
  }
  net::Status status;
  call.parts.owner.on_status_request(status);
  const HostAndPort leader =
      HostAndPort::parse(call.parts.owner.redis_leader_address()).value_or(HostAndPort());
  put_array(out, 5);
  put_bulk(out, "slave");
  put_bulk(out, leader.host);
  put_integer(out, leader.port);
  put_bulk(out, status.leader() == 0 ? "connect" : "connected");
  put_integer(out, offset);
}

// Nothing is ever published, because the master that this node names never changes.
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
  if (subscribes) connection.owner.add_subscriber(connection);
}

}  // namespace tally
