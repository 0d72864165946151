// Store keeps the term, the vote, the log and the snapshot of a libraft node on the simulated disk.
// A change is complete only after it is synced. Until then, a crash may lose it.
#pragma once

#include <deque>
#include <functional>
#include <span>
#include <string>
#include <vector>

#include "sim/foreign/journal.h"
#include "tools/libraft/messages.h"

namespace tally::libraft {

class Store final : private DiskClient {
 public:
  // The durable log and snapshot.
  struct Log {
    // The index of the first element of `entries`.
    raft_index first_index = 1;
    std::vector<OwnedEntry> entries;
    // The latest snapshot, serialized by put_snapshot(), or an empty string if there is none.
    std::string snapshot;
  };
  using Done = std::function<void()>;

  // Reads the files on the disk of `env`.
  explicit Store(sim::NodeEnv& env);

  raft_term term() const { return term_; }
  raft_id vote() const { return vote_; }
  const Log& log() const { return log_; }

  void set_term_and_vote(raft_term term, raft_id vote);
  // Returns true while the newest term and vote are not yet durable.
  bool is_writing_vote() const { return !vote_file_.is_durable(); }

  // These functions change the log. `done` is called when the change is durable.
  void append(std::span<const raft_entry> entries, Done done);
  // Removes the entry at `index` and all entries after it.
  void truncate(raft_index index);
  // Saves the snapshot and deletes the log entries that it covers, but keeps the last `trailing` of
  // them. libraft passes 0 for a snapshot from the leader, which replaces the entire log.
  void save_snapshot(const raft_snapshot& snapshot, unsigned trailing, Done done);

  // Simulates the delay of a disk read, and then calls `done`.
  void wait_for_read(Done done);
  // Begins to write the changes that were made since the last call.
  void flush();

 private:
  void on_disk_done(DiskToken token, DiskStatus status) override;
  void bootstrap();
  void change_log(std::string change, Done done);
  void replay(std::string_view change);

  enum Token : DiskToken { kVoteFile, kLogFile, kRead };
  sim::NodeEnv& env_;
  // As in libraft's own storage code, the term and the vote have a file of their own, so that a
  // vote need not wait for a slow append to the log.
  sim::Journal vote_file_;
  sim::Journal log_file_;
  raft_term term_ = 0;
  raft_id vote_ = 0;
  Log log_;
  // One callback for each disk read in progress, oldest first.
  std::deque<Done> readers_;
  // A dummy buffer for disk reads. We read only to simulate the delay, and ignore the data.
  std::string read_bytes_;
};

}  // namespace tally::libraft
