// Tests which increment a verdict blames when a counter has counted too much.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "sim/plan/params.h"
#include "sim/workload/counters.h"
#include "sim/world/oracles.h"
#include "sim/world/run.h"
#include "tests/core/counter_state.h"

namespace tally::sim {
namespace {

class BlameTest : public ::testing::Test {
 protected:
  BlameTest() { operation_.set_counter("c"), operation_.set_add(1); }

  void commit(int count) {
    while (count-- > 0) {
      workload_.on_commit({++index_, Term(1), LogTime(0), EntryType::kCommand,
                           data_of({.kind = LogCommand::Kind::kExecuteOnce,
                                    .key = {index_.value(), 0},
                                    .key_lifetime_ns = 1'000'000'000,
                                    .key_count_max = 100,
                                    .command = workload_.request({}, operation_)})});
    }
  }
  // The increment begins after `minutes`, which is far longer than any timeout.
  void add(int64_t minutes, OperationResult result, int64_t value = 0, int64_t lasts_ns = 1000) {
    result.invoke_ns = minutes * 60'000'000'000;
    result.return_ns = result.invoke_ns + lasts_ns;
    append_answer({.value = value}, result.reply);
    workload_.record({1, ++count_}, operation_, result);
  }
  Violation judge() {
    RunResult result;
    workload_.judge(nullptr, oracles_, result);
    return oracles_.violation().value_or(Violation());
  }

  const OperationResult answered_{.status = Operation::Status::kOk};
  const OperationResult denied_{.status = Operation::Status::kFailed,
                                .denial = OperationResult::Denial::kError};
  ClientOperation operation_;
  CounterWorkload workload_{1, calm_params(), find_extra_execution};
  Oracles oracles_;
  LogIndex index_;
  uint64_t count_ = 0;
};

TEST_F(BlameTest, NamesTheIncrementThatWasExecutedTwice) {
  add(1, denied_);
  add(2, {});
  add(3, answered_, 2);
  add(4, answered_, 4);
  add(5, answered_, 5);
  commit(5);
  const Violation violation = judge();
  EXPECT_EQ(violation.oracle, Oracle::kExactlyOnce);
  EXPECT_THAT(violation.operations, testing::ElementsAre(3));
  EXPECT_THAT(violation.message.text(),
              testing::HasSubstr("executed twice, in entry 3 and entry 4"));
}

TEST_F(BlameTest, NamesTheDeniedIncrementThatWasExecuted) {
  add(1, denied_);
  add(2, answered_, 1);
  add(3, denied_);
  add(4, answered_, 3);
  commit(3);
  const Violation violation = judge();
  EXPECT_EQ(violation.oracle, Oracle::kErrors);
  EXPECT_THAT(violation.operations, testing::ElementsAre(2));
}

TEST_F(BlameTest, BlamesNoIncrementForAnAnswerThatIsNotInTheLog) {
  add(1, answered_, 7);
  commit(2);
  EXPECT_EQ(judge().oracle, Oracle::kLinearizability);
}

TEST_F(BlameTest, NamesTheFailedWriteOfARecordThatHasWaitedLongest) {
  operation_.set_via(ClientOperation::HTTP);
  add(1, {.status = Operation::Status::kFailed});
  add(2, {.status = Operation::Status::kFailed}, 0, 5000);
  add(3, answered_, 2);
  EXPECT_THAT(judge().operations, testing::ElementsAre(1, 2));
}

}  // namespace
}  // namespace tally::sim
