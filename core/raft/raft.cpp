#include "core/raft/raft.h"

#include <algorithm>
#include <utility>

#include "core/check.h"
#include "core/draw.h"
#include "core/raft/replaced.h"

namespace tally {
namespace {

// Every election needs a higher term. If a forged message set our term to the largest 64-bit
// number, there could never be another election. So a message may normally raise the term by at
// most this much.
constexpr uint64_t kTermStepMax = uint64_t{1} << 12;
// A node that has missed many elections may catch up by raising its term by at most this much in
// one jump.
constexpr uint64_t kTermJumpMax = uint64_t{1} << 32;

}  // namespace

Members initial_members(const RaftConfig& config) {
  std::vector<Member> members;
  for (NodeId voter : config.voters) members.push_back({.id = voter});
  return Members(std::move(members));
}

std::string config_error(const RaftConfig& config) {
  if (config.id == kNoNode) return "node id 0 is reserved: ids start at 1";
  if (!config.voters.empty()) {
    if (std::find(config.voters.begin(), config.voters.end(), config.id) == config.voters.end()) {
      return fmt::format("node {} is not among the voters", config.id.value());
    }
    if (std::string error = members_error(initial_members(config).list()); !error.empty()) {
      return error;
    }
  }
  if (config.heartbeat_interval <= Duration(0)) return "the heartbeat interval must be above 0";
  if (config.election_timeout_min < 2 * config.heartbeat_interval) {
    return fmt::format(
        "the minimum election timeout ({} us) must be at least twice the heartbeat interval ({} "
        "us)",
        config.election_timeout_min.count() / 1000, config.heartbeat_interval.count() / 1000);
  }
  if (config.deferral < Duration(0) || config.deferral > config.heartbeat_interval) {
    return fmt::format(
        "the delay for deferred followers ({} us) must be between 0 and the heartbeat interval ({} "
        "us)",
        config.deferral.count() / 1000, config.heartbeat_interval.count() / 1000);
  }
  if (config.lease < Duration(0) || config.lease > config.election_timeout_min) {
    return fmt::format(
        "the lease ({} us) must be between 0 and the minimum election timeout ({} us)",
        config.lease.count() / 1000, config.election_timeout_min.count() / 1000);
  }
  if (config.append_entry_count_max == 0) {
    return "the limit for entries per append message must be at least 1";
  }
  if (config.inflight_append_count_max == 0) {
    return "the limit for append messages in flight must be at least 1";
  }
  return {};
}

void Output::Persist::merge(const Persist& later) {
  hard_state |= later.hard_state;
  completes_repair |= later.completes_repair;
  if (later.reset) {
    // We are merging two disk writes, and the later one deletes the whole log. So skip the entries
    // of the earlier write: they would be deleted anyway.
    reset = true;
    first_index = LogIndex(0);
  }
  const bool earlier = first_index == LogIndex(0) || later.first_index < first_index;
  if (later.first_index != LogIndex(0) && earlier) first_index = later.first_index;
}

void Output::clear() {
  send_now.clear();
  send_when_durable.clear();
  persist = {};
  persist_number = 0;
  accepted.clear();
  refused.clear();
  reads_ready.clear();
  reads_refused.clear();
  snapshot_sends.clear();
  snapshot_pieces.clear();
  must_restore_snapshot = false;
  must_test_leader = false;
  test_bytes = 0;
  lost_leadership = false;
  deadline = kNever;
  notes.clear();
}

Raft::Raft(const RaftConfig& config, HardState hard_state, Log log,
           std::optional<SnapshotId> snapshot, Time now, uint64_t repair_id, const Members& members)
    : config_(config),
      now_(now),
      hard_state_(hard_state),
      log_(std::move(log)),
      snapshot_(snapshot),
      priority_(config.priority),
      repair_id_(repair_id),
      next_handover_at_(now) {
  const std::string error = config_error(config_);
  CHECK(error.empty(), "{}", error);
  // The leader's snapshot may have reached the disk before its term did. The node has then sent no
  // vote in that term.
  if (snapshot_ && snapshot_->last.term > hard_state_.term) {
    hard_state_ = {snapshot_->last.term, votes_lost() ? kForgottenVote : kNoNode};
  }
  if (snapshot_) commit_index_ = snapshot_->last.index;
  CHECK(commit_index_ >= log_.base_index() && commit_index_ <= log_.last_index(),
        "a snapshot up to {} beside a log of {}..{}", commit_index_.value(),
        log_.base_index().value() + 1, log_.last_index().value());
  if (members.list().empty()) {
    members_history_.push_back({LogIndex(0), initial_members(config_)});
  } else {
    members_history_.push_back({commit_index_, members});
  }
  for (LogIndex i = commit_index_ + 1; i <= log_.last_index(); ++i) adopt_members_from(log_.at(i));
  reset_election_deadline();
}

void Raft::step(Time now, std::span<Input> inputs, Output& out) {
  CHECK(now >= now_, "time went back by {} ns", (now_ - now).count());
  now_ = now;
  out_ = &out;
  out.clear();
  uint64_t forwarded_bytes = 0;
  for (Input& input : inputs) {
    if (auto* received = std::get_if<Received>(&input)) {
      on_received(*received);
    } else if (auto* read = std::get_if<ReadRequest>(&input)) {
      on_read_request(*read);
    } else if (const auto* committed = std::get_if<Committed>(&input)) {
      on_committed(*committed);
    } else if (auto* synced = std::get_if<Synced>(&input)) {
      on_synced(synced->persist_number);
    } else if (auto* saved = std::get_if<SnapshotSaved>(&input)) {
      on_snapshot_saved(*saved);
    } else if (auto* installed = std::get_if<SnapshotInstalled>(&input)) {
      on_snapshot_installed(*installed);
    } else if (auto* storage = std::get_if<StorageFull>(&input)) {
      on_storage_full(storage->full);
    } else if (auto* transfer = std::get_if<Transfer>(&input)) {
      on_transfer(*transfer);
    } else if (auto* gone = std::get_if<PeerGone>(&input)) {
      on_peer_gone(gone->node);
    } else if (const auto* forwarded = std::get_if<Forwarded>(&input)) {
      on_forwarded(forwarded_bytes += forwarded->bytes);
    } else if (std::holds_alternative<LeaderAnswered>(input)) {
      trust_leader();
    } else if (std::holds_alternative<PartlySynced>(input)) {
      on_disk_progress();
    }
  }
  // Do whatever is due by now, such as starting an election, or stepping down after losing contact
  // with the quorum.
  handle_timeouts();
  for (Input& input : inputs) {
    if (const auto* change = std::get_if<ChangeMembers>(&input)) on_change_members(*change);
  }
  // Handle proposals only after handle_timeouts(), in case the leader's clock has jumped ahead, say
  // by an hour. handle_timeouts() then finds that no follower has answered for an hour, and makes
  // the leader step down. If proposals came first, their entries would get the wrong time, and
  // client sessions would expire an hour early.
  for (Input& input : inputs) {
    if (auto* propose = std::get_if<Propose>(&input)) on_propose(*propose);
  }
  if (is_leader()) advance_members_change();
  if (is_leader()) {
    confirm_reads();
    maybe_hand_over();
    advance_transfer();
    replicate();
  }
  maybe_complete_repair();
  finish_step();
  out_ = nullptr;
}

void Raft::on_received(Received& received) {
  if (postponed_repair_ && !ends_postponement(received)) return;
  postponed_repair_.reset();
  if (auto* append = std::get_if<AppendRequest>(&received.message)) {
    on_append_request(received.from, *append);
  } else if (auto* append_reply = std::get_if<AppendReply>(&received.message)) {
    on_append_reply(received.from, *append_reply);
  } else if (auto* vote = std::get_if<VoteRequest>(&received.message)) {
    on_vote_request(received.from, *vote);
  } else if (auto* vote_reply = std::get_if<VoteReply>(&received.message)) {
    on_vote_reply(received.from, *vote_reply);
  } else if (auto* snapshot = std::get_if<SnapshotRequest>(&received.message)) {
    on_snapshot_request(received.from, *snapshot);
  } else if (auto* snapshot_reply = std::get_if<SnapshotReply>(&received.message)) {
    on_snapshot_reply(received.from, *snapshot_reply);
  } else if (auto* timeout_now = std::get_if<TimeoutNow>(&received.message)) {
    on_timeout_now(received.from, *timeout_now);
  } else {
    CHECK(false, "not a Raft message");
  }
}

// Called when all write requests up to the number `persist_number` are on disk (see
// Output::persist).
void Raft::on_synced(uint64_t persist_number) {
  on_disk_progress();
  const bool was_writing_vote = is_writing_vote();
  while (!pending_writes_.empty() && pending_writes_.front().number <= persist_number) {
    durable_index_ = pending_writes_.front().last_index;
    durable_hard_state_ = pending_writes_.front().hard_state;
    if (pending_writes_.front().completes_repair) {
      note(NoteKind::repair_complete, kNoNode, durable_index_.value());
      repair_id_ = 0;
      reset_election_deadline();
    }
    pending_writes_.pop_front();
  }
  if (was_writing_vote && !is_writing_vote() && leader_ == kNoNode) {
    // The vote leaves only now, and the other disks may be as slow. If candidates split the votes,
    // their next attempts must lie more than a round trip apart.
    Duration least = std::min(Patience::kFactor * disk_time(), config_.election_timeout_min);
    if (role_ == Role::kCandidate) least = std::max(least, answers_.after(answers_.newest()));
    if (election_deadline_ < now_ + least) reset_election_deadline(least);
  }
  maybe_acknowledge_synced();
  if (role_ == Role::kCandidate) maybe_become_leader();
  if (is_leader()) maybe_commit();
}

void Raft::on_snapshot_saved(const SnapshotSaved& saved) {
  const SnapshotId& id = saved.id;
  CHECK(id.last.index <= commit_index_ && saved.base <= id.last.index &&
            saved.base <= std::max(durable_index_, log_.base_index()),
        "a snapshot up to {}, committed is {}, durable {}", id.last.index.value(),
        commit_index_.value(), durable_index_.value());
  // Ignore this snapshot if a newer one has arrived from the leader in the meantime.
  if (snapshot_ && snapshot_->last.index >= id.last.index) return;
  snapshot_ = id;
  if (saved.base > log_.base_index()) log_.compact(saved.base);
  note(NoteKind::snapshot_saved, kNoNode, id.last.index.value(), log_.base_index().value() + 1);
}

// A leader with a full disk steps down, so that a node with room on its disk can take over. If no
// node has room, this node may be elected again. It can then answer reads, but takes no commands.
void Raft::on_storage_full(bool full) {
  disk_full_ = full;
  if (!full || !is_leader() || !can_others_lead()) return;
  note(NoteKind::stepped_down_full_disk, kNoNode, term().value());
  become_follower(term(), kNoNode);
}

void Raft::on_disk_progress() {
  if (pending_writes_.empty() || now_ == disk_busy_since_) return;
  disk_patience_.record(now_, now_ - std::exchange(disk_busy_since_, now_));
}

Duration Raft::round_timeout() const { return std::max(answers_.limit(), disk_patience_.limit()); }

// Does everything that is due because time has passed.
void Raft::handle_timeouts() {
  if (!is_leader()) {
    if (now_ < election_deadline_) return test_leader();
    if (quick_elections_left_ > 0) --quick_elections_left_;
    if (is_repairing() || !(may_campaign() || blocks_election())) {
      // This node must not start an election, because its log is damaged or because it is not
      // allowed to become the leader. It waits until a leader contacts it.
      if (!hears_leader()) {
        become_follower(term(), kNoNode);
        note(is_repairing() ? NoteKind::repair_waits : NoteKind::waits_without_vote);
      }
      reset_election_deadline();
    } else if (is_writing_vote()) {
      // The election has not failed: this node's vote has not even left.
      reset_election_deadline();
    } else {
      start_pre_vote();
    }
    return test_leader();
  }
  check_quorum_contact();
  if (is_leader()) check_service();
  if (is_leader() && leadership_->no_commit_before != Time::min() &&
      now_ >= leadership_->no_commit_before) {
    leadership_->no_commit_before = Time::min();
    maybe_commit();
  }
}

// Runs at the end of step(). Tells the caller, through `out_`, what to make durable and when to
// call step() again.
void Raft::finish_step() {
  if (!next_persist_.empty() && !postponed_repair_) {
    out_->persist = std::exchange(next_persist_, {});
    ++persist_number_;
    if (pending_writes_.empty()) disk_busy_since_ = now_;
    pending_writes_.push_back({persist_number_, log_.last_index(), hard_state_,
                               out_->persist.completes_repair, out_->persist.reset});
  }
  out_->persist_number = persist_number_;
  out_->deadline = next_deadline();
}

Time Raft::next_deadline() const {
  if (leader_ == kNoNode) return election_deadline_;
  if (!is_leader()) return std::min(election_deadline_, test_due_at_);
  Time deadline = leadership_->heartbeat_due_at;
  if (transfer_to() != kNoNode) deadline = std::min(deadline, leadership_->transfer_deadline);
  for (const Progress& progress : leadership_->followers) {
    if (progress.entries_due_at > now_) deadline = std::min(deadline, progress.entries_due_at);
  }
  if (leadership_->no_commit_before > now_) {
    deadline = std::min(deadline, leadership_->no_commit_before);
  }
  if (!leadership_->followers.empty()) {
    // That time is already over if a learner that has long been silent has just got a vote.
    const Time steps_down_at = quorum_contact_at() + answers_.limit();
    deadline = std::min(deadline, std::max(steps_down_at, now_ + Duration(1)));
  }
  return std::min(deadline, disk_deadline());
}

void Raft::note_higher_term(NodeId from, Term higher) {
  if (!is_leader()) {
    note(NoteKind::higher_term_seen, from, higher.value(), term().value());
  } else if (leadership_->is_stalled) {
    note(NoteKind::stepped_down_no_commit, kNoNode, term().value());
  } else {
    note(NoteKind::stepped_down_higher_term, from, higher.value(), term().value());
  }
}

// Returns true if this node may act on a message from a node that is in `term`.
//
// In Raft, it is always safe to follow a higher term. But if a message could raise the term to any
// value, a single forged message could use up all terms, and there could never be another election.
// So a message can raise this node's term only by a limited number (see kTermStepMax and
// kTermJumpMax). If the term of the message is still much higher than the raised term, the message
// is ignored.
//
// Honest nodes whose terms are far apart reach the same term again, because each message brings the
// terms closer together. After an attack, this takes no longer than the attack itself. Even an
// attacker who never stops needs decades to use up all terms.
bool Raft::check_term_jump(NodeId from, Term term) {
  if (term <= hard_state_.term + kTermStepMax) return true;
  note(NoteKind::impossible_term, from, term.value(), hard_state_.term.value());
  // Allow only one large jump of our term per election timeout. Otherwise, forged messages could
  // quickly push the term to the largest 64-bit number.
  if (now_ < next_term_jump_at_) return false;
  next_term_jump_at_ = now_ + config_.election_timeout_min;
  become_follower(std::min(term, hard_state_.term + kTermJumpMax), kNoNode);
  return term <= hard_state_.term + kTermStepMax;
}

std::vector<Member> Raft::reachable_members() const {
  std::vector<Member> result;
  for (auto each = members_history_.rbegin(); each != members_history_.rend(); ++each) {
    for (const Member& member : each->members.all()) {
      const auto is_same = [&](const Member& other) { return other.id == member.id; };
      if (std::none_of(result.begin(), result.end(), is_same)) result.push_back(member);
    }
  }
  return result;
}

// This node may have replaced a lost node with the same id. While it catches up with the log, it
// reads old lists of members that still contain the lost node. The vote in these lists belongs to
// the lost node, so this node must not use it.
bool Raft::is_listed_in(const Members& members) const {
  const Member* member = members.find(config_.id);
  return member != nullptr &&
         (config_.directory_id == 0 ||
          is_listed_node(member->directory_id, config_.directory_id, config_.voters.empty()));
}

// Returns true if this node may try to become the leader, because it is a voter.
//
// A voter that is being removed from the group may still become the leader until its removal is
// committed (thesis §4.2.2). Otherwise the group could be left without a leader. For example, the
// removed voter may be the only node whose log contains the entry with the removal. Its log is then
// longer than the logs of the other nodes, so it does not vote for any of them. If they cannot win
// an election without its vote, only the removed voter itself can win.
bool Raft::may_campaign() const {
  if (is_outvoted_) return false;
  return std::ranges::any_of(members_history_, [&](const MembersAt& each) {
    return each.members.is_voter(config_.id) && is_listed_in(each.members);
  });
}

// Deviation: a learner campaigns, too, if it has refused a candidate because of its older log. That
// log ends with a change of voters which a later leader has given up. In it, the learner has a
// vote, so the candidate cannot win, and it may refuse all other voters in its turn. The learner
// can win without a vote of its own. It leads until the voters have its log. So does an outvoted
// node.
bool Raft::blocks_election() const {
  return has_refused_older_log_ && std::ranges::any_of(members_history_, [&](const auto& each) {
           return is_listed_in(each.members);
         });
}

// If `entry` contains a new list of the group's members, this node switches to that list at once.
void Raft::adopt_members_from(const Entry& entry) {
  if (entry.type != EntryType::kMembers) return;
  std::optional<Members> members = Members::decode(entry.data.view());
  CHECK(members, "the members in entry {} do not decode", entry.index.value());
  members_history_.push_back({entry.index, *std::move(members)});
}

// Call this after removing the log entries after the index `last`. If any of these entries changed
// the group's members, this function undoes the change (thesis §4.1).
// REQUIRES: `last` is not below the commit index.
void Raft::forget_members_after(LogIndex last) {
  while (members_history_.back().index > last) members_history_.pop_back();
  pre_votes_.clear();  // this node may have lost its vote
}

// Records that the leader's lease lasts for the duration `lease`, counted from now. During a lease,
// the leader answers reads without asking a quorum. If this node becomes the next leader, it must
// not commit until the lease has ended. An earlier commit would make those reads stale.
void Raft::record_leader_lease(Duration lease) {
  if (lease <= Duration(0)) return;
  // `lease` may come from a forged message. So cap it at one election timeout, the longest that a
  // real lease can last.
  leases_end_at_ = std::max(leases_end_at_, now_ + std::min(lease, config_.election_timeout_min));
}

// Returns true if the entry at `index` is already committed on this node, and has a term other than
// `term`.
bool Raft::contradicts_committed(LogIndex index, Term term) const {
  return index >= log_.base_index() && index <= commit_index_ && log_.term_at(index) != term;
}

// Makes this node a follower in `term`. `leader` is kNoNode if the leader of this term is not known
// yet.
// REQUIRES: `term` is not lower than the current term.
void Raft::become_follower(Term term, NodeId leader) {
  CHECK(term >= hard_state_.term);
  if (is_leader()) {
    if (term > hard_state_.term && is_voted_out()) stand_back();
    fail_reads();
    out_->lost_leadership = true;
    leadership_.reset();
    reset_election_deadline();
  }
  // Normally, a node starts a new term with no vote cast. But if disk damage has erased its votes,
  // it may have voted in this term already. So mark the vote as used (kForgottenVote).
  if (term > hard_state_.term) set_hard_state(term, votes_lost() ? kForgottenVote : kNoNode);
  role_ = Role::kFollower;
  leader_ = leader;
  votes_.clear();
  pre_votes_.clear();
}

void Raft::set_hard_state(Term term, NodeId voted_for) {
  if (term > hard_state_.term) {
    // A new term begins. These variables describe what this node knew about the leader of the old
    // term, so they are reset.
    verified_index_ = LogIndex(0);
    repair_index_ = LogIndex(0);
    pending_ack_.reset();  // the new leader must not get an answer meant for the old one
    snapshot_stamp_ = {};
    election_attempt_ = 0;
    if (would_replace_leader()) count_turn(leader_);
    is_released_ = false;
    trust_leader();
  }
  hard_state_ = {term, voted_for};
  next_persist_.hard_state = true;
}

// Every election timeout is a new random number (thesis §3.4). Otherwise, two candidates that have
// split the votes once could do so again and again.
void Raft::reset_election_deadline(Duration least) {
  const bool quick = quick_elections_left_ > 0;
  const Duration timeout_min =
      std::max(least, quick ? config_.heartbeat_interval / 2 : config_.election_timeout_min);
  const uint64_t bits =
      draw(config_.seed, config_.id.value(), hard_state_.term.value(), ++election_attempt_);
  const uint64_t jitter_ns = scale(bits, static_cast<uint64_t>(timeout_min.count()));
  election_deadline_ = now_ + timeout_min + Duration(static_cast<int64_t>(jitter_ns));
  if (disk_full_ && can_others_lead()) election_deadline_ += 2 * config_.election_timeout_min;
}

void Raft::send(NodeId to, Message&& message) {
  // Construct the envelope directly in the vector, to avoid a slow extra move of the Message.
  Envelope& envelope = out_->send_now.emplace_back();
  envelope.from = endpoint_of(config_.id);
  envelope.to = endpoint_of(to);
  envelope.message = std::move(message);
}

// A node must save its term and vote to disk before it tells others about them, or it could forget
// them in a crash. This function holds `message` back until both are saved. It does not wait for
// log entries to be saved.
// REQUIRES: `message` does not acknowledge log entries.
void Raft::send_when_state_durable(NodeId to, Message&& message) {
  if (durable_hard_state_ == hard_state_ && !next_persist_.hard_state) {
    send(to, std::move(message));
  } else {
    out_->send_when_durable.push_back(
        Envelope{endpoint_of(config_.id), endpoint_of(to), std::move(message)});
  }
}

}  // namespace tally
