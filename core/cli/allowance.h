// How much of the real computer this process may use. Containers and CI runners often allow less
// than /proc/cpuinfo and /proc/meminfo show. `root` stands before all paths.
#pragma once

#include <sched.h>

#include <algorithm>
#include <cstdint>
#include <fstream>
#include <optional>
#include <string>
#include <vector>

namespace tally::sim {
namespace cgroups {

// The folders of this process's groups and of those above them, in both versions of cgroups(7).
inline std::vector<std::string> folders(const std::string& root) {
  std::vector<std::string> all;
  std::ifstream file(root + "/proc/self/cgroup");
  for (std::string id, controllers, path; std::getline(file, id, ':') &&
                                          std::getline(file, controllers, ':') &&
                                          std::getline(file, path);) {
    path += '/';
    for (size_t at = 0; (at = path.find('/', at)) != path.npos; ++at)
      all.push_back((root + "/sys/fs/cgroup/").append(controllers).append(path, 0, at + 1));
  }
  return all;
}

// The number after the word `name`, or the first. "max" and -1 are none.
inline std::optional<int64_t> number_in(const std::string& path, const std::string& name = "") {
  std::ifstream file(path);
  for (std::string word; word != name && file >> word;) continue;
  int64_t number = 0;
  return file >> number && number >= 0 ? std::optional(number) : std::nullopt;
}

}  // namespace cgroups

inline unsigned allowed_processor_count(const std::string& root = "") {
  cpu_set_t allowed[8];
  int64_t count =
      sched_getaffinity(0, sizeof allowed, allowed) == 0 ? CPU_COUNT_S(sizeof allowed, allowed) : 1;
  for (const std::string& folder : cgroups::folders(root)) {
    int64_t quota = cgroups::number_in(folder + "cpu.cfs_quota_us").value_or(0);
    int64_t period = cgroups::number_in(folder + "cpu.cfs_period_us").value_or(0);
    std::ifstream(folder + "cpu.max") >> quota >> period;
    if (quota > 0 && period > 0) count = std::min(count, (quota + period - 1) / period);
  }
  return static_cast<unsigned>(count);
}

inline uint64_t free_memory_bytes(const std::string& root = "") {
  struct Names {
    const char *limit, *use, *prefix;
  };
  const std::optional<int64_t> kib = cgroups::number_in(root + "/proc/meminfo", "MemAvailable:");
  int64_t bytes = kib ? *kib * 1024 : INT64_MAX;
  for (const std::string& folder : cgroups::folders(root)) {
    for (const Names& names : {Names{"memory.max", "memory.current", ""},
                               {"memory.limit_in_bytes", "memory.usage_in_bytes", "total_"}}) {
      const std::optional<int64_t> limit = cgroups::number_in(folder + names.limit);
      if (!limit) continue;
      int64_t used = cgroups::number_in(folder + names.use).value_or(0);
      for (const std::string cache : {"active_file", "inactive_file"})  // Linux can drop these
        used -= cgroups::number_in(folder + "memory.stat", names.prefix + cache).value_or(0);
      bytes = std::min(bytes, *limit - std::clamp<int64_t>(used, 0, *limit));
    }
  }
  return static_cast<uint64_t>(bytes);
}

}  // namespace tally::sim
