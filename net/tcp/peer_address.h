// The nodes and names that people give in options, and their checks.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/raft/members.h"
#include "core/types.h"

namespace tally {

struct PeerAddress {
  NodeId id;
  std::string address;  // the node's address, as HOST:PORT

  friend bool operator==(const PeerAddress&, const PeerAddress&) = default;
};

// Checks the list of the nodes in a group: all ids and addresses must be valid and different from
// each other. Returns an empty string if there is no error, and otherwise an error message.
std::string members_error(const std::vector<PeerAddress>& members);
// Fills in the missing addresses in `members` by looking up each member's id in `nodes`. Existing
// addresses are not changed.
void fill_in_addresses(std::vector<Member>& members, const std::vector<PeerAddress>& nodes);
// Checks the name of a cluster or group. It must be valid UTF-8 with 1 to 255 bytes. Returns an
// empty string if there is no error, and otherwise an error message. The message begins with
// `what`, such as "--cluster".
std::string cluster_or_group_name_error(std::string_view what, std::string_view label);

}  // namespace tally
