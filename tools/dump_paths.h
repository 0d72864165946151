// Prints the files of a data directory as text, for `tallysim dump` and `tallyctl log dump`.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

namespace tally::tools {

// Prints the files in `paths` as text. A directory stands for its log files and snapshots. Returns
// an error message if a path cannot be read, and otherwise an empty string.
//
// Sets `wrong` to the number of problems that the output marks with "!!", such as damaged records
// or missing log files (see storage/dump.h).
std::string dump_paths(const std::vector<std::string>& paths, size_t& wrong);

}  // namespace tally::tools
