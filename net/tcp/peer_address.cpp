#include "net/tcp/peer_address.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/text.h"
#include "net/system/address.h"
#include "net/tcp/connection.h"

namespace tally {
namespace {

constexpr size_t kNameBytesMax = 255;

}  // namespace

void fill_in_addresses(std::vector<Member>& members, const std::vector<PeerAddress>& nodes) {
  for (Member& member : members) {
    for (const PeerAddress& node : nodes) {
      if (node.id == member.id && member.address.empty()) member.address = node.address;
    }
  }
}

std::string members_error(const std::vector<PeerAddress>& members) {
  for (auto node = members.begin(); node != members.end(); ++node) {
    if (node->id == kNoNode || node->id.value() >= kFirstClient.value()) {
      return fmt::format("node {}: a node id must be from 1 to {}", node->id.value(),
                         kFirstClient.value() - 1);
    }
    std::string host;
    std::string port;
    const std::string error = parse_address(node->address, host, port);
    if (!error.empty()) return fmt::format("node {}: {}", node->id.value(), error);
    if (std::stoul(port) == 0) {
      return fmt::format("node {}: '{}' has port 0. Give the port that the node listens on",
                         node->id.value(), node->address);
    }
    const auto same_id = [&](const PeerAddress& other) { return other.id == node->id; };
    if (std::any_of(members.begin(), node, same_id)) {
      return fmt::format("node {} is listed twice", node->id.value());
    }
    const auto other = std::find_if(members.begin(), node, [&](const PeerAddress& each) {
      return is_same_address(each.address, node->address);
    });
    if (other != node) {
      return fmt::format("nodes {} and {} have the same address {}. Each needs its own",
                         other->id.value(), node->id.value(), node->address);
    }
  }
  return {};
}

std::string cluster_or_group_name_error(std::string_view what, std::string_view label) {
  if (label.empty() || label.size() > kNameBytesMax) {
    return fmt::format("{}: the name has {} bytes. Give a name of 1 to {} bytes", what,
                       label.size(), kNameBytesMax);
  }
  while (!label.empty()) {
    const size_t size = utf8_sequence_bytes(label);
    if (size == 0) return fmt::format("{}: the name is not valid UTF-8", what);
    label.remove_prefix(size);
  }
  return {};
}

}  // namespace tally
