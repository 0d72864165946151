// Tests that runs of real programs can share their beginnings.
#include "sim/world/stages.h"

#include <gtest/gtest.h>

#include <functional>
#include <set>
#include <vector>

#include "sim/cli/runner/child_runner.h"
#include "sim/cli/sweep/seed_queue.h"
#include "sim/replay/scenario.h"
#include "tests/support/surroundings.h"

#if defined(__linux__) && defined(__x86_64__)
#include "sim/programs/open_cluster.h"

namespace tally::sim {
namespace {

constexpr std::string_view kStagedScenario = R"(
  params { boot_seed: 5 duration_ms: 4000 workload { clients: 2 } }
  fault { kind: PAUSE trigger { at_ms: 700 } duration_ms: 900 target { node: 1 } }
  fault { kind: CRASH trigger { at_ms: 2500 } duration_ms: 100 target { node: 1 } }
  fault { kind: KILL trigger { from_ms: 2500 when { note { name: "recovered" } } } duration_ms: 5
          target { node: 1 } }
  operation { client: 0 at_us: 100000 request: "put k0 a" }
  operation { client: 1 at_us: 800000 request: "append k0 b" }
  operation { client: 1 at_us: 1000000 request: "append k0 c" }
  operation { client: 0 at_us: 2400000 request: "append k0 d" }
  operation { client: 0 at_us: 3500000 request: "get k0" get: true })";

RunSpec staged_spec() {
  Subject subject;
  const std::string path = source_path("examples/servers/redis/cluster.txtpb");
  if (const auto error = open_cluster({path}, subject)) ADD_FAILURE() << error->text;
  subject.source.file = path;
  Scenario scenario;
  EXPECT_EQ(parse_scenario(kStagedScenario, "staged", scenario), "");
  RunSpec spec;
  EXPECT_EQ(make_run_spec(subject, scenario, 1, {}, spec), "");
  return spec;
}

TEST(Stages, ARunThatGoesOnFromAnotherIsTheRunAlone) {
  if (skips_without("redis-server")) return;
  struct Variation {
    std::optional<uint64_t> stage;
    std::function<void(RunSpec&)> change;
  };
  // The stages rise and fall, so that a paused run both goes on and is replaced.
  const Variation variations[] = {
      {0, [](RunSpec& spec) { spec.seed = 2; }},
      {1, [](RunSpec& spec) { spec.plan.erase(spec.plan.begin()); }},
      {2, [](RunSpec& spec) { spec.operations.erase(spec.operations.begin() + 2); }},
      {4, [](RunSpec& spec) { spec.operations[3].set_at_us(2'450'000); }},
      {5, [](RunSpec& spec) { spec.plan.pop_back(); }},
      {5, [](RunSpec& spec) { spec.params.set_duration_ms(3000); }},
      {7, [](RunSpec& spec) { spec.operations.pop_back(); }},
      {7, [](RunSpec& spec) { spec.operations.emplace_back(spec.operations[4]).set_client(1); }},
      {1, [](RunSpec& spec) { spec.plan[0].set_duration_ms(100); }},
      {0, [](RunSpec& spec) { spec.operations.clear(); }},
      {std::nullopt, [](RunSpec& spec) { spec.params.mutable_disk()->set_harsh(true); }},
      {std::nullopt, [](RunSpec& spec) { spec.plan[0].mutable_trigger()->set_first_start(true); }}};
  const RunSpec base = staged_spec();
  tools::ChildRunner shared(tools::kNoWallLimitNs);
  tools::ChildRunner alone(tools::kNoWallLimitNs);
  std::set<uint64_t> digests;
  for (const auto& [stage, change] : variations) {
    RunSpec spec = base;
    change(spec);
    EXPECT_EQ(last_common_stage(base, spec), stage) << digests.size();
    shared.begin(spec, stage.value_or(0));
    const RunResult report = shared.finish(spec);
    EXPECT_EQ(report.sharing_problem, "");
    EXPECT_EQ(report.digest, alone.run(spec).digest) << digests.size();
    EXPECT_TRUE(digests.insert(report.digest).second) << report.reason;
  }
}

TEST(Stages, WorkersKeepToTheirBootsAndThenHelpEachOther) {
  tools::SeedQueue seeds(2, 9, 4);
  std::vector<uint64_t> taken;
  for (const unsigned worker : {0U, 1U, 0U, 1U, 0U, 0U, 0U, 1U, 0U, 1U}) {
    taken.push_back(seeds.take(worker).value_or(0));
  }
  EXPECT_EQ(taken, (std::vector<uint64_t>{2, 4, 3, 5, 8, 9, 6, 7, 0, 0}));
}

}  // namespace
}  // namespace tally::sim
#endif
