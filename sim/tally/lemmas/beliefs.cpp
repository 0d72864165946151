// One rule for each field of Raft, Leadership and Progress on which safety depends. theorems.h has
// those for hard_state, log, members_history and the end of a repair, and core/raft/invariants.cpp
// those that need no look at the world.
#include <algorithm>
#include <utility>

#include "sim/tally/lemmas/lemmas.h"

namespace tally::sim {
namespace {

constexpr Oracle kBeliefs = Oracle::kBeliefs;
constexpr std::string_view kLeaseClause = "a lease has not ended when a newer leader commits";

}  // namespace

// ---- Every role

void RaftLemmas::check_disk_beliefs() {
  const Raft& raft = *raft_;
  const ObservedNode& node = observed(raft.id());
  // durable_index: the disk has the log up to there, or a snapshot in its place.
  const LogIndex durable = raft.durable_index();
  require(durable <= node.snapshot_index || durable <= stored_index(), kBeliefs,
          "an entry counts as durable, but is not", "believes that entry {} is on its disk",
          durable);
  // durable_hard_state: the disk has this term and vote, or a later term.
  const HardState& believed = raft.durable_hard_state();
  const HardState& stored = node.on_disk.hard_state;
  require(believed.term < stored.term || believed == stored ||
              (believed.term == stored.term && believed.voted_for == kNoNode),
          kBeliefs, "a term or vote counts as durable, but is not",
          "believes that its term {} and its vote are on its disk", believed.term);
}

// leases_end_at: what if this node were elected now? It would wait for each lease that has come
// with entries, unless the leader of that term or a later one has asked it to take over.
void RaftLemmas::check_known_leases() {
  const Raft& raft = *raft_;
  Process& own = process();
  if (step_.lease > Duration(0) && step_.lease_term == raft.term() && !step_.was_postponed) {
    own.leases_end_at = std::max(own.leases_end_at, step_.now + step_.lease);
    own.lease_term = step_.lease_term;
  }
  if (step_.handed_over_term >= own.lease_term) own.leases_end_at = Time::min();
  require(own.leases_end_at <= std::max(raft.leases_end_at(), step_.now), kBeliefs,
          "a node forgets a lease", "would not wait for the lease of the leader of term {}",
          own.lease_term);
}

// commit_index: only a leader is the first to commit. It counts replicas only for an entry of its
// own term (§3.6.2), and only those that a quorum has acknowledged to it in this term.
void RaftLemmas::check_first_commit() {
  const LogIndex index = committed_index();
  const Term term = step_.hard_state.term;
  require(step_.led || raft_->is_leader(), kBeliefs, "a follower is the first to commit",
          "commits entry {}, which no leader has committed", index);
  require(committed_term(index) == term, kBeliefs, "a leader commits by counting an older entry",
          "commits entry {} of term {} in term {}, without an entry of its own term", index,
          committed_term(index), term);
  require(index <= evidence().acknowledged_by_quorum, kBeliefs,
          "a leader commits without the acknowledgements of a quorum",
          "commits entry {}, but a quorum has only acknowledged entry {} in term {}", index,
          evidence().acknowledged_by_quorum, term);
  require(step_.now >= evidence().leases_end_at, Oracle::kReads, kLeaseClause,
          "commits entry {} in term {} before the older leases have ended", index, term);
}

// ---- Followers and candidates

// log: a durable entry may have been acknowledged. It goes only if the leader lacks it, or if it
// follows an entry that conflicts with the leader's snapshot.
void RaftLemmas::check_removal(LogIndex index, Term term, bool follows_snapshot) {
  const Reign* reign = reign_of(raft_->term());
  const bool is_leaders = only_message<AppendRequest>() != nullptr && reign != nullptr &&
                          has_entry(reign->terms, index, term);
  require(!is_leaders && !(follows_snapshot && step_.only_input), kBeliefs,
          "a node removes an entry without a conflict",
          "removes its durable entry {} of term {}, which agrees with the leader's log", index,
          term);
}

void RaftLemmas::check_follower_beliefs() {
  const Raft& raft = *raft_;
  const ObservedNode& node = observed(raft.id());
  const Reign* reign = reign_of(raft.term());
  // leader: that node was elected in this term.
  require(raft.leader() == kNoNode || (reign != nullptr && reign->leader == raft.leader()),
          kBeliefs, "a node follows another than the leader of its term",
          "follows {}, which was not elected in term {}", raft.leader(), raft.term());
  // verified_index: the log equals that of this term's leader up to there.
  const LogIndex verified = raft.verified_index();
  require(verified <= raft.commit_index() ||
              (reign != nullptr && verified <= raft.log().last_index() &&
               has_entry(reign->terms, verified, raft.log().term_at(verified))),
          kBeliefs, "an entry counts as the leader's, but is not",
          "believes that its entry {} is that of the leader of term {}", verified, raft.term());
  // repair_index: the repair brings back all that was committed when it began.
  const LogIndex needed(node.committed_at_repair_start);
  require(raft.repair_index() == LogIndex(0) || raft.repair_index() >= needed, kBeliefs,
          "a repair would end too early",
          "would end its repair at entry {}, but entry {} was committed before it began",
          raft.repair_index(), needed);
  require(raft.repair_index() == LogIndex(0) ||
              (evidence().asked_term == raft.term() &&
               std::ranges::count(evidence().repair_indexes, raft.repair_index()) > 0),
          kBeliefs, "a repair would end too early",
          "would end its repair at entry {}, which the leader of term {} has not named for it",
          raft.repair_index(), raft.term());
  // repair_id: a node stays damaged until it has been told how far to repair, and has got there.
  Process& own = process();
  require(!step_.was_repairing || raft.is_repairing() || own.has_repaired, kBeliefs,
          "a repair ends before its index", "ends its repair in term {}", raft.term());
  own.has_repaired |= raft.repair_index() != LogIndex(0) &&
                      raft.repair_index() <= std::min(verified, raft.durable_index());
  // hard_state: a node that has forgotten its vote may have given it in any term.
  require(!node.votes_lost || raft.hard_state().voted_for == kForgottenVote, kBeliefs,
          "a forgotten vote is free again", "may have voted in term {}, but no longer knows that",
          raft.term());
}

// voted_for: the candidate's log is at least as up-to-date as this one (§3.6.1). A node votes for
// itself only with the pre-votes of a quorum (§9.6), or if its leader has asked it to (§3.10).
void RaftLemmas::check_vote() {
  const Raft& raft = *raft_;
  const NodeId vote = raft.hard_state().voted_for;
  if (!step_.only_input || vote == kNoNode || vote == kForgottenVote) return;
  if (vote == raft.id()) {
    std::vector<NodeId> supporters = evidence().pre_votes;
    supporters.push_back(raft.id());
    const auto* handover = only_message<TimeoutNow>();
    return require(raft.members().has_quorum(supporters) ||
                       (handover != nullptr && handover->term + 1 == raft.term()),
                   Oracle::kLeadership, "an election without the pre-votes of a quorum",
                   "campaigns in term {} without the pre-votes of a quorum", raft.term());
  }
  const auto* request = only_message<VoteRequest>();
  require(request != nullptr && only_sender() == vote && !request->pre_vote &&
              request->term == raft.term(),
          kBeliefs, "a node votes without a request", "votes for {} in term {} unasked", vote,
          raft.term());
  require(request == nullptr || is_up_to_date(*request), kBeliefs, "a node votes for an older log",
          "votes for {}, whose log is older than its entry {}", vote, step_.last.index);
}

// votes, pre_votes: each has arrived, and is for this election. The own vote is durable.
void RaftLemmas::check_candidate_beliefs() {
  const Raft& raft = *raft_;
  for (const NodeId voter : raft.votes()) {
    require(voter == raft.id() ? observed(voter).on_disk.hard_state == raft.hard_state()
                               : std::ranges::count(evidence().votes, voter) > 0,
            kBeliefs, "a candidate counts a vote that it has not got",
            "counts the vote of {} in term {}", voter, raft.term());
  }
  for (const NodeId voter : raft.pre_votes()) {
    require(voter == raft.id() || std::ranges::count(evidence().pre_votes, voter) > 0, kBeliefs,
            "a candidate counts a pre-vote that it has not got",
            "counts the pre-vote of {} for term {}", voter, raft.term() + 1);
  }
}

// ---- Leaders

void RaftLemmas::check_leader_beliefs(const Output& output) {
  const Raft& raft = *raft_;
  const Leadership& leadership = *raft.leadership();
  if (!step_.led) {
    // role: the votes of a quorum have arrived.
    require(has_votes_of_quorum(), Oracle::kElectionSafety,
            "a leader without the votes of a quorum",
            "becomes the leader of term {}, but the votes of a quorum have not reached it",
            raft.term());
    check_older_leases();
  }
  for (const Progress& progress : leadership.followers) check_progress(progress);
  // members_history: a leader begins a change only when it knows that the last one is committed.
  const bool begins_change = output.persist.first_index != LogIndex(0) &&
                             raft.members_index() >= output.persist.first_index;
  require(!begins_change || step_.is_changing_members ||
              raft.commit_index() >= leadership.term_start_index,
          kBeliefs, "a change begins before the leader has committed",
          "changes the members in entry {}, but has committed no entry of term {}",
          raft.members_index(), raft.term());
  if (begins_change && !step_.is_changing_members) check_new_voters();
  // transfer_to: the log stands still, so that the successor can catch up (§3.10).
  require(output.accepted.empty() || leadership.transfer_to == kNoNode ||
              step_.transfer_to != leadership.transfer_to,
          kBeliefs, "a leader appends while it hands over", "accepts entry {} during a handover",
          raft.log().last_index());
  // answers, disk_patience: whatever has happened, no wait is endless.
  require(raft.round_timeout() <= std::max(ms(60'000), 8 * raft.config().election_timeout_min),
          kBeliefs, "a wait has no limit", "would wait {} s for an answer",
          raft.round_timeout() / ms(1000));
  check_lease();
  check_possible_reads();
}

void RaftLemmas::check_progress(const Progress& progress) {
  const Raft& raft = *raft_;
  const Peer& heard = peer(progress.id);
  // match_index: the follower has acknowledged it in this term, after its last damage or removal.
  require(progress.match_index <= heard.match, kBeliefs, "a match index was never acknowledged",
          "believes that {} has entry {}, but it has only acknowledged entry {}", progress.id,
          progress.match_index, heard.match);
  // round_acknowledged, contact_at: the follower has answered such a message.
  require(progress.round_acknowledged <= heard.round &&
              progress.contact_at <= std::max(heard.answered, heard.first_sent_at),
          kBeliefs, "a heartbeat counts as answered, but is not",
          "believes that {} has answered a newer message than it has", progress.id);
  // feature_level: it is from the follower's newest answer, which may follow a downgrade.
  require(!progress.feature_level || progress.feature_level == heard.level, kBeliefs,
          "a feature level is not the reported one", "has an outdated feature level for {}",
          progress.id);
  require(raft.common_level() <= heard.level.value_or(FeatureLevel::k1), kBeliefs,
          "a feature level is not the reported one",
          "would use a feature level that {} may not know", progress.id);
  // repair: a follower that has reported damage counts for nothing until it reports the end.
  require(heard.repair == 0 || progress.repair != 0 || progress.match_index == LogIndex(0),
          kBeliefs, "a damaged follower counts as whole",
          "still counts on {}, which has reported damage", progress.id);
  // repair_index: it covers what the follower may have promised, and no newer leader can know more.
  // If the follower has forgotten its vote, no other voter may be a candidate with that vote.
  if (progress.repair_index == LogIndex(0) || heard.repair == 0) return;
  if (std::exchange(peer(progress.id).checked_repair, heard.repair) == heard.repair) return;
  require(progress.repair_index >= heard.needed_for_repair, kBeliefs,
          "a repair would end too early", "repairs {} up to entry {}, but it needs entry {}",
          progress.id, progress.repair_index, heard.needed_for_repair);
  const auto has_confirmed = [&](NodeId id) {
    return id == raft.id() || peer(id).confirmed >= heard.damage_heard_at;
  };
  const auto agrees = [&](const Member& member) {
    return member.id == progress.id || !raft.members().is_voter(member.id) ||
           has_confirmed(member.id);
  };
  const bool is_confirmed = heard.votes_lost ? std::ranges::all_of(raft.members().all(), agrees)
                                             : raft.members().quorum_value<bool>([&](NodeId id) {
                                                 return id != progress.id && has_confirmed(id);
                                               });
  require(
      is_confirmed || raft.members().is_one_of_two(raft.id()) ||
          raft.members_index() > step_.last.index,
      kBeliefs, "a repair begins without a confirmed leader",
      "repairs {}, although too few nodes have confirmed since its damage that it leads term {}",
      progress.id, raft.term());
}

// A change of the voters does not stop the group: a learner gets its vote only when it has nearly
// caught up (§4.2.1), and a majority of the new voters have answered this leader.
void RaftLemmas::check_new_voters() {
  const Raft& raft = *raft_;
  const std::vector<MembersAt>& lists = observed(raft.id()).member_lists;
  const Members& before = lists[lists.size() - 2].members;
  if (before.is_changing()) return;
  size_t fit_count = 0;
  for (const Member& member : raft.members().list()) {
    if (!member.votes) continue;
    const Peer& heard = peer(member.id);
    fit_count += member.id == raft.id() || heard.has_answered ? 1 : 0;
    require(member.id == raft.id() || before.is_voter(member.id) ||
                (heard.match > LogIndex(0) &&
                 heard.match + raft.config().append_entry_count_max >= step_.last.index),
            kBeliefs, "a learner gets a vote before it has caught up",
            "gives {} a vote, which has only acknowledged entry {}", member.id, heard.match);
  }
  require(fit_count >= raft.members().majority_count(), kBeliefs,
          "a change needs voters that have not answered",
          "changes the members in entry {}, but only {} of the new voters have answered",
          raft.members_index(), fit_count);
}

// no_commit_before: a new leader waits for the lease that each entry in its log may have given to
// an older leader, unless a later leader has lacked that entry, or has handed over.
void RaftLemmas::check_older_leases() {
  const Raft& raft = *raft_;
  evidence().leases_end_at = raft.leadership()->no_commit_before;
  if (!trusts_clocks()) return;
  const Duration wait = std::max(evidence().leases_end_at, step_.now) - step_.now;
  const Terms& terms = observed(raft.id()).terms;
  for (size_t count = terms.size(); count > 0 && terms[count - 1] > handed_over_term_; --count) {
    const LogIndex index(count);
    const Term term = terms[count - 1];
    const Reign* reign = reign_of(term);
    if (term == raft.term() || reign == nullptr) continue;
    // The most that a clock can have advanced since the entry was appended.
    Duration age = event_time() - seen_entry(index, term)->seen_at;
    age += (age / kMillion + Duration(1)) * clock_rate_ppm_max_;
    if (age > raft.config().election_timeout_min) return;
    const auto keeps_it = [&](const auto& later) {
      return has_entry(later.second.terms, index, term);
    };
    require(wait + age >= reign->lease ||
                !std::all_of(reigns_.upper_bound(term), reigns_.find(raft.term()), keeps_it),
            Oracle::kReads, kLeaseClause,
            "would commit in term {} while entry {} may still give {} a lease for term {}",
            raft.term(), index, reign->leader, term);
  }
}

// lease_given_up, elected_at: a lease needs a committed entry of this term, which the leader has
// appended within half the lease's time. It ends when the leader asks another node to take over.
void RaftLemmas::check_lease() {
  const Raft& raft = *raft_;
  if (!raft.has_lease()) return;
  const LogIndex start = raft.leadership()->term_start_index;
  require(
      raft.commit_index() >= start &&
          step_.now - evidence().appended_at[raft.commit_index() - start] < raft.config().lease / 2,
      kBeliefs, "a lease has no recent commit",
      "believes that it has a lease in term {}, with entry {} as its last commit", raft.term(),
      raft.commit_index());
  require(!evidence().has_handed_over, kBeliefs, "a lease outlives a handover",
          "believes that it has a lease in term {}, but has asked another node to take over",
          raft.term());
}

// What if a read came now? Its index would cover all commits up to this term. Without a round of
// heartbeats, the leader may answer only a follower that completes a quorum in this term (§6.4).
void RaftLemmas::check_possible_reads() {
  const Raft& raft = *raft_;
  LogIndex needed = committed_index();
  if (raft.has_lease() && trusts_clocks()) {
    require(raft.read_index() >= needed, Oracle::kReads, kLeaseClause,
            "would use its lease of term {} to answer a read without the committed entry {}",
            raft.term(), needed);
  }
  while (needed > raft.read_index() &&
         committed_entries_[needed.value() - 1].committed_in > raft.term()) {
    needed = needed - 1;
  }
  require(raft.read_index() >= needed, kBeliefs, "a read would miss a commit",
          "would answer a read after entry {}, but entry {} is committed", raft.read_index(),
          needed);
  if (step_.led && raft.commit_index() == step_.commit_index &&
      raft.members_index() <= step_.last.index) {
    return;
  }
  for (const Progress& progress : raft.leadership()->followers) {
    const LogIndex index = raft.read_index_for(progress.id, raft.term());
    const auto is_pair = [&](NodeId id) { return id == raft.id() || id == progress.id; };
    require(index == LogIndex(0) || (index >= needed && raft.members().quorum_value<bool>(is_pair)),
            kBeliefs, "a read would miss a commit",
            "would let {} read after entry {} without asking a quorum", progress.id, index);
    require(index != LogIndex(0) || raft.read_index() > raft.commit_index() ||
                progress.next_index <= raft.commit_index() ||
                !raft.members().quorum_value<bool>(is_pair),
            Oracle::kDuties, "a confirmed read waits",
            "would not let {} read at once, although the two are a quorum", progress.id);
    require(raft.read_index_for(progress.id, raft.term() + 1) == LogIndex(0) &&
                raft.read_index_for(progress.id, Term(0)) == LogIndex(0),
            kBeliefs, "a read would miss a commit",
            "would let {} read at once, although that node is not in term {}", progress.id,
            raft.term());
  }
}

// pending_reads: a read sees all that was committed when it arrived. A quorum has answered a
// message that the leader has sent since, unless the leader has a lease.
void RaftLemmas::check_reads(const Output& output) {
  std::deque<Read>& reads = process().reads;
  const auto take = [&](uint64_t context) {
    const auto found = std::ranges::find(reads, context, &Read::context);
    require(found != reads.end(), Oracle::kDuties, "a read gets two answers",
            "answers a read that does not wait");
    if (found == reads.end()) return Read{context, Time::min(), LogIndex(0)};
    const Read read = *found;
    reads.erase(found);
    return read;
  };
  for (const uint64_t context : output.reads_refused) take(context);
  for (const Output::ReadReady& ready : output.reads_ready) {
    const Read read = take(ready.context);
    if (ready.by_lease) {
      require(ready.index >= read.committed, Oracle::kReads, kLeaseClause,
              "uses its lease to answer reads in term {} with commit index {}, but a newer leader "
              "has already committed entry {}",
              step_.hard_state.term, raft_->commit_index(), read.committed);
      continue;
    }
    require(read.arrived_at <= evidence().confirmed_until, Oracle::kReads,
            "a read is answered without a fresh confirmation",
            "answers a read, but no quorum has answered a message that it has sent since");
    require(ready.index >= read.committed, kBeliefs, "a read misses a commit",
            "answers a read after entry {}, but entry {} was committed before the read arrived",
            ready.index, read.committed);
  }
}

}  // namespace tally::sim
