// Log is the part of the replicated log that one node holds in memory. Compaction removes old
// entries from its beginning. The last entry that was removed is called the base. Log keeps the
// index and the term of the base, and the time that the leader has written into it, because the
// next entry follows it.
//
// Log does not write to disk. The storage does this, and Raft knows up to which index the log is
// durable.
//
// Callers must not ask for an entry that is outside the log. If they do, a CHECK fails.
#pragma once

#include <cstddef>
#include <deque>
#include <utility>
#include <vector>

#include "core/check.h"
#include "core/wire/entry.h"

namespace tally {

class Log {
 public:
  Log() = default;
  // REQUIRES: `entries` are consecutive and begin with index base.index + 1.
  Log(const EntryMark& base, std::vector<Entry> entries) : base_(base), last_index_(base.index) {
    for (Entry& entry : entries) append(std::move(entry));
  }

  // Returns the index of the log's base, which is the last entry that compaction has removed. For
  // example, if the log begins with entry 101, the result is 100. Returns 0 if nothing was removed.
  LogIndex base_index() const { return base_.index; }
  const EntryMark& base() const { return base_; }
  LogIndex last_index() const { return last_index_; }
  Term last_term() const { return term_at(last_index()); }
  LogTime last_log_time() const {
    return entries_.empty() ? base_.log_time : entries_.back().log_time;
  }
  // Returns the total size of the data of all entries in the log, in bytes.
  uint64_t data_bytes() const { return data_bytes_; }

  // Returns the term of the entry at `index`. This also works for base_index(), the last entry that
  // compaction has removed, because the log remembers its term.
  // REQUIRES: base_index() <= index <= last_index()
  Term term_at(LogIndex index) const {
    CHECK(index >= base_.index && index <= last_index(), "term of index {} asked, log is {}..{}",
          index.value(), base_.index.value(), last_index().value());
    return index == base_.index ? base_.term : entries_[index - base_.index - 1].term;
  }
  // Returns the index, term and timestamp of the entry at `index`. This also works for
  // base_index(), the last entry removed by compaction.
  // REQUIRES: base_index() <= index <= last_index()
  EntryMark mark_at(LogIndex index) const {
    if (index == base_.index) return base_;
    const Entry& entry = at(index);
    return {entry.index, entry.term, entry.log_time};
  }
  // Returns true if the log has an entry with the same index and term as `mark`. The last entry
  // removed by compaction also counts.
  bool contains(const EntryMark& mark) const {
    return mark.index >= base_.index && mark.index <= last_index() &&
           term_at(mark.index) == mark.term;
  }
  // Returns the entry at `index`.
  // REQUIRES: base_index() < index <= last_index()
  const Entry& at(LogIndex index) const {
    CHECK(index > base_.index && index <= last_index(), "index {} asked, log is {}..{}",
          index.value(), base_.index.value() + 1, last_index().value());
    return entries_[index - base_.index - 1];
  }

  // Adds `entry` to the end of the log.
  // REQUIRES: entry.index == last_index() + 1
  void append(Entry entry) {
    CHECK(entry.index == last_index() + 1);
    data_bytes_ += entry.data.size();
    entries_.push_back(std::move(entry));
    ++last_index_;
  }
  // Removes the entry at `first` and all entries after it.
  // REQUIRES: base_index() < first <= last_index()
  void truncate_from(LogIndex first) {
    CHECK(first > base_.index && first <= last_index());
    while (last_index() >= first) {
      data_bytes_ -= entries_.back().data.size();
      entries_.pop_back();
      last_index_ = last_index_ - 1;
    }
  }
  // Removes all entries up to and including `index`. The log still remembers the index and the term
  // of the last removed entry, as its new base().
  // REQUIRES: base_index() <= index <= last_index()
  void compact(LogIndex index) {
    const EntryMark base = mark_at(index);
    for (LogIndex i = base_.index; i < index; ++i) {
      data_bytes_ -= entries_.front().data.size();
      entries_.pop_front();
    }
    base_ = base;
  }
  // Removes all entries, and restarts the log after the entry `base`: the next entry to be appended
  // must have the index base.index + 1.
  void reset(const EntryMark& base) {
    entries_.clear();
    data_bytes_ = 0;
    base_ = base;
    last_index_ = base.index;
  }

  // Returns the index of the last entry whose index is at most `limit` and whose term is at most
  // `term`. If there is none, returns min(base_index(), limit).
  // This lets a leader and a follower skip a whole term of conflicting entries at once (thesis
  // §3.5).
  LogIndex find_last_possible_match(LogIndex limit, Term term) const {
    LogIndex high = limit < last_index() ? limit : last_index();
    // Use binary search, since the log is sorted by term. With a linear search, an attacker could
    // make us scan the whole log for every message.
    LogIndex low = high < base_.index ? high : base_.index;
    while (low < high) {
      const LogIndex middle = high - (high - low) / 2;
      if (term_at(middle) > term) {
        high = middle - 1;
      } else {
        low = middle;
      }
    }
    return low;
  }

 private:
  EntryMark base_;
  // entries_[i] has the index base_.index + 1 + i.
  std::deque<Entry> entries_;
  // The index of the last entry, which is always base_.index + entries_.size(). It is stored
  // because computing the size of a deque is slow, and Raft needs this index all the time.
  LogIndex last_index_;
  uint64_t data_bytes_ = 0;
};

}  // namespace tally
