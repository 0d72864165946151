#include "net/server/group_log.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "net/server/readiness.h"

namespace tally {
namespace {

// After a node has failed to use an entry or a snapshot from the leader, it reports the problem for
// this many election timeouts.
constexpr int64_t kObstacleTimeouts = 5;

// Returns true if events of this kind are interesting for an operator. The node's text log contains
// only these events. All others are only counted in the metrics.
bool is_worth_logging(NoteKind kind) {
  switch (kind) {
    case NoteKind::election_timeout:
    case NoteKind::became_leader:
    case NoteKind::leader_found:
    case NoteKind::stepped_down_higher_term:
    case NoteKind::stepped_down_no_quorum:
    case NoteKind::stepped_down_no_commit:
    case NoteKind::stepped_down_slow_disk:
    case NoteKind::stepped_down_full_disk:
    case NoteKind::disk_full:
    case NoteKind::disk_has_room:
    case NoteKind::repair_begun:
    case NoteKind::repair_waits:
    case NoteKind::repair_complete:
    case NoteKind::follower_damaged:
    case NoteKind::follower_whole:
    case NoteKind::follower_lost_entries:
    case NoteKind::transfer_begun:
    case NoteKind::transfer_refused:
    case NoteKind::transfer_given_up:
    case NoteKind::transfer_received:
    case NoteKind::log_truncated:
    case NoteKind::snapshot_needed:
    case NoteKind::snapshot_installed:
    case NoteKind::snapshot_failed:
    case NoteKind::snapshot_saved:
    case NoteKind::recovered:
    case NoteKind::recovered_torn_tail:
    case NoteKind::leader_gone:
    case NoteKind::feature_level_raised:
    case NoteKind::request_lost_leadership: return true;
    default: return false;
  }
}

}  // namespace

void GroupLog::on_step(Time at, const Node& node, const Wal& wal, const GroupDirectory& directory) {
  for (const Note& note : node.last_notes()) {
    const bool is_futile = note.kind == NoteKind::election_timeout && !missing_founders_.empty();
    if (is_worth_logging(note.kind) && !is_futile) line("info", note_text(note));
    if (note.kind == NoteKind::session_table_full || is_impossible(note.kind)) {
      event(
          note_text(note) +
          (node.raft().distrusted() == kNoNode
               ? ""
               : ". If this keeps happening, run 'tallyctl status' to see how to repair the node"));
    }
    if (note.kind == NoteKind::disk_full && directory.disk().lacks_inodes()) {
      line("warning", "writes are refused until inodes are free in " + directory.path());
    } else if (note.kind == NoteKind::disk_full) {
      line("warning", fmt::format("writes are refused until {} bytes are free in {}{}",
                                  wal.room_needed_bytes(), directory.path(),
                                  free_now_text(directory.disk().free_bytes())));
    }
  }
  if (wal.snapshot_damage() != snapshot_damage_) {
    snapshot_damage_ = wal.snapshot_damage();
    line("warning", snapshot_damage_ + "; the node takes a new snapshot. Check the disk");
  }
  if (const TimedCall& call = node.last_longest_call(); call.time > options_.heartbeat_interval) {
    event(fmt::format(
        "{} took {} ms, which is longer than a heartbeat. All groups of this node "
        "have waited for it",
        call.entry == LogIndex(0)
            ? fmt::format("a query after entry {}", node.state().applied_index().value())
            : fmt::format("applying entry {}", call.entry.value()),
        call.time / std::chrono::milliseconds(1)));
  }
  log_differences(node);
  if (!node.last_obstacle().empty()) {
    obstacle_ = node.last_obstacle().substr(0, kFrameTextBytesMax);
    if (at >= obstacle_until_) line("warning", obstacle_);
    // The leader keeps sending the data that this node cannot use. So if no new error follows soon,
    // the problem is solved, and the status should stop showing it.
    obstacle_until_ = at + kObstacleTimeouts * options_.election_timeout_min;
  }
}

void GroupLog::log_differences(const Node& node) {
  if (const auto& found = node.comparison().differences(); found != differences_) {
    for (const auto& [peer, index] : found) {
      if (differences_.contains(peer)) continue;
      line("warning", fmt::format("the states of this node and node {} differ after entry {}. Run "
                                  "'tallyctl status'",
                                  peer.value(), index.value()));
    }
    differences_ = found;
    if (found.empty()) line("info", "no member has another state any more");
  }
  if (std::exchange(is_outvoted_, node.raft().is_outvoted()) == node.raft().is_outvoted()) return;
  if (!is_outvoted_) return line("info", "this node answers from its own state again");
  line("warning",
       "a majority has another state, so this node neither leads nor answers from its own");
}

void GroupLog::on_missing_founders(const std::vector<NodeId>& missing) {
  if (missing == missing_founders_) return;
  missing_founders_ = missing;
  std::vector<uint64_t> ids;
  for (const NodeId id : missing) ids.push_back(id.value());
  if (missing.empty()) return line("info", "all first members have met");
  event(fmt::format(
      "waiting for node{} {}: a cluster is founded only when all its first members have met",
      missing.size() == 1 ? "" : "s", fmt::join(ids, ", ")));
}

void GroupLog::add_to(net::Status& status, Time now) const {
  if (now < obstacle_until_) status.set_obstacle(obstacle_);
}

}  // namespace tally
