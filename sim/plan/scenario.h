// A scenario is a text file that describes a run (see sim/plan/scenario.proto). These functions
// parse a scenario, prepare a run from it, and check whether the run ended as expected.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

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
  // The exact place of the error within `field`. For example, if a fault has a wrong start time,
  // `field` is "fault" and `path` is "trigger.at_ms". See TextPlaces::of().
  std::string path;
};

// Parses the text of a scenario. `name` is the file name for error messages. If `places` is not
// null, it receives the positions of all fields in the text. Returns an empty string on success,
// and otherwise the first error as "name:line:column: reason".
std::string parse_scenario(std::string_view text, std::string_view name, Scenario& scenario,
                           TextPlaces* places = nullptr);

// Fills `spec` with everything needed for one run of `scenario` with `seed`. Returns the first
// error, or an empty string on success.
// - `assignments` are the --set options, such as "nodes=5", which override the scenario.
// - `culprit`, if not null, receives the part of the scenario that contains the error.
std::string make_run_spec(const Scenario& scenario, uint64_t seed,
                          const std::vector<std::string>& assignments, RunSpec& spec,
                          ScenarioPart* culprit = nullptr);

// Returns where `part` is in the scenario's text, as "name:line:column: ". For a field that is
// missing from the text, the result points to the block that should contain it. Returns an empty
// string if no position is known.
std::string place_of(const ScenarioPart& part, const TextPlaces& places);

// Returns the default scenario for make_run_spec(), which is used if the user names no scenario
// file. With this scenario, most runs are fully random. The remaining runs are slightly changed
// copies of the files in scenarios/ (see sim/plan/variations.h).
Scenario swarm_scenario();
// Returns the scenario for the option `--scenario like:all`, which means "runs that are like any of
// the scenario files". Each such run takes a random file from scenarios/, and makes small random
// changes to its times, parameters and faults.
Scenario all_variations();

// Checks whether the run did what the scenario expects, and updates the verdict in `result`. If an
// expectation is not met, the run fails, and the failed check is reported as "expectation". If the
// scenario expects a rule to be broken and this happens, the run passes.
void apply_expectations(const Scenario& scenario, RunResult& result);

// Returns a scenario that repeats the run described by `spec`. The scenario lists the seed, all
// parameters, all faults, and the nodes to restart and reconnect at the end. Everything else, such
// as message delays, is computed from the seed.
Scenario spelled_out(const RunSpec& spec);
// Converts the scenario to text that parse_scenario() can read.
std::string scenario_text(const Scenario& scenario);

}  // namespace tally::sim
