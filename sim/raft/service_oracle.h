// ServiceOracle judges what clients of Tally's own protocol get in the last phase of a run, when
// all faults are over, and disks and links are ordinary:
//
// - Every operation succeeds, or meets a stated limit. sim/tally/answer_oracle.h checks that the
//   limit was really reached.
// - No client that is refused as busy waits far longer for its writes than the others do.
#pragma once

#include <cstdint>
#include <map>

#include "core/wire/message.h"
#include "sim/plan/scenario.pb.h"
#include "sim/world/event_queue.h"
#include "sim/world/oracles.h"

namespace tally::sim {

class ServiceOracle {
 public:
  // `oracles` must outlive this object. It tells the time.
  ServiceOracle(const Params& params, Oracles& oracles);

  // Only operations that were announced with on_begin() are judged. `may_fail` is true if the
  // client itself may use up their time.
  void on_begin(uint32_t client, uint64_t lane, bool is_read, bool may_fail);
  // Call this for each answer that the client gets, even if it repeats its request.
  void on_answer(uint32_t client, Reason reason);
  void on_end(uint32_t client, uint64_t lane, Outcome outcome, Reason reason);
  // The operations that have not ended, and must succeed.
  size_t open_count() const;
  // Call this when the phase ends.
  void judge_waits();

 private:
  struct Open {
    bool is_read = false;
    bool may_fail = false;
    bool waits_for_turn = true;  // and not for another limit
  };
  struct Client {
    std::map<uint64_t, Open> open;  // by lane
    // For how long the client has had open writes since one was last served.
    Duration wait{};
    VirtualTime counted_until;
    int refusal_count = 0;  // during this wait
    Duration longest_wait{};
    Duration longest_refused_wait{};
  };

  void count_wait(Client& client) const;

  Oracles& oracles_;
  // False if requests can exceed raft.waiting_requests, where chance decides who is refused.
  const bool promises_turns_;
  const Duration unnoticed_wait_;
  std::map<uint32_t, Client> clients_;
};

}  // namespace tally::sim
