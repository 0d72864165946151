#include "lib/simulator/confirm.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <deque>
#include <vector>

#include "core/text.h"
#include "lib/simulator/child_runner.h"
#include "lib/simulator/load.h"
#include "lib/simulator/output.h"
#include "sim/replay/activity.h"
#include "sim/replay/capsule.h"
#include "sim/replay/shrink.h"

namespace tally::tools {
namespace {

sim::SeedReport repeated_report(const sim::RunSpec& spec, sim::SeedReport first,
                                const RunForReport& run) {
  sim::SeedReport second = run(spec);
  first.set_cpu_ns(first.cpu_ns() + second.cpu_ns());
  if (second.digest() == first.digest() && fingerprint(second) == fingerprint(first)) return first;
  if (!second.has_digest()) return second;
  const auto same_count =
      std::ranges::mismatch(first.mark(), second.mark()).in1 - first.mark().begin();
  const std::vector<std::string> changes = sim::changed_inputs(first.input(), second.input());
  first.set_reason(
      fmt::format("the run does not repeat: it has ended with '{}', and a second one, which "
                  "differs after event {}, with '{}'{}",
                  fingerprint(first), same_count, fingerprint(second),
                  changes.empty() ? "" : "; meanwhile, " + changes.front()));
  first.set_verdict(to_string(sim::RunResult::Verdict::kUnsupported));
  first.clear_oracle();
  first.clear_clause();
  first.clear_message();
  return first;
}

// Returns the last lines that the programs print in this run.
std::string last_log_lines(sim::RunSpec spec) {
  constexpr size_t kLogLinesMax = 12;
  constexpr uint64_t kWallNsMax = 300'000'000'000;
  const auto collect = [&](int pipe_fd) {
    std::deque<std::string> lines;
    spec.trace = [&](sim::VirtualTime at, std::string_view who, std::string_view text) {
      if (text.starts_with(sim::kLogMark)) lines.push_back(sim::trace_line(at, who, text) + "\n");
      if (lines.size() > kLogLinesMax) lines.pop_front();
    };
    sim::run(spec);
    for (const std::string& line : lines) write_to_parent(pipe_fd, line);
  };
  return run_in_child(collect, kWallNsMax).bytes;
}

}  // namespace

sim::SeedReport run_confirmed(const sim::RunSpec& spec, const RunForReport& run,
                              const RunForReport& run_shared) {
  sim::SeedReport report = run_shared ? run_shared(spec) : run(spec);
  if (!spec.subject.has_programs() || report.verdict() != "violation") return report;
  report = repeated_report(spec, report, run);
  if (run_shared && report.verdict() != "violation") {
    const int64_t wasted_ns = report.cpu_ns();
    report = run_confirmed(spec, run);
    report.set_cpu_ns(report.cpu_ns() + wasted_ns);
    if (report.verdict() == "unsupported") return report;
    sim::SeedReport::ExcuseCount& remark = *report.add_remarks();
    remark.set_reason("a run differs from that on a copy of its boot, and only the first counts");
    remark.set_count(1);
    return report;
  }
  if (!spec.params.disk().harsh() || report.verdict() != "violation") return report;
  const sim::SeedReport mild = run(without_harsh_disk(spec));
  report.set_cpu_ns(report.cpu_ns() + mild.cpu_ns());
  *report.mutable_message() += harsh_disk_text(fingerprint(report), mild);
  return report;
}

sim::RunSpec without_harsh_disk(sim::RunSpec spec) {
  spec.params.mutable_disk()->set_harsh(false);
  return spec;
}

std::string harsh_disk_text(const std::string& failure, const sim::SeedReport& mild) {
  if (fingerprint(mild) == failure)
    return " [does not need disk.harsh: it also happens on a disk like ext4]";
  if (mild.verdict() == "unsupported")
    return " [may need disk.harsh: the run without it is unsupported]";
  return fmt::format(" [needs disk.harsh: on a disk like ext4, this run ends with '{}']",
                     fingerprint(mild));
}

Trial try_without_faults(const SweepOptions& options) {
  // Every shard makes the same trial.
  constexpr uint64_t kSeed = 1;
  std::vector<std::string> assignments = options.assignments;
  std::erase_if(assignments, [](const std::string& one) {
    return one.starts_with("faults.") || one.starts_with("network.");
  });
  sim::RunSpec spec;
  if (!make_run_spec(options.subject, {}, kSeed, assignments, spec).empty()) {
    assignments.clear();  // they fit only the sweep's own parameters
    const std::string error = make_run_spec(options.subject, {}, kSeed, {}, spec);
    if (!error.empty()) return {.exit_code = kExitUsage, .failure = printable(error) + "\n"};
  }
  const bool shows_progress = isatty(STDERR_FILENO) != 0;
  if (shows_progress) fmt::print(stderr, "trying a run without faults");
  // Each run has its own process, whose id and addresses must not matter.
  const auto until =
      std::chrono::steady_clock::now() + std::chrono::nanoseconds(options.wall_ns_max);
  bool is_late = false;
  const auto run_once = [&](std::optional<uint64_t> stage) {
    ChildRunner runner(kNoWallLimitNs);
    runner.is_cancelled = [&] {
      return is_late = options.wall_ns_max > 0 && std::chrono::steady_clock::now() >= until;
    };
    runner.begin(spec, stage);
    return runner.finish(spec);
  };
  Trial trial;
  sim::SeedReport report = run_once(std::nullopt);
  if (report.verdict() != "unsupported") {
    const sim::SeedReport copied = run_once(0);
    if (copied.digest() != report.digest() || fingerprint(copied) != fingerprint(report)) {
      report = repeated_report(spec, report,
                               [&](const sim::RunSpec&) { return run_once(std::nullopt); });
      trial.sharing_problem = "a copy of these programs does not run as they do";
    }
  }
  if (shows_progress) fmt::print(stderr, "\r\x1b[K");
  if (is_late) {
    return {
        .exit_code = kExitUndecided,
        .failure =
            "no seeds were swept, because the runs without faults need longer than --for allows\n"};
  }
  trial.activity.assign(report.activity().begin(), report.activity().end());
  if (!trial.activity.empty() && (!options.json || report.verdict() != "ok")) {
    fmt::print(report.verdict() == "ok" ? stdout : stderr, "in a run without faults:\n{}",
               sim::activity_text(trial.activity));
    std::fflush(stdout);
  }
  if (report.verdict() == "ok") return trial;
  const bool is_violation = report.verdict() == "violation";
  const bool is_limit = report.verdict() == "unsupported";
  const std::string log = report.has_digest() ? last_log_lines(spec) : "";
  const std::string& cluster = options.choice.cluster_file.empty() ? options.subject.cluster_file
                                                                   : options.choice.cluster_file;
  trial.failure = fmt::format(
      "no seeds were swept, because a run without any fault does not pass\n{}: "
      "{}\n{}{}{}\nreplay: {} --trace text\n",
      fingerprint(report), is_violation ? report.message() : report.reason(),
      log.empty() ? "" : "the last lines of the programs:\n", log,
      is_limit ? "This is a limit of the simulator, and says nothing about the programs."
               : "Check the commands, the ports and the model in the cluster file, and the "
                 "answers of its clients.",
      run_command_line(kSeed, run_flags(cluster, std::string(kNoFaults), assignments)));
  trial.exit_code = is_violation ? violation_exit_code(report.oracle())
                    : is_limit   ? kExitUnsupported
                                 : kExitUndecided;
  return trial;
}

}  // namespace tally::tools
