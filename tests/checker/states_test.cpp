// Tests the shortcuts that make the checker's search faster without changing its result.
#include "sim/checker/counters/states.h"

#include <gtest/gtest.h>

namespace tally::sim::checker {
namespace {

// Returns a small history that includes a +1 and a -1. Both timed out, so the checker does not know
// whether they took effect.
CounterOps ops_with_a_detour() {
  CounterOps ops;
  // A client successfully increments the counter from 0 to 5.
  ops.completed.push_back({.pre = 0, .post = 5, .invoke = 0, .ret = 10, .index = 0});
  ops.unanswered.push_back(
      {.delta = 1, .lower = kValueMin, .upper = kValueMax, .invoke = 0, .index = 1});
  ops.unanswered.push_back(
      {.delta = -1, .lower = kValueMin, .upper = kValueMax, .invoke = 0, .index = 2});
  return ops;
}

// Removes all search states before the index `first` from `layer`. Also empties the layer's hash
// table, which would otherwise point to the old positions of the remaining states.
void keep_from(Layer& layer, size_t first, size_t class_count) {
  layer.states.erase(layer.states.begin(), layer.states.begin() + static_cast<ptrdiff_t>(first));
  layer.used.erase(layer.used.begin(),
                   layer.used.begin() + static_cast<ptrdiff_t>(first * class_count));
  layer.slots.assign(layer.slots.size(), 0);
}

class CheckerStates : public testing::Test {
 protected:
  static constexpr size_t kClassCount = 2;

  void SetUp() override {
    next_.clear();
    space_.add_initial_state(direct_);
    // Copy the initial state (counter = 0), and apply a +1 and a -1 to the copy. This gives the
    // tests two states with the same value, but reached in different ways.
    detour_ = direct_;
    space_.expand_any_unanswered(detour_, 0);
    keep_from(detour_, 1, kClassCount);
    space_.expand_any_unanswered(detour_, 0);
    keep_from(detour_, 2, kClassCount);
    ASSERT_EQ(detour_.states.size(), 1u);
    ASSERT_EQ(detour_.states[0].value, 0);
    ASSERT_EQ(detour_.states[0].used_unanswered_count, 2u);
  }

  CounterOps ops_ = ops_with_a_detour();
  CheckOptions options_;
  Budget budget_{options_};
  StateSpace space_{ops_, budget_};
  // The state in which the checker's search starts: the counter is 0, and no increment has been
  // applied.
  Layer direct_;
  // The state of the checker's search after it has applied a +1 and a -1, so that the counter is
  // back at 0.
  Layer detour_;
  Layer next_;
};

TEST_F(CheckerStates, AStateThatUsedMoreUnansweredIncrementsIsDropped) {
  space_.expand_completed(direct_, 0, next_);
  space_.expand_completed(detour_, 0, next_);
  ASSERT_EQ(next_.states.size(), 1u);
  EXPECT_EQ(next_.states[0].used_unanswered_count, 0u);
}

TEST_F(CheckerStates, AStateThatUsedFewerUnansweredIncrementsIsKept) {
  space_.expand_completed(detour_, 0, next_);
  space_.expand_completed(direct_, 0, next_);
  ASSERT_EQ(next_.states.size(), 2u);
  EXPECT_EQ(next_.states[0].used_unanswered_count, 2u);
  EXPECT_EQ(next_.states[1].used_unanswered_count, 0u);
}

TEST_F(CheckerStates, VariantsBeyondTheLimitAreDropped) {
  space_.set_variant_count_max(1);
  space_.expand_completed(detour_, 0, next_);
  space_.expand_completed(direct_, 0, next_);
  EXPECT_EQ(next_.states.size(), 1u);
}

// Returns a history in which three clients add 1 and get no answer. Another client finds the
// counter at 3, so all three must have succeeded. The third +1 starts at time `last_invoke`.
CounterOps ops_needing_three_increments(int64_t last_invoke) {
  CounterOps ops;
  // Add a successful increment that takes the counter from 3 to 5. It starts at time 0, and returns
  // at time 10.
  ops.completed.push_back({.pre = 3, .post = 5, .invoke = 0, .ret = 10, .index = 0});
  // The counter starts at 0, so all three unanswered +1 increments are needed to reach 3.
  for (uint32_t i = 1; i <= 3; ++i) {
    ops.unanswered.push_back({.delta = 1,
                              .lower = kValueMin,
                              .upper = kValueMax,
                              .invoke = i == 3 ? last_invoke : 0,
                              .index = i});
  }
  return ops;
}

// A search that has only its first state, in `start`.
struct FirstStep {
  explicit FirstStep(const CounterOps& ops) : space(ops, budget) { space.add_initial_state(start); }

  const CheckOptions options{};
  Budget budget{options};
  StateSpace space;
  Layer start;
  Layer next;
};

// Tests whether three +1 increments can take the counter from 0 to 3 by time 10, if the third
// starts at time `last_invoke`. Returns the number of solutions that the checker finds: 1 or 0.
size_t count_solutions(int64_t last_invoke) {
  FirstStep step(ops_needing_three_increments(last_invoke));
  auto& [options, budget, space, start, next] = step;
  // First, pass `false`, which lets the search use only one of the increments. It finds nothing,
  // because a single +1 cannot take the counter from 0 to 3.
  space.expand_needed_unanswered(start, 0, false, next);
  EXPECT_TRUE(next.states.empty());
  // With `true`, the search may combine all three.
  space.expand_needed_unanswered(start, 0, true, next);
  for (const State& state : next.states) {
    EXPECT_EQ(state.value, 5);
    EXPECT_EQ(state.used_unanswered_count, 3u);
  }
  return next.states.size();
}

TEST(CheckerDirectedSteps, EqualUnansweredIncrementsAreAppliedInOneStep) {
  EXPECT_EQ(count_solutions(0), 1u);
  // A client saw the counter's new value at time 10. An increment that was sent at time 10 can have
  // caused this value, but one that was sent at time 11 cannot.
  EXPECT_EQ(count_solutions(10), 1u);
  EXPECT_EQ(count_solutions(11), 0u);
}

TEST(CheckerDirectedSteps, IncrementsFromOneValueToDifferentValuesAreAllTried) {
  CounterOps ops;
  ops.completed.push_back({.pre = 3, .post = 4, .invoke = 0, .ret = 10, .index = 0});
  ops.completed.push_back({.pre = 3, .post = 5, .invoke = 0, .ret = 20, .index = 1});
  ops.unanswered.push_back(
      {.delta = 3, .lower = kValueMin, .upper = kValueMax, .invoke = 0, .index = 2});
  FirstStep step(ops);
  auto& [options, budget, space, start, next] = step;
  space.expand_needed_unanswered(start, 0, false, next);
  ASSERT_EQ(next.states.size(), 2u);
  EXPECT_EQ(next.states[0].value, 4);
  EXPECT_EQ(next.states[1].value, 5);
}

}  // namespace
}  // namespace tally::sim::checker
