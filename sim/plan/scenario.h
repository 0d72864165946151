// A scenario is a text file that describes a run, in the format of sim/plan/scenario.proto. The
// functions in this file:
// - parse a scenario,
// - combine it with a seed and --set options into the complete description of a run, and
// - check whether the run ended as the scenario expects.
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
  // A field of Scenario, such as "fault". Empty if the error is not in the scenario itself, but for
  // example in a --set option.
  std::string field;
  // Which occurrence of `field` is wrong, counted from 0. For example, `index` is 2 for the third
  // fault. It is -1 for a field that can occur only once.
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

// Creates the complete description of a run from a scenario and a seed. The description contains
// everything that the simulator needs, such as the parameters and the faults. `assignments`
// contains the user's --set options, such as "nodes=5", which override parameters of the scenario.
// If the user has given only a seed and no scenario file, pass swarm_scenario() as the scenario.
//
// Returns an empty string on success, and otherwise the first error. If `culprit` is not null, it
// receives the part of the scenario that contains the error.
std::string make_run_spec(const Scenario& scenario, uint64_t seed,
                          const std::vector<std::string>& assignments, RunSpec& spec,
                          ScenarioPart* culprit = nullptr);

// Returns where `part` is in the scenario's text, as "name:line:column: ". For a field that is
// missing from the text, the result points to the block that should contain it. Returns an empty
// string if no position is known.
std::string place_of(const ScenarioPart& part, const TextPlaces& places);

// Returns the scenario that is used when a run is started with only a seed: all parameters and
// faults are chosen at random. For some seeds, the run begins like one of the files in scenarios/
// (see sim/plan/stories.h).
Scenario swarm_scenario();

// Compares the result of a run with what the scenario expects, and changes the verdict accordingly:
// - If the scenario expects a violation and this violation has happened, the verdict is ok, and
//   RunResult::reason describes the violation.
// - If an expectation is not met, the run fails. RunResult::violation then names the oracle
//   "expectation", and says what was different.
void apply_expectations(const Scenario& scenario, RunResult& result);

// Returns a scenario that describes this run completely. It lists all parameters, all faults, and
// the nodes that the simulator repairs at the end, so that none of them is left to chance when the
// scenario is run.
Scenario spelled_out(const RunSpec& spec);
// Converts the scenario to text that parse_scenario() can read.
std::string scenario_text(const Scenario& scenario);

}  // namespace tally::sim
