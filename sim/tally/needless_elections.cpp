#include "sim/tally/needless_elections.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <initializer_list>

#include "sim/raft/raft_oracles.h"
#include "sim/tally/tally_host.h"

namespace tally::sim {
namespace {

bool has_any_note(const TallyHost& host, std::initializer_list<NoteKind> kinds) {
  const auto& notes = host.node().last_notes();
  return std::any_of(notes.begin(), notes.end(), [&](const Note& note) {
    return std::find(kinds.begin(), kinds.end(), note.kind) != kinds.end();
  });
}

int64_t in_ms(Duration duration) { return duration / ms(1); }

}  // namespace

NeedlessElections::NeedlessElections(uint32_t node_count, Duration timeout)
    : timeout_(timeout), nodes_(node_count) {}

void NeedlessElections::on_start(const TallyHost& host) {
  ObservedNode& node = nodes_[host.number()];
  node = ObservedNode();
  node.hard_state = host.node().raft().hard_state();
  track_disk_writes(host, node);
}

void NeedlessElections::on_receive(const TallyHost& host, const Envelope& envelope) {
  if (is_client(envelope.from)) return;
  ObservedNode& node = nodes_[host.number()];
  const NodeId from = node_of(envelope.from);
  const auto note_leader_message = [&](Term term) {
    node.received_term_max = std::max(node.received_term_max, term);
    if (term < node.pending_leader_term) return;
    node.pending_leader_term = term;
    node.pending_leader = from;
    node.is_pending_leader_gone = false;
  };
  if (const auto* append = std::get_if<AppendRequest>(&envelope.message)) {
    note_leader_message(append->term);
  } else if (const auto* append_reply = std::get_if<AppendReply>(&envelope.message)) {
    on_answer(node, from, append_reply->term, append_reply->sent_at, append_reply->repair,
              append_reply->full);
    if (append_reply->success && append_reply->term == node.leading_term) {
      FollowerLog& log = node.follower_logs[from];
      log.match_index = std::max(log.match_index, append_reply->match_index);
      if (append_reply->match_index < append_reply->prev_log_index) log.unsynced_at = host.clock();
    }
  } else if (const auto* response = std::get_if<ClientResponse>(&envelope.message)) {
    if (const auto found = node.unanswered.find(from); found != node.unanswered.end()) {
      found->second.has_answer |= std::ranges::count(found->second.ids, response->request_id) > 0;
    }
  } else if (const auto* snapshot = std::get_if<SnapshotRequest>(&envelope.message)) {
    note_leader_message(snapshot->term);
  } else if (const auto* snapshot_reply = std::get_if<SnapshotReply>(&envelope.message)) {
    on_answer(node, from, snapshot_reply->term, snapshot_reply->sent_at, /*repair=*/0,
              /*full=*/false);
  } else if (const auto* timeout_now = std::get_if<TimeoutNow>(&envelope.message)) {
    // A leader sends TimeoutNow to ask this node to take over. The node will then start an election
    // in the next term. That is why we add 1.
    node.received_term_max = std::max(node.received_term_max, timeout_now->term + 1);
  } else if (const auto* vote = std::get_if<VoteReply>(&envelope.message)) {
    if (!vote->granted) node.received_term_max = std::max(node.received_term_max, vote->term);
  } else if (const auto* request = std::get_if<VoteRequest>(&envelope.message)) {
    // True if the candidate is this node's own leader. For example, the leader may have stepped
    // down and be running for election again.
    const bool is_from_leader = from == node.leader || from == node.pending_leader;
    // While a node has a leader, it must ignore requests for votes (thesis §4.2.3). The exceptions
    // are requests from this leader itself, and from a node that was asked to take over.
    const bool is_exception =
        is_from_leader || handover_candidacies_.contains({from, request->term});
    if (is_exception && !request->pre_vote) {
      node.received_term_max = std::max(node.received_term_max, request->term);
    }
  }
}

// Records that `leader` got an answer from the follower `from`. Also notes whether the follower
// reported a full disk or a damaged log.
void NeedlessElections::on_answer(ObservedNode& leader, NodeId from, Term term, Time sent_at,
                                  uint64_t repair, bool full) {
  leader.received_term_max = std::max(leader.received_term_max, term);
  if (term != leader.leading_term || leader.answered_sent_at.empty()) return;
  Time& answered_sent_at = leader.answered_sent_at[from.value() - 1];
  if (sent_at > answered_sent_at) leader.new_answers.push_back(sent_at);
  answered_sent_at = std::max(answered_sent_at, sent_at);
  const uint32_t bit = uint32_t{1} << (from.value() - 1);
  const bool is_newest_reply = sent_at == answered_sent_at;
  // Record whether the follower's disk is full. Replies can arrive out of order, so trust only the
  // newest one.
  if (is_newest_reply) leader.full = full ? leader.full | bit : leader.full & ~bit;
  // Remember that this follower has reported a damaged log.
  if (repair != 0) leader.damaged_mask |= bit;
}

void NeedlessElections::on_send(const TallyHost& host, const Envelope& envelope,
                                RaftOracles& oracles) {
  if (const auto* reply = std::get_if<VoteReply>(&envelope.message)) {
    // An abstention does not name the term that it answers, so it is kept under term 0.
    if (reply->pre_vote && reply->abstains && host.is_damaged()) {
      pre_votes_[{node_of(envelope.to), Term(0)}] |= uint32_t{1} << host.id().value();
    }
    if (!reply->pre_vote || !reply->granted) return;
    pre_votes_[{node_of(envelope.to), reply->term}] |= uint32_t{1} << host.id().value();
  } else if (const auto* forwarded = std::get_if<ClientRequest>(&envelope.message)) {
    if (std::holds_alternative<ReadIndexRequest>(forwarded->operation)) return;
    Unanswered& unanswered = nodes_[host.number()].unanswered[node_of(envelope.to)];
    if (unanswered.ids.empty()) unanswered.since = host.clock();
    (unanswered.has_answer ? unanswered.later_ids : unanswered.ids)
        .push_back(forwarded->request_id);
  } else if (const auto* timeout_now = std::get_if<TimeoutNow>(&envelope.message)) {
    handover_candidacies_.insert({node_of(envelope.to), timeout_now->term + 1});
  } else if (const auto* request = std::get_if<VoteRequest>(&envelope.message)) {
    if (request->pre_vote) return;
    const Candidacy candidacy(host.id(), request->term);
    if (request->transfer) {
      if (handover_candidacies_.contains(candidacy)) return;
      oracles.violate(Oracle::kLeadership, "a node takes over although no leader has asked it to",
                      mentioning("{} begins an election in term {} and claims that a leader asked "
                                 "it to take over, but no leader did",
                                 host.id(), request->term));
      return;
    }
    const uint32_t votes = pre_votes_[candidacy] | uint32_t{1} << host.id().value();
    std::vector<NodeId> voters;
    for (uint64_t id = 1; id <= nodes_.size(); ++id) {
      if ((votes >> id & 1) != 0) voters.emplace_back(id);
    }
    const auto asked = electorates_.find(candidacy);
    const Members& members =
        asked != electorates_.end() ? asked->second : host.node().raft().members();
    for (uint64_t id = 1; id <= nodes_.size() && members.is_one_of_two(host.id()); ++id) {
      if ((pre_votes_[{host.id(), Term(0)}] >> id & 1) != 0) voters.emplace_back(id);
    }
    if (!members.list().empty() && members.has_quorum(voters)) return;
    oracles.violate(Oracle::kLeadership, "an election without the pre-votes of a quorum",
                    mentioning("{} begins an election in term {} without a quorum of pre-votes "
                               "(pre-votes: {}, voters: {})",
                               host.id(), request->term, voters.size(), members.voter_count()));
  }
}

// Called when the node on `host` learns that another node, `gone`, has stopped running. If `gone`
// was the leader, there is no need to wait for the election timeout before voting for a new one.
void NeedlessElections::on_gone(const TallyHost& host, NodeId gone) {
  ObservedNode& node = nodes_[host.number()];
  if (node.leader == gone) node.heard_at = Time::min();
  if (node.pending_leader == gone) node.is_pending_leader_gone = true;
}

void NeedlessElections::after_step(const TallyHost& host, RaftOracles& oracles) {
  ObservedNode& node = nodes_[host.number()];
  const Raft& raft = host.node().raft();
  if (raft.hard_state() != node.hard_state || !host.node().last_notes().empty()) {
    check_votes(host, node, oracles);
  }
  if (raft.asks_for_pre_votes()) {
    electorates_.insert_or_assign({host.id(), raft.term() + 1}, raft.members());
  }
  track_disk_writes(host, node);
  if (raft.hard_state() != node.hard_state) node.asked_at = host.clock();
  for (const Time sent_at : node.new_answers) {
    if (sent_at <= host.clock() - patience_after(node.slowest_answer)) continue;
    node.slowest_answer = std::max(node.slowest_answer, host.clock() - sent_at);
  }
  node.new_answers.clear();
  if (node.leading_term != Term(0) && !raft.is_leader() && raft.term() == node.leading_term) {
    check_step_down(host, node, oracles);
  }
  for (auto& [leader, unanswered] : node.unanswered) {
    if (!unanswered.has_answer) continue;
    unanswered = {.since = host.clock(), .ids = std::move(unanswered.later_ids)};
  }
  if (raft.is_leader()) track_commits(host, node);
  if (node.pending_leader != kNoNode && node.pending_leader_term == raft.term()) {
    node.leader = node.pending_leader;
    node.leader_term = node.pending_leader_term;
    node.heard_at = node.is_pending_leader_gone ? Time::min() : host.clock();
  }
  if (raft.is_leader() && node.leading_term != raft.term()) {
    node.answered_sent_at.assign(nodes_.size(), host.clock());
    node.damaged_mask = 0;
    node.slowest_answer = host.clock() - node.asked_at;
    node.full = 0;
    node.full_before = node.full;
    // For a new leader, all members count as new.
    node.member_mask = 0;
    track_new_members(host, node);
  }
  node.leading_term = raft.is_leader() ? raft.term() : Term(0);
  if (raft.is_leader()) {
    if (has_any_note(host, {NoteKind::members_change_begun, NoteKind::members_changed})) {
      // The leader has just changed the group's membership, so record the new members.
      track_new_members(host, node);
    } else {
      // Run these quorum checks only if the membership has not just changed. Otherwise, the leader
      // may have acted on the old member list, and we would report a false bug.
      check_may_stay_leader(host, node, oracles);
      check_quorum_has_space(host, node, oracles);
    }
    node.full_before = node.full;
  }
  node.hard_state = raft.hard_state();
  node.pending_leader = kNoNode;
  node.pending_leader_term = Term(0);
  node.is_pending_leader_gone = false;
  node.received_term_max = Term(0);
}

// Reports a violation if the node has just granted a vote or pre-vote that it should have refused.
void NeedlessElections::check_votes(const TallyHost& host, const ObservedNode& node,
                                    RaftOracles& oracles) const {
  const HardState& now = host.node().raft().hard_state();
  const bool is_for_other =
      now.voted_for != kNoNode && now.voted_for != kForgottenVote && now.voted_for != host.id();
  if (now != node.hard_state && is_for_other) {
    // Normally, a node must not vote while it still hears from its leader. Skip this check if a
    // leader has asked the candidate to take over.
    const Candidacy candidacy(now.voted_for, now.term);
    if (!handover_candidacies_.contains(candidacy)) {
      check_vote(host, node, candidacy, "vote", oracles);
    }
  }
  for (const Note& note : host.node().last_notes()) {
    if (note.kind == NoteKind::pre_vote_granted) {
      check_vote(host, node, {note.peer, Term(note.a)}, "pre-vote", oracles);
    }
  }
}

// Reports a violation if the node has just voted for a candidate although it recently heard from a
// different leader. `node` holds what we knew about the node before the vote. `kind` is "vote" or
// "pre-vote".
void NeedlessElections::check_vote(const TallyHost& host, const ObservedNode& node,
                                   Candidacy candidacy, std::string_view kind,
                                   RaftOracles& oracles) const {
  // A node must not vote for a challenger while its own leader still works. But if the node has
  // just learned of a higher term, its leader is out of date, so there is nothing to check.
  if (node.received_term_max > node.hard_state.term) return;
  const bool led = node.leading_term != Term(0);
  const bool followed = node.leader != kNoNode && node.leader != candidacy.first &&
                        node.leader_term == node.hard_state.term;
  // Do not compute `host.clock() - node.heard_at` here. It would overflow if heard_at is
  // Time::min().
  const bool is_silent = node.heard_at <= host.clock() - timeout_;
  const bool gave_up =
      led && has_any_note(host, {NoteKind::stepped_down_full_disk, NoteKind::stepped_down_removed});
  if (led ? gave_up : !followed || is_silent || may_doubt(host, node)) return;
  oracles.violate(
      Oracle::kLeadership, "a node grants a vote although its leader is still active",
      mentioning("{} grants {} a {} for term {}, although {}", host.id(), candidacy.first, kind,
                 candidacy.second,
                 led ? fmt::format("it is itself the leader of term {}", node.leading_term.value())
                     : fmt::format("it heard from n{}, the leader of term {}, only {} ms ago",
                                   node.leader.value(), node.leader_term.value(),
                                   in_ms(host.clock() - node.heard_at))));
}

// Returns true if the leader is still in contact with a quorum. The followers in the bit mask
// `ignored` do not count.
bool NeedlessElections::has_quorum_contact(const TallyHost& host, const ObservedNode& node,
                                           uint32_t ignored, Duration within) const {
  // A follower counts towards the quorum if it has answered a recent message from the leader.
  // "Recent" means sent within the time `within`.
  const Time since = host.clock() - within;
  return host.node().raft().members().quorum_value<bool>([&](NodeId id) {
    const uint64_t number = id.value() - 1;
    return id == host.id() ||
           (node.answered_sent_at[number] > since && (ignored >> number & 1) == 0);
  });
}

// Gives each new member a full election timeout to answer the leader, by pretending that the member
// has just answered.
void NeedlessElections::track_new_members(const TallyHost& host, ObservedNode& node) {
  uint32_t member_mask = 0;
  for (const Member& member : host.node().raft().members().all()) {
    const uint32_t bit = uint32_t{1} << member.id.value();
    member_mask |= bit;
    if ((node.member_mask & bit) != 0) continue;
    node.answered_sent_at[member.id.value() - 1] = host.clock();
    node.full &= ~(uint32_t{1} << (member.id.value() - 1));
  }
  node.member_mask = member_mask;
}

// Tracks the node's unfinished disk writes and when each one began, so that we can detect a disk
// that hangs.
void NeedlessElections::track_disk_writes(const TallyHost& host, ObservedNode& node) {
  const Raft& raft = host.node().raft();
  if (node.pending_writes.empty()) {
    node.disk_busy_since = host.clock();
  } else if (host.clock() > node.disk_busy_since &&
             (host.node().synced_part_count() != node.synced_part_count ||
              node.pending_writes.front().first <= host.node().durable_persist_number())) {
    node.last_disk_step = host.clock() - std::exchange(node.disk_busy_since, host.clock());
    node.slowest_disk_step = std::max(node.slowest_disk_step, node.last_disk_step);
  }
  if (!raft.is_leader() || node.outrun_index <= raft.durable_index()) {
    node.outrun_index = raft.is_leader() ? raft.commit_index() : LogIndex(0);
    node.outrun_at = host.clock();
  }
  const uint64_t number = host.node().last_output().persist_number;
  if (number > node.persist_number) {
    node.persist_number = number;
    node.pending_writes.emplace_back(number, host.clock());
  }
  while (!node.pending_writes.empty() &&
         node.pending_writes.front().first <= host.node().durable_persist_number()) {
    node.pending_writes.pop_front();
  }
  node.synced_part_count = host.node().synced_part_count();
}

// REQUIRES: the node leads, and `node` is from before its step.
void NeedlessElections::track_commits(const TallyHost& host, ObservedNode& node) {
  const Raft& raft = host.node().raft();
  const bool is_new = node.leading_term != raft.term();
  if (is_new) node.follower_logs.clear();
  if (is_new || node.commit_index == node.last_index || node.commit_index != raft.commit_index()) {
    node.commit_awaited_since = host.clock();
  }
  node.commit_index = raft.commit_index();
  node.last_index = raft.log().last_index();
}

// Returns true if the leader has waited three timeouts for a commit, and the followers that have
// not lately blamed their disks for that are a quorum.
bool NeedlessElections::may_give_way(const TallyHost& host, const ObservedNode& node) const {
  const Raft& raft = host.node().raft();
  const auto may_be_fit = [&](NodeId id) {
    const auto log = node.follower_logs.find(id);
    const bool is_slow = log != node.follower_logs.end() &&
                         log->second.match_index <= raft.commit_index() &&
                         log->second.unsynced_at > host.clock() - timeout_ &&
                         node.answered_sent_at[id.value() - 1] > host.clock() - timeout_;
    return id != host.id() && !is_slow;
  };
  return raft.commit_index() == node.commit_index && node.commit_index < node.last_index &&
         host.clock() - node.commit_awaited_since >= 3 * timeout_ &&
         raft.members().quorum_value<bool>(may_be_fit);
}

bool NeedlessElections::may_doubt(const TallyHost& host, const ObservedNode& node) const {
  const auto found = node.unanswered.find(node.leader);
  return found != node.unanswered.end() && found->second.ids.size() > 1 &&
         host.clock() - found->second.since >= 3 * timeout_;
}

// Returns how long a leader waits for something that has taken the time `took` before.
Duration NeedlessElections::patience_after(Duration took) const {
  return std::max(timeout_, 4 * took);
}

// Returns true if the disk takes much longer than the last time, or if the followers have committed
// what it has been writing for five timeouts. A disk that is merely slow is no reason to step down.
bool NeedlessElections::may_give_up_disk(const TallyHost& host, const ObservedNode& node) const {
  if (node.pending_writes.empty()) return false;
  const Raft& raft = host.node().raft();
  return host.clock() - node.disk_busy_since >=
             patience_after(std::min(node.last_disk_step, timeout_)) ||
         (raft.commit_index() > raft.durable_index() &&
          host.clock() - node.pending_writes.front().second >= 5 * timeout_);
}

// Returns true if the disk takes much longer than it ever has, or is far behind the followers'.
bool NeedlessElections::must_give_up_disk(const TallyHost& host, const ObservedNode& node) const {
  const Duration patience = patience_after(node.slowest_disk_step);
  return !node.pending_writes.empty() && (host.clock() - node.disk_busy_since >= patience ||
                                          host.clock() - node.outrun_at >= 10 * patience);
}

// The leader has stepped down, although it has not seen a newer term. This function checks that it
// had a good reason, such as a full disk. `node` is its state from just before.
void NeedlessElections::check_step_down(const TallyHost& host, const ObservedNode& node,
                                        RaftOracles& oracles) const {
  // A follower with a damaged log does not count towards the leader's quorum. This oracle cannot
  // tell when the leader learns that the repair is over, so it ignores that follower for the rest
  // of the term.
  const bool has_quorum = has_quorum_contact(host, node, /*ignored=*/node.damaged_mask, timeout_);
  // Losing contact with a quorum is a valid reason for a leader to step down.
  if (!has_quorum) return;
  if (may_give_up_disk(host, node) || may_give_way(host, node) ||
      has_any_note(host, {NoteKind::stepped_down_full_disk, NoteKind::stepped_down_removed})) {
    return;
  }
  oracles.violate(Oracle::kLeadership, "a leader steps down although a quorum answers it",
                  mentioning("{} steps down as the leader of term {}, although a quorum has "
                             "answered messages that it sent within the last {} ms",
                             host.id(), node.leading_term, in_ms(timeout_)));
}

// Checks that the leader stops accepting writes when so many followers have reported full disks
// that no quorum could store the data.
void NeedlessElections::check_quorum_has_space(const TallyHost& host, const ObservedNode& node,
                                               RaftOracles& oracles) const {
  if (host.node().last_output().accepted.empty()) return;
  // Use only the "disk full" reports that arrived before the leader accepted the write. It could
  // not have known about later ones.
  const bool has_room = host.node().raft().members().quorum_value<bool>(
      [&](NodeId id) { return (node.full_before >> (id.value() - 1) & 1) == 0; });
  // The leader was right to accept the write if a quorum of nodes still had disk space.
  if (has_room) return;
  const int full_count = std::popcount(node.full_before);
  oracles.violate(Oracle::kLeadership,
                  "a leader accepts writes although no quorum has room for them",
                  mentioning("{} accepts a write in term {}, although {} of {} nodes have told it "
                             "that their disks are full",
                             host.id(), node.leading_term, full_count, nodes_.size()));
}

// A leader cannot serve clients if it has lost contact with a quorum, or if its disk hangs. This
// function checks that the leader steps down once either problem has lasted too long.
void NeedlessElections::check_may_stay_leader(const TallyHost& host, const ObservedNode& node,
                                              RaftOracles& oracles) const {
  // Count replies from every follower. Even one that once reported a damaged log may have repaired
  // it by now.
  const Duration patience = patience_after(node.slowest_answer);
  const bool hears_quorum = has_quorum_contact(host, node, /*ignored=*/0, patience);
  // A leader must step down if no quorum has answered it in time.
  if (!hears_quorum) {
    oracles.violate(Oracle::kLeadership,
                    "a leader does not step down although no quorum answers it",
                    mentioning("{} remains the leader of term {}, although no quorum has answered "
                               "the messages that it sent within the last {} ms",
                               host.id(), node.leading_term, in_ms(patience)));
  }
  // A leader must also step down if its disk hangs, so that a healthy node can take over.
  if (!must_give_up_disk(host, node)) return;
  const Duration busy = host.clock() - node.pending_writes.front().second;
  oracles.violate(Oracle::kLeadership, "a leader does not step down although its disk hangs",
                  mentioning("{} remains the leader of term {}, although its disk has been busy "
                             "with one write for {} ms",
                             host.id(), node.leading_term, in_ms(busy)));
}

}  // namespace tally::sim
