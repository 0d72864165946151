#include "net/identity/refusal_text.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "net/identity/word.h"

namespace tally {
namespace {

std::string advice_for_lost_data(uint64_t id, std::string_view group) {
  return fmt::format(
      "Restore the old directory (at least its file NODE) from any copy, and the other nodes will "
      "repair the rest. If there is no copy, empty the directory {1}, start the node with --join, "
      "and run '{2} replace {0} {0}=HOST:PORT'",
      id, group_subdirectory_hint(group), members_command_text(group));
}

}  // namespace

std::string members_command_text(std::string_view group) {
  if (group == "counter") return "tallyctl members";
  return fmt::format("tallyctl --group {} members", group);
}

std::string group_subdirectory_hint(std::string_view group) {
  return fmt::format("(if a node hosts several groups, only the subdirectory '{}')", group);
}

std::string refusal_text(const net::Hello& hello, net::Refusal refusal) {
  // A refusing node sends only a code and no text, so that attackers learn nothing about the
  // cluster.
  switch (refusal) {
    case net::REFUSAL_VERSION:
      return fmt::format(
          "it does not speak any of the protocol versions {} to {}, which this program speaks; "
          "update whichever of the two is older",
          hello.wire_version(), hello.newest_wire_version());
    case net::REFUSAL_CLUSTER:
      return fmt::format("it does not belong to cluster '{}'; check --cluster and the addresses",
                         hello.cluster());
    case net::REFUSAL_GROUP:
      return fmt::format("it does not serve group '{}'; check --group", hello.group());
    case net::REFUSAL_WRONG_NODE:
      return fmt::format("it is not node {}; check --peers", hello.wanted_node_id());
    case net::REFUSAL_UNKNOWN_NODE:
      return fmt::format(
          "its group has no node {}; check --id and --peers, or add the node with '{} add'",
          hello.node_id(), members_command_text(hello.group()));
    case net::REFUSAL_OTHER_KIND:
      return fmt::format("its group '{}' does not store {}; {}", hello.group(), hello.kind(),
                         hello.node_id() == 0
                             ? "check --group and --peers"
                             : "run the same program with the same --groups on all nodes");
    case net::REFUSAL_OTHER_VOTERS:
      return fmt::format("its group does not consist of nodes {}; give all nodes the same --peers",
                         fmt::join(hello.voters(), ", "));
    case net::REFUSAL_OTHER_DIRECTORY:
      return fmt::format(
          "it remembers a different data directory for node {0}: the disk of node {0} was wiped or "
          "replaced. {1}",
          hello.node_id(), advice_for_lost_data(hello.node_id(), hello.group()));
    case net::REFUSAL_LEFT_BEHIND:
      return fmt::format(
          "most nodes of the group were lost, and the group has continued without node {0} "
          "('tallyctl unsafe-recover'). So the data of node {0} is no longer valid. To add the "
          "node again, empty its data directory {1}, start it with --join, and run '{2} add "
          "{0}=HOST:PORT'",
          hello.node_id(), group_subdirectory_hint(hello.group()),
          members_command_text(hello.group()));
    case net::REFUSAL_OTHER_IDENTITY:
      return fmt::format(
          "it belongs to another cluster with the same name, not to the one with the identity {}; "
          "check the addresses",
          identity_text(hello.identity()));
    case net::REFUSAL_OTHER_BACKUP:
      return "it does not begin with the same data; give all nodes of a new cluster the same "
             "--restore, or none, and stop the nodes of the old cluster";
    case net::REFUSAL_CERTIFICATE:
      return "it does not accept this connection without a suitable certificate; give --tls DIR "
             "with a certificate for this cluster and this node or client. The log output of the "
             "refusing node says what was wrong";
    case net::REFUSAL_TOO_MANY:
      return "it accepts no more connections at the moment (see tallyd's --connections-max and "
             "--connections-per-address-max); try another node";
    default:
      return "it gives a reason that this release does not know; run the same release everywhere";
  }
}

std::string refusal_text(const net::Hello& hello, net::Refusal refusal, const NodeFile& own,
                         std::string_view kind) {
  const uint64_t id = hello.node_id();
  switch (refusal) {
    case net::REFUSAL_NONE: return {};
    case net::REFUSAL_OTHER_KIND:
      return fmt::format("it asks for {}, but the group stores {} on this node",
                         hello.kind().substr(0, 100), kind);
    case net::REFUSAL_OTHER_IDENTITY:
      return fmt::format(
          "{} to the cluster with the identity {}, but this node has the identity {}{}",
          id == 0 ? "the client keeps" : fmt::format("node {} belongs", id),
          identity_text(hello.identity()), identity_text(own.group_identity()),
          own.peer_directory_id(NodeId(id)) == 0 ? "" : ", and knew a different data directory");
    case net::REFUSAL_OTHER_DIRECTORY:
      if (own.awaits_founders() && hello.was_added() && hello.identity() == 0) {
        return fmt::format(
            "node {0} was started with --join, but the cluster is not founded. If the cluster is "
            "new, empty the data directory of node {0}, and start it with --bootstrap",
            id);
      }
      return fmt::format(
          "node {} has a different data directory than before: its disk was wiped or replaced, or "
          "its option --data is wrong. {}",
          id, advice_for_lost_data(id, own.group()));
    case net::REFUSAL_UNKNOWN_NODE:
      return fmt::format("it is node {}, which does not belong to the group", id);
    case net::REFUSAL_OTHER_VOTERS:
      return fmt::format(
          "node {} and this node list different nodes in --peers. Give all nodes the same --peers",
          id);
    case net::REFUSAL_TOO_MANY:
      return fmt::format("node {} already has a cluster, and must first accept this node", id);
    case net::REFUSAL_OTHER_BACKUP:
      return fmt::format("node {} and this node were not founded with the same --restore", id);
    default: {
      net::Hello checked;  // the names in `hello` may be anything
      checked.set_node_id(id);
      checked.set_group(own.group());
      return refusal_text(checked, refusal);
    }
  }
}

std::string advice_for_founder(net::Refusal refusal, const NodeFile& own) {
  if (refusal != net::REFUSAL_UNKNOWN_NODE && refusal != net::REFUSAL_OTHER_VOTERS &&
      refusal != net::REFUSAL_WRONG_NODE) {
    return {};
  }
  return fmt::format(
      ". This node stops, because --bootstrap would found a second cluster beside that node. To "
      "enlarge a running cluster, start this node with --join and an empty data directory, and run "
      "'{} add {}=HOST:PORT'",
      members_command_text(own.group()), own.identity().node_id.value());
}

}  // namespace tally
