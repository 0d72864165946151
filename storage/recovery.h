// Recovery of the log: reads the files of a data directory, and finds out which entries the log has
// and whether it is damaged. This code only reads. It never changes, renames or removes anything on
// the disk.
//
// How recovery recognises damage: batch headers and markers (storage/marker.h) say which part of
// the log had been synced. If anything in this part is missing or invalid, the log is damaged. An
// invalid batch after this part is cut off and reported if it looks like a write that a crash has
// interrupted: one of its sectors is still blank. Otherwise, the log is damaged, too. But first,
// the copies in the slots replace their batches, so a batch is invalid only if its copy is, too.
//
// Batch headers and markers also contain the node's term and vote. So recovery finds both in the
// newest valid one, even if other parts of the log are damaged. If something after it is
// unreadable, and its segment has no valid marker, the term and the vote are lost.
//
// All files of a directory can be undamaged, but outdated. If the newest segments are missing, the
// bookmark (storage/log_format.h) says so. But an older copy has an older bookmark. So the caller
// also says how many batches the log once had, according to the file NODE or to another node.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <vector>

#include "core/env.h"
#include "core/node/storage.h"
#include "storage/log_format.h"
#include "storage/marker.h"

namespace tally {

// After recovery has read the log, the node must continue writing where the log ends. This struct
// tells it how. Do not use it if the outcome of recovery is kRefused.
struct LogTail {
  // The latest term and vote in the markers that name the last batch of an intact log. They are
  // later than the log's own if only the markers of a vote have survived.
  HardState marked_vote;
  // The position just after the last complete and valid write to the log. {0, 0} if the log has no
  // file yet.
  LogPosition end;
  // The number of the batch that ends there.
  uint64_t end_batch = 0;
  // The segment with that batch. A torn write can leave a later one that has only its header.
  uint64_t end_batch_segment = 0;
  // The layout of the file of `end`.
  SegmentLayout layout{0};
  // The batches in that file of which only the copy is whole. They must be written again before
  // anything else, because later writes replace their copies.
  struct RestoredBatch {
    LogPosition at;
    std::string bytes;
    bool looked_torn = false;
  };
  std::vector<RestoredBatch> restored;
  // How many bytes the current log file may hold before the node starts a new one. 0 means "start a
  // new file right away". Recovery uses 0 in these cases:
  // - There is no log file yet, or a new log replaces a damaged one.
  // - A crash has left an unfinished write in the current file.
  uint64_t capacity = 0;
  // The number of the newest log file. A preallocated file that is still unused does not count.
  uint64_t last_segment = 0;
  // One segment of the log: its number, and an index after which no earlier segment has an entry
  // that still counts.
  struct SegmentInfo {
    uint64_t number = 0;
    LogIndex prev_log_index;
  };
  // All segments of the log, oldest first.
  std::deque<SegmentInfo> segments;
  // The lowest segment number for which a file exists.
  uint64_t first_segment = 1;
  // The node numbers its writes to the log, and must never use a number twice. This is the highest
  // number that it is known to have used.
  uint64_t last_batch = 0;
  // The newest entry that the log itself contains. A snapshot can cover newer entries.
  EntryMark last;
  // True if the log ends before the snapshot's last entry, or has a different entry at that index.
  // The next write must then discard the log, and begin a new one right after the snapshot.
  bool needs_reset = false;
  // True if recovery found a spare file: the next log file, already filled with zeros but not used
  // yet.
  bool has_spare = false;
  // True if the log is damaged, so the next write must start a fresh log instead of appending to
  // the old one.
  bool needs_new_log = false;
  // In that case, the segment in which the first damage was found.
  uint64_t damaged_segment = 0;
  // True if the disk has failed a read of a damaged log.
  bool has_read_error = false;
  // True if the message of recovery names damage that has cost the log nothing.
  bool has_harmless_damage = false;
  // The numbers of the files that are no part of the log, in ascending order: those of a damaged
  // log, and those that skip_covered_damage() has left out. They stay until no repair is under way.
  std::vector<uint64_t> obsolete;
};

// Updates `segments` for a batch in `segment` that replaces all entries from `index` on. Without
// this, a long tail of discarded entries would keep its files until the log is as long again.
void note_replacement(std::deque<LogTail::SegmentInfo>& segments, uint64_t segment, LogIndex index);

// Returns the batch that the bookmark names, or 0 if there is no bookmark. This call blocks.
uint64_t find_bookmark(Disk& disk);

// Loads the log at startup and checks it for damage. This call blocks.
// - `expected`: the node that must own the log.
// - `segment_bytes`: the size of a new log file, as segment_file_bytes() returns it.
// - `known_batch`: how many writes the node is known to have made. Used to detect lost writes.
// - `tail`: receives the position at which to append.
Recovered recover_log(Disk& disk, const Identity& expected, uint64_t segment_bytes,
                      uint64_t known_batch, LogTail& tail);

// Recovers a damaged log again, without the segments or batches up to the damage, and without a
// damaged spare. If the rest is undamaged and continues the snapshot in `result`, or begins with
// entry 1, the node has lost nothing, and the rest replaces `result` and `tail`. The other
// arguments are those of recover_log().
void skip_covered_damage(Disk& disk, const Identity& expected, uint64_t segment_bytes,
                         uint64_t known_batch, LogTail& tail, Recovered& result);

// For a forced recovery: returns the entries that lie between the snapshot and the next damage.
// `snapshot_last` is the last entry of the newest readable snapshot, or empty. If an unfinished
// repair has left several logs, takes the one whose last such entry is the newest.
std::vector<Entry> undamaged_entries(Disk& disk, const Identity& expected,
                                     const EntryMark& snapshot_last);

// Ensures that the log in `result` continues where the snapshot in `result` ends.
// - If the log conflicts with the snapshot or ends before it, the log's entries are dropped.
// - If entries are missing between the snapshot and the log, the outcome is kDamaged.
//
// `damage` is a message that names the damaged snapshot files. It is empty if there are none.
void reconcile_with_snapshot(const Identity& expected, const std::string& damage, LogTail& tail,
                             Recovered& result);

}  // namespace tally
