#include "net/admin/rebalance.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>

#include "core/json.h"
#include "core/text.h"
#include "net/admin/admin.h"

namespace tally::tools {
namespace {

struct Group {
  Cluster cluster;                   // the name of the group, and those of its nodes that answer
  uint64_t leader = 0;               // 0: no node leads
  uint64_t planned = 0;              // the node that should lead
  std::vector<uint64_t> candidates;  // the nodes that could lead
};

// Returns true if `node` can take over from `leader`. A node with a lower priority than the leader
// does not qualify, because it would hand leadership back.
bool can_lead(const net::Status& node, const net::Status& leader) {
  return node.role() == "follower" && is_connected(leader, node.id()) && !node.repairing() &&
         !node.disk_full() && node.priority() >= leader.priority();
}

// Finds out which node leads each Raft group of the cluster, and which other nodes could take over.
class Survey {
 public:
  explicit Survey(Duration timeout) : timeout_(timeout) {}

  // Asks the nodes for their status. Nodes that do not answer are removed from `cluster.nodes`.
  std::vector<NodeAnswer> ask(Cluster& cluster) {
    std::erase_if(cluster.nodes,
                  [&](const PeerAddress& node) { return silent_.contains(node.address); });
    const std::vector<NodeAnswer> answers = ask_status(cluster, timeout_);
    for (const NodeAnswer& answer : answers) {
      if (answer.error.empty()) continue;
      if (answer.timed_out) silent_.insert(answer.address);
      std::erase(cluster.nodes, PeerAddress{answer.id, answer.address});
    }
    return answers;
  }

  Group inspect_group(Cluster cluster, const std::string& name) {
    cluster.group = name;
    Group group;
    group.cluster = with_current_members(std::move(cluster));
    const std::vector<NodeAnswer> answers = ask(group.cluster);
    const net::Status* leader = find_leader(answers);
    if (leader == nullptr) return group;
    group.leader = group.planned = leader->id();
    for (const NodeAnswer& answer : answers) {
      const net::Status& node = answer.message.status();
      if (&node == leader || can_lead(node, *leader)) group.candidates.push_back(node.id());
    }
    return group;
  }

 private:
  const Duration timeout_;
  // The addresses that did not answer in time. We skip them from then on, to avoid waiting for them
  // again.
  std::set<std::string> silent_;
};

// Returns how many groups each node leads. The result also includes nodes that lead no group but
// could do so.
std::map<uint64_t, size_t> count_leaders(const std::vector<Group>& groups) {
  std::map<uint64_t, size_t> counts;
  for (const Group& group : groups) {
    for (const uint64_t node : group.candidates) counts[node] += node == group.leader;
  }
  return counts;
}

// Chooses the future leader of each group, and stores it in Group::planned. Repeatedly moves one
// group from a node that leads many groups to a node that leads few, until no move makes the
// numbers more even.
void plan(std::vector<Group>& groups) {
  std::map<uint64_t, size_t> counts = count_leaders(groups);
  for (;;) {
    Group* moved = nullptr;
    uint64_t to = 0;
    size_t difference = 1;
    for (Group& group : groups) {
      for (const uint64_t node : group.candidates) {
        if (counts[group.planned] <= counts[node] + difference) continue;
        difference = counts[group.planned] - counts[node];
        moved = &group;
        to = node;
      }
    }
    if (moved == nullptr) return;
    --counts[moved->planned];
    ++counts[to];
    moved->planned = to;
  }
}

void print_result(const ClusterFlags& flags, const std::vector<Group>& groups, size_t moved_count,
                  int exit) {
  if (!flags.json) {
    for (const auto& [node, count] : count_leaders(groups)) {
      flags.console.print("node {} leads {} {}\n", node, count, count == 1 ? "group" : "groups");
    }
    return;
  }
  Json leaders = Json::object();
  for (const Group& group : groups)
    leaders.add(group.cluster.group, Json::null_if_zero(group.leader));
  flags.console.print_json({{"outcome", exit == kExitDone ? "ok" : "not_applied"},
                            {"moved", moved_count},
                            {"leaders", leaders}});
}

}  // namespace

int rebalance_command(const ClusterFlags& flags, const Cluster& cluster) {
  Survey survey(std::min(timeout_of(flags), kStatusTimeout));
  Cluster answering = cluster;
  const std::vector<NodeAnswer> answers = survey.ask(answering);
  if (answering.nodes.empty()) {
    const NoLeader why = why_no_leader(flags, answers);
    flags.console.print_error("tallyctl: {}\n", why.text);
    print_result(flags, {}, 0, why.exit);
    return why.exit;
  }
  // Collect the names of all groups that the nodes host.
  std::set<std::string> names = {cluster.group};
  for (const NodeAnswer& answer : answers) {
    for (const std::string& name : answer.message.status().groups()) {
      if (cluster_or_group_name_error("group", name).empty()) names.insert(name);
    }
  }
  std::vector<Group> groups;
  for (const std::string& name : names) groups.push_back(survey.inspect_group(cluster, name));
  plan(groups);

  int exit = kExitDone;
  size_t moved_count = 0;
  for (Group& group : groups) {
    const std::string name = printable(group.cluster.group);
    if (group.leader == 0) {
      flags.console.print_error(
          "tallyctl: the group '{0}' has no leader. 'tallyctl --group {0} status' says why\n",
          name);
      exit = kExitNotApplied;
    }
    if (group.planned == group.leader) continue;
    const Handover result = hand_over(flags, group.cluster, group.planned);
    group.leader = result.leader;
    if (result.exit == kExitDone) {
      ++moved_count;
      if (!flags.json) {
        flags.console.print_error("group '{}': node {} is now the leader\n", name, group.leader);
      }
      continue;
    }
    flags.console.print_error(
        "tallyctl: group '{}': {}\n", name,
        result.error.empty() ? "another node won the election. Repeat the command" : result.error);
    exit = result.exit;
    // Stop if permission was denied (kExitUsage), because it would be denied for the remaining
    // groups too.
    if (exit == kExitUsage) break;
  }
  print_result(flags, groups, moved_count, exit);
  return exit;
}

}  // namespace tally::tools
