#include "net/server/refusal_policy.h"

#include <fmt/format.h>

#include "net/tcp/refusal_text.h"

namespace tally {

std::string failure_after_refusal(const RefusedNode& node, net::Refusal refusal,
                                  const std::string& error) {
  if (refusal == net::REFUSAL_TOO_MANY) return {};
  if (refusal == net::REFUSAL_LEFT_BEHIND) return error;
  // To add a Raft group, the operator restarts the processes one by one with the new configuration.
  // A peer that has not been restarted yet does not know the group, and refuses our connection.
  // That is expected, so keep running.
  if (refusal == net::REFUSAL_GROUP && !node.is_only_group) return {};
  // A refused connection is not fatal for a node that was started with --join. The peer may not
  // know yet that the node has been added.
  if (node.file.voters().empty()) return {};
  const bool other_directory = refusal == net::REFUSAL_OTHER_DIRECTORY;
  const bool refused_by_most = 2 * node.refusing_count > node.options.members.size() - 1;
  const bool other_group = refusal == net::REFUSAL_UNKNOWN_NODE ||
                           refusal == net::REFUSAL_OTHER_VOTERS ||
                           refusal == net::REFUSAL_WRONG_NODE;
  if (!node.file.is_founding()) {
    if (other_directory && refused_by_most) return error;
  } else if (other_group) {
    // A term shows that a majority has agreed to an election, unless it comes from a backup. So
    // the node's group may be running, and may need it.
    const bool may_have_term = node.file.batch() > 0 && node.term != Term(0);
    if (may_have_term && node.file.restored_from() == 0) return {};
    return fmt::format(
        "{}. This node stops, because --bootstrap would found a second cluster beside that node. "
        "To enlarge a running cluster, start this node with --join and an empty data directory, "
        "and run '{} add {}=HOST:PORT'",
        error, members_command_text(node.group), node.options.id.value());
  } else if (other_directory || refusal == net::REFUSAL_OTHER_BACKUP ||
             (refused_by_most && node.file.batch() == 0)) {
    return error;
  }
  return {};
}

}  // namespace tally
