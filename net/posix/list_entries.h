// Lists a directory, and tells an error from the absence of a file.
#pragma once

#include <sys/types.h>

#include <string>

#include "net/system/platform.h"

namespace tally {

// Returns the entries of `type`, such as S_IFREG, in the directory that openat() finds for `at_fd`
// and `path`. Follows symbolic links. A directory that does not exist has no entries. A file
// that is not a node's own causes no error, because it may be a link that the node cannot follow.
Listing list_entries(int at_fd, const std::string& path, mode_t type);

}  // namespace tally
