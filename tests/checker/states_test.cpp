// The checker searches for an order of the operations that explains all answers. These tests check
// that the search skips useless steps, such as applying a +1 and a -1 that cancel each other out.
// Useless steps would not change the checker's result, but would slow it down.
#include "sim/checker/states.h"

#include <gtest/gtest.h>

namespace tally::sim::checker {
namespace {

// Returns a history of three increments:
// - +5, which is known to have taken the counter from 0 to 5,
// - +1 and -1, which may or may not have been executed.
//
// Applying both +1 and -1 is a useless detour for the checker, because they cancel each other out.
CounterOps ops_with_a_detour() {
  CounterOps ops;
  ops.completed.push_back({.pre = 0, .post = 5, .invoke = 0, .ret = 10, .index = 0});
  ops.ambiguous.push_back(
      {.delta = 1, .lower = kValueMin, .upper = kValueMax, .invoke = 0, .index = 1});
  ops.ambiguous.push_back(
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
    space_.make_start(direct_);
    // The history has two increments, +1 and -1, that may or may not have been executed. Prepare
    // two states of the checker's search: direct_ assumes that neither was executed, and detour_
    // assumes that both were. The counter is 0 in both states.
    detour_ = direct_;
    space_.expand_closure(detour_, 0);
    keep_from(detour_, 1, kClassCount);
    space_.expand_closure(detour_, 0);
    keep_from(detour_, 2, kClassCount);
    ASSERT_EQ(detour_.states.size(), 1u);
    ASSERT_EQ(detour_.states[0].value, 0);
    ASSERT_EQ(detour_.states[0].spent_count, 2u);
  }

  CounterOps ops_ = ops_with_a_detour();
  CheckOptions options_;
  Budget budget_{options_};
  StateSpace space_{ops_, budget_};
  Layer direct_;
  Layer detour_;
  Layer next_;
};

TEST_F(CheckerStates, WhatSpentMoreIsDropped) {
  space_.expand_completed(direct_, 0, next_);
  space_.expand_completed(detour_, 0, next_);
  ASSERT_EQ(next_.states.size(), 1u);
  EXPECT_EQ(next_.states[0].spent_count, 0u);
}

TEST_F(CheckerStates, WhatSpentLessIsKept) {
  space_.expand_completed(detour_, 0, next_);
  space_.expand_completed(direct_, 0, next_);
  ASSERT_EQ(next_.states.size(), 2u);
  EXPECT_EQ(next_.states[0].spent_count, 2u);
  EXPECT_EQ(next_.states[1].spent_count, 0u);
}

TEST_F(CheckerStates, VariantsBeyondTheLimitAreDropped) {
  space_.set_variant_count_max(1);
  space_.expand_completed(detour_, 0, next_);
  space_.expand_completed(direct_, 0, next_);
  EXPECT_EQ(next_.states.size(), 1u);
}

// Returns four increments of a counter that starts at 0:
// - Three unanswered increments by 1. The third is invoked at the time `last_invoke`.
// - One answered increment, which took the counter from 3 to 5. It is possible only if the other
//   three took effect before it.
CounterOps ops_behind_three(int64_t last_invoke) {
  CounterOps ops;
  ops.completed.push_back({.pre = 3, .post = 5, .invoke = 0, .ret = 10, .index = 0});
  for (uint32_t i = 1; i <= 3; ++i) {
    ops.ambiguous.push_back({.delta = 1,
                             .lower = kValueMin,
                             .upper = kValueMax,
                             .invoke = i == 3 ? last_invoke : 0,
                             .index = i});
  }
  return ops;
}

// Returns 1 if the checker finds a valid order for the following history, and 0 if not:
// - An increment takes the counter from 3 to 5, and returns at time 10.
// - Three increments by 1 get no answer. They must first take the counter from 0 to 3. Two of them
//   are invoked at time 0, and the third at `last_invoke`.
size_t several_lead_up(int64_t last_invoke) {
  const CounterOps ops = ops_behind_three(last_invoke);
  const CheckOptions options;
  Budget budget(options);
  StateSpace space(ops, budget);
  Layer start;
  Layer next;
  next.clear();
  space.make_start(start);
  space.expand_directed(start, 0, false, next);
  // The call above searches for increments that take the counter from 0 to 3. It finds none,
  // because `false` forbids combining several increments, and a single +1 is not enough.
  EXPECT_TRUE(next.states.empty());
  space.expand_directed(start, 0, true, next);
  for (const State& state : next.states) {
    EXPECT_EQ(state.value, 5);
    EXPECT_EQ(state.spent_count, 3u);
  }
  return next.states.size();
}

TEST(CheckerDirectedSteps, EqualOnesAreUsedTogether) {
  EXPECT_EQ(several_lead_up(0), 1u);
  // An operation saw the counter at 3 and returned at time 10. So all three +1 increments must have
  // begun by then. If the third begins at time 10, the checker finds one valid order. If it begins
  // at time 11, the checker finds none.
  EXPECT_EQ(several_lead_up(10), 1u);
  EXPECT_EQ(several_lead_up(11), 0u);
}

}  // namespace
}  // namespace tally::sim::checker
