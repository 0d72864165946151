// Ticks decides when a leader appends a tick: a log entry that no client has asked for. A tick has
// two jobs:
// - It raises the group's feature level, once all members know a higher one (core/feature_level.h).
// - It lets log time pass while nobody writes. Nodes learn the time only from entries, and a new
//   leader counts on from the last one. Without ticks, nothing would expire in an idle group, and a
//   change of leader would lengthen every lifetime by the quiet time before it.
//
// Periodic ticks leave most of a slow group's capacity free, so that a follower can catch up.
//
// A group in which nothing has a lifetime needs no ticks. Sessions do not count, because each node
// keeps some open for as long as it runs.
#pragma once

#include <array>

#include "core/node/parts.h"

namespace tally {

class Ticks {
 public:
  // REQUIRES: `node` outlives this object.
  explicit Ticks(NodeParts& node) : node_(node) {}

  // Proposes a tick if one is due. Call this before a Raft step.
  void propose_if_due();
  // Call this after the step.
  void handle_raft_output(const Output& output);
  // Returns when the next tick is due, or kNever.
  Time deadline() const;

 private:
  bool is_replicated(LogIndex index) const;
  LogTime next_lifetime_tick() const;

  NodeParts& node_;
  // The entry of the newest tick. The next one waits until this one is applied.
  LogIndex newest_;
  // The tick that is being timed, unless `timed_since_` is kNever.
  LogIndex timed_;
  Time timed_since_ = kNever;
  // How long this leader has needed to replicate two of its ticks. A fault may have slowed one.
  std::array<Duration, 2> round_times_{};
};

}  // namespace tally
