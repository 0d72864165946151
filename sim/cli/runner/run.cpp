#include "sim/cli/runner/run.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <optional>
#include <utility>

#include "core/check.h"
#include "core/counter/history.h"
#include "core/text.h"
#include "sim/cli/output/output.h"
#include "sim/cli/output/overview.h"
#include "sim/cli/output/progress_line.h"
#include "sim/cli/output/style.h"
#include "sim/cli/runner/child_runner.h"
#include "sim/cli/runner/confirm.h"
#include "sim/cli/runner/crash_reports.h"
#include "sim/cli/runner/crash_stack.h"
#include "sim/cli/runner/load.h"
#include "sim/cli/runner/own_files.h"
#include "sim/cli/runner/seeds.h"
#include "sim/cli/runner/supervisor.h"
#include "sim/explain/layout.h"
#include "sim/replay/capsule.h"
#include "sim/world/stages.h"
#include "tally_commit.h"

namespace tally::tools {
namespace {

using sim::ReplayOutcome;
using sim::RunResult;
using sim::RunSpec;
using WallClock = std::chrono::steady_clock;

// The current run, and the function that prints its result. They are global so that the handler of
// a failed CHECK can still print the result before the program exits.
sim::World* current_world = nullptr;
const ResultHandler* current_result_handler = nullptr;

void report_failed_check(const std::string& message) {
  if (current_world == nullptr) {
    fmt::print(stderr, "{}\n", message);
    std::abort();
  }
  RunResult result = current_world->result_of_failed_check(message);
  // Tally's own stacks would change its stories with every edit.
  if (result.violation && has_users_code(current_world->spec().subject))
    result.violation->message += crash_stack_text();
  const int code = (*current_result_handler)(*current_world, result, 0);
  std::fflush(stdout);
  _exit(code);
}

// An endless step or a crash ends like a failed CHECK, so that its story is told. A plain run of
// Tally leaves both to a debugger.
RunResult run_for_story(sim::World& world, const sim::Subject& subject) {
  std::optional<CrashReports> crash_reports;
  if (is_tallys_own(subject)) crash_reports.emplace();  // simulate() has them for any other
  return supervisor_of(subject).run(world, INT32_MAX,
                                    [] { report_failed_check("one step of a node does not end"); });
}

}  // namespace

int run_in_this_process(const RunSpec& spec, const ResultHandler& on_result) {
  ChildRunner mild_disk(kNoWallLimitNs);
  if (spec.params.disk().harsh()) mild_disk.start(spec.subject);
  const auto began = WallClock::now();
  sim::World world(spec);
  current_world = &world;
  ProgressLine progress;
  const ResultHandler clear_and_tell = [&](const sim::World& ended, RunResult& how, uint64_t ns) {
    progress.clear();
    return on_result(ended, how, ns);
  };
  if (progress.is_on_terminal() && !spec.trace && spec.trail != stdout) {
    world.set_progress_reader([&](uint64_t event_count) {
      progress.show([&] {
        return fmt::format("simulated {} s, {} events",
                           world.now().time_since_epoch() / std::chrono::seconds(1),
                           with_commas(event_count));
      });
    });
  }
  current_result_handler = &clear_and_tell;
  set_check_handler(report_failed_check);
  // A run that prints throws if it cannot, and the caller handles that.
  RunResult result = spec.explain ? run_for_story(world, spec.subject) : world.run();
  current_world = nullptr;
  progress.clear();
  if (RunSpec again = spec; learn_spins(result, again)) {
    if (spec.trace)
      spec.trace({.words = "a thread spins, so the run begins again and lets it yield"});
    mild_disk.stop();
    return run_in_this_process(again, on_result);
  }
  const auto wall_ns = static_cast<uint64_t>((WallClock::now() - began).count());
  if (spec.params.disk().harsh() && result.violation) {
    result.violation->message +=
        harsh_disk_text(fingerprint(result), mild_disk.run(without_harsh_disk(spec)));
  }
  mild_disk.stop();
  const int code = on_result(world, result, wall_ns);
  std::fflush(stdout);
  return code;
}

std::string flags_of(const SubjectChoice& choice, const RunOptions& options) {
  return run_flags(choice, options.scenario, options.assignments);
}

int prepare_files(const RunOptions& options, RunSpec& spec) {
  const auto refuse = [](const std::string& flag) {
    return usage_error(flag + " needs the programs of a cluster file");
  };
  if (options.traces_calls && !spec.subject.run_flags.contains("--calls")) return refuse("--calls");
  for (const auto& [flag, path] :
       {std::pair("--files", options.files), {"--cores", options.cores}}) {
    if (path.empty()) continue;
    if (!spec.subject.run_flags.contains(flag)) return refuse(flag);
    std::error_code error;
    std::filesystem::create_directories(path, error);
    if (!error && std::filesystem::is_empty(path, error)) continue;
    const int code = usage_error(fmt::format(
        "{} {}: {}", flag, path, error ? error.message() : "the directory is not empty"));
    return error ? kExitEnvironment : code;
  }
  if (options.cores.empty()) return kExitOk;
  // A wrong answer is found out long after it was given, so this takes a run of its own.
  RunSpec first = spec;
  first.waits_for_recovery = false;
  if (const auto scene = ChildRunner(kNoWallLimitNs).run(first).scene) spec.cores_at = scene->at;
  spec.cores = options.cores;
  return kExitOk;
}

int save_files(const RunOptions& options, const sim::World& world, const RunResult& result) {
  int code = kExitOk;
  std::FILE* out = options.json ? stderr : stdout;
  if (!options.cores.empty() && result.cores.empty())
    fmt::print(out, "no core file: no process has crashed, and none runs at a violation\n");
  for (const sim::CoreFile& core : result.cores) {
    std::string command;
    for (const std::string& word : core.command) command += " " + shell_word(word);
    if (core.error.empty()) {
      fmt::print(out, "core file of {}:\n {}\n", printable(core.title), printable(command));
    } else {
      usage_error(fmt::format("--cores {}: {}", options.cores, core.error));
      code = kExitEnvironment;
    }
  }
  const std::string error = options.files.empty() ? "" : world.save_files(options.files);
  if (error.empty()) return code;
  usage_error(fmt::format("--files {}: {}", options.files, error));
  return kExitEnvironment;
}

uint64_t seed_of(const RunOptions& options, const sim::Scenario& scenario) {
  if (options.seed_given) return options.seed;
  return scenario.has_seed() ? static_cast<uint64_t>(scenario.seed()) : 1;
}

std::string load_spec(const SubjectChoice& choice, const RunOptions& options, LoadedRun& loaded,
                      RunSpec& spec) {
  const std::string error = load(choice, options.scenario, loaded);
  if (!error.empty()) return error;
  const uint64_t seed = seed_of(options, loaded.scenario);
  const bool is_calm =
      options.scenario == kNoFaults && seed == kCalmSeed && options.assignments.empty();
  if (loaded.subject.has_test && !is_calm)
    sim::set_calm_test(run_calm_test(loaded.subject), loaded.subject);
  return spec_of(loaded, seed, options.assignments, spec);
}

std::string run_title(const RunOptions& options, const sim::Scenario& scenario) {
  return printable(scenario.has_story() ? scenario.story()
                   : scenario.swarm()   ? "a random run"
                                        : "a run of " + options.scenario);
}

namespace {

bool write_history(const std::string& path, const RunResult& result) {
  std::string text;
  for (const Operation& operation : result.history) write_history_line(operation, text);
  return write_text_file(path, result.jepsen_history.empty() ? text : result.jepsen_history);
}

// Writes a scenario file that contains all random choices of the run explicitly. The user can then
// repeat the run, change it, or keep it as a test.
bool write_plan(const std::string& path, RunSpec spec, const sim::Scenario& from) {
  spec.subject.source = source_in(path, spec.subject);
  sim::Scenario scenario = sim::explicit_scenario(spec);
  scenario.set_name(from.has_name() ? from.name() : fmt::format("seed-{}", spec.seed));
  scenario.set_story(
      from.has_story()
          ? from.story()
          : fmt::format("The run of seed {}, with its random parameters and faults written out.",
                        spec.seed));
  *scenario.mutable_expect() = from.expect();
  return write_text_file(path, std::string(kPlanMark) + sim::scenario_text(scenario));
}

// A variation may not do what its scenario says.
std::string description_text(const sim::Scenario& scenario) {
  if (!scenario.has_story() || scenario.varied()) return {};
  return sim::wrapped(
      "", scenario.has_name() ? scenario.name() + ": " + scenario.story() : scenario.story());
}

// A trace takes the place of the lanes and the main events.
std::string overview_text(const Overview& overview, const RunSpec& spec,
                          const sim::Scenario& scenario, const std::string& summary) {
  if (spec.trace != nullptr) return {};
  return overview.on_one_screen(
      sim::line_count(run_header_text(spec) + description_text(scenario) + summary));
}

// Prepares a run. Reads the scenario named in `options`, stores it in `loaded`, and fills in `spec`
// from it. Prints the seed and the parameters of the run. Returns kExitOk on success, and otherwise
// the exit code for the error.
int prepare(const SubjectChoice& choice, const RunOptions& options, LoadedRun& loaded,
            RunSpec& spec) {
  const std::string error = load_spec(choice, options, loaded, spec);
  if (!error.empty()) return load_error(loaded, error);
  if (!options.history.empty() && !spec.subject.has_counters(spec.params) &&
      !spec.subject.run_flags.contains("--history")) {
    return usage_error(
        "--history works only with counters. To see the requests of this run, use --trace text");
  }
  for (const uint64_t node : options.trace_filter.nodes) {
    if (node <= static_cast<uint64_t>(spec.params.nodes())) continue;
    return usage_error(fmt::format("--node {}: this run has only {}", node,
                                   counted(static_cast<uint64_t>(spec.params.nodes()), "node")));
  }
  for (const auto& [flag, path, kind] :
       {std::tuple("--history", options.history, FileKind::kHistory),
        {"--emit-plan", options.emit_plan, FileKind::kPlan}}) {
    if (path.empty()) continue;
    if (std::error_code ignored; std::filesystem::equivalent(path, options.scenario, ignored))
      return usage_error(fmt::format("{} would replace {}, which is the input", flag, path));
    if (const int code = check_replacement(flag, path, kind); code != kExitOk) return code;
  }
  spec.traces_calls = options.traces_calls;
  spec.takes_stacks = spec.keeps_chronicle = !options.json;
  if (const int code = prepare_files(options, spec); code != kExitOk) return code;
  if (options.trace == "text" || options.traces_calls || !options.trace_filter.selects_all()) {
    const auto printer =
        std::make_shared<TracePrinter>(options.trace_filter, options.json ? stderr : stdout);
    if (!printer->error().empty()) return usage_error(printer->error());
    spec.trace = [printer](const sim::TraceLine& line) { printer->print(line); };
  }
  if (!options.trail.empty()) {
    SeedRange events;
    if (!parse_seeds(options.trail, events).empty()) {
      return usage_error(
          fmt::format("--trail {}: give a range of events, as in 1..64", options.trail));
    }
    spec.trail = stdout;
    spec.trail_first = events.first;
    spec.trail_last = events.last;
  }
  if (!options.emit_plan.empty() && !write_plan(options.emit_plan, spec, loaded.scenario)) {
    return kExitEnvironment;
  }
  fmt::print("{}", options.json ? run_header_json(spec) : run_header_text(spec));
  if (!options.json) fmt::print("{}", description_text(loaded.scenario));
  if (options.prints_parameters && !options.json) fmt::print("{}", parameters_text(spec));
  std::fflush(stdout);
  return kExitOk;
}

// A replay may turn out differently from the original run. We then want to show the first event
// that differs. So this class records a description of each event.
class EventTexts {
 public:
  explicit EventTexts(RunSpec& spec) : file_(open_memstream(&text_, &size_)) {
    CHECK(file_ != nullptr, "no memory for the run's events");
    spec.trail = file_;
    spec.trail_first = 1;
    // The replay is compared with the original run, which has saved hashes only for its first
    // kMarkCountMax events. So there is no need to record more.
    spec.trail_last = sim::Digest::kMarkCountMax;
  }
  ~EventTexts() {
    std::fclose(file_);
    std::free(text_);
  }
  EventTexts(const EventTexts&) = delete;
  EventTexts& operator=(const EventTexts&) = delete;

  // Returns the description of an event, or an empty string if it was not recorded.
  std::string of(uint64_t event) {
    std::fflush(file_);
    const std::string_view all(text_, size_);
    const std::string start = fmt::format("trail {} ", event);
    size_t begin = all.rfind(start, 0) == 0 ? 0 : all.find("\n" + start);
    if (begin == std::string_view::npos) return {};
    begin = std::min(all.size(), begin + (begin > 0 ? 1 : 0) + start.size() + 17);
    return std::string(all.substr(begin, all.find('\n', begin) - begin));
  }

 private:
  char* text_ = nullptr;
  size_t size_ = 0;
  std::FILE* file_;
};

std::string event_range(const sim::Divergence& divergence) {
  return divergence.first == divergence.last
             ? fmt::format("event {}", divergence.first)
             : fmt::format("events {}..{}", divergence.first, divergence.last);
}

std::string outcome_name(ReplayOutcome outcome) {
  switch (outcome) {
    case ReplayOutcome::kReproduced: return "reproduced";
    case ReplayOutcome::kGone: return "gone";
    case ReplayOutcome::kDiverged: return "diverged";
  }
  return "?";
}

// The digest also covers the final states, and for real programs the words of the verdict.
bool is_after_events(const sim::Divergence& divergence, const sim::Capsule& capsule,
                     const RunResult& result) {
  return std::cmp_equal(capsule.events(), result.event_count) &&
         divergence.first > result.event_count;
}

// Explains the outcome of a replay in one or two sentences.
std::string outcome_text(ReplayOutcome outcome, const sim::Divergence& divergence,
                         const sim::Capsule& capsule, const RunResult& result) {
  std::string differs;
  if (!divergence.same && !is_after_events(divergence, capsule, result)) {
    differs =
        fmt::format("this run differs from the recorded one from {} on", event_range(divergence));
  } else if (!divergence.same && !capsule.scenario().has_cluster() &&
             !capsule.scenario().has_command()) {
    differs =
        "the nodes end with other states than in the recorded run, so this program has changed, or "
        "is not deterministic";
  }
  switch (outcome) {
    case ReplayOutcome::kReproduced:
      return fmt::format(
          "reproduced: {}{}", fingerprint(capsule),
          differs.empty() ? "; every event matches the recorded run" : "; " + differs);
    case ReplayOutcome::kGone:
      return fmt::format(
          "gone: the run no longer fails with '{}'{}", fingerprint(capsule),
          differs.empty() ? "; otherwise it matches the recorded run" : "; " + differs);
    case ReplayOutcome::kDiverged: break;
  }
  if (!result.is_ok()) {
    return fmt::format(
        "diverged: this run ends with '{}', but the recorded run ended with '{}'{}{}",
        fingerprint(result), fingerprint(capsule), differs.empty() ? "" : "; " + differs,
        renaming_advice(result, fingerprint(capsule)));
  }
  if (result.test) {
    return fmt::format(
        "diverged: this run passes, but any change moves the delays. Only a new sweep can show "
        "that '{}' is fixed",
        fingerprint(capsule));
  }
  const auto first_fault = static_cast<uint64_t>(capsule.first_fault_event());
  return fmt::format(
      "diverged at {}, {} (event {}): the run has changed with the current code.\n"
      "  That run passes, but this does not show that the failure '{}' is fixed",
      event_range(divergence),
      divergence.last < first_fault         ? "before the first fault"
      : divergence.first > first_fault      ? "with unmodified programs, after the first fault"
      : divergence.first == divergence.last ? "exactly at the first fault"
                                            : "possibly before the first fault",
      first_fault, fingerprint(capsule));
}

std::string nondeterminism_text(ReplayOutcome outcome, const sim::Capsule& capsule) {
  return fmt::format(
      "{}: {}; this program is not deterministic: two runs of this capsule have just given "
      "different digests",
      outcome_name(outcome), fingerprint(capsule));
}

int replay_exit_code(ReplayOutcome outcome) {
  switch (outcome) {
    case ReplayOutcome::kReproduced: return kExitViolation;
    case ReplayOutcome::kGone: return kExitOk;
    case ReplayOutcome::kDiverged: return kExitUndecided;
  }
  return kExitEnvironment;
}

// Returns a text that tells the user what the replay did at the point where it began to differ from
// the original run. We cannot show what the original did there, because only its hashes were saved.
std::string divergence_text(const sim::Divergence& divergence, const sim::Capsule& capsule,
                            const RunResult& result, EventTexts& events, const std::string& flags) {
  if (is_after_events(divergence, capsule, result)) return {};
  const std::string run = flags.substr(1);
  if (divergence.first != divergence.last) {
    return fmt::format("  to see these events with the current code: {} run --trail {}..{} {}\n",
                       program_name(), divergence.first, divergence.last, run);
  }
  const uint64_t event = divergence.first;
  const auto recorded = static_cast<uint64_t>(capsule.events());
  std::string text;
  if (event > 1) {
    text = fmt::format("  event {}, in both runs: {}\n", event - 1, events.of(event - 1));
  }
  std::string description = events.of(event);
  if (event > result.event_count) description = "none: the run has ended";
  // An empty description means that a failed CHECK stopped the run in the middle of this event.
  // Tell the user so.
  if (description.empty()) description = "a CHECK failed during this event";
  text += fmt::format("  event {}, in this run:  {}\n", event, description);
  if (event > recorded) return text + "  the recorded run ended before this event\n";
  return text + fmt::format(
                    "  to see the event in both runs, build commit {} as OLD, and run: {} diverge "
                    "OLD NEW {}\n",
                    printable(capsule.commit()), program_name(), run);
}

// Names the values that a replay takes from this computer, and cannot compare.
std::string unsaved_values_text(const sim::Scenario& scenario) {
  std::set<std::string> names;
  if (scenario.has_compose()) names.emplace(".env");
  for (const auto* all : {&scenario.command().environment(), &scenario.compose().environment()}) {
    for (const std::string& one : *all) {
      if (one.find('=') == one.npos) names.insert(printable(one));
    }
  }
  if (names.empty()) return {};
  return sim::wrapped("input: ", fmt::format("the file lacks the values of {}, and other values "
                                             "can give another run",
                                             fmt::join(names, ", ")));
}

void print_replay(const SubjectChoice& choice, const RunOptions& options,
                  const sim::Capsule& capsule, const RunResult& result, ReplayOutcome outcome,
                  const sim::Divergence& divergence, bool is_deterministic, EventTexts& events) {
  const std::vector<std::string> changes = sim::changed_inputs(inputs_of(capsule), result.inputs);
  if (!options.json) {
    if (result.scene) fmt::print("{}", sim::wrapped_lines(stacks_text(result.scene->stacks)));
    if (result.violation || result.is_unsupported())
      fmt::print("{}", sim::message_text(message_of(result)));
    fmt::print("{}",
               sim::wrapped_lines(fmt::format(
                   "{} events, digest {:016x}; recorded at commit {}, replayed at commit {}\n{}",
                   result.event_count, result.digest, printable(capsule.commit()), commit_id(),
                   is_deterministic ? outcome_text(outcome, divergence, capsule, result)
                                    : nondeterminism_text(outcome, capsule))));
    if (!changes.empty()) {
      fmt::print("{}", changed_inputs_text(changes));
    } else if (capsule.format_version() == 1 && !divergence.same) {
      fmt::print(
          "  the file has the old format_version 1, so its digests never match current ones\n");
    } else if (!divergence.same && is_deterministic) {
      fmt::print("{}",
                 divergence_text(divergence, capsule, result, events, flags_of(choice, options)));
    }
    if (!divergence.same) fmt::print("{}", unsaved_values_text(capsule.scenario()));
    const int code = replay_exit_code(outcome);
    fmt::print("{}", outcome == ReplayOutcome::kDiverged
                         ? verdict_line(code, "to repeat the recorded run; inconclusive")
                         : verdict_line(result));
    return;
  }
  const Json range = divergence.same ? Json() : Json::array({divergence.first, divergence.last});
  const std::string event = divergence.same || divergence.first != divergence.last
                                ? std::string()
                                : events.of(divergence.first);
  const std::string replay =
      program_name() + " replay " + shell_word(options.scenario) + run_flags(choice, "", {});
  const Json all = Json::object({{"outcome", outcome_name(outcome)},
                                 {"seed", result.seed},
                                 {"fingerprint", fingerprint(result)},
                                 {"recorded", fingerprint(capsule)},
                                 {"differs_at", range},
                                 {"differing_event", Json::null_if_empty(event)},
                                 {"events", result.event_count},
                                 {"digest", fmt::format("{:016x}", result.digest)},
                                 {"commit", capsule.commit()},
                                 {"replay", replay},
                                 {"changed_inputs", Json::array_of(changes)}});
  fmt::print("{}", all.line());
}

}  // namespace

int run_command(const SubjectChoice& choice, const RunOptions& options) {
  LoadedRun loaded;
  RunSpec spec;
  const int prepared = prepare(choice, options, loaded, spec);
  if (prepared != kExitOk) return prepared;
  const std::string replay = run_command_line(spec.seed, flags_of(choice, options));
  return run_in_this_process(
      spec, [&](const sim::World& world, RunResult& result, uint64_t wall_ns) {
        const RunResult checked = result;
        sim::apply_expectations(loaded.scenario, result);
        const bool written = (options.history.empty() || write_history(options.history, result)) &&
                             save_files(options, world, result) == kExitOk;
        if (options.json) {
          fmt::print("{}", result_json(result, replay, wall_ns));
        } else {
          const Overview overview(world, checked, loaded.scenario);
          const std::string summary = result_text(result, spec.subject, overview.outcome(),
                                                  flags_of(choice, options), wall_ns);
          fmt::print("{}{}", overview_text(overview, spec, loaded.scenario, summary), summary);
        }
        return written ? exit_code(result) : kExitEnvironment;
      });
}

int replay_command(const SubjectChoice& choice, const RunOptions& options) {
  const std::string& what = options.scenario;
  if (what.empty()) return run_command(choice, options);
  LoadedRun loaded;
  const std::string error = load(choice, what, loaded);
  if (!error.empty()) return load_error(loaded, error);
  const auto expects_violation = [](const sim::Expect& expect) { return expect.has_violation(); };
  if (!loaded.capsule && std::ranges::any_of(loaded.scenario.expect(), expects_violation)) {
    // `replay` should exit with 1 if a failure happens again. But a scenario that expects a
    // violation passes when the violation happens. So `replay` would exit with 0, and the user
    // would think that the bug is fixed.
    return usage_error(
        fmt::format("{1} is a scenario that expects a violation, not a capsule. Use `{0} run{2}`, "
                    "which passes if the violation happens",
                    program_name(), shell_word(what), flags_of(choice, options)));
  }
  if (!loaded.capsule) return run_command(choice, options);
  if (!options.assignments.empty() ||
      seed_of(options, loaded.scenario) != seed_of({}, loaded.scenario)) {
    return usage_error(
        fmt::format("replay repeats a capsule as it was recorded, so it does not accept --set or "
                    "--level, or another seed. To change parameters, use `{} run{}` with --set",
                    program_name(), run_flags(choice, what, {})));
  }
  RunSpec spec;
  const int prepared = prepare(choice, options, loaded, spec);
  if (prepared != kExitOk) return prepared;
  // Only a second run tells code that is not deterministic from code that has changed.
  uint64_t other_digest = 0;
  if (has_users_code(spec.subject)) other_digest = ChildRunner(kNoWallLimitNs).run(spec).digest;
  EventTexts events(spec);
  return run_in_this_process(spec, [&](const sim::World& world, RunResult& result, uint64_t) {
    if (!options.json) {
      constexpr size_t kVerdictLineCount = 12;
      const Overview overview(world, result, loaded.scenario);
      const std::string story = spec.trace ? "" : overview.on_one_screen(kVerdictLineCount);
      const std::string outcome = overview.outcome();
      for (const std::string& part : {story, outcome})
        fmt::print("{}{}", part, part.empty() ? "" : "\n");
    }
    sim::apply_expectations(loaded.scenario, result);
    sim::Divergence divergence;
    ReplayOutcome outcome = judge_replay(*loaded.capsule, result, divergence);
    const bool is_deterministic = other_digest == 0 || other_digest == result.digest;
    if (!is_deterministic && outcome == ReplayOutcome::kGone) outcome = ReplayOutcome::kDiverged;
    if (!options.history.empty() && !write_history(options.history, result)) {
      return kExitEnvironment;
    }
    if (const int code = save_files(options, world, result); code != kExitOk) return code;
    print_replay(choice, options, *loaded.capsule, result, outcome, divergence, is_deterministic,
                 events);
    if (result.is_unsupported()) return kExitUnsupported;
    return replay_exit_code(outcome);
  });
}

}  // namespace tally::tools
