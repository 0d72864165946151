// Each part of the simulator has its own sequence of random numbers, called a stream. So a change
// in one part does not affect the random numbers of the others.
#pragma once

#include <cstdint>

#include "core/draw.h"

namespace tally::sim {

// The number of each stream. draw() in core/draw.h hashes this number with the seed and a few more
// inputs, such as the id of a node.
//
// Never change or reuse a number, or old seeds would give different runs. Add new streams at the
// end.
enum class Stream : uint64_t {
  // The stream of random numbers for choosing the parameters of a run. A parameter's value is
  // computed from the seed and the parameter's name, such as "raft.heartbeat_ms".
  kParam = 1,
  // The stream for choosing the faults of a run. Each fault gets a separate random number for each
  // of its properties, such as its kind and its duration.
  kPlan = 2,
  // The stream of random numbers for the network. It decides how long each message takes, and
  // whether the message is lost, duplicated or corrupted. NetworkAspect lists these decisions.
  kNetwork = 3,
  // The stream of random numbers for the disks. It decides how long a disk call takes, and which
  // unsynced writes survive a crash. DiskAspect lists these decisions.
  kDisk = 4,
  // The stream of random numbers for the clients. It decides, for example, whether a client's next
  // operation is a read or an increment.
  kWorkload = 5,
  // The stream that makes the clocks inexact. Each node gets two random numbers: one for the offset
  // of its clock, and one for its speed.
  kClock = 6,
  // The stream of random numbers for batching. When input arrives, a node waits for a random time,
  // so that it can handle several inputs together.
  kGrouping = 7,
  // The stream for election timeouts. Each node gets one random number, and uses it as the seed
  // from which it computes its timeouts.
  kElection = 8,
  // The stream for the random ids of data directories. A node gets a new id whenever it loses its
  // directory, so that the other nodes can notice the loss.
  kIdentity = 9,
  // The stream that gives a node a random number each time it starts. The node builds ids from this
  // number, for example for forwarded requests, so that it reuses no id from before the restart.
  kIncarnation = 10,
  // The stream of random numbers for choosing which nodes the simulator restarts and reconnects at
  // the end of a run (see draw_healed()). Some runs bring back only a quorum, to test that this is
  // enough.
  kPhase = 11,
  // The stream of random numbers that decides whether a client notices a node's crash immediately.
  // This is decided separately for each client and each crash.
  kCrash = 12,
  // The stream of random numbers that decides whether the run is based on a scenario file, and if
  // so, how the run differs from that file (see sim/plan/variations.h).
  kVariation = 13,
  // The stream of random numbers for the priorities of the nodes, which are chosen again at regular
  // intervals. A leader hands leadership over to a node with a higher priority.
  kPriority = 14,
  // The stream for choosing a node's limits, such as the maximum number of open sessions. The
  // limits are chosen again at regular intervals.
  kLimits = 15,
};

// The random decisions that the network makes about a message. Each decision passes its own
// enumerator to draw(), so the decisions are independent of each other.
enum class NetworkAspect : uint64_t {
  kLatency = 1,
  kTail,
  kLoss,
  kDuplicate,
  kDuplicateLatency,
  kReplay,
  kReplayDelay,
  kCodec,
  kCorrupt,
  kCorruptWhere,
};

// Returns true with a probability of `share` percent. `bits` must be 64 random bits.
inline bool percent(uint64_t bits, int64_t share) {
  return scale(bits, 100) < static_cast<uint64_t>(share);
}

}  // namespace tally::sim
