#include <fmt/format.h>
#include <fmt/ranges.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/cli/allowance.h"
#include "core/cli/command_line.h"
#include "core/text.h"
#include "core/user_text.h"
#include "sim/cli/check_flags.h"
#include "sim/cli/commands/check.h"
#include "sim/cli/commands/debug.h"
#include "sim/cli/commands/diverge.h"
#include "sim/cli/commands/explain.h"
#include "sim/cli/commands/play.h"
#include "sim/cli/commands/shrink.h"
#include "sim/cli/flags/flags.h"
#include "sim/cli/flags/test_command.h"
#include "sim/cli/output/output.h"
#include "sim/cli/program.h"
#include "sim/cli/runner/load.h"
#include "sim/cli/runner/run.h"
#include "sim/cli/runner/seeds.h"
#include "sim/cli/sweep/merge.h"
#include "sim/cli/sweep/sweep.h"
#include "sim/cli/sweep/sweep_page.h"
#include "sim/plan/levels.h"
#include "sim/plan/plan.h"

namespace tally::tools {
namespace {

// The arguments with which each --help ends.
const std::map<std::string, std::string_view> kExamples = {
    {"sweep", "--seeds 1..1000 --out found --shrink 1m"},
    {"merge", "shard-1 shard-2 --out found"},
    {"replay", "found/seed-4.capsule"},
    {"shrink", "found/seed-4.capsule --out story.txtpb"},
    {"explain", "story.txtpb"},
    {"debug", "story.txtpb -- -batch -ex bt"},
    {"report", "--seed 4 --out run.html"},
    {"play", "--seed 4"},
    {"diverge", "old/simulator new/simulator --seed 4"},
    {"list", "--json"},
    {"dump", "data/node1"},
    {"check", "history.edn --model register --explain"}};

// Parses the value of a flag such as --for. Returns an empty string on success, and otherwise an
// error message.
std::string parse_duration(const char* flag, const std::string& text, uint64_t& ns) {
  const bool lacks_unit = plain_number("", text).ok();
  const auto time = parse_time_span(lacks_unit ? text + "s" : text);
  if (!time) return fmt::format("{} {}: give a time such as 60s, 10m or 2h", flag, text);
  ns = static_cast<uint64_t>(std::chrono::nanoseconds(*time).count());
  return {};
}

void add_junit(CLI::App& command, std::string& path) {
  command
      .add_option(
          "--junit", path,
          "Write a report in JUnit's XML, with a case for each assertion and each kind of failure")
      ->type_name("FILE")
      ->check(with_advice(non_empty_name(), "give the path of a file"));
}

void add_jobs(CLI::App& command, unsigned& jobs, const char* help) {
  jobs = sim::allowed_processor_count();
  command.add_option("--jobs", jobs, help)
      ->type_name("N")
      ->transform(as_plain_number())
      ->check(with_advice(CLI::Range(1u, 256u), "give a number from 1 to 256"))
      ->capture_default_str();
}

struct SweepFlags {
  std::optional<std::string> seeds;
  std::string shard;
  std::string duration;
  std::optional<std::string> shrink;
  std::optional<std::string> progress;
  std::string scenario;
};

int sweep_command(const SubjectChoice& choice, const SweepFlags& flags, SweepOptions& options) {
  if (!flags.seeds && !choice.source.command)
    return usage_error("'--seeds' is missing; give a range, as in --seeds 1..100");
  SeedRange range;
  std::string error = parse_seeds(flags.seeds.value_or("1..100"), range);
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
    return usage_error("--shrink needs --out DIR, where it saves the shrunk runs");
  // This comes before load(), which lists the files that programs see.
  if (const int code = prepare_sweep_files(options); code != kExitOk) return code;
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
  // If the first seed has the Raft level, all have it.
  if (sim::is_raft_level(spec.params)) options.subject = spec.subject;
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
    std::string error = load_for(any.subject, name, loaded);
    if (sim::RunSpec spec; error.empty() && any.subject.raft_level &&
                           !loaded.scenario.has_cluster() && !loaded.scenario.has_command()) {
      error = make_run_spec(any.subject, loaded.scenario, seed_of({}, loaded.scenario), {}, spec);
      if (!error.empty()) error = fmt::format("{}: {}", name, error);
    }
    if (loaded.is_built_in && !error.empty()) continue;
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

// Returns the command-line flags that reproduce this simulation, such as {"--seed=4"}.
std::vector<std::string> run_arguments(const RunOptions& run, const SubjectChoice& choice) {
  std::vector<std::string> arguments;
  if (run.seed_given) arguments.push_back(fmt::format("--seed={}", run.seed));
  if (!run.scenario.empty()) arguments.push_back("--scenario=" + run.scenario);
  for (const std::string& assignment : run.assignments) arguments.push_back("--set=" + assignment);
  for (const std::string& word : choice.words()) arguments.push_back(word);
  return arguments;
}

// Each function of this class adds one subcommand, with what it does.
class CommandLine {
 public:
  explicit CommandLine(const Program& program) : program_(program) {
    app_.set_version_flag("--version", version_text(program_name()));
    app_.require_subcommand(1);
    actions_[&add_run_command(app_, choice_, run_)] = [this] { return run_command(choice_, run_); };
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
    for (CLI::App* command : app_.get_subcommands({})) {
      if (kExamples.contains(command->get_name()))
        finish_help(*command, kExamples.at(command->get_name()));
    }
  }

  // Runs the subcommand, and returns the exit code.
  int run(int argc, char** argv) {
    if (const auto exit = parse_with_test_command(app_, argc, argv, choice_)) return *exit;
    const CLI::App* command = app_.get_subcommands().front();
    const std::string error = take_run(command->get_name());
    return error.empty() ? actions_.at(command)() : usage_error(error);
  }

 private:
  std::string take_run(const std::string& command) {
    // If flags name the run, the parser takes the first word for gdb as the argument.
    if (command == "debug" && run_.argument.starts_with('-'))
      debug_.gdb_arguments.insert(debug_.gdb_arguments.begin(), std::exchange(run_.argument, {}));
    const bool prefers_file = command == "shrink" || command == "explain" || command == "report";
    const bool needs_run =
        (prefers_file && argument_.empty()) || command == "replay" || command == "debug";
    if (needs_run && run_.argument.empty() && run_.scenario.empty() && !run_.seed_given) {
      return fmt::format("{} needs a run: a seed, a file, --seed N or --scenario NAME{}", command,
                         command == "report" ? "; or --sweep DIR" : "");
    }
    return take_run_argument(run_, prefers_file);
  }

  CLI::App& add(const char* name, const char* help, std::function<int()> action) {
    CLI::App* command = app_.add_subcommand(name, help);
    actions_[command] = std::move(action);
    return *command;
  }

  void add_subject_flags(CLI::App& command, bool has_files = false, bool has_calls = false) {
    tools::add_subject_flags(command, choice_, run_, has_files, has_calls);
  }

  void add_sweep() {
    CLI::App& command = add("sweep", "Run many seeds, and print a summary",
                            [this] { return sweep_command(choice_, sweep_flags_, sweep_); });
    command
        .add_option_function<std::string>(
            "--seeds", [this](const std::string& seeds) { sweep_flags_.seeds = seeds; },
            "The first and the last seed. Or write ID+COUNT for COUNT seeds that are derived "
            "from a git commit ID. If ID is the word 'commit', it means the commit that this "
            "program was built from. 'sources' is like 'commit', but stays the same as long "
            "as the simulator's sources do. Required, except with '-- COMMAND', which has 1..100")
        ->type_name("A..B");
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
                    "Write the web page DIR/index.html, and save each failing run there as a file "
                    "(a capsule) that 'replay' can repeat")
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
    command.add_flag("--verbose", sweep_.is_verbose,
                     "Print every failing seed, and all tables and lists");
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
    command
        .add_option(
            "--out", merge_.out_directory,
            "Write the web page DIR/index.html, and copy the timelines of failures beside it")
        ->type_name("DIR");
    add_junit(command, merge_.junit_file);
    command.add_flag("--verbose", merge_.is_verbose, "Print all stories, tables and lists");
    add_json(command, merge_.json);
  }

  void add_replay() {
    CLI::App& command =
        add("replay",
            "Repeat a failing run. The exit code is 1 if the failure happens again, "
            "0 if it is gone, and 4 if the run went differently",
            [this] { return replay_command(choice_, run_); });
    add_run_choice(command, run_);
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
    add_run_choice(command, run_);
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
    CLI::App& command = add("explain", "Tell what happened in a run, and what led to its violation",
                            [this] { return explain_command(choice_, run_, explains_all_); });
    add_run_choice(command, run_);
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
    add_run_choice(command, run_);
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
              if (!argument_.empty()) return sweep_report_command(argument_, out_);
              return report_command(choice_, run_, format_, out_);
            });
    add_run_choice(command, run_);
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
        ->check(non_empty_name())
        ->excludes("run")
        ->excludes("--seed")
        ->excludes("--scenario")
        ->excludes(set)
        ->excludes(format_option);
    command.add_option("--out", out_, "The file to write")->type_name("FILE")->required();
    add_subject_flags(command);
  }

  void add_play() {
    CLI::App& command = add("play",
                            "Open a run in the browser, change it, and see the effect immediately. "
                            "Without a run, take a guided tour",
                            [this] { return play_command(choice_, run_, port_); });
    add_run_choice(command, run_);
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
    add_run_choice(command, run_);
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
  // A launcher can pass on that it ignores this signal, and waitpid() would then find no child.
  std::signal(SIGCHLD, SIG_DFL);
  return flush_after([&] { return CommandLine(program).run(argc, argv); });
}

}  // namespace tally::tools
