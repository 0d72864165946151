#include "sim/tally/catch_up_oracle.h"

#include <fmt/format.h>

#include <utility>

#include "sim/raft/raft_oracles.h"

namespace tally::sim {

void CatchUpOracle::after_step(const Node& node, RaftOracles& oracles) {
  const Raft& raft = node.raft();
  if (!raft.is_leader()) return;
  Leader& leader = leaders_[raft.id()];
  if (leader.term != raft.term()) leader = {.term = raft.term(), .base = {}, .followers = {}};
  const LogIndex base = raft.log().base_index();
  const LogIndex base_before = std::exchange(leader.base, base);
  for (const Note& note : node.last_notes()) {
    if (note.kind == NoteKind::snapshot_needed) leader.followers.emplace(note.peer, LogIndex(0));
  }
  if (leader.followers.empty()) return;
  std::erase_if(leader.followers,
                [&](const auto& each) { return raft.members().find(each.first) == nullptr; });
  for (const Raft::Follower& follower : raft.followers()) {
    const auto known = leader.followers.find(follower.id);
    if (known == leader.followers.end()) continue;
    const bool follows_log = !follower.is_silent && follower.piece_count == 0;
    const LogIndex match = follower.match_index;
    const LogIndex before = std::exchange(known->second, follows_log ? match : LogIndex(0));
    if (before == LogIndex(0) || before < base_before || follower.is_silent) continue;
    if (match < before || match >= base) continue;
    oracles.violate(Oracle::kCatchingUp, "a follower needs snapshot after snapshot",
                    mentioning("the leader {} deletes its log up to entry {}, although {} has got "
                               "a snapshot from it, answers, and has only reached entry {}",
                               raft.id(), base, follower.id, match));
  }
}

}  // namespace tally::sim
