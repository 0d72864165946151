// FileBeliefs compares what a node believes about its log and its snapshots with the durable
// content of its disk. It reports a false belief in the step in which it arises, and does not wait
// for the crash that would make it harmful. Each rule is a function of file_beliefs.cpp.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "sim/tally/tally_host.h"
#include "sim/world/oracles.h"

namespace tally::sim {

// A running node with its files.
struct NodeFiles {
  const TallyHost& host;
  const Node& node;
  const Wal& wal;
  std::string_view prefix;  // of the names of the files on the host's disk

  std::string path(const std::string& file) const { return std::string(prefix) + file; }
};

// Follows the node of one group on one host, across its restarts.
class FileBeliefs {
 public:
  // Call this after each step of the node.
  void check(const NodeFiles& files, Oracles& oracles);

 private:
  std::string needed_files_error(const NodeFiles& files);
  std::string full_disk_error(const NodeFiles& files);

  // A rule is checked again when one of these has changed.
  uint64_t start_count_ = 0;
  uint64_t name_change_count_ = 0;
  uint64_t durable_batch_ = 0;
  uint64_t ready_segment_ = 0;
  std::optional<SnapshotId> snapshot_;

  // Where the newest write was to end after the last step, and the layout of that file.
  LogPosition end_;
  SegmentLayout layout_{kSegmentBytesMin};
  uint64_t oldest_segment_ = 0;  // of the log, among the durable files
  std::string damaged_segment_;  // a file of the log that a repair replaces
  // Since when the node calls its disk full, although the disk is idle and has room.
  Time idle_since_ = kNever;
};

}  // namespace tally::sim
