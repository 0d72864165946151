// A Workload decides what the clients of a simulated run ask a state machine to do, and judges the
// answers that they get. Every state machine needs a workload that understands its commands,
// queries and replies. The rest of the simulator sees them only as bytes.
//
// There are two kinds of workloads:
//
// - CounterWorkload (sim/workload/counters.h) judges the answers with a checker that knows only
//   what the clients saw. This checker understands nothing but counters.
// - LogWitness (sim/workload/log_witness.h) works for any state machine. It also looks at the log,
//   which says in which order the commands were executed.
//
// An operation passes through these functions: draw_command() or draw_query() chooses what a client
// asks for, unless a scenario lists the operations. request() encodes it, and the client sends
// these bytes until it gets an answer or gives up. record() stores how the operation has ended, and
// after the run, judge() decides whether all answers are correct.
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "core/counter/history.h"
#include "core/state_machine.h"
#include "core/types.h"
#include "core/wire/entry.h"
#include "core/wire/message.h"
#include "sim/plan/scenario.pb.h"

namespace tally {
struct AppliedEntry;  // see core/session/replicated_state.h
}

namespace tally::sim {

class Oracles;
class Story;
struct RunResult;

// Identifies an operation of a client in a run.
struct OperationId {
  // The lane that executes the operation. A lane is like a thread of a client: it executes one
  // operation at a time, and a client can have several (see sim/world/client_schedule.h).
  uint64_t lane = 0;
  // Counts the operations of one `lane` (one thread of a client): 1 for the first, 2 for the
  // second, and so on.
  uint64_t sequence = 0;

  auto operator<=>(const OperationId&) const = default;
};

// The result of one operation, as the client saw it.
struct OperationResult {
  // How the operation has ended. Two of the values are easy to confuse: kRejected means that the
  // state machine has refused the command. kFailed means that the command never reached the state
  // machine, and never will.
  Operation::Status status = Operation::Status::kUnknown;
  // When the client first sent the request, and when the operation ended, in nanoseconds of virtual
  // time. `return_ns` is empty if the operation was still open at the end of the run.
  int64_t invoke_ns = 0;
  std::optional<int64_t> return_ns = {};
  // For a command: the index of its log entry. For a read: the index of the last entry that the
  // answer takes into account (see ClientResponse::index).
  LogIndex index = {};
  // What the state machine has answered.
  std::string reply = {};
  // For the status kFailed at the Redis port: why the client believes that nothing was applied.
  enum class Denial : uint8_t { kNone, kError, kPlannedStop };
  Denial denial = Denial::kNone;
};

// Executes `query` on `machine`, whose last applied log entry is `index`, and returns the result as
// a client would record it. If the query is refused, the reason is left out.
OperationResult answer_query(const StateMachine& machine, std::string_view query, LogIndex index);

class Workload {
 public:
  virtual ~Workload() = default;

  // Returns a state machine in its initial state.
  virtual std::unique_ptr<StateMachine> make_machine() const = 0;
  // The same for a node of Tally that starts now. `start_count` includes this start.
  virtual std::unique_ptr<StateMachine> machine_for(NodeId /*node*/, uint64_t /*start_count*/) {
    return make_machine();
  }
  // Returns true if the requests are those of core/counter/operations.h.
  virtual bool has_counters() const { return false; }

  // ---- What the clients do

  // Replaces the seed and the parameters with which the workload was made, before its first
  // operation. Only the workloads of cluster files need this (see sim/world/stages.h).
  virtual void redraw(uint64_t /*seed*/, const Params& /*params*/) {}
  // Returns true if clients shall often begin their operations together, however short these are.
  virtual bool needs_overlaps() const { return false; }
  // Chooses a pseudo-random command for the operation `id`, and writes it into `operation`. The
  // same `id` must always give the same command.
  virtual void draw_command(const OperationId& id, ClientOperation& operation) const = 0;
  // Chooses a query, and writes it into `operation`. The choice must depend only on `random`, which
  // is a random number.
  virtual void draw_query(uint64_t random, ClientOperation& operation) const = 0;
  // At the end of a run, the simulator checks that the cluster can still commit a command. This
  // function chooses that command and stores it in `operation`.
  virtual void choose_probe(ClientOperation& operation) const = 0;
  // Encodes `operation` as the bytes that the client sends: a query if operation.get() is true, and
  // otherwise a command.
  virtual std::string request(const OperationId& id, const ClientOperation& operation) const = 0;
  // Returns a command that a simulated attacker sends while pretending to be the client of
  // `operation`. The nodes must reject it. Choose a command that changes the state, so that the
  // test notices if a buggy node executes it.
  virtual std::string forged_command(const ClientOperation& operation) const = 0;

  // ---- Judging the answers

  // Called whenever a client sends the command of the operation `id` in Tally's own protocol.
  virtual void on_send(const OperationId& /*id*/, const ClientRequest& /*request*/) {}
  // Tells the workload that `entry` has just been committed. Called once per entry, in log order.
  virtual void on_commit(const Entry& entry) { static_cast<void>(entry); }
  // Called whenever a node of Tally has applied an entry, which may be before on_commit().
  virtual void on_applied(NodeId /*node*/, const AppliedEntry& /*applied*/, Oracles& /*oracles*/) {}
  // Stores an operation and its result (`result`), to be checked after the run. Called once for
  // each operation that a client has sent, even if the client got no answer.
  //
  // Returns the status to count in the statistics, normally `result.status`. An implementation may
  // return kRejected instead if the reply says that the command was refused.
  virtual Operation::Status record(const OperationId& id, const ClientOperation& operation,
                                   OperationResult result) = 0;
  // Called once, after the run. Checks the answers to all recorded operations, and reports wrong
  // answers to `oracles`. If the workload cannot decide whether the answers are correct, it sets
  // `result.verdict` to kUndecided, and gives the reason in `result.reason`.
  //
  // If `oracles` already has a violation, the workload checks nothing. But if it has recorded a
  // history, it still stores this history in `result.history`.
  //
  // `final_state` is the state machine of the node that has applied most of the log. It is null if
  // `oracles` already has a violation, or if the nodes could not recover at the end of the run.
  virtual void judge(const StateMachine* final_state, Oracles& oracles, RunResult& result) = 0;
  // Returns what the state machine has replied to a recorded operation, if that is known.
  virtual std::optional<std::string> reply_to(const OperationId& /*id*/) const { return {}; }
  // Adds to RunResult::reached.
  virtual void add_counts(std::map<std::string, uint64_t>& /*counts*/) const {}

  // ---- Words for the trace

  // These functions turn the bytes of a command, query or reply into readable text for the trace.
  // Commands and queries have the format that request() returns.
  virtual std::string command_text(std::string_view command) const = 0;
  virtual std::string query_text(std::string_view query) const = 0;
  virtual std::string reply_text(std::string_view reply) const = 0;
  // Adds the clients' requests to `story`, so that `tallysim report` can display them.
  //
  // There is no need to override this function if the workload already stores its requests in
  // RunResult::history.
  virtual void add_requests_to(Story& story) const { static_cast<void>(story); }
};

}  // namespace tally::sim
