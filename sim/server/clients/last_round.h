// LastRound is what the server level adds to the last round of a run (sim/raft/liveness.h): an
// ordinary conversation at each port of each healed member, and a write and a read in each further
// group of counters.
#pragma once

#include <cstdint>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "sim/server/connections/conversation.h"
#include "sim/server/connections/tallyctl.h"

namespace tally::sim {

class LastRound {
 public:
  // `nodes` are members of the first group. Each is asked in all groups that it belongs to.
  LastRound(ClientMachine& machine, const RaftHosts& hosts, const std::vector<NodeId>& nodes);
  ~LastRound() { has_ended_ = true; }

  void on_wake();
  size_t open_count() const;
  // REQUIRES: open_count() > 0
  std::string open_question() const;

 private:
  struct Visit {
    size_t group;
    NodeId node;
  };

  int visit_groups(const tools::ClusterFlags& flags, const tools::Cluster& cluster);
  std::string try_counter(const tools::ClusterFlags& flags, const tools::Cluster& cluster);

  ClientMachine& machine_;
  std::list<Conversation> conversations_;
  std::list<Visit> visits_;  // those that have not ended
  bool has_ended_ = false;   // the run is over, and tallyctl is being interrupted
  std::unique_ptr<Tallyctl> tallyctl_;
};

}  // namespace tally::sim
