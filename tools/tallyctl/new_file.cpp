#include "tools/tallyctl/new_file.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <system_error>

#include "net/posix/file_owner.h"

namespace tally::tools {

NewFile::NewFile(const std::string& path) : name_(path), path_(path) {
  namespace fs = std::filesystem;
  std::error_code ignored;
  if (path.empty() || (fs::exists(path, ignored) && !fs::is_regular_file(path, ignored))) {
    error_ = fmt::format("'{}' is not a regular file. Give the name of a file", path);
    return;
  }
  if (const fs::path target = fs::canonical(path, ignored); !target.empty()) path_ = target;
  directory_ = fs::path(path_).parent_path();
  if (directory_.empty()) directory_ = std::string(".");
  // commit() needs /proc to give a name to a file that has none.
  if (fs::exists("/proc/self/fd", ignored)) {
    fd_ = open(directory_.c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
  }
  if (fd_ >= 0) return;
  std::string name = path_ + ".part-XXXXXX";
  fd_ = mkostemp(name.data(), O_CLOEXEC);
  if (check(fd_ >= 0)) temporary_ = name;
}

NewFile::~NewFile() {
  if (fd_ >= 0) close(fd_);
  if (!temporary_.empty()) unlink(temporary_.c_str());
}

bool NewFile::check(bool has_succeeded) {
  if (!has_succeeded && error_.empty()) {
    error_ = fmt::format("{}: {}", path_, std::generic_category().message(errno));
  }
  return error_.empty();
}

void NewFile::append(std::string_view bytes) {
  while (error_.empty() && !bytes.empty()) {
    const ssize_t count = pwrite(fd_, bytes.data(), bytes.size(), static_cast<off_t>(size_));
    if (!check(count > 0)) return;
    size_ += static_cast<uint64_t>(count);
    bytes.remove_prefix(static_cast<size_t>(count));
  }
}

void NewFile::cut_at(uint64_t size) {
  if (error_.empty() && check(ftruncate(fd_, static_cast<off_t>(size)) == 0)) size_ = size;
}

void NewFile::commit() {
  if (!error_.empty() || !check(fsync(fd_) == 0)) return;
  if (temporary_.empty()) {
    const std::string name = fmt::format("{}.part-{}", path_, getpid());
    const std::string self = fmt::format("/proc/self/fd/{}", fd_);
    if (!check(linkat(AT_FDCWD, self.c_str(), AT_FDCWD, name.c_str(), AT_SYMLINK_FOLLOW) == 0)) {
      return;
    }
    temporary_ = name;
  }
  if (!check(std::rename(temporary_.c_str(), path_.c_str()) == 0)) return;
  temporary_.clear();
  const int directory = open(directory_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  check(directory >= 0 && give_to_owner_of(directory, fd_) && fsync(directory) == 0);
  if (directory >= 0) close(directory);
}

bool may_replace(const std::string& path, std::string_view beginning, std::string_view kind) {
  std::error_code ignored;  // writing the file finds the same error
  if (!std::filesystem::is_regular_file(path, ignored) || path.starts_with("/dev/")) return true;
  std::ifstream file(path, std::ios::binary);
  std::string head(beginning.size(), '\0');
  file.read(head.data(), std::ssize(head));
  if (file.gcount() == 0 || head == beginning) return true;
  fmt::print(stderr,
             "tallyctl: this would replace {}, which is not {}; remove it, or give another file\n",
             path, kind);
  return false;
}

}  // namespace tally::tools
