// Dumps a storage file as readable text, for debugging corrupted files. The dump:
// - accepts any bytes, and never fails.
// - leaves out session secrets, for security.
// - marks invalid records. They may be damaged or only partly written; the recovery code decides
//   which.
#pragma once

#include <string>
#include <string_view>

#include "core/node/storage.h"

namespace tally {

// Returns the content of a file as text, with one line and the offset for each record. Zeros
// between records get one line, and so do other bytes that are not a record. A line that reports a
// problem begins with "!!".
//
// `name` is the file's name without directories. It shows which kind of file this should be.
// `problem_count` is set to the number of lines that report a problem.
//
// `owner` is used to check that all files of a directory belong to the same node. Pass the same
// object for all files, and leave it empty before the first call. The first record that names its
// node sets `owner`. If a later record names another node, this is reported as a problem.
std::string dump_file(std::string_view name, std::string_view bytes, Identity& owner,
                      size_t& problem_count);

}  // namespace tally
