#include "sim/raft/raft_host.h"

#include <utility>

namespace tally::sim {

bool RaftHost::on_deliver(Packet&& packet) {
  if (!has_node()) return false;
  receive(std::move(packet));
  return request_wake();
}

const RaftHost* leader_of(const RaftHosts& hosts) {
  const RaftHost* found = nullptr;
  for (const auto& host : hosts) {
    if (!host->has_node() || !host->status().is_leader()) continue;
    if (found == nullptr || host->status().term > found->status().term) {
      found = host.get();
    }
  }
  return found;
}

const RaftHost* host_with_highest_term(const RaftHosts& hosts) {
  const RaftHost* found = nullptr;
  for (const auto& host : hosts) {
    if (!host->has_node()) continue;
    if (found == nullptr || host->status().term > found->status().term) {
      found = host.get();
    }
  }
  return found;
}

}  // namespace tally::sim
