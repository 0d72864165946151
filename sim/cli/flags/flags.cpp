#include "sim/cli/flags/flags.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <filesystem>
#include <limits>
#include <utility>

#include "core/user_text.h"
#include "sim/cli/output/output.h"

namespace tally::tools {
namespace {

// Checks that a seed on the command line is a plain decimal number. The argument parser, CLI11, is
// too tolerant by itself: it would read 010 as 8, and 1e3 as 1.
const CLI::Validator is_plain_seed(
    [](std::string& text) -> std::string {
      uint64_t seed = 0;
      const bool is_padded = text.size() > 1 && text[0] == '0';
      if (parse_seed(text, seed) && !is_padded) return {};
      return fmt::format("'{}': a seed is a decimal number from 0 to {}", text, kSeedMax);
    },
    "");

CLI::Validator is_time_ms() {
  return with_advice(
      as_plain_number("ms") & CLI::Range(int64_t{0}, std::numeric_limits<int64_t>::max()),
      "give a time in milliseconds, 0 or more, as a whole number");
}

void add_cluster(CLI::App& command, std::string& path) {
  command
      .add_option("--cluster", path,
                  "Simulate the unmodified programs of this cluster file or compose file. Capsules "
                  "and shrunk scenarios remember it")
      ->type_name("FILE")
      ->check(with_advice(non_empty_name(), "give the path of a cluster file"));
}

void add_test_flags(CLI::App& command, SubjectChoice& choice) {
  command
      .add_option(
          "--env", choice.variables,
          "In place of --cluster, end the line with '-- COMMAND' to simulate an existing "
          "test. It gets PATH, HOME and LANG, and this variable. A compose file gets it too. "
          "Can be given several times")
      ->type_name("NAME[=VALUE]")
      ->allow_extra_args(false);
  command
      .add_option("--date", choice.date, "The date on which that test runs (default 2030-01-01)")
      ->type_name("YYYY-MM-DD");
}

void add_files(CLI::App& command, RunOptions& options) {
  command
      .add_option("--cores", options.cores,
                  "With a cluster file: write core files into this new directory, at each crash "
                  "and at the violation")
      ->type_name("DIR")
      ->check(with_advice(non_empty_name(), "give a directory"));
  command
      .add_option(
          "--files", options.files,
          "With a cluster file: save the nodes' files in this new directory when the run ends")
      ->type_name("DIR")
      ->check(with_advice(non_empty_name(), "give a directory"));
}

}  // namespace

CLI::Validator non_empty_name() {
  return CLI::Validator(
      [](std::string& text) -> std::string {
        return text.empty()
                   ? "the name is empty; give a name, or leave the argument out for a random run"
                   : "";
      },
      "");
}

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

CLI::Validator as_plain_number(const std::string& name) {
  return CLI::Validator(
      [name](std::string& text) {
        const CleanText number = plain_number(name, text);
        if (number.ok()) text = number.text;
        return number.error;
      },
      "");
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

CLI::Option* add_scenario(CLI::App& command, std::string& scenario, const std::string& help) {
  const std::string like =
      ". With like:NAME, each seed runs a variation of the scenario NAME with extra random faults. "
      "With like:all, each seed runs a variation of one of Tally's scenarios";
  return command.add_option("--scenario", scenario, help + like)
      ->type_name("NAME|FILE")
      ->check(non_empty_name());
}

CLI::Option* add_set(CLI::App& command, std::vector<std::string>& assignments) {
  command
      .add_option_function<std::string>(
          "--level",
          [&assignments](const std::string& level) { assignments.push_back("level=" + level); },
          "What to simulate: whole servers with their sockets, only their nodes, or Raft alone, "
          "which is the fastest [default: the scenario's level, or else the seed decides]")
      ->type_name("server|node|raft")
      ->check(is_one_of({"server", "node", "raft"}));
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

void add_run_choice(CLI::App& command, RunOptions& options) {
  command
      .add_option("run", options.argument,
                  "A seed, a scenario, or a capsule that a sweep has written")
      ->type_name("SEED|FILE")
      ->check(with_advice(non_empty_name(),
                          "the argument is empty; give a capsule, a scenario or a seed"));
  command
      .add_option(
          "--seed", options.seed,
          "The number that determines everything in the run [default: the scenario's seed, or 1]")
      ->type_name("SEED")
      ->check(is_plain_seed)
      ->each([&options](const std::string&) { options.seed_given = true; });
  add_scenario(command, options.scenario, kScenarioHelp);
}

std::string take_run_argument(RunOptions& options, bool prefers_file) {
  const std::string word = std::exchange(options.argument, {});
  if (word.empty()) return {};
  std::error_code ignored;
  if (word.find_first_not_of("0123456789") != word.npos ||
      (prefers_file && std::filesystem::is_regular_file(word, ignored))) {
    if (!options.scenario.empty()) return fmt::format("give either '{}' or --scenario", word);
    options.scenario = word;
    return {};
  }
  if (std::exchange(options.seed_given, true))
    return fmt::format("give either '{}' or --seed", word);
  return parse_seed(word, options.seed)
             ? ""
             : fmt::format("seed '{}' is too large; a seed must be below 2^53", word);
}

void finish_help(CLI::App& command, std::string_view example) {
  constexpr size_t kDescriptionColumns = 64;  // beside the name, and before a default value
  command.description(wrap(command.get_description(), kDescriptionColumns, 0));
  for (CLI::Option* option : command.get_options())
    option->description(wrap(option->get_description(), kDescriptionColumns, 0));
  command.footer(fmt::format("Example:\n  {} {} {}", program_name(), command.get_name(), example));
}

void add_json(CLI::App& command, bool& json) {
  command.add_flag("--json", json, "Print JSON, one object per line");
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

void add_subject_flags(CLI::App& command, SubjectChoice& choice, RunOptions& options,
                       bool has_files, bool has_calls) {
  CLI::Option* level = command.get_option_no_throw("--level");
  if (level != nullptr && !has_levels(choice.built_in)) level->group("");
  if (choice.open_cluster == nullptr) return;
  add_cluster(command, choice.source.file);
  add_test_flags(command, choice);
  if (has_files) add_files(command, options);
  if (!has_calls) return;
  command.add_flag("--calls", options.traces_calls,
                   "With a cluster file: print the trace, with all system calls");
}

CLI::App& add_run_command(CLI::App& app, SubjectChoice& choice, RunOptions& options) {
  app.footer(
      fmt::format("Examples:\n  {0} run --seed 4\n  {0} sweep --seeds 1..1000", program_name()) +
      (choice.open_cluster == nullptr ? ""
                                      : fmt::format("\n  {} sweep -- ./my.test", program_name())));
  CLI::App& command =
      *app.add_subcommand("run", "Simulate a cluster once, and check that it behaved correctly");
  add_run_choice(command, options);
  command
      .add_option("--trail", options.trail,
                  "Print the digest (a hash of the run so far) at regular intervals, and after "
                  "each event from number A to B")
      ->type_name("A..B");
  add_run_flags(command, options);
  add_subject_flags(command, choice, options, /*has_files=*/true, /*has_calls=*/true);
  finish_help(command, "--seed 4 --trace text");
  return command;
}

}  // namespace tally::tools
