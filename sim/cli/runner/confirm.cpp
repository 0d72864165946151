#include "sim/cli/runner/confirm.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <vector>

#include "core/text.h"
#include "sim/cli/output/dropped_variables.h"
#include "sim/cli/output/output.h"
#include "sim/cli/output/progress_line.h"
#include "sim/cli/output/style.h"
#include "sim/cli/output/wording.h"
#include "sim/cli/runner/child_runner.h"
#include "sim/cli/runner/load.h"
#include "sim/explain/activity.h"
#include "sim/explain/layout.h"
#include "sim/replay/capsule.h"
#include "sim/world/stages.h"

namespace tally::tools {
namespace {

constexpr std::string_view kNotRepeated =
    "[not repeated: the sweep has ended before a second run could confirm this violation]";
constexpr std::string_view kNotTriedOnMildDisk =
    "[may need disk.harsh: the sweep has ended before the run without it]";
constexpr std::string_view kOthersTriedOnMildDisk =
    "[may need disk.harsh: only the first seeds with this failure were tried without it]";

sim::RunResult with_caveat(sim::RunResult result, std::string_view caveat) {
  const auto line = sim::FailureText::sentence(std::string(caveat), "");
  result.violation->message += line;
  for (sim::Violation& other : result.also) other.message += line;
  return result;
}

// The summary of a sweep shows only one message for each failure, but counts all remarks.
sim::RunResult unrepeated(sim::RunResult result) {
  ++result.remarks["a violation was not repeated, because the sweep has ended"];
  return with_caveat(std::move(result), kNotRepeated);
}

sim::RunResult repeated_result(const sim::RunSpec& spec, sim::RunResult first,
                               const RunForResult& run) {
  sim::RunResult second = run(spec);
  first.cpu_ns += second.cpu_ns;
  if (second.digest == first.digest && fingerprint(second) == fingerprint(first)) {
    first.violation = std::move(second.violation);
    return first;
  }
  if (second.digest == 0) return second;
  const auto same_count =
      std::ranges::mismatch(first.marks, second.marks).in1 - first.marks.begin();
  const std::vector<std::string> changes = sim::changed_inputs(first.inputs, second.inputs);
  const std::string cause =
      changes.empty()
          ? "; a program may use RDRAND in code that cannot be patched, such as a shared file"
          : "; meanwhile, " + changes.front();
  first.set_verdict(
      sim::RunResult::Verdict::kUnsupported,
      fmt::format("the run does not repeat: it has ended with '{}', and a second one, which "
                  "differs after event {}, with '{}'{}",
                  fingerprint(first), same_count, fingerprint(second), cause));
  if (first.test) first.test->failed.clear();
  return first;
}

// Returns the last lines that the programs print in this run, and their stacks.
std::string last_log_lines(sim::RunSpec spec, const GoesOn& goes_on) {
  constexpr size_t kLogLinesMax = 12;
  constexpr uint64_t kWallNsMax = 300'000'000'000;
  const auto collect = [&](Channel& parent) {
    std::deque<std::string> lines;
    spec.waits_for_recovery = false;
    spec.trace = [&](const sim::TraceLine& line) {
      if (line.is_log()) lines.push_back(to_string(line) + "\n");
      if (lines.size() > kLogLinesMax) lines.pop_front();
    };
    spec.takes_stacks = true;
    const std::optional<sim::Scene> scene = sim::run(spec).scene;
    if (!lines.empty()) parent.write("the last lines of the programs:\n");
    for (const std::string& line : lines) parent.write(line);
    if (scene) parent.write(stacks_text(scene->stacks));
    return kExitOk;
  };
  Child child(collect);
  const GoesOn is_in_time = for_ns(kWallNsMax);
  return child.read_all([&] { return is_in_time() && goes_on(); }) ? child.received : "";
}

std::shared_ptr<const sim::TestRun> calm_test_of(const sim::RunResult& result) {
  return result.test ? std::make_shared<sim::TestRun>(*result.test) : nullptr;
}

Trial failed_trial(int exit_code, const std::string& reason) {
  return {.exit_code = exit_code,
          .failure = printable(reason) + "\n",
          .shown_failure = sim::wrapped(program_name() + ": ", reason)};
}

void describe_failure(const sim::RunSpec& spec, const sim::RunResult& result,
                      const std::string& flags, const GoesOn& goes_on, Trial& trial) {
  // Most bugs of these kinds need no fault, so they are no sign of a wrong cluster file.
  trial.stops_sweep =
      !result.violates(sim::Oracle::kWatch) && !result.violates(sim::Oracle::kIsolation) &&
      (!result.test || result.test->failed.empty() || result.violates(sim::Oracle::kSetup));
  const std::string replay =
      run_command_line(kCalmSeed, (trial.stops_sweep ? " --trace text" : "") + flags);
  const std::string head =
      fmt::format("{}a run without any fault does not pass\n{}\n",
                  trial.stops_sweep ? "no seeds were swept, because " : "", fingerprint(result));
  std::string help;
  if (trial.stops_sweep) {
    if (result.digest != 0) help = last_log_lines(spec, goes_on);
    help +=
        result.is_unsupported()
            ? "This is a limit of the simulator, and says nothing about the programs.\n"
        : !result.violation && spec.params.duration_ms() < spec.params.raft().election_timeout_ms()
            ? "The run may be too short: check duration_ms.\n"
        : spec.subject.source.compose.has_config()
            ? "Check that the project and its tests work in Docker, without the internet.\n"
        : spec.subject.source.command
            ? "Check the command, and pass the variables that it needs with --env.\n"
            : "Check the commands, the ports and the model in the cluster file, and the "
              "answers of its clients. If they are right, the servers have a bug that needs no "
              "fault.\n";
    help += dropped_variables_row(spec.subject, result.test ? &*result.test : nullptr, false);
  }
  // Some harnesses fail an assertion on purpose.
  const std::string offer = result.violates(sim::Oracle::kAssertion) && !spec.subject.source.command
                                ? kWordingForPrograms.after_violation(*result.violation)
                                : "";
  trial.failure =
      fmt::format("{}  {}\n{}replay: {}\n", head, message_of(result).text(), help + offer, replay);
  trial.shown_failure = sim::wrapped_lines(program_name() + ": " + head) +
                        sim::message_text(message_of(result)) + sim::wrapped_lines(help) + offer +
                        labelled_command("replay", replay);
}

}  // namespace

sim::RunResult run_confirmed(const sim::RunSpec& spec, const RunForResult& run,
                             const RunForResult& run_shared, RepeatCounts* repeated,
                             const OnInterim& on_interim) {
  constexpr int kRepeatCountMax = 3;
  // While a sweep may still be green, a violation must come out at once. Its repetition then waits.
  sim::RunSpec first = spec;
  if (repeated != nullptr && repeated->empty()) first.waits_for_recovery = false;
  sim::RunResult result = run_shared ? run_shared(first) : run(first);
  if (!result.violation || (repeated != nullptr && result.is_known())) return result;
  if (repeated == nullptr || (*repeated)[fingerprint(result)].same < kRepeatCountMax) {
    if (on_interim) on_interim(unrepeated(result));
    result = repeated_result(spec, std::move(result), run);
    if (repeated != nullptr && result.violation) ++(*repeated)[fingerprint(result)].same;
  }
  if (!spec.params.disk().harsh() || !result.violation) return result;
  if (repeated != nullptr && ++(*repeated)[fingerprint(result)].mild > kRepeatCountMax)
    return with_caveat(std::move(result), kOthersTriedOnMildDisk);
  if (on_interim) on_interim(with_caveat(result, kNotTriedOnMildDisk));
  const sim::RunResult mild = run(without_harsh_disk(spec));
  result.cpu_ns += mild.cpu_ns;
  result.violation->message += harsh_disk_text(fingerprint(result), mild);
  return result;
}

sim::RunSpec without_harsh_disk(sim::RunSpec spec) {
  spec.params.mutable_disk()->set_harsh(false);
  spec.waits_for_recovery = false;
  return spec;
}

sim::FailureText harsh_disk_text(const std::string& failure, const sim::RunResult& mild) {
  const std::string need =
      fingerprint(mild) == failure ? "does not need disk.harsh: it also happens on a disk like ext4"
      : mild.is_unsupported()
          ? "may need disk.harsh: the run without it is unsupported"
          : fmt::format(
                "needs disk.harsh: on a disk like ext4, this run ends with '{}'; "
                "`harsh_disk: false` in the cluster file keeps seeds from drawing it",
                fingerprint(mild));
  return sim::FailureText::sentence("[" + need + "]", "");
}

std::shared_ptr<const sim::TestRun> run_calm_test(const sim::Subject& subject) {
  sim::RunSpec spec;
  if (!make_run_spec(subject, {}, kCalmSeed, {}, spec).empty()) return nullptr;
  spec.lists_passes = true;
  ProgressLine progress;
  ChildRunner runner(kNoWallLimitNs);
  runner.is_cancelled = [&] {
    progress.show([] { return "timing the test without faults"; });
    return false;
  };
  const sim::RunResult result = runner.run(spec);
  progress.clear();
  return calm_test_of(result);
}

Trial try_without_faults(const SweepOptions& options, const std::function<bool()>& is_interrupted) {
  std::vector<std::string> assignments = options.assignments;
  std::erase_if(assignments, [&](const std::string& one) {
    return options.subject.has_test || one.starts_with("faults.") || one.starts_with("network.") ||
           one.starts_with("workload.read_replicas") || one.starts_with("workload.bulk_writes");
  });
  sim::RunSpec spec;
  if (!make_run_spec(options.subject, {}, kCalmSeed, assignments, spec).empty()) {
    assignments.clear();  // they fit only the sweep's own parameters
    const std::string error = make_run_spec(options.subject, {}, kCalmSeed, {}, spec);
    if (!error.empty()) return failed_trial(kExitUsage, error);
  }
  spec.lists_passes = true;
  ProgressLine progress{std::chrono::nanoseconds(options.progress_ns)};
  // Each run has its own process, whose id and addresses must not matter.
  const GoesOn is_in_time = for_ns(options.wall_ns_max);
  bool is_cut = false;
  const auto finish = [&](ChildRunner& runner) {
    runner.is_cancelled = [&] {
      progress.show([] { return "trying a run without faults"; });
      return is_cut = is_interrupted() || (options.wall_ns_max > 0 && !is_in_time());
    };
    return runner.finish(spec);
  };
  const auto run_alone = [&](const sim::RunSpec& one) {
    ChildRunner runner(kNoWallLimitNs);
    runner.begin(one, std::nullopt);
    return finish(runner);
  };
  Trial trial;
  ChildRunner copy(kNoWallLimitNs);
  const bool are_side_by_side = options.jobs > 1 && !sim::is_lone_test(spec);
  if (are_side_by_side) copy.begin(spec, 0);
  sim::RunResult result = run_alone(spec);
  const sim::RunResult first = result;
  if (first.test) spec.spins = first.test->spins;
  if (!result.is_unsupported()) {
    sim::RunSpec booted = spec;
    const bool gets_boot = first.test && first.test->has_long_solo && !has_stages(spec.params);
    if (gets_boot) booted.params.set_boot_seed(kCalmSeed);
    const sim::RunResult original = gets_boot ? run_alone(booted) : first;
    if (!are_side_by_side) copy.begin(booted, 0);
    const sim::RunResult copied = finish(copy);
    if (!is_cut &&
        (copied.digest != original.digest || fingerprint(copied) != fingerprint(original))) {
      result = repeated_result(spec, result, run_alone);
      trial.sharing_problem = "a copy of these programs does not run as they do";
    }
  }
  copy.stop();
  progress.clear();
  is_cut |= is_interrupted();  // the signal may also have hit the programs
  if (is_cut && (!first.violation || first.is_known())) {
    return failed_trial(
        kExitUndecided,
        is_interrupted()
            ? "no seeds were swept, because a signal has interrupted the sweep"
            : "no seeds were swept, because the runs without faults need longer than --for allows");
  }
  if (is_cut) result = unrepeated(first);
  trial.activity = result.activity;
  trial.calm_test = calm_test_of(result);
  trial.has_passed = result.is_ok();
  const bool may_go_on = result.is_ok() || result.is_known();
  if (!trial.activity.empty() && !options.subject.source.command &&
      ((options.is_verbose && !options.json) || !may_go_on)) {
    fmt::print(result.is_ok() ? stdout : stderr, "in a run without faults:\n{}",
               sim::activity_text(trial.activity));
    std::fflush(stdout);
  }
  for (const std::string& warning : result.warnings)
    fmt::print(stderr, "{}", sim::wrapped(program_name() + ": ", "warning: " + warning));
  if (may_go_on) {
    if (const std::string names = sim::isolated_nodes_text(trial.activity);
        !names.empty() && !options.subject.source.compose.has_config()) {
      fmt::print(stderr, "{}",
                 sim::wrapped(
                     program_name() + ": ",
                     "warning: these nodes exchange nothing with the others, so they may not form "
                     "a cluster: " +
                         names));
    }
    return trial;
  }
  SubjectChoice choice = options.choice;
  if (choice.source.empty()) choice.source = options.subject.source;
  trial.exit_code = exit_code(result);
  describe_failure(
      spec, result, run_flags(choice, std::string(kNoFaults), assignments),
      [&] { return !is_cut && !is_interrupted(); }, trial);
  return trial;
}

}  // namespace tally::tools
