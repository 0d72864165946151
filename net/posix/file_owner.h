// Keeps root from leaving files in a service's directory that the service cannot open.
#pragma once

namespace tally {

// If this process is root's, gives the file `fd` to the owner of the directory, or, if that is
// root, of the file NODE in it. Returns false, and sets errno, if that fails.
// REQUIRES: this process has just created the file. An existing name could lead anywhere.
bool give_to_owner_of(int directory_fd, int fd);

}  // namespace tally
