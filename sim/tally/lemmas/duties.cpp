// What a node must have done by the end of a step. No duty has a deadline, so the next request or
// heartbeat cannot hide a step that the node has forgotten.
#include <algorithm>

#include "core/raft/replaced.h"
#include "sim/tally/lemmas/lemmas.h"

namespace tally::sim {
namespace {

constexpr Oracle kDuties = Oracle::kDuties;

template <class Kind>
const Kind* message_to(NodeId to, const Output& output) {
  for (const auto* envelopes : {&output.send_now, &output.send_when_durable}) {
    for (const Envelope& envelope : *envelopes) {
      const auto* message = std::get_if<Kind>(&envelope.message);
      if (message != nullptr && node_of(envelope.to) == to) return message;
    }
  }
  return nullptr;
}

}  // namespace

void RaftLemmas::check_duties(const Output& output) {
  const Raft& raft = *raft_;
  require(output.accepted.size() + output.refused.size() == step_.proposal_count, kDuties,
          "a proposal is neither accepted nor refused", "has dropped a proposal");
  const size_t waiting_count = raft.is_leader() ? raft.leadership()->pending_reads.size() : 0;
  require(process().reads.size() == waiting_count, kDuties, "a read is dropped",
          "has forgotten a read without an answer");
  require(!step_.led || output.lost_leadership != raft.is_leader(), kDuties,
          "a leader steps down in silence", "does not report that it no longer leads term {}",
          step_.hard_state.term);
  require(output.deadline > step_.now, kDuties, "a timeout is due, but not handled",
          "asks to be woken at once");
  if (step_.was_postponed) return;
  require(raft.term() >= step_.heard_term, kDuties, "a node ignores a newer term",
          "stays in term {} although it has heard of term {}", raft.term(), step_.heard_term);
  if (step_.only_input) check_duties_of_inputs(output);
  check_election_timeout(output);
  if (raft.is_leader()) return check_leader_duties(output);
  check_voter_duties(output);
  check_follower_duties(output);
}

// What the caller asks of a node, or tells it.
void RaftLemmas::check_duties_of_inputs(const Output& output) {
  const Raft& raft = *raft_;
  const auto expect = [&](bool holds, std::string_view what) {
    require(holds, kDuties, "a node ignores its input", "{}", what);
  };
  if (const auto* saved = only_input<SnapshotSaved>()) {
    expect(raft.snapshot() && raft.snapshot()->last.index >= saved->id.last.index &&
               (raft.snapshot() != saved->id || raft.log().base_index() >= saved->base),
           "keeps the entries that its snapshot replaces");
  } else if (const auto* installed = only_input<SnapshotInstalled>()) {
    const LogIndex last = installed->id.last.index;
    expect(raft.commit_index() >= last && raft.snapshot() && raft.snapshot()->last.index >= last &&
               output.must_restore_snapshot == (step_.commit_index < last),
           "does not take the leader's snapshot");
  } else if (const auto* committed = only_input<tally::Committed>()) {
    expect(raft.commit_index() >= committed->index ||
               !has_entry(observed(raft.id()).terms, committed->index, committed->term),
           "does not commit an entry that it has, and knows to be committed");
  } else if (const auto* storage = only_input<StorageFull>()) {
    expect(!storage->full || !raft.is_leader() ||
               !raft.members().quorum_value<bool>([&](NodeId id) { return id != raft.id(); }),
           "leads on when its disk becomes full");
  } else if (const auto* gone = only_input<PeerGone>()) {
    for (const Raft::Follower& follower : raft.followers()) {
      expect(follower.id != gone->node || follower.is_silent,
             "counts on a follower that has ended");
    }
  } else if (only_input<Propose>() != nullptr) {
    expect(output.refused.empty() || !raft.is_leader() || step_.transfer_to != kNoNode ||
               !raft.is_listed(),
           "refuses a proposal without a reason");
  } else if (const auto* reply = only_message<SnapshotReply>()) {
    // Even a late answer says which piece the follower needs, if it has seen the current one.
    const Progress* progress = raft.is_leader() ? raft.leadership()->find(only_sender()) : nullptr;
    if (progress == nullptr || reply->term != raft.term() ||
        progress->state != Progress::State::kSnapshot)
      return;
    expect(reply->id != progress->snapshot_id || reply->next_piece == progress->next_piece ||
               reply->sent_at < peer(progress->id).piece_begun_at,
           "does not send the piece of its snapshot that the follower needs");
  } else if (const auto* change = only_input<ChangeMembers>()) {
    if (raft.is_leader()) check_change_is_begun(change->members);
  }
}

// A leader may refuse a change for many reasons, but not if all is well.
void RaftLemmas::check_change_is_begun(const std::vector<Member>& members) {
  const Raft& raft = *raft_;
  if (raft.members_index() > step_.last.index || !step_.is_settled || step_.transfer_to != kNoNode)
    return;
  const auto is_ready = [&](const Member& member) {
    const Member* known = raft.members().find(member.id);
    if (known == nullptr) return !member.votes;
    if (known->directory_id != member.directory_id) return false;
    if (member.id == raft.id() || !member.votes) return true;
    const Progress& progress = *raft.leadership()->find(member.id);
    const Peer& heard = peer(member.id);
    return progress.match_index == step_.last.index && progress.repair == 0 &&
           heard.answered > std::max(heard.gone_at, step_.now - raft.config().election_timeout_min);
  };
  require(!members_error(members).empty() || !std::ranges::all_of(members, is_ready), kDuties,
          "a node ignores its input", "refuses a change of the members without a reason");
}

// A voter that has long heard no leader campaigns. So does a learner that has refused a candidate
// because of its older log: in that log, the learner may have a vote without which nobody can win.
void RaftLemmas::check_election_timeout(const Output& output) {
  const Raft& raft = *raft_;
  bool& blocks = process().blocks_election;
  const bool campaigns = raft.asks_for_pre_votes() || raft.term() > step_.hard_state.term;
  if (step_.input_count == 0 && !step_.led && step_.now >= step_.election_deadline) {
    const Member* member = raft.members().find(raft.id());
    const bool is_listed =
        member != nullptr && is_listed_node(member->directory_id, raft.config().directory_id,
                                            raft.config().voters.empty());
    require(campaigns || !is_listed || !(blocks || raft.members().is_voter(raft.id())) ||
                raft.is_repairing() || raft.durable_hard_state() != raft.hard_state(),
            kDuties, "a node does not campaign", "lets its election timeout pass in term {}",
            raft.term());
  }
  const auto has_note = [&](NoteKind kind) {
    return std::ranges::count(output.notes, kind, &Note::kind) > 0;
  };
  blocks = (blocks || has_note(NoteKind::pre_vote_refused_log_behind) ||
            has_note(NoteKind::vote_refused_log_behind)) &&
           raft.leader() == kNoNode && step_.now < step_.election_deadline &&
           step_.input_count <= 1;
}

void RaftLemmas::check_voter_duties(const Output& output) {
  const Raft& raft = *raft_;
  require(output.deadline <= raft.election_deadline(), kDuties, "a node sleeps through a timeout",
          "would not wake up for an election");
  if (raft.role() == Raft::Role::kCandidate && raft.durable_hard_state() == raft.hard_state()) {
    require(!has_votes_of_quorum(), kDuties, "a candidate does not take office",
            "has the votes of a quorum in term {}, but does not lead", raft.term());
  }
  const auto* request = only_message<VoteRequest>();
  if (request == nullptr) return;
  const auto* reply = message_to<VoteReply>(only_sender(), output);
  require(reply != nullptr, kDuties, "a candidate gets no answer", "does not answer {}",
          only_sender());
  if (reply == nullptr || step_.now >= step_.election_deadline) return;
  // A voter gives its candidate time to win, and does not become a rival (§3.4).
  if (reply->granted) {
    // It may keep a later deadline. Timeouts are shorter only after the end of a process.
    const RaftConfig& config = raft.config();
    const Duration least =
        process().hurries ? config.heartbeat_interval / 2 : config.election_timeout_min;
    return require(request->pre_vote || (raft.role() == Raft::Role::kFollower &&
                                         raft.election_deadline() >= step_.now + least),
                   kDuties, "a voter competes with its candidate",
                   "votes for {}, but does not postpone its own election", only_sender());
  }
  require(reply->term == raft.term() && reply->pre_vote == request->pre_vote, kDuties,
          "a candidate gets no answer", "does not tell {} its term {}", only_sender(), raft.term());
  const bool is_free =
      raft.hard_state().voted_for == kNoNode || raft.hard_state().voted_for == only_sender();
  require(request->pre_vote || request->term != raft.term() || raft.leader() != kNoNode ||
              !is_free || raft.is_repairing() || !is_up_to_date(*request),
          kDuties, "a node refuses a vote without a reason", "refuses its vote to {} in term {}",
          only_sender(), raft.term());
  // Otherwise, a candidate that cannot win would keep the others from trying (§3.4).
  require(raft.term() != step_.hard_state.term || step_.led ||
              raft.election_deadline() == step_.election_deadline,
          kDuties, "a refused candidate delays an election",
          "restarts its election timeout for {}, which it refuses", only_sender());
}

void RaftLemmas::check_follower_duties(const Output& output) {
  const Raft& raft = *raft_;
  if (process().synced_number == output.persist_number) {
    require(evidence().unacknowledged == LogIndex(0) && evidence().unanswered_round == 0, kDuties,
            "a follower owes an answer", "has synced all its writes, but has not answered {}",
            raft.leader());
    require(raft.repair_index() == LogIndex(0) || raft.repair_index() > raft.verified_index(),
            kDuties, "a repair does not end", "has entry {} on its disk, but stays damaged",
            raft.repair_index());
  }
  const auto* request = only_message<AppendRequest>();
  if (request == nullptr) return;
  const NodeId leader = only_sender();
  const bool is_answered = message_to<AppendReply>(leader, output) != nullptr;
  if (request->term < step_.hard_state.term) {
    return require(is_answered, kDuties, "an old leader is not told",
                   "does not tell {} that its term {} is over", leader, request->term);
  }
  // A sole voter that its leader has released elects itself at once.
  if (raft.term() > request->term && raft.members().has_quorum({raft.id()})) return;
  require(raft.leader() == leader &&
              (raft.election_deadline() >= step_.now + raft.config().election_timeout_min ||
               request->releases || raft.doubts_leader()),
          kDuties, "a node does not follow its leader",
          "does not wait a whole election timeout after an append from {}", leader);
  // A slow disk must not make the follower seem dead.
  const bool is_heartbeat = step_.offered.index == request->prev_log_index;
  require(is_answered || !is_heartbeat || !raft.is_term_durable() || process().awaits_reset(),
          kDuties, "a follower owes an answer", "does not answer a heartbeat of {} at once",
          leader);
  const Terms& terms = observed(raft.id()).terms;
  if (!has_entry(terms, request->prev_log_index, request->prev_log_term)) return;
  const LogIndex last = step_.offered.index;
  if (process().is_full && !has_entry(terms, last, step_.offered.term)) return;
  require(has_entry(terms, last, step_.offered.term) && raft.verified_index() >= last, kDuties,
          "a follower does not take entries", "does not take entry {} from {}", last, leader);
  require(raft.commit_index() >= std::min(request->commit_index, last), kDuties,
          "a follower does not commit", "stays at commit index {}, although {} has committed {}",
          raft.commit_index(), leader, request->commit_index);
}

void RaftLemmas::check_leader_duties(const Output& output) {
  const Raft& raft = *raft_;
  const Leadership& leadership = *raft.leadership();
  // Returns what a quorum of undamaged nodes has reached, as far as the leader knows.
  const auto quorum_value = [&]<class Value>(Value own, Value Progress::*field) {
    return raft.members().quorum_value<Value>([&](NodeId id) {
      const Progress* progress = leadership.find(id);
      return progress == nullptr ? own : progress->repair == 0 ? progress->*field : Value(0);
    });
  };
  const bool waits_for_lease = step_.now < leadership.no_commit_before;
  require(!waits_for_lease || output.deadline <= leadership.no_commit_before, kDuties,
          "a node sleeps through a timeout", "would not wake up when the older leases end");
  require(!waits_for_lease || !evidence().is_successor, kDuties, "a leader does not commit",
          "waits for the end of a lease that was given up with the handover");
  if (raft.commit_index() < raft.log().last_index() && !waits_for_lease) {
    const LogIndex held = quorum_value(raft.durable_index(), &Progress::match_index);
    require(held <= raft.commit_index() || held < leadership.term_start_index, kDuties,
            "a leader does not commit", "knows that a quorum has entry {}, but does not commit it",
            held);
  }
  if (!leadership.pending_reads.empty()) {
    require(leadership.pending_reads.front().round >
                quorum_value(leadership.read_round, &Progress::round_acknowledged),
            kDuties, "a confirmed read waits",
            "does not answer a read that a quorum has confirmed");
  }
  if (raft.members_index() <= raft.commit_index() && !waits_for_lease) {
    require(!raft.members().is_changing(), kDuties, "a change of the members stands still",
            "does not end the change that the committed entry {} has begun", raft.members_index());
    require(raft.members().is_voter(raft.id()) || raft.commit_index() < leadership.term_start_index,
            kDuties, "a removed leader stays", "leads on after entry {} has taken its vote",
            raft.members_index());
  }
  for (const Progress& progress : leadership.followers) check_duties_to(progress, output);
}

void RaftLemmas::check_duties_to(const Progress& progress, const Output& output) {
  const Raft& raft = *raft_;
  const Leadership& leadership = *raft.leadership();
  const RaftConfig& config = raft.config();
  const Peer& follower = peer(progress.id);
  const LogIndex last = raft.log().last_index();
  require(output.deadline <= follower.sent_at + config.heartbeat_interval &&
              follower.sent_round == leadership.read_round,
          kDuties, "a follower gets no heartbeat", "does not send {} a heartbeat in time",
          progress.id);
  const bool has_lost_nothing = progress.loss_known_at == Time::min();
  require(
      progress.round_acknowledged == follower.round && progress.contact_at >= follower.answered &&
          (progress.match_index == follower.match || !has_lost_nothing ||
           follower.match < raft.log().base_index()),
      kDuties, "a leader overlooks an answer", "takes no note of an answer from {}", progress.id);
  if (progress.state == Progress::State::kPipeline && progress.next_index <= last) {
    require(progress.inflight.size() >= config.inflight_append_count_max ||
                (progress.deferred && output.deadline <= step_.now + config.deferral),
            kDuties, "a leader holds entries back", "does not send entry {} to {}",
            progress.next_index, progress.id);
  }
  require(progress.inflight.size() <= config.inflight_append_count_max, kDuties,
          "a leader repeats itself", "has {} appends to {} in flight", progress.inflight.size(),
          progress.id);
  require(progress.state != Progress::State::kProbe || follower.was_full ||
              follower.sent_after + 1 == progress.next_index,
          kDuties, "a leader holds entries back", "does not ask whether {} has entry {}",
          progress.id, progress.next_index - 1);
  if (progress.id == leadership.transfer_to) {
    require(leadership.transfer_sent ? evidence().has_handed_over
                                     : std::min(progress.match_index, raft.commit_index()) < last,
            kDuties, "a handover stands still", "does not ask {} to take over", progress.id);
  }
}

}  // namespace tally::sim
