// CounterWorkload lets the clients increment and read counters, and checks the nodes' answers.
//
// Each counter has its own random properties: whether it only increases or only decreases, whether
// its increments have bounds, and whether it gets close to the 64-bit limit. Most increments are by
// 1, 10 or 100. All increments of a counter have the same sign, and each size is a multiple of the
// next smaller one. With these two restrictions, the checker can quickly decide whether a history
// is correct.
//
// The answers are checked in two ways: the final value of each counter must be the sum of its
// increments, and the history must be linearizable (sim/checker/checker.h). The checker knows
// nothing about the nodes and their logs, only what the clients saw. So it also finds errors that
// are the same on all nodes.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/counter/history.h"
#include "sim/checker/checker.h"
#include "sim/plan/subject.h"
#include "sim/workload/extra_execution.h"
#include "sim/world/oracles.h"
#include "sim/world/workload.h"

namespace tally::sim {

// Increments and reads, without lifetimes.
Requests counter_requests();

class CounterWorkload final : public Workload {
 public:
  using FindExtra = decltype(&find_extra_execution);

  // Only Tally's nodes pass find_extra_execution(), so that other systems link none of their code.
  CounterWorkload(uint64_t seed, const Params& params, FindExtra find_extra = nullptr);

  std::unique_ptr<StateMachine> make_machine() const override;
  bool has_counters() const override { return true; }
  void redraw(uint64_t seed, const Params& params) override { *this = {seed, params, find_extra_}; }
  void draw_command(const OperationId& id, ClientOperation& operation) const override;
  void draw_query(uint64_t random, ClientOperation& operation) const override;
  void choose_probe(ClientOperation& operation) const override;
  std::string request(const OperationId& id, const ClientOperation& operation) const override;
  std::string forged_command(const ClientOperation& operation) const override;
  void on_commit(const Entry& entry) override { log_.push_back(entry); }
  const std::vector<Entry>& log() const { return log_; }
  Operation::Status record(const OperationId& id, const ClientOperation& operation,
                           OperationResult result) override;
  // Checks the answers that the clients got, and also stores the history and the final values of
  // the counters in `result`.
  void judge(const StateMachine* final_state, Oracles& oracles, RunResult& result) override;
  std::string command_text(std::string_view command) const override;
  std::string query_text(std::string_view query) const override;
  std::string reply_text(std::string_view reply) const override;

 private:
  // Describes one counter and how the clients increment it. These settings are chosen at random
  // before the run.
  struct CounterSpec {
    // The name of the counter, such as "c0".
    std::string counter_name;
    // True if all increments of this counter are negative.
    bool negative = false;
    // True if some increments of this counter are so large that its value gets close to the 64-bit
    // limit.
    bool nears_overflow = false;
    // The bounds that the clients specify in each increment of this counter. The cluster rejects an
    // increment if the result would be outside these bounds.
    std::optional<int64_t> lower;
    std::optional<int64_t> upper;
  };

  uint64_t bits(uint64_t lane, uint64_t number, uint64_t aspect) const;
  bool blame_increment(const std::string& name, const std::string& symptom, Oracles& oracles) const;
  void report_disorder(Violation found, Oracles& oracles) const;
  void check_sums(const StateMachine& final_state, Oracles& oracles, RunResult& result) const;

  uint64_t seed_;
  Params::Workload params_;
  std::vector<CounterSpec> counter_specs_;
  History history_;
  Denials denials_;
  std::vector<Entry> log_;  // the committed entries
  Duration request_timeout_;
  FindExtra find_extra_;
};

// Returns the violation if `history` is not linearizable. If the checker cannot decide that, this
// changes the verdict in `result`.
std::optional<Violation> disorder_in(const History& history, RunResult& result);

// The checker's reason has operations in a terse notation. This spells them out in words, each on a
// new line.
FailureText spell_out_operations(const CheckResult& checked, const History& history);

}  // namespace tally::sim
