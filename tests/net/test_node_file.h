// A NodeFile in a real directory, for tests.
#pragma once

#include <memory>
#include <string>

#include "core/check.h"
#include "net/identity/node_file.h"
#include "net/posix/posix_platform.h"

namespace tally {

class TestNodeFile : public NodeFile {
 public:
  explicit TestNodeFile(Platform& platform) : test_platform_(platform) {}

  // Loads the file, and lets changes go to `directory`.
  std::string open(const std::string& directory) {
    test_disk_ = test_platform_.open_directory(directory).directory;
    CHECK(test_disk_ != nullptr);
    store_in(*test_disk_);
    return load(test_platform_, directory);
  }
  // Ends all work in the directory, so that it can be removed.
  void close() { test_disk_ = nullptr; }

 private:
  Platform& test_platform_;
  std::unique_ptr<DataDirectory> test_disk_;
};

}  // namespace tally
