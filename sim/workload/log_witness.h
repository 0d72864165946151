// LogWitness is a workload for any state machine. It uses the log to judge the answers that the
// clients got, because the log says in which order the commands were executed. After the run,
// LogWitness executes the whole log again on a single state machine, the model. Then it compares
// the replies of the model with those that the clients got.
//
// It also checks these rules:
//
// - Each command was executed at most once, although clients repeat their requests.
// - A command was never executed if its client was told that the command had failed.
// - Only commands of clients were executed.
// - The order of the log agrees with real time: if operation A ended before operation B began, A
//   comes before B in the log.
//
// If all rules hold, the answers are linearizable: the log itself is an order that explains them.
//
// The model is normally a second instance of the state machine itself. Then LogWitness finds errors
// in replication, in retries, in snapshots and after restarts. It cannot find an error that apply()
// makes every time, because the model makes it as well. To find such errors, write a second,
// simpler version of the state machine (SimpleWorkload::make_model).
//
// The nodes run the state machine itself, and get the commands as the workload has drawn them. The
// session and sequence number of a command, or its key, tell which operation it belongs to. During
// the run, sim/workload/replicas.h checks the state machines of the nodes.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "sim/workload/replicas.h"
#include "sim/workload/simple_workload.h"
#include "sim/world/oracles.h"
#include "sim/world/workload.h"

namespace tally::sim {

class LogWitness final : public Workload {
 public:
  // `machine` is the state machine to test, in its initial state. `requests` creates the commands
  // and queries that the clients send. Both must outlive this object.
  LogWitness(uint64_t seed, const Params& params, const StateMachine& machine,
             const SimpleWorkload& requests);

  std::unique_ptr<StateMachine> make_machine() const override { return machine_.make_new(); }
  std::unique_ptr<StateMachine> machine_for(NodeId node, uint64_t start_count) override;
  void draw_command(const OperationId& id, ClientOperation& operation) const override;
  void draw_query(uint64_t random, ClientOperation& operation) const override;
  void choose_probe(ClientOperation& operation) const override;
  std::string request(const OperationId& /*id*/, const ClientOperation& operation) const override {
    return operation.request();
  }
  std::string forged_command(const ClientOperation& operation) const override {
    return operation.request();
  }
  void on_send(const OperationId& id, const ClientRequest& request) override;
  void on_commit(const Entry& entry) override;
  void on_applied(NodeId node, const AppliedEntry& applied, Oracles& oracles) override;
  Operation::Status record(const OperationId& id, const ClientOperation& operation,
                           OperationResult result) override;
  void judge(const StateMachine* final_state, Oracles& oracles, RunResult& result) override;
  std::optional<std::string> reply_to(const OperationId& id) const override;
  void add_counts(std::map<std::string, uint64_t>& counts) const override;
  std::string command_text(std::string_view command) const override;
  std::string query_text(std::string_view query) const override;
  std::string reply_text(std::string_view reply) const override;
  void add_requests_to(Story& story) const override;

 private:
  // One operation as its client saw it: the command or query that the client sent, and the answer,
  // if any.
  struct RecordedOperation {
    OperationId id;
    ClientOperation operation;
    OperationResult result;
    // Each command must be executed at most once. This flag is set the first time, so that a second
    // time can be reported as a bug. Queries don't use it.
    bool executed = false;
  };

  // The replies that one lane has got, and the sequence numbers of their operations.
  struct Lane {
    std::vector<uint64_t> sequences;
    std::vector<Reply> replies;
  };
  // What this class knows about the state machine of a node.
  struct NodeMachine {
    Version version = Version::kCurrent;
    LogIndex loaded_index;
  };

  std::string command_for(uint64_t random, std::span<const Reply> replies) const;
  std::string request_text(const ClientOperation& operation) const;
  std::string answer_text(const OperationResult& result) const;
  std::string text_of(const RecordedOperation& seen) const;
  InvolvedRequest to_involved_request(const RecordedOperation& seen) const;
  void check_answer(const RecordedOperation& seen, const OperationResult& expected,
                    Oracles& oracles) const;
  void check_command(const LogCommand& request, const OperationResult& expected, Oracles& oracles);
  void check_log(Oracles& oracles);
  void check_real_time(Oracles& oracles) const;

  const uint64_t seed_;
  const StateMachine& machine_;
  const SimpleWorkload& requests_;
  const std::unique_ptr<const StateMachine> previous_;  // null if the workload has none
  // So many of the first nodes change between the versions. 0 if this run has only the current one.
  const uint64_t changing_node_count_;
  // All entries that any node has committed, in the order of the log.
  std::deque<Entry> log_;
  Replicas replicas_;
  std::map<NodeId, NodeMachine> nodes_;
  std::map<std::string, uint64_t> counts_;      // of what the nodes have done
  std::map<std::string, OperationId> senders_;  // by identity_of()
  std::map<uint64_t, Lane> lanes_;
  std::map<OperationId, RecordedOperation> commands_;
  // All queries that were answered.
  std::vector<RecordedOperation> queries_;
  // All executed commands and all answered queries, in the order of the log. If operation A ended
  // before operation B began, A must come before B in this list. check_real_time() verifies this.
  std::vector<const RecordedOperation*> order_;
};

}  // namespace tally::sim
