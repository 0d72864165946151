#include "net/server/node_status.h"

#include <chrono>
#include <string>

#include "net/identity/node_file.h"

namespace tally {
namespace {

const char* role_text(const Raft& raft) {
  if (raft.is_leader()) return "leader";
  if (raft.members().list().empty()) return "waiting";
  // It campaigns until it knows that its removal is committed, which it may never learn.
  if (raft.members().find(raft.id()) == nullptr) return "removed";
  if (raft.role() != Raft::Role::kFollower) return "candidate";
  return raft.members().is_voter(raft.id()) ? "follower" : "learner";
}

void describe_speed(const Node& node, net::Status& status) {
  const auto in_us = [](Duration time) {
    return static_cast<uint64_t>(time / std::chrono::microseconds(1));
  };
  const Duration sync_time = node.raft().disk_time();
  status.set_sync_us(in_us(sync_time));
  status.set_disk_slow(4 * sync_time >= node.config().raft.election_timeout_min);
  const Requests::Load load = node.load();
  status.set_commit_us(in_us(load.commit_time));
  status.set_queued_writes(load.queued_count);
  status.set_queue_us(in_us(load.queue_time));
  status.set_shed_requests(load.shed_count);
  status.set_overloaded(load.is_overloaded);
}

}  // namespace

void describe_node(const Node& node, const Wal& wal, const ServerOptions& options, Time now,
                   net::Status& status) {
  const Raft& raft = node.raft();
  status.set_role(role_text(raft));
  for (const Member& member : raft.members().list()) {
    net::Member& out = *status.add_members();
    out = to_message(member);
    out.clear_directory_id();
  }
  status.set_changing_members(raft.is_changing_members());
  status.set_priority(raft.priority());
  status.set_transfer_to(raft.transfer_to().value());
  status.set_term(raft.term().value());
  status.set_leader(raft.leader().value());
  status.set_first_index(raft.log().base().index.value() + 1);
  status.set_last_index(raft.log().last_index().value());
  status.set_durable_index(raft.durable_index().value());
  status.set_commit_index(raft.commit_index().value());
  status.set_applied_index(node.state().applied_index().value());
  status.set_snapshot_index(raft.snapshot() ? raft.snapshot()->last.index.value() : 0);
  status.set_counters(node.state().machine().record_count());
  status.set_sessions(node.state().session_count());
  status.set_sessions_max(options.session_count_max);
  status.set_keys(node.state().key_count());
  status.set_keys_max(options.key_count_max);
  status.set_sessions_per_address_max(options.address_session_count_max);
  status.set_counters_max(options.record_count_max);
  if (!node.state().is_within_entry()) status.set_state_hash(node.state().state_hash());
  status.set_outvoted(raft.is_outvoted());
  for (net::Status::Peer& peer : *status.mutable_peers()) {
    const auto found = node.comparison().differences().find(NodeId(peer.id()));
    if (found != node.comparison().differences().end()) peer.set_differs_at(found->second.value());
  }
  status.set_waiting(node.waiting_count());
  describe_speed(node, status);
  for (const Raft::Follower& follower : raft.followers()) {
    for (net::Status::Peer& peer : *status.mutable_peers()) {
      if (peer.id() != follower.id.value()) continue;
      peer.set_replication(std::string(follower.state));
      peer.set_match_index(follower.match_index.value());
      peer.set_snapshot_pieces(follower.piece_count);
      peer.set_snapshot_pieces_received(follower.received_piece_count);
      peer.set_silent(follower.is_silent);
      peer.set_silent_ms(static_cast<uint64_t>(
          std::chrono::duration_cast<std::chrono::milliseconds>(now - follower.contact_at)
              .count()));
    }
  }
  status.set_disk_full(wal.is_full());
  status.set_disk_needed_bytes(wal.room_needed_bytes());
  status.set_quorum_full(raft.is_quorum_disk_full());
  status.set_distrusted(raft.distrusted().value());
  status.set_repairing(raft.is_repairing());
  status.set_repair_index(raft.repair_index().value());
  status.set_damage(raft.is_repairing()             ? node.message()
                    : wal.snapshot_damage().empty() ? wal.damage()
                                                    : wal.snapshot_damage());
}

}  // namespace tally
