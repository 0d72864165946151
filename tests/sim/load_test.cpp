// Tests how many operations and events the random runs of nodes may have.

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "sim/default_subject.h"
#include "sim/replay/scenario.h"

namespace tally::sim {
namespace {

Params::Workload load_of(uint64_t seed, const std::vector<std::string>& sets, int64_t& planned) {
  RunSpec spec;
  EXPECT_EQ(make_run_spec(swarm_scenario(), seed, sets, spec), "");
  const Params::Workload& load = spec.params.workload();
  planned =
      2000 * spec.params.duration_ms() * load.clients() * load.pipeline() / load.think_us_max();
  return load;
}

TEST(Load, MostRunsAreLightButSomeKeepTheirLoadAndTheirBursts) {
  int light_count = 0;
  int heavy_count = 0;
  int burst_count = 0;
  for (uint64_t seed = 1; seed <= 1000; ++seed) {
    int64_t planned = 0;
    const bool has_bursts = load_of(seed, {"level=node"}, planned).burst_ms() > 0;
    ++(has_bursts ? burst_count : planned <= 200 ? light_count : heavy_count);
  }
  EXPECT_GT(light_count, 800);
  EXPECT_GT(heavy_count, 50);
  EXPECT_GT(burst_count, 10);
}

// With slow disks and a lasting fault, a run takes hours, in which only its heartbeats are many.
TEST(Load, TheLimitOnEventsGrowsWithTheWholeDuration) {
  int long_count = 0;
  for (uint64_t seed = 1; seed <= 2000; ++seed) {
    RunSpec spec;
    ASSERT_EQ(make_run_spec(swarm_scenario(), seed, {}, spec), "");
    EXPECT_GE(spec.params.event_count_max(), 5 * spec.params.duration_ms()) << seed;
    long_count += spec.params.duration_ms() > 1'000'000 ? 1 : 0;
  }
  EXPECT_GT(long_count, 0);
}

TEST(Load, AGivenThinkTimeStays) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    int64_t planned = 0;
    EXPECT_EQ(load_of(seed, {"level=node", "workload.think_us_max=7"}, planned).think_us_max(), 7);
  }
}

}  // namespace
}  // namespace tally::sim
