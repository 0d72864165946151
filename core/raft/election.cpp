// Elections: how nodes ask for votes and grant them, and how a candidate becomes the leader (thesis
// §3.4, §3.6.1, §4.2.3, §9.6).
#include <algorithm>

#include "core/check.h"
#include "core/raft/raft.h"

namespace tally {

// Asks the other nodes whether they would vote for this node (a pre-vote, thesis §9.6). Asking
// first keeps a node that cannot win from raising the term and disturbing the leader.
//
// A candidate goes on counting votes while it asks. Each voter's vote leaves before its pre-vote,
// so no speed of disks or links makes a candidate give up an election that it is about to win.
void Raft::start_pre_vote() {
  if (role_ != Role::kCandidate) role_ = Role::kPreCandidate;
  leader_ = kNoNode;
  pre_votes_.assign(1, config_.id);
  has_refused_older_log_ = false;
  reset_election_deadline();
  note(NoteKind::election_timeout, kNoNode, term().value() + 1);
  if (members().has_quorum(pre_votes_)) {
    start_election(/*transfer=*/false);
  } else {
    request_votes(/*pre_vote=*/true, /*transfer=*/false);
  }
}

// Returns how long an election gets once this node's vote has left, if that is more than an
// election timeout. Slow disks need no more, because voters refuse pre-votes while they write.
Duration Raft::election_patience() const {
  return std::max(Patience::after(election_time_, config_.election_timeout_min),
                  std::min(disk_patience_.needed(), config_.election_timeout_min));
}

// Gives the running election the time that the measurements ask for.
void Raft::wait_for_winner() {
  const Duration least = election_patience();
  if (election_deadline_ < now_ + least) reset_election_deadline(least);
  // This leaves two round trips for this node's own pre-vote. The end is as random as the deadline,
  // or nodes that refuse each other would always split their votes.
  if (least > config_.election_timeout_min) others_turn_ends_at_ = election_deadline_ + least / 2;
}

// Returns true if `candidate` must let the others go first. On slow links, nodes wait long after an
// election, but a restart makes a node forget that. One that keeps crashing would so be the first
// to ask each time, and would win all elections without ever committing.
bool Raft::has_had_its_turn(NodeId candidate) const {
  if (members().list().empty()) return false;
  // Only the newest candidates wait, as many as a quorum can do without. The rest are the others.
  const auto end = tried_candidates_.end();
  const auto leaves_quorum = [&](auto first) {
    return members().quorum_value<bool>(
        [&](NodeId id) { return std::find(first, end, id) == end; });
  };
  auto waiting = tried_candidates_.begin();
  while (!leaves_quorum(waiting)) ++waiting;
  // They queue, oldest first. If all were let in at once, they would split the votes.
  const auto found = std::find(waiting, end, candidate);
  return found != end && now_ < others_turn_ends_at_ + (found - waiting) * election_patience() / 2;
}

// Call this for news of the election in which this node has voted, even if it has given up. A late
// message counts only as the time that the election had, because it may be a single delay.
void Raft::time_election() {
  const bool has_voted = hard_state_.voted_for != kNoNode && durable_hard_state_ == hard_state_;
  if (!awaits_winner_ || !has_voted) return;
  election_time_ = std::min(now_ - voted_at_, election_time_max_);
}

void Raft::start_election(bool transfer) {
  role_ = Role::kCandidate;
  leader_ = kNoNode;
  set_hard_state(term() + 1, config_.id);
  awaits_winner_ = true;
  // The candidate's own vote is not durable yet, so it does not count. maybe_become_leader() adds
  // it as soon as it is durable.
  votes_.clear();
  pre_votes_.clear();
  reset_election_deadline();
  note(NoteKind::became_candidate, kNoNode, term().value());
  request_votes(/*pre_vote=*/false, transfer);
}

void Raft::request_votes(bool pre_vote, bool transfer) {
  VoteRequest request;
  request.term = pre_vote ? term() + 1 : term();
  request.pre_vote = pre_vote;
  request.last_log_index = log_.last_index();
  request.last_log_term = log_.last_term();
  request.transfer = transfer;
  for (const Member& member : members().all()) {
    if (member.id != config_.id && members().is_voter(member.id)) {
      send_when_state_durable(member.id, request);
    }
  }
}

// Makes this candidate the leader if it has the votes of a quorum.
void Raft::maybe_become_leader() {
  // A vote counts only if it is durable. Otherwise the voter could forget it in a crash and vote
  // for another candidate in the same term (thesis §3.8). This is also true for the candidate's own
  // vote.
  const bool own_vote_durable = durable_hard_state_ == hard_state_;
  const bool own_vote_counted = std::find(votes_.begin(), votes_.end(), config_.id) != votes_.end();
  if (own_vote_durable && !own_vote_counted) votes_.push_back(config_.id);
  if (own_vote_durable && members().has_quorum(votes_)) become_leader();
}

// Returns true if the candidate's log is at least as up-to-date as this node's log (thesis §3.6.1).
// The log whose last entry has the higher term is more up-to-date. If the terms are equal, the
// longer log is.
bool Raft::is_up_to_date(const VoteRequest& request) const {
  if (request.last_log_term != log_.last_term()) return request.last_log_term > log_.last_term();
  return request.last_log_index >= log_.last_index();
}

// Returns true if this node believes that a node other than `candidate` still leads. It then
// refuses to vote (thesis §4.2.3).
bool Raft::has_other_live_leader(NodeId candidate) const {
  // A leader can assume that it still leads: it would have stepped down if it had lost contact with
  // a quorum.
  if (is_leader()) return true;
  return leader_ != kNoNode && leader_ != candidate && !doubts_leader() &&
         now_ - leader_heard_at_ < config_.election_timeout_min;
}

void Raft::on_vote_request(NodeId from, const VoteRequest& request) {
  const bool pre_vote = request.pre_vote;
  const auto refuse = [&](NoteKind why, uint64_t a, uint64_t b) {
    note(why, from, a, b);
    send_when_state_durable(from,
                            VoteReply{.term = term(), .pre_vote = pre_vote, .granted = false});
  };
  const bool stale = pre_vote ? request.term <= term() : request.term < term();
  if (stale) {
    return refuse(
        pre_vote ? NoteKind::pre_vote_refused_stale_term : NoteKind::vote_refused_stale_term,
        request.term.value(), term().value());
  }
  if (is_repairing()) return abstain(from, request);
  if (!request.transfer && has_other_live_leader(from)) {
    if (pre_vote) on_challenge(from);
    return refuse(
        pre_vote ? NoteKind::pre_vote_refused_leader_alive : NoteKind::vote_refused_leader_alive, 0,
        0);
  }
  // A pre-vote request carries the term that the candidate would start next, so its current term is
  // one less.
  const Term candidate_term = pre_vote ? request.term - 1 : request.term;
  // Ignore a candidate whose term is implausibly high. Otherwise, an attacker could send the
  // highest possible term, leaving no higher term for future elections.
  if (!check_term_jump(from, candidate_term)) return;
  if (!pre_vote && request.term > term()) {
    note(NoteKind::higher_term_seen, from, request.term.value(), term().value());
    become_follower(request.term, kNoNode);
    leave_time_for_rivals();
  }
  // While a doubted leader keeps appending, every request is out of date when it arrives. So the
  // pre-vote only says that this leader should go, and the logs decide the vote.
  if (!is_up_to_date(request) && !(pre_vote && doubts_leader())) {
    has_refused_older_log_ = true;
    return refuse(
        pre_vote ? NoteKind::pre_vote_refused_log_behind : NoteKind::vote_refused_log_behind,
        request.last_log_index.value(), log_.last_index().value());
  }
  if (pre_vote) {
    if (is_writing_vote() || has_had_its_turn(from)) {
      return refuse(NoteKind::pre_vote_refused_voting, term().value(), 0);
    }
    // A granted pre-vote promises nothing: this node's term, vote and timers do not change. The
    // reply repeats the term of the request, so that the candidate knows which election it is for.
    note(NoteKind::pre_vote_granted, from, request.term.value());
    send_when_state_durable(from,
                            VoteReply{.term = request.term, .pre_vote = true, .granted = true});
    return;
  }
  const NodeId voted_for = hard_state_.voted_for;
  if (voted_for != kNoNode && voted_for != from) {
    return refuse(NoteKind::vote_refused_already_voted, voted_for.value(), term().value());
  }
  if (voted_for == from) {
    note(NoteKind::vote_granted_again, from, term().value());
  } else {
    note(NoteKind::vote_granted, from, term().value());
    set_hard_state(term(), from);
    awaits_winner_ = true;
    std::erase(tried_candidates_, from);
    tried_candidates_.push_back(from);
  }
  // This node has just voted for another candidate. If it was asking for pre-votes itself, it
  // stops, because it could otherwise become a rival of that candidate.
  if (role_ == Role::kPreCandidate) become_follower(term(), kNoNode);
  reset_election_deadline();
  send_when_state_durable(from, VoteReply{.term = term(), .pre_vote = false, .granted = true});
}

// Answers a candidate while this node's log is damaged.
void Raft::abstain(NodeId candidate, const VoteRequest& request) {
  note(NoteKind::vote_refused_damaged, candidate);
  const bool abstains = !has_other_live_leader(candidate);
  if (abstains && !request.pre_vote && request.term > term()) {
    if (!check_term_jump(candidate, request.term)) return;
    become_follower(request.term, kNoNode);
  }
  send_when_state_durable(
      candidate, VoteReply{.term = term(), .pre_vote = request.pre_vote, .abstains = abstains});
}

void Raft::on_vote_reply(NodeId from, const VoteReply& reply) {
  if (!reply.granted && reply.term > term()) {
    if (!check_term_jump(from, reply.term)) return;
    note(is_leader() ? NoteKind::stepped_down_higher_term : NoteKind::higher_term_seen, from,
         reply.term.value(), term().value());
    become_follower(reply.term, kNoNode);
    return;
  }
  // Deviation: one of two voters needs no vote of the other, if that is damaged. Otherwise nobody
  // could repair it. It commits nothing until the repair has ended.
  if (reply.abstains && members().is_one_of_two(config_.id)) {
    const Term asked = reply.pre_vote ? term() + 1 : reply.term;
    return on_vote_reply(from, {.term = asked, .pre_vote = reply.pre_vote, .granted = true});
  }
  if (!members().is_voter(from)) return;
  if (!reply.pre_vote && reply.term == term()) {
    time_election();
    if (role_ == Role::kCandidate) wait_for_winner();
  }
  const bool awaited = reply.pre_vote ? asks_for_pre_votes() && reply.term == term() + 1
                                      : role_ == Role::kCandidate && reply.term == term();
  if (!reply.granted) return;
  if (!awaited) {
    note(NoteKind::vote_reply_ignored, from, reply.term.value(), term().value());
    return;
  }
  std::vector<NodeId>& granted = reply.pre_vote ? pre_votes_ : votes_;
  if (std::find(granted.begin(), granted.end(), from) == granted.end()) granted.push_back(from);
  if (!reply.pre_vote) {
    maybe_become_leader();
  } else if (members().has_quorum(pre_votes_)) {
    start_election(/*transfer=*/false);
  }
}

// Starts an election at once, because the leader has asked this node to take over (thesis §3.10).
// This node normally wins, since it already has the leader's whole log.
void Raft::on_timeout_now(NodeId from, const TimeoutNow& timeout_now) {
  const bool follows = role_ == Role::kFollower && leader_ == from && timeout_now.term == term();
  if (!follows || is_repairing() || disk_full_ || !may_campaign()) {
    note(NoteKind::transfer_ignored, from, timeout_now.term.value(), term().value());
    return;
  }
  note(NoteKind::transfer_received, from);
  // A new leader normally waits before it commits, because an old leader may still be answering
  // reads under a lease. After a handover, there is no need: the old leader has made sure that no
  // lease is left, including its own.
  leases_end_at_ = Time::min();
  // The leader has asked this node to take over, so start the election without a pre-vote. A
  // pre-vote would fail, because the other nodes refuse it while they still hear from a leader.
  start_election(/*transfer=*/true);
}

void Raft::on_peer_gone(NodeId node) {
  constexpr int kQuickAttempts = 4;
  Progress* follower = is_leader() ? leadership_->find(node) : nullptr;
  if (follower != nullptr) follower->gone_at = now_;
  if (role_ != Role::kFollower || leader_ != node || quick_elections_left_ > 0) return;
  note(NoteKind::leader_gone, node);
  quick_elections_left_ = kQuickAttempts;
  // A node refuses to vote if it has heard from its leader recently. Pretend that the last contact
  // was an election timeout ago, so that this node can vote at once.
  leader_heard_at_ = std::min(leader_heard_at_, now_ - config_.election_timeout_min);
  // The code below shortens the election timeout.
  if (lets_others_go_first()) return;
  // The followers start their elections one after the other, in the order of their ids. Otherwise,
  // they would all start at about the same time and split the votes.
  int64_t earlier_count = 0;
  for (const Member& member : members().list()) {
    if (member.votes && member.id != node && member.id < config_.id) ++earlier_count;
  }
  election_deadline_ =
      std::min(election_deadline_, now_ + earlier_count * config_.heartbeat_interval / 4);
}

void Raft::become_leader() {
  CHECK(role_ == Role::kCandidate && durable_hard_state_ == hard_state_);
  role_ = Role::kLeader;
  leader_ = config_.id;
  votes_.clear();
  pre_votes_.clear();
  quick_elections_left_ = 0;
  has_refused_older_log_ = false;
  leadership_.emplace();
  leadership_->no_commit_before = leases_end_at_;
  update_followers(/*loss_known_at=*/Time::min());
  leadership_->heartbeat_due_at = leadership_->commit_awaited_since = now_;
  leadership_->answers =
      Patience(config_.election_timeout_min, std::min(now_ - voted_at_, election_patience()));
  leadership_->measured_contact_at = now_;
  awaits_winner_ = false;
  leadership_->log_time_base = log_.last_log_time();
  leadership_->elected_at = now_;
  note(NoteKind::became_leader, kNoNode, term().value(), log_.last_index().value());
  // A new leader does not know which entries are committed until an entry of its own term is
  // committed. So it appends an entry without data (a no-op) at once (thesis §6.4).
  append_to_log(EntryType::kNoop, Bytes());
  leadership_->term_start_index = log_.last_index();
}

}  // namespace tally
