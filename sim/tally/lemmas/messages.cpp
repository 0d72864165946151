// The beliefs of a node rest on messages. So each message must be true when the node creates it.
// theorems.h says what must also be durable when the message leaves.
#include <algorithm>

#include "sim/tally/lemmas/lemmas.h"

namespace tally::sim {
namespace {

constexpr Oracle kBeliefs = Oracle::kBeliefs;

}  // namespace

void RaftLemmas::check_message(NodeId to, const VoteRequest& request) {
  const Raft& raft = *raft_;
  if (!step_.only_input && step_.input_count > 0) return;
  require(raft.log().last_index() == request.last_log_index &&
              raft.log().last_term() == request.last_log_term &&
              request.term == raft.term() + (request.pre_vote ? 1 : 0),
          kBeliefs, "a request for a vote is not true",
          "asks {} for its vote in term {} with a log that ends at entry {} of term {}", to,
          request.term, request.last_log_index, request.last_log_term);
  require(request.transfer == (only_message<TimeoutNow>() != nullptr && !request.pre_vote),
          Oracle::kLeadership, "a node takes over although no leader has asked it to",
          "is wrong about whether its leader has asked it to campaign in term {}", request.term);
}

void RaftLemmas::check_message(NodeId to, const VoteReply& reply) {
  require(!reply.abstains || step_.was_repairing, kBeliefs, "a whole node abstains",
          "tells {} that it is damaged", to);
  const auto* request = only_message<VoteRequest>();
  require(request == nullptr || reply.sent_at == request->sent_at, kBeliefs,
          "an answer confirms a request that has not arrived",
          "does not tell {} which request for a vote it answers", to);
}

void RaftLemmas::check_message(NodeId to, const AppendRequest& request) {
  const Raft& raft = *raft_;
  const Terms& terms = observed(raft.id()).terms;
  const LogIndex last = request.prev_log_index + request.entries.size();
  require(has_entry(terms, request.prev_log_index, request.prev_log_term) &&
              (request.entries.empty() || (request.entries.back().index == last &&
                                           has_entry(terms, last, request.entries.back().term))) &&
              request.commit_index == raft.commit_index(),
          kBeliefs, "an append is not true",
          "sends {} an append after entry {} with commit index {}", to, request.prev_log_index,
          request.commit_index);
  check_request(to, request.term, request.sent_at, request.lease);
  if (request.releases) check_release(to);
  Peer& follower = peer(to);
  // Only an answer or a heartbeat lets a leader say the same again.
  const bool is_heartbeat_due = step_.now >= step_.heartbeat_due_at || !step_.led ||
                                request.round > follower.sent_round ||
                                follower.sent_at == step_.now;
  require(!follower.is_awaited || is_heartbeat_due ||
              (!request.entries.empty() && request.prev_log_index >= follower.sent_until),
          Oracle::kDuties, "a leader repeats itself",
          "sends {} another append after entry {} before any answer", to, request.prev_log_index);
  follower.is_awaited = true;
  follower.was_full = false;
  follower.sent_after = request.prev_log_index;
  if (!request.entries.empty()) follower.sent_until = last;
  follower.first_sent_at = std::min(follower.first_sent_at, step_.now);
  follower.sent_at = step_.now;
  follower.sent_round = request.round;
}

void RaftLemmas::check_message(NodeId to, const SnapshotRequest& request) {
  require(request.id == raft_->snapshot(), kBeliefs, "an append is not true",
          "sends {} a snapshot up to entry {} that it does not have", to, request.id.last.index);
  const std::pair piece(request.id, request.piece);
  if (std::exchange(peer(to).piece, piece) != piece || only_message<SnapshotReply>() != nullptr ||
      step_.input_count > 1) {
    peer(to).piece_begun_at = step_.now;
  }
  check_request(to, request.term, request.sent_at, request.lease);
}

// Whoever gets entries from a leader learns of its lease, and of the older ones that still last.
void RaftLemmas::check_request(NodeId to, Term term, Time sent_at, Duration lease) {
  const Raft& raft = *raft_;
  require(raft.is_leader() && term == raft.term() && sent_at == step_.now, kBeliefs,
          "an append is not true", "sends {} an append with the wrong term {} or time", to, term);
  if (!raft.is_leader()) return;
  require(lease >= raft.config().lease && sent_at + lease >= raft.leadership()->no_commit_before,
          kBeliefs, "an append hides a lease", "tells {} of too short a lease", to);
}

// An answer confirms only requests that have arrived from the leader of its term.
void RaftLemmas::check_message(NodeId to, const AppendReply& reply) {
  const Raft& raft = *raft_;
  Evidence& heard = evidence();
  const bool is_newest = reply.term == heard.asked_term;
  const Reign* reign = reign_of(reply.term);
  require(reply.term < heard.asked_term || (reply.round == 0 && reply.sent_at == Time::min()) ||
              (is_newest && reign != nullptr && reign->leader == to &&
               reply.round <= heard.asked_round && reply.sent_at <= heard.asked_at),
          kBeliefs, "an answer confirms a request that has not arrived",
          "answers a request that {} has not sent it in term {}", to, reply.term);
  if (step_.was_repairing == raft.is_repairing()) {
    require(reply.repair == raft.repair_id() && reply.votes_lost == raft.votes_lost(), kBeliefs,
            "an answer is wrong about damage", "does not tell {} the truth about its repair", to);
  }
  require(reply.feature_level == raft.config().feature_level &&
              (reply.full == process().is_full || reply.sent_at == Time::min() ||
               step_.input_count > 1),
          kBeliefs, "an answer is wrong about its node",
          "does not tell {} its feature level, or whether its disk is full", to);
  if (!reply.success && reply.sent_at != Time::min()) check_hint(to, reply);
  if (reply.term != heard.term) return;
  if (reply.round >= heard.unanswered_round) heard.unanswered_round = 0;
  if (reply.success && reply.match_index >= heard.unacknowledged)
    heard.unacknowledged = LogIndex(0);
}

// A refusal names the last entry that may match, so the leader neither skips it nor goes back
// further.
void RaftLemmas::check_hint(NodeId to, const AppendReply& refusal) {
  const auto* request = only_message<AppendRequest>();
  if (request == nullptr) return;
  const Terms& terms = observed(raft_->id()).terms;
  const LogIndex hint = refusal.conflict_index;
  require(has_entry(terms, hint, refusal.conflict_term) && hint <= request->prev_log_index &&
              refusal.prev_log_index == request->prev_log_index &&
              (hint.value() == terms.size() || hint == request->prev_log_index ||
               terms[hint.value()] > request->prev_log_term),
          kBeliefs, "a refusal is not true", "gives {} the hint of entry {} in term {}", to, hint,
          refusal.conflict_term);
}

// The successor will commit at once. So all older leases must be over, as they are after a commit.
void RaftLemmas::check_message(NodeId to, const TimeoutNow& request) {
  const Raft& raft = *raft_;
  const LogIndex commit = raft.commit_index();
  require(commit > LogIndex(0) && committed_term(commit) == request.term, kBeliefs,
          "a leader hands over before it has committed",
          "asks {} to take over, but has committed no entry of term {}", to, request.term);
  handed_over_term_ = std::max(handed_over_term_, request.term);
  evidence().has_handed_over = true;
}

}  // namespace tally::sim
