// Tests simulated runs in which each node hosts several groups.
#include <gtest/gtest.h>

#include "sim/replay/scenario.h"
#include "sim/world/world.h"

namespace tally::sim {
namespace {

TEST(SimulatedGroups, SurviveRandomFaultsAndAreDeterministic) {
  uint64_t answered = 0;
  for (uint64_t seed = 1; seed <= 15; ++seed) {
    RunSpec spec;
    ASSERT_EQ(make_run_spec(swarm_scenario(), seed, {"groups=3"}, spec), "");
    const RunResult result = run(spec);
    EXPECT_FALSE(result.violation) << "seed " << seed << ": " << result.violation->message;
    answered += result.ops.ok;
    if (seed > 2) continue;
    spec.explain = true;
    EXPECT_EQ(run(spec).digest, result.digest) << "seed " << seed;
  }
  EXPECT_GT(answered, 1000u);
}

TEST(SimulatedGroups, CannotBeCombinedWithTheRecordsWorkload) {
  RunSpec spec;
  EXPECT_NE(make_run_spec(swarm_scenario(), 1, {"groups=2", "workload.records=true"}, spec), "");
}

}  // namespace
}  // namespace tally::sim
