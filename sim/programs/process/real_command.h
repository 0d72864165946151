// Runs a tool on the real computer, before any simulation.
#pragma once

#include <string>
#include <vector>

namespace tally::sim {

struct CommandOutput {
  bool has_succeeded = false;
  std::string output{};
  std::string errors{};
};

// The program is sought in the caller's PATH, but gets no variable except those of `environment`.
CommandOutput run_real_command(std::vector<std::string> arguments,
                               std::vector<std::string> environment);

}  // namespace tally::sim
