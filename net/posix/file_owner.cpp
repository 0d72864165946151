#include "net/posix/file_owner.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

namespace tally {

bool give_to_owner_of(int directory_fd, int fd) {
  if (geteuid() != 0) return true;
  struct stat owner {};
  if (fstat(directory_fd, &owner) != 0) return false;
  // A volume may belong to root, and be writable by the service's group. But where everybody can
  // write, a file proves nothing.
  const bool is_volume = owner.st_uid == 0 && (owner.st_mode & S_ISVTX) == 0;
  if (is_volume && fstatat(directory_fd, "NODE", &owner, AT_SYMLINK_NOFOLLOW) != 0) {
    return errno == ENOENT;
  }
  if (owner.st_uid == 0 || fchown(fd, owner.st_uid, owner.st_gid) == 0) return true;
  return errno == EPERM || errno == EINVAL;  // root has no such power in this container or mount
}

}  // namespace tally
