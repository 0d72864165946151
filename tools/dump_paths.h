// Prints the files of a data directory as text, for `tallysim dump` and `tallyctl log dump`.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

namespace tally::tools {

// Prints the files in `paths` as text. For a directory, prints its log files from oldest to newest,
// and then its snapshots. Returns an error message if a path cannot be read, and otherwise an empty
// string.
//
// Sets `wrong` to the number of problems found, such as damaged records or a gap in the numbering
// of the log files. The output marks each problem with "!!" (see storage/dump.h).
std::string dump_paths(const std::vector<std::string>& paths, size_t& wrong);

}  // namespace tally::tools
