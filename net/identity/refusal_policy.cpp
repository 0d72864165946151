#include "net/identity/refusal_policy.h"

#include <fmt/format.h>

#include <algorithm>
#include <sstream>

namespace tally {

std::string Objection::encode() const {
  return fmt::format("{} {}\n{}\n", from.value(), net::Refusal_Name(refusal), text);
}

Objection Objection::decode(const std::string& content, const NodeFile& file) {
  Objection objection;
  uint64_t from = 0;
  std::string name;
  std::istringstream stream(content);
  std::getline(stream >> from >> name >> std::ws, objection.text);
  objection.from = NodeId(from);
  if (!net::Refusal_Parse(name, &objection.refusal)) return {};
  const bool is_peer = objection.refusal == net::REFUSAL_LEFT_BEHIND
                           ? file.peer_directory_id(objection.from) != 0
                           : objection.from != file.identity().node_id &&
                                 std::ranges::count(file.voters(), objection.from) > 0;
  return is_peer && is_objection(objection.refusal, file) ? objection : Objection();
}

bool is_objection(net::Refusal refusal, const NodeFile& file) {
  switch (refusal) {
    case net::REFUSAL_LEFT_BEHIND: return true;
    case net::REFUSAL_WRONG_NODE:
    case net::REFUSAL_UNKNOWN_NODE:
    case net::REFUSAL_OTHER_VOTERS:
    case net::REFUSAL_OTHER_DIRECTORY:
    case net::REFUSAL_OTHER_BACKUP: return file.is_new();
    default: return false;
  }
}

bool stops_if_most_refuse(net::Refusal refusal, const NodeFile& file, bool is_starting) {
  // The peers of a node with --join may not know yet that it has been added.
  if (file.was_added() || refusal == net::REFUSAL_TOO_MANY) return false;
  return refusal == net::REFUSAL_OTHER_DIRECTORY || (file.is_new() && is_starting);
}

}  // namespace tally
