// The condition for progress: an undisturbed quorum must serve its clients if
// - three rounds fit into the time that nodes and clients give a request,
// - its links deliver nearly all messages in their usual time, and
// - its disks have room for its files.
// A round is the longest time that one commit takes. The election timeout and the load are no part
// of the condition. Load beyond the capacity may be refused, as long as the capacity is used.
//
// All of this follows from the parameters of a run. Draws use it to land on both sides of the
// condition, and oracles to know what they may demand. Safety is judged on both sides.
#pragma once

#include <cstdint>

#include "sim/plan/scenario.pb.h"

namespace tally::sim {

// A message to a follower and back, the write that the follower is busy with, and its own. Without
// a pipeline, the message first waits for the answer to the one before.
int64_t round_us(const Params& params);
// The capacity: how many entries one round commits, if so many are waiting.
int64_t entries_per_round(const Params& params);
// The same, if messages overtake each other as far as the links allow.
int64_t sure_entries_per_round(const Params& params);
// The unit in which oracles give a cluster time: an election timeout, or a round if that is longer.
int64_t pace_ms(const Params& params);

// The time that a client must give one attempt, because it gives up its handshake with it.
int64_t attempt_us_min(const Params& params);

// The first part of the condition.
bool rounds_fit_requests(const Params& params);
// The first two parts of the condition.
bool leaves_time_to_serve(const Params& params);
// Returns true if not even a single request may time out: there is time for twice as many rounds,
// which cover its wait under load, and no append can overtake another that the same round needs.
bool has_time_to_spare(const Params& params);

// Returns true if the third part can hold on disks that stay small: only a full disk makes the
// nodes take snapshots, and their files have a bound. A repair has none, because it keeps the
// damaged log.
bool has_bounded_files(const Params& params);
// With the limits of has_bounded_files(), doubled by raft.limits_ms.
inline constexpr int64_t kSnapshotBytesMax = 8000;

}  // namespace tally::sim
