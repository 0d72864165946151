// Connects testing.h to rapidcheck, which then generates plans, and shrinks one that fails:
//
//     RC_GTEST_PROP(MySystem, SurvivesAnyPlan, ()) {
//       assert_no_violation(simulation.run_scenario(*plans(simulation)));
//     }
#pragma once

#include <rapidcheck.h>

#include <cstdint>
#include <ostream>
#include <vector>

#include "sim/api/testing.h"

namespace tally {

namespace sim {
// NOLINTNEXTLINE(readability-identifier-naming): rapidcheck looks for this name
inline void showValue(const Scenario& scenario, std::ostream& out) {
  out << "\n" << to_text(scenario);
}
}  // namespace sim

// Generates scenarios of three simulated seconds, with faults that the system promises to survive.
inline rc::Gen<sim::Scenario> plans(const Simulation& simulation) {
  return rc::gen::exec([simulation] {
    // Without resize(), rapidcheck would rarely pick large numbers.
    const auto pick = [](int64_t low, int64_t end) {
      return *rc::gen::resize(rc::kNominalSize, rc::gen::inRange(low, end));
    };
    const sim::Scenario setting = simulation.pick_setting(pick);
    sim::Scenario plan = setting;
    using Part = Simulation::Part;
    for (const Part part : {Part::kFault, Part::kNoise, Part::kOperation}) {
      const auto one = rc::gen::exec([=] { return simulation.pick_part(part, setting, pick); });
      for (const sim::Scenario& more : *rc::gen::container<std::vector<sim::Scenario>>(one)) {
        plan.MergeFrom(more);
      }
    }
    return plan;
  });
}

// Fails the property if the run has broken a rule or could not start. Many small plans prove
// nothing, so rapidcheck only reports their share.
inline void assert_no_violation(const SimulationResult& result) {
  const bool is_inconclusive = result.verdict == SimulationResult::Verdict::kInconclusive;
  if (!result.ok() && !is_inconclusive) RC_FAIL(result.text);
  RC_CLASSIFY(is_inconclusive, "proves nothing");
}

}  // namespace tally
