#include "sim/foreign/general_oracles.h"

#define XXH_INLINE_ALL
#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>
#include <utility>

namespace tally::sim {
namespace {

uint64_t hash_of(const SystemNode::LogEntry& entry) {
  return XXH3_64bits(entry.bytes.data(), entry.bytes.size());
}

}  // namespace

bool GeneralOracles::is_quorum(const std::vector<NodeId>& ids) const {
  if (ids.empty()) return false;
  return std::all_of(hosts_.begin(), hosts_.end(), [&](const auto& host) {
    if (!host->has_node()) return true;
    const Members& members = host->members();
    return members.list().empty() || members.has_quorum(ids);
  });
}

void GeneralOracles::after_step(const RunningNode& running) {
  const NodeStatus now = running.node.status().value_or(NodeStatus());
  PreviousStatus& previous = previous_statuses_[running.id];
  if (previous.start_count != running.start_count) previous = {running.start_count, {}};
  const NodeStatus before = std::exchange(previous.status, now);
  if (now.term < before.term) {
    violate("monotone", "a term decreases",
            fmt::format("n{} goes from term {} to {}", running.id.value(), before.term.value(),
                        now.term.value()));
  }
  if (now.is_leader() && (!before.is_leader() || now.term != before.term)) {
    check_leader(running, now);
  }
  check_committed(running, now, before.commit_index);
  if (now.applied_index != before.applied_index) check_state(running, now.applied_index);
}

// Returns true if the node's log entry at this index is not the entry that was committed there.
bool GeneralOracles::differs_from_committed(const RunningNode& running, LogIndex index) const {
  const Committed& committed = committed_[index.value() - 1];
  const SystemNode::LogEntry entry = running.node.entry(index);
  return committed.node != kNoNode &&
         (committed.term != entry.term || committed.hash != hash_of(entry));
}

// Checks a node that has just become the leader.
void GeneralOracles::check_leader(const RunningNode& running, const NodeStatus& status) {
  const NodeId first = leaders_.emplace(status.term, running.id).first->second;
  if (first != running.id) {
    return violate(
        "election safety", "two leaders in one term",
        fmt::format("n{} becomes the leader of term {}, but n{} was already elected in that term",
                    running.id.value(), status.term.value(), first.value()));
  }
  for (LogIndex index = status.base_index + 1; index <= committed_index(); ++index) {
    const Committed& committed = committed_[index.value() - 1];
    if (committed.node == kNoNode || committed.committed_in >= status.term) continue;
    if (index <= status.last_index && !differs_from_committed(running, index)) continue;
    return violate(
        "leader completeness", "a leader lacks a committed entry",
        fmt::format("n{} becomes the leader of term {}, but lacks entry {} of term {}, which n{} "
                    "committed in term {}",
                    running.id.value(), status.term.value(), index.value(), committed.term.value(),
                    committed.node.value(), committed.committed_in.value()),
        {}, {}, index);
  }
}

// Checks that this node has committed the same entries as the other nodes. Previous calls have
// already checked its log up to index `checked`.
void GeneralOracles::check_committed(const RunningNode& running, const NodeStatus& status,
                                     LogIndex checked) {
  if (status.commit_index > status.last_index) {
    return violate(
        "state machine safety", "a commit index is beyond the end of the log",
        fmt::format("n{} commits entry {}, but its log ends at entry {}", running.id.value(),
                    status.commit_index.value(), status.last_index.value()));
  }
  if (status.commit_index > committed_index()) committed_.resize(status.commit_index.value());
  // Start at the last entry that we have already checked, not after it, because the node may have
  // overwritten that entry since.
  for (LogIndex index = std::max(checked, status.base_index + 1); index <= status.commit_index;
       ++index) {
    Committed& committed = committed_[index.value() - 1];
    const SystemNode::LogEntry entry = running.node.entry(index);
    if (committed.node == kNoNode) {
      committed = {running.id, status.term, entry.term, hash_of(entry)};
    }
    if (!differs_from_committed(running, index)) continue;
    return violate("state machine safety", "different entries are committed at one index",
                   fmt::format("n{} commits entry {} of term {}, but n{} has committed a different "
                               "entry, of term {}, at that index",
                               running.id.value(), index.value(), entry.term.value(),
                               committed.node.value(), committed.term.value()),
                   {}, {}, index);
  }
}

void GeneralOracles::check_state(const RunningNode& running, LogIndex applied) {
  const Counters* counters = running.node.counters();
  const uint64_t hash = counters == nullptr ? 0 : counters->hash();
  const State& first = states_.try_emplace(applied, State{running.id, hash}).first->second;
  if (first.hash == hash) return;
  violate("state machine safety", "the same entries lead to different states",
          fmt::format("after entry {}, the counters of n{} differ from those that n{} had",
                      applied.value(), running.id.value(), first.node.value()),
          {}, {}, applied);
}

}  // namespace tally::sim
