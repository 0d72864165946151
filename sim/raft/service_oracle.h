// Requires an undisturbed cluster to serve its ordinary clients. The liveness phase proves only
// that one patient client gets one answer.
//
// A cluster is undisturbed if its only faults are crashes that leave a quorum, and nothing has
// changed for some election timeouts. Single operations may fail even then, because messages are
// lost at random, and limits are reached. So the oracle judges the share of failures.
//
// Refusing an excess is no failure. An operation is such an excess if it was certainly not applied,
// more were under way than one round carries, and meanwhile the cluster did useful work with at
// least a quarter of its capacity (sim/plan/progress.h). But no client may get only refusals. A
// refusal beside less work is a failure, and its share is taken of all operations, because any
// short time may have few commits. If links neither lose nor delay messages, no number of refusals
// makes up for other failures.
//
// Clients of the Redis port and the HTTP port do not retry, and cannot tell a limit or a conflict
// from a fault. So such a port fails only if it serves no read, or no write, in the whole run.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string_view>
#include <utility>

#include "core/wire/message.h"
#include "sim/plan/scenario.pb.h"
#include "sim/world/event_queue.h"
#include "sim/world/oracles.h"

namespace tally::sim {

class ServiceOracle {
 public:
  // An operation of a client that knows all nodes, and plays no tricks.
  struct Finished {
    bool is_read = false;
    VirtualTime began_at;
    Outcome outcome = Outcome::kOk;
    Reason reason = Reason::kNone;
    std::optional<ClientOperation::Via> port = {};  // empty for Tally's own protocol
    uint32_t client = 0;
    // What all clients did during this operation: how many operations were under way at its
    // beginning or end, and how many writes were served.
    Duration took{};
    int64_t in_flight_count = 0;
    int64_t served_write_count = 0;
  };

  explicit ServiceOracle(const Params& params);

  // Returns from when no request may fail for a disturbance that ended at `disturbed_until`.
  VirtualTime calm_after(VirtualTime disturbed_until) const;

  // `undisturbed_since` is VirtualTime::max() if the cluster is disturbed now. Operations with an
  // `excuse` from excuses.h are judged apart, and use it instead of failing the run.
  void on_finished(const Finished& operation, VirtualTime undisturbed_since,
                   std::string_view excuse = {});
  // Call this when the safety phase ends.
  void judge(Oracles& oracles) const;

 private:
  struct Counts {
    uint64_t judged = 0;
    uint64_t failed = 0;
    // How many of each were refusals under overload.
    uint64_t shed = 0;
    uint64_t shed_failed = 0;
    std::map<std::pair<Outcome, Reason>, uint64_t> failures;
  };
  struct PortCounts {
    bool has_served = false;
    std::map<std::string_view, uint64_t> failed;  // while the cluster was undisturbed, by excuse
  };

  struct ClientCounts {
    uint64_t served = 0;
    uint64_t excess = 0;
  };
  bool is_shed(const Finished& operation) const;
  bool is_beside_useful_work(const Finished& operation) const;

  // False if the parameters alone can keep clients from being served.
  const bool is_enabled_;
  const bool has_noise_;
  const Duration settle_time_;
  const Duration round_;
  const int64_t writes_per_round_;
  // False if requests can exceed raft.waiting_requests, where chance decides who is refused.
  const bool promises_turns_;
  std::map<uint32_t, ClientCounts> writes_by_client_;
  std::map<std::pair<std::string_view, bool>, Counts> counts_;         // by excuse and is_read
  std::map<std::pair<ClientOperation::Via, bool>, PortCounts> ports_;  // by port and is_read
};

}  // namespace tally::sim
