// LogWatch follows the log on one host's disk. It has two jobs:
//
// - It checks the slots (storage/marker.h). A batch counts as durable for the oracles only when its
//   copy or its marker is. A term or vote needs both slots, and with disk.confirm_syncs a copy is
//   not enough. The end of a log that a restart has found without a marker needs one, too. The
//   first batch of a segment or of a process counts only when the bookmark names it.
// - Before a node starts, it looks for damage that no system could notice, and excuses exactly that
//   (see sim/world/excuses.h). All other damage stays, and the node must report it.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/wire/message.h"
#include "sim/tally/log_scan.h"
#include "sim/world/disk/sim_disk.h"

namespace tally::sim {

class TallyOracles;

class LogWatch {
 public:
  // `disk` and `oracles` must outlive this object.
  LogWatch(uint32_t host, bool confirms_syncs, SimDisk& disk, TallyOracles& oracles)
      : host_(host), confirms_syncs_(confirms_syncs), disk_(disk), oracles_(oracles) {}

  // Call this for each write to a segment that a sync has made durable. Returns the number of the
  // batch in it, or 0 if it has no whole batch.
  uint64_t on_synced(std::string_view bytes);
  // Call this when names of files may have become durable.
  void on_directory_changed();
  // Call this before a node reads the disk.
  void before_start();
  // Call this if the node that has just started says that its vote is lost.
  void on_vote_lost(uint64_t known_batch);
  // Call this before a message from the node is sent.
  void on_send(const Message& message);
  // Call this when the host gets a new data directory.
  void on_new_disk();

  // Makes the disk forget the newest batch, its copy and its markers, as if it had lied about their
  // syncs. Returns a description for the trace, or "" if this is declined. REQUIRES: no node runs.
  std::string lose_newest_batch();
  // Deletes `file`, with the same result and condition.
  std::string lose_file(const std::string& file);
  // The newest segment that was deleted since the node has last completed a write, or 0.
  uint64_t lost_segment() const { return lost_segment_; }
  // The last entry that this disk has lost unnoticed, or 0 if there is none.
  LogIndex lost_index() const { return lost_index_; }

 private:
  // The newest segment that has batches, and what all segments from it on prove.
  struct LogEnd {
    std::string file;
    ScannedSegment segment;
    LogPosition proven;
  };

  void on_slot_synced(const Marker& marker, bool has_copy);
  void maybe_confirm();
  LogEnd find_log_end(bool is_undamaged) const;
  bool settle_unnoticeable_damage();
  bool try_lose(const ScannedBatch& batch);
  std::string name() const;

  const uint32_t host_;
  const bool confirms_syncs_;
  SimDisk& disk_;
  TallyOracles& oracles_;
  // The newest batch that a durable marker has ever named.
  uint64_t marked_batch_ = 0;
  // The newest batch whose copy a sync has made durable, and the marker before that copy.
  uint64_t copied_batch_ = 0;
  LogPosition copied_at_;
  // The batches that had a copy at the start. The node writes those again that it could not read.
  std::vector<LogPosition> restorable_;
  BatchHeader synced_batch_;  // the last one
  bool has_synced_vote_ = false;
  // A batch that is synced, but does not count as durable before its slots and the bookmark are.
  std::string unconfirmed_;
  int awaited_slot_count_ = 0;
  bool awaits_bookmark_ = false;
  uint64_t lost_segment_ = 0;
  // True if the newest segment or the bookmark was deleted in that time.
  bool has_lost_end_ = false;
  bool has_lost_bookmark_ = false;
  // True from a start without a marker for the last batch, until a marker is durable.
  bool has_unmarked_start_ = false;
  LogIndex lost_index_;
};

}  // namespace tally::sim
