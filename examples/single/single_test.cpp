// Simulates the single server from googletest and rapidcheck. With ANSWER_EARLY, the tests fail.
#include "single.h"

#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>
#include <tally/testing_gtest.h>
#include <tally/testing_rapidcheck.h>

#include <memory>

namespace {

tally::Simulation single() {
  return tally::Simulation([] { return std::make_unique<Single>(); });
}

TEST(Single, SurvivesRandomRuns) { EXPECT_TRUE(passes(single().run_seeds(1, 200))); }

RC_GTEST_PROP(Single, SurvivesAnyPlan, ()) {
  assert_no_violation(single().run_scenario(*plans(single())));
}

}  // namespace
