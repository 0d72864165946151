#include "sim/server/hosts/other_groups.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "sim/server/hosts/server_host.h"
#include "sim/world/excuses.h"

namespace tally::sim {
namespace {

// The nodes of one group that run now.
class RunningGroup {
 public:
  RunningGroup(const RaftHosts& hosts, size_t group)
      : group_(group), leader_(leader_in(hosts, group)) {
    for (const auto& each : hosts) {
      const auto& host = static_cast<const ServerHost&>(*each);
      if (host.state() == Host::State::kUp && host.node_in(group) != nullptr)
        hosts_.push_back(&host);
    }
  }

  std::string lag() const {
    if (leader_ == nullptr) return "no node leads";
    if (leader_->raft().is_changing_members()) return "a change of the members is unfinished";
    for (const ServerHost* host : hosts_) {
      if (!is_in(host, leader_->raft().members()) || follows(host)) continue;
      return fmt::format("n{} {}", host->id().value(),
                         raft_of(host).is_repairing() ? "is still under repair"
                                                      : "has applied no entry of the leader");
    }
    return {};
  }

  std::string_view excuse() const {
    if (std::ranges::none_of(hosts_, [&](const auto* host) { return can_win(host); })) {
      return excuse::kNoElectableLeader;
    }
    const Members& members = raft_of(std::ranges::max(hosts_, {}, [&](const auto* host) {
                               return raft_of(host).members_index();
                             })).members();
    size_t helper_count = 0;
    bool has_lost_vote = false;
    for (const ServerHost* host : hosts_) {
      if (!is_in(host, members)) continue;
      if (is_stranded(host, members)) return excuse::kStrandedNode;
      has_lost_vote = has_lost_vote || raft_of(host).votes_lost();
      helper_count += members.is_voter(host->id()) && !raft_of(host).is_repairing() ? 1 : 0;
    }
    return has_lost_vote && helper_count + 1 < members.voter_count() ? excuse::kForgottenVoteWaits
                                                                     : "";
  }

 private:
  const Raft& raft_of(const ServerHost* host) const { return host->node_in(group_)->raft(); }
  bool is_in(const ServerHost* host, const Members& members) const {
    return host->find_in_group(group_, members) != nullptr;
  }

  bool follows(const ServerHost* host) const {
    const Raft& raft = raft_of(host);
    const LogIndex applied = host->node_in(group_)->state().applied_index();
    return raft.leader() == leader_->raft().id() && !raft.is_repairing() &&
           applied >= raft.log().base_index() &&
           raft.log().term_at(applied) == leader_->raft().term();
  }

  bool can_win(const ServerHost* candidate) const {
    const auto end_of = [](const Raft& raft) {
      return std::pair(raft.log().last_term(), raft.log().last_index());
    };
    const Raft& raft = raft_of(candidate);
    if (raft.is_repairing() || raft.members().list().empty()) return false;
    std::vector<NodeId> voters;
    for (const ServerHost* host : hosts_) {
      const bool agrees = raft_of(host).is_repairing() ? raft.members().is_one_of_two(raft.id())
                                                       : end_of(raft) >= end_of(raft_of(host));
      if (agrees && is_in(host, raft.members())) voters.push_back(host->id());
    }
    return raft.members().has_quorum(voters);
  }

  // Returns true if the node knows other members, and none of them runs and is among `members`.
  bool is_stranded(const ServerHost* host, const Members& members) const {
    const Members& known = raft_of(host).members();
    const auto can_tell = [&](const ServerHost* other) {
      return other != host && is_in(other, known) && is_in(other, members);
    };
    return !known.list().empty() && known != members && std::ranges::none_of(hosts_, can_tell);
  }

  const size_t group_;
  const Node* const leader_;
  std::vector<const ServerHost*> hosts_;
};

}  // namespace

std::string other_groups_lag(const RaftHosts& hosts, size_t group_count) {
  for (size_t group = 1; group < group_count; ++group) {
    const std::string lag = RunningGroup(hosts, group).lag();
    if (!lag.empty()) return fmt::format(". In group {}, {}", group + 1, lag);
  }
  return {};
}

std::string_view other_groups_excuse(const RaftHosts& hosts, size_t group_count) {
  std::string_view excuse;
  for (size_t group = 1; group < group_count; ++group) {
    const RunningGroup running(hosts, group);
    if (running.lag().empty()) continue;
    excuse = running.excuse();
    if (excuse.empty()) break;
  }
  return excuse;
}

}  // namespace tally::sim
