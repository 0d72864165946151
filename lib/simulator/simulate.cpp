#include "lib/simulate.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <cstdio>
#include <functional>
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
#include "lib/simulator/debug.h"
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

constexpr const char* kSeedHelp = "Use this seed, instead of a file";
constexpr const char* kScenarioHelp = "A scenario: a file, or a name that 'list' prints";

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

CLI::Validator is_node() {
  return CLI::Validator(
      [](std::string& name) {
        const std::string number = name.substr(name.starts_with('n') ? 1 : 0);
        if (number.empty() || number[0] == '0' ||
            number.find_first_not_of("0123456789") != std::string::npos) {
          return fmt::format("'{}' is not a node. Write for example n2 or 2", name);
        }
        name = number;
        return std::string();
      },
      "");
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

void add_files(CLI::App& command, RunOptions& options) {
  command
      .add_option("--cores", options.cores,
                  "With a cluster file: write core files into this new directory, at each crash "
                  "and at the violation")
      ->type_name("DIR")
      ->check(with_advice(non_empty_name, "give a directory"));
  command
      .add_option(
          "--files", options.files,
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

void add_json(CLI::App& command, bool& json) {
  command.add_flag("--json", json, "Print JSON, one object per line");
}

void add_jobs(CLI::App& command, unsigned& jobs, const char* help) {
  jobs = std::max(1u, std::thread::hardware_concurrency());
  command.add_option("--jobs", jobs, help)
      ->type_name("N")
      ->transform(as_plain_number())
      ->check(with_advice(CLI::Range(1u, 256u), "give a number from 1 to 256"))
      ->capture_default_str();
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
      ->transform(is_node())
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
  add_json(command, options.json);
}

// Returns the command-line flags that reproduce this simulation, such as {"--seed=4"}.
std::vector<std::string> run_arguments(const RunOptions& run, const SubjectChoice& choice) {
  std::vector<std::string> arguments;
  if (run.seed_given) arguments.push_back(fmt::format("--seed={}", run.seed));
  if (!run.scenario.empty()) arguments.push_back("--scenario=" + run.scenario);
  for (const std::string& assignment : run.assignments) arguments.push_back("--set=" + assignment);
  if (!choice.cluster_file.empty()) arguments.push_back("--cluster=" + choice.cluster_file);
  return arguments;
}

// Each function of this class adds one subcommand, with what it does.
class CommandLine {
 public:
  explicit CommandLine(const Program& program) : program_(program) {
    app_.set_version_flag("--version", version_text(program_name()));
    app_.require_subcommand(1);
    app_.footer(fmt::format("Start with '{0} run --seed 4', or with '{0} sweep --seeds 1..1000'.",
                            program_name()));
    add_run();
    add_sweep();
    add_merge();
    add_replay();
    add_shrink();
    add_explain();
    if (program.open_cluster != nullptr) add_debug();
    add_report();
    add_play();
    add_diverge();
    add_list();
    if (program.dump != nullptr) add_dump();
    if (program.has_check)
      actions_[&add_check_command(app_, check_)] = [this] { return check_command(check_); };
  }

  // Runs the subcommand, and returns the exit code.
  int run(int argc, char** argv) {
    if (const auto exit = parse_command_line(app_, argc, argv, kExitUsage)) return *exit;
    return actions_.at(app_.get_subcommands().front())();
  }

 private:
  CLI::App& add(const char* name, const char* help, std::function<int()> action) {
    CLI::App* command = app_.add_subcommand(name, help);
    actions_[command] = std::move(action);
    return *command;
  }

  void add_seed_of_run(CLI::App& command, const std::string& help) {
    add_seed(command, run_.seed, help)->each([this](const std::string&) {
      run_.seed_given = true;
    });
  }

  // These come last in the help of each subcommand that simulates.
  void add_subject_flags(CLI::App& command, bool has_files = false, bool has_calls = false) {
    CLI::Option* level = command.get_option_no_throw("--level");
    if (level != nullptr && !has_levels(program_.subject)) level->group("");
    if (program_.open_cluster == nullptr) return;
    add_cluster(command, choice_.cluster_file);
    if (has_files) add_files(command, run_);
    if (!has_calls) return;
    command.add_flag("--calls", run_.traces_calls,
                     "With a cluster file: print the trace, with all system calls");
  }

  void add_run() {
    CLI::App& command =
        add("run", "Simulate a cluster once, and check that it behaved correctly", [this] {
          SeedRange events;
          run_.trail = !argument_.empty();
          if (run_.trail && !parse_seeds(argument_, events).empty())
            return usage_error(
                fmt::format("--trail {}: give a range of events, as in 1..64", argument_));
          run_.trail_first = events.first;
          run_.trail_last = events.last;
          return run_command(choice_, run_);
        });
    add_seed_of_run(
        command,
        "The number that determines everything in the run [default: the scenario's seed, or 1]");
    add_scenario(command, run_.scenario, kScenarioHelp);
    command
        .add_option("--trail", argument_,
                    "Print the digest (a hash of the run so far) at regular intervals, and after "
                    "each event from number A to B")
        ->type_name("A..B");
    add_run_flags(command, run_);
    add_subject_flags(command, /*has_files=*/true, /*has_calls=*/true);
  }

  void add_sweep() {
    CLI::App& command = add("sweep", "Run many seeds, and print a summary",
                            [this] { return sweep_command(choice_, sweep_flags_, sweep_); });
    command
        .add_option(
            "--seeds", sweep_flags_.seeds,
            "The first and the last seed. Or write ID+COUNT for COUNT seeds that are derived "
            "from a git commit ID. If ID is the word 'commit', it means the commit that this "
            "program was built from. 'sources' is like 'commit', but stays the same as long "
            "as the simulator's sources do")
        ->type_name("A..B")
        ->required();
    command
        .add_option(
            "--shard", sweep_flags_.shard,
            "Divide the seeds into N parts, and run only part I. 'auto' reads I and N from "
            "the environment of a Slurm array job. 'auto/N' reads only I, and also works in "
            "an indexed Kubernetes job")
        ->type_name("I/N");
    add_scenario(command, sweep_flags_.scenario,
                 "Use this scenario for all runs, instead of random ones");
    add_set(command, sweep_.assignments);
    add_jobs(command, sweep_.jobs, "How many runs to simulate in parallel");
    command
        .add_option("--for", sweep_flags_.duration, "Stop after this time, for example 60s or 10m")
        ->type_name("TIME");
    command
        .add_option("--out", sweep_.out_directory,
                    "Save each failing run in this directory as a file (a capsule) that 'replay' "
                    "can repeat")
        ->type_name("DIR");
    command
        .add_option_function<std::string>(
            "--shrink", [this](const std::string& time) { sweep_flags_.shrink = time; },
            "Afterwards, spend up to this time on shrinking a run of each kind of violation, and "
            "print their stories. Needs --out")
        ->type_name("TIME");
    add_junit(command, sweep_.junit_file);
    command
        .add_option_function<std::string>(
            "--progress", [this](const std::string& time) { sweep_flags_.progress = time; },
            "If stderr is no terminal, print a line of progress there this often [default: 30s]")
        ->type_name("TIME");
    command.add_flag("--stop-at-first", sweep_.stop_at_first, "Stop at the first violation");
    add_json(command, sweep_.json);
    add_subject_flags(command);
  }

  void add_merge() {
    CLI::App& command =
        add("merge", "Sum up several sweeps, such as the shards of one, and list each failure once",
            [this] { return merge_command(merge_); });
    command
        .add_option("results", merge_.paths,
                    "Directories that 'sweep --out' has written, or files with the output of "
                    "'sweep --json'")
        ->required()
        ->type_name("DIR|FILE");
    add_junit(command, merge_.junit_file);
    add_json(command, merge_.json);
  }

  void add_replay() {
    CLI::App& command =
        add("replay",
            "Repeat a failing run. The exit code is 1 if the failure happens again, "
            "0 if it is gone, and 4 if the run went differently",
            [this] { return replay_command(choice_, argument_, run_); });
    command.add_option("capsule", argument_, "A file that a sweep has written, or a seed")
        ->required()
        ->type_name("CAPSULE|SEED");
    add_run_flags(command, run_);
    add_subject_flags(command, /*has_files=*/true, /*has_calls=*/true);
  }

  void add_shrink() {
    CLI::App& command = add(
        "shrink", "Make a failing run as small as possible, and write it as a scenario", [this] {
          shrink_.run = run_;
          const std::string error =
              shrink_time_ ? parse_duration("--for", *shrink_time_, shrink_.wall_ns_max.emplace())
                           : "";
          return error.empty() ? shrink_command(choice_, shrink_) : usage_error(error);
        });
    command
        .add_option("capsule", shrink_.source,
                    "A file that a sweep has written, or a failing scenario")
        ->type_name("CAPSULE");
    add_seed_of_run(command, kSeedHelp);
    add_scenario(command, run_.scenario, "The scenario to run with --seed");
    add_set(command, run_.assignments);
    command.add_option("--out", shrink_.out, "The scenario file to write")
        ->type_name("FILE")
        ->required();
    command
        .add_option_function<std::string>(
            "--for", [this](const std::string& time) { shrink_time_ = time; },
            "Stop after this time, and keep the smallest run that was found [default: 60s, "
            "or 5m with a cluster file]")
        ->type_name("TIME");
    add_jobs(command, shrink_.jobs, "With a cluster file: how many runs to try at once");
    add_json(command, shrink_.json);
    add_subject_flags(command);
  }

  void add_explain() {
    CLI::App& command = add("explain", "Print the events that led to a violation", [this] {
      if (run_.scenario.empty() == !run_.seed_given)
        return usage_error("explain needs exactly one of these: a file (CAPSULE) or --seed N");
      return explain_command(choice_, run_, explains_all_);
    });
    command.add_option("capsule", run_.scenario, "A file that a sweep has written, or a scenario")
        ->type_name("CAPSULE");
    add_seed_of_run(command, kSeedHelp);
    add_set(command, run_.assignments);
    command.add_flag("--all", explains_all_,
                     "Do not fold repeated or less important lines. For the whole trace, use 'run "
                     "--trace text'");
    add_subject_flags(command, /*has_files=*/true);
  }

  void add_debug() {
    CLI::App& command =
        add("debug", "Open gdb on a program of a cluster file, and run forwards or backwards",
            [this] { return debug_command(choice_, run_, debug_); });
    command
        .add_option("capsule", run_.scenario,
                    "A file that a sweep has written, a scenario, or a seed")
        ->required()
        ->type_name("CAPSULE|SEED")
        ->check(with_advice(non_empty_name, "give a capsule or a scenario"));
    command
        .add_option("gdb", debug_.gdb_arguments,
                    "After --: arguments for gdb, such as -batch -ex bt")
        ->type_name("ARGUMENT");
    command.add_option("--node", debug_.node, "The node to debug [default: the one that fails]")
        ->type_name("N")
        ->transform(is_node());
    command
        .add_option("--at", debug_.at_ms,
                    "Begin at this time of the story, in milliseconds [default: at the failure]")
        ->type_name("MS")
        ->check(CLI::Validator(
            [](const std::string& text) {
              const bool is_time = text.size() < 16 &&
                                   text.find_first_not_of("0123456789.") == text.npos &&
                                   std::min(text.find('.'), text.size()) - 1 < 12;
              return is_time ? "" : fmt::format("'{}': give milliseconds, such as 3201.504", text);
            },
            ""));
    add_subject_flags(command);
  }

  void add_report() {
    CLI::App& command =
        add("report", "Show a run or a sweep as a web page, or export a run for other programs",
            [this] {
              if (!argument_.empty()) return sweep_report_command(choice_, argument_, out_);
              if (run_.scenario.empty() && !run_.seed_given)
                return usage_error(
                    "report needs a file (CAPSULE), --scenario NAME, --seed N or --sweep DIR");
              return report_command(choice_, run_, format_, out_);
            });
    auto* capsule =
        command.add_option("capsule", run_.scenario, "A file that 'sweep' or 'shrink' has written")
            ->type_name("CAPSULE")
            ->check(non_empty_name);
    add_seed_of_run(command, kSeedHelp);
    auto* scenario = add_scenario(command, run_.scenario, kScenarioHelp);
    scenario->excludes(capsule);
    auto* set = add_set(command, run_.assignments);
    auto* format_option =
        command
            .add_option(
                "--format", format_,
                "What to write: a web page (html), one JSON object per line (jsonl), a file "
                "for Perfetto (chrome) or ShiViz (shiviz), or a diagram for Markdown (mermaid)")
            ->type_name("FORMAT")
            ->check(is_one_of({"html", "jsonl", "chrome", "shiviz", "mermaid"}))
            ->capture_default_str();
    command
        .add_option(
            "--sweep", argument_,
            "Report on a whole sweep. Give the directory that 'sweep --out' has written, or a "
            "file with the output of 'sweep --json'")
        ->type_name("DIR|FILE")
        ->check(non_empty_name)
        ->excludes(capsule)
        ->excludes("--seed")
        ->excludes(scenario)
        ->excludes(set)
        ->excludes(format_option);
    command.add_option("--out", out_, "The file to write")->type_name("FILE")->required();
    add_subject_flags(command);
  }

  void add_play() {
    CLI::App& command =
        add("play", "Open a run in the browser, change it, and see the effect immediately", [this] {
          run_.seed_given = parse_seed(argument_, run_.seed);
          if (!argument_.empty() && !run_.seed_given) run_.scenario = argument_;
          return play_command(choice_, run_, port_);
        });
    auto* play_run = command
                         .add_option("run", argument_,
                                     "A seed, or a file that 'sweep' or 'shrink' has "
                                     "written [default: a guided tour]")
                         ->type_name("SEED|CAPSULE")
                         ->check(non_empty_name);
    add_scenario(command, run_.scenario, kScenarioHelp)->excludes(play_run);
    add_set(command, run_.assignments);
    command.add_option("--port", port_, "The local port to listen on [default: any free port]")
        ->type_name("PORT")
        ->transform(as_plain_number());
    add_subject_flags(command);
  }

  void add_diverge() {
    CLI::App& command = add(
        "diverge",
        "Find the first event in which two versions of the program, or two recorded runs, differ",
        [this] {
          diverge_.run_arguments = run_arguments(run_, choice_);
          return diverge_command(diverge_);
        });
    command
        .add_option(
            "a", diverge_.a,
            "A program such as another build of this one, or a file that a sweep has written")
        ->required()
        ->type_name("A");
    command.add_option("b", diverge_.b, "The program or file to compare it with")
        ->required()
        ->type_name("B");
    add_seed_of_run(command, "The seed that both programs run");
    add_scenario(command, run_.scenario, "The scenario that both programs run");
    add_set(command, run_.assignments);
    add_subject_flags(command);
  }

  void add_list() {
    CLI::App& command =
        add("list", "List the scenarios", [this] { return list_command(choice_, run_.json); });
    add_json(command, run_.json);
    add_subject_flags(command);
  }

  void add_dump() {
    CLI::App& command =
        add("dump", "Print the log and the snapshots of a node as text. Errors are marked with !!",
            [this] {
              size_t problem_count = 0;
              const std::string error = program_.dump(dumped_, problem_count);
              if (!error.empty()) return usage_error(error);
              return problem_count == 0 ? kExitOk : kExitViolation;
            });
    command.add_option("path", dumped_, "Data directories, or files in them")
        ->required()
        ->type_name("FILE");
  }

  const Program& program_;
  SubjectChoice choice_{program_.subject, program_.open_cluster};
  CLI::App app_{
      program_name() +
          ": runs nodes in a simulated world, breaks them on purpose, and replays what went wrong",
      program_name()};
  std::map<const CLI::App*, std::function<int()>> actions_;
  // Only one subcommand is parsed, so they share these.
  RunOptions run_;
  std::string argument_;
  std::string out_;
  bool explains_all_ = false;
  std::string format_ = "html";
  uint16_t port_ = 0;
  SweepFlags sweep_flags_;
  SweepOptions sweep_;
  MergeOptions merge_;
  ShrinkOptions shrink_;
  std::optional<std::string> shrink_time_;
  DebugOptions debug_;
  DivergeOptions diverge_;
  std::vector<std::string> dumped_;
  CheckFlags check_;
};

}  // namespace

int run_and_flush(int argc, char** argv, const Program& program) {
  int code = kExitEnvironment;
  bool written = true;
  try {
    code = CommandLine(program).run(argc, argv);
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
