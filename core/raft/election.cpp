// Elections: how nodes ask for votes and grant them, and how a candidate becomes the leader (thesis
// §3.4, §3.6.1, §4.2.3, §9.6).
#include <algorithm>
#include <utility>

#include "core/check.h"
#include "core/raft/raft.h"

namespace tally {

// Asks the other nodes whether they would vote for this node (a pre-vote, thesis §9.6). Asking
// first keeps a node that cannot win from raising the term and disturbing the leader.
//
// A candidate goes on counting votes while it asks. Each voter's vote leaves before its pre-vote,
// so no speed of disks or links makes a candidate give up an election that it is about to win.
void Raft::start_pre_vote() {
  if (hears_leader()) {
    // It stays a follower. So if the fault is its own, nothing changes.
    note(NoteKind::leader_doubted, leader_);
  } else {
    if (role_ != Role::kCandidate) role_ = Role::kPreCandidate;
    leader_ = kNoNode;
    note(NoteKind::election_timeout, kNoNode, term().value() + 1);
  }
  if (!asks_for_pre_votes()) asks_since_ = now_;
  pre_votes_.assign(1, config_.id);
  has_refused_older_log_ = false;
  reset_election_deadline();
  if (members().has_quorum(pre_votes_)) {
    start_election(/*transfer=*/false);
  } else {
    request_votes(/*pre_vote=*/true, /*transfer=*/false);
  }
}

void Raft::count_turn(NodeId node) {
  if (!std::exchange(do_tried_nodes_wait_, true)) tried_nodes_.clear();
  if (std::ranges::count(tried_nodes_, node) == 0) tried_nodes_.push_back(node);
}

// Returns true if `candidate` must wait until this node has asked for pre-votes, and has got an
// answer, if only from `candidate`. A node that keeps crashing, or whose entries are lost, would
// otherwise win one election after the other: it is the first to ask, and has the longest log.
bool Raft::has_had_its_turn(NodeId candidate) const {
  // After one slow answer, a candidate's next attempt can be far off. Of two voters, neither can
  // serve without the other, so that wait would gain nothing.
  if (role_ == Role::kCandidate && members().is_one_of_two(config_.id) &&
      election_deadline_ > now_ + 4 * config_.election_timeout_min) {
    return false;
  }
  return do_tried_nodes_wait_ && std::ranges::count(tried_nodes_, candidate) > 0 && may_campaign();
}

void Raft::start_election(bool transfer) {
  do_tried_nodes_wait_ = true;  // in case the votes split
  set_hard_state(term() + 1, config_.id);
  role_ = Role::kCandidate;
  leader_ = kNoNode;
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
  request.sent_at = now_;
  request.forwarded_bytes = forwarded_.at(now_);
  for (const Member& member : members().all()) {
    if (member.id != config_.id && members().is_voter(member.id)) {
      send_when_state_durable(member.id, request);
    }
  }
  // The voters that this node knows may all be gone, and a tried node must not wait for ever.
  for (const NodeId tried : tried_nodes_) {
    if (pre_vote && !members().is_voter(tried)) send_when_state_durable(tried, request);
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

bool Raft::hears_leader() const {
  return leader_ != kNoNode && now_ - leader_heard_at_ < config_.election_timeout_min;
}

// Returns true if this node believes that a node other than `candidate` still leads. It then
// refuses to vote (thesis §4.2.3).
bool Raft::has_other_live_leader(NodeId candidate) const {
  // A leader can assume that it still leads: it would have stepped down if it had lost contact with
  // a quorum.
  if (is_leader()) return true;
  return hears_leader() && leader_ != candidate && !would_replace_leader();
}

void Raft::on_vote_request(NodeId from, const VoteRequest& request) {
  const bool pre_vote = request.pre_vote;
  const auto answer = [&](Term named, bool granted) {
    send_when_state_durable(
        from,
        VoteReply{
            .term = named, .pre_vote = pre_vote, .granted = granted, .sent_at = request.sent_at});
  };
  const auto refuse = [&](NoteKind why, uint64_t a, uint64_t b) {
    note(why, from, a, b);
    answer(term(), false);
  };
  const bool stale = pre_vote ? request.term <= term() : request.term < term();
  if (stale) {
    return refuse(
        pre_vote ? NoteKind::pre_vote_refused_stale_term : NoteKind::vote_refused_stale_term,
        request.term.value(), term().value());
  }
  if (is_repairing()) return abstain(from, request);
  if (!request.transfer && has_other_live_leader(from)) {
    if (pre_vote) on_challenge(request);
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
    return answer(request.term, true);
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
    count_turn(from);
  }
  // This node has just voted for another candidate. If it was asking for pre-votes itself, it
  // stops, because it could otherwise become a rival of that candidate.
  if (role_ == Role::kPreCandidate) become_follower(term(), kNoNode);
  // A candidate that has backed off keeps its time, or it would split the next votes again.
  const Time planned = election_deadline_;
  reset_election_deadline();
  election_deadline_ = std::max(election_deadline_, planned);
  answer(term(), true);
}

// Answers a candidate while this node's log is damaged.
void Raft::abstain(NodeId candidate, const VoteRequest& request) {
  note(NoteKind::vote_refused_damaged, candidate);
  const bool abstains = !has_other_live_leader(candidate);
  if (abstains && !request.pre_vote && request.term > term()) {
    if (!check_term_jump(candidate, request.term)) return;
    become_follower(request.term, kNoNode);
  }
  send_when_state_durable(candidate, VoteReply{.term = term(),
                                               .pre_vote = request.pre_vote,
                                               .abstains = abstains,
                                               .sent_at = request.sent_at});
}

void Raft::on_vote_reply(NodeId from, const VoteReply& reply) {
  if (!reply.granted && reply.term > term()) {
    if (!check_term_jump(from, reply.term)) return;
    note_higher_term(from, reply.term);
    become_follower(reply.term, kNoNode);
    return;
  }
  // Deviation: one of two voters needs no vote of the other, if that is damaged. Otherwise nobody
  // could repair it. It commits nothing until the repair has ended.
  if (reply.abstains && members().is_one_of_two(config_.id)) {
    return on_vote_reply(from, {.term = reply.pre_vote ? term() + 1 : reply.term,
                                .pre_vote = reply.pre_vote,
                                .granted = true,
                                .sent_at = reply.sent_at});
  }
  const Time sent_at = std::min(reply.sent_at.value_or(now_), now_);
  const bool is_current = reply.pre_vote && asks_for_pre_votes() && sent_at >= asks_since_;
  if (is_current) do_tried_nodes_wait_ = false;
  if (!members().is_voter(from)) return;
  const bool awaited = reply.pre_vote ? is_current && reply.term == term() + 1
                                      : role_ == Role::kCandidate && reply.term == term();
  if (!reply.granted) return;
  if (!awaited) {
    note(NoteKind::vote_reply_ignored, from, reply.term.value(), term().value());
    return;
  }
  std::vector<NodeId>& granted = reply.pre_vote ? pre_votes_ : votes_;
  if (std::find(granted.begin(), granted.end(), from) == granted.end()) granted.push_back(from);
  if (!members().has_quorum(granted)) return;
  answers_.record(now_, now_ - std::max(sent_at, now_ - answers_.limit()));
  reply.pre_vote ? start_election(/*transfer=*/false) : maybe_become_leader();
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
  if (disk_full_) return;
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
  leadership_->measured_contact_at = now_;
  leadership_->log_time_base = log_.last_log_time();
  leadership_->elected_at = now_;
  note(NoteKind::became_leader, kNoNode, term().value(), log_.last_index().value());
  // A new leader does not know which entries are committed until an entry of its own term is
  // committed. So it appends an entry without data (a no-op) at once (thesis §6.4).
  append_to_log(EntryType::kNoop, Bytes());
  leadership_->term_start_index = log_.last_index();
}

}  // namespace tally
