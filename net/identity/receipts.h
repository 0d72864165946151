// Receipts: how a node finds out that its data directory is an old copy (net/identity/README.md,
// rule 4).
//
// A node signs how far it has got, and its peers keep the newest such receipt. They show it in
// every handshake, whichever side calls, and whether or not the node knows them. A receipt also
// names the process that has signed it, so a copy cannot hide by writing as much as it has lost.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string_view>

#include "core/raft/raft.h"
#include "net/identity/node_file.h"

namespace tally {

class Receipts {
 public:
  // `file` must outlive this object. `process` is a random number.
  Receipts(const NodeFile& file, uint64_t process) : file_(file), process_(process) {}

  // `batch` counts the durable writes of the log. Call sign() before the node sends anything.
  void on_start(const Raft& raft, uint64_t batch);
  void sign(const Raft& raft, uint64_t batch);
  const net::Receipt& own() const { return own_; }

  // Takes what another node shows. Returns false, and ignores it, unless this node has signed it.
  bool take(uint64_t batch, std::string_view proof);
  // The highest batch in the receipts of earlier processes.
  uint64_t known_batch() const { return std::max(earlier_batch_, undated_batch_); }
  // Returns true if a receipt proves that the running node has lost a part of its past.
  bool expose(const Raft& raft, uint64_t batch) const;

 private:
  const NodeFile& file_;
  const uint64_t process_;
  net::Receipt own_;
  uint64_t batch_at_start_ = UINT64_MAX;  // stays so if the node knew of a loss when it started
  uint64_t earlier_batch_ = 0;
  uint64_t undated_batch_ = 0;  // from files NODE of releases before 0.4.0, without a process
  LogIndex members_index_;      // of the newest list that an earlier process knew to be committed
};

}  // namespace tally
