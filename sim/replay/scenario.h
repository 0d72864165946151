// A scenario is a text file that describes a run (see sim/plan/scenario.proto). These functions
// parse a scenario, prepare a run from it, and check whether the run ended as expected.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/plan/plan.h"
#include "sim/plan/scenario.pb.h"
#include "sim/plan/text_format.h"
#include "sim/world/world.h"

namespace tally::sim {

// Identifies the part of a scenario that contains an error.
struct ScenarioPart {
  // The name of the Scenario field that contains the error, such as "fault". Empty if the error is
  // outside the scenario, for example in a --set option.
  std::string field;
  // If the error is in a list, this is the index of the wrong element, counted from 0. For example,
  // `field` "fault" with `index` 2 means the third fault. -1 if the error is not in a list.
  int index = -1;
  // Where the error is within `field`, such as "trigger.at_ms" for a fault with a wrong start time.
  std::string path;
};

// Parses the text of a scenario. `name` is the file name for error messages. If `locations` is not
// null, it receives the positions of all fields in the text. Returns an empty string on success,
// and otherwise the first error as "name:line:column: reason".
std::string parse_scenario(std::string_view text, std::string_view name, Scenario& scenario,
                           FieldLocations* locations = nullptr);

// Fills `spec` with everything needed to run `scenario` with `seed`. Returns the first error, or an
// empty string on success.
// - `assignments`: the user's --set options, such as "nodes=5". They override the values in the
//   scenario.
// - `culprit`: if not null, receives the location of the error within the scenario.
std::string make_run_spec(const Subject& subject, const Scenario& scenario, uint64_t seed,
                          const std::vector<std::string>& assignments, RunSpec& spec,
                          ScenarioPart* culprit = nullptr);

// Returns the "file:line:column: " prefix for an error message about `part`, a field of a scenario.
// If the file omits that field, the prefix points to the enclosing block. It is empty if no
// position is known.
std::string location_prefix(const ScenarioPart& part, const FieldLocations& locations);

// Returns the paths in `given` that have no effect in a run with `params`. make_run_spec() refuses
// them in `assignments`, but not in a scenario, which an earlier release may have written.
std::vector<std::string> ignored_parameters(const Subject& subject, const Params& given,
                                            const Params& params);

// Decides whether the run passes, by comparing `result` with the scenario's expectations. An unmet
// expectation turns a pass into a failure, and an expected failure counts as a pass.
void apply_expectations(const Scenario& scenario, RunResult& result);

// Returns a scenario that reproduces the run `spec` exactly. It lists the seed, all parameters and
// all faults explicitly.
Scenario explicit_scenario(const RunSpec& spec);
// Converts the scenario to text that parse_scenario() can read.
std::string scenario_text(const Scenario& scenario);

}  // namespace tally::sim
