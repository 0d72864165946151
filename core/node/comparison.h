// Comparison finds out whether the nodes of a group have the same state. They differ only through a
// bug, as in a state machine that reads a clock or leaves a field out of its snapshots.
//
// A node hashes its state after certain entries, and its caller passes the newest hashes on to the
// other members. No agreement on these entries is needed, because all nodes follow the same rules:
// - the first entry in each interval of log time (NodeConfig::comparison_interval);
// - the last entry, once no other has followed for a tenth of that interval;
// - any entry whose hash a peer has reported. So a node that has loaded a snapshot is compared
//   while it catches up.
//
// A node is outvoted if a majority of the voters share a hash that is not its own. It then neither
// leads nor answers from its state, until it agrees with a majority again. Nothing is deleted,
// because the majority may be wrong. The caller stores this verdict, for Node::resume_outvoted().
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "core/node/parts.h"

namespace tally {

struct StateHash {
  LogIndex index;
  uint64_t hash = 0;
};

// What a node tells the other members: its newest hashes, the newest last.
using HashReport = std::vector<StateHash>;

class Comparison {
 public:
  // REQUIRES: `node` outlives this object.
  explicit Comparison(NodeParts& node) : node_(node) {}

  // Call this after each entry, which has moved log time on from `before`.
  void on_applied(LogTime before);
  // Call this after each step. The last entry was applied at `applied_at`.
  void after_step(Time applied_at);
  void on_report(NodeId peer, HashReport report);

  const HashReport& report() const { return hashes_; }
  // The members whose state is not that of this node, and the first entry that has shown it.
  const std::map<NodeId, LogIndex>& differences() const { return differences_; }
  // The newest entry after which a majority is known to have had one state, or 0.
  LogIndex judged_index() const { return judged_index_; }

 private:
  struct Peer {
    HashReport report;
    LogIndex compared_index;
  };

  bool is_reported(LogIndex index) const;
  void take_hash();
  void compare(const StateHash& own);
  void judge();

  NodeParts& node_;
  HashReport hashes_;
  std::map<NodeId, Peer> peers_;
  std::map<NodeId, LogIndex> differences_;
  LogIndex judged_index_;
  LogIndex members_index_;  // of the last judgement
};

}  // namespace tally
