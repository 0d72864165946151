#include "lib/simulator/shrink.h"

#include <fmt/format.h>
#include <sys/resource.h>
#include <unistd.h>

#include <chrono>
#include <csignal>
#include <cstdio>
#include <deque>
#include <filesystem>
#include <utility>

#include "core/text.h"
#include "lib/simulator/child_runner.h"
#include "lib/simulator/confirm.h"
#include "lib/simulator/load.h"
#include "lib/simulator/output.h"
#include "lib/simulator/run.h"
#include "lib/simulator/shared_runs.h"
#include "sim/replay/capsule.h"
#include "sim/replay/json.h"
#include "sim/replay/shrink.h"
#include "sim/world/stages.h"
#include "tally_commit.h"

namespace tally::tools {
namespace {

using sim::RunSpec;
using sim::ShrinkResult;
using WallClock = std::chrono::steady_clock;

// The timeout of a run, in nanoseconds of real time. Normal runs take only milliseconds, so a run
// that reaches this timeout is in an endless loop.
constexpr uint64_t kRunWallNsMax = 20'000'000'000;

volatile std::sig_atomic_t is_shrink_interrupted = 0;

// The first Ctrl-C ends the shrinking as its time limit would, and the second ends the program.
void stop_shrinking(int signal) {
  is_shrink_interrupted = 1;
  static_cast<void>(std::signal(signal, SIG_DFL));
}

// Shows one line of progress on the terminal while a failing run is being simplified, for example
// how many faults are left. If stderr is not a terminal, nothing is shown.
class Progress {
 public:
  void show(std::string_view step, const RunSpec& best, uint64_t run_count) {
    if (!on_ || WallClock::now() < next_) return;
    next_ = WallClock::now() + std::chrono::milliseconds(200);
    fmt::print(stderr, "\r\x1b[Krun {}: faults {}, nodes {}, operations {}, noise {}; step: {}",
               run_count, best.plan.size(), best.params.nodes(), best.operations.size(),
               best.noise.size(), step);
    std::fflush(stderr);
    shown_ = true;
  }
  void clear() {
    if (shown_) fmt::print(stderr, "\r\x1b[K");
    std::fflush(stderr);
  }

 private:
  const bool on_ = isatty(STDERR_FILENO) != 0;
  WallClock::time_point next_ = WallClock::now();
  bool shown_ = false;
};

// Runs variations of real programs side by side. Each job has a boot of its own.
std::vector<sim::SeedReport> run_together(std::deque<ChildRunner>& runners,
                                          const std::vector<RunSpec>& specs, const RunSpec* base) {
  for (size_t i = 0; i < specs.size(); ++i) {
    runners[i].begin(specs[i],
                     base != nullptr ? last_common_stage(*base, specs[i]).value_or(0) : 0);
  }
  std::vector<sim::SeedReport> reports;
  for (size_t i = 0; i < specs.size(); ++i) reports.push_back(runners[i].finish(specs[i]));
  return reports;
}

// How many faults, nodes, operations and so on a run has. These numbers are printed before and
// after shrinking, to show how much simpler the run has become.
struct Size {
  uint64_t faults = 0;
  int64_t nodes = 0;
  int64_t operations = 0;
  uint64_t noise = 0;
  int64_t events = 0;
};

Size size_before(const RunSpec& spec, const sim::SeedReport& report) {
  return {spec.plan.size(), spec.params.nodes(), report.record().operation_size(),
          static_cast<uint64_t>(report.record().noise_size()), report.events()};
}

Size size_after(const ShrinkResult& result) {
  const int64_t operations = result.spec.operations.empty()
                                 ? result.after.operations()
                                 : static_cast<int64_t>(result.spec.operations.size());
  return {result.spec.plan.size(), result.spec.params.nodes(), operations, result.spec.noise.size(),
          result.after.events()};
}

void print_text(const ShrinkResult& result, const Size& before, const Size& after,
                const ShrinkOptions& options, uint64_t cpu) {
  fmt::print("{}\n  {}\n", fingerprint(result.after), result.after.message());
  const auto row = [](const char* what, auto from, auto to) {
    fmt::print("  {:<11} {:>7} -> {}\n", what, from, to);
  };
  row("faults", before.faults, after.faults);
  row("nodes", before.nodes, after.nodes);
  row("operations", before.operations, after.operations);
  row("noise", before.noise, after.noise);
  row("events", before.events, after.events);
  for (const sim::RemovalTrial& without : result.without) {
    fmt::print("  without {}: {}\n", without.what, without.outcome);
  }
  fmt::print(
      "{} after {}, {}.{:01} s of CPU\n",
      result.minimal ? "minimal (no single part can be removed)" : "not minimal (time ran out)",
      counted(result.run_count, "run"), cpu / 1'000'000'000, cpu / 100'000'000 % 10);
  if (!result.warning.empty()) fmt::print("{}\n", result.warning);
  fmt::print("written: {}\nreplay: {} run --scenario {}\n", options.out, program_name(),
             shell_word(options.out));
}

void print_json(const ShrinkResult& result, const Size& before, const Size& after,
                const ShrinkOptions& options, uint64_t cpu) {
  const auto size_json = [](const Size& size) {
    return sim::Json::object({{"faults", size.faults},
                              {"nodes", size.nodes},
                              {"ops", size.operations},
                              {"noise", size.noise},
                              {"events", size.events}});
  };
  const sim::Json all = sim::Json::object(
      {{"fingerprint", fingerprint(result.after)},
       {"message", result.after.message()},
       {"before", size_json(before)},
       {"after", size_json(after)},
       {"minimal", result.minimal},
       {"runs", result.run_count},
       {"cpu_ns", cpu},
       {"out", options.out},
       {"replay", program_name() + " run --scenario " + shell_word(options.out)}});
  fmt::print("{}", all.line());
}

// If the run fails only an expectation of `scenario`, puts that one into `kept`, or returns why it
// cannot be kept.
std::string keep_failed_expectation(const sim::Scenario& scenario, const RunSpec& spec,
                                    sim::Scenario& kept) {
  if (scenario.expect().empty()) return {};
  const sim::SeedReport report = ChildRunner(kRunWallNsMax, scenario).run(spec);
  if (report.oracle() != "expectation") return {};
  for (const sim::Expect& expect : scenario.expect()) {
    for (const std::string& note : expect.never_seen()) {
      if (!report.message().starts_with(fmt::format("note {} ", note))) continue;
      kept.add_expect()->add_never_seen(note);
      return {};
    }
  }
  return fmt::format(
      "an expectation does not hold: {}. Shrinking cannot show why, because it would remove what "
      "the expectation needs. Of all expectations, it can keep only never_seen. To follow this "
      "run, use `{} run` with --trace text",
      report.message(), program_name());
}

}  // namespace

int shrink_command(const SubjectChoice& choice, const ShrinkOptions& options) {
  if (options.source.empty() == !options.seed_given) {
    return usage_error("shrink needs exactly one of these: a file (CAPSULE) or --seed N");
  }
  if (!options.source.empty() && !options.scenario.empty()) {
    return usage_error(
        "--scenario can only be used with --seed; leave it out, because the file already describes "
        "the whole run");
  }
  LoadedRun loaded;
  std::string error =
      load(choice, options.source.empty() ? options.scenario : options.source, loaded);
  if (!error.empty()) return load_error(loaded, error);
  const uint64_t seed = options.seed_given ? options.seed : seed_of(RunOptions(), loaded.scenario);
  RunSpec spec;
  error = spec_of(loaded, seed, options.assignments, spec);
  if (!error.empty()) return load_error(loaded, error);

  // Check immediately whether the output file can be written. Otherwise, the user would notice a
  // wrong path only after a minute of work.
  if (!may_write_file(options.out)) return kExitEnvironment;
  sim::Scenario kept;
  error = keep_failed_expectation(loaded.scenario, spec, kept);
  if (!error.empty()) {
    fmt::print(stderr, "{}: {}\n", program_name(), error);
    return kExitUndecided;
  }
  Progress progress;
  constexpr uint64_t kMinuteNs = 60'000'000'000;
  const uint64_t wall_ns_max =
      options.wall_ns_max.value_or(spec.subject.has_programs() ? 5 * kMinuteNs : kMinuteNs);
  const auto until = WallClock::now() + std::chrono::nanoseconds(wall_ns_max);
  sim::ShrinkHooks hooks;
  std::deque<ChildRunner> runners;
  while (runners.size() < options.jobs) runners.emplace_back(kRunWallNsMax, kept);
  ChildRunner& runner = runners.front();
  bool has_failing_run = false;
  // From then on, there is something to write.
  const auto allow_interruptions = [&] {
    if (std::exchange(has_failing_run, true)) return;
    for (ChildRunner& one : runners) one.is_cancelled = hooks.out_of_time;
    for (const int signal : {SIGINT, SIGTERM})
      static_cast<void>(std::signal(signal, stop_shrinking));
  };
  bool has_lost_a_run = false;
  hooks.out_of_time = [&] {
    return is_shrink_interrupted != 0 || (wall_ns_max > 0 && WallClock::now() >= until);
  };
  hooks.run = [&](const RunSpec& candidate) {
    sim::SeedReport report = runner.run(candidate);
    if (has_failing_run && hooks.out_of_time()) {
      has_lost_a_run = true;  // the signal may have hit it too
      report = report_of_limit(candidate.seed, "cancelled");
    }
    allow_interruptions();
    return report;
  };
  hooks.job_count = options.jobs;
  hooks.run_together = [&](const std::vector<RunSpec>& candidates, const RunSpec& base) {
    auto reports = run_together(runners, candidates, has_failing_run ? &base : nullptr);
    allow_interruptions();
    return reports;
  };
  hooks.progress = [&](std::string_view step, const RunSpec& best, uint64_t run_count) {
    progress.show(step, best, run_count);
  };
  const std::string expected = loaded.capsule ? fingerprint(*loaded.capsule) : std::string();
  ShrinkResult result = shrink(spec, expected, hooks);
  if (!kept.expect().empty()) result.expectation = kept.expect(0);
  if (has_lost_a_run) {
    result.minimal = false;
    for (sim::RemovalTrial& trial : result.without) trial.outcome = "not tried";
  }
  if (result.error.empty() && spec.subject.has_programs()) {
    progress.show("confirm", result.spec, result.run_count);
    if (is_shrink_interrupted == 0) {
      // The run is known from a copy of its boot. It must be the same from nothing.
      runner.is_cancelled = [] { return is_shrink_interrupted != 0; };
      const sim::SeedReport confirmed = run_confirmed(
          result.spec, [&](const RunSpec& one) { return runner.run(one); },
          [&](const RunSpec&) { return result.after; });
      if (is_shrink_interrupted == 0) result.after = confirmed;
    }
    if (fingerprint(result.after) != fingerprint(result.before)) {
      progress.clear();
      fmt::print(stderr,
                 "{}: the shrunken run does not repeat, which is a limit of the simulator\n",
                 program_name());
      return kExitUnsupported;
    }
    result.spec.subject.cluster_file = cluster_path_in(options.out, spec.subject);
  }
  for (ChildRunner& one : runners) one.stop();
  progress.clear();
  if (result.before.has_sharing_problem()) {
    fmt::print(stderr, "remark: {}\n", boots_anew_text(result.before.sharing_problem()));
  }
  if (!result.error.empty()) {
    fmt::print(stderr, "{}: {}\n", program_name(), result.error);
    if (loaded.capsule) {
      fmt::print(
          stderr, "{}",
          changed_inputs_text(sim::changed_inputs(loaded.capsule->input(), result.before.input())));
    }
    return result.before.verdict() == "unsupported" ? kExitUnsupported : kExitUndecided;
  }
  const std::string origin = fmt::format("seed {} at commit {}", seed, commit_id());
  const std::string name = std::filesystem::path(options.out).stem().string();
  if (!write_text_file(options.out, shrunken_scenario_text(result, name, origin))) {
    return kExitEnvironment;
  }
  const uint64_t cpu = cpu_ns(RUSAGE_SELF) + cpu_ns(RUSAGE_CHILDREN);
  const Size before = size_before(spec, result.before);
  (options.json ? print_json : print_text)(result, before, size_after(result), options, cpu);
  return kExitOk;
}

}  // namespace tally::tools
