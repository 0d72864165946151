// Prints the files of a data directory as text, for `tallysim dump` and `tallyctl log dump`.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

namespace tally::tools {

// Prints log files and snapshots in readable form. Each path is a file or a directory of such
// files.
//
// Problems, such as damaged records or missing files, are marked with "!!" and counted in
// `problem_count`. Returns an empty string, or an error message if a path cannot be read.
std::string dump_paths(const std::vector<std::string>& paths, size_t& problem_count);

}  // namespace tally::tools
