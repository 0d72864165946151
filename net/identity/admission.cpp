#include "net/identity/admission.h"

#include <algorithm>

namespace tally {

bool Admission::accepts(NodeId peer, uint64_t directory_id, bool was_added) const {
  return file_.accepts(peer, directory_id, was_added) || lists_.contains(peer, directory_id);
}

bool Admission::is_foreign(const net::Hello& hello) const {
  const uint64_t own = file_.group_identity();
  return own != 0 && hello.identity() != 0 && hello.identity() != own;
}

bool Admission::is_ahead(const net::Hello& hello) const {
  return !is_foreign(hello) && !file_.was_left_behind(hello.directory_id()) &&
         LogIndex(hello.members_index()) > std::max(lists_.own().index, file_.members().index);
}

// Founders compare their lists until the members change, of which they learn at different times.
std::vector<uint64_t> Admission::unchanged_voters() const {
  std::vector<uint64_t> ids;
  if (lists_.own().index != LogIndex(0) || !file_.members().members.empty()) return ids;
  for (const NodeId id : file_.voters()) ids.push_back(id.value());
  return ids;
}

net::Refusal Admission::check(const net::Hello& hello) {
  const NodeId id(hello.node_id());
  if (!hello.kind().empty() && hello.kind() != kind_) return net::REFUSAL_OTHER_KIND;
  if (id == kNoNode) return is_foreign(hello) ? net::REFUSAL_OTHER_IDENTITY : net::REFUSAL_NONE;
  if (file_.was_left_behind(hello.directory_id())) return net::REFUSAL_LEFT_BEHIND;
  const bool is_known =
      hello.directory_id() != 0 && file_.peer_directory_id(id) == hello.directory_id();
  if (is_foreign(hello) && !is_known) return net::REFUSAL_OTHER_IDENTITY;
  if (id == file_.identity().node_id || lists_.find(id).empty()) return net::REFUSAL_UNKNOWN_NODE;
  const std::vector<uint64_t> voters = unchanged_voters();
  if (!voters.empty() && !hello.voters().empty() && !std::ranges::equal(voters, hello.voters())) {
    return net::REFUSAL_OTHER_VOTERS;
  }
  // The caller may be of another cluster that had this address before. A node that cannot tell must
  // neither remember it nor call it wiped. It calls the peer's address instead.
  const bool is_accepted = accepts(id, hello.directory_id(), hello.was_added());
  const bool are_founders = !hello.was_added() && !file_.was_added();
  const bool cannot_tell =
      is_accepted ? are_founders && file_.is_new() && !is_known : file_.group_identity() == 0;
  if (hello.identity() != 0 && cannot_tell) return net::REFUSAL_TOO_MANY;
  if (!is_accepted) return net::REFUSAL_OTHER_DIRECTORY;
  // Founders with different data must not meet: an empty majority could overwrite the others.
  const bool is_first_meeting = are_founders && (!is_known || file_.is_new());
  if (is_first_meeting && hello.restored_from() != file_.restored_from()) {
    return net::REFUSAL_OTHER_BACKUP;
  }
  // A node that joins a restored cluster comes from the same backup.
  const bool is_joining = file_.was_added() && file_.group_identity() == 0;
  if (is_joining && hello.identity() != 0 && hello.restored_from() != file_.restored_from()) {
    file_.store_restored_from(hello.restored_from());
  }
  file_.remember_peer(id, hello.directory_id(), hello.was_added());
  return net::REFUSAL_NONE;
}

bool Admission::check_reply(NodeId peer, const net::HelloReply& reply) {
  if (!accepts(peer, reply.directory_id(), reply.was_added())) return false;
  file_.remember_peer(peer, reply.directory_id(), reply.was_added());
  return true;
}

net::Hello Admission::make_hello(NodeId peer) const {
  const Identity self = file_.identity();
  net::Hello hello;
  hello.set_cluster_id(self.cluster_id);
  hello.set_group_id(self.group_id);
  hello.set_cluster(file_.cluster());
  hello.set_group(file_.group());
  hello.set_kind(kind_);
  hello.set_node_id(self.node_id.value());
  // Prove who we are by sending our data directory's random id, which outsiders cannot guess.
  // Warning: without TLS, we might be sending it to an attacker, who could then impersonate us.
  hello.set_directory_id(self.directory_id);
  hello.set_wanted_node_id(peer.value());
  for (const uint64_t voter : unchanged_voters()) hello.add_voters(voter);
  hello.set_was_added(file_.was_added());
  hello.set_identity(file_.group_identity());
  hello.set_restored_from(file_.restored_from());
  uint64_t peer_directory_id = file_.peer_directory_id(peer);
  for (const Member& member : lists_.own().members) {
    // The file learns of a new member only when its addition is committed.
    if (member.id == peer && member.directory_id != 0) peer_directory_id = member.directory_id;
    if (member.id != self.node_id || member.directory_id != self.directory_id) continue;
    hello.set_members_index(lists_.own().index.value());
    hello.set_address(member.address);
  }
  const NodeFile::PeerBatchCount receipt = file_.peer_batch_count(peer_directory_id);
  hello.mutable_receipt()->set_batch(receipt.number);
  hello.mutable_receipt()->set_proof(receipt.proof);
  return hello;
}

}  // namespace tally
