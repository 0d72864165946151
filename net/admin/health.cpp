#include "net/admin/health.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>

#include "core/json.h"
#include "core/raft/members.h"
#include "core/text.h"
#include "net/admin/admin.h"
#include "net/admin/mixed_clusters.h"
#include "net/identity/refusal_text.h"

namespace tally::tools {
namespace {

// Returns the leaders that can still commit. A deposed leader may not know yet that it is one, but
// its voters do.
std::vector<uint64_t> working_leaders(const std::vector<NodeAnswer>& answers) {
  std::vector<uint64_t> leaders;
  for (const NodeAnswer& answer : answers) {
    const net::Status& leader = answer.message.status();
    if (leader.role() != "leader" || leader.lacks_quorum()) continue;
    const auto is_loyal = [&](const net::Member& member) {
      const auto own = std::ranges::find(answers, NodeId(member.id()), &NodeAnswer::id);
      return member.votes() &&
             (own == answers.end() || own->message.status().term() <= leader.term());
    };
    if (2 * std::ranges::count_if(leader.members(), is_loyal) >
        std::ranges::count_if(leader.members(), &net::Member::votes)) {
      leaders.push_back(leader.id());
    }
  }
  return leaders;
}

bool answers_leader(uint64_t id, const net::Status& leader) {
  return id == leader.id() || std::ranges::any_of(leader.peers(), [&](const auto& peer) {
           return peer.id() == id && peer.connected() && !peer.silent();
         });
}

// Returns true if `leader` has a majority only with voters that doubt it.
bool lacks_trust(const net::Status& leader, const std::vector<NodeAnswer>& answers) {
  size_t voter_count = 0;
  size_t trusting_count = 0;
  bool is_doubted = false;
  for (const net::Member& member : leader.members()) {
    if (!member.votes()) continue;
    ++voter_count;
    const auto answer = std::ranges::find(answers, NodeId(member.id()), &NodeAnswer::id);
    const bool doubts = answer != answers.end() && answer->message.status().doubts_leader();
    is_doubted |= doubts;
    if (!doubts && answers_leader(member.id(), leader)) ++trusting_count;
  }
  return is_doubted && trusting_count < majority_of(voter_count);
}

std::string different_states_text(const std::vector<NodeAnswer>& answers) {
  std::map<std::pair<uint64_t, uint64_t>, uint64_t> indexes;  // by pair of nodes
  std::vector<uint64_t> outvoted;
  for (const NodeAnswer& answer : answers) {
    const net::Status& status = answer.message.status();
    if (status.outvoted()) outvoted.push_back(status.id());
    for (const net::Status::Peer& peer : status.peers()) {
      if (peer.differs_at() == 0) continue;
      const std::pair nodes(std::min(status.id(), peer.id()), std::max(status.id(), peer.id()));
      uint64_t& index = indexes.try_emplace(nodes, peer.differs_at()).first->second;
      index = std::min(index, peer.differs_at());
    }
  }
  if (indexes.empty() && outvoted.empty()) return {};
  std::vector<std::string> pairs;
  for (const auto& [nodes, index] : indexes)
    pairs.push_back(
        fmt::format("nodes {} and {} after entry {}", nodes.first, nodes.second, index));
  return fmt::format(
      "the states of the nodes differ{}{}. {}See \"When the states of nodes differ\" in "
      "docs/counter/troubleshooting.md",
      pairs.empty() ? "" : ": ", fmt::join(pairs, ", "),
      outvoted.empty() ? ""
                       : fmt::format("A majority outvotes {}, which can neither lead nor answer "
                                     "from that state. ",
                                     nodes_text(outvoted)));
}

GroupHealth judge_group(const ClusterFlags& flags, const Cluster& group,
                        const std::vector<NodeAnswer>& answers) {
  const auto result = [&](int exit, const std::string& problem) {
    return GroupHealth{group.group, group.identity()->value(),    exit,
                       problem,     disputed_ports_text(answers), different_states_text(answers)};
  };
  if (const std::string mixed = mixed_clusters_text(answers); !mixed.empty()) {
    return result(kExitViolation, mixed.substr(0, mixed.size() - 1));
  }
  // The answers are not of one moment, so a handover between them can look like two leaders.
  const std::vector<uint64_t> leaders = working_leaders(answers);
  if (leaders.size() > 1 && working_leaders(ask_status(group, status_timeout(flags))) == leaders) {
    return result(
        kExitViolation,
        fmt::format("{} lead at the same time, so the group has split. Stop the nodes that run on "
                    "an old copy of their data, or that 'unsafe-recover' has left behind",
                    nodes_text(leaders)));
  }
  const net::Status* leader = find_leader(answers);
  if (leader == nullptr) {
    const NoLeader why = why_no_leader(flags, answers);
    return result(why.exit, why.text);
  }
  if (leader->lacks_quorum()) {
    return result(
        kExitNotApplied,
        fmt::format("node {} still leads, but too few voters answer it with an undamaged log",
                    leader->id()));
  }
  if (lacks_trust(*leader, answers)) {
    return result(
        kExitNotApplied,
        fmt::format("node {} leads, but too few voters get answers from it", leader->id()));
  }
  if (leader->commit_stalled_ms() == 0 && leader->awaits_slow_commit()) {
    return result(kExitNotApplied,
                  fmt::format("node {} leads, but its commits take seconds", leader->id()));
  }
  if (leader->commit_stalled_ms() == 0) return result(kExitDone, {});
  return result(kExitNotApplied, fmt::format("node {} leads, but has committed nothing for {} ms",
                                             leader->id(), leader->commit_stalled_ms()));
}

// Returns true if the node would help `leader` to commit an increment now.
bool counts_for_commits(uint64_t id, const net::Status& leader,
                        const std::vector<NodeAnswer>& answers) {
  const std::string replication = replication_of(NodeId(id), &leader);
  if (!answers_leader(id, leader) || replication == "repair" || replication == "stalled") {
    return false;
  }
  const auto answer = std::ranges::find(answers, NodeId(id), &NodeAnswer::id);
  if (answer == answers.end()) return true;
  const net::Status& own = answer->message.status();
  return !own.repairing() && !own.disk_full() && own.disk_stalled_seconds() == 0 &&
         own.obstacle().empty() && own.distrusted() == 0 && !own.doubts_leader();
}

}  // namespace

std::string absence_advice(const NodeAnswer& answer, const net::Status* leader) {
  const uint64_t id = answer.id.value();
  const bool is_heard = leader != nullptr && answers_leader(id, *leader);
  if (answer.error.empty()) {
    // warnings_text() has better advice for a node that knows why it is silent.
    const net::Status& own = answer.message.status();
    const bool is_cut_off = leader != nullptr && !is_heard && own.leader() != leader->id() &&
                            (own.role() == "follower" || own.role() == "candidate") &&
                            !own.repairing() && own.distrusted() == 0;
    if (!is_cut_off) return {};
    return fmt::format(
        "node {}: runs, but has no contact with the leader. If this lasts, check the network "
        "between it and node {}\n",
        id, leader->id());
  }
  // A node that refuses this client has given its reason.
  if (answer.contact == Contact::kListener && !answer.timed_out) return {};
  if (is_heard) {
    return fmt::format(
        "node {}: answers the leader, but not this client. Check --peers and the network\n", id);
  }
  const std::string replacement =
      leader == nullptr ? ""
                        : fmt::format(". If it is lost for good, replace it with '{} replace'",
                                      members_command_text(printable(leader->group())));
  return fmt::format("node {}: start it again, or check its computer and the network{}\n", id,
                     replacement);
}

// Such a leader names the end of a repair within a round trip, unless the node has forgotten its
// vote, and so needs all other voters (see Raft::confirm_repairs()).
std::string blocked_repairs_text(const std::vector<NodeAnswer>& answers) {
  const net::Status* leader = find_leader(answers);
  if (leader == nullptr || leader->lacks_quorum()) return {};
  std::vector<uint64_t> waiting;
  std::vector<uint64_t> absent;
  for (const net::Member& member : leader->members()) {
    if (!member.votes()) continue;
    const auto own = std::ranges::find(answers, NodeId(member.id()), &NodeAnswer::id);
    if (!answers_leader(member.id(), *leader)) {
      absent.push_back(member.id());
    } else if (own != answers.end() && own->message.status().repairing() &&
               own->message.status().repair_index() == 0) {
      waiting.push_back(member.id());
    }
  }
  const std::string command = members_command_text(printable(leader->group()));
  std::string text;
  if (!waiting.empty() && !absent.empty()) {
    text += fmt::format(
        "{}: the repair of a forgotten vote needs all other voters. If this line stays, bring {} "
        "back, or use '{} remove' for what is lost for good\n",
        nodes_text(waiting), nodes_text(absent), command);
  }
  if (waiting.size() > 1) {
    const std::string between = fmt::format("' and '{} remove ", command);
    text += fmt::format(
        "{}: nodes that have forgotten their votes wait for each other. If this line stays, run "
        "'{} remove {}', and node {} is repaired. Then delete the data of each removed node, start "
        "it with --join, and add it again\n",
        nodes_text(waiting), command, fmt::join(waiting.begin() + 1, waiting.end(), between),
        waiting.front());
  }
  return text;
}

std::string tolerance_text(const std::vector<NodeAnswer>& answers) {
  const net::Status* leader = find_leader(answers);
  if (leader == nullptr) return {};
  std::vector<uint64_t> voters;
  std::vector<uint64_t> unfit;
  for (const net::Member& member : leader->members()) {
    if (!member.votes()) continue;
    voters.push_back(member.id());
    if (!counts_for_commits(member.id(), *leader, answers)) unfit.push_back(member.id());
  }
  const size_t majority = majority_of(voters.size());
  const size_t fit_count = voters.size() - unfit.size();
  std::string text = fmt::format("voter{} {}: a majority is {}", voters.size() == 1 ? "" : "s",
                                 fmt::join(voters, ", "), majority);
  if (!unfit.empty()) text += fmt::format(", and {} cannot take part", nodes_text(unfit));
  if (fit_count < majority) return text + ", so no increment can be committed\n";
  // During a change, the old voters need a majority too, and the status does not list them.
  if (leader->changing_members()) return text + ". The members are changing, so stop no node\n";
  return text + fmt::format(", so {} more may fail\n",
                            fit_count == majority ? "no" : std::to_string(fit_count - majority));
}

std::vector<GroupHealth> survey_groups(const ClusterFlags& flags, const Cluster& cluster,
                                       const std::vector<NodeAnswer>& answers) {
  std::vector<GroupHealth> groups{judge_group(flags, cluster, answers)};
  std::set<std::string> names;
  Cluster other = cluster;
  for (const NodeAnswer& answer : answers) {
    const net::Status& status = answer.message.status();
    if (status.role() != "waiting") names.insert(status.groups().begin(), status.groups().end());
    // A node that hangs would cost a timeout for each group.
    if (answer.timed_out) std::erase(other.nodes, PeerAddress{answer.id, answer.address});
  }
  for (const std::string& name : names) {
    if (name == cluster.group || !cluster_or_group_name_error("", name).empty()) continue;
    Cluster group = other;
    group.group = name;
    std::vector<NodeAnswer> own = ask_status(group, status_timeout(flags));
    if (find_leader(own) == nullptr && find_follower(own) != nullptr) {
      group = with_current_members(std::move(group));
      own = ask_status(group, status_timeout(flags));
    }
    groups.push_back(judge_group(flags, group, own));
  }
  return groups;
}

std::optional<std::string> word_for(const std::vector<GroupHealth>& groups) {
  std::set<uint64_t> identities;
  for (const GroupHealth& group : groups) identities.insert(group.identity);
  return identities.contains(0) ? std::nullopt : std::optional(identity_word(identities));
}

std::string disputed_ports_text(const std::vector<NodeAnswer>& answers) {
  std::vector<std::string> texts;
  for (const bool is_redis : {true, false}) {
    std::map<std::string, std::vector<uint64_t>> nodes;
    for (const NodeAnswer& answer : answers) {
      const net::Ports& ports = answer.message.status().ports();
      const std::string& group = is_redis ? ports.redis_group() : ports.http_group();
      if (!group.empty()) nodes[group].push_back(answer.id.value());
    }
    if (nodes.size() < 2) continue;
    std::vector<std::string> parts;
    for (const auto& [group, ids] : nodes) {
      parts.push_back(fmt::format("'{}' on {}", printable(group), nodes_text(ids)));
    }
    texts.push_back(
        fmt::format("the {} ports serve different groups: {}. Give all nodes the same {}",
                    is_redis ? "Redis" : "HTTP", fmt::join(parts, ", "),
                    is_redis ? "--redis-group" : "--http-group"));
  }
  for (const NodeAnswer& answer : answers) {
    const std::string& problem = answer.message.status().ports().address_problem();
    if (!problem.empty()) texts.push_back(printable(problem));
  }
  return fmt::to_string(fmt::join(texts, "; "));
}

int report_problems(const ClusterFlags& flags, const std::vector<GroupHealth>& groups) {
  int exit = kExitDone;
  for (const GroupHealth& group : groups) {
    if (group.exit == kExitDone) continue;
    const std::string name = fmt::format("group '{}': ", printable(group.name));
    flags.console.print_error("tallyctl: {}{}\n", groups.size() > 1 ? name : "", group.problem);
    if (exit == kExitDone || group.exit == kExitViolation) exit = group.exit;
  }
  return exit;
}

int identity_command(const ClusterFlags& flags, const Cluster& cluster) {
  const Time until = cluster.platform->now() + timeout_of(flags);
  for (;; sleep_for(*cluster.platform, std::chrono::milliseconds(100))) {
    const auto answers = ask_status(cluster, status_timeout(flags));
    const std::vector<GroupHealth> groups = survey_groups(flags, cluster, answers);
    const bool is_hopeless = std::ranges::any_of(groups, [](const GroupHealth& group) {
      return group.exit == kExitViolation || group.exit == kExitUsage;
    });
    const std::optional<std::string> word = is_hopeless ? std::nullopt : word_for(groups);
    if (!word && !is_hopeless && cluster.platform->now() < until) continue;
    if (flags.json) {
      flags.console.print_json({{"identity", word}});
    } else if (word) {
      flags.console.print("{}\n", *word);
    }
    if (word) return kExitDone;
    if (const int exit = report_problems(flags, groups); exit != kExitDone) return exit;
    flags.console.print_error(
        "tallyctl: the cluster has no identity yet. It gets one when a majority, including the "
        "leader, can write the file NODE\n");
    return kExitNotApplied;
  }
}

}  // namespace tally::tools
