// A needless election or a useless leader often costs too little time for the oracles of liveness
// to notice. So these rules ask for a cause in the world, and know only the configured timeout.
#include <algorithm>

#include "sim/tally/lemmas/lemmas.h"

namespace tally::sim {
namespace {

bool is_dispensable(const Raft& raft) {
  return raft.members().quorum_value<bool>([&](NodeId id) { return id != raft.id(); });
}

}  // namespace

void RaftLemmas::record_office(const Output& output) {
  const Raft& raft = *raft_;
  Evidence& heard = evidence();
  // A part of a long write shows that the disk does not hang.
  Time& progress_at = process().disk_progress_at;
  const bool was_idle =
      process().synced_number + (output.persist.empty() ? 0 : 1) == output.persist_number;
  if (only_input<PartlySynced>() != nullptr) {
    require(was_idle || progress_at == Time::min() || progress_at == step_.now ||
                raft.disk_time() == step_.now - progress_at,
            Oracle::kDuties, "a node ignores its input", "takes no note of its disk's progress");
    progress_at = step_.now;
  }
  if (was_idle && !output.persist.empty()) progress_at = step_.now;
  if (output.must_test_leader) process().tested_since = std::min(process().tested_since, step_.now);
  if (step_.leader_term == raft.term() && raft.leader() != kNoNode) {
    heard.leader = raft.leader();
    heard.leader_heard_at = step_.now;
    if (!step_.frees_follower) process().hurries = false;
  }
  if (step_.frees_follower) heard.leader_heard_at = Time::min();
  if (!raft.is_leader()) return;
  const LogIndex commit = raft.commit_index();
  if (!step_.led || (commit > step_.commit_index && committed_term(commit) == raft.term())) {
    heard.committed_at = step_.now;
  }
  const bool is_outrun = commit > raft.durable_index() && is_dispensable(raft);
  heard.outrun_since = is_outrun ? std::min(heard.outrun_since, step_.now) : kNever;
}

// A node supports no rival of a leader that it hears and that answers it (§4.2.3).
void RaftLemmas::check_loyalty(const Output& output) {
  const auto* request = only_message<VoteRequest>();
  if (request == nullptr || request->transfer || only_sender() == evidence().leader) return;
  const auto is_grant = [](const Envelope& envelope) {
    const auto* reply = std::get_if<VoteReply>(&envelope.message);
    return reply != nullptr && reply->granted;
  };
  if (std::ranges::none_of(output.send_now, is_grant) &&
      std::ranges::none_of(output.send_when_durable, is_grant)) {
    return;
  }
  const Time long_ago = step_.now - raft_->config().election_timeout_min;
  require(!step_.led && std::min(evidence().leader_heard_at, process().tested_since) <= long_ago,
          Oracle::kLeadership, "a node grants a vote although its leader is still active",
          "supports {} for term {}, although the leader of term {} is active", only_sender(),
          request->term, step_.hard_state.term);
}

// A leader that has seen no newer term steps down only if others might serve better.
void RaftLemmas::check_step_down() {
  const Raft& raft = *raft_;
  const Duration timeout = raft.config().election_timeout_min;
  const Time long_ago = step_.now - timeout;
  const bool hears_quorum = raft.members().quorum_value<bool>([&](NodeId id) {
    return id == raft.id() || (peer(id).repair == 0 && peer(id).confirmed > long_ago);
  });
  if (!hears_quorum || !raft.members().is_voter(raft.id())) return;
  const std::vector<Time>& appended_at = evidence().appended_at;
  const auto has_waited = [&](LogIndex index) {
    const uint64_t later_count = step_.last.index - index;
    return later_count >= appended_at.size() ||
           appended_at[appended_at.size() - 1 - later_count] <= long_ago - timeout;
  };
  const LogIndex commit = raft.commit_index();
  const bool is_stalled = commit < step_.last.index && has_waited(commit + 1);
  const bool is_outrun = commit > raft.durable_index() && (process().disk_progress_at <= long_ago ||
                                                           has_waited(raft.durable_index() + 1));
  require((is_stalled || is_outrun || step_.fills_disk) && is_dispensable(raft),
          Oracle::kLeadership, "a leader steps down although a quorum answers it",
          "steps down as the leader of term {}, although no other leader would serve better",
          raft.term());
}

// A leader steps down if no quorum answers (§6.2), or if the others commit while its disk hangs.
void RaftLemmas::check_stay() {
  const Raft& raft = *raft_;
  const Leadership& leadership = *raft.leadership();
  const auto is_quorum_of = [&](auto holds) {
    return std::ranges::all_of(leadership.followers, holds) ||
           raft.members().quorum_value<bool>(
               [&](NodeId id) { return id == raft.id() || holds(*leadership.find(id)); });
  };
  const Time too_long_ago = step_.now - 2 * raft.round_timeout();
  require(is_quorum_of([&](const Progress& each) { return each.contact_at > too_long_ago; }) ||
              raft.members_index() > step_.last.index,
          Oracle::kLeadership, "a leader does not step down although no quorum answers it",
          "remains the leader of term {}, although no quorum answers it", raft.term());
  require(std::max(evidence().outrun_since, process().disk_progress_at) > too_long_ago,
          Oracle::kLeadership, "a leader does not step down although its disk hangs",
          "remains the leader of term {}, although the others commit while its disk hangs",
          raft.term());
  require(
      is_quorum_of([](const Progress& each) { return !each.full; }) || raft.is_quorum_disk_full(),
      Oracle::kLeadership, "a leader accepts writes although no quorum has room for them",
      "would accept a write in term {}, although too many followers report full disks",
      raft.term());
}

// A leader releases a follower only if it commits nothing, and that follower's disk is not why.
void RaftLemmas::check_release(NodeId to) {
  const Raft& raft = *raft_;
  const Time long_ago = step_.now - raft.config().election_timeout_min;
  const bool is_awaited = peer(to).match <= raft.commit_index() && peer(to).unsynced_at > long_ago;
  // A change of the members can commit at the end of a step.
  const bool is_stalled =
      evidence().committed_at <= long_ago || raft.members_index() > step_.last.index;
  require(is_stalled && !is_awaited, Oracle::kLeadership, "a leader invites a needless election",
          "lets {} elect another leader, which would not serve better", to);
}

}  // namespace tally::sim
