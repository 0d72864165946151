#include "net/admin/mixed_clusters.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

namespace tally::tools {

std::string mixed_clusters_text(const std::vector<NodeAnswer>& answers) {
  bool is_mixed = false;
  struct Part {
    std::vector<uint64_t> nodes;
    uint64_t last_index = 0;
  };
  std::map<uint64_t, Part> parts;
  for (const NodeAnswer& answer : answers) {
    const net::Status& status = answer.said();
    is_mixed = is_mixed || (answer.foreign && !answer.is_unconfirmed);
    if (status.identity() == 0 && status.last_index() == 0) continue;
    Part& part = parts[status.identity()];
    part.nodes.push_back(answer.id.value());
    part.last_index = std::max(part.last_index, status.last_index());
  }
  if (!is_mixed) return {};
  const bool are_several = parts.size() > 1;
  std::string text = are_several
                         ? "these nodes belong to different clusters with the same name\n"
                         : "the nodes that answer have another identity than this client expects\n";
  for (const auto& [identity, part] : parts) {
    text += fmt::format("{}: {}, log up to entry {}\n", nodes_text(part.nodes),
                        identity == 0 ? "no identity" : "identity " + identity_text(identity),
                        part.last_index);
  }
  if (std::ranges::any_of(answers, &NodeAnswer::may_be_new)) {
    text += "If the cluster is new, its nodes may still be agreeing on its identity: try again\n";
  }
  if (!are_several) {
    return text +
           "Check --peers. If the group was added, restored or recovered, get the new word "
           "from 'tallyctl identity', without --identity and TALLY_IDENTITY\n";
  }
  return text +
         "Check --peers, and whether an address has gone to another cluster, a node "
         "has a wrong "
         "--data, or --bootstrap was used where --join was meant\n";
}

}  // namespace tally::tools
