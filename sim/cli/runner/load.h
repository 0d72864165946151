// Loads the run that the user has named on the command line of tallysim: a scenario, a seed or a
// saved failing run. Also has functions that write output files.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "sim/replay/capsule.h"
#include "sim/replay/scenario.h"

namespace tally::tools {

inline constexpr uint64_t kSeedMax = (uint64_t{1} << 53) - 1;

// Prints the message to stderr and returns the exit code for usage errors, kExitUsage.
int usage_error(const std::string& message);

// Parses a seed in decimal notation. Returns false if `text` is not a number from 0 to kSeedMax.
bool parse_seed(std::string_view text, uint64_t& seed);

// What a program can simulate, and what its user has asked for.
struct SubjectChoice {
  sim::Subject built_in;
  sim::OpenCluster open_cluster = nullptr;
  sim::ClusterSource source = {};           // from --cluster, or the command after --
  std::vector<std::string> variables = {};  // the values of --env
  std::string date = {};                    // of --date

  // Returns these as they end a command line.
  std::vector<std::string> words() const;
};

// Returns the flags --cluster, --scenario and --set that a command needs to repeat a run. For
// example: " --set nodes=5". The text begins with a space, or is empty if no flags are needed.
// It may end with `-- COMMAND`, so nothing can follow it.
std::string run_flags(const SubjectChoice& choice, const std::string& scenario,
                      const std::vector<std::string>& assignments);

// The name of the scenario that has the subject's calm parameters, and nothing else.
inline constexpr std::string_view kNoFaults = "no-faults";

// A run that was loaded from a file. The file contains either a scenario, or a failed run that the
// simulator has saved (a sim::Capsule).
struct LoadedRun {
  sim::Subject subject;
  sim::Scenario scenario;
  sim::FieldLocations locations;        // the position in the file of each part of the scenario
  std::optional<sim::Capsule> capsule;  // set only if the file is a capsule
  bool is_built_in = false;             // it is one of Tally's scenarios
  bool blames_computer = false;         // load() has failed, and the user's input is not at fault
};

// Loads a scenario or a saved failing run. `name_or_file` is one of:
// - the path of a file that holds a scenario or a saved run,
// - the name of a scenario in the directory scenarios/,
// - empty, for the default scenario, in which all parameters and faults are random.
//
// Returns an empty string on success, and otherwise an error message.
// The subject is that of --cluster, or else of the cluster file that the scenario names, or else
// the built-in one.
std::string load(const SubjectChoice& choice, const std::string& name_or_file, LoadedRun& loaded);
// The same for a given subject.
std::string load_for(const sim::Subject& subject, const std::string& name_or_file,
                     LoadedRun& loaded);
// Only reads the file, for callers that run nothing.
std::string read_run(const std::string& name_or_file, LoadedRun& loaded);
// Prints an error of load() or spec_of(), and returns the exit code.
int load_error(const LoadedRun& loaded, const std::string& error);

// Returns how the scenario file `path` should name the subject's cluster file or folder: by a
// relative path if it lies in the same folder or below, so that both can move together.
sim::ClusterSource source_in(const std::string& path, const sim::Subject& subject);

// Fills in `spec` from the scenario, the seed and the --set options (`assignments`). Returns an
// error message, or an empty string on success.
std::string spec_of(const LoadedRun& loaded, uint64_t seed,
                    const std::vector<std::string>& assignments, sim::RunSpec& spec);

// Returns the names of the scenarios in the directory scenarios/, and of those that were compiled
// into this program.
// A cluster file also has the scenarios in its own folder.
std::set<std::string> scenario_names(const sim::Subject& subject);

// Tests whether a file can be written, without leaving a new file behind. If not, prints the reason
// to stderr and returns false.
bool may_write_file(const std::string& path);
// Writes `text` to a file. If this fails, prints the reason to stderr and returns false.
bool write_text_file(const std::string& path, std::string_view text);

}  // namespace tally::tools
