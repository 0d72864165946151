#include "sim/foreign/general_oracles.h"

#define XXH_INLINE_ALL
#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>
#include <utility>

namespace tally::sim {
namespace {

std::optional<LogView::Entry> entry_of(const GeneralOracles::RunningNode& running, LogIndex index) {
  if (running.log != nullptr) return running.log->at(index);
  const SystemNode::LogEntry entry = running.node.entry(index);
  return LogView::Entry{entry.term, XXH3_64bits(entry.bytes.data(), entry.bytes.size())};
}

uint64_t unsynced_start_of(const GeneralOracles::RunningNode& running) {
  return running.has_unsynced_writes ? running.start_count : 0;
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
  commit_index_max_ = std::max(commit_index_max_, now.commit_index);
  if (running.node.is_status_tentative()) return;
  const NodeStatus before = std::exchange(previous.status, now);
  has_last_index_ = has_last_index_ || now.last_index > LogIndex(0);
  if (now.term < before.term) {
    violate(Oracle::kMonotone, "a term decreases",
            mentioning("{} goes from term {} to {}", running.id, before.term, now.term.value()));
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
  const std::optional<LogView::Entry> entry = entry_of(running, index);
  if (!entry || committed.term == Term(0)) return false;
  return committed.term != entry->term ||
         (committed.hash && entry->hash && committed.hash != entry->hash);
}

// A node may have reported something that was not durable yet, and lost it in a crash. That is no
// bug if it had told nobody.
std::string GeneralOracles::hint(NodeId node, uint64_t unsynced_start) const {
  if (unsynced_start == 0) return {};
  const RaftHost& host = *hosts_[node.value() - 1];
  if (host.has_node() && host.start_count() == unsynced_start) return {};
  return fmt::format(
      ". Hint: n{} reported this while it had unsynced writes, and has gone down since. If it told "
      "nobody before its sync, this is a false alarm: return true from is_status_tentative() until "
      "then",
      node.value());
}

// Checks a node that has just become the leader.
void GeneralOracles::check_leader(const RunningNode& running, const NodeStatus& status) {
  const Leader first =
      leaders_.emplace(status.term, Leader{running.id, unsynced_start_of(running)}).first->second;
  // Without terms, there is no rule for leaders.
  if (status.term == Term(0)) return;
  if (first.node != running.id) {
    return violate(
        Oracle::kElectionSafety, "two leaders in one term",
        mentioning("{} becomes the leader of term {}, but {} was already elected in that term{}",
                   running.id, status.term, first.node, hint(first.node, first.unsynced_start)));
  }
  for (LogIndex index = status.base_index + 1; index.value() <= committed_.size(); ++index) {
    const Committed& committed = committed_[index.value() - 1];
    if (committed.node == kNoNode || committed.committed_in >= status.term) continue;
    if ((index <= status.last_index || !has_last_index_) && !differs_from_committed(running, index))
      continue;
    return violate(
        Oracle::kLeaderCompleteness, "a leader lacks a committed entry",
        mentioning(
            "{} becomes the leader of term {}, but lacks entry {}{}, which {} committed in term "
            "{}{}",
            running.id, status.term, index,
            committed.term == Term(0) ? "" : fmt::format(" of term {}", committed.term.value()),
            committed.node, committed.committed_in, hint(committed.node, committed.unsynced_start)),
        {}, {}, index);
  }
}

// Checks that this node has committed the same entries as the other nodes. Previous calls have
// already checked its log up to index `checked`.
void GeneralOracles::check_committed(const RunningNode& running, const NodeStatus& status,
                                     LogIndex checked) {
  if (status.commit_index > status.last_index && has_last_index_) {
    return violate(Oracle::kStateMachineSafety, "a commit index is beyond the end of the log",
                   mentioning("{} commits entry {}, but its log ends at entry {}", running.id,
                              status.commit_index, status.last_index));
  }
  if (status.commit_index.value() > committed_.size())
    committed_.resize(status.commit_index.value());
  // Start at the last entry that we have already checked, not after it, because the node may have
  // overwritten that entry since.
  for (LogIndex index = std::max(checked, status.base_index + 1); index <= status.commit_index;
       ++index) {
    Committed& committed = committed_[index.value() - 1];
    const LogView::Entry entry = entry_of(running, index).value_or(LogView::Entry());
    if (committed.node == kNoNode || (committed.term == Term(0) && entry.term != Term(0))) {
      committed = {running.id, status.term, entry.term, entry.hash, unsynced_start_of(running)};
    }
    if (!differs_from_committed(running, index)) continue;
    return violate(Oracle::kStateMachineSafety, "different entries are committed at one index",
                   mentioning("{} commits entry {} of term {}, but {} has committed a different "
                              "entry, of term {}, at that index{}",
                              running.id, index, entry.term, committed.node, committed.term,
                              hint(committed.node, committed.unsynced_start)),
                   {}, {}, index);
  }
}

void GeneralOracles::check_state(const RunningNode& running, LogIndex applied) {
  const std::optional<uint64_t> shown = running.node.state_hash();
  if (!shown) return;
  const uint64_t hash = *shown;
  const State& first = states_.try_emplace(applied, State{running.id, hash}).first->second;
  if (first.hash == hash) return;
  violate(Oracle::kStateMachineSafety, "the same entries lead to different states",
          mentioning("after entry {}, the state of {} differs from the one that {} had", applied,
                     running.id, first.node),
          {}, {}, applied);
}

}  // namespace tally::sim
