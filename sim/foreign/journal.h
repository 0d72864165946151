// A simple append-only file that survives simulated crashes, for use by systems other than Tally.
// It cannot delete old records or recover from disk damage.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "core/env.h"

namespace tally::sim {

// Records become durable in the order in which they were added. A crash preserves every record that
// was reported as durable, and perhaps some later ones, but never a partial record.
class Journal {
 public:
  // Creates a journal that writes to `file` on `disk`. It tags its disk requests with `token`, so
  // that the node can recognise the replies.
  Journal(Disk& disk, std::string file, DiskToken token)
      : disk_(disk), file_(std::move(file)), token_(token) {}

  // Returns the records that the file contains, and creates the file if it is missing. Call this
  // once, after Disk::set_client() and before all other functions.
  std::vector<std::string> recover();
  // Adds a record of at most 1 MiB, but does not write it yet. `on_durable` is called when the
  // record has been written and synced. It may be null.
  void add(std::string_view record, std::function<void()> on_durable = nullptr);
  // Call this every time the node wakes up. If records are waiting and the journal is not busy, it
  // starts writing them to disk.
  void flush();
  // Call this whenever one of this journal's disk requests succeeds. You can recognise these
  // requests by the token that you passed to the constructor. If a request fails, stop the node
  // instead.
  void on_disk_done();
  // Returns true if all added records are durable.
  bool is_durable() const { return waiting_.bytes.empty() && writing_.bytes.empty(); }

 private:
  // Records that are written and synced together.
  struct Batch {
    std::string bytes;
    std::vector<std::function<void()>> callbacks;
  };
  // The disk call for which the journal waits.
  enum class Phase : uint8_t { kIdle, kCreate, kWrite, kSync };

  Disk& disk_;
  const std::string file_;
  const DiskToken token_;
  Phase phase_ = Phase::kIdle;
  uint64_t size_ = 0;
  Batch writing_;
  Batch waiting_;
};

}  // namespace tally::sim
