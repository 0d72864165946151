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

// Fills `spec` with everything that the simulator needs for one run of `scenario` with `seed`, such
// as the parameters and the faults. For a random run without a scenario file, pass the result of
// swarm_scenario(), which leaves all choices to the seed.
//
// `assignments` contains the user's --set options, such as "nodes=5". They override parameters of
// the scenario.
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

// Returns the scenario for a run that is started with only a seed: all parameters and faults are
// chosen at random.
//
// For some seeds, make_run_spec() does not use this scenario, but takes a file from scenarios/ and
// changes that file's scenario a little (see sim/plan/variations.h).
Scenario swarm_scenario();
// Returns the scenario for the option `--scenario like:all`, which means "runs that are like any of
// the scenario files". Each such run takes a random file from scenarios/, and makes small random
// changes to its times, parameters and faults.
Scenario all_variations();

// Compares the result of a run with what the scenario expects, and changes the verdict accordingly:
// - If the scenario expects a certain check to fail, and that check has failed, the verdict becomes
//   ok. RunResult::reason then describes the expected failure.
// - If an expectation is not met, the run fails. RunResult::violation then says what was different,
//   and its field `oracle` contains the text "expectation".
void apply_expectations(const Scenario& scenario, RunResult& result);

// Returns a scenario that repeats this run. It lists all parameters and all faults. It also lists
// the nodes that the simulator restarts and reconnects after the faults, to test their recovery.
// Other choices, such as the delays of messages, still come from the seed, which the scenario
// includes.
Scenario spelled_out(const RunSpec& spec);
// Converts the scenario to text that parse_scenario() can read.
std::string scenario_text(const Scenario& scenario);

}  // namespace tally::sim
