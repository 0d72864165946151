#include "sim/tally/lemmas/lemmas.h"

#include <algorithm>
#include <type_traits>
#include <utility>

namespace tally::sim {
namespace {

// Returns the term in which the sender certainly is, or 0. A voter may ignore a candidate's term.
Term term_shown_by(const Message& message) {
  return std::visit(
      []<class Kind>(const Kind& one) {
        if constexpr (std::is_same_v<Kind, VoteReply>) {
          return one.granted ? Term(0) : one.term;
        } else if constexpr (requires { one.round; }) {
          return one.term;
        } else {
          return Term(0);
        }
      },
      message);
}

}  // namespace

RaftLemmas::RaftLemmas(const Params& params)
    : RaftTheorems(params), processes_(static_cast<size_t>(params.nodes())) {}

void RaftLemmas::on_raft_start(const Raft& raft) {
  record_start(raft);
  raft_ = &raft;
  process() = {};
  begin_term(raft.term());
}

void RaftLemmas::begin_term(Term term) {
  evidence() = {};
  evidence().term = term;
  evidence().peers.resize(nodes_.size());
}

void RaftLemmas::before_raft_step(const Raft& raft, Time now, std::span<const Input> inputs) {
  if (violation()) return;
  raft_ = &raft;
  step_ = {.now = now,
           .hard_state = raft.hard_state(),
           .led = raft.is_leader(),
           .was_repairing = raft.is_repairing(),
           .was_postponed = raft.is_repair_postponed(),
           .is_changing_members = raft.members().is_changing(),
           .is_settled =
               raft.is_leader() && raft.commit_index() >= raft.leadership()->term_start_index &&
               !raft.members().is_changing() && raft.members_index() <= raft.commit_index(),
           .transfer_to = raft.transfer_to(),
           .heartbeat_due_at = raft.is_leader() ? raft.leadership()->heartbeat_due_at : kNever,
           .commit_index = raft.commit_index(),
           .committed_by_any = committed_index(),
           .durable_index = raft.durable_index(),
           .last = raft.log().mark_at(raft.log().last_index()),
           .election_deadline = raft.election_deadline(),
           .input_count = inputs.size(),
           .only_input = {},
           .offered = {},
           .heard_term = {},
           .lease_term = {},
           .handed_over_term = {},
           .leader_term = {}};
  for (const Input& input : inputs) {
    if (const auto* received = std::get_if<Received>(&input)) {
      hear(*received);
    } else if (const auto* read = std::get_if<ReadRequest>(&input)) {
      process().reads.push_back({read->context, now, committed_index()});
    } else if (const auto* synced = std::get_if<Synced>(&input)) {
      process().synced_number = synced->persist_number;
      process().disk_progress_at = now;
    } else if (std::holds_alternative<PartlySynced>(input) && inputs.size() > 1) {
      process().disk_progress_at = now;  // otherwise, record_office() checks it first
    } else if (std::holds_alternative<LeaderAnswered>(input)) {
      process().tested_since = kNever;
    } else if (const auto* storage = std::get_if<StorageFull>(&input)) {
      process().is_full = storage->full;
      step_.fills_disk |= storage->full;
    } else if (const auto* gone = std::get_if<PeerGone>(&input)) {
      if (gone->node.value() <= nodes_.size()) peer(gone->node).gone_at = now;
      process().hurries = true;
      step_.frees_follower |= gone->node == raft.leader() || inputs.size() > 1;
    }
    step_.proposal_count += std::holds_alternative<Propose>(input) ? 1 : 0;
    if (step_.led) count_answers();
  }
  if (inputs.size() != 1) return;
  const auto* received = std::get_if<Received>(inputs.data());
  const auto* append = received ? std::get_if<AppendRequest>(&received->message) : nullptr;
  if (append == nullptr) {
    step_.only_input = inputs[0];
    return;
  }
  step_.offered = {append->prev_log_index + append->entries.size(),
                   append->entries.empty() ? append->prev_log_term : append->entries.back().term,
                   {}};
  step_.only_input = Received{received->from, AppendRequest{append->term,
                                                            append->prev_log_index,
                                                            append->prev_log_term,
                                                            append->commit_index,
                                                            append->round,
                                                            append->sent_at,
                                                            append->lease,
                                                            append->repair,
                                                            append->repair_index,
                                                            {},
                                                            append->releases}};
}

void RaftLemmas::hear(const Received& received) {
  const Raft& raft = *raft_;
  const NodeId from = received.from;
  Evidence& heard = evidence();
  const Term term = term_shown_by(received.message);
  step_.heard_term = std::max(step_.heard_term, term);
  const auto hear_stamp = [&](const auto& reply, bool is_whole) {
    // A candidate may win in this very step.
    const bool may_lead = step_.led || raft.role() == Raft::Role::kCandidate;
    if (reply.term != heard.term || !may_lead || !raft.members().find(from)) return false;
    Peer& follower = peer(from);
    follower.has_answered = true;
    follower.is_awaited = false;
    follower.sent_until = LogIndex(0);
    follower.answered = std::max(follower.answered, reply.sent_at);
    if (is_whole) {
      follower.round = std::max(follower.round, reply.round);
      follower.confirmed = std::max(follower.confirmed, reply.sent_at);
    }
    return true;
  };
  const auto hear_request = [&](const auto& request, bool brings_entries) {
    // A node that postpones its repair takes no note of the terms in answers.
    const Term newest = step_.was_postponed ? step_.leader_term : step_.heard_term;
    if (request.term < newest || request.term < heard.term) return;
    step_.leader_term = request.term;
    if (brings_entries) {
      step_.lease = request.lease;
      step_.lease_term = request.term;
    }
    if (request.term > std::exchange(heard.asked_term, request.term)) {
      heard.asked_round = 0;
      heard.asked_at = Time::min();
      heard.repair_indexes.clear();
    }
    heard.asked_round = std::max(heard.asked_round, request.round);
    heard.asked_at = std::max(heard.asked_at, request.sent_at);
  };
  if (const auto* vote = std::get_if<VoteReply>(&received.message)) {
    // One of two voters is in every quorum, so it needs no vote of a damaged partner.
    const bool abstains = vote->abstains && raft.members().is_one_of_two(raft.id());
    if (vote->pre_vote && (abstains || (vote->granted && vote->term == heard.term + 1))) {
      heard.pre_votes.push_back(from);
    } else if (!vote->pre_vote && (abstains || vote->granted) && vote->term == heard.term) {
      heard.votes.push_back(from);
    }
  } else if (const auto* answer = std::get_if<AppendReply>(&received.message)) {
    if (hear_stamp(*answer, answer->repair == 0)) hear_answer(from, *answer);
  } else if (const auto* piece_answer = std::get_if<SnapshotReply>(&received.message)) {
    if (hear_stamp(*piece_answer, piece_answer->round > 0)) peer(from).unsynced_at = step_.now;
  } else if (const auto* append = std::get_if<AppendRequest>(&received.message)) {
    hear_request(*append, !append->entries.empty());
    step_.frees_follower |= append->releases && append->term >= heard.term;
    const bool is_for_repair = raft.is_repairing() && append->repair == raft.repair_id();
    if (is_for_repair && append->term == heard.asked_term &&
        std::ranges::count(heard.repair_indexes, append->repair_index) == 0) {
      heard.repair_indexes.push_back(append->repair_index);
    }
  } else if (const auto* piece = std::get_if<SnapshotRequest>(&received.message)) {
    hear_request(*piece, true);
  } else if (const auto* handover = std::get_if<TimeoutNow>(&received.message)) {
    step_.handed_over_term = std::max(step_.handed_over_term, handover->term);
  }
}

void RaftLemmas::hear_answer(NodeId from, const AppendReply& reply) {
  Peer& follower = peer(from);
  follower.was_full |= reply.full;
  if (reply.sent_at == follower.answered) follower.level = reply.feature_level;
  if (reply.success && reply.match_index < reply.prev_log_index) follower.unsynced_at = step_.now;
  // An answer to an older request may be from before the damage.
  if (reply.sent_at < follower.damage_heard_at) return;
  const bool is_news =
      !step_.led || reply.sent_at >= raft_->leadership()->find(from)->loss_known_at;
  if (is_news && reply.repair != std::exchange(follower.repair, reply.repair) &&
      reply.repair != 0) {
    follower.match = LogIndex(0);
    follower.votes_lost = reply.votes_lost;
    follower.damage_heard_at = step_.now;
    follower.needed_for_repair = reply.votes_lost ? step_.last.index : step_.commit_index;
  }
  if (reply.success) follower.match = std::max(follower.match, reply.match_index);
}

// Later inputs of the step may take an answer back, or change the members. What a quorum has
// justified by now stays justified.
void RaftLemmas::count_answers() {
  const Raft& raft = *raft_;
  Evidence& heard = evidence();
  heard.acknowledged_by_quorum =
      std::max(heard.acknowledged_by_quorum, raft.members().quorum_value<LogIndex>([&](NodeId id) {
        if (id == raft.id()) return stored_index();
        return peer(id).repair == 0 ? peer(id).match : LogIndex(0);
      }));
  if (process().reads.empty()) return;
  heard.confirmed_until =
      std::max(heard.confirmed_until, raft.members().quorum_value<Time>([&](NodeId id) {
        return id == raft.id() ? step_.now : peer(id).confirmed;
      }));
}

// Returns the index up to which the node's disk really has the log that is in its memory.
LogIndex RaftLemmas::stored_index() const {
  const ObservedNode& node = observed(raft_->id());
  size_t count = std::min(node.terms.size(), node.on_disk.terms.size());
  while (count > 0 && node.terms[count - 1] != node.on_disk.terms[count - 1]) --count;
  return LogIndex(count);
}

bool RaftLemmas::has_votes_of_quorum() {
  return raft_->members().quorum_value<bool>(
      [&](NodeId id) { return id == raft_->id() || std::ranges::count(evidence().votes, id) > 0; });
}

// Leases promise nothing if a clock jumps, or runs more than twice as fast as another.
bool RaftLemmas::trusts_clocks() const {
  return clock_jump_total() == Duration(0) && 3 * clock_rate_ppm_max_ < kMillion;
}

// Compares the candidate's log with that of the node before the step (§3.6.1).
bool RaftLemmas::is_up_to_date(const VoteRequest& request) const {
  return std::pair(request.last_log_term, request.last_log_index) >=
         std::pair(step_.last.term, step_.last.index);
}

void RaftLemmas::after_raft_step(const Raft& raft, const Output& output) {
  if (violation()) return;
  // This rule needs the record of the log before the step.
  const Terms& terms = observed(raft.id()).terms;
  const LogIndex first = output.persist.first_index;
  const LogIndex removed = output.persist.reset ? raft.log().base_index() + 1 : first;
  const bool loses_durable = removed != LogIndex(0) && removed <= step_.durable_index;
  const Term removed_term = loses_durable ? terms[removed.value() - 1] : Term(0);
  const bool had_base = has_entry(terms, raft.log().base_index(), raft.log().base().term);
  check_theorems(raft, output);
  if (violation()) return;

  if (raft.is_leader()) count_answers();
  if (loses_durable) check_removal(removed, removed_term, output.persist.reset && had_base);
  if (committed_index() > step_.committed_by_any) check_first_commit();
  if (!output.reads_ready.empty() || !output.reads_refused.empty()) check_reads(output);
  if (raft.hard_state() != step_.hard_state) check_vote();
  check_loyalty(output);
  if (step_.led && !raft.is_leader() && raft.term() == evidence().term) check_step_down();
  if (raft.term() != evidence().term) {
    const Evidence old = std::move(evidence());
    begin_term(raft.term());
    evidence().asked_term = old.asked_term;
    evidence().asked_round = old.asked_round;
    evidence().asked_at = old.asked_at;
    evidence().repair_indexes = old.repair_indexes;
    evidence().is_successor = only_message<TimeoutNow>() != nullptr;
  }
  record_office(output);
  record_output(output);
  check_disk_beliefs();
  check_known_leases();
  if (raft.is_leader()) {
    check_leader_beliefs(output);
    check_stay();
  } else {
    check_follower_beliefs();
    check_candidate_beliefs();
  }
  check_duties(output);
}

void RaftLemmas::record_output(const Output& output) {
  const Raft& raft = *raft_;
  Evidence& said = evidence();
  if (output.persist.reset) process().reset_number = output.persist_number;
  if (raft.is_leader()) {
    said.appended_at.resize(raft.log().last_index() - raft.leadership()->term_start_index + 1,
                            step_.now);
    for (size_t host = 0; output.persist.first_index != LogIndex(0) && host < nodes_.size();
         ++host) {
      if (raft.members().find(NodeId(host + 1)) != nullptr) continue;
      // The next node with this id may have another disk.
      said.peers[host] = {};
      said.peers[host].damage_heard_at = step_.now;
    }
  } else if (raft.role() == Raft::Role::kCandidate) {
    // It has not won in this step, and so keeps none of the answers.
    std::ranges::fill(said.peers, Peer{});
  }
  const auto* append = only_message<AppendRequest>();
  if (raft.leader() == kNoNode) {
    said.unacknowledged = LogIndex(0);
    said.unanswered_round = 0;
  } else if (append != nullptr && append->term == raft.term()) {
    said.unanswered_round = std::max(said.unanswered_round, append->round);
    if (raft.log().contains(step_.offered)) {
      said.unacknowledged = std::max(said.unacknowledged, step_.offered.index);
    }
  } else if (const auto* installed = only_input<SnapshotInstalled>()) {
    if (output.must_restore_snapshot) said.unacknowledged = installed->id.last.index;
  } else if (output.must_restore_snapshot) {
    // A snapshot may replace entries that were not durable. Nobody can acknowledge those.
    said.unacknowledged = std::min(said.unacknowledged, raft.log().last_index());
  }
  for (const auto* envelopes : {&output.send_now, &output.send_when_durable}) {
    for (const Envelope& envelope : *envelopes) {
      std::visit([&](const auto& message) { check_message(node_of(envelope.to), message); },
                 envelope.message);
    }
  }
  for (const Output::SnapshotSend& send : output.snapshot_sends)
    check_message(send.to, send.request);
}

}  // namespace tally::sim
