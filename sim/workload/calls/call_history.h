// What the clients of a run have asked and heard, as calls. All judges of real programs read this
// one history, and so does that of a ModelWorkload.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/checker/calls.h"
#include "sim/world/workload.h"

namespace tally::sim {

// Its times are nanoseconds. If a request is only a line of text, the call may have no function.
struct ClientCall : Call {
  OperationId id = {};
  std::string request = {};  // as it was sent
  bool is_read = false;
  bool is_refused = false;        // by the state machine
  bool is_turned_away = false;    // `node` has replied, but has not executed it
  bool follows_healing = false;   // it was sent when all faults were over
  bool is_extra = false;          // of a bulk load, or of the reads at each replica
  bool is_from_own_data = false;  // `node` has answered as the leader, or without asking another
  std::optional<uint32_t> node = {};  // the number of the host, if it is known
  std::string error = {};             // why there is no result
  std::optional<size_t> watch = {};   // for a poll: the call that has opened its watch

  bool is_answered() const { return status == Status::kOk; }
  // REQUIRES: is_answered()
  const std::string& answer() const { return *result; }
  bool is_answered_before(const Call& other) const {
    return is_answered() && return_time < other.invoke_time;
  }
  bool can_affect(const Call& other) const {
    return status != Status::kFailed && invoke_time <= other.return_time;
  }
  Operation::Status outcome() const;
};
using CallHistory = std::vector<ClientCall>;

// What the checker says of some calls. Unless that is kOk, the reason is one line with the
// culprits.
CheckResult check_order_of(const CallHistory& history, const SequentialModel& model);
// Says why the answers prove nothing, or returns "".
std::string lack_of_answers_in(const CallHistory& history);

// Reports a violation if the history is not linearizable, or changes the verdict if it proves
// nothing.
void judge_calls(const CallHistory& history, const SequentialModel& model, Oracles& oracles,
                 RunResult& result);
void add_calls_to(Story& story, CallHistory history);
// Quotes an answer for the trace.
std::string answer_text(std::string_view answer);

}  // namespace tally::sim
