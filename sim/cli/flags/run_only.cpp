#include "sim/cli/flags/run_only.h"

#include <string>

#include "sim/cli/flags/flags.h"
#include "sim/cli/flags/test_command.h"
#include "sim/cli/output/output.h"

namespace tally::tools {

std::optional<int> parse_run_command(int argc, char** argv, SubjectChoice& choice,
                                     RunOptions& options) {
  CLI::App app("", program_name());
  add_run_command(*app.require_subcommand(1), choice, options);
  if (const auto exit = parse_with_test_command(app, argc, argv, choice)) return exit;
  const std::string error = take_run_argument(options);
  return error.empty() ? std::nullopt : std::optional(usage_error(error));
}

}  // namespace tally::tools
