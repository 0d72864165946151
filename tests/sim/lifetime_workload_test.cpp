// Tests that the simulator draws counters with lifetimes, and how LifetimeWorkload judges them.
#include <gtest/gtest.h>

#include <string>

#include "sim/default_subject.h"
#include "sim/plan/params.h"
#include "sim/replay/scenario.h"
#include "sim/tally/tally_oracles.h"
#include "sim/workload/lifetimes.h"
#include "sim/world/world.h"
#include "tests/core/counter_state.h"

namespace tally::sim {
namespace {

using Status = Operation::Status;

TEST(LifetimeWorkload, AgreesWithTheCountersInSimulatedClusters) {
  uint64_t answered = 0;
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    RunSpec spec;
    ASSERT_EQ(make_run_spec(swarm_scenario(), seed,
                            {"raft.feature_level=2", "workload.lifetime_percent=90"}, spec),
              "");
    const RunResult result = run(spec);
    EXPECT_FALSE(result.violation) << "seed " << seed << ": " << result.violation->message.text();
    answered += result.ops.ok - std::min<uint64_t>(result.ops.ok, result.history.size());
  }
  EXPECT_GT(answered, 500u);
}

class LifetimeJudge : public ::testing::Test {
 protected:
  // A client sets a window to 5 for 10 ms, and gets the answer of a real state machine.
  void SetUp() override {
    append_change({.kind = Change::Kind::kSet,
                   .name = "window:0",
                   .amount = 5,
                   .lifetime = Change::Lifetime::kSet,
                   .lifetime_ms = 10},
                  set_);
    commit_set(1, LogTime(0));
    std::string reply;
    Counters().apply(LogTime(0), set_, reply);
    ClientOperation operation;
    operation.set_request(set_);
    workload_.record({1, 1}, operation, {Status::kOk, 1, 2, LogIndex(1), reply});
  }
  void commit_set(uint64_t index, LogTime time) {
    workload_.on_commit({LogIndex(index), Term(1), time, EntryType::kCommand,
                         data_of({.kind = LogCommand::Kind::kExecuteOnce,
                                  .key = {index, 0},
                                  .key_lifetime_ns = 1'000'000'000,
                                  .key_count_max = 100,
                                  .command = set_})});
  }
  void read_at(LogTime time, int64_t value) {
    workload_.on_commit({LogIndex(2), Term(1), time, EntryType::kNoop, {}});
    ClientOperation operation;
    operation.set_request(value_query("window:0"));
    operation.set_get(true);
    std::string reply;
    append_answer({.value = value}, reply);
    workload_.record({1, 2}, operation, {Status::kOk, 3, 4, LogIndex(2), reply});
  }
  std::string violation() {
    RunResult result;
    workload_.judge(nullptr, oracles_, result);
    return oracles_.violation() ? oracles_.violation()->message.text() : "";
  }

  std::string set_;
  LifetimeWorkload workload_{1, calm_params()};
  TallyOracles oracles_{calm_params()};
};

TEST_F(LifetimeJudge, AcceptsACounterThatIsGoneAtItsEnd) {
  read_at(LogTime(10'000'000), 0);
  EXPECT_EQ(violation(), "");
}

TEST_F(LifetimeJudge, NoticesACounterThatIsGoneEarly) {
  read_at(LogTime(9'999'999), 0);
  EXPECT_EQ(violation(), "client 0's 'get window:0' got '0' at entry 2, but the model answers '5'");
}

TEST_F(LifetimeJudge, NoticesASecondExecution) {
  commit_set(2, LogTime(1));
  EXPECT_EQ(violation(),
            "entry 2 executes 'set window:0 to 5 for 10 ms' once too often, after entry 1");
}

}  // namespace
}  // namespace tally::sim
