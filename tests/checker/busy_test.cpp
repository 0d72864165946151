// Tests that the checker decides histories of many busy clients, in a number of steps that grows in
// proportion to their length.
#include <gtest/gtest.h>

#include <algorithm>
#include <bit>
#include <string>
#include <vector>

#include "sim/checker/calls.h"
#include "tests/checker/oracle.h"
#include "tests/support/effort.h"

namespace tally::sim {
namespace {

struct Crowd {
  size_t client_count = 0;
  uint64_t op_count = 0;
  int64_t unknown_percent = 0;

  CheckOptions steps_per_op(uint64_t count) const { return {.budget = count * op_count}; }
};

// Returns operations with their clients, times and statuses, in the order in which they take
// effect. Requests and answers have roughly exponential delays.
History busy_schedule(const Crowd& crowd, TestRandom& random) {
  const auto delay = [&] {
    const int64_t halvings = std::countr_zero(random.next());
    return 300 * halvings + random.between(1, 300);
  };
  std::vector<int64_t> free_from(crowd.client_count);
  History history(crowd.op_count);
  for (uint64_t i = 0; i < crowd.op_count; ++i) {
    const auto client = std::ranges::min_element(free_from);
    Operation& op = history[i];
    op.client = static_cast<uint64_t>(client - free_from.begin());
    op.sequence = i;
    op.invoke_ns = *client + random.between(1, 50);
    op.value = op.invoke_ns + delay();  // for now: when it takes effect
    op.return_ns = *client = op.value + delay();
    if (random.chance(crowd.unknown_percent)) op.status = Operation::Status::kUnknown;
  }
  std::ranges::stable_sort(history, {}, &Operation::value);
  return history;
}

// A stock goes up and down by 1, but not below 0. Otherwise, adds of 0 to 4 return no value.
History busy_counter(const Crowd& crowd, uint64_t seed, bool is_stock) {
  TestRandom random(seed);
  History history = busy_schedule(crowd, random);
  int64_t value = 0;
  for (Operation& op : history) {
    if (random.chance(30)) {
      op.kind = Operation::Kind::kGet;
    } else {
      op.delta = is_stock ? 2 * random.between(0, 1) - 1 : random.between(0, 4);
      op.has_value = is_stock;
    }
    if (op.delta < 0) op.lower = 0;
    if (value + op.delta < 0) {
      op.status = Operation::Status::kRejected;
    } else if (op.status == Operation::Status::kOk || random.chance(50)) {
      value += op.delta;
    }
    op.value = value;
  }
  return history;
}

// The first of `functions` takes no argument, and the others take one that never repeats.
std::vector<Call> busy_calls(const Crowd& crowd, const SequentialModel& model,
                             const std::vector<std::string>& functions) {
  TestRandom random(1);
  std::vector<Call> calls;
  std::string state = model.initial_state();
  for (const Operation& op : busy_schedule(crowd, random)) {
    Call call{.client = op.client,
              .function = functions[random.next() % functions.size()],
              .invoke_time = op.invoke_ns,
              .return_time = op.return_ns};
    if (call.function != functions[0]) call.arguments = {std::to_string(1'000'000 + op.sequence)};
    if (op.status == Operation::Status::kOk) {
      call.result = model.execute(state, call);
    } else {
      call.status = Call::Status::kUnknown;
      if (random.chance(50)) model.execute(state, call);
    }
    calls.push_back(std::move(call));
  }
  return calls;
}

TEST(Busy, AStockWith64Clients) {
  const Crowd crowd{.client_count = 64, .op_count = 2000};
  for (uint64_t seed = 1; seed <= effort(5); ++seed) {
    EXPECT_EQ(check_history(busy_counter(crowd, seed, true), crowd.steps_per_op(1000)).reason, "");
  }
}

TEST(Busy, AnImpossibleReadNeedsNoSearch) {
  for (const Crowd& crowd : {Crowd{5, 3000, 1}, Crowd{100, 3000, 0}}) {
    History history = busy_counter(crowd, 1, true);
    const auto read = std::find_if(history.rbegin(), history.rend(), [](const Operation& op) {
      return op.kind == Operation::Kind::kGet && op.status == Operation::Status::kOk;
    });
    read->value = 1'000'000;
    const CheckResult result = check_history(history, {.budget = 1});
    EXPECT_EQ(result.verdict, CheckResult::Verdict::kViolation);
    EXPECT_EQ(result.culprits, std::vector{static_cast<size_t>(&*read - history.data())});
  }
}

TEST(Busy, AddsWithoutValues) {
  // A few of these mislead the search into spending the wrong unanswered add.
  const Crowd wide{30, 2000, 1};
  for (uint64_t seed = 1; seed <= effort(100); ++seed) {
    EXPECT_EQ(check_history(busy_counter(wide, seed, false), wide.steps_per_op(2500)).reason, "")
        << seed;
  }
  const Crowd lengthy{10, effort(100'000), 1};
  EXPECT_EQ(check_history(busy_counter(lengthy, 1, false), lengthy.steps_per_op(200)).reason, "");
}

TEST(Busy, AMapOfTenTimesTheSizeTakesAtMost15TimesTheSteps) {
  const auto steps = [](uint64_t op_count) {
    const auto calls = busy_calls({5, op_count, 5}, kv_model(), {"get", "put", "append", "append"});
    const CheckResult result = check_calls(calls, kv_model());
    EXPECT_EQ(result.reason, "");
    return result.states_visited;
  };
  EXPECT_LT(steps(30'000), 15 * steps(3000));
}

TEST(Busy, AQueueWith30Clients) {
  const Crowd crowd{30, 5000, 2};
  std::vector<Call> calls = busy_calls(crowd, queue_model(), {"dequeue", "enqueue"});
  EXPECT_EQ(check_calls(calls, queue_model(), crowd.steps_per_op(200)).reason, "");
  const auto delivers = [](const Call& call) { return call.result.value_or("").size() == 7; };
  std::swap(std::find_if(calls.begin() + 4000, calls.end(), delivers)->result,
            std::find_if(calls.rbegin(), calls.rend(), delivers)->result);
  EXPECT_EQ(check_calls(calls, queue_model()).verdict, CheckResult::Verdict::kViolation);
}

}  // namespace
}  // namespace tally::sim
