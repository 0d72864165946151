// Simulates the lock service from googletest and rapidcheck.
#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>
#include <tally/testing_gtest.h>
#include <tally/testing_rapidcheck.h>

#include "locks_workload.h"

namespace {

tally::Simulation locks() { return {Locks(), locks_workload()}; }

TEST(Locks, SurviveRandomRuns) { EXPECT_TRUE(passes(locks().run_seeds(1, 20))); }

TEST(Locks, SurviveRandomRunsOfFiveNodes) {
  EXPECT_TRUE(passes(locks().set("nodes=5").run_seeds(1, 5)));
}

RC_GTEST_PROP(Locks, SurviveAnyPlan, ()) {
  assert_no_violation(locks().run_scenario(*plans(locks())));
}

}  // namespace
