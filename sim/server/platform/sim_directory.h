// SimDirectories gives one process its data directories on a SimDisk, which has only one. The files
// of the main directory have their plain names on the disk, so that faults and oracles find them.
// All other files have their whole path as their name.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "net/system/platform.h"
#include "sim/world/disk/sim_disk.h"

namespace tally::sim {

// Returns true if the file with this name on the disk belongs to the main directory.
inline bool is_in_main_directory(std::string_view name) { return !name.starts_with('/'); }

class SimDirectories final : private DiskClient {
 public:
  // `disk` may be null if the process uses no files. All paths are absolute.
  SimDirectories(SimDisk* disk, std::string main_directory);
  SimDirectories(const SimDirectories&) = delete;

  std::unique_ptr<DataDirectory> open(const std::string& path);
  FileContent read_file(const std::string& path);
  // Returns the sorted names of the directories in `path` that have files.
  std::vector<std::string> list(const std::string& path);

  bool has_results() const { return !results_.empty(); }
  // Passes the results of the completed calls to their directories. Returns true if there were any.
  bool report_results();
  bool has_met(DiskStatus status) const { return (met_ >> static_cast<int>(status) & 1) != 0; }

 private:
  class Directory;
  struct Call {
    Directory* directory;
    DiskToken token;
  };

  std::string prefix_of(const std::string& path) const;
  void on_disk_done(DiskToken token, DiskStatus status) override;

  SimDisk* const disk_;
  const std::string main_directory_;
  bool is_locked_ = false;
  // The calls that are not reported yet, by the token that the disk knows.
  std::map<DiskToken, Call> calls_;
  uint64_t call_count_ = 0;
  std::vector<std::pair<DiskToken, DiskStatus>> results_;
  uint32_t met_ = 0;  // one bit for each DiskStatus that a call has ended with
};

}  // namespace tally::sim
