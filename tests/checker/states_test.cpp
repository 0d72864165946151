// Tests how the checker's search avoids unnecessary states. Unnecessary states do not change any
// verdict, but they make the search slower.
#include "sim/checker/states.h"

#include <gtest/gtest.h>

namespace tally::sim::checker {
namespace {

// Returns three increments:
// - an answered one, which took the counter from 0 to 5,
// - +1 and -1, both with an unknown outcome.
//
// The search gains nothing by applying both +1 and -1, because they cancel each other out.
CounterOps ops_with_a_detour() {
  CounterOps ops;
  ops.completed.push_back({.pre = 0, .post = 5, .invoke = 0, .ret = 10, .index = 0});
  ops.ambiguous.push_back(
      {.delta = 1, .lower = kValueMin, .upper = kValueMax, .invoke = 0, .index = 1});
  ops.ambiguous.push_back(
      {.delta = -1, .lower = kValueMin, .upper = kValueMax, .invoke = 0, .index = 2});
  return ops;
}

// Removes the first `first` search states from `layer`. This moves the remaining states, so the
// hash table that points to them is emptied, too.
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
    // Build the search state in which the unanswered increments +1 and -1 have both been applied,
    // so that the counter is back at 0.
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
// - an answered one, which took the counter from 3 to 5,
// - three unanswered increments by 1, which are all needed to get the counter to 3.
//
// The last increment by 1 is invoked at the time `last_invoke`.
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

// Runs one step of the checker's search on the increments from ops_behind_three(). Returns 1 if the
// search finds a valid order for them, and 0 if it does not.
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
  // Three increments by 1 are needed to get the counter from 0 to 3. The call above was allowed to
  // apply only one (`several` is false), so it finds nothing.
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
  // The increment from 3 to 5 returns at time 10. The three increments by 1 must come before it, so
  // the last of them may be invoked at time 10, but no later.
  EXPECT_EQ(several_lead_up(10), 1u);
  EXPECT_EQ(several_lead_up(11), 0u);
}

}  // namespace
}  // namespace tally::sim::checker
