// Tests the simulator with random faults, parameters and client operations. No run may end in a
// violation, and repeating a run must give the same result.
//
// The library rapidcheck generates the runs, through the interface that users have. If one fails,
// rapidcheck reduces it to a smaller one, and the test saves this run as a capsule. To set the seed
// or the number of runs, use the environment variable RC_PARAMS.
#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <set>

#include "sim/api/testing_rapidcheck.h"
#include "sim/replay/scenario.h"

namespace tally::sim {
namespace {

rc::Gen<Scenario> any_scenario() { return plans(Simulation()); }

RC_GTEST_PROP(RandomPlan, NeverViolatesAnOracleAndRunsTheSameTwice, ()) {
  const Scenario scenario = *any_scenario();
  const SimulationResult result = Simulation().run_scenario(scenario);
  assert_no_violation(result);
  RC_ASSERT(Simulation().run_scenario(scenario).digest == result.digest);
}

RC_GTEST_PROP(RandomPlan, ReadsBackFromItsText, ()) {
  const Scenario scenario = *any_scenario();
  Scenario read;
  RC_ASSERT(parse_scenario(scenario_text(scenario), "text", read) == "");
  RC_ASSERT(read.SerializeAsString() == scenario.SerializeAsString());
}

TEST(RandomPlan, IsShownAsTheTextOfAScenario) {
  Scenario scenario;
  scenario.add_fault()->set_kind(RING);
  EXPECT_EQ(rc::toString(scenario), "\nfault { kind: RING }\n");
}

// Checks that the random scenarios use every field that can describe a fault or a run's parameters.
// A field that is never used would go untested.
TEST(RandomPlan, TheGeneratorCoversTheFaultAndParameterFields) {
  std::set<std::string> used_fields;
  const auto add = [&used_fields](const google::protobuf::Message& message) {
    std::vector<const google::protobuf::FieldDescriptor*> fields;
    message.GetReflection()->ListFields(message, &fields);
    for (const auto* field : fields) used_fields.insert(field->full_name());
  };
  const rc::Gen<Scenario> gen = any_scenario();
  for (uint64_t seed = 1; seed <= 200; ++seed) {
    const Scenario scenario = gen(rc::Random(seed), 50).value();
    add(scenario.params());
    for (const Fault& fault : scenario.fault()) {
      add(fault);
      add(fault.trigger());
      for (const Target& target : fault.target()) add(target);
    }
  }
  for (const auto* message :
       {Fault::descriptor(), Trigger::descriptor(), Target::descriptor(), Params::descriptor()}) {
    for (int i = 0; i < message->field_count(); ++i) {
      const std::string name = message->field(i)->full_name();
      // Skip the fields that the random scenarios leave unset on purpose:
      // - `id` is assigned automatically.
      // - `event_count_max` could stop a healthy run early, which would look like a hang.
      // - `faults` would add random faults to the listed ones.
      // - `groups` does not work with all kinds of faults, and is tested in server_level_test.cpp.
      // - `level`, `server`, `group` and `silence` are for whole servers, and these plans are for
      // nodes.
      // - `permanent` could leave a disk too full for any progress.
      // - `action`, `alone`, `first_start`, `boot_seed`, `by_us`, `call`, `loses`, `one_connection`
      // and `reads` are for cluster files.
      // - `service_ms` is for the random load of Tally's own clients.
      if (name == "tally.sim.Params.boot_seed" || name == "tally.sim.Params.service_ms") continue;
      if (name == "tally.sim.Fault.loses" || name == "tally.sim.Fault.reads" ||
          name == "tally.sim.Fault.one_connection" || name == "tally.sim.Fault.alone")
        continue;
      if (name == "tally.sim.Fault.by_us" || name == "tally.sim.Fault.call") continue;
      if (name == "tally.sim.Fault.action" || name == "tally.sim.Trigger.first_start") continue;
      if (name == "tally.sim.Fault.permanent" || name == "tally.sim.Params.level" ||
          name == "tally.sim.Params.server" || name == "tally.sim.Fault.id" ||
          name == "tally.sim.Params.event_count_max" || name == "tally.sim.Params.faults" ||
          name == "tally.sim.Params.groups" || name == "tally.sim.Fault.group" ||
          name == "tally.sim.Fault.silence") {
        continue;
      }
      EXPECT_EQ(used_fields.count(name), 1u) << name << " is in no plan";
    }
  }
}

}  // namespace
}  // namespace tally::sim
