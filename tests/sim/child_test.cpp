// Tests ChildRunner, which executes simulated runs in a child process.
#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>

#include "sim/cli/runner/child_runner.h"
#include "sim/cli/runner/packing.h"
#include "sim/default_subject.h"
#include "sim/explain/explain.h"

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
    EXPECT_EQ(runner.run(spec).digest, sim::run(spec).digest) << "seed " << seed;
  }
}

TEST(ChildRunner, RecordsARunAndRepeatsItFromTheRecord) {
  ChildRunner runner(60 * kSecondNs);
  sim::RunSpec spec = random_run(4);
  spec.record = true;
  const sim::RunRecord record = runner.run(spec).record;
  ASSERT_GT(record.noise_size(), 0);
  ASSERT_GT(record.operation_size(), 9);
  spec.params.mutable_network()->set_loss_ppm(0);
  spec.noise.assign(record.noise().begin(), record.noise().end());
  spec.operations.assign(record.operation().begin(), record.operation().begin() + 9);
  EXPECT_EQ(runner.run(spec).digest, sim::run(spec).digest);
}

TEST(ChildRunner, KeepsWorkingAfterARunKillsTheChildProcess) {
  ChildRunner runner(60 * kSecondNs);
  sim::RunSpec broken = random_run(1);
  broken.params.mutable_raft()->set_heartbeat_ms(0);
  EXPECT_TRUE(runner.run(broken).violates(sim::Oracle::kCheck));
  EXPECT_TRUE(runner.run(random_run(1)).is_ok());
}

TEST(ChildRunner, ReportsARunThatTakesTooLong) {
  ChildRunner runner(kSecondNs / 1000);
  EXPECT_EQ(fingerprint(runner.run(random_run(1, {"duration_ms=600000"}))),
            "crash: no verdict in time");
}

TEST(Child, CarriesMessagesOfAnySizeBothWays) {
  Child child([](Channel& parent) {
    while (const auto message = parent.receive([] { return true; })) parent.send(*message + "!");
    return 7;
  });
  for (const size_t size : {0U, 1U, 127U, 128U, 3'000'000U}) {
    child.send(std::string(size, 'x'));
    EXPECT_EQ(child.receive(for_ns(60 * kSecondNs)), std::string(size, 'x') + "!") << size;
  }
  EXPECT_EQ(WEXITSTATUS(child.join()), 7);
}

TEST(Child, AnExceptionEndsOnlyTheChild) {
  Child child([](Channel&) -> int { throw 1; });
  EXPECT_EQ(child.receive(for_ns(60 * kSecondNs)), std::nullopt);
  EXPECT_TRUE(child.is_closed());
  EXPECT_EQ(WTERMSIG(child.join()), SIGABRT);
}

TEST(Child, IsKilledIfItTakesTooLong) {
  EXPECT_EQ(output_of_child([](Channel&) { return pause(); }, kSecondNs / 100), std::nullopt);
}

TEST(Child, SaysSoIfItCannotStart) {
  Child child([](Channel&) { return 0; }, [] { return -1; });
  EXPECT_NE(child.error(), "");
  EXPECT_EQ(child.receive([] { return true; }), std::nullopt);
}

TEST(Packing, AResultKeepsItsVerdictAndTheRequestsThatItNames) {
  sim::RunResult sent = sim::run(random_run(4));
  sent.set_violation({sim::Oracle::kReads, "a clause", std::string("a\0b", 3), 9, {0}});
  sent.remarks = {{"one", 1}, {"two", 2}};
  const sim::RunResult got = unpack_result(packed(sent));
  EXPECT_EQ(fingerprint(got), "reads: a clause");
  EXPECT_EQ(got.violation->message.text(), sent.violation->message.text());
  ASSERT_EQ(involved_requests(got).size(), 1U);
  EXPECT_EQ(involved_requests(got)[0].invoke_ns, sent.history[0].invoke_ns);
  EXPECT_EQ(involved_requests(got)[0].return_ns, sent.history[0].return_ns);
  EXPECT_EQ(std::tie(got.digest, got.marks, got.notes, got.faults_coincided, got.remarks),
            std::tie(sent.digest, sent.marks, sent.notes, sent.faults_coincided, sent.remarks));
}

}  // namespace
}  // namespace tally::tools
