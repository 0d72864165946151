// What `tallyctl status` and `tallyctl identity` find out about all groups of a cluster.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "net/admin/cluster.h"

namespace tally::tools {

struct GroupHealth {
  std::string name;
  uint64_t identity = 0;  // 0: not known
  int exit = kExitDone;
  std::string problem = {};  // empty: the group has exactly one working leader
  std::string ports_problem = {};
  std::string states_problem = {};  // which nodes have different states
};

// Judges every group that the nodes host. `answers` are those for cluster.group, which comes first.
std::vector<GroupHealth> survey_groups(const ClusterFlags& flags, const Cluster& cluster,
                                       const std::vector<NodeAnswer>& answers);
// Returns the word for --identity, or nullopt if the identity of a group is not known.
std::optional<std::string> word_for(const std::vector<GroupHealth>& groups);
// Says which nodes serve which groups at their ports for Redis or HTTP, if they disagree, and which
// advertised addresses have a problem.
std::string disputed_ports_text(const std::vector<NodeAnswer>& answers);
// Returns a line that says what to do about a node that does not answer this client or `leader`,
// which may be null. Returns an empty string for any other node.
std::string absence_advice(const NodeAnswer& answer, const net::Status* leader);
// Returns a line that says how to end repairs that wait although a leader has a majority, or an
// empty string.
std::string blocked_repairs_text(const std::vector<NodeAnswer>& answers);
// Returns a line that says how many more voters may fail, or an empty string if no node leads.
std::string tolerance_text(const std::vector<NodeAnswer>& answers);
// Prints the problems, and returns the exit code.
int report_problems(const ClusterFlags& flags, const std::vector<GroupHealth>& groups);

// Prints the word. Waits for a new cluster to agree on it, and refuses to choose between clusters.
int identity_command(const ClusterFlags& flags, const Cluster& cluster);

}  // namespace tally::tools
