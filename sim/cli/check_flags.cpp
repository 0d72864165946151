#include "sim/cli/check_flags.h"

#include <fmt/format.h>

#include <limits>
#include <string>
#include <vector>

#include "core/cli/allowance.h"
#include "core/integers.h"
#include "sim/checker/jepsen.h"

namespace tally::tools {
namespace {

// Creates a validator for decimal numbers from `low` to `high`. The conversion of CLI11 is too
// tolerant: it would interpret 010 as the octal number 8, and replace a number that is out of range
// with the nearest valid one.
template <class Integer>
CLI::Validator whole_number(Integer low, Integer high) {
  return CLI::Validator(
      [low, high](std::string& text) -> std::string {
        Integer number = 0;

        const size_t first_digit = text.rfind('-', 0) == 0 ? 1 : 0;
        const bool plain = text.size() == first_digit + 1 || text[first_digit] != '0';
        if (read_integer(text, number) && plain && low <= number && number <= high) {
          return {};
        }
        return fmt::format("'{}': give a decimal number from {} to {}", text, low, high);
      },
      "");
}

}  // namespace

CLI::App& add_check_command(CLI::App& app, CheckFlags& flags) {
  CLI::App& command = *app.add_subcommand(
      "check",
      "Check whether a history of requests and answers is linearizable, or keeps its isolation");
  command
      .add_option("history", flags.file,
                  "A history in Tally's format or in Jepsen's (EDN, JSON or a log), or - for "
                  "standard input")
      ->required();
  command.add_option("--model", flags.model, "What the operations act on; by default, they decide")
      ->check(CLI::IsMember(
          std::vector<std::string>(sim::kModelNames.begin(), sim::kModelNames.end())));
  command
      .add_option(
          "--isolation", flags.isolation,
          "What the transactions of --model list-append promise; by default, strict-serializable. "
          "A strong-session level also keeps the order of each :process")
      ->check(CLI::IsMember(
          std::vector<std::string>(sim::kIsolationNames.begin(), sim::kIsolationNames.end())));
  command
      .add_option("--keys", flags.keys,
                  "Whether each :value is [key value]; by default, they decide")
      ->check(CLI::IsMember({"pairs", "none"}));
  command
      .add_option(
          "--failed-cas", flags.failed_cas,
          "What a :fail of :cas says about the value: nothing, a mismatch if its :error has "
          "stated one, or a mismatch even without an :error")
      ->check(CLI::IsMember({"nothing", "stated", "mismatch"}))
      ->capture_default_str();
  command.add_flag("--ignore-nil-reads", flags.ignores_nil_reads,
                   "A read of nil from a register or a map says nothing, as in Knossos");
  command.add_flag("--json", flags.json, "Print JSON");
  command.add_flag("--explain", flags.explain,
                   "Also print the operations that explain the verdict");
  command
      .add_option_function<std::string>(
          "--initial", [&flags](const std::string& value) { flags.initial = value; },
          "The first value of every counter (default 0), register (nil) or key of a map (\"\")")
      ->type_name("VALUE");
  command
      .add_option("--max-clock-error", flags.options.max_clock_error_ns,
                  "How far the times in the history may be off, in nanoseconds")
      ->type_name("NS")
      ->check(whole_number(int64_t{0}, int64_t{1'000'000'000'000'000}));
  command
      .add_option("--budget", flags.options.budget,
                  "Give up on a counter or key after this many search steps")
      ->type_name("N")
      ->check(whole_number(uint64_t{0}, std::numeric_limits<uint64_t>::max()))
      ->capture_default_str();
  command
      .add_option("--memory", flags.memory_mb,
                  "Give up on a counter or key when its search needs more memory than this")
      ->type_name("MB")
      ->check(whole_number(uint64_t{1}, uint64_t{32'768}))
      ->capture_default_str();
  flags.job_count = sim::allowed_processor_count();
  command.add_option("--jobs", flags.job_count, "How many counters or keys to check in parallel")
      ->type_name("N")
      ->check(whole_number(1U, 1024U))
      ->capture_default_str();
  command
      .add_option("--html", flags.html,
                  "Write a web page that shows the verdict and a timeline of the operations")
      ->type_name("FILE");
  return command;
}

}  // namespace tally::tools
