// Tests ChildRunner, which executes simulated runs in a child process.
#include <gtest/gtest.h>

#include "lib/simulator/child_runner.h"

namespace tally::tools {
namespace {

constexpr uint64_t kSecondNs = 1'000'000'000;

sim::RunSpec random_run(uint64_t seed, const std::vector<std::string>& assignments = {}) {
  sim::RunSpec spec;
  EXPECT_EQ(sim::make_run_spec(sim::swarm_scenario(), seed, assignments, spec), "");
  return spec;
}

TEST(ChildRunner, RunsAreTheSameAsInThisProcess) {
  ChildRunner runner(60 * kSecondNs);
  for (uint64_t seed = 1; seed <= 12; ++seed) {
    sim::RunSpec spec = random_run(seed);
    if (seed % 2 == 0) spec.redraw = {sim::VirtualTime(std::chrono::milliseconds(500)), 99};
    EXPECT_EQ(runner.run(spec).digest(), sim::run(spec).digest) << "seed " << seed;
  }
}

TEST(ChildRunner, RecordsARunAndRepeatsItFromTheRecord) {
  ChildRunner runner(60 * kSecondNs);
  sim::RunSpec spec = random_run(4);
  spec.record = true;
  const sim::RunRecord record = runner.run(spec).record();
  ASSERT_GT(record.noise_size(), 0);
  ASSERT_GT(record.operation_size(), 9);
  spec.params.mutable_network()->set_loss_ppm(0);
  spec.noise.assign(record.noise().begin(), record.noise().end());
  spec.operations.assign(record.operation().begin(), record.operation().begin() + 9);
  EXPECT_EQ(runner.run(spec).digest(), sim::run(spec).digest);
}

TEST(ChildRunner, KeepsWorkingAfterARunKillsTheChildProcess) {
  ChildRunner runner(60 * kSecondNs);
  sim::RunSpec broken = random_run(1);
  broken.params.mutable_raft()->set_heartbeat_ms(0);
  EXPECT_EQ(runner.run(broken).oracle(), "check");
  EXPECT_EQ(runner.run(random_run(1)).verdict(), "ok");
}

TEST(ChildRunner, ReportsARunThatTakesTooLong) {
  ChildRunner runner(kSecondNs / 1000);
  EXPECT_EQ(runner.run(random_run(1, {"duration_ms=600000"})).clause(), "no verdict in time");
}

}  // namespace
}  // namespace tally::tools
