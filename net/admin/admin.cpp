#include "net/admin/admin.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/env.h"
#include "core/json.h"
#include "core/limits.h"
#include "core/text.h"
#include "net/admin/health.h"
#include "net/admin/mixed_clusters.h"

namespace tally::tools {
namespace {

using std::chrono::milliseconds;

constexpr uint64_t kCertificateWarningSeconds = uint64_t{14} * 24 * 3600;
constexpr Duration kPollInterval = milliseconds(20);

Duration left_until(const Cluster& cluster, Time until) {
  return std::max(until - cluster.platform->now(), Duration(0));
}

// Returns a JSON array with one object for each peer of the node. Each object describes the
// connection to the peer. If the node is the leader, the object also says how the node replicates
// its log to the peer.
Json peers_json(const net::Status& status) {
  Json all = Json::array();
  for (const net::Status::Peer& peer : status.peers()) {
    Json one = Json::object({{"id", peer.id()},
                             {"connected", peer.connected()},
                             {"queued_bytes", peer.queued_bytes()},
                             {"dropped", peer.dropped_messages()}});
    if (peer.without_tls()) one.add("without_tls", true);
    if (peer.differs_at() != 0) one.add("differs_at", peer.differs_at());
    if (!peer.error().empty()) one.add("error", peer.error());
    if (!peer.refused_because().empty()) one.add("refused_because", peer.refused_because());
    if (!peer.replication().empty()) {
      one.add({{"replication", peer.replication()},
               {"match_index", peer.match_index()},
               {"silent_ms", peer.silent_ms()}});
    }
    all.push(one);
  }
  return all;
}

Json identity_json(const net::Status& status) {
  return status.identity() == 0 ? Json() : identity_text(status.identity());
}

Json node_json(const NodeAnswer& answer) {
  if (answer.foreign || !answer.error.empty()) {
    Json node = Json::object({{"id", answer.id.value()},
                              {"role", answer.foreign ? "foreign" : "unreachable"},
                              {"address", answer.address}});
    if (answer.foreign) node.add("identity", identity_json(*answer.foreign));
    return node.add("error", answer.error);
  }
  const net::Status& status = answer.message.status();
  const bool knows_room = status.disk_free_bytes() != kUnknownFreeBytes;
  const bool knows_hash = status.state_hash() != 0 || status.applied_index() == 0;
  return Json::object(
      {{"id", status.id()},
       {"role", status.role()},
       {"address", answer.address},
       {"term", status.term()},
       {"leader", status.leader()},
       {"first_index", status.first_index()},
       {"last_index", status.last_index()},
       {"durable_index", status.durable_index()},
       {"commit_index", status.commit_index()},
       {"applied_index", status.applied_index()},
       {"snapshot_index", status.snapshot_index()},
       {"counters", status.counters()},
       {"sessions", status.sessions()},
       {"sessions_max", status.sessions_max()},
       {"keys", status.keys()},
       {"keys_max", status.keys_max()},
       {"waiting", status.waiting()},
       {"counters_max", status.counters_max()},
       {"sessions_per_address_max", status.sessions_per_address_max()},
       {"sessions_refused", status.sessions_refused()},
       {"connections", status.connections()},
       {"connections_without_tls", status.connections_without_tls()},
       {"insecure", status.insecure()},
       {"disk_free_bytes", knows_room ? status.disk_free_bytes() : Json()},
       {"disk_full", status.disk_full()},
       {"disk_needed_bytes", status.disk_needed_bytes()},
       {"quorum_full", status.quorum_full()},
       {"distrusted", Json::null_if_zero(status.distrusted())},
       {"repairing", status.repairing()},
       {"repair_index", status.repair_index()},
       {"damage", status.repairing() ? status.damage() : Json()},
       {"syncs", status.sync_count()},
       {"uptime_ms", status.uptime_ms()},
       {"state_hash", knows_hash ? fmt::format("{:016x}", status.state_hash()) : Json()},
       {"commit", status.commit()},
       {"version", status.wire_version()},
       {"group_version", status.group_wire_version()},
       {"priority", status.priority()},
       {"identity", identity_json(status)},
       {"not_ready", Json::null_if_empty(status.not_ready())},
       {"certificate_expires_at",
        status.certificate_expires_at() == 0 ? Json() : status.certificate_expires_at()},
       {"sync_us", status.sync_us()},
       {"disk_slow", status.disk_slow()},
       {"commit_us", status.commit_us()},
       {"queued_writes", status.queued_writes()},
       {"queue_us", status.queue_us()},
       {"shed_requests", status.shed_requests()},
       {"overloaded", status.overloaded()},
       {"peers", peers_json(status)}});
}

// If a node does not belong to the group, returns a line that says so, and what the user can do.
// Otherwise, returns an empty string.
std::string membership_warning(const NodeAnswer& answer, const net::Status* leader) {
  // Only the leader's list of members counts, so report nothing if there is no leader.
  if (leader == nullptr || leader->members().empty()) return {};
  const bool is_member =
      std::any_of(leader->members().begin(), leader->members().end(),
                  [&](const net::Member& member) { return member.id() == answer.id.value(); });
  const uint64_t id = answer.id.value();
  if (answer.message.status().role() == "waiting") {
    // No warning is needed if the node has already been added to the group and the leader is
    // connected to it. It will soon catch up.
    if (is_member && is_connected(*leader, id)) return {};
    const std::string command = members_command_text(printable(leader->group()));
    return is_member ? fmt::format(
                           "node {}: its data directory is new. To replace the old node {} with "
                           "it, run '{} replace {} {}={}'\n",
                           id, id, command, id, id, answer.address)
                     : fmt::format(
                           "node {}: is waiting to be added to the group. To add it, run '{} add "
                           "{}={}'\n",
                           id, command, id, answer.address);
  }
  if (is_member) return {};
  if (leader->groups_size() > 1) {
    return fmt::format(
        "node {}: does not belong to the group '{}', but may belong to other groups\n", id,
        printable(leader->group()));
  }
  return fmt::format("node {}: does not belong to the group. {} from --peers\n", id,
                     answer.error.empty() ? "Stop it, and remove it" : "Remove it");
}

// Prints the table of all nodes, and then the problems of the nodes. The problems come after the
// table because their long texts would make its columns too wide.
void print_table(const ClusterFlags& flags, const std::vector<NodeAnswer>& answers) {
  uint64_t last_index = 0;
  for (const NodeAnswer& answer : answers) {
    last_index = std::max(last_index, answer.message.status().commit_index());
  }
  using Row = std::vector<std::string>;
  std::vector<Row> rows{{"node", "address", "role", "term", "leader", "durable", "committed",
                         "applied", "lag", "replication", "waiting", "disk free", "version"}};
  std::string errors;
  const net::Status* leader = find_leader(answers);
  for (const NodeAnswer& answer : answers) {
    const std::string outsider = membership_warning(answer, leader);
    Row& row = rows.emplace_back(rows.front().size(), "-");
    row[0] = std::to_string(answer.id.value());
    row[1] = answer.address;
    row[9] = replication_of(answer.id, leader);
    if (!answer.error.empty()) {
      row[2] = answer.foreign ? "foreign" : "unreachable";
      errors += fmt::format("node {}: {}\n", answer.id.value(), answer.error);
      if (!answer.foreign) errors += outsider.empty() ? absence_advice(answer, leader) : outsider;
      continue;
    }
    const net::Status& status = answer.message.status();
    const uint64_t lag = last_index - std::min(last_index, status.applied_index());
    row[2] = status.role();
    row[3] = std::to_string(status.term());
    row[4] = status.leader() == 0 ? "-" : std::to_string(status.leader());
    row[5] = std::to_string(status.durable_index());
    row[6] = std::to_string(status.commit_index());
    row[7] = std::to_string(status.applied_index());
    row[8] = std::to_string(lag);
    row[10] = std::to_string(status.waiting());
    row[11] = bytes_text(status.disk_free_bytes());
    row[12] = std::to_string(status.wire_version());
    errors += warnings_text(status) + outsider + absence_advice(answer, leader);
  }
  for (const std::string& line : table_lines(rows, /*left=*/{1, 2}, std::string::npos)) {
    flags.console.print("{}\n", line);
  }
  // Between two clusters, the reasons for refusals blame the wrong nodes.
  if (mixed_clusters_text(answers).empty()) {
    errors += refused_nodes_text(answers) + blocked_repairs_text(answers) + tolerance_text(answers);
  }
  flags.console.print("{}", errors);
}

// Returns the priority that node `id` has for becoming the leader, as a text such as ", priority
// 5". Returns an empty string if the node has not reported a priority, or has the default of 1.
std::string priority_text(uint64_t id, const std::vector<NodeAnswer>& answers) {
  for (const NodeAnswer& answer : answers) {
    const net::Status& status = answer.message.status();
    const bool is_unusual = status.role() != "starting" && status.priority() != 1;
    if (status.id() == id && is_unusual) return fmt::format(", priority {}", status.priority());
  }
  return {};
}

// The result of asking one node to take a snapshot.
struct SnapshotResult {
  NodeId node;
  std::string address;
  // Whether the node has taken the snapshot: "ok" if it has, "not_applied" if it has not, or
  // "unknown". Empty while tallyctl is still waiting for the result.
  std::string outcome;
  std::string text;
  uint64_t snapshot_index = 0;
};

void print_snapshot_result(const ClusterFlags& flags, const SnapshotResult& result) {
  if (!flags.json) {
    flags.console.print("node {}: {}\n", result.node.value(), result.text);
    return;
  }
  const bool ok = result.outcome == "ok";
  flags.console.print_json({{"outcome", result.outcome},
                            {"value", ok ? result.snapshot_index : Json()},
                            {"reason", result.text},
                            {"node", result.node.value()}});
}

// Returns one SnapshotResult per node. Its `outcome` is empty if the node must still be asked to
// take a snapshot, and already filled in if that is not needed.
std::vector<SnapshotResult> initial_snapshot_results(const std::vector<NodeAnswer>& answers) {
  std::vector<SnapshotResult> results;
  for (const NodeAnswer& answer : answers) {
    SnapshotResult& result = results.emplace_back();
    const net::Status& status = answer.message.status();
    result.node = answer.id;
    result.address = answer.address;
    result.snapshot_index = status.snapshot_index();
    if (!answer.error.empty()) {
      result.outcome = "not_applied";
      result.text = answer.error;
    } else if (status.role() == "starting") {
      // It has not read its log yet, so all its indexes are 0.
      result.outcome = "not_applied";
      result.text = "the node is still starting";
    } else if (status.has_identity() && status.identity() == 0 && status.applied_index() == 0 &&
               status.role() != "waiting") {
      // It may be founding another cluster, at the address of the node that is meant.
      result.outcome = "not_applied";
      result.text = "the node has no data of this cluster yet";
    } else if (status.applied_index() <= status.snapshot_index()) {
      result.outcome = "ok";
      result.text = fmt::format(
          "nothing has changed since the last snapshot, which covers the log up to entry {}",
          result.snapshot_index);
    }
  }
  return results;
}

// Returns the nodes that we are still waiting for: their snapshot has neither succeeded nor failed
// yet.
Cluster pending_nodes(const Cluster& cluster, const std::vector<SnapshotResult>& results) {
  Cluster rest = cluster;
  rest.nodes.clear();
  for (const SnapshotResult& result : results) {
    if (result.outcome.empty()) rest.nodes.push_back({result.node, result.address});
  }
  return rest;
}

SnapshotResult& snapshot_result_of(std::vector<SnapshotResult>& results, NodeId node) {
  return *std::find_if(results.begin(), results.end(),
                       [&](const SnapshotResult& result) { return result.node == node; });
}

}  // namespace

std::vector<std::string> table_lines(const std::vector<std::vector<std::string>>& rows,
                                     const std::set<size_t>& left, size_t width) {
  std::vector<std::string> lines(rows.size());
  for (size_t column = 0; column < rows.front().size(); ++column) {
    size_t cell = 0;
    for (const auto& row : rows) cell = std::max(cell, row[column].size());
    // Leave out the remaining columns if this one does not fit.
    if (column > 0 && lines.front().size() + 2 + cell > width) break;
    for (size_t i = 0; i < rows.size(); ++i) {
      if (column > 0) lines[i] += "  ";
      lines[i] += left.contains(column) ? fmt::format("{:<{}}", rows[i][column], cell)
                                        : fmt::format("{:>{}}", rows[i][column], cell);
    }
  }
  return lines;
}

std::string bytes_text(uint64_t bytes) {
  if (bytes == kUnknownFreeBytes) return "-";
  if (bytes < 10'000'000'000) return fmt::format("{} MB", bytes / 1'000'000);
  return fmt::format("{} GB", bytes / 1'000'000'000);
}

std::string replication_of(NodeId node, const net::Status* leader) {
  if (leader != nullptr) {
    for (const net::Status::Peer& peer : leader->peers()) {
      if (peer.id() != node.value() || peer.replication().empty()) continue;
      if (!peer.silent()) return peer.replication();
      return fmt::format("silent {} s", peer.silent_ms() / 1000);
    }
  }
  return "-";
}

std::string warnings_text(const net::Status& status) {
  std::string text;
  if (status.lacks_inodes()) {
    text += fmt::format(
        "node {}: disk full: it cannot store increments until its file system has free inodes "
        "(see 'df -i'){}\n",
        status.id(),
        status.durable_index() == 0 ? ". It cannot vote either, so stop no other node" : "");
  } else if (status.disk_full()) {
    text +=
        fmt::format("node {}: disk full: it cannot store increments until {} bytes are free{}\n",
                    status.id(), status.disk_needed_bytes(),
                    status.disk_free_bytes() == kUnknownFreeBytes
                        ? ""
                        : fmt::format(" (free now: {} bytes)", status.disk_free_bytes()));
  }
  if (status.disk_stalled_seconds() > 0) {
    text += fmt::format(
        "node {}: its disk has not finished a write for {} seconds, so it does not count towards a "
        "majority. Check the disk, and stop no other node\n",
        status.id(), status.disk_stalled_seconds());
  }
  if (status.disk_slow() && status.disk_stalled_seconds() == 0) {
    text += fmt::format(
        "node {}: slow disk: its last write and sync took {} ms. Writes and elections take longer. "
        "Check the disk's limits, and what else uses it\n",
        status.id(), status.sync_us() / 1000);
  }
  if (status.overloaded() && status.role() != "leader") {
    text += fmt::format(
        "node {}: overloaded: it has refused {} since its start, some just now. Send less\n",
        status.id(), counted(status.shed_requests(), "request"));
  } else if (status.overloaded()) {
    text += fmt::format(
        "node {}: overloaded: a commit takes {} ms, the queue of {} is {} ms long, and it has "
        "refused {} since its start. Send less, or use faster disks\n",
        status.id(), status.commit_us() / 1000, counted(status.queued_writes(), "write"),
        status.queue_us() / 1000, counted(status.shed_requests(), "request"));
  }
  std::vector<uint64_t> stalled;
  for (const net::Status::Peer& peer : status.peers()) {
    if (peer.replication() == "stalled") stalled.push_back(peer.id());
  }
  constexpr std::string_view kLinkAdvice =
      "Check whether the network between them loses large packets, as with unequal MTUs";
  if (!stalled.empty()) {
    text += fmt::format("node {}: its heartbeats reach {}, but its entries do not. {}\n",
                        status.id(), nodes_text(stalled), kLinkAdvice);
  }
  if (status.doubts_leader()) {
    text += fmt::format("node {}: node {} leads, but answers none of its requests. {}\n",
                        status.id(), status.leader(), kLinkAdvice);
  }
  if (status.ports().is_unreached()) {
    text += fmt::format(
        "node {}: has not reached its --redis-advertise since its start. Unless a NAT explains "
        "that, clients cannot either: repair the address, or let another node lead\n",
        status.id());
  }
  if (status.quorum_full()) {
    text += fmt::format(
        "node {}: is the leader, but refuses increments because a majority of the nodes have full "
        "disks. Free some space on them\n",
        status.id());
  }
  if (status.role() == "leader" && 5 * status.counters() >= 4 * status.counters_max()) {
    text += fmt::format(
        "node {}: {} of {} counters exist (--counters-max): {}. 'tallyctl counters' lists them, "
        "and can remove the ones you no longer need\n",
        status.id(), status.counters(), status.counters_max(),
        status.counters() < status.counters_max()
            ? "when the limit is reached, no new ones can be created"
            : "no new ones can be created, but existing ones can still change");
  }
  // Warn when 80 % of the sessions or idempotency keys are in use. This gives the administrator
  // time to act before the cluster refuses new sessions (at 90 %) or new keys (at 95 %). See
  // core/limits.h.
  if (status.role() == "leader" && 5 * status.sessions() >= 4 * status.sessions_max()) {
    text += fmt::format(
        "node {}: {} of {} sessions are open (--sessions-max): {}. Raise the limit on all nodes\n",
        status.id(), status.sessions(), status.sessions_max(),
        status.sessions() < usable_sessions(status.sessions_max())
            ? "new clients will be refused when 90 % are open"
            : "new clients are refused until some sessions end");
  }
  if (status.role() == "leader" && 5 * status.keys() >= 4 * status.keys_max()) {
    text += fmt::format(
        "node {}: {} of {} keys are in use (--keys-max): {}. Raise the limit on all nodes\n",
        status.id(), status.keys(), status.keys_max(),
        status.keys() < usable_keys(status.keys_max())
            ? "increments with new keys will be refused when 95 % are in use"
            : "increments with new keys are refused until some keys expire");
  }
  for (const std::string& usage : status.near_limits()) {
    text += fmt::format("node {}: {}. Clients are refused at the limit\n", status.id(),
                        printable(usage));
  }
  if (status.slow_commit_ms() > 0) {
    text += fmt::format(
        "node {}: slow commits: one has lately taken {} ms, and clients may wait for several. "
        "Check "
        "the leader's links for lost packets, or let another node lead\n",
        status.id(), status.slow_commit_ms());
  }
  if (!status.obstacle().empty()) {
    text += fmt::format(
        "node {}: cannot catch up, because {}. Check that it runs the same program as the leader\n",
        status.id(), printable(status.obstacle()));
  }
  if (status.distrusted() != 0) {
    text += fmt::format(
        "node {0}: ignores node {1}, because node {1} sent log entries that conflict with entries "
        "that node {0} has committed. One of the two has probably received forged entries. If this "
        "line does not disappear, and the other nodes follow node {1}, then node {0} has the wrong "
        "entries: stop it, move all files except NODE out of its data directory, and start it "
        "again while all other nodes are running. The leader will then send it the correct "
        "entries\n",
        status.id(), status.distrusted());
  }
  const uint64_t expires_at = status.certificate_expires_at();
  if (expires_at != 0 && expires_at < status.wall_time() + kCertificateWarningSeconds) {
    const uint64_t hours = (expires_at - std::min(expires_at, status.wall_time()) + 3599) / 3600;
    text += fmt::format(
        "node {}: its certificate, or one that signs it, {}. Renew it, and send SIGHUP\n",
        status.id(), hours == 0 ? "has expired" : "expires within " + counted(hours, "hour"));
  }
  if (status.insecure()) {
    text += fmt::format(
        "node {}: insecure: other computers can connect without TLS. See "
        "docs/counter/security.md\n",
        status.id());
  }
  for (const net::Status::Peer& peer : status.peers()) {
    if (!peer.without_tls()) continue;
    text += fmt::format("node {}: connects to node {} without TLS\n", status.id(), peer.id());
  }
  if (const uint64_t count = status.connections_without_tls(); count > 0) {
    text += fmt::format("node {}: {} {} connected without TLS\n", status.id(), count,
                        count == 1 ? "node or client is" : "nodes or clients are");
  }
  if (status.has_last_plain_seconds()) {
    text += fmt::format("node {}: the last unencrypted connection was opened {} ago\n", status.id(),
                        counted(status.last_plain_seconds(), "second"));
  }
  const bool has_unreached_peer = std::ranges::any_of(
      status.peers(), [](const net::Status::Peer& peer) { return !peer.connected(); });
  const bool waits =
      status.role() == "leader" && status.group_wire_version() < status.wire_version();
  if (waits && has_unreached_peer) {
    text += fmt::format(
        "node {}: this leader cannot reach all members, and does not know that all of them run its "
        "release. Start or remove the missing members\n",
        status.id());
  } else if (waits) {
    text += fmt::format(
        "node {}: this leader uses the older version {} of the message and log formats until all "
        "nodes have been upgraded to its release. The 'version' column shows which nodes are "
        "older\n",
        status.id(), status.group_wire_version());
  }
  if (!status.repairing() && !status.damage().empty()) {
    text += fmt::format(
        "node {}: has found damage, and lacks nothing now. Check the disk, unless its files were "
        "copied or deleted. This line goes with the first restart that finds no damage ({})\n",
        status.id(), status.damage());
  }
  if (!status.repairing()) return text;
  const std::string until =
      status.repair_index() == 0
          ? fmt::format("the repair is waiting for {}enough undamaged voters",
                        status.leader() == 0 ? "a leader and " : "")
          : fmt::format("the repair will be complete when the node has entry {}",
                        status.repair_index());
  return text +
         fmt::format("node {}: damaged, and does not vote or count towards a majority: {} ({})\n",
                     status.id(), until, status.damage());
}

std::string refused_nodes_text(const std::vector<NodeAnswer>& answers) {
  const net::Status* leader = find_leader(answers);
  // Returns true if the node is the leader or follows it.
  const auto takes_part = [&](uint64_t id) {
    return std::any_of(answers.begin(), answers.end(), [&](const NodeAnswer& answer) {
      return leader != nullptr && answer.id.value() == id &&
             answer.message.status().leader() == leader->id();
    });
  };
  // Several nodes may reject the same peer for the same reason. We want to print that only once. So
  // for each (peer, reason), collect the nodes that reject the peer.
  std::map<std::pair<uint64_t, std::string>, std::vector<uint64_t>> refusing;
  // The key is a node that seems misconfigured. The value lists the healthy nodes whose connections
  // this node rejects.
  std::map<uint64_t, std::vector<uint64_t>> refused_by_outsider;
  for (const NodeAnswer& answer : answers) {
    const uint64_t id = answer.id.value();
    for (const net::Status::Peer& peer : answer.message.status().peers()) {
      if (peer.refused_because().empty()) continue;
      // Node `id` refuses connections from `peer`, so one of them is probably misconfigured. If
      // `peer` works with the rest of the group and node `id` does not, blame node `id`.
      if (takes_part(peer.id()) && !takes_part(id)) {
        refused_by_outsider[id].push_back(peer.id());
      } else {
        refusing[{peer.id(), printable(peer.refused_because())}].push_back(id);
      }
    }
  }
  std::string text;
  for (const auto& [refused, nodes] : refusing) {
    text += fmt::format("node {}: refused by {}: {}\n", refused.first, nodes_text(nodes),
                        refused.second);
  }
  for (const auto& [id, nodes] : refused_by_outsider) {
    text += fmt::format(
        "node {}: refuses connections from {}, but the group is working without node {}. So node "
        "{} was probably started with a wrong option: check its --data, --peers and --tls\n",
        id, nodes_text(nodes), id, id);
  }
  return text;
}

int status_command(const ClusterFlags& flags, const Cluster& cluster) {
  const auto answers = ask_status(cluster, status_timeout(flags));
  std::vector<GroupHealth> groups = survey_groups(flags, cluster, answers);
  for (GroupHealth& group : groups) {
    if (group.exit != kExitDone || group.ports_problem.empty()) continue;
    group.problem = group.ports_problem;
    group.exit = kExitViolation;
    break;
  }
  for (GroupHealth& group : groups) {
    if (group.states_problem.empty()) continue;
    group.problem =
        group.states_problem + (group.problem.empty() ? "" : "; also, " + group.problem);
    group.exit = kExitViolation;
  }
  const std::optional<std::string> word = word_for(groups);
  if (flags.json) {
    Json nodes = Json::array();
    for (const NodeAnswer& answer : answers) nodes.push(node_json(answer));
    Json healths = Json::array();
    for (const GroupHealth& group : groups)
      healths.push(
          Json::object({{"name", group.name}, {"problem", Json::null_if_empty(group.problem)}}));
    flags.console.print_json({{"nodes", nodes}, {"identity", word}, {"groups", healths}});
  } else {
    print_table(flags, answers);
    if (word) flags.console.print("identity: {}\n", *word);
  }
  return report_problems(flags, groups);
}

int members_command(const ClusterFlags& flags, const Cluster& cluster) {
  const auto answers = ask_status(cluster, status_timeout(flags));
  const net::Status* leader = find_leader(answers);
  const net::Status* status = find_best_informed_node(answers);
  // Returns true if the member seems to be down, because the leader has not heard from it lately.
  // If there is no leader, a member is considered down if it has not answered tallyctl's status
  // request.
  const auto is_down = [&](uint64_t id) {
    if (leader == nullptr) {
      return std::none_of(answers.begin(), answers.end(), [&](const NodeAnswer& answer) {
        return answer.id.value() == id && answer.error.empty();
      });
    }
    return std::any_of(leader->peers().begin(), leader->peers().end(),
                       [&](const auto& peer) { return peer.id() == id && peer.silent(); });
  };
  const net::Status unknown;
  Json json = Json::array();
  for (const net::Member& member : (status == nullptr ? unknown : *status).members()) {
    const std::string address = address_of(member, answers);
    const std::string_view role = member.votes() ? "voter" : "learner";
    const bool leads = leader != nullptr && member.id() == leader->id();
    const bool is_running = !is_down(member.id());
    if (flags.json) {
      json.push(Json::object({{"id", member.id()},
                              {"address", address},
                              {"role", role},
                              {"leads", leads},
                              {"answers", is_running}}));
    } else {
      flags.console.print("node {}  {}  {}{}{}{}\n", member.id(), printable(address), role,
                          priority_text(member.id(), answers), leads ? ", leader" : "",
                          is_running ? "" : ", not responding");
    }
  }
  if (flags.json) flags.console.print_json({{"members", json}});
  if (leader != nullptr) return kExitDone;
  const NoLeader why = why_no_leader(flags, answers);
  flags.console.print_error("tallyctl: {}\n", why.text);
  return why.exit;
}

int snapshot_command(const ClusterFlags& flags, const Cluster& cluster) {
  const Time until = cluster.platform->now() + timeout_of(flags);
  const auto before = ask_status(cluster, std::min(timeout_of(flags) / 2, kStatusTimeout));
  if (is_peers_missing(flags, before)) {
    flags.console.print_error("tallyctl: {}\n", kPeersMissing);
    return kExitUsage;
  }
  std::vector<SnapshotResult> results = initial_snapshot_results(before);
  net::NetMessage question;
  question.mutable_snapshot();
  Cluster rest = pending_nodes(cluster, results);
  int exit = refusal_error(before).empty() ? kExitDone : kExitUsage;
  for (const NodeAnswer& answer : ask_nodes(rest, question, left_until(cluster, until))) {
    const net::CommandReply& reply = answer.message.command_reply();
    SnapshotResult& result = snapshot_result_of(results, answer.id);
    result.text = answer.error.empty() ? reply.error() : answer.error;
    if (!result.text.empty()) result.outcome = answer.timed_out ? "unknown" : "not_applied";
    if (reply.forbidden()) exit = kExitUsage;
  }
  Duration poll_timeout = kFirstPollTimeout;
  for (rest = pending_nodes(cluster, results);
       !rest.nodes.empty() && cluster.platform->now() < until;
       rest = pending_nodes(cluster, results)) {
    for (const NodeAnswer& answer :
         ask_status(rest, std::min(left_until(cluster, until), poll_timeout))) {
      if (answer.timed_out) poll_timeout = longer_poll_timeout(poll_timeout);
      SnapshotResult& result = snapshot_result_of(results, answer.id);
      if (answer.message.status().snapshot_index() <= result.snapshot_index) continue;
      result.snapshot_index = answer.message.status().snapshot_index();
      result.outcome = "ok";
      result.text = fmt::format("snapshot up to entry {}", result.snapshot_index);
    }
    sleep_for(*cluster.platform, std::min(left_until(cluster, until), kPollInterval));
  }
  for (SnapshotResult& result : results) {
    if (result.outcome.empty()) {
      result.outcome = "unknown";
      result.text = fmt::format(
          "the new snapshot did not finish in time. The previous one covers the log up to entry {}",
          result.snapshot_index);
    }
    print_snapshot_result(flags, result);
    if (exit == kExitUsage) continue;
    if (result.outcome == "not_applied") exit = std::max(exit, kExitNotApplied);
    if (result.outcome == "unknown") exit = std::max(exit, kExitUnknown);
  }
  return exit;
}

Handover hand_over(const ClusterFlags& flags, const Cluster& cluster, uint64_t to) {
  const Time until = cluster.platform->now() + timeout_of(flags);
  const auto before = ask_status(cluster, std::min(timeout_of(flags) / 2, kStatusTimeout));
  const net::Status* leader = find_leader(before);
  if (leader == nullptr) {
    const NoLeader why = why_no_leader(flags, before);
    return {.exit = why.exit, .error = why.text};
  }
  if (leader->id() == to) {
    return {.exit = kExitDone, .leader = to, .term = leader->term(), .led_already = true};
  }
  net::NetMessage question;
  question.mutable_transfer()->set_to(to);
  Cluster only = cluster;
  std::erase_if(only.nodes,
                [&](const PeerAddress& node) { return node.id.value() != leader->id(); });
  const NodeAnswer answer = ask_nodes(only, question, left_until(cluster, until)).front();
  const std::string error =
      answer.error.empty() ? answer.message.command_reply().error() : answer.error;
  if (!error.empty()) {
    return {.exit = answer.message.command_reply().forbidden() ? kExitUsage : kExitNotApplied,
            .leader = leader->id(),
            .error = fmt::format("node {}: {}", leader->id(), error)};
  }
  bool is_known_to_lead = true;
  Duration poll_timeout = kFirstPollTimeout;
  while (cluster.platform->now() < until) {
    const auto answers = ask_status(cluster, poll_timeout);
    const net::Status* now = find_leader(answers);
    const net::Status* witness = now != nullptr ? now : find_follower(answers);
    if (witness == nullptr) poll_timeout = longer_poll_timeout(poll_timeout);
    if (witness != nullptr && witness->leader() != leader->id() &&
        witness->term() > leader->term()) {
      // A new leader was elected. This is a success if it is the node that the user has asked for,
      // or if the user has named no node (`to` is 0).
      return {.exit = to == 0 || witness->leader() == to ? kExitDone : kExitNotApplied,
              .leader = witness->leader(),
              .term = witness->term()};
    }
    if (now != nullptr && now->id() == leader->id() && now->term() > leader->term()) {
      return {.leader = now->id(),
              .error =
                  fmt::format("node {} handed leadership over, but is the leader again in term {}. "
                              "If it has a higher priority than the other nodes, they always hand "
                              "leadership back to it. In this case, lower its --priority first",
                              now->id(), now->term())};
    }
    const bool has_given_up =
        now != nullptr && now->id() == leader->id() && now->transfer_to() == 0;
    is_known_to_lead = now != nullptr && now->id() == leader->id();
    if (has_given_up) break;
    sleep_for(*cluster.platform, std::min(left_until(cluster, until), kPollInterval));
  }
  if (!is_known_to_lead) {
    return {.error = fmt::format("node {} has begun to hand over, but no node names a leader now. "
                                 "'tallyctl status' shows the state of the nodes",
                                 leader->id())};
  }
  return {
      .leader = leader->id(),
      .error = fmt::format("node {} is still the leader, because no other node took over in "
                           "time. 'tallyctl status' shows which nodes are down, behind, full or "
                           "outvoted",
                           leader->id())};
}

int transfer_command(const ClusterFlags& flags, const Cluster& cluster, uint64_t to) {
  const Handover result = hand_over(flags, cluster, to);
  const bool as_asked = result.exit == kExitDone;
  if (!result.error.empty()) {
    if (flags.json) {
      flags.console.print_json({{"outcome", "not_applied"},
                                {"value", Json()},
                                {"reason", result.error},
                                {"node", Json::null_if_zero(result.leader)}});
    }
    flags.console.print_error("tallyctl: {}\n", result.error);
  } else if (flags.json) {
    flags.console.print_json({{"outcome", as_asked ? "ok" : "not_applied"},
                              {"value", Json()},
                              {"reason", as_asked ? "none" : "another node leads"},
                              {"node", result.leader},
                              {"term", result.term}});
  } else {
    flags.console.print("node {} is{} the leader, term {}\n", result.leader,
                        result.led_already ? " already" : "", result.term);
  }
  if (result.error.empty() && !as_asked) {
    flags.console.print_error(
        "tallyctl: node {} became the leader instead of node {}. It may have a higher "
        "priority: see 'tallyctl members'\n",
        result.leader, to);
  }
  return result.exit;
}

}  // namespace tally::tools
