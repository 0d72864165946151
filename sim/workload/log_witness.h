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
// simpler version of the state machine, and use it as the model (SimpleWorkload::model).
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "sim/workload/simple_workload.h"
#include "sim/world/oracles.h"
#include "sim/world/workload.h"

namespace tally::sim {

class LogWitness final : public Workload {
 public:
  // `machine` is the state machine to test, in its initial state. `requests` creates the commands
  // and queries that the clients send. Both must outlive this object.
  LogWitness(uint64_t seed, const StateMachine& machine, const SimpleWorkload& requests)
      : seed_(seed), machine_(machine), requests_(requests) {}

  std::unique_ptr<StateMachine> make_machine() const override;
  void draw_command(const OperationId& id, ClientOperation& operation) const override;
  void draw_query(uint64_t random, ClientOperation& operation) const override;
  void choose_probe(ClientOperation& operation) const override;
  std::string request(const OperationId& id, const ClientOperation& operation) const override;
  std::string forged_command(const ClientOperation& operation) const override;
  void on_commit(const Entry& entry) override { log_.push_back(entry); }
  Operation::Status record(const OperationId& id, const ClientOperation& operation,
                           OperationResult result) override;
  void judge(const StateMachine* final_state, Oracles& oracles, RunResult& result) override;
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

  std::string request_text(const ClientOperation& operation) const;
  std::string answer_text(const OperationResult& result) const;
  std::string text_of(const RecordedOperation& seen) const;
  InvolvedRequest to_involved_request(const RecordedOperation& seen) const;
  void check_answer(const RecordedOperation& seen, const OperationResult& expected,
                    Oracles& oracles) const;
  void check_command(const OperationId& id, const OperationResult& expected, Oracles& oracles);
  void check_real_time(Oracles& oracles) const;

  const uint64_t seed_;
  const StateMachine& machine_;
  const SimpleWorkload& requests_;
  // All entries that any node has committed, in the order of the log. After the run, a second state
  // machine executes them again, to find out which answers the clients should have got.
  std::vector<Entry> log_;
  std::map<OperationId, RecordedOperation> commands_;
  // All queries that were answered.
  std::vector<RecordedOperation> queries_;
  // All executed commands and all answered queries, in the order of the log. If operation A ended
  // before operation B began, A must come before B in this list. check_real_time() verifies this.
  std::vector<const RecordedOperation*> order_;
};

}  // namespace tally::sim
