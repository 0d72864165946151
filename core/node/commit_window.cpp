#include "core/node/commit_window.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/check.h"
#include "core/wire/record.h"

namespace tally {
namespace {

constexpr uint64_t kUsualEntryBytes = 64;

uint64_t entries_per_append(const RaftConfig& raft, uint64_t entry_bytes) {
  return std::clamp<uint64_t>(raft.append_bytes_max / std::max<uint64_t>(entry_bytes, 1), 1,
                              raft.append_entry_count_max);
}

}  // namespace

uint64_t CommitWindow::load_of(uint64_t entry_bytes) const {
  const RaftConfig& raft = config_.raft;
  return std::max<uint64_t>(record_bytes(entry_bytes), kRoundLoad / raft.inflight_append_count_max /
                                                           entries_per_append(raft, entry_bytes));
}

// On a network that reorders messages, a round may carry a single append instead of a pipeline.
// But with room for only one, ticks could keep all writes out.
uint64_t CommitWindow::first_size() const {
  return std::min(
      kSizeMin, 2 * entries_per_append(config_.raft, kUsualEntryBytes) * load_of(kUsualEntryBytes));
}

void CommitWindow::set_disk_room(uint64_t bytes) {
  disk_room_ = std::max(bytes, 2 * load_of(kUsualEntryBytes));
}

void CommitWindow::after_step(Time now, Term term, const Log& log, LogIndex commit_index) {
  proposed_load_ = 0;
  if (std::exchange(term_, term) != term) {
    size_ = first_size();
    committed_ = commit_index;
    loads_.clear();
    load_ = timed_load_ = 0;
    has_committed_ = false;
    commit_time_ = {};
  }
  if (term == Term(0)) return;
  for (; committed_ < commit_index && !loads_.empty(); ++committed_) {
    load_ -= loads_.front();
    loads_.pop_front();
  }
  committed_ = commit_index;
  for (LogIndex index = committed_ + loads_.size() + 1; index <= log.last_index(); ++index) {
    load_ += loads_.emplace_back(load_of(log.at(index).data.size()));
  }
  CHECK((load_ == 0) == (commit_index == log.last_index()));
  if (timed_load_ > 0) {
    if (commit_index < timed_index_) return;
    commit_time_ = now - timed_since_;
    // The first commit of a term covers entries that the followers may have had already.
    if (std::exchange(has_committed_, true)) resize();
  }
  timed_index_ = log.last_index();
  timed_since_ = now;
  timed_load_ = load_;
}

void CommitWindow::resize() {
  const bool was_unloaded = size_ <= kSizeMin || timed_load_ <= kSizeMin;
  unloaded_time_ = was_unloaded ? commit_time_ : std::min(unloaded_time_, commit_time_);
  // A write can wait behind twice as many zeros for the next log file. Within a quarter of an
  // election timeout, it still does not look like a hang. But if even a small commit is slow, only
  // large batches make use of the disks.
  const Duration target =
      std::min(std::max(config_.raft.election_timeout_min / 4, 3 * unloaded_time_),
               config_.request_timeout / 3);
  const auto in_us = [](Duration time) {
    return static_cast<uint64_t>(time / std::chrono::microseconds(1)) + 1;
  };
  uint64_t size = std::min(timed_load_, kSizeMax) * in_us(target) / in_us(commit_time_);
  // A small commit that is in time says little about a large one, for which a disk may have no
  // credits. So the window then moves only step by step.
  constexpr uint64_t kGrowthMax = 4;
  if (commit_time_ < target) size = std::max(std::min(size, kGrowthMax * timed_load_), size_ / 2);
  const uint64_t least = commit_time_ < target ? std::min(kSizeMin, size_) : first_size();
  size_ = std::clamp(size, least, kSizeMax);
}

}  // namespace tally
