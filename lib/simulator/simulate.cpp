#include "lib/simulate.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <cstdio>
#include <filesystem>
#include <limits>
#include <map>
#include <optional>
#include <string>
#include <system_error>
#include <thread>
#include <vector>

#include "core/text.h"
#include "core/user_text.h"
#include "lib/cli/command_line.h"
#include "lib/simulator/check.h"
#include "lib/simulator/diverge.h"
#include "lib/simulator/explain.h"
#include "lib/simulator/junit.h"
#include "lib/simulator/load.h"
#include "lib/simulator/merge.h"
#include "lib/simulator/output.h"
#include "lib/simulator/play.h"
#include "lib/simulator/program.h"
#include "lib/simulator/run.h"
#include "lib/simulator/seeds.h"
#include "lib/simulator/shrink.h"
#include "lib/simulator/sweep.h"
#include "sim/plan/plan.h"

namespace tally::tools {
namespace {

namespace fs = std::filesystem;

// Parses the value of a flag such as --for. Returns an empty string on success, and otherwise an
// error message.
std::string parse_duration(const char* flag, const std::string& text, uint64_t& ns) {
  const bool lacks_unit = plain_number("", text).ok();
  const auto time = parse_time_span(lacks_unit ? text + "s" : text);
  if (!time) return fmt::format("{} {}: give a time such as 60s, 10m or 2h", flag, text);
  ns = static_cast<uint64_t>(std::chrono::nanoseconds(*time).count());
  return {};
}

// Rejects an empty scenario or file name, which usually comes from an unset variable in a shell
// script. If it were accepted, the simulator would silently run with random parameters instead of
// the intended scenario.
const CLI::Validator non_empty_name(
    [](std::string& text) -> std::string {
      return text.empty()
                 ? "the name is empty; give a name, or leave the argument out for a random run"
                 : "";
    },
    "");

// Checks that a seed on the command line is a plain decimal number. The argument parser, CLI11, is
// too tolerant by itself: it would read 010 as 8, and 1e3 as 1.
const CLI::Validator is_seed(
    [](std::string& text) -> std::string {
      uint64_t seed = 0;
      const bool is_padded = text.size() > 1 && text[0] == '0';
      if (parse_seed(text, seed) && !is_padded) return {};
      return fmt::format("'{}': a seed is a decimal number from 0 to {}", text, kSeedMax);
    },
    "");

// Returns a check that accepts the same values as `check`, but prints `advice` instead of CLI11's
// error message, and adds nothing to --help.
CLI::Validator with_advice(const CLI::Validator& check, const std::string& advice) {
  return CLI::Validator(
      [check, advice](std::string& text) -> std::string {
        return check(text).empty() ? "" : fmt::format("'{}': {}", text, advice);
      },
      "");
}

CLI::Validator is_one_of(const std::vector<std::string>& words) {
  return with_advice(CLI::IsMember(words),
                     fmt::format("give one of these: {}", fmt::join(words, ", ")));
}

// Hands CLI11 a number in the only form that it reads as people mean it: it would take 010 for 8.
// `name` tells the unit (see plain_number()).
CLI::Validator as_plain_number(const std::string& name = "") {
  return CLI::Validator(
      [name](std::string& text) {
        const CleanText number = plain_number(name, text);
        if (number.ok()) text = number.text;
        return number.error;
      },
      "");
}

CLI::Validator is_time_ms() {
  return with_advice(
      as_plain_number("ms") & CLI::Range(int64_t{0}, std::numeric_limits<int64_t>::max()),
      "give a time in milliseconds, 0 or more, as a whole number");
}

// Adds the option --seed, which several subcommands have.
CLI::Option* add_seed(CLI::App& command, uint64_t& seed, const std::string& help) {
  return command.add_option("--seed", seed, help)->type_name("SEED")->check(is_seed);
}
// Adds the option --scenario, which several subcommands have.
CLI::Option* add_scenario(CLI::App& command, std::string& scenario, const std::string& help) {
  const std::string like =
      ". With like:NAME, each seed runs a variation of the scenario NAME with extra random faults. "
      "With like:all, each seed runs a variation of one of Tally's scenarios";
  return command.add_option("--scenario", scenario, help + like)
      ->type_name("NAME|FILE")
      ->check(non_empty_name);
}
// Adds the options --set and --level, which several subcommands have. Returns the first.
CLI::Option* add_set(CLI::App& command, std::vector<std::string>& assignments) {
  command
      .add_option_function<std::string>(
          "--level",
          [&assignments](const std::string& level) { assignments.push_back("level=" + level); },
          "What to simulate: whole servers with their sockets, or only their nodes, which is "
          "faster [default: the scenario's level, or else the seed decides]")
      ->type_name("server|node")
      ->check(is_one_of({"server", "node"}));
  return command
      .add_option_function<std::vector<std::string>>(
          "--set",
          [&assignments](const std::vector<std::string>& all) {
            assignments.insert(assignments.end(), all.begin(), all.end());
          },
          "Set a parameter, for example network.loss_ppm=1000. 'run --parameters' "
          "lists them all. Can be given several times")
      ->type_name("path=value")
      ->allow_extra_args(false);
}

void add_cluster(CLI::App& command, std::string& path) {
  command
      .add_option("--cluster", path,
                  "Simulate the unchanged programs that this file describes. Capsules and shrunken "
                  "scenarios remember it")
      ->type_name("FILE")
      ->check(with_advice(non_empty_name, "give the path of a cluster file"));
}

void add_files(CLI::App& command, std::string& directory) {
  command
      .add_option(
          "--files", directory,
          "With a cluster file: save the nodes' files in this new directory when the run ends")
      ->type_name("DIR")
      ->check(with_advice(non_empty_name, "give a directory"));
}

void add_junit(CLI::App& command, std::string& path) {
  command
      .add_option(
          "--junit", path,
          "Write a report in JUnit's XML, with a case for each assertion and each kind of failure")
      ->type_name("FILE")
      ->check(with_advice(non_empty_name, "give the path of a file"));
}

struct SweepFlags {
  std::string seeds;
  std::string shard;
  std::string duration;
  std::optional<std::string> shrink;
  std::optional<std::string> progress;
  std::string scenario;
};

int sweep_command(const SubjectChoice& choice, const SweepFlags& flags, SweepOptions& options) {
  SeedRange range;
  std::string error = parse_seeds(flags.seeds, range);
  options.whole_first_seed = range.first;
  options.whole_last_seed = range.last;
  options.shard = flags.shard;
  if (error.empty() && !options.shard.empty()) error = take_shard(options.shard, range);
  if (!error.empty()) return usage_error(error);
  options.first_seed = range.first;
  options.last_seed = range.last;
  if (!flags.duration.empty()) error = parse_duration("--for", flags.duration, options.wall_ns_max);
  if (error.empty() && flags.shrink)
    error = parse_duration("--shrink", *flags.shrink, options.shrink_ns);
  if (error.empty() && flags.progress)
    error = parse_duration("--progress", *flags.progress, options.progress_ns);
  if (!error.empty()) return usage_error(error);
  if (flags.shrink && options.out_directory.empty())
    return usage_error("--shrink needs --out DIR, where it saves the shrunken runs");
  // This comes before load(), which lists the files that programs see.
  if (!options.junit_file.empty() && !prepare_junit_file(options.junit_file))
    return kExitEnvironment;
  // If this sweep ends without results, `merge` must not take older ones for them.
  if (!options.out_directory.empty()) std::remove(results_path(options).c_str());
  options.scenario_name = flags.scenario;
  LoadedRun loaded;
  error = load(choice, flags.scenario, loaded);
  if (!error.empty()) return load_error(loaded, error);
  options.subject = loaded.subject;
  options.choice = choice;
  options.scenario = loaded.scenario;
  // Check that the options do not contradict each other, by setting up a run for the first seed.
  // This way, a contradiction is reported once, and not again for every seed.
  sim::RunSpec spec;
  error = spec_of(loaded, options.first_seed, options.assignments, spec);
  if (!error.empty()) return usage_error(error);
  return sweep(options);
}

std::string list_json(const std::string& name, const std::string& group,
                      const sim::Scenario& scenario) {
  const Json entry = Json::object({{"name", name},
                                   {"group", group},
                                   {"story", scenario.story()},
                                   {"catches", Json::array_of(scenario.catches())}});
  return entry.text();
}

int list_command(const SubjectChoice& choice, bool json) {
  // The lines to print for each group of scenarios. The map sorts the groups by their names.
  std::map<std::string, std::vector<std::string>> lines;
  LoadedRun any;
  if (const std::string error = load(choice, "", any); !error.empty())
    return load_error(any, error);
  for (const std::string& name : scenario_names(any.subject)) {
    LoadedRun loaded;
    const std::string error = load_for(any.subject, name, loaded);
    if (loaded.is_misfit) continue;
    if (!error.empty()) {
      fmt::print(stderr, "{}: not listed: {}\n", program_name(), printable(error));
      continue;
    }
    const sim::Scenario& scenario = loaded.scenario;
    const std::string group = scenario.has_group() ? sim::group_name(scenario.group()) : "other";
    lines[group].push_back(
        json ? list_json(name, group, scenario)
             : fmt::format("  {:<40} {}", printable(name), printable(scenario.story())));
  }
  for (const auto& [group, all] : lines) {
    if (!json) fmt::print("{}\n", group);
    for (const std::string& line : all) fmt::print("{}\n", line);
  }
  return kExitOk;
}

void add_run_flags(CLI::App& command, RunOptions& options) {
  add_set(command, options.assignments);
  command.add_flag("--parameters", options.prints_parameters, "Print all parameters of the run");
  command
      .add_option("--trace", options.trace, "With 'text': print everything that happens in the run")
      ->type_name("text|off")
      ->check(is_one_of({"text", "off"}))
      ->capture_default_str();
  command
      .add_option("--from", options.trace_filter.from_ms,
                  "Print what happens from this simulated time onwards, in milliseconds")
      ->type_name("MS")
      ->transform(is_time_ms());
  command
      .add_option("--to", options.trace_filter.to_ms,
                  "Print what happens until this simulated time, in milliseconds")
      ->type_name("MS")
      ->transform(is_time_ms());
  command
      .add_option("--node", options.trace_filter.nodes,
                  "Print what happens at this node, and the faults. Can be given several times")
      ->type_name("N")
      ->transform(CLI::Validator(
          [](std::string& name) {
            const std::string number = name.substr(name.starts_with('n') ? 1 : 0);
            if (number.empty() || number[0] == '0' ||
                number.find_first_not_of("0123456789") != std::string::npos) {
              return fmt::format("'{}' is not a node. Write for example n2 or 2", name);
            }
            name = number;
            return std::string();
          },
          ""))
      ->allow_extra_args(false);
  command
      .add_option(
          "--grep", options.trace_filter.pattern,
          "Print the trace lines that match this regular expression (same syntax as 'grep -E')")
      ->type_name("PATTERN");
  command
      .add_option("--history", options.history,
                  "Write the clients' requests and the answers they got to this file")
      ->type_name("FILE");
  command
      .add_option("--emit-plan", options.emit_plan,
                  "Write the complete plan of the run to this file, as a scenario")
      ->type_name("FILE");
  command.add_flag("--json", options.json, "Print JSON, one object per line");
}

// Returns the command-line flags that reproduce this simulation, such as {"--seed=4"}.
std::vector<std::string> run_arguments(const RunOptions& run, bool seed_given) {
  std::vector<std::string> arguments;
  if (seed_given) arguments.push_back(fmt::format("--seed={}", run.seed));
  if (!run.scenario.empty()) arguments.push_back("--scenario=" + run.scenario);
  for (const std::string& assignment : run.assignments) arguments.push_back("--set=" + assignment);
  return arguments;
}

// Parses the command line, runs the subcommand, and returns the exit code.
int run_program(int argc, char** argv, const Program& program) {
  SubjectChoice choice{program.subject, program.open_cluster};
  CLI::App app(
      program_name() +
          ": runs nodes in a simulated world, breaks them on purpose, and replays what went "
          "wrong",
      program_name());
  app.set_version_flag("--version", version_text(program_name()));
  app.require_subcommand(1);
  app.footer(fmt::format("Start with '{0} run --seed 4', or with '{0} sweep --seeds 1..1000'.",
                         program_name()));

  RunOptions run;
  CLI::App& run_app =
      *app.add_subcommand("run", "Simulate a cluster once, and check that it behaved correctly");
  auto* seed = add_seed(
      run_app, run.seed,
      "The number that determines everything in the run [default: the scenario's seed, or 1]");
  add_scenario(run_app, run.scenario, "A scenario: a file, or a name that 'list' prints");
  std::string trail;
  run_app
      .add_option("--trail", trail,
                  "Print the digest (a hash of the run so far) at regular intervals, and after "
                  "each event from number A to B")
      ->type_name("A..B");
  add_run_flags(run_app, run);

  SweepFlags sweep_flags;
  SweepOptions sweep_options;
  sweep_options.jobs = std::max(1u, std::thread::hardware_concurrency());
  CLI::App& sweep_app = *app.add_subcommand("sweep", "Run many seeds, and print a summary");
  sweep_app
      .add_option("--seeds", sweep_flags.seeds,
                  "The first and the last seed. Or write ID+COUNT for COUNT seeds that are derived "
                  "from a git commit ID. If ID is the word 'commit', it means the commit that this "
                  "program was built from. 'sources' is like 'commit', but stays the same as long "
                  "as the simulator's sources do")
      ->type_name("A..B")
      ->required();
  sweep_app
      .add_option("--shard", sweep_flags.shard,
                  "Divide the seeds into N parts, and run only part I. 'auto' reads I and N from "
                  "the environment of a Slurm array job. 'auto/N' reads only I, and also works in "
                  "an indexed Kubernetes job")
      ->type_name("I/N");
  add_scenario(sweep_app, sweep_flags.scenario,
               "Use this scenario for all runs, instead of random ones");
  add_set(sweep_app, sweep_options.assignments);
  sweep_app.add_option("--jobs", sweep_options.jobs, "How many runs to simulate in parallel")
      ->type_name("N")
      ->transform(as_plain_number())
      ->check(with_advice(CLI::Range(1u, 256u), "give a number from 1 to 256"))
      ->capture_default_str();
  sweep_app
      .add_option("--for", sweep_flags.duration, "Stop after this time, for example 60s or 10m")
      ->type_name("TIME");
  sweep_app
      .add_option(
          "--out", sweep_options.out_directory,
          "Save each failing run in this directory as a file (a capsule) that 'replay' can repeat")
      ->type_name("DIR");
  sweep_app
      .add_option_function<std::string>(
          "--shrink", [&](const std::string& time) { sweep_flags.shrink = time; },
          "Afterwards, spend up to this time on shrinking a run of each kind of violation, and "
          "print their stories. Needs --out")
      ->type_name("TIME");
  add_junit(sweep_app, sweep_options.junit_file);
  sweep_app
      .add_option_function<std::string>(
          "--progress", [&](const std::string& time) { sweep_flags.progress = time; },
          "If stderr is no terminal, print a line of progress there this often [default: 30s]")
      ->type_name("TIME");
  sweep_app.add_flag("--stop-at-first", sweep_options.stop_at_first, "Stop at the first violation");
  sweep_app.add_flag("--json", sweep_options.json, "Print JSON, one object per line");

  MergeOptions merge;
  CLI::App& merge_app = *app.add_subcommand(
      "merge", "Sum up several sweeps, such as the shards of one, and list each failure once");
  merge_app
      .add_option(
          "results", merge.paths,
          "Directories that 'sweep --out' has written, or files with the output of 'sweep --json'")
      ->required()
      ->type_name("DIR|FILE");
  add_junit(merge_app, merge.junit_file);
  merge_app.add_flag("--json", merge.json, "Print JSON, one object per line");

  std::string replayed;
  CLI::App& replay_app =
      *app.add_subcommand("replay",
                          "Repeat a failing run. The exit code is 1 if the failure happens again, "
                          "0 if it is gone, and 4 if the run went differently");
  replay_app.add_option("capsule", replayed, "A file that a sweep has written, or a seed")
      ->required()
      ->type_name("CAPSULE|SEED");
  add_run_flags(replay_app, run);

  ShrinkOptions shrink;
  std::string shrink_time;
  CLI::App& shrink_app = *app.add_subcommand(
      "shrink", "Make a failing run as small as possible, and write it as a scenario");
  shrink_app
      .add_option("capsule", shrink.source,
                  "A file that a sweep has written, or a failing scenario")
      ->type_name("CAPSULE");
  auto* shrink_seed = add_seed(shrink_app, shrink.seed, "Use this seed, instead of a file");
  add_scenario(shrink_app, shrink.scenario, "The scenario to run with --seed");
  add_set(shrink_app, shrink.assignments);
  shrink_app.add_option("--out", shrink.out, "The scenario file to write")
      ->type_name("FILE")
      ->required();
  shrink_app
      .add_option("--for", shrink_time,
                  "Stop after this time, and keep the smallest run that was found [default: 60s, "
                  "or 5m with a cluster file]")
      ->type_name("TIME");
  shrink.jobs = sweep_options.jobs;
  shrink_app.add_option("--jobs", shrink.jobs, "With a cluster file: how many runs to try at once")
      ->type_name("N")
      ->transform(as_plain_number())
      ->check(with_advice(CLI::Range(1u, 256u), "give a number from 1 to 256"))
      ->capture_default_str();
  shrink_app.add_flag("--json", shrink.json, "Print JSON, one object per line");

  RunOptions explain;
  bool explain_all = false;
  CLI::App& explain_app =
      *app.add_subcommand("explain", "Print the events that led to a violation");
  explain_app
      .add_option("capsule", explain.scenario, "A file that a sweep has written, or a scenario")
      ->type_name("CAPSULE");
  auto* explain_seed = add_seed(explain_app, explain.seed, "Use this seed, instead of a file");
  add_set(explain_app, explain.assignments);
  explain_app.add_flag(
      "--all", explain_all,
      "Do not fold repeated or less important lines. For the whole trace, use 'run --trace text'");

  RunOptions report;
  std::string report_out;
  std::string report_format = "html";
  std::string reported_sweep;
  CLI::App& report_app = *app.add_subcommand(
      "report", "Show a run or a sweep as a web page, or export a run for other programs");
  auto* report_capsule =
      report_app
          .add_option("capsule", report.scenario, "A file that 'sweep' or 'shrink' has written")
          ->type_name("CAPSULE")
          ->check(non_empty_name);
  auto* report_seed = add_seed(report_app, report.seed, "Use this seed, instead of a file");
  auto* report_scenario =
      add_scenario(report_app, report.scenario, "A scenario: a file, or a name that 'list' prints");
  report_scenario->excludes(report_capsule);
  auto* report_set = add_set(report_app, report.assignments);
  auto* report_format_option =
      report_app
          .add_option(
              "--format", report_format,
              "What to write: a web page (html), one JSON object per line (jsonl), a file "
              "for Perfetto (chrome) or ShiViz (shiviz), or a diagram for Markdown (mermaid)")
          ->type_name("FORMAT")
          ->check(is_one_of({"html", "jsonl", "chrome", "shiviz", "mermaid"}))
          ->capture_default_str();
  report_app
      .add_option(
          "--sweep", reported_sweep,
          "Report on a whole sweep. Give the directory that 'sweep --out' has written, or a "
          "file with the output of 'sweep --json'")
      ->type_name("DIR|FILE")
      ->check(non_empty_name)
      ->excludes(report_capsule)
      ->excludes(report_seed)
      ->excludes(report_scenario)
      ->excludes(report_set)
      ->excludes(report_format_option);
  report_app.add_option("--out", report_out, "The file to write")->type_name("FILE")->required();

  RunOptions play;
  std::string played;
  uint16_t play_port = 0;
  CLI::App& play_app = *app.add_subcommand(
      "play", "Open a run in the browser, change it, and see the effect immediately");
  auto* play_run = play_app
                       .add_option("run", played,
                                   "A seed, or a file that 'sweep' or 'shrink' has "
                                   "written [default: a guided tour]")
                       ->type_name("SEED|CAPSULE")
                       ->check(non_empty_name);
  add_scenario(play_app, play.scenario, "A scenario: a file, or a name that 'list' prints")
      ->excludes(play_run);
  add_set(play_app, play.assignments);
  play_app.add_option("--port", play_port, "The local port to listen on [default: any free port]")
      ->type_name("PORT")
      ->transform(as_plain_number());

  DivergeOptions diverge;
  CLI::App& diverge_app = *app.add_subcommand(
      "diverge",
      "Find the first event in which two versions of the program, or two recorded runs, differ");
  diverge_app
      .add_option("a", diverge.a,
                  "A program such as another build of this one, or a file that a sweep has written")
      ->required()
      ->type_name("A");
  diverge_app.add_option("b", diverge.b, "The program or file to compare it with")
      ->required()
      ->type_name("B");
  RunOptions diverge_run;
  auto* diverge_seed = add_seed(diverge_app, diverge_run.seed, "The seed that both programs run");
  add_scenario(diverge_app, diverge_run.scenario, "The scenario that both programs run");
  add_set(diverge_app, diverge_run.assignments);

  bool list_json = false;
  CLI::App& list_app = *app.add_subcommand("list", "List the scenarios");
  list_app.add_flag("--json", list_json, "Print JSON, one object per line");

  std::vector<std::string> dumped;
  CLI::App* dump_app = nullptr;
  if (program.dump != nullptr) {
    dump_app = app.add_subcommand(
        "dump", "Print the log and the snapshots of a node as text. Errors are marked with !!");
    dump_app->add_option("path", dumped, "Data directories, or files in them")
        ->required()
        ->type_name("FILE");
  }

  CheckFlags check;
  const CLI::App* check_app = program.has_check ? &add_check_command(app, check) : nullptr;

  for (CLI::App* command : {&run_app, &sweep_app, &replay_app, &shrink_app, &explain_app,
                            &report_app, &play_app, &diverge_app, &list_app}) {
    if (program.open_cluster != nullptr) add_cluster(*command, choice.cluster_file);
    if (!has_levels(program.subject) && command != &list_app)
      command->get_option("--level")->group("");
  }
  if (program.open_cluster != nullptr) {
    for (CLI::App* command : {&run_app, &replay_app}) {
      add_files(*command, run.files);
      command->add_flag("--calls", run.traces_calls,
                        "With a cluster file: print the trace, with all system calls");
    }
    add_files(explain_app, explain.files);
  }

  if (const auto exit = parse_command_line(app, argc, argv, kExitUsage)) return *exit;
  if (sweep_app.parsed()) return sweep_command(choice, sweep_flags, sweep_options);
  if (merge_app.parsed()) return merge_command(merge);
  if (diverge_app.parsed()) {
    diverge.run_arguments = run_arguments(diverge_run, diverge_seed->count() > 0);
    if (!choice.cluster_file.empty())
      diverge.run_arguments.push_back("--cluster=" + choice.cluster_file);
    return diverge_command(diverge);
  }
  if (explain_app.parsed()) {
    explain.seed_given = explain_seed->count() > 0;
    if (explain.scenario.empty() == !explain.seed_given) {
      return usage_error("explain needs exactly one of these: a file (CAPSULE) or --seed N");
    }
    return explain_command(choice, explain, explain_all);
  }
  if (report_app.parsed()) {
    report.seed_given = report_seed->count() > 0;
    if (!reported_sweep.empty()) return sweep_report_command(choice, reported_sweep, report_out);
    if (report.scenario.empty() && !report.seed_given) {
      return usage_error("report needs a file (CAPSULE), --scenario NAME, --seed N or --sweep DIR");
    }
    return report_command(choice, report, report_format, report_out);
  }
  if (play_app.parsed()) {
    play.seed_given = parse_seed(played, play.seed);
    if (!played.empty() && !play.seed_given) play.scenario = played;
    return play_command(choice, play, play_port);
  }
  if (shrink_app.parsed()) {
    shrink.seed_given = shrink_seed->count() > 0;
    const std::string error =
        shrink_app.count("--for") == 0
            ? ""
            : parse_duration("--for", shrink_time, shrink.wall_ns_max.emplace());
    return error.empty() ? shrink_command(choice, shrink) : usage_error(error);
  }
  if (list_app.parsed()) return list_command(choice, list_json);
  if (check_app != nullptr && check_app->parsed()) return check_command(check);
  if (dump_app != nullptr && dump_app->parsed()) {
    size_t problem_count = 0;
    const std::string error = program.dump(dumped, problem_count);
    if (!error.empty()) return usage_error(error);
    return problem_count == 0 ? kExitOk : kExitViolation;
  }
  run.seed_given = seed->count() > 0;
  if (!trail.empty()) {
    SeedRange events;
    if (!parse_seeds(trail, events).empty()) {
      return usage_error(fmt::format("--trail {}: give a range of events, as in 1..64", trail));
    }
    run.trail = true;
    run.trail_first = events.first;
    run.trail_last = events.last;
  }
  if (replay_app.parsed()) return replay_command(choice, replayed, run);
  return run_command(choice, run);
}

}  // namespace

int run_and_flush(int argc, char** argv, const Program& program) {
  int code = kExitEnvironment;
  bool written = true;
  try {
    code = run_program(argc, argv, program);
    // fmt::print throws this exception if it cannot write to stdout, for example because stdout is
    // closed or the disk is full.
  } catch (const std::system_error&) {
    written = false;
  }
  // Exit with an error if writing to stdout has failed, because the user then has not seen the
  // result of the simulation.
  if (written && std::fflush(stdout) == 0 && std::ferror(stdout) == 0) return code;
  std::fputs((program_name() + ": cannot write to stdout, so the result is lost\n").c_str(),
             stderr);
  return kExitEnvironment;
}

}  // namespace tally::tools
