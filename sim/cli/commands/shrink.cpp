#include "sim/cli/commands/shrink.h"

#include <fmt/format.h>

#include <chrono>
#include <csignal>
#include <cstdio>
#include <deque>
#include <filesystem>
#include <utility>

#include "core/json.h"
#include "core/text.h"
#include "sim/cli/output/output.h"
#include "sim/cli/output/progress_line.h"
#include "sim/cli/output/style.h"
#include "sim/cli/runner/child_runner.h"
#include "sim/cli/runner/load.h"
#include "sim/cli/runner/own_files.h"
#include "sim/cli/runner/run.h"
#include "sim/cli/runner/shared_runs.h"
#include "sim/cli/runner/supervisor.h"
#include "sim/explain/layout.h"
#include "sim/plan/levels.h"
#include "sim/replay/capsule.h"
#include "sim/shrink/shrink.h"
#include "sim/world/stages.h"
#include "tally_commit.h"

namespace tally::tools {
namespace {

using sim::RunSpec;
using sim::ShrinkResult;

// The timeout of a run, in nanoseconds of real time. Normal runs take only milliseconds, so a run
// that reaches this timeout is in an endless loop.
constexpr uint64_t kRunWallNsMax = 20'000'000'000;

volatile std::sig_atomic_t is_shrink_interrupted = 0;

// The first Ctrl-C ends the shrinking as its time limit would, and the second ends the program.
void stop_shrinking(int signal) {
  is_shrink_interrupted = 1;
  static_cast<void>(std::signal(signal, SIG_DFL));
}

// Runs variations side by side. Each job has a boot of its own.
std::vector<sim::RunResult> run_together(std::deque<ChildRunner>& runners,
                                         const std::vector<RunSpec>& specs, const RunSpec* base) {
  for (size_t i = 0; i < specs.size(); ++i) {
    runners[i].begin(specs[i],
                     base != nullptr ? last_common_stage(*base, specs[i]).value_or(0) : 0);
  }
  std::vector<sim::RunResult> results;
  for (size_t i = 0; i < specs.size(); ++i) results.push_back(runners[i].finish(specs[i]));
  return results;
}

// How many faults, nodes, operations and so on a run has. These numbers are printed before and
// after shrinking, to show how much simpler the run has become.
struct Size {
  uint64_t faults = 0;
  int64_t nodes = 0;
  uint64_t operations = 0;
  uint64_t noise = 0;
  uint64_t events = 0;
};

Size size_before(const RunSpec& spec, const sim::RunResult& run) {
  return {spec.plan.size(), spec.params.nodes(), static_cast<uint64_t>(run.record.operation_size()),
          static_cast<uint64_t>(run.record.noise_size()), run.event_count};
}

Size size_after(const ShrinkResult& result) {
  const RunSpec& spec = result.spec;
  return {spec.plan.size(), spec.params.nodes(),
          spec.operations.empty() ? result.after.ops.total() : spec.operations.size(),
          spec.noise.size(), result.after.event_count};
}

void print_text(const ShrinkResult& result, const Size& before, const Size& after,
                const ShrinkOptions& options, uint64_t cpu) {
  fmt::print("{}\n", failure_text(result.after.verdict, fingerprint(result.after),
                                  result.before.seed, message_of(result.after)));
  const auto row = [](const char* what, auto from, auto to) {
    fmt::print("  {:<11} {:>7} -> {}\n", what, from, to);
  };
  const bool has_moves = sim::is_raft_level(result.spec.params);  // each event is one
  if (!has_moves) row("faults", before.faults, after.faults);
  row("nodes", before.nodes, after.nodes);
  if (!has_moves) row("operations", before.operations, after.operations);
  if (!has_moves) row("noise", before.noise, after.noise);
  row("events", before.events, after.events);
  for (const sim::RemovalTrial& without : result.without) {
    fmt::print("{}",
               sim::wrapped_lines(fmt::format("  without {}: {}", without.what, without.outcome)));
  }
  if (result.cause) fmt::print("\n{}", cause_text(result));
  const std::string file = shell_word(options.out);
  fmt::print("\n{}{}{}{}", labelled("note", result.warning),
             labelled_command("replay", program_name() + " run --scenario " + file),
             labelled_command("next", program_name() + " explain " + file),
             headline("SHRUNK", result.minimal ? kExitOk : kExitUndecided,
                      fmt::format("{} after {}, {}.{:01} s of CPU",
                                  result.minimal ? "minimal (no single part can be removed)"
                                                 : "not minimal (time ran out)",
                                  counted(result.run_count, "run"), cpu / 1'000'000'000,
                                  cpu / 100'000'000 % 10)));
}

void print_json(const ShrinkResult& result, const Size& before, const Size& after,
                const ShrinkOptions& options, uint64_t cpu) {
  const auto size_json = [](const Size& size) {
    return Json::object({{"faults", size.faults},
                         {"nodes", size.nodes},
                         {"ops", size.operations},
                         {"noise", size.noise},
                         {"events", size.events}});
  };
  const Json all =
      Json::object({{"fingerprint", fingerprint(result.after)},
                    {"message", message_of(result.after).text()},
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
  const sim::RunResult result = ChildRunner(kRunWallNsMax, scenario).run(spec);
  if (!result.violates(sim::Oracle::kExpectation)) return {};
  for (const sim::Expect& expect : scenario.expect()) {
    for (const std::string& note : expect.never_seen()) {
      sim::Scenario only;
      only.add_expect()->add_never_seen(note);
      sim::RunResult judged;
      judged.notes = result.notes;
      sim::apply_expectations(only, judged);
      if (message_of(judged) != message_of(result)) continue;
      kept = only;
      return {};
    }
  }
  return fmt::format(
      "an expectation does not hold: {}. Shrinking cannot show why, because it would remove what "
      "the expectation needs. Of all expectations, it can keep only never_seen. To follow this "
      "run, use `{} run` with --trace text",
      message_of(result).text(), program_name());
}

}  // namespace

std::string cause_text(const ShrinkResult& result) {
  if (!result.cause) return {};
  const sim::Cause& cause = *result.cause;
  const std::string sentence = cause_sentence(cause, result.after.violates(sim::Oracle::kTest));
  if (!cause.is_found()) return labelled("note", sentence);
  return headline(label_of(cause), kExitViolation, sentence) + sides_text(cause);
}

int shrink_command(const SubjectChoice& choice, const ShrinkOptions& options) {
  LoadedRun loaded;
  RunSpec spec;
  std::string error = load_spec(choice, options.run, loaded, spec);
  if (!error.empty()) return load_error(loaded, error);

  // Check immediately whether the output file can be written. Otherwise, the user would notice a
  // wrong path only after a minute of work.
  std::error_code ignored;
  const bool is_in_place = std::filesystem::equivalent(options.out, options.run.scenario, ignored);
  if (const int code = check_named_file("--out", options.out,
                                        is_in_place ? FileKind::kScenario : FileKind::kStory);
      code != kExitOk)
    return code;
  sim::Scenario kept;
  error = keep_failed_expectation(loaded.scenario, spec, kept);
  if (!error.empty()) {
    fmt::print(stderr, "{}: {}\n", program_name(), error);
    return kExitUndecided;
  }
  ProgressLine progress{std::chrono::nanoseconds(kNoWallLimitNs)};  // only for a terminal
  const uint64_t wall_ns_max = options.wall_ns_max.value_or(spec.subject.shrink_time.count());
  const GoesOn is_in_time = for_ns(wall_ns_max > 0 ? wall_ns_max : kNoWallLimitNs);
  sim::ShrinkHooks hooks;
  std::deque<ChildRunner> runners;
  while (runners.size() < options.jobs) runners.emplace_back(kRunWallNsMax, kept);
  ChildRunner& runner = runners.front();
  hooks.out_of_time = [&] { return is_shrink_interrupted != 0 || !is_in_time(); };
  hooks.job_count = options.jobs;
  hooks.run = [&](const std::vector<RunSpec>& candidates, const RunSpec* base) {
    std::vector<sim::RunResult> results = run_together(runners, candidates, base);
    if (base != nullptr) return results;
    // After the first run, there is something to write.
    for (ChildRunner& one : runners) one.is_cancelled = hooks.out_of_time;
    for (const int signal : {SIGINT, SIGTERM})
      static_cast<void>(std::signal(signal, stop_shrinking));
    return results;
  };
  hooks.progress = [&](std::string_view step, const RunSpec& best, uint64_t run_count) {
    progress.show([&] {
      return fmt::format("run {}: faults {}, nodes {}, operations {}, noise {}; step: {}",
                         run_count, best.plan.size(), best.params.nodes(), best.operations.size(),
                         best.noise.size(), step);
    });
  };
  if (!options.sought_clause.empty()) spec.sought_clause = options.sought_clause;
  const std::string expected = loaded.capsule && options.sought_clause.empty()
                                   ? fingerprint(*loaded.capsule)
                                   : std::string();
  spec.waits_for_recovery = false;
  ShrinkResult result = shrink(spec, expected, hooks);
  if (!kept.expect().empty()) result.expectation = kept.expect(0);
  if (result.error.empty()) {
    hooks.progress("confirm", result.spec, result.run_count);
    if (is_shrink_interrupted == 0) {
      // The run is known from a copy of its boot. It must be the same from nothing.
      runner.is_cancelled = [] { return is_shrink_interrupted != 0; };
      const sim::RunResult confirmed =
          supervisor_of(spec.subject)
              .confirmed(
                  result.spec, [&](const RunSpec& one) { return runner.run(one); },
                  [&](const RunSpec&) { return result.after; }, nullptr, nullptr);
      if (is_shrink_interrupted == 0) result.after = confirmed;
    }
    if (fingerprint(result.after) != fingerprint(result.before)) {
      progress.clear();
      fmt::print(stderr, "{}: the shrunk run does not repeat, which is a limit of the simulator\n",
                 program_name());
      return kExitUnsupported;
    }
    result.spec.subject.source = source_in(options.out, spec.subject);
  }
  for (ChildRunner& one : runners) one.stop();
  progress.clear();
  if (!result.before.sharing_problem.empty()) {
    fmt::print(stderr, "remark: {}\n", boots_anew_text(result.before.sharing_problem));
  }
  if (!result.error.empty()) {
    fmt::print(stderr, "{}: {}\n", program_name(), result.error);
    if (loaded.capsule) {
      fmt::print(stderr, "{}",
                 changed_inputs_text(
                     sim::changed_inputs(inputs_of(*loaded.capsule), result.before.inputs)));
    }
    return result.before.is_unsupported() ? kExitUnsupported : kExitUndecided;
  }
  const std::string origin = fmt::format("seed {} at commit {}", spec.seed, commit_id());
  const std::string name = std::filesystem::path(options.out).stem().string();
  if (!write_text_file(options.out, shrunken_scenario_text(result, name, origin))) {
    return kExitEnvironment;
  }
  if (options.on_result) options.on_result(result);
  const uint64_t cpu = used_cpu_ns();
  const Size before = size_before(spec, result.before);
  (options.json ? print_json : print_text)(result, before, size_after(result), options, cpu);
  return kExitOk;
}

}  // namespace tally::tools
