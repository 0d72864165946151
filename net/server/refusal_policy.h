// Decides whether a node must stop because a peer has refused its handshake.
//
// A founder that has never seen a leader stops if any peer knows it with another data directory:
// the node's disk was wiped, so it has forgotten its votes and must not vote again. It stops if any
// peer belongs to a group of the same name that it is no part of, because the other founders could
// elect a leader without that peer, unless that election has begun. And at its first start, it
// stops if most peers refuse it for any reason, because its options are probably wrong.
//
// Later, a single peer cannot stop the node, because the peer itself may be
// wrong. The node stops only if most peers refuse it and one of them knows it with another data
// directory.
//
// There is one exception: REFUSAL_LEFT_BEHIND. It means that the group continues without this node
// ('tallyctl unsafe-recover'). This node then stops even if only a single peer has sent the
// refusal. Otherwise it could form a second group together with other nodes that were left behind.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "net/server/config.h"
#include "net/tcp/node_file.h"

namespace tally {

struct RefusedNode {
  const ServerOptions& options;
  const NodeFile& file;
  std::string_view group;
  bool is_only_group;
  size_t refusing_count;  // see PeerLinks::refusing_count()
  // Empty until the node has read its log. The caller must then ask again.
  std::optional<Term> term;
};

// `error` explains `refusal`. Returns the message with which the node stops, or an empty string.
std::string failure_after_refusal(const RefusedNode& node, net::Refusal refusal,
                                  const std::string& error);

}  // namespace tally
