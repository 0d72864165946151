#include "sim/tally/plan/planned_changes.h"

#include <gtest/gtest.h>

#include "sim/default_subject.h"
#include "sim/replay/scenario.h"
#include "sim/server/server_level.h"

namespace tally::sim {
namespace {

TEST(PlannedChanges, SomeRandomRunsOfServersHaveNoOtherFault) {
  enable_server_level();
  Scenario scenario;
  ASSERT_EQ(parse_scenario("swarm: true params { level: SERVER }", "test", scenario), "");
  int count = 0;
  for (uint64_t seed = 1; seed <= 200; ++seed) {
    RunSpec spec;
    ASSERT_EQ(make_run_spec(scenario, seed, {}, spec), "");
    count += has_only_planned_changes(spec.params, spec.plan) ? 1 : 0;
  }
  EXPECT_GE(count, 10);
}

}  // namespace
}  // namespace tally::sim
