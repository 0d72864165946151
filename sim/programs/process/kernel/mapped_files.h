// MappedFiles knows the files in memory that programs have mapped. Such a file may live only in
// its mappings, but a copy of the machine must map it anew.
#pragma once

#include "sim/programs/process/files/inode.h"
#include "sim/programs/process/tracer/origins.h"

namespace tally::sim::os {

struct Kernel;

// What /proc/PID/maps says about a mapping of any file.
struct MappingOrigin {
  static OriginPtr of(const InodePtr& file);
  // For memory that has no inode.
  static OriginPtr named(std::string path);
  // The path that the file has now.
  std::string name() const;

  std::string first_path;
  std::weak_ptr<Inode> file{};
  uint64_t device = 0;
  uint64_t inode_number = 0;
};

struct MappedFile {
  std::shared_ptr<RealFd> data;
  std::string name;
  std::weak_ptr<Inode> written{};  // if a mapping can change a simulated file
};

class MappedFiles {
 public:
  explicit MappedFiles(const Kernel& kernel) : kernel_(kernel) {}

  // Call the first before a task maps `data`. Both return null for a file of the real computer.
  MappedFile* add(const std::shared_ptr<RealFd>& data, const std::string& name = "");
  const MappedFile* find(const Mapping& mapping) const;
  // REQUIRES: there are no processes.
  void clear() { files_.clear(); }
  // Call this in a fork of the simulator, once it has its own copies of the files.
  void renumber();

 private:
  const Kernel& kernel_;
  std::map<uint64_t, MappedFile> files_;  // by their real inodes; some are no longer mapped
  size_t count_after_cleaning_ = 0;
};

}  // namespace tally::sim::os
