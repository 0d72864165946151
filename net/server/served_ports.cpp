#include "net/server/served_ports.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "core/text.h"

namespace tally {
namespace {

constexpr Duration kMovingTime = std::chrono::seconds(1);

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

std::string address_problem(const Raft& raft, const PeerLinks& links, const AddressProbe* probe) {
  if (probe == nullptr || probe->leads_here()) return {};
  const std::string_view address = links.redis_address(raft.id());
  for (const Member& member : raft.members().list()) {
    if (member.id == raft.id() || links.redis_address(member.id) != address) continue;
    return fmt::format(
        "node {} advertises the same Redis address as node {}, {}. Give each node its own "
        "--redis-advertise",
        raft.id().value(), member.id.value(), address);
  }
  if (!probe->is_dead() && !probe->leads_elsewhere()) return {};
  return fmt::format("the Redis address of node {}, {} (--redis-advertise), {}", raft.id().value(),
                     address, probe->is_dead() ? "no longer answers" : "leads to another node");
}

}  // namespace

ServedPorts::ServedPorts(const ServerOptions& options, std::string group)
    : group_(std::move(group)),
      reading_time_(
          std::min<Duration>(options.election_timeout_min / 5, std::chrono::milliseconds(100))) {
  const bool has_choice = !options.groups.empty();
  if (!options.redis_listen.empty())
    own_.set_redis_group(has_choice ? options.redis_group : group_);
  if (!options.http_listen.empty()) own_.set_http_group(has_choice ? options.http_group : group_);
}

bool ServedPorts::on_progress(Time now, NodeId peer, const net::LogProgress& progress) {
  master_.has_clients |= progress.ports().has_sentinel_clients();
  subscribed_peers_.erase(peer);
  if (progress.ports().has_subscribers() && progress.ports().state() == net::Ports::CLOSED) {
    subscribers_move_until_ = now + kConnectTime;
  } else if (progress.ports().has_subscribers()) {
    subscribed_peers_.insert(peer);
  }
  const auto old = reports_.extract(peer);
  // Clients may follow this master, even if the peer no longer leads at the next step.
  const NodeId named(progress.ports().master());
  if (master_.id == kNoNode && named != kNoNode &&
      (old.empty() || old.mapped().master() != named.value()))
    master_.last_id = named;
  if (progress.has_ports()) reports_.emplace(peer, progress.ports());
  has_new_report_ |= old.empty()
                         ? progress.has_ports()
                         : old.mapped().SerializeAsString() != progress.ports().SerializeAsString();
  return has_new_report_;
}

bool ServedPorts::must_move_master(Time now, const Raft& raft, const net::MembersCommand& command) {
  if (!raft.is_leader() || !master_.has_subscribers) return false;
  for (const auto& [node, report] : reports_) {
    const bool may_hold_commands =
        node == master_.last_id || report.state() == net::Ports::DRAINING;
    if (!may_hold_commands || raft.members().find(node) == nullptr ||
        std::ranges::count(command.to(), node.value(), &net::Member::id) > 0)
      continue;
    if (std::exchange(leaving_, node) != node) leaving_since_ = now;
    return now < leaving_since_ + kMovingTime;
  }
  return false;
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
// master changes only if it must, and has no successor until it has answered.
NodeId ServedPorts::choose(const Raft& raft, const PeerLinks& links) const {
  const auto report_of = [&](NodeId node) -> const net::Ports& {
    if (node == raft.id()) return own_;
    return reports_.contains(node) ? reports_.at(node) : net::Ports::default_instance();
  };
  const auto state = [&](NodeId node) {
    const auto is_silent = [&](const Raft::Follower& each) {
      return each.id == node && each.is_silent;
    };
    const bool is_there = node == raft.id() || (links.is_accepted_by(node) &&
                                                std::ranges::none_of(raft.followers(), is_silent));
    return is_there && !links.redis_address(node).empty() ? report_of(node).state()
                                                          : net::Ports::CLOSED;
  };
  const auto drains = [&](NodeId node) { return state(node) == net::Ports::DRAINING; };
  if (drains(master_.last_id)) return kNoNode;
  // A node that has just started, or was a candidate, may have missed the last master.
  for (const auto& report : reports_) {
    if (master_.id == kNoNode && drains(report.first)) return kNoNode;
  }
  if (!links.redis_address(raft.leader()).empty() &&
      report_of(raft.leader()).address_problem().empty()) {
    return state(raft.leader()) == net::Ports::OPEN ? raft.leader() : kNoNode;
  }
  // If all addresses have a problem, the probes may be wrong, and any master is better than none.
  const auto rank = [&](NodeId node) {
    return std::tuple(report_of(node).address_problem().empty(), node == master_.last_id,
                      node == raft.leader());
  };
  NodeId chosen;
  for (const Member& member : raft.members().list()) {
    if (state(member.id) != net::Ports::OPEN || member.id == leaving_) continue;
    if (chosen == kNoNode || rank(member.id) > rank(chosen)) chosen = member.id;
  }
  return chosen;
}

bool ServedPorts::step(Time now, const Raft& raft, const PeerLinks& links, net::Ports::State state,
                       const RedisServer* redis) {
  const AddressProbe* probe = redis != nullptr ? redis->probe() : nullptr;
  const bool has_own_subscribers = redis != nullptr && redis->has_subscribers();
  // The next leader must wait for the last answers to orphans, as for those to subscribers.
  const bool has_subscribers = has_own_subscribers || (redis != nullptr && redis->serves_orphans());
  const auto is_gone = [&](NodeId peer) { return !links.is_accepted_by(peer); };
  if (std::erase_if(subscribed_peers_, is_gone) > 0) subscribers_move_until_ = now + kConnectTime;
  master_.has_lost_subscribers = now < subscribers_move_until_;
  master_.has_subscribers =
      has_own_subscribers || !subscribed_peers_.empty() || master_.has_lost_subscribers;
  if (std::exchange(has_new_report_, false) || members_index_ != raft.members_index()) {
    count_groups(raft);
  }
  const std::string problem = address_problem(raft, links, probe);
  const bool has_new_state = own_.address_problem() != problem ||
                             own_.has_subscribers() != has_subscribers || own_.state() != state ||
                             own_.has_sentinel_clients() != master_.has_clients;
  own_.set_is_unreached(probe != nullptr && probe->has_never_connected());
  own_.set_state(state);
  own_.set_has_sentinel_clients(master_.has_clients);
  own_.set_has_subscribers(has_subscribers);
  if (has_new_state) own_.set_address_problem(problem);
  if (now >= leaving_since_ + 3 * kMovingTime) leaving_ = kNoNode;
  master_.has_leader = raft.leader() != kNoNode;
  const Time names_at = std::min(std::exchange(names_at_, kNever), now + reading_time_);
  const auto told = reports_.find(raft.leader());
  if (master_.is_disputed || raft.leader() == kNoNode) {
    master_.id = kNoNode;
    master_.address.clear();
  } else if (told != reports_.end()) {
    master_.id = NodeId(told->second.master());
    master_.address = told->second.master_address();
  } else {
    // One that is named again waits too: there may have been another, or its own DRAINING is late.
    const NodeId before = std::exchange(master_.id, choose(raft, links));
    // The next leader would not hear of a master that is named during the handover.
    const bool hands_over = raft.is_leader() && !raft.takes_proposals();
    if (master_.id != kNoNode && master_.id != before && master_.has_subscribers &&
        (hands_over || now < names_at)) {
      master_.id = kNoNode;
      if (!hands_over) names_at_ = names_at;
    }
    master_.address = links.redis_address(master_.id);
  }
  if (master_.id != kNoNode) master_.last_id = master_.id;
  static const RedisMaster kNone;
  const RedisMaster& chosen = raft.is_leader() ? master_ : kNone;
  if (own_.master() == chosen.id.value() && own_.master_address() == chosen.address) {
    return has_new_state;
  }
  own_.set_master(chosen.id.value());
  own_.set_master_address(chosen.address);
  return true;
}

std::string ServedPorts::take_warning() {
  std::string_view text = problem_.empty() ? own_.address_problem() : problem_;
  if (text.empty() && own_.is_unreached())
    text =
        "this node has never reached its --redis-advertise. Unless a NAT explains that, clients "
        "cannot either";
  return text == warned_ ? "" : warned_ = text;
}

}  // namespace tally
