// Witnesses: which peers can prove that a node's disk is an old copy. It knows this from the Raft
// messages that they have got, and not from what the servers tell each other for this purpose.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <utility>

#include "core/raft/raft.h"
#include "sim/raft/raft_host.h"

namespace tally::sim {

class Witnesses {
 public:
  using Position = std::pair<Term, LogIndex>;

  void on_sent(const Raft& raft, const Message& message);
  void on_heard(const RaftHost& peer, const Message& message);
  void on_new_process() { reached_.clear(); }
  void on_reached(NodeId peer) { reached_.insert(peer); }
  // Call this when the log has become shorter for another reason than a copy.
  void forget() { *this = {}; }

  // Returns a peer that has answered the newest process, and whose own process has got a message
  // from a time when the disk had more than it has at `started`. Returns kNoNode if there is none.
  NodeId find(Position started) const;

 private:
  struct Heard {
    const RaftHost* peer = nullptr;
    uint64_t start_count = 0;  // of `peer`
    Position durable;
  };
  // The leader's durable index when it first sent this term and commit index.
  std::map<Position, LogIndex> durable_at_;
  std::map<NodeId, Heard> heard_;
  std::set<NodeId> reached_;
};

}  // namespace tally::sim
