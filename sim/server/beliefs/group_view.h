// GroupView is one group of a simulated server, as the rules of this directory see it.
#pragma once

#include <fmt/format.h>

#include <cstddef>
#include <string_view>

#include "sim/server/hosts/server_host.h"
#include "sim/world/oracles.h"

namespace tally::sim {

struct GroupView {
  const ServerHost& host;
  size_t position;  // in the options of the server
  const HostedGroup& group;
  std::string_view prefix;  // of the names of the group's files on the host's disk
  Oracles& oracles;

  const NodeFile& file() const { return group.node_file(); }
  const Raft& raft() const { return group.node()->raft(); }
  // `what` is the rest of a sentence about the node.
  void violate(Oracle oracle, std::string_view clause, std::string_view what) const {
    oracles.violate(
        oracle, clause,
        fmt::format("in the group '{}', n{} {}", group.name(), host.id().value(), what));
  }
};

}  // namespace tally::sim
