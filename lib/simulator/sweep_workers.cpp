#include "lib/simulator/sweep_workers.h"

#include <fmt/format.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <new>

#include "lib/simulator/child.h"
#include "lib/simulator/confirm.h"
#include "lib/simulator/output.h"
#include "lib/simulator/seed_queue.h"
#include "lib/simulator/shared_runs.h"
#include "lib/simulator/watchdog.h"
#include "sim/world/stages.h"

namespace tally::tools {
namespace {

using sim::SeedReport;

constexpr uint64_t kNoSeed = ~uint64_t{0};

// Data in shared memory, through which the main process and its worker processes keep track of the
// seeds to simulate.
struct Shared {
  SeedQueue seeds;
  // The seed that each worker is currently running, or kNoSeed if the worker is idle.
  std::atomic<uint64_t> running[kJobsMax] = {};
};

// ---- Code of the worker processes

#ifdef TALLY_COVERAGE
extern "C" void __gcov_dump();
#endif

[[noreturn]] void end_worker() {
#ifdef TALLY_COVERAGE
  __gcov_dump();  // _exit() would not write the counters
#endif
  _exit(kExitOk);
}

// Runs one seed after the other, and sends a report on each of them through the pipe. Ends the
// process when no seeds are left.
[[noreturn]] void work(const SweepOptions& options, const std::string& sharing_problem,
                       Shared& shared, unsigned worker, int pipe_fd) {
  std::signal(SIGINT, SIG_IGN);  // ignore Ctrl-C; the parent process stops the workers
  install_check_handler(pipe_fd);
  keep_freed_memory();
  SharedRuns runs(options.scenario, sharing_problem);
  const auto run_alone = [&](const sim::RunSpec& spec) { return runs.run_alone(spec); };
  const auto run_shared = [&](const sim::RunSpec& spec) { return runs.run(spec); };
  while (const std::optional<uint64_t> taken = shared.seeds.take(worker)) {
    const uint64_t seed = *taken;
    shared.running[worker].store(seed);
    sim::RunSpec spec;
    const std::string error =
        sim::make_run_spec(options.subject, options.scenario, seed, options.assignments, spec);
    // If the user's options conflict with the random parameters that this seed generates, report
    // the error and skip the seed.
    if (!error.empty()) {
      SeedReport report;
      report.set_seed(static_cast<int64_t>(seed));
      report.set_verdict("undecided");
      report.set_reason("the options conflict with the random choices of this seed: " + error);
      write_report(pipe_fd, report);
      shared.running[worker].store(kNoSeed);
      continue;
    }
    write_report(pipe_fd, run_confirmed(spec, run_alone, run_shared));
    shared.running[worker].store(kNoSeed);
  }
  runs.forget_boot();
  end_worker();
}

// ---- Code of the parent process, which controls the worker processes

struct Worker {
  pid_t pid = -1;
  int pipe_fd = -1;
  std::string received;
  uint64_t reported_seed = kNoSeed;  // the last seed for which this worker has sent a report
  ProgramsWatch watch{pid};
  std::optional<std::string> complaint = {};  // why it was killed
};

class Workers {
 public:
  Workers(const SweepOptions& options, const std::string& sharing_problem, const WorkerHooks& hooks)
      : options_(options), sharing_problem_(sharing_problem), hooks_(hooks) {}

  bool run() {
    void* memory =
        mmap(nullptr, sizeof(Shared), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (memory == MAP_FAILED) {
      fmt::print(stderr, "{}: cannot allocate shared memory: {}\n", program_name(),
                 std::strerror(errno));
      return false;
    }
    shared_ = new (memory) Shared{{options_.first_seed, options_.last_seed,
                                   options_.subject.has_programs() ? sim::kSeedsPerBoot : 1}};
    workers_.resize(options_.jobs);
    for (unsigned number = 0; number < options_.jobs; ++number) {
      if (!start_worker(number)) return false;
    }
    collect();
    for (Worker& worker : workers_) stop_worker(worker);
    munmap(memory, sizeof(Shared));
    return true;
  }

 private:
  bool start_worker(unsigned number) {
    int ends[2];
    if (pipe(ends) != 0) {
      fmt::print(stderr, "{}: cannot create a pipe: {}\n", program_name(), std::strerror(errno));
      return false;
    }
    shared_->running[number].store(kNoSeed);
    const pid_t pid = fork_dependent();
    if (pid < 0) {
      fmt::print(stderr, "{}: cannot start a worker process: {}\n", program_name(),
                 std::strerror(errno));
      return false;
    }
    if (pid == 0) {
      close(ends[0]);
      work(options_, sharing_problem_, *shared_, number, ends[1]);
    }
    close(ends[1]);
    workers_[number] = Worker{pid, ends[0], {}};
    return true;
  }

  void stop_worker(Worker& worker) {
    if (worker.pid < 0) return;
#ifdef TALLY_COVERAGE
    shared_->seeds.close();  // it must live to write its counters
#else
    kill(worker.pid, SIGKILL);
#endif
    waitpid(worker.pid, nullptr, 0);
    close(worker.pipe_fd);
    worker.pid = -1;
  }

  void collect() {
    while (!hooks_.should_stop()) {
      std::vector<pollfd> polled;
      std::vector<unsigned> numbers;
      for (unsigned number = 0; number < workers_.size(); ++number) {
        if (workers_[number].pid < 0) continue;
        polled.push_back({workers_[number].pipe_fd, POLLIN, 0});
        numbers.push_back(number);
      }
      if (polled.empty()) return;
      poll(polled.data(), polled.size(), 200);
      for (size_t i = 0; i < polled.size(); ++i) {
        if (polled[i].revents != 0) receive(numbers[i]);
      }
      if (options_.subject.has_programs()) end_stuck_workers();
      hooks_.on_tick();
    }
  }

  void end_stuck_workers() {
    for (Worker& worker : workers_) {
      if (worker.pid < 0 || worker.complaint) continue;
      worker.complaint = worker.watch.complaint();
      if (worker.complaint) kill(worker.pid, SIGKILL);
    }
  }

  void receive(unsigned number) {
    Worker& worker = workers_[number];
    char buffer[65536];
    const ssize_t count = read(worker.pipe_fd, buffer, sizeof buffer);
    if (count < 0 && errno == EINTR) return;
    if (count > 0) {
      worker.received.append(buffer, static_cast<size_t>(count));
      take_reports(worker);
      return;
    }
    on_worker_end(number);
  }

  void take_reports(Worker& worker) {
    SeedReport report;
    while (take_report(worker.received, report)) {
      worker.reported_seed = static_cast<uint64_t>(report.seed());
      worker.watch = ProgramsWatch(worker.pid);
      hooks_.on_report(report);
    }
  }

  // Called when a worker has closed its pipe, because it has finished, failed a CHECK, or crashed.
  void on_worker_end(unsigned number) {
    Worker& worker = workers_[number];
    int status = 0;
    waitpid(worker.pid, &status, 0);
    close(worker.pipe_fd);
    worker.pid = -1;
    // Exit code 0 does not prove that the worker finished its work. The code under test may have
    // called exit(0). So also check that no seed was still running.
    const uint64_t seed = shared_->running[number].load();
    if (seed == kNoSeed && WIFEXITED(status) && WEXITSTATUS(status) == kExitOk) return;
    if (seed != kNoSeed && seed != worker.reported_seed) {
      hooks_.on_report(worker.complaint ? report_of_limit(seed, *worker.complaint)
                                        : report_of_dead_child(options_.subject, seed, status));
    }
    if (!hooks_.should_stop()) start_worker(number);
  }

  const SweepOptions& options_;
  const std::string& sharing_problem_;
  const WorkerHooks& hooks_;
  Shared* shared_ = nullptr;
  std::vector<Worker> workers_;
};

}  // namespace

bool run_workers(const SweepOptions& options, const std::string& sharing_problem,
                 const WorkerHooks& hooks) {
  return Workers(options, sharing_problem, hooks).run();
}

}  // namespace tally::tools
