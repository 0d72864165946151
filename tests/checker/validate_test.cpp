// Tests that malformed histories and incorrect linearizations are rejected.
#include <gtest/gtest.h>

#include "sim/checker/checker.h"

namespace tally::sim {
namespace {

Operation add(uint64_t client, uint64_t sequence, int64_t delta, int64_t value, int64_t invoke,
              int64_t ret) {
  Operation op;
  op.client = client;
  op.sequence = sequence;
  op.counter.push_back('c');
  op.delta = delta;
  op.value = value;
  op.invoke_ns = invoke;
  op.return_ns = ret;
  return op;
}

void expect_error(const History& history, const std::string& part) {
  const std::string error = validate_history(history);
  EXPECT_NE(error.find(part), std::string::npos) << "got: " << error << "\nexpected: " << part;
}

TEST(ValidateHistory, AcceptsTouchingIntervalsOfOneLane) {
  EXPECT_EQ(validate_history({}), "");
  EXPECT_EQ(validate_history({add(1, 1, 1, 1, 0, 5), add(1, 2, 1, 2, 5, 5), add(1, 3, 1, 3, 5, 9)}),
            "");
}

TEST(ValidateHistory, RefusesReturnBeforeInvoke) {
  expect_error({add(1, 1, 1, 1, 0, 0), add(1, 2, 1, 1, 5, 4)},
               "operation 1 (client 1 seq 2) returns");
}

TEST(ValidateHistory, RefusesDuplicateSequence) {
  expect_error({add(1, 1, 1, 1, 0, 1), add(2, 1, 1, 1, 0, 1), add(1, 1, 1, 1, 4, 5)},
               "operation 2 (client 1 seq 1) has a sequence number");
}

TEST(ValidateHistory, RefusesTwoOpenOperationsOfOneLane) {
  expect_error({add(1, 1, 1, 1, 0, 5), add(1, 2, 1, 2, 4, 9)},
               "operation 1 (client 1 seq 2) overlaps in time");
}

TEST(ValidateHistory, RefusesOperationsOfALaneThatEnded) {
  History history = {add(1, 1, 1, 1, 0, 5), add(1, 2, 1, 2, 7, 9)};
  history[0].status = Operation::Status::kUnknown;
  EXPECT_EQ(validate_history(history), "");
  history[0].return_ns.reset();
  expect_error(history, "operation 1 (client 1 seq 2) overlaps in time");
  // The same client ends one operation at time 0, and starts another at time 0. That is no overlap,
  // so the history must be valid.
  history[1].invoke_ns = 0;
  history[1].return_ns = 0;
  EXPECT_EQ(validate_history(history), "");
}

TEST(ValidateHistory, RefusesAnswersWithoutReturn) {
  History history = {add(1, 1, 1, 1, 0, 5)};
  history[0].return_ns.reset();
  expect_error(history, "has an answer but no return time");
  history[0].status = Operation::Status::kRejected;
  expect_error(history, "has an answer but no return time");
  history[0].status = Operation::Status::kFailed;
  EXPECT_EQ(validate_history(history), "");
}

TEST(ValidateHistory, RefusesRejectedGetsAndInvalidEnumValues) {
  History history = {add(1, 1, 0, 1, 0, 5)};
  history[0].kind = Operation::Kind::kGet;
  history[0].status = Operation::Status::kRejected;
  expect_error(history, "is a get that was rejected");
  history[0].kind = static_cast<Operation::Kind>(7);
  expect_error(history, "unknown kind 7");
  history[0] = add(1, 1, 1, 1, 0, 5);
  history[0].status = static_cast<Operation::Status>(9);
  expect_error(history, "unknown status 9");
}

TEST(ValidateHistory, ReportsTheFirstInvalidOperation) {
  expect_error({add(1, 1, 1, 1, 0, 5), add(1, 2, 1, 2, 4, 9), add(2, 1, 1, 1, 5, 4)},
               "operation 1 ");
  expect_error({add(2, 1, 1, 1, 5, 4), add(1, 1, 1, 1, 0, 5), add(1, 2, 1, 2, 4, 9)},
               "operation 0 ");
}

class VerifyLinearization : public testing::Test {
 protected:
  void expect_wrong(const std::vector<uint32_t>& order, const std::string& part) const {
    const std::string error = verify_linearization(history_, {}, order);
    EXPECT_NE(error.find(part), std::string::npos) << "got: " << error << "\nexpected: " << part;
  }

  // The history for these tests:
  // - Operation 0: an increment that returns 1.
  // - Operation 1: a later get that returns 1.
  // - Operations 2, 3 and 4: increments whose status is unknown, rejected and failed, in that
  //   order.
  History history_ = [] {
    History history = {add(1, 1, 1, 1, 0, 5), add(1, 2, 0, 1, 6, 9), add(2, 1, 1, 0, 0, 9),
                       add(3, 1, 1, 0, 4, 9), add(4, 1, 1, 0, 4, 9)};
    history[1].kind = Operation::Kind::kGet;
    history[2].status = Operation::Status::kUnknown;
    history[3].status = Operation::Status::kRejected;
    history[3].upper = 1;
    history[4].status = Operation::Status::kFailed;
    return history;
  }();
};

TEST_F(VerifyLinearization, AcceptsValidOrders) {
  EXPECT_EQ(verify_linearization(history_, {}, {0, 1, 3}), "");
  EXPECT_EQ(verify_linearization(history_, {}, {0, 3, 1, 2}), "");
  EXPECT_EQ(verify_linearization({}, {}, {}), "");
}

TEST_F(VerifyLinearization, RefusesEachKindOfInvalidOrder) {
  expect_wrong({0, 1}, "operation 3 (client 3 seq 1) is missing");
  expect_wrong({0, 3}, "operation 1 (client 1 seq 2) is missing");
  expect_wrong({0, 0, 1, 3}, "appears twice");
  expect_wrong({0, 1, 3, 7}, "index 7");
  expect_wrong({0, 1, 3, 4}, "failed, but takes effect");
  expect_wrong({3, 0, 1}, "was refused, but would succeed");
  expect_wrong({0, 2, 1, 3}, "read a different value");
  expect_wrong({2, 0, 1, 3}, "returned a different value");
  history_[2].upper = 1;
  expect_wrong({0, 3, 1, 2}, "takes the counter out of bounds");
  history_[1].value = 0;
  expect_wrong({1, 0, 3}, "returned before an operation earlier in the order");
}

TEST_F(VerifyLinearization, RejectedOperationsMustAlsoRespectRealTimeOrder) {
  // Let operation 3 end at the very moment when operation 1 starts. Such operations count as
  // concurrent, so either order is valid.
  history_[3].return_ns = 6;
  EXPECT_EQ(verify_linearization(history_, {}, {0, 1, 3}), "");
  history_[3].return_ns = 5;
  expect_wrong({0, 1, 3}, "returned before an operation earlier in the order");
}

// verify_linearization() remembers the value of only one counter at a time. An order such as
// "counter A, counter B, counter A" would make it forget A's value. So it must reject such orders.
TEST_F(VerifyLinearization, RefusesAnOrderThatInterleavesCounters) {
  history_[3].counter.push_back('2');
  history_[3].upper = -1;
  EXPECT_EQ(verify_linearization(history_, {}, {0, 1, 3}), "");
  // Make the read wrongly return 0, the counter's initial value. A verifier that had forgotten the
  // earlier increment would accept this answer.
  history_[1].value = 0;
  // A valid order lists all operations of one counter together. Operations 0 and 1 use the same
  // counter, so operation 3, which uses another, must not come between them.
  expect_wrong({0, 3, 1}, "are not listed together");
}

}  // namespace
}  // namespace tally::sim
