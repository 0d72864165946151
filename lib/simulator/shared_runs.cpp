#include "lib/simulator/shared_runs.h"

#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstring>

#include "core/check.h"
#include "lib/simulator/output.h"
#include "sim/world/stages.h"

namespace tally::tools {
namespace {

// The programs of all forks become children of the first process.
void reap_copies() {
  while (waitpid(-1, nullptr, WNOHANG | __WALL) > 0) {
  }
}

void wait_for_end(pid_t pid) {
  while (waitpid(pid, nullptr, 0) < 0 && errno == EINTR) {
  }
  reap_copies();
}

// Returns nullopt if the other process has ended without a report.
std::optional<sim::SeedReport> wait_for_report(int fd) {
  std::string received;
  sim::SeedReport report;
  while (!take_report(received, report)) {
    const auto soon = std::chrono::steady_clock::now() + std::chrono::milliseconds(200);
    if (read_some(fd, soon, received) == Read::kClosed) return std::nullopt;
    reap_copies();
  }
  return report;
}

// Calls `work` in the child that `fork` makes. Returns nullopt if there is none, or if it dies.
std::optional<sim::SeedReport> report_of_fork(const std::function<int()>& fork,
                                              const std::function<sim::SeedReport()>& work) {
  int ends[2];
  CHECK(pipe(ends) == 0, "no pipe: {}", std::strerror(errno));
  const pid_t pid = fork();
  if (pid == 0) {
    install_check_handler(ends[1]);
    write_report(ends[1], work());
    _exit(kExitOk);
  }
  close(ends[1]);
  std::optional<sim::SeedReport> report = wait_for_report(ends[0]);
  close(ends[0]);
  if (pid > 0) wait_for_end(pid);
  return report;
}

int64_t used_cpu_ns(const sim::Subject& subject) {
  return static_cast<int64_t>(cpu_ns(RUSAGE_SELF) + cpu_ns(RUSAGE_CHILDREN)) +
         subject.forks.running_cpu_time().count();
}

}  // namespace

sim::SeedReport SharedRuns::run(const sim::RunSpec& spec, uint64_t stage) {
  if (!spec.subject.has_programs()) return run_alone(spec);
  const int64_t began_ns = used_cpu_ns(spec.subject);
  std::optional<sim::SeedReport> report = run_shared(spec, stage);
  if (!problem_.empty()) forget_boot();
  // A copy may meet a limit that the run alone does not have.
  if (!report || report->verdict() == "unsupported") report = run_alone(spec);
  if (!problem_.empty()) report->set_sharing_problem(problem_);
  report->set_cpu_ns(used_cpu_ns(spec.subject) - began_ns);
  return *report;
}

sim::SeedReport SharedRuns::run_alone(const sim::RunSpec& spec) {
  const auto work = [&] { return run_and_make_report(scenario_, spec); };
  if (!spec.subject.has_programs()) return work();
  const int64_t began_ns = used_cpu_ns(spec.subject);
  sim::SeedReport report =
      !paused_ ? work()
               : report_of_fork(spec.subject.forks.without_programs, work)
                     .value_or(report_of_limit(spec.seed, "the simulator has failed: it has died"));
  report.set_cpu_ns(used_cpu_ns(spec.subject) - began_ns);
  return report;
}

void SharedRuns::forget_boot() {
  end_middle();
  paused_.reset();
}

std::optional<sim::SeedReport> SharedRuns::run_shared(const sim::RunSpec& spec, uint64_t stage) {
  if (!problem_.empty() || !last_common_stage(spec, spec)) return std::nullopt;
  if (!paused_ || !last_common_stage(paused_->spec(), spec)) {
    forget_boot();
    paused_ = std::make_unique<sim::World>(spec);
    if (auto report = run_to_stage(scenario_, paused_, 0)) return report;
  }
  if (!middle_ || last_common_stage(middle_->spec, spec) < middle_->stage) {
    if (stage == 0) return finish_in_fork(spec);
    start_middle();
  }
  if (!middle_) return std::nullopt;
  middle_->spec = spec;
  middle_->stage = std::max(middle_->stage, stage);
  send_request(middle_->socket, spec, middle_->stage);
  std::optional<sim::SeedReport> report = wait_for_report(middle_->socket);
  if (!report) end_middle();
  return report;
}

std::optional<sim::SeedReport> SharedRuns::finish_in_fork(const sim::RunSpec& spec) {
  return report_of_fork([&] { return spec.subject.forks.with_programs(problem_); },
                        [&] {
                          paused_->switch_to(spec);
                          return finish_run(scenario_, paused_);
                        });
}

void SharedRuns::start_middle() {
  end_middle();
  int ends[2];
  CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, ends) == 0, "no socket: {}", std::strerror(errno));
  const sim::Subject subject = paused_->spec().subject;
  const pid_t pid = subject.forks.with_programs(problem_);
  if (pid == 0) {
    serve_runs(subject, ends[1], [&](const sim::RunSpec& spec, std::optional<uint64_t> stage) {
      if (!paused_) _exit(kExitOk);  // an earlier run has ended before its stage
      paused_->switch_to(spec);
      std::optional<sim::SeedReport> report = run_to_stage(scenario_, paused_, stage.value_or(0));
      if (!report) report = finish_in_fork(spec);
      if (!report) _exit(kExitEnvironment);
      return *report;
    });
    paused_.reset();
    _exit(kExitOk);
  }
  close(ends[1]);
  if (pid < 0) close(ends[0]);
  if (pid > 0) middle_ = {pid, ends[0]};
}

void SharedRuns::end_middle() {
  if (!middle_) return;
  shutdown(middle_->socket, SHUT_RDWR);
  close(middle_->socket);
  wait_for_end(middle_->pid);
  middle_.reset();
}

}  // namespace tally::tools
