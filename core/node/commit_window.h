// CommitWindow limits a leader's uncommitted entries to what the group can commit in time. A write
// in the log cannot be refused any more, so all others wait outside (core/node/write_queue.h).
//
// The leader times one commit after the other. If a load has taken 250 ms, and the target is 500
// ms, the window becomes twice that load. That errs on the safe side, because a part of the
// time does not grow with the load. It does not matter whether disks, links or processors are the
// limit.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>

#include "core/node/config.h"

namespace tally {

class CommitWindow {
 public:
  // The load that one round of replication carries: this many bytes, or fewer if they fill the
  // pipeline to a follower (RaftConfig::inflight_append_count_max).
  static constexpr uint64_t kRoundLoad = 16 << 10;
  // Only a window whose appends are small begins below this, or shrinks below it.
  static constexpr uint64_t kSizeMin = 2 * kRoundLoad;
  static constexpr uint64_t kSizeMax = 16 << 20;

  // REQUIRES: `config` outlives this object.
  explicit CommitWindow(const NodeConfig& config) : config_(config) {}

  // Returns true if the leader may add a command to its log.
  bool has_room(Time now) const {
    return load_ + proposed_load_ < std::min(size_, disk_room_) &&
           (timed_load_ == 0 || now - timed_since_ < config_.request_timeout / 2);
  }
  // An entry of this size goes into the next step of Raft.
  void on_proposed(uint64_t bytes) { proposed_load_ += load_of(bytes); }
  // See Storage::uncommitted_bytes_max().
  void set_disk_room(uint64_t bytes);
  // Call this after each step of Raft. `term` is 0 if the node does not lead.
  void after_step(Time now, Term term, const Log& log, LogIndex commit_index);

  LogIndex committed() const { return committed_; }
  // How long the last timed commit took. 0 if the node does not lead.
  Duration commit_time() const { return commit_time_; }

 private:
  uint64_t load_of(uint64_t entry_bytes) const;
  uint64_t first_size() const;
  void resize();

  const NodeConfig& config_;
  Term term_;
  uint64_t size_ = kSizeMin;
  uint64_t disk_room_ = kSizeMax;
  // The loads of the entries after `committed_`, whatever their terms, and their sum.
  LogIndex committed_;
  std::deque<uint64_t> loads_;
  uint64_t load_ = 0;
  uint64_t proposed_load_ = 0;
  // The commit that is being timed, and the load up to it. That is 0 if all is committed.
  LogIndex timed_index_;
  Time timed_since_;
  uint64_t timed_load_ = 0;
  bool has_committed_ = false;  // in this term
  Duration commit_time_{};
  // How long a commit takes without waiting for much else.
  Duration unloaded_time_{};
};

}  // namespace tally
