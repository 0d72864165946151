// A Subject says what is simulated: Tally's nodes, a system of one's own, or unchanged programs.
// Plans, the world, shrinking and the command line know nothing else about it.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/note.h"
#include "core/types.h"
#include "sim/plan/scenario.pb.h"

namespace tally::sim {

class Cluster;
class Planner;
class Shrinker;
class Story;
class Workload;
struct DebuggedRun;
struct DebuggerExit;
struct Outline;
struct RunEnv;
struct RunResult;
struct TestRun;

// What a run tells about itself. It must not change what happens in the run.
enum class Tracing : uint8_t {
  kNone,
  kSteps,
  kCalls,  // the steps, and the system calls of programs
};

// What the clients ask, and how the answers are judged.
struct Requests {
  std::function<std::unique_ptr<Workload>(uint64_t seed, const Params&)> make_workload = {};
  // True if the operations are those of counters, unless workload.map or workload.records is set.
  bool has_counters = false;
  // Returns what is wrong with ClientOperation.request in a scenario, or "". May be null.
  std::function<std::string(const std::string& request)> error = {};
};

// Lets a process that runs real programs fork. sim/programs/process/machine.h explains the
// functions.
struct ProgramForks {
  int (*with_programs)(std::string& problem) = nullptr;
  int (*without_programs)() = nullptr;
  Duration (*running_cpu_time)() = [] { return Duration(0); };
};

// Other subjects have the limit of the parameter `nodes`.
inline constexpr int64_t kProgramNodesMax = 32;

// What names real programs: a cluster file or compose file, or else the command of a test.
struct ClusterSource {
  std::string file = {};
  std::optional<TestCommand> command = {};
  ComposeRecord compose = {};  // opening a compose project fills in its `config`

  bool empty() const { return file.empty() && !command; }
};

struct Subject {
  // ---- How a run is built. The cluster also has the run's phases.

  std::function<std::unique_ptr<Cluster>(const RunEnv&)> make_cluster = {};
  Requests requests = {};
  std::shared_ptr<const Planner> planner = {};
  ProgramForks forks = {};      // only for a cluster file
  uint64_t seeds_per_boot = 1;  // so many consecutive seeds can share their beginning
  // Takes the place of this subject in a run of the Raft level. Null if there is no such level.
  std::shared_ptr<const Subject> raft_level = {};

  // ---- What it has. Nothing else is drawn, shown, or accepted from --set.

  // Paths such as "network.fifo" (see declare() in sim/plan/declared.h).
  std::set<std::string> parameters = {};
  // The kinds that the subject promises to survive.
  std::set<FaultKind> faults = {};
  // The notes that its nodes report. Random faults wait for no others, and aim at roles only if
  // became_leader is among them.
  std::vector<NoteKind> notes = {};
  bool infers_notes = false;    // from the status of its nodes, whose fields are optional
  bool has_wall_clock = false;  // which CLOCK_JUMP can also set back
  // Those of --calls, --cores, --files and --history that all its runs take.
  std::set<std::string> run_flags = {};

  // ---- Verdicts

  // What a sweep must find in RunResult::reached.
  std::vector<std::string> required_states = {};
  // All texts that Violation::known_as can have.
  std::vector<std::string> known_failures = {};
  // With absolute paths. Empty if this subject is built in.
  ClusterSource source = {};
  // If a node runs a test, its run without faults tells the other runs how long it should take, and
  // which failures are new. Without `calm_test`, a run counts as that one.
  bool has_test = false;
  std::shared_ptr<const TestRun> calm_test = {};
  // What the cluster file may not mean as it is written, for the user.
  std::vector<std::string> warnings = {};

  // ---- How a failure is made small, and told. Null stands for the usual way.

  void (*shrink_steps)(Shrinker&) = nullptr;       // see sim/shrink/shrinker.h
  Duration shrink_time = std::chrono::minutes(1);  // unless the user gives another
  bool outlines_passing_runs = false;  // with `outline`, which otherwise gets only violations
  // See outline_of() in sim/explain/explain.h.
  Outline (*outline)(const RunResult&, const Story&, size_t line_count_max) = nullptr;
  DebuggerExit (*debug)(const DebuggedRun&) = nullptr;  // null: gdb can run the simulator itself

  bool reports(NoteKind note) const { return std::ranges::count(notes, note) > 0; }
  bool has_counters(const Params& params) const {
    return requests.has_counters && !params.workload().map() && !params.workload().records();
  }
};

// Why a cluster file gives no Subject.
struct ClusterError {
  std::string text;
  // True if this computer is at fault and not the file, for example because it forbids ptrace.
  bool is_environment = false;
};

// Fills `subject`. The caller sets Subject::source and calm_test.
using OpenCluster = std::optional<ClusterError> (*)(const ClusterSource& source, Subject& subject);

}  // namespace tally::sim
