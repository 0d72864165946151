// Readiness: whether a node can answer its clients at this moment, for /readyz and for the status.
#pragma once

#include <map>
#include <string>

#include "core/node/node.h"
#include "net/tcp/net.pb.h"

namespace tally {

class Readiness {
 public:
  // A peer has reported its commit index.
  void on_commit_index(NodeId peer, LogIndex index, Time now);
  // Fills in `lacks_quorum` and `not_ready` from the rest of `status`.
  void judge(const Raft& raft, net::Status& status) const;

 private:
  // A node is behind if it has not applied `due`, which was committed about a second ago or more.
  struct Commits {
    LogIndex due;
    LogIndex next;
    Time next_reported_at;
  };
  std::string problem(const net::Status& status) const;

  std::map<NodeId, Commits> commits_;
};

}  // namespace tally
