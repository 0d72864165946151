#include "lib/simulator/child_runner.h"

#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstring>
#include <utility>

#include "core/check.h"
#include "lib/simulator/output.h"
#include "lib/simulator/shared_runs.h"
#include "lib/simulator/watchdog.h"

namespace tally::tools {

void ChildRunner::start(const sim::Subject& subject) {
  int ends[2];
  CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, ends) == 0, "no socket: {}", std::strerror(errno));
  pid_ = fork_dependent();
  CHECK(pid_ >= 0, "no process: {}", std::strerror(errno));
  if (pid_ == 0) {
    close(ends[0]);
    SharedRuns runs(scenario_);
    serve_runs(subject, ends[1], [&](const sim::RunSpec& spec, std::optional<uint64_t> stage) {
      return stage ? runs.run(spec, *stage) : runs.run_alone(spec);
    });
    runs.forget_boot();
    _exit(kExitOk);
  }
  close(ends[1]);
  socket_ = ends[0];
}

int ChildRunner::stop() {
  int status = 0;
  if (pid_ < 0) return status;
  std::exchange(can_end_itself_, false) ? shutdown(socket_, SHUT_RDWR) : kill(pid_, SIGKILL);
  while (waitpid(pid_, &status, 0) < 0 && errno == EINTR) {
  }
  close(socket_);
  pid_ = -1;
  return status;
}

sim::SeedReport ChildRunner::run(const sim::RunSpec& spec) {
  const bool is_reused = pid_ >= 0;
  begin(spec, std::nullopt);
  sim::SeedReport report = finish(spec);
  // Several runs share one child process, so an earlier run may have corrupted its memory
  // unnoticed. If a reused process crashes, repeat the run in a new process to confirm the crash.
  if (!is_reused || report.oracle() != "crash") return report;
  begin(spec, std::nullopt);
  return finish(spec);
}

void ChildRunner::begin(const sim::RunSpec& spec, std::optional<uint64_t> stage) {
  if (pid_ < 0) start(spec.subject);
  can_end_itself_ = false;
  send_request(socket_, spec, stage);  // if the child is gone, finish() finds its socket closed
}

sim::SeedReport ChildRunner::finish(const sim::RunSpec& spec) {
  using Clock = std::chrono::steady_clock;
  const auto until = Clock::now() + std::chrono::nanoseconds(wall_ns_max_);
  const bool is_watched = spec.subject.has_programs();
  std::string received;
  sim::SeedReport report;
  ProgramsWatch watch(pid_);
  while (!take_report(received, report)) {
    const Read read =
        read_some(socket_, is_watched ? Clock::now() + std::chrono::seconds(1) : until, received);
    if (read == Read::kSomeBytes) continue;
    if (read == Read::kTimeIsUp && is_watched) {
      const std::optional<std::string> complaint = is_cancelled() ? "cancelled" : watch.complaint();
      if (!complaint) continue;
      stop();
      return report_of_limit(spec.seed, *complaint);
    }
    const int status = stop();
    return read == Read::kClosed ? report_of_dead_child(spec.subject, spec.seed, status)
                                 : report_of_crash(spec.seed, "no verdict in time");
  }
  // Do not reuse the child process after a failed run. It may have exited, or its memory may be
  // corrupt.
  if (report.verdict() == (is_watched ? "unsupported" : "violation")) stop();
  can_end_itself_ = is_watched && pid_ >= 0;
  return report;
}

}  // namespace tally::tools
