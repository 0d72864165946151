// ServerBeliefs applies the rules of this directory, and those of FileBeliefs, to every group of
// every server. The rules compare what a server believes with the simulated world, also while
// faults are active. They only look, and so change no run.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/server/beliefs/node_file_beliefs.h"
#include "sim/server/beliefs/peer_beliefs.h"
#include "sim/server/beliefs/status_claims.h"
#include "sim/tally/file_beliefs.h"

namespace tally::sim {

class ServerBeliefs {
 public:
  // Both arguments must outlive this object.
  ServerBeliefs(const HostEnv& env, Oracles& oracles);

  // See ServerHostOwner.
  void after_turn(const ServerHost& host);
  void on_reached(const ServerHost& host, size_t position, NodeId peer);
  void on_send(const ServerHost& host, size_t position, const Envelope& envelope);
  void on_receive(const ServerHost& host, size_t position, const Envelope& envelope);

 private:
  // One group of one process.
  struct Process {
    uint64_t start_count = 0;
    uint64_t step_count = 0;
    uint64_t durable_batch = 0;
    LogIndex members_index;
    FileBeliefs files;
    NodeFileBeliefs node_file;
    StatusClaims status;
  };
  struct Group {
    std::string prefix;
    PeerBeliefs peers;
    std::vector<Process> processes;  // by host
  };

  GroupView view_of(const ServerHost& host, size_t position) const {
    return {host, position, host.server().group(position), groups_[position].prefix, oracles_};
  }
  // Returns the process in `view`, which has seen what its disk has now.
  Process& process_of(const GroupView& view);

  const SimTcp& tcp_;
  Oracles& oracles_;
  std::vector<Group> groups_;  // by position
};

}  // namespace tally::sim
