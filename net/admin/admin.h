// The subcommands of tallyctl for administrators: status, members, snapshot and transfer.
#pragma once

#include <algorithm>
#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "net/admin/cluster.h"

namespace tally::tools {

// The longest time that a command waits for the status of a node.
inline constexpr Duration kStatusTimeout = std::chrono::seconds(2);
// The same for commands that do nothing else. They obey a longer --timeout-ms.
inline Duration status_timeout(const ClusterFlags& flags) {
  return flags.has_timeout ? timeout_of(flags) : std::min(timeout_of(flags), kStatusTimeout);
}

// The four commands below finish within --timeout-ms and return tallyctl's exit code. If the
// cluster denies this client access, they return kExitUsage (2), because a command-line flag is
// probably wrong.

// Prints the state of all nodes. Returns 0 if every group has exactly one working leader.
int status_command(const ClusterFlags& flags, const Cluster& cluster);
// Prints the members of the group, according to the leader.
int members_command(const ClusterFlags& flags, const Cluster& cluster);
// Asks all nodes to take a snapshot, and waits until the snapshots are complete.
int snapshot_command(const ClusterFlags& flags, const Cluster& cluster);
// Asks the leader to hand over leadership to the node `to`, and waits until another node is the
// leader. If `to` is 0, the old leader chooses the next one.
int transfer_command(const ClusterFlags& flags, const Cluster& cluster, uint64_t to);

// The result of hand_over().
struct Handover {
  int exit = kExitNotApplied;  // kExitDone if the requested node leads
  uint64_t leader = 0;         // the node that leads afterwards; 0: not known
  uint64_t term = 0;           // the term of this leader, if there is no error
  bool led_already = false;    // the requested node was the leader before
  std::string error{};         // why the leader has not changed
};
// Does the work of transfer_command(), but prints nothing.
Handover hand_over(const ClusterFlags& flags, const Cluster& cluster, uint64_t to);

// ---- Formatting helpers shared by `tallyctl status` and `tallyctl watch` ----

// Formats `rows` as the lines of a table, leaving out the last columns if they do not fit into
// `width`. The columns in `left` are left-aligned, and the others right-aligned.
std::vector<std::string> table_lines(const std::vector<std::vector<std::string>>& rows,
                                     const std::set<size_t>& left, size_t width);
// Returns a size for people, such as "120 MB", or "-" for kUnknownFreeBytes.
std::string bytes_text(uint64_t bytes);
// Returns a short text that says how the leader is replicating its log to `node`:
// - "probe", "pipeline", "snapshot", "repair" or "stalled": the current mode of replication.
// - "silent N s": the node has not answered the leader for N seconds.
// - "-": `node` is the leader, or `leader` is null.
std::string replication_of(NodeId node, const net::Status* leader);
// Returns the problems that a node reports about itself, with one line for each. Returns an empty
// string if there are none.
std::string warnings_text(const net::Status& status);
// Returns a report on nodes that refuse each other's connections. Each line gives the reason, and
// says what the user can do. Returns an empty string if no connection is refused.
std::string refused_nodes_text(const std::vector<NodeAnswer>& answers);

}  // namespace tally::tools
