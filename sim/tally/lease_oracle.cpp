#include "sim/tally/lease_oracle.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/tally/tally_oracles.h"
#include "sim/world/narrator.h"

namespace tally::sim {

namespace {

constexpr std::string_view kLeaseClause = "a lease has not ended when a newer leader commits";

}  // namespace

void LeaseOracle::on_handover(const Node& node) {
  handed_over_term_ = std::max(handed_over_term_, node.raft().term());
}

void LeaseOracle::after_step(const Node& node, TallyOracles& oracles) {
  check_reads(node, oracles);
  const Raft& raft = node.raft();
  if (length_ == Duration(0) || !raft.is_leader() || raft.term() < appending_term_) return;
  if (std::exchange(appending_term_, raft.term()) != raft.term()) appended_.clear();
  const VirtualTime now = oracles.event_time();
  if (node.last_output().persist.first_index != LogIndex(0)) {
    appended_.emplace_back(raft.log().last_index(), now);
  }
  for (; !appended_.empty() && appended_.front().first <= raft.commit_index();
       appended_.pop_front()) {
    // Leases promise nothing once a clock has jumped.
    const bool is_valid = lease_.term > handed_over_term_ && now < lease_.ends_at &&
                          oracles.clock_jump_total() == Duration(0);
    if (lease_.term < raft.term() && is_valid) {
      oracles.violate(Oracle::kReads, kLeaseClause,
                      mentioning("{} commits entry {} in term {}, but the lease of {}, the leader "
                                 "of term {}, lasts until {} ms",
                                 raft.id(), raft.commit_index(), raft.term(), lease_.node,
                                 lease_.term, ms_text(lease_.ends_at.time_since_epoch().count())));
    }
    lease_ = {raft.id(), raft.term(), appended_.front().second + length_};
  }
}

// A leader that relies on its lease must know of every commit.
void LeaseOracle::check_reads(const Node& node, TallyOracles& oracles) {
  const LogIndex known = node.raft().commit_index();
  if (known >= oracles.committed_index() ||
      std::ranges::count(node.last_notes(), NoteKind::read_by_lease, &Note::kind) == 0) {
    return;
  }
  oracles.violate(
      Oracle::kReads, kLeaseClause,
      mentioning("{} uses its lease to answer reads in term {} with commit index {}, but a newer "
                 "leader has already committed entry {}",
                 node.raft().id(), node.raft().term(), known, oracles.committed_index()),
      {}, {}, oracles.committed_index());
}

}  // namespace tally::sim
