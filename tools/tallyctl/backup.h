// `tallyctl backup`: saves the state of all groups of a running cluster in one file.
#pragma once

#include <string>

#include "net/admin/cluster.h"

namespace tally::tools {

// Replaces the file at `path` only if the backup is complete and durable. Returns the exit code.
int backup_command(const ClusterFlags& flags, const Cluster& cluster, const std::string& path,
                   const std::vector<std::string>& only);

}  // namespace tally::tools
