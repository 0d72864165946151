#include "net/posix/list_entries.h"

#include <dirent.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <string_view>

#include "net/posix/loop.h"

namespace tally {

Listing list_entries(int at_fd, const std::string& path, mode_t type) {
  constexpr std::string_view kCannotList = "listing the directory failed";
  Listing listing;
  const int fd = openat(at_fd, path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  DIR* directory = fd < 0 ? nullptr : fdopendir(fd);
  if (directory == nullptr) {
    if (errno != ENOENT && errno != ENOTDIR) listing.error = errno_text(kCannotList);
    if (fd >= 0) close(fd);
    return listing;
  }
  while (listing.error.empty()) {
    errno = 0;  // readdir() returns null both at the end and after an error
    const dirent* entry = readdir(directory);
    if (entry == nullptr) {
      if (errno != 0) listing.error = errno_text(kCannotList);
      break;
    }
    const std::string_view name = entry->d_name;
    if (name == "." || name == "..") continue;
    struct stat status {};
    if (fstatat(fd, entry->d_name, &status, 0) == 0) {
      if ((status.st_mode & S_IFMT) == type) listing.names.emplace_back(name);
    } else if (errno != ENOENT && (type == S_IFDIR || DataDirectory::is_own_file(name))) {
      listing.error = errno_text(fmt::format("stat of {} failed", name));
    }
  }
  closedir(directory);
  std::ranges::sort(listing.names);
  return listing;
}

}  // namespace tally
