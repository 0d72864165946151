// Executes simulated runs in child processes. If a run crashes, fails a CHECK (an assertion) or
// never ends, only the child process is lost. The parent process reports this like any other
// failure.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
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
// The same in two steps, for a world that may be paused in between. Each returns the report if the
// run has ended, and then destroys the world.
std::optional<sim::SeedReport> run_to_stage(const sim::Scenario& scenario,
                                            std::unique_ptr<sim::World>& world, uint64_t stage);
sim::SeedReport finish_run(const sim::Scenario& scenario, std::unique_ptr<sim::World>& world);
// Calls `answer` for each run that the parent asks for, until it has no more, and sends the report.
// `stage` is RunRequest.shared_stage.
void serve_runs(const sim::Subject& subject, int socket,
                const std::function<sim::SeedReport(const sim::RunSpec&,
                                                    std::optional<uint64_t> stage)>& answer);
// Sends bytes to the parent process. Ends this process if the parent has stopped reading.
void write_to_parent(int pipe_fd, std::string_view bytes);
// Sends a report to the parent process.
void write_report(int pipe_fd, const sim::SeedReport& report);

// ---- Functions that are called in the parent process

// Like fork(), but the child is killed when this process ends.
pid_t fork_dependent();
// Asks a child in serve_runs() for a run. Returns false if it is gone.
bool send_request(int socket, const sim::RunSpec& spec, std::optional<uint64_t> stage);
enum class Read : uint8_t { kSomeBytes, kClosed, kTimeIsUp };
// Waits for bytes from the other process, and appends them to `received`. Gives up at `until`.
Read read_some(int fd, std::chrono::steady_clock::time_point until, std::string& received);
// Extracts the first report from `received`, the buffer of bytes that a child has sent, and removes
// it from there. Returns false if the report is not complete yet.
bool take_report(std::string& received, sim::SeedReport& report);
// Creates a report for a child process that ended without sending one. `status` is the child's exit
// status from waitpid().
sim::SeedReport report_of_dead_child(const sim::Subject& subject, uint64_t seed, int status);
// Creates a report of a violation that the oracle "crash" has found.
sim::SeedReport report_of_crash(uint64_t seed, std::string clause);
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

}  // namespace tally::tools
