#include "sim/cli/sweep/sweep.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <optional>

#include "core/integers.h"
#include "core/text.h"
#include "sim/cli/output/dropped_variables.h"
#include "sim/cli/output/output.h"
#include "sim/cli/output/progress_line.h"
#include "sim/cli/output/style.h"
#include "sim/cli/output/wording.h"
#include "sim/cli/runner/child_runner.h"
#include "sim/cli/runner/own_files.h"
#include "sim/cli/runner/shared_runs.h"
#include "sim/cli/runner/supervisor.h"
#include "sim/cli/sweep/coverage.h"
#include "sim/cli/sweep/junit.h"
#include "sim/cli/sweep/sweep_checkers.h"
#include "sim/cli/sweep/sweep_page.h"
#include "sim/cli/sweep/sweep_screen.h"
#include "sim/cli/sweep/sweep_stories.h"
#include "sim/cli/sweep/sweep_summary.h"
#include "sim/cli/sweep/sweep_workers.h"
#include "sim/explain/activity.h"
#include "sim/explain/layout.h"
#include "sim/explain/work_table.h"
#include "sim/plan/levels.h"
#include "sim/plan/page_mark.h"
#include "sim/plan/plan.h"
#include "sim/replay/capsule.h"
#include "sim/world/stages.h"
#include "tally_commit.h"

namespace tally::tools {
namespace {

using sim::RunResult;
using WallClock = std::chrono::steady_clock;

volatile std::sig_atomic_t interrupted = 0;
void on_interrupt(int signal) { interrupted = signal; }

uint64_t lowest_seed(const FailureKind& runs) {
  return std::ranges::min(runs, {}, &sim::FailedRun::seed)->seed;
}

class Sweep {
 public:
  explicit Sweep(SweepOptions options) : options_(std::move(options)) {}

  int run() {
    record_.parts.push_back(
        {flags_, current_folder(), options_.first_seed, options_.last_seed, ""});
    for (const std::string& text : options_.subject.known_failures) record_.known[text];
    struct sigaction action {};
    action.sa_handler = on_interrupt;
    sigaction(SIGINT, &action, nullptr);
    sigaction(SIGTERM, &action, nullptr);
    trial_ =
        supervisor_of(options_.subject).before_sweep(options_, [] { return interrupted != 0; });
    if (trial_.exit_code != kExitOk) {
      fmt::print(stderr, "{}", trial_.shown_failure);
      if (trial_.stops_sweep) return fail_with_trial();
    }
    sim::set_calm_test(trial_.calm_test, options_.subject);
    if (trial_.calm_test) record_.fail_without_faults = trial_.calm_test->failed;
    say(opening_text() +
        dropped_variables_row(options_.subject, trial_.calm_test.get(), trial_.has_passed));
    const WorkerHooks hooks{[&](const RunResult& result) { add_result(result); },
                            [&](const RunResult& result) { add_cut_result(result); },
                            [&] { return should_stop(); }, [&] { return is_out_of_time(); },
                            [&] { progress_.show([&] { return progress_text(); }); }};
    if (!run_workers(options_, trial_.sharing_problem, hooks)) return kExitEnvironment;
    progress_.clear();
    if (trial_.exit_code != kExitOk && !has_violation() &&
        (trial_.exit_code != kExitUnsupported || record_.failures.empty())) {
      fmt::print(stderr, "{}: only the run without faults has a violation\n", program_name());
      return fail_with_trial();
    }
    complete_record();
    if (!options_.out_directory.empty() || !options_.junit_file.empty()) tell_stories();
    const SweepScope scope = options_.shard.empty() ? SweepScope::kWhole : SweepScope::kShard;
    const SweepVerdict verdict = verdict_of(record_, scope);
    save_json(verdict);
    const bool has_page = write_sweep_page(options_, record_, verdict);
    const bool is_written = write_junit(verdict) && has_page;
    print_closing(verdict, scope, is_written);
    if (record_.is_interrupted && options_.json) {
      fmt::print(stderr, "{}: interrupted; the summary covers only the seeds that had finished\n",
                 program_name());
    }
    if (interrupted == SIGTERM) return 128 + SIGTERM;
    return is_written ? verdict.exit_code : kExitEnvironment;
  }

 private:
  int fail_with_trial() const {
    write_sweep_page(options_, {}, {trial_.exit_code, {trial_.failure}});
    write_junit({trial_.exit_code, {trial_.failure}});
    say(verdict_line(trial_.exit_code, "the run without faults has not passed"));
    return interrupted == SIGTERM ? 128 + SIGTERM : trial_.exit_code;
  }

  void say(const std::string& text) const {
    if (!options_.json) fmt::print("{}", text);
    std::fflush(stdout);
  }

  std::string opening_text() const {
    std::string text = fmt::format("sweeping the seeds {}..{} at commit {}", options_.first_seed,
                                   options_.last_seed, commit_id());
    if (trial_.activity.empty()) return sim::wrapped("", text);
    const sim::ClusterSource& source = options_.subject.source;
    text = fmt::format("{}: {}{}; {}",
                       source.command ? source.command->argument(0)
                                      : std::filesystem::path(source.file).filename().string(),
                       source.command ? "a test" : counted(trial_.activity.size(), "node"),
                       trial_.has_passed ? ", ok without faults" : "", text);
    return sim::wrapped("", text) + shared_start_row();
  }

  // A failure that needs some hash seed is then rarer than the count of seeds suggests.
  std::string shared_start_row() const {
    const auto is_about_boot = [](const std::string& one) { return one.starts_with("boot_seed"); };
    if (!trial_.calm_test || !trial_.calm_test->has_long_solo || !options_.scenario.swarm() ||
        options_.last_seed <= sim::kLastUnsharedTestSeed ||
        options_.scenario.params().has_boot_seed() ||
        std::ranges::any_of(options_.assignments, is_about_boot))
      return {};
    return labelled("note",
                    fmt::format("most seeds above {} share the test's start with others, and so "
                                "its hash seeds and random numbers; --set boot_seed=0 gives each "
                                "its own",
                                sim::kLastUnsharedTestSeed));
  }

  uint64_t elapsed_ns() const {
    return static_cast<uint64_t>(
        std::chrono::duration_cast<std::chrono::nanoseconds>(WallClock::now() - began_).count());
  }

  bool has_violation() const { return record_.count(RunResult::Verdict::kViolation) > 0; }
  bool has_stopped_early() const { return options_.stop_at_first && has_new_violation_; }

  bool is_out_of_time() const {
    return options_.wall_ns_max > 0 && elapsed_ns() >= options_.wall_ns_max;
  }
  bool should_stop() const { return interrupted != 0 || has_stopped_early() || is_out_of_time(); }

  void add_result(const RunResult& result) {
    if (has_stopped_early()) return;  // how far the workers have run ahead is chance
    ++record_.seed_count;
    ++(result.is_known() ? record_.known[result.violation->known_as]
                         : record_.verdicts[result.verdict]);
    add_work(result.work, record_.work);
    digest_sum_ += result.digest;
    record_.event_count += result.event_count;
    events_.push_back(result.event_count);
    record_.cpu_ns += result.cpu_ns;
    record_.raft_run_count += result.raft_run_count;
    record_.raft_cpu_ns += result.raft_cpu_ns;
    record_.answer_count += result.answers.all;
    record_.judged_answer_count += result.answers.judged;
    record_.add_outage(static_cast<uint64_t>(result.longest_without_service.count()), result.seed);
    for (const auto& [reason, count] : result.excuses) record_.excused[reason] += count;
    for (const auto& [remark, count] : result.remarks) record_.remarks[printable(remark)] += count;
    if (!result.sharing_problem.empty()) ++record_.remarks[boots_anew_text(result.sharing_problem)];
    sim_ms_ += static_cast<uint64_t>(result.sim_time / sim::ms(1));
    coverage_.add(result);
    note_checkers(options_, result, record_);
    for (const sim::Property& property : result.properties)
      add_property(property, record_.properties);
    for (const auto& [first, second] : result.faults_coincided)
      ++record_.coincided[sim::fault_name(first) + "+" + sim::fault_name(second)];
    if (!result.is_ok() && !result.is_known()) add_failure(result);
  }

  void add_cut_result(const RunResult& result) {
    add_result(result);
    for (sim::FailedRun& run : record_.failures) run.is_cut_short |= run.seed == result.seed;
  }

  void add_failure(const RunResult& result) {
    sim::FailedRun run;
    run.seed = result.seed;
    run.event_count = result.event_count;
    run.verdict = result.verdict;
    run.kind = fingerprint(result);
    run.message = message_of(result);
    if (result.violation) run.short_kind = short_fingerprint(*result.violation);
    run.replay = run_command_line(run.seed, flags_);
    sim::RunSpec spec;
    const bool has_spec =
        make_run_spec(options_.subject, options_.scenario, run.seed, options_.assignments, spec)
            .empty();
    progress_.clear();
    Json line = Json::object({{"verdict", to_string(run.verdict)},
                              {"seed", run.seed},
                              {"events", run.event_count},
                              {"violation", violation_json(result)},
                              {"reason", Json::null_if_empty(result.reason)},
                              {"replay", run.replay},
                              {"commit", commit_id()},
                              {"level", sim::level_name(spec.params)}});
    if (!spec.strategies.empty()) line.add("strategies", Json::array_of(spec.strategies));
    add_also(result, line);
    output_json(line);
    has_new_violation_ |= result.violation && !record_.fail_without_faults.contains(run.kind);
    say(announcement_of(record_.failures.emplace_back(run), result.violation, spec));
    for (const sim::Violation& other : result.also) {
      run.kind = fingerprint(other);
      run.short_kind = short_fingerprint(other);
      run.message = other.message;
      say(announcement_of(record_.failures.emplace_back(run), other, spec));
    }
    if (options_.out_directory.empty() || !has_spec) return;
    write_own_file(
        capsule_path(options_, run.seed), FileKind::kCapsule,
        sim::capsule_text(sim::make_capsule(spec, result, commit_id(), options_.scenario)));
  }

  std::string announcement_of(const sim::FailedRun& run,
                              const std::optional<sim::Violation>& violation,
                              const sim::RunSpec& spec) {
    const std::string offer =
        violation && !options_.subject.source.command ? wording_.after_violation(*violation) : "";
    if (options_.is_verbose) {
      return sim::wrapped_lines(fmt::format("seed {}: {}: {}{}\n  commit {}{}\n", run.seed,
                                            to_string(run.verdict),
                                            violation ? run.kind + "\n  " : "", run.message.text(),
                                            commit_id(), level_text(spec))) +
             labelled_command("  replay", run.replay) + offer;
    }
    if (!novelties_.is_new(run)) return {};
    sim::FailureText message = run.message;
    if (violation && violation->oracle == sim::Oracle::kCheck && has_users_code(spec.subject)) {
      // A stack takes longer than a seed, so only the first crash of each kind gets one.
      ChildRunner runner(kNoWallLimitNs);
      runner.shows_stacks = true;
      const RunResult again = runner.run(spec);
      if (again.violation && fingerprint(again) == run.kind) message = again.violation->message;
    }
    const bool has_story = violation && violation->oracle != sim::Oracle::kExpectation;
    return "\n" + failure_text(run.verdict, run.kind, run.seed, message) + offer +
           labelled_command("  details", has_story ? fmt::format("{} explain {}{}", program_name(),
                                                                 run.seed, flags_)
                                                   : run.replay);
  }

  // Outputs one line of JSON: to stdout if --json is set, and to sweep.json (written later) if
  // there is an output directory.
  void output_json(const Json& object) {
    if (options_.json) fmt::print("{}", object.line());
    if (!options_.out_directory.empty()) json_lines_ += object.line();
  }

  std::string progress_text() const {
    const uint64_t done = record_.seed_count;
    const uint64_t total = options_.last_seed - options_.first_seed + 1;
    const uint64_t ns = std::max<uint64_t>(1, elapsed_ns());
    const double rate = static_cast<double>(done) * 1e9 / static_cast<double>(ns);
    std::optional<uint64_t> left_s;
    if (done > 0) left_s = static_cast<uint64_t>(static_cast<double>(total - done) / rate);
    if (options_.wall_ns_max > 0) {
      const uint64_t to_limit =
          options_.wall_ns_max > ns ? (options_.wall_ns_max - ns) / 1'000'000'000 : 0;
      left_s = std::min(left_s.value_or(to_limit), to_limit);
    }
    return fmt::format("{} of {} seeds, {:.{}f} per second, {} failed{}", done, total, rate,
                       rate < 10 ? 1 : 0, record_.count(sim::RunResult::Verdict::kViolation),
                       left_s ? fmt::format(", {} s left", *left_s) : "");
  }

  bool has_server_runs() const {
    for (uint64_t offset = 0; offset < std::min<uint64_t>(record_.seed_count, 100); ++offset) {
      sim::RunSpec spec;
      sim::make_run_spec(options_.subject, options_.scenario, options_.first_seed + offset,
                         options_.assignments, spec);
      if (sim::is_server_level(spec.params)) return true;
    }
    return false;
  }

  void complete_record() {
    record_.wall_ns = elapsed_ns();
    record_.add_activity(trial_.activity);
    record_.is_interrupted = interrupted != 0;
    record_.seen = coverage_.counts(has_server_runs());
    const std::vector<std::string>& required = options_.subject.required_states;
    record_.required.insert(required.begin(), required.end());
    std::sort(events_.begin(), events_.end());
  }

  uint64_t median_events() const { return events_.empty() ? 0 : events_[events_.size() / 2]; }

  std::string tables_text() const {
    const uint64_t cpu_ms = std::max<uint64_t>(1, record_.cpu_ns / 1'000'000);
    const std::string wall_ms = with_commas(record_.wall_ns / 1'000'000);
    std::string text = verdicts_text(record_, wording_.expects_unsupported);
    if (!wording_.counts_events) {
      text += fmt::format("{} simulated seconds in {} ms, with {} ms of CPU time\n",
                          with_commas(sim_ms_ / 1000), wall_ms, with_commas(cpu_ms));
    } else {
      text += fmt::format("{} (median {} per seed) in {} ms, or {} events per CPU second\n",
                          counted(record_.event_count, "event"), with_commas(median_events()),
                          wall_ms, with_commas(record_.event_count * 1000 / cpu_ms));
    }
    for (const FailureKind& runs : kinds_of(record_)) {
      text += fmt::format("{}, first with seed {}: {}\n", counted(runs.size(), "time"),
                          lowest_seed(runs), printable(runs.front()->kind));
    }
    return sim::wrapped_lines(text + checks_text(record_) +
                              (has_stopped_early() ? "" : untested_text(record_)));
  }

  void print_closing(const SweepVerdict& verdict, SweepScope scope, bool is_written) const {
    if (options_.json) {
      for (const std::string& reason : undone_work(record_, scope))
        fmt::print(stderr, "{}: {}\n", program_name(), reason);
      return;
    }
    for (const auto& [kind, story] : record_.stories) {
      // An expectation that cannot be shrunk has nothing to tell but its message.
      if (story.explain.empty() && kind.starts_with(name_of(sim::Oracle::kExpectation))) continue;
      if (options_.shrink_ns > 0) say("\n" + told_story(kind, story));
    }
    if (options_.is_verbose) say(tables_text());
    Closing closing{.gaps = coverage_.gaps(),
                    .directory = options_.out_directory,
                    .is_written = is_written,
                    .has_stopped_early = has_stopped_early(),
                    .is_verbose = options_.is_verbose};
    if (scope == SweepScope::kShard)
      closing.gaps.push_back("this is only shard " + options_.shard +
                             ", and `merge` judges the whole");
    say("\n" + closing_text(record_, verdict, closing));
  }

  void tell_stories() {
    const auto heartbeat = [&](const std::string& activity) {
      progress_.show([&] { return activity; });
      return interrupted == 0;
    };
    add_stories(options_, heartbeat, record_);
    progress_.clear();
  }

  void save_json(const SweepVerdict& verdict) {
    // With this, `tallysim merge` checks that parallel jobs have covered each seed exactly once.
    const Json whole = Json::array({options_.whole_first_seed, options_.whole_last_seed});
    const Json swept =
        Json::object({{"flags", flags_},
                      {"folder", current_folder()},
                      {"range", Json::array({options_.first_seed, options_.last_seed})},
                      {"shard", options_.shard.empty()
                                    ? Json()
                                    : Json::object({{"part", options_.shard}, {"of", whole}})}});
    Json summary = Json::object({{"swept", swept}});
    add_totals(record_, verdict, summary);
    output_json(summary.add({{"events_median", median_events()},
                             {"activity", sim::activity_json(trial_.activity)},
                             {"digest", fmt::format("{:016x}", digest_sum_)}}));
    // A shard that a scheduler has ended must not look finished.
    const bool is_cancelled =
        record_.is_interrupted && interrupted == SIGTERM && !options_.shard.empty();
    if (options_.out_directory.empty() || is_cancelled) return;
    write_own_file(results_path(options_), FileKind::kResults, json_lines_);
  }

  bool write_junit(const SweepVerdict& verdict) const {
    return options_.junit_file.empty() ||
           write_text_file(options_.junit_file, junit_xml(record_, verdict));
  }

  SweepOptions options_;
  const Wording& wording_ = wording_of(options_.subject);
  const std::string flags_ =
      run_flags(options_.choice, options_.scenario_name, options_.assignments);
  const WallClock::time_point began_ = WallClock::now();
  ProgressLine progress_{std::chrono::nanoseconds(options_.progress_ns)};
  Trial trial_;
  Novelties novelties_;
  bool has_new_violation_ = false;  // and not only tests that fail without faults
  sim::SweepRecord record_;
  Coverage coverage_{options_.subject};
  uint64_t digest_sum_ = 0;
  uint64_t sim_ms_ = 0;
  std::vector<uint64_t> events_;  // of each run
  std::string json_lines_;        // see output_json()
};

// Returns what the sweep may write under this name for one of its seeds, or nullopt.
std::optional<FileKind> kind_of_seed_file(const SweepOptions& options, const std::string& name) {
  const size_t dash = name.find('-');
  if (dash == name.npos) return std::nullopt;
  std::string_view rest = std::string_view(name).substr(dash + 1);
  const std::optional<uint64_t> number = take_integer<uint64_t>(rest);
  if (!number) return std::nullopt;
  const uint64_t seed = *number;
  const bool is_swept = seed >= options.first_seed && seed <= options.last_seed;
  if (!is_swept && seed < sim::kFirstRaftSeed) return std::nullopt;
  if (capsule_path(options, seed).ends_with("/" + name)) return FileKind::kCapsule;
  const int ordinal = rest.starts_with('-') ? leading_integer<int>(rest.substr(1)).value_or(1) : 1;
  if (options.shrink_ns > 0 && name == story_name(seed, ordinal)) return FileKind::kStory;
  return std::nullopt;
}

// Nobody knows yet which seeds will fail, so this asks for the names of all.
bool may_take_all_names(const SweepOptions& options) {
  bool is_allowed = may_take_name(page_path(options.out_directory), FileKind::kPage);
  is_allowed &= may_take_name(results_path(options), FileKind::kResults);
  std::error_code ignored;  // sweep() makes the directory, or reports the error
  for (const auto& entry : std::filesystem::directory_iterator(options.out_directory, ignored)) {
    if (const std::optional<FileKind> kind = kind_of_seed_file(options, entry.path().filename()))
      is_allowed &= may_take_name(entry.path(), *kind);
  }
  return is_allowed;
}

}  // namespace

std::string capsule_path(const SweepOptions& options, uint64_t seed) {
  return fmt::format("{}/seed-{}.capsule", options.out_directory, seed);
}

std::string results_path(const SweepOptions& options) {
  // If a sweep is divided among several jobs, they may all write into the same directory. So each
  // job uses a file name of its own, such as sweep-3-8.json for part 3 of 8.
  std::string part = options.shard.empty() ? "" : "-" + options.shard;
  std::replace(part.begin(), part.end(), '/', '-');
  return fmt::format("{}/sweep{}.json", options.out_directory, part);
}

int prepare_sweep_files(const SweepOptions& options) {
  const std::string& directory = options.out_directory;
  if (!directory.empty() && !may_take_all_names(options)) return kExitUsage;
  if (const int code = prepare_junit_file(options.junit_file, directory); code != kExitOk)
    return code;
  if (directory.empty()) return kExitOk;
  // If this sweep ends without results, `merge` must not take older ones for them.
  unlink(results_path(options).c_str());
  return remove_page(directory) ? kExitOk : kExitUsage;
}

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
    // A test sees the user's folder, but must not see this one fill up.
    if (options.subject.source.command && std::filesystem::is_empty(directory, ignored))
      write_text_file(directory + std::string(sim::kFolderMark), "");
  }
  return Sweep(options).run();
}

}  // namespace tally::tools
