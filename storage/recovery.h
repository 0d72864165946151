// Recovery of the log: reads the files of a data directory, and finds out which entries the log has
// and whether it is damaged. This code only reads. It never changes, renames or removes anything on
// the disk.
//
// How recovery recognises damage: the header of every batch says which part of the log had been
// synced when the batch was written. If anything in this part is missing or invalid, the log is
// damaged. Invalid bytes after this part can come from a write that a crash has interrupted.
// Recovery ignores and reports them.
//
// Every batch header also contains the node's term and vote. So recovery finds both in the newest
// valid header, even if earlier parts of the log are damaged. But if something after this header is
// unreadable, it may have been a newer header with another term or vote. In this case, the term and
// the vote are lost.
//
// All files of a directory can be undamaged, but outdated: the directory is an older copy, or its
// newest files were removed. Recovery cannot see this in the files. So the caller says how many
// batches the log once had, according to the file NODE or to another node.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/env.h"
#include "core/node/storage.h"
#include "storage/log_format.h"

namespace tally {

// Says where the log on the disk ends, and what else the class Wal must know to append to it. Not
// valid if recovery has ended with kRefused.
struct LogTail {
  // The position just after the last complete and valid write to the log. {0, 0} if the log has no
  // file yet.
  LogPosition end;
  // The size of the segment file in which the log ends. The value is 0 if the next write must begin
  // a new file: either there is none yet, or a crash has left an unfinished write after `end`.
  uint64_t capacity = 0;
  // Segment files are numbered, and this is the highest number so far. If the next file was created
  // in advance and is still unused, it does not count (see `has_spare`).
  uint64_t last_number = 0;
  // One segment of the log: its number, and the index of the last log entry before this segment.
  struct Begun {
    uint64_t number = 0;
    LogIndex last_before;
  };
  // All segments of the log, oldest first.
  std::vector<Begun> begun;
  // The lowest segment number for which a file exists.
  uint64_t first_number = 1;
  // The log is written in numbered batches. This is the highest number known to have been used, and
  // new batches get higher ones. If the end of the log was lost, the number may come from another
  // node that remembers it.
  uint64_t last_batch = 0;
  // The newest entry that the log itself contains. A snapshot can cover newer entries.
  EntryMark last;
  // True if the log does not fit the snapshot: the last entry that the snapshot covers is not in
  // the log. The next write must then discard the log, and begin a new one right after the
  // snapshot.
  bool reset_owed = false;
  // True if the next file of the log (the spare segment) is ready. Its number is last_number + 1,
  // it has the right size, and it contains only zeros.
  bool has_spare = false;
  // True if the log is damaged. The next write then begins a new log in a new file.
  bool repair_owed = false;
  // When a log is damaged, the node begins a new one. These are the numbers of the segment files
  // that are left over from the damaged logs. The files are removed when the node has recovered its
  // lost entries.
  std::vector<uint64_t> obsolete;
};

// Reads the log and finds out whether it is damaged. Blocks until it has finished.
// - `expected` names the node to which the log must belong.
// - `segment_bytes` is the size that a new segment file must have.
// - The log is written in numbered batches, and `known_batch` is one that was certainly written. A
//   log that ends before this batch is damaged.
Recovered recover_log(Disk& disk, const Identity& expected, uint64_t segment_bytes,
                      uint64_t known_batch, LogTail& tail);

// Checks that the recovered log fits the snapshot in `result`:
// - If the log ends before the snapshot's last entry, or has a different entry there, the log is
//   dropped. It begins again after the snapshot.
// - If the log begins too late, leaving a gap after the snapshot, the result is kDamaged.
//
// `expected` is the identity of the node. `damage` describes the newer snapshots that were skipped
// as damaged, if any.
void join_snapshot(const Identity& expected, const std::string& damage, LogTail& tail,
                   Recovered& result);

}  // namespace tally
