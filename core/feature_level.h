// The rule that lets a cluster be updated one node at a time: a new command, a new rule for
// applying commands, or new content of logs and snapshots waits until all members know it.
//
// Each such change belongs to a feature level. A follower reports the newest level that it knows in
// every AppendReply. When all members know a higher level than the group's, the leader raises the
// group's level through the log (core/node/ticks.h). Until then, the group writes nothing that its
// oldest member cannot read, so an updated node can go back. The level never falls.
#pragma once

#include <cstdint>

namespace tally {

// These numbers are stored on disk and sent to other nodes.
enum class FeatureLevel : uint64_t {
  // Every group begins at this level.
  k1 = 1,
  // Counters with lifetimes, the log command kTick, and format 5 of the state.
  k2 = 2,
  // The marks of transactions in commands for counters, and format 6 of the state.
  k3 = 3,
  // Counters that are kept at 0 (core/counter/marks.h), and format 7 of the state.
  k4 = 4,
};
inline constexpr FeatureLevel kNewestFeatureLevel = FeatureLevel::k4;

}  // namespace tally
