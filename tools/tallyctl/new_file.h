// NewFile: a file that gets its name only when it is complete and durable. Until then it has none,
// where the file system allows that, so a killed program leaves nothing behind.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "net/admin/backup.h"

namespace tally::tools {

// Returns false, and says why, if `path` is a file that is neither empty nor begins with
// `beginning`. `kind` is a text such as "a backup".
bool may_replace(const std::string& path, std::string_view beginning, std::string_view kind);

class NewFile final : public BackupOutput {
 public:
  // Only the owner can read the file. If `path` is a symbolic link, its target is replaced.
  explicit NewFile(const std::string& path);
  ~NewFile() override;
  NewFile(const NewFile&) = delete;
  NewFile& operator=(const NewFile&) = delete;

  void append(std::string_view bytes) override;
  void cut_at(uint64_t size) override;
  void commit() override;
  std::string name() const override { return name_; }
  uint64_t size() const override { return size_; }
  std::string error() const override { return error_; }

 private:
  bool check(bool has_succeeded);

  const std::string name_;  // as the user has given it
  std::string path_;
  std::string directory_;
  std::string temporary_;  // the name of the file until commit(); empty: it has none
  int fd_ = -1;
  uint64_t size_ = 0;
  std::string error_;
};

}  // namespace tally::tools
