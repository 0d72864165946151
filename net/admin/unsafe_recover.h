// `tallyctl unsafe-recover`: the last resort when a majority of the nodes is lost for good.
//
// The command turns a surviving node, which must be stopped, into a normal group of one voter. New
// nodes can then be added to this group.
#pragma once

#include <functional>
#include <string>

#include "net/admin/cluster.h"
#include "storage/wal.h"

namespace tally::tools {

struct UnsafeRecoverFlags {
  std::string directory;  // the data directory of the node
  // The value of --accept-data-loss. If it is false, the command changes nothing, and only says
  // what would happen.
  bool accepts_loss = false;
  // The size of a new file of the log, if the command needs one.
  uint64_t segment_bytes = WalConfig().segment_bytes;
  // Says for people when a file was last written. May be empty.
  std::function<std::string(const std::string& path)> written_at = {};
  // Nodes that count as lost even if they cannot be asked.
  std::vector<uint64_t> assumed_lost = {};
};

// Returns the exit code of tallyctl.
int unsafe_recover(Platform& platform, const ClusterFlags& cluster,
                   const UnsafeRecoverFlags& flags);

}  // namespace tally::tools
