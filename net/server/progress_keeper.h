// ProgressKeeper: keeps what must be known of a node outside its log: the members and the identity
// of its group, and how often it has written to the log. It stores this in the file NODE, and tells
// the transport and the peers. A starting node then finds its peers, and notices a lost log.
#pragma once

#include <cstdint>

#include "core/node/node.h"
#include "net/identity/identity_keeper.h"
#include "net/system/thresholds.h"
#include "net/tcp/transport.h"

namespace tally {

class ProgressKeeper {
 public:
  // All arguments must outlive this object.
  ProgressKeeper(NodeFile& node_file, const Thresholds& thresholds, const net::Ports& ports)
      : node_file_(node_file),
        thresholds_(thresholds),
        ports_(ports),
        identity_keeper_(node_file) {}

  // Call this after each step. `batch` counts the durable writes of the log, and is 0 while the
  // node is new.
  void after_step(Time at, const Node& node, uint64_t batch, Transport& transport);
  // Returns true if after_step() has waited for the file NODE, and can go on.
  bool can_continue() const { return identity_keeper_.can_continue(); }
  void report_soon() { progress_due_at_ = Time::min(); }
  void on_progress(NodeId peer, const net::LogProgress& progress) {
    identity_keeper_.on_progress(peer, progress);
  }

 private:
  void update_members(const Raft& raft, Transport& transport);
  void report_progress(Time at, const Node& node, uint64_t batch, Transport& transport);
  void store_batch_counts(Time at, const Node& node, uint64_t batch, Transport& transport);

  NodeFile& node_file_;
  const Thresholds& thresholds_;
  const net::Ports& ports_;
  IdentityKeeper identity_keeper_;
  MemberList members_;          // what the transport has been told
  Time progress_due_at_;        // when to report the size of the log to the peers again
  Time store_batch_counts_at_;  // when to write the file NODE again
  Time rests_until_;            // but not before this time
};

}  // namespace tally
