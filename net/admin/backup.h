// `tallyctl backup`: saves the state of all groups of a running cluster in one file.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "net/admin/cluster.h"

namespace tally::tools {

// The file that a backup is written to.
class BackupOutput {
 public:
  virtual ~BackupOutput() = default;

  // After an error, these functions do nothing.
  virtual void append(std::string_view bytes) = 0;
  virtual void cut_at(uint64_t size) = 0;
  // Makes the file durable, and gives it its name.
  virtual void commit() = 0;

  virtual std::string name() const = 0;
  virtual uint64_t size() const = 0;
  // Names the file and the first error. Empty if there was none.
  virtual std::string error() const = 0;
};

// Each line replaces the one before. The last one is empty.
using ShowProgress = std::function<void(std::string_view line)>;

// Commits `file` only if the backup is complete. `progress` may be empty. Returns the exit code.
// `only` names the groups to save; empty: all.
int take_backup(const ClusterFlags& flags, const Cluster& cluster, BackupOutput& file,
                const ShowProgress& progress, const std::vector<std::string>& only = {});

}  // namespace tally::tools
