// The commands of administrators that only a leader executes. Each function returns an empty string
// if the node begins the work with its next step, and otherwise the reason why it does not.
#pragma once

#include <string>
#include <vector>

#include "core/node/node.h"
#include "net/identity/node_file.h"
#include "net/tcp/peer_address.h"

namespace tally {

// If `to` is kNoNode, the node chooses its successor.
std::string transfer_leadership(Node& node, NodeId to);
// `peers` and `file` supply the addresses and directory ids that the command leaves out.
std::string change_members(Node& node, const net::MembersCommand& command,
                           const std::vector<PeerAddress>& peers, const NodeFile& file);

}  // namespace tally
