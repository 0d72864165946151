#include "sim/cli/sweep/sweep_workers.h"

#include <fmt/format.h>
#include <sys/mman.h>
#include <sys/wait.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstring>
#include <memory>
#include <new>
#include <utility>

#include "sim/cli/output/output.h"
#include "sim/cli/runner/shared_runs.h"
#include "sim/cli/runner/supervisor.h"
#include "sim/cli/sweep/seed_queue.h"
#include "sim/plan/levels.h"

namespace tally::tools {
namespace {

using WallClock = std::chrono::steady_clock;

constexpr uint64_t kNoSeed = ~uint64_t{0};
// The first seed of a boot writes the load for all, which takes much longer than any other run.
constexpr std::chrono::minutes kBulkLoadTimeMax{5};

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

// A default sweep of the counter gives each seed some runs of the Raft level.
bool adds_raft_runs(const SweepOptions& options) {
  return options.subject.raft_level && options.subject.requests.has_counters &&
         options.assignments.empty() && options.scenario_name.empty();
}

// Runs one seed after the other, and sends the result of each, until no seeds are left. An empty
// message announces that the next result is only an interim one (see OnInterim).
int work(const SweepOptions& options, const std::string& sharing_problem, Shared& shared,
         unsigned worker, const Channel& parent) {
  std::signal(SIGINT, SIG_IGN);  // ignore Ctrl-C; the parent process stops the workers
  begin_runs_for(parent, options.subject);
  SharedRuns runs(options.scenario, sharing_problem);
  const auto run_alone = [&](const sim::RunSpec& spec) { return runs.run_alone(spec); };
  const auto run_shared = [&](const sim::RunSpec& spec) { return runs.run(spec); };
  const auto send_interim = [&](sim::RunResult result) {
    parent.send("");
    parent.send(packed(std::move(result)));
  };
  RepeatCounts repeated;
  const auto run_seed = [&](uint64_t seed) {
    shared.running[worker].store(seed);
    sim::RunSpec spec;
    const std::string error =
        sim::make_run_spec(options.subject, options.scenario, seed, options.assignments, spec);
    sim::RunResult result;
    if (error.empty()) {
      result = supervisor_of(options.subject)
                   .confirmed(spec, run_alone, run_shared, &repeated, send_interim);
    } else {
      result.seed = seed;
      result.set_verdict(sim::RunResult::Verdict::kUndecided,
                         "the options conflict with the random choices of this seed: " + error);
    }
    return result;
  };
  while (const std::optional<uint64_t> seed = shared.seeds.take(worker)) {
    sim::RunResult result = run_seed(*seed);
    const bool adds = adds_raft_runs(options) && *seed < sim::kFirstRaftSeed;
    // A failure of such a run takes the place of the seed's own result, so each seed has one.
    for (uint64_t i = 0; adds && result.is_ok() && i < sim::kRaftRunsPerSeed; ++i) {
      const uint64_t began_ns = used_cpu_ns();
      sim::RunResult added = run_seed(sim::first_raft_seed_of(*seed) + i);
      const uint64_t took_ns = used_cpu_ns() - began_ns;
      const uint64_t cpu_ns = result.cpu_ns + took_ns;
      const uint64_t raft_cpu_ns = result.raft_cpu_ns + took_ns;
      if (added.is_ok()) {
        result.digest += added.digest;
        for (const auto& [reason, count] : added.excuses) result.excuses[reason] += count;
      } else {
        result = std::move(added);
      }
      result.cpu_ns = cpu_ns;
      result.raft_cpu_ns = raft_cpu_ns;
      result.raft_run_count = i + 1;
    }
    // The parent must not take a later death of this process for another failure.
    shared.running[worker].store(result.seed);
    parent.send(packed(std::move(result)));
    shared.running[worker].store(kNoSeed);
  }
  runs.forget_boot();
#ifdef TALLY_COVERAGE
  __gcov_dump();  // _exit() would not write the counters
#endif
  return kExitOk;
}

// ---- Code of the parent process, which controls the worker processes

struct Worker {
  std::unique_ptr<Child> child;      // null if it has ended
  Supervisor::Watch watch;           // of its current run
  uint64_t reported_seed = kNoSeed;  // the last seed whose result it has sent
  WallClock::time_point busy_since = WallClock::now();
  bool expects_interim = false;
  std::optional<sim::RunResult> interim = {};  // the violation that it is confirming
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
    shared_ = new (memory)
        Shared{{options_.first_seed, options_.last_seed, options_.subject.seeds_per_boot}};
    workers_.resize(options_.jobs);
    for (unsigned number = 0; number < options_.jobs; ++number) {
      if (!start_worker(number)) return false;
    }
    collect();
    for (Worker& worker : workers_) report_interim(worker);
    if (hooks_.is_out_of_time()) report_stuck_seeds();
#ifdef TALLY_COVERAGE
    shared_->seeds.close();
    for (const Worker& worker : workers_) {
      if (worker.child) worker.child->join();  // it must live to write its counters
    }
#endif
    workers_.clear();
    munmap(memory, sizeof(Shared));
    return true;
  }

 private:
  bool start_worker(unsigned number) {
    shared_->running[number].store(kNoSeed);
    auto child = std::make_unique<Child>([&](Channel& parent) {
      return work(options_, sharing_problem_, *shared_, number, parent);
    });
    if (!child->error().empty()) {
      fmt::print(stderr, "{}: {}\n", program_name(), child->error());
      return false;
    }
    const pid_t pid = child->pid();
    workers_[number] = {std::move(child), supervisor_.watch(pid, kNoWallLimitNs)};
    return true;
  }

  void collect() {
    while (!hooks_.should_stop()) {
      std::vector<Channel*> open;
      for (const Worker& worker : workers_) {
        if (worker.child) open.push_back(worker.child.get());
      }
      if (open.empty()) return;
      Channel::read_any(open);
      for (unsigned number = 0; number < workers_.size(); ++number) {
        if (workers_[number].child) attend_to(number);
      }
      hooks_.on_tick();
    }
  }

  // Lets the violation stand that `worker` has no time to confirm.
  void report_interim(Worker& worker) {
    if (!worker.interim) return;
    worker.reported_seed = worker.interim->seed;
    hooks_.on_cut_result(*std::exchange(worker.interim, std::nullopt));
  }

  bool has_bulk_load(uint64_t seed) const {
    sim::RunSpec spec;
    sim::make_run_spec(options_.subject, options_.scenario, seed, options_.assignments, spec);
    return spec.params.workload().bulk_writes() > 0;
  }

  // A seed that was just unlucky to begin last says nothing, and is left out.
  void report_stuck_seeds() {
    for (unsigned number = 0; number < workers_.size(); ++number) {
      const Worker& worker = workers_[number];
      const WallClock::duration busy = WallClock::now() - worker.busy_since;
      sim::RunResult result;
      result.seed = shared_->running[number].load();
      if (!worker.child || result.seed == kNoSeed || result.seed == worker.reported_seed) continue;
      if (!slowest_ || busy < std::max<WallClock::duration>(std::chrono::seconds(3), 5 * *slowest_))
        continue;
      if (busy < kBulkLoadTimeMax && has_bulk_load(result.seed)) continue;
      result.set_verdict(
          sim::RunResult::Verdict::kUndecided,
          fmt::format("the run seems stuck: --for has ended it after {} s, and the slowest other "
                      "one has taken {} ms",
                      busy / std::chrono::seconds(1), *slowest_ / std::chrono::milliseconds(1)));
      hooks_.on_result(result);
    }
  }

  void attend_to(unsigned number) {
    Worker& worker = workers_[number];
    while (const std::optional<std::string> bytes = worker.child->take_message()) {
      const bool is_interim = std::exchange(worker.expects_interim, bytes->empty());
      if (bytes->empty()) continue;
      const sim::RunResult result = unpack_result(*bytes);
      worker.interim = is_interim ? std::optional(result) : std::nullopt;
      if (is_interim) continue;
      worker.reported_seed = result.seed;
      const WallClock::time_point began = std::exchange(worker.busy_since, WallClock::now());
      slowest_ = std::max(slowest_, std::optional(worker.busy_since - began));
      worker.watch = supervisor_.watch(worker.child->pid(), kNoWallLimitNs);
      hooks_.on_result(result);
    }
    // A worker closes its socket when it has finished, failed a CHECK, or crashed.
    std::optional<sim::RunResult> result;
    if (!worker.child->is_closed() && !(result = worker.watch())) return;
    const int status = result ? worker.child->kill() : worker.child->join();
    worker.child.reset();
    // The signal that ends the sweep may have ended the worker too.
    if (hooks_.should_stop()) report_interim(worker);
    worker.interim.reset();
    // Exit code 0 does not prove that the worker finished its work. The code under test may have
    // called exit(0). So also check that no seed was still running.
    const uint64_t seed = shared_->running[number].load();
    if (seed == kNoSeed && WIFEXITED(status) && WEXITSTATUS(status) == kExitOk) return;
    if (seed != kNoSeed && seed != worker.reported_seed) {
      if (!result) result = supervisor_.death(status);
      result->seed = seed;
      hooks_.on_result(*result);
    }
    if (!hooks_.should_stop()) start_worker(number);
  }

  const SweepOptions& options_;
  const std::string& sharing_problem_;
  const WorkerHooks& hooks_;
  const Supervisor& supervisor_ = supervisor_of(options_.subject);
  Shared* shared_ = nullptr;
  std::vector<Worker> workers_;
  std::optional<WallClock::duration> slowest_;  // of the seeds that have finished
};

}  // namespace

bool run_workers(const SweepOptions& options, const std::string& sharing_problem,
                 const WorkerHooks& hooks) {
  return Workers(options, sharing_problem, hooks).run();
}

}  // namespace tally::tools
