// How long things take in a run, by its parameters. Draws use this to fit the load to the capacity,
// and oracles to give a cluster time. A round is the longest time that one commit takes.
#pragma once

#include <cstdint>

#include "sim/plan/scenario.pb.h"

namespace tally::sim {

// A message to a follower and back, the write that the follower is busy with, and its own. Without
// a pipeline, the message first waits for the answer to the one before.
int64_t round_us(const Params& params);
// The capacity: how many entries one round commits, if so many are waiting.
int64_t entries_per_round(const Params& params);
// The unit in which oracles give a cluster time: an election timeout, or a round if that is longer.
int64_t pace_ms(const Params& params);

// How long a healthy majority may leave its clients without service, if so many nodes are outside
// it, and each gets one turn as the leader (see sim/tally/majority_oracle.h).
int64_t outage_ms_max(const Params& params, int64_t outsider_count);

// The time that a client must give one attempt, because it gives up its handshake with it.
int64_t attempt_us_min(const Params& params);

// Returns true if a node or a client may give up a request before one round is over.
bool outlasts_timeouts(const Params& params);

// The time that ordinary disks and links are measured by: the shortest timeout of a node or a
// client.
int64_t shortest_timeout_us(const Params& params);

// Returns true if nodes can make progress on disks that stay small: only a full disk makes the
// nodes take snapshots, and their files have a bound. A repair has none, because it keeps the
// damaged log.
bool has_bounded_files(const Params& params);
// With the limits of has_bounded_files(), doubled by raft.limits_ms.
inline constexpr int64_t kSnapshotBytesMax = 8000;

}  // namespace tally::sim
