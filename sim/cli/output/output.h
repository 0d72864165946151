// Formats the output of tallysim. Most functions exist in two versions: one returns text for
// people, and the other returns JSON for programs, with one object per line.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "core/cli/terminal.h"
#include "core/json.h"
#include "sim/replay/scenario.h"
#include "sim/world/world.h"

namespace tally::tools {

// Returns true if the nodes are Tally's own, which alone have a server level.
inline bool has_levels(const sim::Subject& subject) {
  return subject.parameters.contains("server.tls");
}
// The same, but also true for the subject of the Raft level.
inline bool is_tallys_own(const sim::Subject& subject) {
  return subject.parameters.contains("raft.inflight_appends");
}
// Returns true for a state machine or a system that a user has linked into the simulator.
inline bool has_users_code(const sim::Subject& subject) {
  if (!subject.source.empty()) return false;
  return !is_tallys_own(subject) || (subject.raft_level && !subject.requests.has_counters);
}

// The exit codes of tallysim. docs/reference/interfaces.md explains them.
inline constexpr int kExitOk = 0;
inline constexpr int kExitViolation = 1;
inline constexpr int kExitUsage = 2;
inline constexpr int kExitEnvironment = 3;
inline constexpr int kExitUndecided = 4;
inline constexpr int kExitUnsupported = 5;

int exit_code(sim::RunResult::Verdict verdict);
int exit_code(const sim::RunResult& result);

// The name by which this program calls itself in messages and in suggested commands. This is
// "tallysim", except in programs that users build to simulate their own state machines (see
// sim/api/simulate.h).
std::string& program_name();

// Returns the message of the violation, or else the reason.
sim::FailureText message_of(const sim::RunResult& result);
// Returns the violation as a JSON object, or null.
// The fingerprint for Violation::short_clause, or "" if it has none.
std::string short_fingerprint(const sim::Violation& violation);
Json violation_json(const sim::RunResult& result);

// Returns the first lines of a run's output: its seed, the git commit from which this program was
// built, and what is simulated.
std::string run_header_text(const sim::RunSpec& spec);
std::string parameters_text(const sim::RunSpec& spec);
std::string run_header_json(const sim::RunSpec& spec);

// Says in a line how often the simulator has declined a fault or excused a run, if it ever has.
std::string excuses_text(const sim::ExcuseCounts& excuses);
// Returns words such as ", node level", or "" if the subject has no levels.
std::string level_text(const sim::RunSpec& spec);

// Returns the last lines of a run's output: its verdict and statistics. `replay` is a command that
// repeats the run, `outcome` comes from Overview, `flags` from run_flags(), and `wall_ns` is the
// real time of the run.
std::string result_text(const sim::RunResult& result, const sim::Subject& subject,
                        const std::string& outcome, const std::string& flags, uint64_t wall_ns);
std::string result_json(const sim::RunResult& result, const std::string& replay, uint64_t wall_ns);

// Returns a shell command that repeats the run of this seed.
std::string run_command_line(uint64_t seed, const std::string& flags);
// For a run with a test: adds the further failures to its JSON, and describes them.
void add_also(const sim::RunResult& result, Json& line);
std::string also_text(const sim::RunResult& result);

// Returns the line of a cluster file that sets aside the violations with this text.
std::string known_line(const std::string& text);

// Like printable(), but keeps the ends of lines.
std::string printable_lines(std::string_view text);

// These return a line for each of RunResult::remarks, and for the first few of changed_inputs().
std::string remarks_text(const std::map<std::string, uint64_t>& remarks);
std::string remark_rows(const std::map<std::string, uint64_t>& remarks);  // for the terminal
std::string changed_inputs_text(const std::vector<std::string>& changes);
// Says what a state machine other than the counters has done, if `counts` has kMachineCommands.
std::string machine_row(const std::map<std::string, uint64_t>& counts);

// Returns the exit code of `command`, or that of a failure if stdout could not be written.
int flush_after(const std::function<int()>& command);

}  // namespace tally::tools
