#include "net/server/served_ports.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "core/text.h"

namespace tally {
namespace {

// `groups` has an element for each member with such a port, which is empty if the member has not
// told its group. Returns the group that all others name, or else that of a majority, or nullopt.
std::optional<std::string> agreed_group(const std::vector<std::string>& groups) {
  const auto unknown_count = std::ranges::count(groups, "");
  for (const std::string& group : groups) {
    const auto count = std::ranges::count(groups, group);
    const bool wins = count + unknown_count == std::ssize(groups) || 2 * count > std::ssize(groups);
    if (wins && (!group.empty() || count == std::ssize(groups))) return group;
  }
  return groups.empty() ? std::optional<std::string>("") : std::nullopt;
}

}  // namespace

ServedPorts::ServedPorts(const ServerOptions& options, std::string group)
    : group_(std::move(group)) {
  const bool has_choice = !options.groups.empty();
  if (!options.redis_listen.empty())
    own_.set_redis_group(has_choice ? options.redis_group : group_);
  if (!options.http_listen.empty()) own_.set_http_group(has_choice ? options.http_group : group_);
}

bool ServedPorts::on_progress(NodeId peer, const net::LogProgress& progress) {
  master_.has_clients |= progress.ports().has_sentinel_clients();
  const auto old = reports_.extract(peer);
  if (progress.has_ports()) reports_.emplace(peer, progress.ports());
  has_new_report_ |= old.empty()
                         ? progress.has_ports()
                         : old.mapped().SerializeAsString() != progress.ports().SerializeAsString();
  return has_new_report_;
}

void ServedPorts::count_groups(const Raft& raft) {
  members_index_ = raft.members_index();
  problem_.clear();
  for (const bool is_redis : {false, true}) {
    const auto group_in = [&](const net::Ports& ports) {
      return is_redis ? ports.redis_group() : ports.http_group();
    };
    std::vector<std::string> groups;
    for (const Member& member : raft.members().list()) {
      const auto report = reports_.find(member.id);
      const bool is_own = member.id == raft.id();
      if (!is_own && report == reports_.end()) {
        groups.emplace_back();
      } else if (std::string group = group_in(is_own ? own_ : report->second); !group.empty()) {
        groups.push_back(std::move(group));
      }
    }
    const std::optional<std::string> agreed = agreed_group(groups);
    const bool is_outvoted = agreed && !agreed->empty() && *agreed != group_;
    if (is_redis) master_.is_disputed = !agreed || is_outvoted;
    if (!is_outvoted || group_in(own_) != group_) continue;
    problem_ = fmt::format(
        "the {} port serves the group '{}' on this node, but '{}' on the others. Give all nodes "
        "the same {}",
        is_redis ? "Redis" : "HTTP", group_, printable(*agreed),
        is_redis ? "--redis-group" : "--http-group");
  }
}

// Clients drop their connections when the master changes, and repeat what had no answer. So the
// master changes only if it must, and one that stops has no successor until it has answered.
NodeId ServedPorts::choose(const Raft& raft, const PeerLinks& links) const {
  const auto state = [&](NodeId node) {
    if (links.redis_address(node).empty()) return net::Ports::CLOSED;
    if (node == raft.id()) return own_.state();
    if (!links.is_accepted_by(node)) return net::Ports::CLOSED;
    const auto report = reports_.find(node);
    return report == reports_.end() ? net::Ports::OPEN : report->second.state();
  };
  if (last_master_ != raft.leader() && state(last_master_) == net::Ports::DRAINING) return kNoNode;
  if (!links.redis_address(raft.leader()).empty()) {
    return state(raft.leader()) == net::Ports::OPEN ? raft.leader() : kNoNode;
  }
  NodeId chosen;
  for (const Member& member : raft.members().list()) {
    if (state(member.id) != net::Ports::OPEN) continue;
    const bool is_silent = std::ranges::any_of(raft.followers(), [&](const Raft::Follower& each) {
      return each.id == member.id && each.is_silent;
    });
    if (!is_silent && (chosen == kNoNode || member.id == last_master_)) chosen = member.id;
  }
  return chosen;
}

bool ServedPorts::step(const Raft& raft, const PeerLinks& links, net::Ports::State state) {
  if (std::exchange(has_new_report_, false) || members_index_ != raft.members_index()) {
    count_groups(raft);
  }
  const bool has_new_state =
      own_.state() != state || own_.has_sentinel_clients() != master_.has_clients;
  own_.set_state(state);
  own_.set_has_sentinel_clients(master_.has_clients);
  const auto told = reports_.find(raft.leader());
  if (master_.is_disputed || raft.leader() == kNoNode) {
    master_.id = kNoNode;
    master_.address.clear();
  } else if (told != reports_.end()) {
    master_.id = NodeId(told->second.master());
    master_.address = told->second.master_address();
  } else {
    master_.id = choose(raft, links);
    master_.address = links.redis_address(master_.id);
  }
  if (master_.id != kNoNode) last_master_ = master_.id;
  static const RedisMaster kNone;
  const RedisMaster& chosen = raft.is_leader() ? master_ : kNone;
  if (own_.master() == chosen.id.value() && own_.master_address() == chosen.address) {
    return has_new_state;
  }
  own_.set_master(chosen.id.value());
  own_.set_master_address(chosen.address);
  return true;
}

}  // namespace tally
