#include "sim/foreign/log_view.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <algorithm>
#include <utility>

namespace tally::sim {

void LogView::update(NodeStatus& status) {
  const NodeStatus before = std::exchange(status_, status);
  if (status.base_index > LogIndex(0) || node_.reports_base_index()) {
    remembered_.clear();
  } else {
    forget_replaced(before);
    const LogIndex end = remembered_.empty() ? LogIndex(0) : remembered_.rbegin()->first;
    for (LogIndex index = std::max({end, status.commit_index, status.applied_index}) + 1;
         index <= status.last_index; ++index) {
      const std::optional<Entry> entry = at(index);
      if (!entry) break;
      remembered_[index] = {*entry, keeps_texts_ ? node_.entry_text(index) : ""};
    }
  }
  if (status.last_term == Term(0)) status.last_term = at(status.last_index).value_or(Entry()).term;
}

// A node may handle an input before its next step, so only its current status counts.
bool LogView::can_ask(LogIndex index) const {
  const NodeStatus now = node_.status().value_or(NodeStatus());
  const bool has_base = now.base_index > LogIndex(0) || node_.reports_base_index();
  return index > (has_base ? now.base_index : std::max(now.commit_index, now.applied_index)) &&
         index <= now.last_index;
}

// Forgets the entries that the node may have replaced in its last step. By the Log Matching
// Property, one unchanged entry vouches for all before it.
void LogView::forget_replaced(const NodeStatus& before) {
  const bool has_led = before.is_leader() && status_.is_leader() && before.term == status_.term;
  for (; !remembered_.empty(); remembered_.erase(std::prev(remembered_.end()))) {
    const auto& [index, known] = *remembered_.rbegin();
    if (index > status_.last_index) continue;
    if (can_ask(index)) {
      if (node_.entry(index).term == known.entry.term) return;
    } else if (index == status_.last_index && status_.last_term != Term(0)) {
      if (status_.last_term == known.entry.term) return;
    } else if (has_led || known.entry.term == status_.term ||
               index <= std::max(before.commit_index, before.applied_index)) {
      return;
    }
  }
}

std::optional<LogView::Entry> LogView::at(LogIndex index) const {
  if (can_ask(index)) {
    const SystemNode::LogEntry entry = node_.entry(index);
    // This is what a node returns that does not implement entry().
    if (entry.term != Term(0) || !entry.bytes.empty()) {
      return Entry{entry.term, XXH3_64bits(entry.bytes.data(), entry.bytes.size())};
    }
  }
  const auto found = remembered_.find(index);
  if (found != remembered_.end()) return found->second.entry;
  if (index != status_.last_index || status_.last_term == Term(0)) return std::nullopt;
  return Entry{status_.last_term, std::nullopt};
}

std::string LogView::text(LogIndex index) const {
  if (can_ask(index)) return node_.entry_text(index);
  const auto found = remembered_.find(index);
  return found == remembered_.end() ? "an entry" : found->second.text;
}

}  // namespace tally::sim
