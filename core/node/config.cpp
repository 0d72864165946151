#include "core/node/config.h"

#include <fmt/format.h>

namespace tally {

std::string config_error(const NodeConfig& config) {
  std::string error = config_error(config.raft);
  if (!error.empty()) return error;
  if (config.identity.node_id != config.raft.id) {
    return "the node id in the identity differs from the Raft id";
  }
  if (config.waiting_count_max == 0) return "at least one request must be allowed to wait";
  if (config.request_timeout <= Duration(0)) return "the request timeout must be above 0";
  if (config.session_timeout <= Duration(0)) return "the session timeout must be above 0";
  if (config.session_count_max == 0) return "at least one session must be allowed";
  if (config.snapshot_interval <= Duration(0)) return "the snapshot interval must be above 0";
  if (config.comparison_interval <= Duration(0)) return "the comparison interval must be above 0";
  if (config.snapshot_piece_bytes == 0 || config.snapshot_piece_bytes > kSnapshotPieceBytesMax) {
    return fmt::format("the size of a snapshot piece must be between 1 and {} bytes, not {}",
                       kSnapshotPieceBytesMax, config.snapshot_piece_bytes);
  }
  if (config.entry_command_count_max == 0 ||
      config.entry_command_count_max > kEntryCommandCountMax) {
    return fmt::format("the limit for commands per entry must be between 1 and {}, not {}",
                       kEntryCommandCountMax, config.entry_command_count_max);
  }
  return {};
}

}  // namespace tally
