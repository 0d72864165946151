// Readiness: whether a node can answer its clients at this moment, for /readyz and for the status.
#pragma once

#include <map>
#include <string>
#include <utility>

#include "core/node/node.h"
#include "net/tcp/net.pb.h"

namespace tally {

// Returns the end of a sentence about a full disk, which is empty for kUnknownFreeBytes.
std::string free_now_text(uint64_t free_bytes);

class Readiness {
 public:
  // A peer has reported its commit index.
  void on_commit_index(NodeId peer, LogIndex index, Time now);
  void on_last_index(NodeId peer, LogIndex index) { last_indexes_[peer] = index; }
  // Call this after each step.
  void watch_commits(const Raft& raft, Time now);
  // The node has asked for this many writes to its log, and this many of them are durable.
  void on_writes(uint64_t count, uint64_t durable_count, Time now);
  // Fills in `lacks_quorum`, `disk_stalled_seconds`, `commit_stalled_ms`, the slow commits,
  // `doubts_leader` and `not_ready`, partly from the rest of `status`.
  void judge(const Raft& raft, Duration election_timeout, Time now, net::Status& status) const;

 private:
  // A node is behind if it has not applied `due`, which was committed about a second ago or more.
  struct Commits {
    LogIndex due;
    LogIndex next;
    Time next_reported_at;
    LogIndex highest = {};  // a late message can bring a lower index than an earlier one
  };
  Duration slow_wait(const Raft& raft, Time now) const;
  std::string problem(const net::Status& status) const;

  std::map<NodeId, Commits> commits_;
  std::map<NodeId, LogIndex> last_indexes_;
  // Since when this node or its leader has had entries after `commit_index_`, whoever has led.
  LogIndex commit_index_;
  Time commit_awaited_since_ = kNever;
  // Since when this node has known its leader, and the last slow commit since then.
  std::pair<NodeId, Term> leadership_;
  Time led_since_;
  Time slow_commit_at_ = Time::min();
  Duration slow_commit_time_{};
  uint64_t write_count_ = 0;
  uint64_t durable_write_count_ = 0;
  Time writing_since_;  // without progress
};

}  // namespace tally
