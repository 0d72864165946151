#include "tools/tallysim/sweep.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <map>
#include <new>

#include "core/text.h"
#include "sim/plan/levels.h"
#include "sim/plan/plan.h"
#include "sim/replay/activity.h"
#include "sim/replay/capsule.h"
#include "sim/replay/properties.h"
#include "sim/replay/shrink.h"
#include "sim/world/stages.h"
#include "tally_commit.h"
#include "tools/tallysim/child.h"
#include "tools/tallysim/confirm.h"
#include "tools/tallysim/coverage.h"
#include "tools/tallysim/load.h"
#include "tools/tallysim/output.h"
#include "tools/tallysim/seed_queue.h"
#include "tools/tallysim/shared_runs.h"
#include "tools/tallysim/watchdog.h"

namespace tally::tools {
namespace {

using sim::SeedReport;
using WallClock = std::chrono::steady_clock;

constexpr uint64_t kNoSeed = ~uint64_t{0};

// Data in shared memory, through which the main process and its worker processes keep track of the
// seeds to simulate.
struct Shared {
  SeedQueue seeds;
  // The seed that each worker is currently running, or kNoSeed if the worker is idle.
  std::atomic<uint64_t> running[kJobsMax] = {};
};

volatile std::sig_atomic_t interrupted = 0;
void on_interrupt(int signal) { interrupted = signal; }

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
[[noreturn]] void work(const SweepOptions& options, const Trial& trial, Shared& shared,
                       unsigned worker, int pipe_fd) {
  std::signal(SIGINT, SIG_IGN);  // ignore Ctrl-C; the parent process stops the workers
  install_check_handler(pipe_fd);
  keep_freed_memory();
  SharedRuns runs(options.scenario, trial.sharing_problem);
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

class Sweep {
 public:
  Sweep(const SweepOptions& options, const Trial& trial, WallClock::time_point began)
      : options_(options), trial_(trial), began_(began) {}

  int run() {
    void* memory =
        mmap(nullptr, sizeof(Shared), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (memory == MAP_FAILED) {
      fmt::print(stderr, "{}: cannot allocate shared memory: {}\n", program_name(),
                 std::strerror(errno));
      return kExitEnvironment;
    }
    shared_ = new (memory) Shared{{options_.first_seed, options_.last_seed,
                                   options_.subject.has_programs() ? sim::kSeedsPerBoot : 1}};
    struct sigaction action {};
    action.sa_handler = on_interrupt;
    sigaction(SIGINT, &action, nullptr);
    sigaction(SIGTERM, &action, nullptr);
    workers_.resize(options_.jobs);
    for (unsigned number = 0; number < options_.jobs; ++number) {
      if (!start_worker(number)) return kExitEnvironment;
    }
    collect();
    for (Worker& worker : workers_) stop_worker(worker);
    clear_progress();
    print_summary();
    munmap(memory, sizeof(Shared));
    if (violation_count_ > 0) return kExitViolation;
    if (unsupported_count_ > 0) return kExitUnsupported;
    // Another part of a divided sweep may reach the state.
    if (options_.shard.empty() && !coverage_.missed_states().empty()) return kExitUndecided;
    return seed_count_ == 0 || vacuous_count_ + undecided_count_ > 0 ? kExitUndecided : kExitOk;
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
      work(options_, trial_, *shared_, number, ends[1]);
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

  uint64_t elapsed_ns() const {
    return static_cast<uint64_t>(
        std::chrono::duration_cast<std::chrono::nanoseconds>(WallClock::now() - began_).count());
  }

  bool should_stop() const {
    if (interrupted != 0) return true;
    if (options_.stop_at_first && violation_count_ > 0) return true;
    return options_.wall_ns_max > 0 && elapsed_ns() >= options_.wall_ns_max;
  }

  void collect() {
    while (!should_stop()) {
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
      show_progress();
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
      add_report(report);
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
      add_report(worker.complaint ? report_of_limit(seed, *worker.complaint)
                                  : report_of_dead_child(options_.subject, seed, status));
    }
    if (!should_stop()) start_worker(number);
  }

  void add_report(const SeedReport& report) {
    ++seed_count_;
    digest_sum_ += report.digest();
    event_count_ += static_cast<uint64_t>(report.events());
    events_.push_back(static_cast<uint64_t>(report.events()));
    cpu_ns_ += static_cast<uint64_t>(report.cpu_ns());
    answers_.all += report.answers();
    answers_.judged += report.answers_judged();
    for (const auto& excuse : report.excuses()) excuses_[excuse.reason()] += excuse.count();
    for (const auto& remark : report.remarks()) remarks_[remark.reason()] += remark.count();
    if (report.has_sharing_problem()) ++remarks_[boots_anew_text(report.sharing_problem())];
    sim_ms_ += static_cast<uint64_t>(report.sim_ns()) / 1'000'000;
    coverage_.add(report);
    for (const sim::Property& property : report.property()) add_property(property, properties_);
    for (const sim::FaultPair& pair : report.faults_coincided()) {
      ++coincided_[sim::fault_name(pair.first()) + "+" + sim::fault_name(pair.second())];
    }
    if (report.verdict() == "ok") {
      ++ok_count_;
      return;
    }
    if (report.verdict() == "violation") {
      ++violation_count_;
      first_violation_ = std::min(first_violation_, static_cast<uint64_t>(report.seed()));
    } else if (report.verdict() == "vacuous") {
      ++vacuous_count_;
    } else if (report.verdict() == "unsupported") {
      ++unsupported_count_;
    } else {
      ++undecided_count_;
    }
    std::vector<uint64_t>& alike = failed_seeds_by_kind_[fingerprint(report)];
    alike.push_back(static_cast<uint64_t>(report.seed()));
    print_failure(report);
    write_failure(report);
  }

  std::string replay(uint64_t seed) const { return run_command_line(seed, flags_); }

  // Outputs one line of JSON: to stdout if --json is set, and to sweep.json (written later) if
  // there is an output directory.
  void output_json_line(const std::string& line) {
    if (options_.json) fmt::print("{}", line);
    if (!options_.out_directory.empty()) json_lines_ += line;
  }

  void print_failure(const SeedReport& report) {
    clear_progress();
    const auto seed = static_cast<uint64_t>(report.seed());
    const sim::Violation violation{report.oracle(), report.clause(), report.message(),
                                   static_cast<uint64_t>(report.violation_event())};
    const std::string json = report.verdict() == "violation" ? violation_json(violation) : "null";
    sim::RunSpec spec;
    sim::make_run_spec(options_.subject, options_.scenario, seed, options_.assignments, spec);
    const std::string_view level = sim::level_name(spec.params);
    output_json_line(fmt::format(
        R"({{"verdict":"{}","seed":{},"events":{},"violation":{},"reason":{},"replay":{},)"
        R"("commit":{},"level":"{}"}})"
        "\n",
        report.verdict(), seed, report.events(), json,
        report.reason().empty() ? "null" : json_string(report.reason()), json_string(replay(seed)),
        json_string(commit_id()), level));
    if (!options_.json) {
      fmt::print("seed {}: {}: {}\n  commit {}{}\n  replay: {}\n", seed, report.verdict(),
                 report.verdict() == "violation"
                     ? fmt::format("{}\n  {}", fingerprint(violation), violation.message)
                     : report.reason(),
                 commit_id(), level_text(spec), replay(seed));
    }
    std::fflush(stdout);
  }

  void write_failure(const SeedReport& report) {
    if (options_.out_directory.empty()) return;
    const auto seed = static_cast<uint64_t>(report.seed());
    sim::RunSpec spec;
    if (!sim::make_run_spec(options_.subject, options_.scenario, seed, options_.assignments, spec)
             .empty())
      return;
    const std::string path = fmt::format("{}/seed-{}.capsule", options_.out_directory, seed);
    write_text_file(
        path, sim::capsule_text(sim::make_capsule(spec, report, commit_id(), options_.scenario)));
  }

  void show_progress() {
    if (isatty(STDERR_FILENO) == 0 || WallClock::now() < next_progress_) return;
    next_progress_ = WallClock::now() + std::chrono::seconds(1);
    const uint64_t total = options_.last_seed - options_.first_seed + 1;
    const uint64_t ns = std::max<uint64_t>(1, elapsed_ns());
    const double rate = static_cast<double>(seed_count_) * 1e9 / static_cast<double>(ns);
    uint64_t left_s = seed_count_ == 0
                          ? 0
                          : static_cast<uint64_t>(static_cast<double>(total - seed_count_) / rate);
    if (options_.wall_ns_max > 0) {
      const uint64_t to_limit =
          options_.wall_ns_max > ns ? (options_.wall_ns_max - ns) / 1'000'000'000 : 0;
      left_s = seed_count_ == 0 ? to_limit : std::min(left_s, to_limit);
    }
    fmt::print(stderr, "\r\x1b[K{} of {} seeds, {:.{}f} per second, {} failed, {} s left",
               seed_count_, total, rate, rate < 10 ? 1 : 0, seed_count_ - ok_count_, left_s);
    std::fflush(stderr);
    progress_shown_ = true;
  }

  void clear_progress() {
    if (!progress_shown_) return;
    fmt::print(stderr, "\r\x1b[K");
    std::fflush(stderr);
    progress_shown_ = false;
  }

  bool has_server_runs() const {
    for (uint64_t offset = 0; offset < std::min<uint64_t>(seed_count_, 100); ++offset) {
      sim::RunSpec spec;
      sim::make_run_spec(options_.subject, options_.scenario, options_.first_seed + offset,
                         options_.assignments, spec);
      if (sim::is_server_level(spec.params)) return true;
    }
    return false;
  }

  void print_summary() {
    std::string seen_json;
    std::string never_json;
    std::string never_text;
    for (const auto& [name, count] : coverage_.counts(has_server_runs())) {
      if (count == 0) {
        never_json += (never_json.empty() ? "" : ",") + json_string(name);
        never_text += (never_text.empty() ? "" : ", ") + name;
      } else {
        seen_json += fmt::format("{}{}:{}", seen_json.empty() ? "" : ",", json_string(name), count);
      }
    }
    std::string coincided_json;
    for (const auto& [kinds, count] : coincided_) {
      coincided_json +=
          fmt::format("{}{}:{}", coincided_json.empty() ? "" : ",", json_string(kinds), count);
    }
    std::sort(events_.begin(), events_.end());
    const uint64_t median = events_.empty() ? 0 : events_[events_.size() / 2];
    // Record in the summary which flags and seeds this job ran. tools/dev/merge_sweeps.py uses this
    // to check that parallel jobs covered each seed exactly once.
    const std::string shard =
        options_.shard.empty() ? "null"
                               : fmt::format(R"({{"part":"{}","of":[{},{}]}})", options_.shard,
                                             options_.whole_first_seed, options_.whole_last_seed);
    output_json_line(fmt::format(
        R"({{"swept":{{"flags":{},"range":[{},{}],"shard":{}}},)"
        R"("seeds":{},"ok":{},"violations":{},"vacuous":{},"undecided":{},"events":{},)"
        R"("events_median":{},"wall_ns":{},"cpu_ns":{},"seen":{{{}}},"never_seen":[{}],)"
        R"("coincided":{{{}}},"excused":{},"unsupported":{},"remarks":{},)"
        R"("answers":{},"answers_judged":{},"activity":{},"properties":{},)"
        R"("digest":"{:016x}"}})"
        "\n",
        json_string(flags_), options_.first_seed, options_.last_seed, shard, seed_count_, ok_count_,
        violation_count_, vacuous_count_, undecided_count_, event_count_, median, elapsed_ns(),
        cpu_ns_, seen_json, never_json, coincided_json, counts_json(excuses_), unsupported_count_,
        counts_json(remarks_), answers_.all, answers_.judged, sim::activity_json(trial_.activity),
        properties_json(properties_), digest_sum_));
    // A shard that a scheduler has ended must not look finished.
    const bool is_cancelled = interrupted == SIGTERM && !options_.shard.empty();
    if (!options_.out_directory.empty() && !is_cancelled) {
      // If a sweep is divided among several jobs, they may all write into the same directory. So
      // each job uses a file name of its own, such as sweep-3-8.json for part 3 of 8.
      std::string part = options_.shard.empty() ? "" : "-" + options_.shard;
      std::replace(part.begin(), part.end(), '/', '-');
      write_text_file(fmt::format("{}/sweep{}.json", options_.out_directory, part), json_lines_);
    }
    if (options_.json) return;
    const uint64_t cpu_ms = std::max<uint64_t>(1, cpu_ns_ / 1'000'000);
    const bool has_programs = options_.subject.has_programs();
    fmt::print("{}: {} ok, {}, {} vacuous, {} undecided{}\n", counted(seed_count_, "seed"),
               ok_count_, counted(violation_count_, "violation"), vacuous_count_, undecided_count_,
               has_programs ? fmt::format(", {} unsupported", unsupported_count_) : "");
    if (has_programs) {
      fmt::print("{} simulated seconds in {} ms, with {} ms of CPU time\n",
                 with_commas(sim_ms_ / 1000), with_commas(elapsed_ns() / 1'000'000),
                 with_commas(cpu_ms));
    } else {
      fmt::print("{} (median {} per seed) in {} ms, or {} events per CPU second\n",
                 counted(event_count_, "event"), with_commas(median),
                 with_commas(elapsed_ns() / 1'000'000), with_commas(event_count_ * 1000 / cpu_ms));
    }
    for (const auto& [kind, seeds] : failed_seeds_by_kind_) {
      fmt::print("{}, first with seed {}: {}\n", counted(seeds.size(), "time"),
                 *std::min_element(seeds.begin(), seeds.end()), kind);
    }
    if (answers_.all > 0) {
      const uint64_t permille = 1000 * answers_.judged / answers_.all;
      fmt::print("{}.{} % of {} were judged\n", permille / 10, permille % 10,
                 counted(answers_.all, "answer"));
    }
    fmt::print("{}{}{}", properties_text(properties_), excuses_text(excuses_),
               remarks_text(remarks_));
    // After an early stop, the list would be long, and would only distract from the violation.
    const bool stopped_early = options_.stop_at_first && violation_count_ > 0;
    if (!never_text.empty() && !stopped_early) {
      fmt::print("not tested, because it happened in no run: {}\n", never_text);
    }
    if (!stopped_early) fmt::print("{}", coverage_.gaps_text());
    if (has_programs && violation_count_ > 0) {
      fmt::print("{}", shrink_advice(first_violation_, flags_));
    }
  }

  const SweepOptions& options_;
  const Trial& trial_;
  const std::string flags_ =
      run_flags(options_.cluster_flag, options_.scenario_name, options_.assignments);
  Shared* shared_ = nullptr;
  std::vector<Worker> workers_;
  const WallClock::time_point began_;
  WallClock::time_point next_progress_ = began_;
  bool progress_shown_ = false;
  sim::ExcuseCounts excuses_;
  sim::AnswerCounts answers_;
  uint64_t seed_count_ = 0;
  uint64_t digest_sum_ = 0;
  uint64_t ok_count_ = 0;
  uint64_t violation_count_ = 0;
  uint64_t first_violation_ = kNoSeed;
  uint64_t vacuous_count_ = 0;
  uint64_t undecided_count_ = 0;
  uint64_t unsupported_count_ = 0;
  uint64_t sim_ms_ = 0;
  std::map<std::string, uint64_t> remarks_;
  sim::Properties properties_;
  Coverage coverage_{options_.subject};
  uint64_t event_count_ = 0;
  uint64_t cpu_ns_ = 0;
  std::vector<uint64_t> events_;
  // The failed seeds, grouped by the kind of failure. The kind is the result of fingerprint(),
  // which names the check that has failed.
  std::map<std::string, std::vector<uint64_t>> failed_seeds_by_kind_;
  // For each pair of fault kinds, such as "crash+partition", the number of runs in which faults of
  // both kinds were active at the same time.
  std::map<std::string, uint64_t> coincided_;
  std::string json_lines_;  // see output_json_line()
};

}  // namespace

int sweep(const SweepOptions& options) {
  // Create the directory before the first seed runs. Otherwise, an invalid path would only be
  // noticed at the first failure.
  if (!options.out_directory.empty()) {
    const std::string directory = options.out_directory + "/";
    std::error_code ignored;  // the next line finds the same error
    std::filesystem::create_directories(directory, ignored);
    const bool there = mkdir(directory.c_str(), 0777) == 0 || errno == EEXIST;
    if (!there || access(directory.c_str(), W_OK | X_OK) != 0) {
      fmt::print(stderr, "{}: --out {}: {}\n", program_name(), options.out_directory,
                 std::strerror(errno));
      return kExitEnvironment;
    }
  }
  const WallClock::time_point began = WallClock::now();
  const Trial trial = options.subject.has_programs() ? try_without_faults(options) : Trial();
  if (trial.exit_code != kExitOk) return trial.exit_code;
  const int code = Sweep(options, trial, began).run();
  if (interrupted != 0) {
    fmt::print(stderr, "{}: interrupted; the summary covers only the seeds that had finished\n",
               program_name());
  }
  if (interrupted == SIGTERM) return 128 + SIGTERM;
  // Seeds that have not run are no success.
  return interrupted != 0 && code == kExitOk ? kExitUndecided : code;
}

}  // namespace tally::tools
