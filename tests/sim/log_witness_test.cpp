// Tests LogWitness, which uses the committed log to check the answers that simulated clients got.
// It must accept correct answers and notice each kind of wrong one.
#include "sim/workload/log_witness.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>

#include "sim/default_subject.h"
#include "sim/plan/params.h"
#include "sim/replay/scenario.h"
#include "sim/tally/tally_oracles.h"
#include "sim/workload/string_map.h"
#include "sim/world/oracles.h"
#include "sim/world/world.h"
#include "tests/core/counter_state.h"

namespace tally::sim {
namespace {

using Status = Operation::Status;

class LogWitnessTest : public ::testing::Test {
 protected:
  static ClientOperation operation(const std::string& request, bool get = false) {
    ClientOperation operation;
    operation.set_request(request);
    if (get) operation.set_get(true);
    return operation;
  }
  // Pretends that the cluster has committed a client's `command`. To simulate a retry, call this
  // again with the same `key`.
  void commit(const OperationId& id, const std::string& command, uint64_t key) {
    const ClientRequest request{
        .operation = ExecuteOnceRequest{{key, 0}, std::chrono::seconds(1), Bytes(command)}};
    if (id != OperationId()) workload_.on_send(id, request);
    workload_.on_commit({++last_index_, Term(1), LogTime(1), EntryType::kCommand,
                         data_of(log_command_of(request, {}))});
  }
  void record_answer(const OperationId& id, const std::string& request,
                     const OperationResult& result) {
    const bool get = request.find(' ') == std::string::npos;
    workload_.record(id, operation(request, get), result);
  }
  // Runs the checker on everything that the test has recorded. Returns "" if all is well, or a
  // message such as "a command was executed twice".
  std::string violated_rule() {
    RunResult result;
    workload_.judge(nullptr, oracles_, result);
    return oracles_.violation() ? oracles_.violation()->clause : "";
  }

  const OperationId first_{1, 1};
  const OperationId second_{2, 1};
  TallyOracles oracles_{calm_params()};

 private:
  const StringMap map_{};
  const SimpleWorkload requests_ = string_map_workload();
  LogWitness workload_{1, calm_params(), map_, requests_};
  LogIndex last_index_;
};

TEST_F(LogWitnessTest, AcceptsCorrectAnswers) {
  commit(first_, "put k a", 1);
  commit(second_, "swap k b c", 2);
  commit(first_, "put k a", 1);  // repeated, so it is not executed again
  commit({3, 1}, "swap k a b", 3);
  record_answer(first_, "put k a", {Status::kOk, 10, 30, LogIndex(1), "-"});
  record_answer(second_, "swap k b c", {Status::kRejected, 10, 30, LogIndex(2), "a"});
  record_answer({3, 1}, "swap k a b", {Status::kUnknown, 10, {}, {}, ""});
  record_answer({4, 1}, "put k x", {Status::kFailed, 10, 20, {}, ""});
  record_answer({4, 2}, "k", {Status::kOk, 21, 30, LogIndex(3), "a"});
  record_answer({4, 3}, "k", {Status::kOk, 31, 40, LogIndex(4), "b"});
  EXPECT_EQ(violated_rule(), "");
}

TEST_F(LogWitnessTest, NoticesAWrongReply) {
  commit(first_, "put k a", 1);
  record_answer(first_, "put k a", {Status::kOk, 10, 30, LogIndex(1), "b"});
  EXPECT_EQ(violated_rule(), "an answer differs from that of the model");
}

TEST_F(LogWitnessTest, NoticesThatAValidQueryWasRefused) {
  commit(first_, "put k a", 1);
  record_answer(first_, "put k a", {Status::kOk, 10, 30, LogIndex(1), "-"});
  record_answer(second_, "k", {Status::kRejected, 31, 40, LogIndex(1), ""});
  EXPECT_EQ(violated_rule(), "an answer differs from that of the model");
}

TEST_F(LogWitnessTest, NoticesAStaleRead) {
  commit(first_, "put k a", 1);
  record_answer(first_, "put k a", {Status::kOk, 10, 30, LogIndex(1), "-"});
  record_answer(second_, "k", {Status::kOk, 31, 40, LogIndex(0), "-"});
  EXPECT_EQ(violated_rule(), "the log contradicts real time");
}

TEST_F(LogWitnessTest, NoticesACommandThatIsExecutedTwice) {
  commit(first_, "put k a", 1);
  commit(first_, "put k a", 2);
  record_answer(first_, "put k a", {Status::kOk, 10, 30, LogIndex(1), "-"});
  EXPECT_EQ(violated_rule(), "a command was executed twice");
}

TEST_F(LogWitnessTest, NoticesAFailedCommandThatIsExecuted) {
  commit(first_, "put k a", 1);
  record_answer(first_, "put k a", {Status::kFailed, 10, 30, {}, ""});
  EXPECT_EQ(violated_rule(), "a failed command was executed");
}

TEST_F(LogWitnessTest, NoticesACommandThatNobodyHasSent) {
  commit({}, "put k a", 1);
  EXPECT_EQ(violated_rule(), "a command was executed that no client has sent");
  EXPECT_EQ(oracles_.violation()->entry, LogIndex(1));
}

TEST_F(LogWitnessTest, NoticesAnAnswerThatTheLogDoesNotContain) {
  record_answer(first_, "put k a", {Status::kOk, 10, 30, LogIndex(1), "-"});
  EXPECT_EQ(violated_rule(), "an answered command is not in the log");
}

TEST_F(LogWitnessTest, NoticesAReadOfAnUncommittedEntry) {
  record_answer(first_, "k", {Status::kOk, 10, 30, LogIndex(1), "-"});
  EXPECT_EQ(violated_rule(), "an answer refers to an entry beyond the end of the log");
}

// LogWitness, which checks clients' answers, should work with any state machine. These tests try it
// with two: a string map and a record store.
class OtherStateMachines : public ::testing::TestWithParam<std::string> {};
INSTANTIATE_TEST_SUITE_P(, OtherStateMachines,
                         ::testing::Values("workload.map=true", "workload.records=true"));

TEST_P(OtherStateMachines, WorkInSimulatedClusters) {
  uint64_t answered = 0;
  uint64_t refused = 0;
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    RunSpec spec;
    ASSERT_EQ(make_run_spec(swarm_scenario(), seed, {GetParam()}, spec), "");
    const RunResult result = run(spec);
    EXPECT_FALSE(result.violation) << "seed " << seed << ": " << result.violation->message.text();
    answered += result.ops.ok;
    refused += result.ops.rejected;
  }
  EXPECT_GT(answered, 1000u);
  EXPECT_GT(refused, 100u);
}

// With this seed, the nodes take a snapshot after nearly every log entry, and write it in tiny
// pieces. The run used to exceed the simulator's limit of two million events, although nothing was
// wrong with the cluster.
TEST(OtherStateMachine, FrequentSnapshotsDoNotUseUpTheEventBudget) {
  constexpr uint64_t kSeed = 92011464;
  ASSERT_EQ(draw_params(kSeed).raft().snapshot_piece_bytes(), 1);
  ASSERT_EQ(draw_params(kSeed).raft().snapshot_bytes(), 30);
  RunSpec spec;
  ASSERT_EQ(make_run_spec(swarm_scenario(), kSeed, {"workload.records=true"}, spec), "");
  const RunResult result = run(spec);
  EXPECT_FALSE(result.violation) << result.violation->message.text();
}

}  // namespace
}  // namespace tally::sim
