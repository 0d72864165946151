// `tallysim merge`: sums up the results of several sweeps, such as the shards of one.
#pragma once

#include <string>
#include <vector>

namespace tally::tools {

struct MergeOptions {
  std::vector<std::string> paths;  // outputs of `sweep --json`, or folders of `sweep --out`
  std::string junit_file;          // empty for none
  bool json = false;
};

// Returns the exit code that one sweep of all these seeds would have.
int merge_command(const MergeOptions& options);

}  // namespace tally::tools
