// `tallysim merge`: sums up the results of several sweeps, such as the shards of one.
#pragma once

#include <filesystem>
#include <functional>
#include <string>
#include <vector>

#include "sim/report/sweep_record.h"

namespace tally::tools {

struct MergeOptions {
  std::vector<std::string> paths;  // outputs of `sweep --json`, or folders of `sweep --out`
  std::string junit_file;          // empty for none
  std::string out_directory;       // for the web page; empty for none
  bool json = false;
  bool is_verbose = false;
};

// Returns the exit code that one sweep of all these seeds would have.
int merge_command(const MergeOptions& options);

// Adds the results in a file, or in a directory of `sweep --out`, to `record`, and calls
// `after_file` for each file. Both return an error message, or "" on success.
std::string read_results(
    const std::string& path, sim::SweepRecord& record,
    const std::function<std::string(const std::filesystem::path&)>& after_file);

}  // namespace tally::tools
