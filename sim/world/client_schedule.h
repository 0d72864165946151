// ClientSchedule decides when the clients of a run begin which operations, and counts how these
// end. It knows no protocol: the cluster executes each operation when its event kClientOperation
// arrives.
//
// Each client has one or more lanes. A lane executes one operation at a time, so a client with
// three lanes can have three operations in flight. The operations are chosen at random. Each random
// number is computed from the seed, the lane and the number of the operation. If the run was given
// a list of operations, the clients execute this list instead.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "core/draw.h"
#include "sim/plan/scenario.pb.h"
#include "sim/plan/streams.h"
#include "sim/world/event_queue.h"
#include "sim/world/workload.h"

namespace tally::sim {

// A simulated client can run several operations at once, as if it had several threads. We call
// these threads lanes. This is the maximum number per client.
inline constexpr uint64_t kLanesPerClient = 16;
// Returns the client that owns a lane (a simulated client thread). Lanes 1 to 16 belong to client
// 0, lanes 17 to 32 to client 1, and so on. In the recorded history, an operation's `client` field
// holds a lane number.
inline uint32_t client_of_lane(uint64_t number) {
  return static_cast<uint32_t>((number - 1) / kLanesPerClient);
}

// Returns the ids that the operations of a scenario get.
std::vector<OperationId> ids_of(const std::vector<ClientOperation>& given);

// Each simulated client runs its operations in numbered "lanes", which are like threads. The
// ordinary clients, which use the network, own the lanes 1 to N. This function returns N. Clients
// that run inside a node's process use the lanes from N + 1 on.
inline uint64_t last_ordinary_lane(const Params::Workload& workload) {
  // The "+ 1" is for the extra client that tests the nodes at the end of the run.
  return static_cast<uint64_t>(workload.clients() + 1) * kLanesPerClient;
}

// Most clients connect over the network, but some run inside a node's process. The recorded history
// gives each client thread a number, `lane`. This function returns the node in which that thread
// runs, or nullopt if it belongs to a network client.
inline std::optional<NodeId> node_of_local_lane(uint64_t lane, const Params& params) {
  const uint64_t last_ordinary = last_ordinary_lane(params.workload());
  if (lane <= last_ordinary) return std::nullopt;
  return NodeId(lane - last_ordinary);
}

// The kinds of random choices that a client makes. Each kind has its own id, so that it gets random
// numbers that are independent of the other kinds.
enum class ClientAspect : uint64_t {
  // Some of the missing numbers are used by sim/workload/.
  kThinkTime = 1,
  kKind = 2,
  kQuery = 3,
  kIdle = 5,
  kSeed = 7,
  kRedirect = 8,
  kHowToSend = 12,
  kKey,
  kSecret,
  kNode,
  kRestart,
  kAskOutcome,
  kOneNode,
  kNoRetry,
  kUnreached,
  kCloseSession = 100,
  kHalveTimeout,
  kRedis,
  kHttp,
  kRedisKey,
  kRedisManner,
  kOwnCounter,
  kOpenLoop,
  kAgain,
};

// How many operations have ended with each outcome.
struct OperationCounts {
  uint64_t ok = 0;
  uint64_t unknown = 0;
  uint64_t rejected = 0;
  // Operations that were not applied, and never will be.
  uint64_t failed = 0;
  uint64_t total() const { return ok + unknown + rejected + failed; }
};

class ClientSchedule {
 public:
  // A lane works like a thread of a client: it executes one operation after the other.
  struct Lane {
    // The id of the operation that is running now, or that ran last.
    OperationId id;
    bool is_in_flight = false;
    ClientOperation operation;
    VirtualTime began_at;
  };
  // Completes an operation that was drawn or given. It must depend only on its arguments.
  using AddDetails = std::function<void(const OperationId&, bool is_drawn, ClientOperation&)>;

  // All arguments must outlive the schedule.
  // REQUIRES: the clients and lanes in `given` exist.
  ClientSchedule(uint64_t seed, const Params& params, const std::vector<ClientOperation>& given,
                 EventQueue& queue, Workload& workload);
  void set_details(AddDetails add) { add_details_ = std::move(add); }

  // These are for runs with stages (see sim/world/stages.h). The first two replace arguments of the
  // constructor. After the third, given operations are scheduled only if they are due before `end`.
  void set_seed(uint64_t seed) { seed_ = seed; }
  void give(const std::vector<ClientOperation>& given);
  void release_until(VirtualTime end);

  // Schedules the first operations. The times of given operations count from now.
  void start(Duration first_pause_max = Duration::max());
  // No operation begins for so long, and the times of all later ones leave this pause out.
  void postpone(Duration pause);
  // Prevents all lanes from beginning new operations. Operations in flight continue.
  void stop() { is_stopped_ = true; }
  // Lets the lanes go on. Those that stop() has turned away are scheduled again.
  void resume();
  // Returns false if the lane must not begin its next operation now. It is then scheduled again,
  // if it is to go on at all.
  bool take_turn(const Lane& lane);
  // Until then, lanes that are due wait.
  void rest_until(VirtualTime end) { rests_until_ = std::max(rests_until_, end); }
  // Until then, all random operations are queries.
  void only_read_until(VirtualTime end) { reads_until_ = std::max(reads_until_, end); }
  bool may_begin(const Lane& lane) const;
  // Puts the lane's next operation in flight.
  // REQUIRES: may_begin(lane)
  void begin_next(Lane& lane);
  void schedule_next(const Lane& lane);
  // These record and count the lane's operation. `sent_at` is empty if nothing was sent. end() also
  // schedules the next one.
  void end(Lane& lane, std::optional<VirtualTime> sent_at, OperationResult result);
  void leave_open(Lane& lane, std::optional<VirtualTime> sent_at);
  // Like end(), for a cluster that keeps the history itself.
  void end_unrecorded(Lane& lane, Operation::Status status);
  void count(Operation::Status status);
  // Counts answers to operations that no lane has made.
  void count_answers(uint64_t count) { counts_.ok += count; }

  const OperationCounts& counts() const { return counts_; }
  bool has_begun(const OperationId& id) const;
  // Returns the operations that have begun so far, oldest first. Another run can be given them.
  std::vector<ClientOperation> started_operations() const;
  // The number of clients, including the prober: the last one, which has no schedule and tests the
  // healed nodes.
  uint32_t client_count() const { return static_cast<uint32_t>(params_.workload().clients() + 1); }
  uint64_t bits(uint64_t client, uint64_t operation, ClientAspect aspect) const {
    return draw(seed_, static_cast<uint64_t>(Stream::kWorkload), client, operation,
                static_cast<uint64_t>(aspect));
  }

 private:
  struct StartedOperation {
    VirtualTime at;
    OperationId id;
    bool must_read;
  };

  void choose(const StartedOperation& started, ClientOperation& operation) const;
  Duration think_time(const Lane& lane) const;

  uint64_t seed_;
  const Params& params_;
  EventQueue& queue_;
  Workload& workload_;
  // The operations of each lane, by its number. Empty if they are chosen at random.
  std::vector<std::vector<ClientOperation>> given_;
  std::optional<VirtualTime> released_until_;
  std::set<OperationId> held_;  // the last operations of the lanes that wait for a later stage
  AddDetails add_details_;
  VirtualTime started_at_{};
  Duration first_pause_max_ = Duration::max();
  bool is_stopped_ = false;
  std::vector<OperationId>
      stopped_;  // the last operations of the lanes that stop() has turned away
  VirtualTime rests_until_{};
  VirtualTime reads_until_{};
  OperationCounts counts_;
  std::vector<StartedOperation> started_;
};

}  // namespace tally::sim
