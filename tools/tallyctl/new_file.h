// NewFile: a file that gets its name only when it is complete and durable. Until then it has none,
// where the file system allows that, so a killed program leaves nothing behind.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace tally::tools {

class NewFile {
 public:
  // Only the owner can read the file. If `path` is a symbolic link, its target is replaced.
  explicit NewFile(const std::string& path);
  ~NewFile();
  NewFile(const NewFile&) = delete;
  NewFile& operator=(const NewFile&) = delete;

  // After an error, these functions do nothing.
  void append(std::string_view bytes);
  void cut_at(uint64_t size);
  void commit();

  uint64_t size() const { return size_; }
  // Names the file and the first error. Empty if there was none.
  const std::string& error() const { return error_; }

 private:
  bool check(bool has_succeeded);

  std::string path_;
  std::string directory_;
  std::string temporary_;  // the name of the file until commit(); empty: it has none
  int fd_ = -1;
  uint64_t size_ = 0;
  std::string error_;
};

}  // namespace tally::tools
