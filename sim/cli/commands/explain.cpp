#include "sim/cli/commands/explain.h"

#include <fmt/format.h>

#include <cstdio>
#include <string>

#include "core/text.h"
#include "sim/cli/output/output.h"
#include "sim/cli/output/overview.h"
#include "sim/cli/output/progress_line.h"
#include "sim/cli/output/style.h"
#include "sim/cli/runner/load.h"
#include "sim/cli/runner/own_files.h"
#include "sim/explain/explain.h"
#include "sim/explain/layout.h"
#include "sim/plan/page_mark.h"
#include "sim/report/export.h"
#include "sim/report/report.h"

namespace tally::tools {
namespace {

constexpr size_t kLineCountMax = 60;

// Turns the command-line options into a `spec` that the simulator can run. Returns an empty string
// on success, and otherwise an error message.
std::string prepare(const SubjectChoice& choice, const RunOptions& options, LoadedRun& loaded,
                    sim::RunSpec& spec) {
  std::string error = load_spec(choice, options, loaded, spec);
  spec.explain = true;
  spec.waits_for_recovery = false;  // a picture ends with the violation
  return error;
}

int tell_run_without_violation(const Overview& overview, sim::RunResult result,
                               const sim::Scenario& scenario, bool all) {
  fmt::print("{}\n{}", overview.in_detail(all), overview.outcome());
  sim::apply_expectations(scenario, result);
  std::string text = "no checker has found a violation";
  if (result.violation) {
    text += ", but an expectation does not hold: " + result.violation->message.text();
  } else if (!result.reason.empty()) {
    text += ", but " + result.reason;
  }
  fmt::print("{}{}{}", sim::wrapped("", text),
             labelled("next", "`run --trace text` prints every event, and `report` draws them"),
             verdict_line(result));
  return exit_code(result);
}

}  // namespace

int explain_command(const SubjectChoice& choice, const RunOptions& options, bool all) {
  LoadedRun loaded;
  sim::RunSpec spec;
  const std::string error = prepare(choice, options, loaded, spec);
  if (!error.empty()) return load_error(loaded, error);
  if (const int code = prepare_files(options, spec); code != kExitOk) return code;
  spec.waits_for_recovery = true;
  fmt::print(
      "{}", sim::wrapped(fmt::format("seed {}: ", spec.seed), run_title(options, loaded.scenario)));
  return run_in_this_process(spec, [&](const sim::World& world, const sim::RunResult& result,
                                       uint64_t) {
    if (const int code = save_files(options, world, result); code != kExitOk) return code;
    if (loaded.capsule) {
      fmt::print("{}", changed_inputs_text(
                           sim::changed_inputs(inputs_of(*loaded.capsule), result.inputs)));
      sim::Divergence divergence;
      sim::RunResult judged = result;
      sim::apply_expectations(loaded.scenario, judged);
      if (judge_replay(*loaded.capsule, judged, divergence) == sim::ReplayOutcome::kDiverged)
        fmt::print(
            "{}",
            labelled("note", "the run has changed since it was recorded; `replay` says where"));
    }
    if (result.is_unsupported()) {
      if (result.scene) fmt::print("{}", stacks_text(result.scene->stacks, all));
      fmt::print("{}{}",
                 sim::wrapped("", "the simulator has met a limit of its own: " + result.reason),
                 verdict_line(result));
      return kExitUnsupported;
    }
    const Overview overview(world, result, loaded.scenario);
    if (!result.violation)
      return tell_run_without_violation(overview, result, loaded.scenario, all);
    const std::string lanes = overview.lanes();
    fmt::print("{}{}{}{}", lanes, lanes.empty() ? "" : "\n",
               explain_text(spec, result, world.story(), all ? 0 : kLineCountMax),
               also_text(result));
    // A run that comes from a seed or from a saved failure is usually long, so suggest simplifying
    // it with `tallysim shrink`. A run from a scenario file is usually simple already.
    if (options.seed_given || loaded.capsule) {
      fmt::print(
          "  shorter story: {0} shrink {1} --out story.txtpb{2} && {0} explain story.txtpb\n",
          program_name(),
          options.seed_given ? fmt::format("--seed {}", spec.seed) : shell_word(options.scenario),
          run_flags(choice, options.seed_given ? options.scenario : "", options.assignments));
    }
    fmt::print("\n{}", verdict_line(result));
    return exit_code(result);
  });
}

int report_command(const SubjectChoice& choice, const RunOptions& options,
                   const std::string& format, const std::string& out) {
  LoadedRun loaded;
  sim::RunSpec spec;
  const std::string error = prepare(choice, options, loaded, spec);
  if (!error.empty()) return load_error(loaded, error);
  if (const int code = check_named_file("--out", out, FileKind::kExport); code != kExitOk)
    return code;
  ProgressLine progress;
  return run_in_this_process(spec, [&](const sim::World& world, sim::RunResult& result, uint64_t) {
    progress.show([&] { return fmt::format("drawing {}", counted(result.event_count, "event")); });
    // An expected violation stays, because the report is there to show it.
    if (!result.violation) sim::apply_expectations(loaded.scenario, result);
    const sim::Story& story = world.story();
    const std::string text =
        format == "jsonl"     ? json_lines(spec, result, story)
        : format == "chrome"  ? chrome_trace(spec, result, story)
        : format == "shiviz"  ? shiviz_log(story)
        : format == "mermaid" ? mermaid_diagram(spec, result, story)
                              : report_html(world, result, run_title(options, loaded.scenario),
                                            run_command_line(spec.seed, flags_of(choice, options)));
    progress.clear();
    const bool is_beside_test = format == "html" && spec.subject.source.command;
    if (!write_text_file(out, is_beside_test ? sim::marked_page(text) : text))
      return kExitEnvironment;
    fmt::print("{}: {} events, verdict {}, {} kB\n", out, result.event_count,
               sim::to_string(result.verdict), (text.size() + 999) / 1000);
    return kExitOk;
  });
}

}  // namespace tally::tools
