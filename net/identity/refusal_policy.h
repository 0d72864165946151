// What a node does when a member refuses its handshake (net/identity/README.md, rules 3 and 5).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "net/identity/node_file.h"

namespace tally {

// A refusal that outlives the process, in this file of the data directory.
inline constexpr std::string_view kObjectionFile = "REFUSED";
struct Objection {
  NodeId from;
  net::Refusal refusal = net::REFUSAL_NONE;
  std::string text = {};  // for the operator

  std::string encode() const;
  // Returns an objection from kNoNode unless `content` is one that still binds the node of `file`.
  static Objection decode(const std::string& content, const NodeFile& file);
};

// Returns true if this refusal by a single member stops the node, and must be remembered.
bool is_objection(net::Refusal refusal, const NodeFile& file);
// Returns true if this refusal stops a node that most members refuse.
bool stops_if_most_refuse(net::Refusal refusal, const NodeFile& file, bool is_starting);

}  // namespace tally
