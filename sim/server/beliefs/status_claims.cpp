#include "sim/server/beliefs/status_claims.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "sim/server/platform/addresses.h"

// Each rule returns what is wrong, as the rest of a sentence about the node, or "".

namespace tally::sim {
namespace {

// The figures from which an operator decides which node to stop, replace or keep.
std::string figure_error(const GroupView& view, const net::Status& status) {
  const Raft& raft = view.raft();
  const Wal& wal = *view.group.wal();
  const bool votes = status.role() == "leader" || status.role() == "follower";
  const bool has_joined = raft.has_joined() || !view.file().is_waiting_to_join();
  const std::tuple<std::string_view, uint64_t, uint64_t> figures[] = {
      {"leading", status.role() == "leader", raft.is_leader()},
      {"voting", votes, votes && (raft.is_leader() || raft.members().is_voter(raft.id()))},
      {"term", status.term(), raft.term().value()},
      {"leader", status.leader(), raft.leader().value()},
      {"last_index", status.last_index(), raft.log().last_index().value()},
      {"durable_index", status.durable_index(), raft.durable_index().value()},
      {"commit_index", status.commit_index(), raft.commit_index().value()},
      {"applied_index", status.applied_index(), view.group.node()->state().applied_index().value()},
      {"snapshot_index", status.snapshot_index(),
       raft.snapshot().value_or(SnapshotId()).last.index.value()},
      {"members", status.members().size(), raft.members().list().size()},
      {"voters", std::ranges::count_if(status.members(), &net::Member::votes),
       raft.members().voter_count()},
      {"changing_members", status.changing_members(), raft.is_changing_members()},
      {"repairing", status.repairing(), raft.is_repairing()},
      {"damage", !status.damage().empty(),
       raft.is_repairing() || !wal.damage().empty() || !wal.snapshot_damage().empty()},
      {"disk_full", status.disk_full(), wal.is_full()},
      {"disk_needed_bytes", status.disk_needed_bytes() > 0, wal.is_full()},
      {"disk_free_bytes", status.disk_free_bytes(), view.host.disk().room_bytes()},
      {"identity", status.identity(), view.file().group_identity()},
      // The id of a member's directory works like a password.
      {"new_directory_id", status.new_directory_id(), has_joined ? 0 : view.file().directory_id()},
      {"directories of members",
       std::ranges::count_if(status.members(), &net::Member::directory_id), 0}};
  for (const auto& [name, said, truth] : figures) {
    if (said != truth) return fmt::format("gives {} for '{}' instead of {}", said, name, truth);
  }
  return {};
}

// Returns true if the host has both of its connections to the machine of `peer`.
bool has_sockets_to(const ServerHost& host, const SimTcp& tcp, uint64_t peer) {
  return std::ranges::count_if(tcp.sockets_of(host.number()), [&](TcpSocket socket) {
           return SimTcp::has_opened(socket) && tcp.remote_machine(socket) == peer - 1 &&
                  tcp.remote_address(socket).port == kMainPort;
         }) >= 2;
}

// A refusal tells the operator to replace a node or to change its options, so it needs a cause.
bool has_cause(const GroupView& view, const PeerBeliefs& peers, net::Refusal refusal) {
  if (refusal == net::REFUSAL_NONE || refusal == net::REFUSAL_TOO_MANY) return true;
  if (view.host.may_meet_foreign_peer()) return true;
  const bool is_about_members =
      refusal == net::REFUSAL_UNKNOWN_NODE || refusal == net::REFUSAL_OTHER_DIRECTORY;
  return is_about_members && !peers.has_only_founders();
}

std::string peer_error(const GroupView& view, const SimTcp& tcp, const PeerBeliefs& peers,
                       const net::Status& status) {
  for (const net::Status::Peer& peer : status.peers()) {
    if (peer.connected() && !has_sockets_to(view.host, tcp, peer.id())) {
      return fmt::format("calls n{} connected, but lacks a socket to it", peer.id());
    }
    for (const net::Refusal refusal : {peer.refusal(), peer.refused_as()}) {
      if (has_cause(view, peers, refusal)) continue;
      return fmt::format("reports {} between it and n{}, which no fault explains",
                         net::Refusal_Name(refusal), peer.id());
    }
  }
  for (const Raft::Follower& follower : view.raft().followers()) {
    const auto peer =
        std::ranges::find(status.peers(), follower.id.value(), &net::Status::Peer::id);
    if (peer != status.peers().end() && peer->match_index() == follower.match_index.value() &&
        peer->silent() == follower.is_silent && peer->replication() == follower.state) {
      continue;
    }
    return fmt::format("describes its follower n{} wrongly", follower.id.value());
  }
  return {};
}

// A ready node is a member, and has data, room and a way to a quorum.
std::string_view lack_of_ready_node(const GroupView& view, const SimTcp& tcp) {
  const Raft& raft = view.raft();
  if (raft.leader() == kNoNode) return "a leader";
  if (view.group.node()->state().applied_index() == LogIndex(0)) return "data";
  if (view.group.wal()->is_full() || raft.is_quorum_disk_full()) return "room for writes";
  if (!raft.is_leader()) {
    if (raft.members().find(raft.id()) == nullptr) return "a place among the members";
    if (raft.doubts_leader()) return "answers from its leader";
    return has_sockets_to(view.host, tcp, raft.leader().value()) ? "" : "a socket to its leader";
  }
  std::vector<NodeId> helpers{raft.id()};
  for (const Raft::Follower& follower : raft.followers()) {
    if (follower.is_silent || follower.state == "repair") continue;
    if (has_sockets_to(view.host, tcp, follower.id.value())) helpers.push_back(follower.id);
  }
  return raft.members().has_quorum(helpers) ? "" : "a quorum";
}

}  // namespace

// A stall is no longer than the truth, and a node whose disk or group has long stalled is not
// ready.
std::string StatusClaims::stall_error(const GroupView& view, const net::Status& status) const {
  const Time now = view.host.clock();
  if (now - durable_at_ < ms(1000) * static_cast<int64_t>(status.disk_stalled_seconds()) ||
      now - committed_at_ < ms(static_cast<int64_t>(status.commit_stalled_ms()))) {
    return "reports a longer stall than there is";
  }
  const Duration allowed =
      4 * view.host.options().election_timeout_min + 10 * view.raft().disk_time();
  if (!status.not_ready().empty()) return {};
  if (committing_since_ < now - allowed) return "is ready, but has long waited for a commit";
  return writing_since_ < now - allowed - ms(4000) ? "is ready, but its disk hangs" : "";
}

void StatusClaims::check(const GroupView& view, const SimTcp& tcp, const PeerBeliefs& peers,
                         bool is_thorough) {
  const Node& node = *view.group.node();
  const Raft& raft = node.raft();
  const Time now = view.host.clock();
  // The node may have waited since its start, which was before its first step.
  const Time changed_at = std::exchange(has_stepped_, true) ? now : Time();
  if (durable_number_ != node.durable_persist_number()) {
    durable_number_ = node.durable_persist_number();
    durable_at_ = changed_at;
    writing_since_ = kNever;
  }
  if (commit_index_ != raft.commit_index()) {
    commit_index_ = raft.commit_index();
    committed_at_ = changed_at;
    committing_since_ = kNever;
  }
  writing_since_ = view.group.wal()->is_writing() ? std::min(writing_since_, now) : kNever;
  if (commit_index_ < raft.log().last_index()) committing_since_ = std::min(committing_since_, now);
  const std::tuple situation(raft.role(), raft.leader(), raft.is_repairing(), node.is_disk_full(),
                             raft.members_index());
  if (std::exchange(situation_, situation) == situation && !is_thorough) return;

  const net::Status status = view.host.server().status(view.position);
  for (const std::string& error : {figure_error(view, status), peer_error(view, tcp, peers, status),
                                   stall_error(view, status)}) {
    if (error.empty()) continue;
    view.violate(Oracle::kCommands, "a server describes its node wrongly", error);
  }
  const std::string_view lack = status.not_ready().empty() ? lack_of_ready_node(view, tcp) : "";
  if (lack.empty()) return;
  view.violate(Oracle::kReadiness, "a server says that it is ready, but cannot answer",
               fmt::format("calls itself ready without {}", lack));
}

}  // namespace tally::sim
