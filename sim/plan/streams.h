// Each part of the simulator has its own sequence of random numbers, called a stream. So a change
// in one part does not affect the random numbers of the others.
#pragma once

#include <cstdint>

#include "core/draw.h"

namespace tally::sim {

// The simulator has a separate sequence of random numbers, called a stream, for each purpose. This
// enum gives each stream a number, which draw() in core/draw.h hashes together with the seed.
//
// Never change or reuse a number, or old seeds would give different runs. Add new streams at the
// end.
enum class Stream : uint64_t {
  // Random numbers for choosing the parameters of a run, such as the heartbeat interval.
  kParam = 1,
  // Random numbers for planning the faults of a run: which faults happen, when, and for how long.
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
  // Random numbers that make the nodes' clocks inexact. Each node gets one number for its clock's
  // offset, and one for its clock's speed.
  kClock = 6,
  // Random numbers for the short delay before a node processes an input, such as a message. Inputs
  // that arrive during this delay are processed together, as a group.
  kGrouping = 7,
  // Provides each node with a seed for its random election timeouts.
  kElection = 8,
  // Random numbers for the ids of the nodes' data directories. A node that loses its directory gets
  // a new id, so that the other nodes can notice the loss.
  kIdentity = 9,
  // Each time a node starts, it gets a new random number from here. The node uses this number to
  // build its request ids, so that they differ from the ids that it used before the restart.
  kIncarnation = 10,
  // Random numbers for choosing which nodes are restarted and reconnected at the end of a run, to
  // test that the cluster recovers.
  kHealedNodes = 11,
  // Random numbers that decide how a client learns that a node has crashed: at once from a broken
  // connection, or later from a timeout.
  kCrash = 12,
  // Random numbers for creating variations of the prepared test scenarios, for example by
  // making a crash happen a little later (see sim/tally/plan/variations.h).
  kVariation = 13,
  // Random numbers for changing the nodes' priorities during a run. This tests that a leader hands
  // leadership over to a node with a higher priority.
  kPriority = 14,
  // An operator can change the limits of a running node, such as the maximum number of open
  // sessions. The simulator imitates this at regular intervals, and uses these random numbers to
  // choose the new limits.
  kLimits = 15,
  // Where simulated TCP splits the bytes of one send.
  kTcp = 16,
  // All random numbers of one process at the server level.
  kProcess = 18,
  // The choices of the Redis clients, and those of the careless client.
  kServerClients = 19,
  kCareless = 20,
  // The choices of the client with quotas, of the scripted client, and within a drill.
  kQuotas = 30,
  kScripts = 31,
  kDrill = 32,
  // The choices of the client with a table, and the generated commands of tallyctl.
  kTables = 33,
  kTallyctl = 34,
  // For unchanged programs: the order of threads, random bytes, and what a power loss takes.
  kThreadOrder = 50,
  kRandomBytes = 51,
  kPowerLoss = 52,
  // Which faults wait for a step, and which step each chooses.
  kStep = 60,
  // The moves of the adversary at the Raft level.
  kMove = 70,
  // When the twin of a state machine loads a snapshot, and which query all replicas answer.
  kTwin = 80,
};

// The random decisions that the simulated network makes about each message, such as its delay and
// whether it is lost. Each decision gets its own random number, so the decisions are independent.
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
  kCorruptPosition,
};

// Returns true with a probability of `share` percent. `bits` must be 64 random bits.
inline bool percent_chance(uint64_t bits, int64_t share) {
  return scale(bits, 100) < static_cast<uint64_t>(share);
}

}  // namespace tally::sim
