// FileWatch: notices when somebody else deletes, replaces or shortens the files that a node uses.
//
// A process can go on writing to a deleted file without any error. So the node compares, from time
// to time, what it has opened with what the names lead to. All functions are safe in any thread.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <string_view>

namespace tally {

class FileWatch {
 public:
  // `directory_fd` is the open directory `path`.
  FileWatch(std::string path, int directory_fd);

  void on_opened(std::string_view file, int fd);
  void on_written(std::string_view file, uint64_t end);
  void before_truncate(std::string_view file, uint64_t size);
  void on_renamed(const std::string& from, const std::string& to);
  void on_removed(const std::string& file);

  // Looks at the disk, and so may wait.
  // REQUIRES: this process does not create, rename or remove a file meanwhile.
  void check();
  // Returns the first loss that check() has found, as DataDirectory::find_lost_file() does.
  std::string lost_file() const;

 private:
  struct File {
    ino_t inode = 0;
    uint64_t size_min = 0;
  };
  using Files = std::map<std::string, File, std::less<>>;
  std::string find_loss(const Files& files) const;

  const std::string path_;
  const int directory_fd_;
  mutable std::mutex mutex_;  // protects the members below
  Files files_;
  uint64_t truncation_count_ = 0;
  std::string lost_file_;
};

}  // namespace tally
