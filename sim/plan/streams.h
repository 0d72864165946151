// Each part of the simulator has its own sequence of random numbers, called a stream. So a change
// in one part does not affect the random numbers of the others. This file gives each stream a
// number. To make a random number, draw() in core/draw.h hashes the seed, the stream's number, and
// a few more inputs, such as the id of a node.
//
// Never change or reuse the number of a stream, or old seeds would give different runs. Add new
// streams at the end.
#pragma once

#include <cstdint>

#include "core/draw.h"

namespace tally::sim {

enum class Stream : uint64_t {
  // The random numbers that choose the parameters of a run. Each parameter gets its own number,
  // which is derived from its name, such as "raft.heartbeat_ms".
  kParam = 1,
  // The random numbers that choose the faults of a run. Each fault gets a separate number for each
  // of its properties, such as its kind and its duration.
  kPlan = 2,
  // The random numbers that decide how long a message takes, and whether it is lost, duplicated or
  // corrupted. Every such decision has its own random number (see NetworkAspect).
  kNetwork = 3,
  // The random numbers that decide how long a disk call takes, and which unsynced writes survive a
  // crash. Every such decision has its own random number (see DiskAspect).
  kDisk = 4,
  // The random numbers that choose what the clients do, such as whether an operation is a read or
  // an increment. Every such choice has its own random number.
  kWorkload = 5,
  // The random numbers that make the clocks inexact. Each node gets two: one for the offset of its
  // clock, and one for its speed.
  kClock = 6,
  // The random numbers that decide how long a node waits to collect more input, which it then
  // handles in one step. A new number is used for each such wait.
  kGrouping = 7,
  // The random numbers behind the election timeouts. Each node gets one number, and uses it as the
  // seed from which it computes its timeouts.
  kElection = 8,
  // The random numbers that serve as the ids of data directories. A node gets a new id whenever it
  // loses its directory, so that the other nodes can notice the loss.
  kIdentity = 9,
  // The random number that a node gets each time that it starts. The node builds ids from it, for
  // example for forwarded requests, so that it does not reuse an id from before the restart.
  kIncarnation = 10,
  // The random numbers that choose which nodes the simulator heals at the end of the run. Some runs
  // heal only a quorum, to test that this is enough. Each node gets one number (see draw_healed()).
  kPhase = 11,
  // The random numbers that decide whether a client notices immediately that a node has crashed.
  // Each client gets its own number for each crash of each node.
  kCrash = 12,
  // The random numbers that decide whether the run is based on a scenario file, and if so, how it
  // differs from that file (see sim/plan/variations.h). Each decision uses a separate random
  // number.
  kVariation = 13,
  // The random numbers that choose the priorities of the nodes. A leader hands leadership over to a
  // node with a higher priority. Each node gets a new number whenever the priorities change.
  kPriority = 14,
  // The random numbers that choose a node's limits, such as the maximum number of open sessions.
  // The limits are chosen again at regular intervals.
  kLimits = 15,
};

// The random decisions that the network makes about a message, such as its latency and whether it
// is lost. Passing one of these values to draw() gives each decision its own random number.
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
