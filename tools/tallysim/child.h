// Executes simulated runs in child processes. If a run crashes, fails a CHECK (an assertion) or
// never ends, only the child process is lost. The parent process reports this like any other
// failure.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "sim/replay/scenario.h"

namespace tally::tools {

// For callers whose limit is on processor time, so that a busy computer changes no verdict.
inline constexpr uint64_t kNoWallLimitNs = uint64_t{1} << 60;

// Returns the CPU time used so far, in nanoseconds. `who` is RUSAGE_SELF for this process, or
// RUSAGE_CHILDREN for its terminated children.
uint64_t cpu_ns(int who);

// ---- Functions that are called in the child process

// Tells malloc to keep freed memory instead of returning it to the kernel. The next simulation can
// then reuse it, which is faster.
void keep_freed_memory();
// Installs a handler for failed CHECKs in this process. The handler writes a report of the failure
// to the pipe and ends the process with kExitViolation.
void install_check_handler(int pipe_fd);
// Returns world.run(). An exception ends the process while `world` still exists for the report.
sim::RunResult run_or_terminate(sim::World& world) noexcept;
// Simulates the run `spec` in this process, and then checks whether the result is what `scenario`
// expects.
sim::SeedReport run_and_make_report(const sim::Scenario& scenario, const sim::RunSpec& spec);
// Sends bytes to the parent process. Ends this process if the parent has stopped reading.
void write_to_parent(int pipe_fd, std::string_view bytes);
// Sends a report to the parent process.
void write_report(int pipe_fd, const sim::SeedReport& report);

// ---- Functions that are called in the parent process

// Extracts the first report from `received`, the buffer of bytes that a child has sent, and removes
// it from there. Returns false if the report is not complete yet.
bool take_report(std::string& received, sim::SeedReport& report);
// Creates a report for a child process that ended without sending one. `status` is the child's exit
// status from waitpid().
sim::SeedReport report_of_dead_child(const sim::Subject& subject, uint64_t seed, int status);
// Creates a report with the verdict "unsupported".
sim::SeedReport report_of_limit(uint64_t seed, const std::string& reason);

// What a child process has sent, and how it has ended.
struct ChildOutput {
  std::string bytes;
  bool in_time = true;  // false: the process took too long, and was killed
  int status = 0;       // the exit status from waitpid()
};
// Calls `work` in a child process, and waits until the child has ended. `work` sends its result
// with write_to_parent(). The child is killed if it runs for more than `wall_ns_max` nanoseconds of
// real time.
ChildOutput run_in_child(const std::function<void(int pipe_fd)>& work, uint64_t wall_ns_max);

// Simulations run in a child process, because they may crash. Starting a process takes longer than
// a short simulation. So this class reuses the same process until a simulation fails.
class ChildRunner {
 public:
  // A run that takes more than `wall_ns_max` nanoseconds of real time is reported as a crash.
  // Real programs have a ProgramsWatch instead.
  explicit ChildRunner(uint64_t wall_ns_max) : wall_ns_max_(wall_ns_max) {}
  ChildRunner(const ChildRunner&) = delete;
  ChildRunner& operator=(const ChildRunner&) = delete;
  ~ChildRunner() { stop(); }

  // Simulates `spec` in the child process, without a trace, and returns the report. A scenario file
  // can state an expected result, but this function ignores it.
  // REQUIRES: all runs have the same subject.
  sim::SeedReport run(const sim::RunSpec& spec);
  // A run of real programs ends as "unsupported" within a second after this has become true.
  std::function<bool()> is_cancelled = [] { return false; };
  // Ends the child process, if there is one, and returns its exit status from waitpid().
  // cpu_ns(RUSAGE_CHILDREN) includes the child's CPU time only after this call.
  int stop();

 private:
  void start(const sim::Subject& subject);
  sim::SeedReport run_once(const sim::RunSpec& spec);

  const uint64_t wall_ns_max_;
  pid_t pid_ = -1;   // -1 while there is no child process
  int socket_ = -1;  // carries requests to the child, and reports back
};

}  // namespace tally::tools
