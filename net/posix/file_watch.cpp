#include "net/posix/file_watch.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "net/system/data_directory.h"

namespace tally {
namespace {

// Other errors of stat() say nothing about the file.
bool means_gone(int error) { return error == ENOENT || error == ENOTDIR || error == ESTALE; }

}  // namespace

FileWatch::FileWatch(std::string path, int directory_fd)
    : path_(std::move(path)), directory_fd_(directory_fd) {}

void FileWatch::on_opened(std::string_view file, int fd) {
  struct stat status {};
  if (fstat(fd, &status) != 0) return;
  const std::lock_guard lock(mutex_);
  files_.emplace(file, File{status.st_ino, static_cast<uint64_t>(status.st_size)});
}

void FileWatch::on_written(std::string_view file, uint64_t end) {
  const std::lock_guard lock(mutex_);
  const auto found = files_.find(file);
  if (found != files_.end()) found->second.size_min = std::max(found->second.size_min, end);
}

void FileWatch::before_truncate(std::string_view file, uint64_t size) {
  const std::lock_guard lock(mutex_);
  ++truncation_count_;
  const auto found = files_.find(file);
  if (found != files_.end()) found->second.size_min = std::min(found->second.size_min, size);
}

void FileWatch::on_renamed(const std::string& from, const std::string& to) {
  const std::lock_guard lock(mutex_);
  const auto moved = files_.extract(from);
  files_.erase(to);
  if (!moved.empty()) files_[to] = moved.mapped();
}

void FileWatch::on_removed(const std::string& file) {
  const std::lock_guard lock(mutex_);
  files_.erase(file);
}

void FileWatch::check() {
  std::unique_lock lock(mutex_);
  const Files files = files_;
  const uint64_t truncation_count = truncation_count_;
  lock.unlock();
  std::string lost = find_loss(files);
  lock.lock();
  if (lost_file_.empty() && truncation_count == truncation_count_) lost_file_ = std::move(lost);
}

std::string FileWatch::find_loss(const Files& files) const {
  struct stat opened {};
  struct stat named {};
  if (stat(path_.c_str(), &named) != 0) return means_gone(errno) ? "." : "";
  if (fstat(directory_fd_, &opened) != 0) return means_gone(errno) ? "." : "";
  if (named.st_dev != opened.st_dev || named.st_ino != opened.st_ino) return ".";
  for (const auto& [name, file] : files) {
    if (DataDirectory::is_dispensable(name)) continue;
    if (fstatat(directory_fd_, name.c_str(), &named, 0) != 0) {
      if (means_gone(errno)) return name;
    } else if (named.st_ino != file.inode || static_cast<uint64_t>(named.st_size) < file.size_min) {
      return name;
    }
  }
  return {};
}

std::string FileWatch::lost_file() const {
  const std::lock_guard lock(mutex_);
  return lost_file_;
}

}  // namespace tally
