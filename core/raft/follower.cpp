// This file contains what a follower does in log replication (thesis §3.5): it receives log entries
// and snapshots from the leader, and acknowledges them.
#include <algorithm>
#include <utility>

#include "core/check.h"
#include "core/raft/raft.h"

namespace tally {
namespace {

// A message about a snapshot whose last index is above this limit must be forged. No group ever has
// so many entries, and calculations with indexes near 2^64 would overflow.
constexpr LogIndex kSnapshotIndexMax{uint64_t{1} << 62};
// If a leader sends something that no correct leader would send, this node ignores the leader for
// this number of election timeouts (see distrust()). During this time, the group can elect another
// leader.
constexpr int kDistrustTimeouts = 4;
// A leader without a quorum steps down after about one election timeout. One that is still in
// office after this many does not depend on a node that has been silent all the time.
constexpr int kIndependentLeaderTimeouts = 3;

}  // namespace

void Raft::on_append_request(NodeId from, AppendRequest& request) {
  if (request.term < term()) {
    refuse_stale_term(from, request.term);
    return;
  }
  if (!can_accept_leader(from, request.term)) return;
  skip_compacted(request);
  if (!is_plausible(request)) {
    note(NoteKind::impossible_append, from, request.prev_log_index.value());
    distrust(from);
    return;
  }
  if (from == distrusted()) return;
  follow(from, request.term, request.releases);
  record_leader_lease(request.lease);
  update_repair_index(from, request);
  const LogIndex prev = request.prev_log_index;
  // If compaction has removed the entry `prev`, the logs need not be compared. Compaction removes
  // only committed entries, and these are the same on all nodes.
  const bool compacted = prev < log_.base_index();
  if (!compacted && (prev > log_.last_index() || log_.term_at(prev) != request.prev_log_term)) {
    refuse_append(from, request);
    return;
  }
  if (!has_valid_member_changes(request)) {
    note(NoteKind::impossible_append, from, prev.value());
    distrust(from);
    return;
  }
  if (disk_full_) drop_new_entries(from, request);
  // If the answer to a snapshot was lost, the leader would otherwise send all its entries again.
  const LogIndex verified = std::max(prev + request.entries.size(), log_.base_index());
  const LogIndex leader_commit = request.commit_index;
  if (append_entries(request)) {
    note(NoteKind::entries_appended, from, next_persist_.first_index.value(),
         log_.last_index().value());
  } else if (!request.entries.empty()) {
    note(NoteKind::entries_already_held, from, verified.value());
  }
  verified_index_ = std::max(verified_index_, verified);
  // Commit only up to the last entry of the leader's request (thesis, figure 3.1). Any later
  // entries in this node's log have not been compared with the leader's log, and may differ from
  // it.
  advance_commit(std::min(leader_commit, verified));
  acknowledge(request, verified);
}

// Answers a message from a leader whose term is over. The answer contains the newer term, so that
// the old leader steps down.
void Raft::refuse_stale_term(NodeId from, Term stale) {
  note(NoteKind::append_refused_stale_term, from, stale.value(), term().value());
  // Reject the request, because its sender is no longer the leader. Other replies repeat the
  // request's heartbeat number (`round`) and send time, but this reply must not. The sender may be
  // re-elected before the reply arrives. It would then take these two values as proof that we
  // follow it, and could answer reads without a real quorum.
  send_when_state_durable(from, AppendReply{.term = term(),
                                            .success = false,
                                            .match_index = LogIndex(0),
                                            .conflict_index = LogIndex(0),
                                            .conflict_term = Term(0),
                                            .prev_log_index = LogIndex(0),
                                            .round = 0,
                                            .sent_at = Time::min(),
                                            .full = false,
                                            .repair = repair_id_,
                                            .votes_lost = votes_lost(),
                                            .priority = priority(),
                                            .feature_level = config_.feature_level});
}

// Returns true if this node can accept `from` as the leader of `term`. It cannot, for example, if
// it already knows another leader for that term (thesis §3.4).
// REQUIRES: `term` is not lower than the current term.
bool Raft::can_accept_leader(NodeId from, Term term) {
  if (!check_term_jump(from, term)) return false;
  const bool other_leads = term == hard_state_.term && leader_ != kNoNode && leader_ != from;
  if (term != Term(0) && !other_leads) return true;
  note(NoteKind::impossible_leader, from, term.value(), leader_.value());
  return false;
}

// The leader `from` has sent a message that breaks the rules of Raft. If it stayed leader, the
// group might never commit again. So stop answering it for a while, to make it lose its quorum and
// step down.
void Raft::distrust(NodeId from) {
  distrusted_ = from;
  distrusted_until_ = now_ + kDistrustTimeouts * config_.election_timeout_min;
}

// Returns false if `request` cannot come from a correct leader: its entries are out of order, or it
// contradicts a committed entry (thesis §3.6.3).
bool Raft::is_plausible(const AppendRequest& request) const {
  if (contradicts_committed(request.prev_log_index, request.prev_log_term)) return false;
  LogIndex index = request.prev_log_index;
  Term term = std::max(request.prev_log_term, Term(1));
  LogTime log_time;
  for (const Entry& entry : request.entries) {
    ++index;
    const bool in_order = entry.index == index && entry.term >= term && entry.log_time >= log_time;
    if (!in_order || contradicts_committed(index, entry.term)) return false;
    term = entry.term;
    log_time = entry.log_time;
  }
  return term <= request.term;
}

// Returns false if `request` contains an illegal membership change, such as replacing the voters
// without joint consensus.
// REQUIRES: the log contains the entry at request.prev_log_index.
bool Raft::has_valid_member_changes(const AppendRequest& request) const {
  const auto is_change = [](const Entry& entry) { return entry.type == EntryType::kMembers; };
  if (std::none_of(request.entries.begin(), request.entries.end(), is_change)) return true;
  // The log index of the last committed membership change. We only need to validate the changes
  // that come after it.
  const LogIndex committed_change_index = members_history_.front().index;
  Members before;
  for (const MembersAt& each : members_history_) {
    if (each.index <= std::max(committed_change_index, request.prev_log_index)) {
      before = each.members;
    }
  }
  for (const Entry& entry : request.entries) {
    if (entry.type != EntryType::kMembers || entry.index <= committed_change_index) continue;
    std::optional<Members> next = Members::decode(entry.data.view());
    // Check that `next` is a legal membership change from `before`. Without this check, an attacker
    // could send a list that throws out all honest nodes in one step. That list would take effect
    // at once, because Raft does not wait for a member list to be committed.
    if (!next || !next->is_valid_change_from(before)) return false;
    before = *std::move(next);
  }
  return true;
}

// Accepts `leader` as the leader of `term`. Called when a message from this leader has arrived.
// REQUIRES: can_accept_leader(leader, term)
void Raft::follow(NodeId leader, Term term, bool is_released) {
  if (term > hard_state_.term || leader_ != leader) {
    const bool campaigns = role_ == Role::kPreCandidate || role_ == Role::kCandidate;
    if (is_leader()) note_higher_term(leader, term);
    note(campaigns ? NoteKind::candidate_yields : NoteKind::leader_found, leader, term.value());
  }
  if (term > hard_state_.term || role_ != Role::kFollower) become_follower(term, leader);
  leader_ = leader;
  leader_heard_at_ = now_;
  quick_elections_left_ = 0;
  has_refused_older_log_ = false;
  is_released_ = is_released;
  if (would_replace_leader()) return;
  pre_votes_.clear();
  reset_election_deadline();
}

// Drops the entries from `request` that this node has already deleted from its log during
// compaction. They need not be checked, because they are committed, and every leader has the same
// committed entries (thesis §3.6.3).
void Raft::skip_compacted(AppendRequest& request) const {
  const LogIndex base = log_.base_index();
  if (request.prev_log_index >= base) return;
  const uint64_t skipped =
      std::min<uint64_t>(base - request.prev_log_index, request.entries.size());
  request.entries.erase(request.entries.begin(),
                        request.entries.begin() + static_cast<std::ptrdiff_t>(skipped));
  request.prev_log_index = request.prev_log_index + skipped;
  if (request.prev_log_index == base) request.prev_log_term = log_.term_at(base);
}

// Removes the new entries from `request`, because our disk is full and we cannot store them.
void Raft::drop_new_entries(NodeId from, AppendRequest& request) {
  const auto is_new = [&](const Entry& entry) {
    return entry.index > log_.last_index() || log_.term_at(entry.index) != entry.term;
  };
  const auto takes_room = [&](const Entry& entry) {
    // A new leader cannot start working until a quorum has stored its no-op entry. So we reserve
    // disk space for no-op entries, and accept them even when the disk is full.
    return is_new(entry) && entry.type != EntryType::kNoop;
  };
  const auto first = std::find_if(request.entries.begin(), request.entries.end(), takes_room);
  if (first == request.entries.end()) return;
  note(NoteKind::entries_not_taken, from, first->index.value() - 1);
  request.entries.erase(first, request.entries.end());
}

// Appends the entries of `request` to the log, and returns true if the log has changed. If an
// existing entry conflicts with a new one, the existing entry and all later ones are deleted.
bool Raft::append_entries(AppendRequest& request) {
  bool changed = false;
  for (Entry& entry : request.entries) {
    if (entry.index <= log_.last_index()) {
      // Skip an entry that the log already has. Replacing it would delete all later entries, which
      // this node may already have acknowledged.
      if (log_.term_at(entry.index) == entry.term) continue;
      CHECK(entry.index > commit_index_);  // is_plausible() has made sure of this
      note(NoteKind::log_truncated, kNoNode, entry.index.value(),
           log_.last_index() - entry.index + 1);
      log_.truncate_from(entry.index);
      const LogIndex kept = log_.last_index();
      forget_members_after(kept);
      durable_index_ = std::min(durable_index_, kept);
      verified_index_ = std::min(verified_index_, kept);
      for (PendingWrite& write : pending_writes_) {
        write.last_index = std::min(write.last_index, kept);
      }
    }
    next_persist_.merge({.first_index = entry.index});
    adopt_members_from(entry);
    log_.append(std::move(entry));
    changed = true;
  }
  return changed;
}

// Refuses an append, because the two logs do not match at prev_log_index (thesis §3.5). The answer
// names the highest index at which they may still match, so that the leader need not go back one
// entry at a time.
void Raft::refuse_append(NodeId from, const AppendRequest& request) {
  const LogIndex prev = request.prev_log_index;
  AppendReply reply;
  reply.term = term();
  reply.success = false;
  reply.prev_log_index = prev;
  reply.round = request.round;
  reply.sent_at = request.sent_at;
  reply.full = disk_full_;
  reply.repair = repair_id_;
  reply.votes_lost = votes_lost();
  reply.priority = priority();
  reply.feature_level = config_.feature_level;
  if (prev > log_.last_index()) {
    note(NoteKind::append_refused_log_short, from, prev.value(), log_.last_index().value());
  } else {
    note(NoteKind::append_refused_term_differs, from, prev.value());
  }
  reply.conflict_index = log_.find_last_possible_match(prev, request.prev_log_term);
  reply.conflict_term = log_.term_at(reply.conflict_index);
  send_when_state_durable(from, reply);
}

// Returns true if it is safe to acknowledge entries. It is not safe while our current term is still
// being written to disk. Nor is it safe while we are still deleting our old log after installing a
// snapshot.
bool Raft::may_acknowledge() const {
  // After installing a snapshot, acknowledge nothing until our old log is deleted from disk (a
  // "reset"). Until then, a restart with a damaged snapshot file would silently bring back the old
  // log, which lacks the entries that we had acknowledged.
  const auto is_reset = [](const PendingWrite& write) { return write.reset; };
  return durable_hard_state_.term == term() && !next_persist_.reset &&
         std::none_of(pending_writes_.begin(), pending_writes_.end(), is_reset);
}

// Tells the leader that our log matches its log up to the index `verified`. If some of those
// entries are not on disk yet, the acknowledgement is delayed until they have been written.
void Raft::acknowledge(const AppendRequest& request, LogIndex verified) {
  const bool may_answer = may_acknowledge();
  if (durable_index_ < verified || !may_answer) {
    // We cannot acknowledge the entries until the disk write is done, and more requests may arrive
    // meanwhile. One reply will answer them all. It must echo the newest request's `round` and
    // `sent_at`, so save these.
    if (!pending_ack_) pending_ack_ = RequestStamp{};
    pending_ack_->advance(request.round, request.sent_at);
    if (!may_answer) return;
    // If the request has entries, reply after the disk write. If it is only a heartbeat, reply now,
    // so that a slow disk does not make us seem dead.
    if (!request.entries.empty()) return;
  }
  send_success(std::min(durable_index_, verified), request.prev_log_index, request.round,
               request.sent_at);
}

// Tells the leader that this node durably holds the leader's log up to `match`.
void Raft::send_success(LogIndex match, LogIndex prev, uint64_t round, Time sent_at) {
  send(leader_, AppendReply{.term = term(),
                            .success = true,
                            .match_index = match,
                            .conflict_index = LogIndex(0),
                            .conflict_term = Term(0),
                            .prev_log_index = prev,
                            .round = round,
                            .sent_at = sent_at,
                            .full = disk_full_,
                            .repair = repair_id_,
                            .votes_lost = votes_lost(),
                            .priority = priority(),
                            .feature_level = config_.feature_level});
}

// Returns true if `received` shows that a leader can do without this node (see postpone_repair()).
// A wrong guess costs only availability, because the repair itself follows its usual rules.
bool Raft::ends_postponement(const Received& received) {
  if (const auto* vote = std::get_if<VoteRequest>(&received.message)) {
    if (!vote->pre_vote) return true;  // its sender has won a pre-vote
    // One of two voters needs this answer to campaign. It promises nothing, and has no term.
    note(NoteKind::vote_refused_damaged, received.from);
    send(received.from,
         VoteReply{.term = Term(0), .pre_vote = true, .abstains = true, .sent_at = vote->sent_at});
    return false;
  }
  const auto* append = std::get_if<AppendRequest>(&received.message);
  if (append == nullptr || append->term < postponed_repair_->term) return false;
  if (append->term > postponed_repair_->term) postponed_repair_ = {append->term, append->sent_at};
  const Duration needed = kIndependentLeaderTimeouts * config_.election_timeout_min;
  return append->sent_at > Time::min() + needed &&
         append->sent_at - needed >= postponed_repair_->first_sent_at;
}

// After disk damage, a node repairs its log by copying entries from the leader. The leader's
// `request` says when the repair is complete, for example "once you have everything up to index
// 100". This function remembers that index. It does nothing if no repair is under way.
void Raft::update_repair_index(NodeId from, const AppendRequest& request) {
  if (!is_repairing()) return;
  // Our log may have been damaged more than once, so ignore a delayed message about an earlier
  // repair. It might ask us for too few entries, and the repair would end too early.
  const bool is_for_this_repair = request.repair == repair_id_;
  if (!is_for_this_repair || request.repair_index == LogIndex(0)) return;
  if (repair_index_ != request.repair_index) {
    note(NoteKind::repair_index_known, from, request.repair_index.value());
  }
  repair_index_ = request.repair_index;
}

// A node with a damaged log fetches the lost entries from the leader. This function checks whether
// they are all back on disk. If so, it marks the log as repaired.
void Raft::maybe_complete_repair() {
  if (!is_repairing() || repair_index_ == LogIndex(0) || next_persist_.completes_repair) return;
  if (verified_index_ < repair_index_ || durable_index_ < repair_index_) return;
  const bool under_way =
      std::any_of(pending_writes_.begin(), pending_writes_.end(),
                  [](const PendingWrite& write) { return write.completes_repair; });
  next_persist_.completes_repair = !under_way;
}

// Called after a sync. Sends the acknowledgement that had to wait until its entries were durable.
void Raft::maybe_acknowledge_synced() {
  if (!pending_ack_ || role_ != Role::kFollower || leader_ == kNoNode) return;
  if (!may_acknowledge()) return;
  const LogIndex match = std::min(durable_index_, verified_index_);
  send_success(match, match, pending_ack_->round, pending_ack_->sent_at);
  if (match == verified_index_) pending_ack_.reset();
}

// ---- Snapshots (thesis §5.2)

void Raft::on_snapshot_request(NodeId from, SnapshotRequest& request) {
  if (request.term < term()) {
    refuse_stale_term(from, request.term);
    return;
  }
  if (!can_accept_leader(from, request.term)) return;
  const EntryMark& last = request.id.last;
  const bool in_order = last.term > Term(0) && last.term <= request.term;
  if (!in_order || last.index > kSnapshotIndexMax || contradicts_committed(last.index, last.term)) {
    note(NoteKind::impossible_snapshot, from, last.index.value());
    distrust(from);
    return;
  }
  if (from == distrusted()) return;
  follow(from, request.term, /*is_released=*/false);
  record_leader_lease(request.lease);
  snapshot_stamp_.advance(request.round, request.sent_at);
  const LogIndex end = last.index;
  if (end <= commit_index_) {
    note(NoteKind::snapshot_piece_not_wanted, from, end.value(), commit_index_.value());
    // This node does not need the snapshot, because it has already committed all entries that the
    // snapshot covers. Acknowledge these entries as if they had arrived in an append.
    verified_index_ = std::max(verified_index_, end);
    AppendRequest empty_append;
    empty_append.prev_log_index = end;
    empty_append.round = request.round;
    empty_append.sent_at = request.sent_at;
    acknowledge(empty_append, end);
    return;
  }
  note(NoteKind::snapshot_piece_received, from, request.piece + 1, request.id.piece_count);
  out_->notes.back().snapshot_index = end;
  out_->snapshot_pieces.push_back(std::move(request));
}

std::optional<SnapshotReply> Raft::reply_to_piece(SnapshotReply reply) const {
  const bool follows = reply.term == term() && !is_leader() && leader_ != kNoNode;
  if (!follows || !is_term_durable()) return std::nullopt;
  // This node may have forgotten a newer term, and the reply cannot say that it is damaged. So it
  // must not confirm that the leader still leads.
  if (is_repairing()) reply.round = 0;
  return reply;
}

// Installs a snapshot from the leader, once the snapshot is durable. If the log on disk already
// contains the snapshot's last entry, the entries after it are kept (thesis §5.2). Otherwise, the
// snapshot replaces the whole log.
void Raft::on_snapshot_installed(const SnapshotInstalled& installed) {
  const EntryMark& last = installed.id.last;
  if (!snapshot_ || snapshot_->last.index < last.index) snapshot_ = installed.id;
  if (last.index <= commit_index_) {
    note(NoteKind::snapshot_abandoned, kNoNode, last.index.value(), commit_index_.value());
    return;
  }
  const bool log_has_last_entry = log_.contains(last) && durable_index_ >= last.index;
  if (!log_has_last_entry && is_leader()) {
    // This should be impossible: a leader never needs another node's snapshot to catch up. Only a
    // forged message can lead here, so report it and step down.
    note(NoteKind::impossible_snapshot, kNoNode, last.index.value());
    become_follower(term(), kNoNode);
  }
  // Cancel any election that this node is running. The snapshot brings its own list of members, so
  // the set of voters may change.
  if (!log_has_last_entry && role_ != Role::kFollower) become_follower(term(), kNoNode);
  note(NoteKind::snapshot_installed, kNoNode, last.index.value(), log_.base_index().value() + 1);
  if (log_has_last_entry) {
    log_.compact(last.index);
  } else {
    log_.reset(last);
    // Entries after the snapshot may have been compared with the leader's, but they are gone.
    verified_index_ = std::min(verified_index_, last.index);
    durable_index_ = last.index;
    for (PendingWrite& write : pending_writes_) write.last_index = last.index;
    next_persist_.merge({.reset = true});
    forget_members_after(commit_index_);
    if (!installed.members.list().empty()) members_history_ = {{last.index, installed.members}};
  }
  advance_commit(last.index);
  verified_index_ = std::max(verified_index_, last.index);
  out_->must_restore_snapshot = true;
  if (role_ != Role::kFollower || leader_ == kNoNode) return;
  AppendRequest empty_append;
  empty_append.prev_log_index = last.index;
  empty_append.round = snapshot_stamp_.round;
  empty_append.sent_at = snapshot_stamp_.sent_at;
  acknowledge(empty_append, last.index);
}

// Handles the news that the leader has committed an entry.
void Raft::on_committed(const Committed& committed) {
  // The leader has named the index and term of a committed entry. If our log has an entry with that
  // index and term, both logs are identical up to there (thesis §3.5). So we can safely commit that
  // far.
  if (log_.contains({committed.index, committed.term, LogTime()})) advance_commit(committed.index);
}

// Raises the commit index to `index`. Does nothing if it is already that high.
void Raft::advance_commit(LogIndex index) {
  if (index <= commit_index_) return;
  CHECK(index <= log_.last_index());
  commit_index_ = index;
  tried_nodes_.clear();
  while (members_history_.size() > 1 && members_history_[1].index <= index) {
    members_history_.erase(members_history_.begin());
    if (may_campaign()) continue;
    // This node has lost its vote for good, so pre-votes must no longer make it a candidate.
    pre_votes_.clear();
    if (role_ == Role::kPreCandidate) role_ = Role::kFollower;
  }
  note(NoteKind::committed, kNoNode, index.value());
}

}  // namespace tally
