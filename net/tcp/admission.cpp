#include "net/tcp/admission.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>

#include "net/identity/word.h"
#include "net/tcp/refusal_text.h"

namespace tally {

void Admission::expect_voters() {
  for (const PeerAddress& member : config_.members) voters_.push_back(member.id.value());
  std::sort(voters_.begin(), voters_.end());
}

// A peer whose disk was wiped has forgotten its votes, and could vote twice. We recognise such a
// peer by its changed `directory_id`. Returns false if `peer` must be refused for this reason.
bool Admission::accepts(NodeId peer, uint64_t directory_id, bool was_added) const {
  // Also accept a peer that other nodes list as a member, because it may have been added while we
  // were down (see core/raft/member_lists.h).
  return node_file_.accepts(peer, directory_id, was_added) ||
         member_lists_.contains(peer, directory_id);
}

Admission::Verdict Admission::check_identity(const net::Hello& hello) const {
  const uint64_t own = node_file_.group_identity();
  if (own == 0 || hello.identity() == 0 || hello.identity() == own) return {};
  const NodeId id(hello.node_id());
  std::string who = "the client keeps";
  if (id != kNoNode) {
    // A known data directory proves that the peer belongs here, whatever it says.
    const uint64_t known = node_file_.peer_directory_id(id);
    if (known != 0 && known == hello.directory_id()) return {};
    who = fmt::format("node {} {}belongs", id.value(),
                      known == 0 ? "" : "has a different data directory than before, and ");
  }
  return {net::REFUSAL_OTHER_IDENTITY,
          fmt::format("{} to the cluster with the identity {}, but this node has the identity {}",
                      who, identity_text(hello.identity()), identity_text(own))};
}

Admission::Verdict Admission::check(const net::Hello& hello) {
  const NodeId id(hello.node_id());
  if (!hello.kind().empty() && hello.kind() != config_.kind) {
    return {net::REFUSAL_OTHER_KIND,
            fmt::format("it asks for {}, but the group stores {} on this node",
                        hello.kind().substr(0, 100), config_.kind)};
  }
  // This comes first, because a survivor that had not stored the identity has got a new one.
  if (id != kNoNode && node_file_.was_left_behind(hello.directory_id())) {
    return {net::REFUSAL_LEFT_BEHIND,
            fmt::format("node {0} still has its old data, but this group was formed without it "
                        "('tallyctl unsafe-recover'). Empty its data directory {1}, start it with "
                        "--join, and run '{2} add {0}=HOST:PORT'",
                        hello.node_id(), group_subdirectory_hint(config_.group),
                        members_command_text(config_.group)),
            config_.identity.directory_id};
  }
  if (Verdict verdict = check_identity(hello); verdict.refusal != net::REFUSAL_NONE) return verdict;
  if (id == kNoNode) return {};  // the remaining checks are for peers
  if (id == config_.identity.node_id || member_lists_.find(id).empty()) {
    const bool is_new =
        hello.identity() == 0 && hello.newest_wire_version() >= kFirstVersionWithIdentities;
    if (is_new && applicants_.size() < kMembersMax) applicants_.insert(id);
    return {net::REFUSAL_UNKNOWN_NODE,
            fmt::format("it is node {}, which does not belong to the group", hello.node_id())};
  }
  const bool is_comparable = !voters_.empty() && hello.voters_size() > 0;
  if (is_comparable &&
      !std::equal(voters_.begin(), voters_.end(), hello.voters().begin(), hello.voters().end())) {
    return {net::REFUSAL_OTHER_VOTERS, fmt::format("node {} and this node list different nodes in "
                                                   "--peers. Give all nodes the same --peers",
                                                   hello.node_id())};
  }
  // A running cluster may call a new node that has got the address of one of its own. If the new
  // node remembered the caller, it would refuse its real peer for good. If it called the caller
  // wiped, the caller might stop. Only its own identity lets it tell what the caller is.
  const bool is_accepted = accepts(id, hello.directory_id(), hello.was_added());
  const bool is_stranger = !hello.was_added() && node_file_.is_founding() &&
                           node_file_.peer_directory_id(id) != hello.directory_id();
  const bool cannot_tell = !is_accepted && node_file_.group_identity() == 0;
  if (hello.identity() != 0 && (is_stranger || cannot_tell)) {
    return {
        net::REFUSAL_TOO_MANY,
        fmt::format("node {} already has a cluster, and must first accept this node", id.value())};
  }
  // A peer that has lost its disk comes back with a new directory id. It has forgotten its votes,
  // and could vote twice in one term. So refuse it (the exact rules are in core/raft/members.h).
  if (!is_accepted) {
    return {
        net::REFUSAL_OTHER_DIRECTORY,
        fmt::format("node {0} has a different data directory than before: its disk was wiped or "
                    "replaced, or its option --data is wrong. Restore the old directory (at least "
                    "its file NODE) from any copy. If there is no copy, empty the directory {1}, "
                    "start the node with --join, and run '{2} replace {0} {0}=HOST:PORT'",
                    hello.node_id(), group_subdirectory_hint(config_.group),
                    members_command_text(config_.group))};
  }
  // Founders with different data must not meet: an empty majority could overwrite the others.
  const bool is_first_meeting = node_file_.peer_directory_id(id) == 0 || node_file_.is_founding();
  if (is_first_meeting && !hello.was_added() && !node_file_.was_added() &&
      hello.restored_from() != node_file_.restored_from()) {
    return {
        net::REFUSAL_OTHER_BACKUP,
        fmt::format("node {} and this node were not founded with the same --restore", id.value())};
  }
  node_file_.remember_peer(id, hello.directory_id(), hello.was_added());
  return {};
}

net::Hello Admission::make_hello(NodeId peer, const PortConfig& port) const {
  net::Hello hello;
  hello.set_wire_version(std::min(kWireVersionMin, port.wire_version));
  hello.set_newest_wire_version(port.wire_version);
  hello.set_cluster_id(config_.identity.cluster_id);
  hello.set_group_id(config_.identity.group_id);
  hello.set_cluster(port.cluster);
  hello.set_group(config_.group);
  hello.set_kind(config_.kind);
  hello.set_node_id(config_.identity.node_id.value());
  // Prove who we are by sending our data directory's random id, which outsiders cannot guess.
  // Warning: without TLS, we might be sending it to an attacker, who could then impersonate us.
  hello.set_directory_id(config_.identity.directory_id);
  hello.set_wanted_node_id(peer.value());
  for (const uint64_t voter : voters_) hello.add_voters(voter);
  hello.set_redis_address(config_.redis_address);
  hello.set_was_added(node_file_.was_added());
  hello.set_identity(node_file_.group_identity());
  hello.set_restored_from(node_file_.restored_from());
  return hello;
}

std::string Admission::check_reply(NodeId peer, const net::HelloReply& reply) {
  if (reply.node_id() != peer.value()) {
    return fmt::format("the node at this address is node {}", reply.node_id());
  }
  if (!accepts(peer, reply.directory_id(), reply.was_added())) {
    return fmt::format(
        "it has a data directory that the group does not know: it was wiped, or it is a new node "
        "that has not been added yet. Use '{0} replace' or '{0} add'",
        members_command_text(config_.group));
  }
  node_file_.remember_peer(peer, reply.directory_id(), reply.was_added());
  return {};
}

}  // namespace tally
