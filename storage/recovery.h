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
  // After a restart, the node normally keeps appending to the log's last file, and this is that
  // file's size in bytes. If there is no such file, or a crash left a half-finished write at its
  // end, the value is 0, which tells the node to start a new file.
  uint64_t capacity = 0;
  // The number of the newest segment file, not counting an unused file that was created in advance
  // (see `has_spare`).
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
  // The highest batch number that this node is known to have used. If the end of the log was lost,
  // this value may come from another node that remembers it.
  uint64_t last_batch = 0;
  // The newest entry that the log itself contains. A snapshot can cover newer entries.
  EntryMark last;
  // True if the log ends before the snapshot's last entry, or has a different entry at that index.
  // The next write must then discard the log, and begin a new one right after the snapshot.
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

// Reads the log from disk and checks it for damage. Blocks until it is done.
// - `expected`: the node that the log must belong to.
// - `segment_bytes`: the size of a new log file.
// - `known_batch`: writes to the log (batches) are numbered, and the caller knows that the write
//   with this number happened. A log that ends earlier is damaged.
// - `tail`: receives what the caller needs to append to the log.
Recovered recover_log(Disk& disk, const Identity& expected, uint64_t segment_bytes,
                      uint64_t known_batch, LogTail& tail);

// Makes the recovered log agree with the snapshot in `result`, dropping log entries if necessary.
// If there is a gap between the snapshot and the log, the result is kDamaged.
//
// `expected` is the node's identity. `damage` describes the damaged snapshot files that recovery
// has skipped, and is empty if there were none.
void join_snapshot(const Identity& expected, const std::string& damage, LogTail& tail,
                   Recovered& result);

}  // namespace tally
