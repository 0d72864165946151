#include "sim/server/beliefs/peer_beliefs.h"

#include <algorithm>
#include <variant>

#include "core/draw.h"
#include "core/raft/replaced.h"

namespace tally::sim {
namespace {

constexpr std::string_view kStranger = "a node admits a stranger";
constexpr std::string_view kTooEarly = "a message passes before the file NODE allows it";
constexpr std::string_view kBadReceipt = "a receipt is wrong or missing";

// Returns true if the receiver may rely on the log of the sender.
bool is_promise(const Message& message) {
  if (const auto* ask = std::get_if<VoteRequest>(&message)) return !ask->pre_vote;
  if (const auto* vote = std::get_if<VoteReply>(&message)) return !vote->pre_vote && vote->granted;
  if (const auto* reply = std::get_if<AppendReply>(&message)) return reply->success;
  return std::holds_alternative<AppendRequest>(message);
}

// Returns a hash of the sender, the receiver, the kind, the term, and what a message acknowledges.
uint64_t key_of(const Envelope& envelope) {
  const auto term_of = [](const auto& message) {
    if constexpr (requires { message.term; }) return message.term;
    return Term(0);
  };
  const auto* reply = std::get_if<AppendReply>(&envelope.message);
  return draw(0, envelope.from.value(), envelope.to.value(), envelope.message.index(),
              std::visit(term_of, envelope.message).value(),
              reply != nullptr ? reply->match_index.value() : 0);
}

}  // namespace

void PeerBeliefs::on_stored(const GroupView& view, const net::NodeFile& stored) {
  Directory& directory = directories_[stored.directory_id()];
  directory.id = view.host.id();
  directory.is_founder = !view.host.options().join;
  has_only_founders_ &= directory.is_founder;
  directory.has_told_of_log |= stored.batch() > 0;
  holders_[stored.identity().value()].insert(view.host.id());
}

void PeerBeliefs::on_durable(const GroupView& view, uint64_t batch) {
  uint64_t& highest = directories_[view.file().directory_id()].durable_batch;
  highest = std::max(highest, batch);
}

void PeerBeliefs::on_members(const Members& members) {
  has_only_founders_ = false;
  for (const Member& member : members.list()) directories_[member.directory_id].was_listed = true;
}

// Only a node that waits to join accepts a new directory before a leader has added it.
void PeerBeliefs::on_reached(const GroupView& view, NodeId peer) {
  const Directory& own = directories_[view.file().directory_id()];
  const Directory& other = directories_[view.group.links().directory_of(peer)];
  const bool is_joining = !own.is_founder && view.file().is_waiting_to_join();
  const bool may_accept = other.is_founder || other.was_listed || is_joining;
  const bool may_be_accepted = own.is_founder || own.was_listed || !other.is_founder;
  if (other.id == peer && may_accept && may_be_accepted) return;
  view.violate(
      Oracle::kIdentity, kStranger,
      fmt::format("has met n{}, but one of them has a directory that the group has never had",
                  peer.value()));
}

void PeerBeliefs::on_send(const GroupView& view, const Envelope& envelope) {
  std::vector<Origin>& origins = origins_[key_of(envelope)];
  const uint64_t own = view.file().directory_id();
  if (std::ranges::count(origins, own, &Origin::directory_id) > 0) return;
  origins.push_back({own, view.group.wal()->durable_batch()});
}

// Says why the node must not get `envelope` from `origin`. The clause is empty if it may.
PeerBeliefs::Objection PeerBeliefs::objection_to(const GroupView& view, const net::NodeFile& stored,
                                                 const Envelope& envelope, const Origin& origin) {
  const NodeId sender = node_of(envelope.from);
  const Directory& directory = directories_[origin.directory_id];
  const Member* member = view.raft().members().find(sender);
  if (member != nullptr && counts_for_quorum(envelope.message) &&
      (member->directory_id == 0 ? !directory.is_founder
                                 : member->directory_id != origin.directory_id)) {
    return {kStranger, "which counts for a quorum, but is not from the directory of that member"};
  }
  if (stored.awaits_founders()) return {kTooEarly, "while its durable NODE awaits the founders"};
  // Otherwise, the node would not notice after a restart that the founder's disk was wiped.
  const auto known = std::ranges::find(stored.peers(), sender.value(), &net::NodeFile::Peer::id);
  if (directory.is_founder &&
      (known == stored.peers().end() || (known->directory_id() != origin.directory_id &&
                                         directories_[known->directory_id()].is_founder))) {
    return {kTooEarly, "but its durable NODE does not have the directory of that founder"};
  }
  if (!is_promise(envelope.message)) return {};
  if (!directory.has_told_of_log) return {kTooEarly, "whose durable NODE tells of no log"};
  if (view.file().peer_batch_count(origin.directory_id).number < origin.batch) {
    return {kBadReceipt, "but has no receipt for the batches that the sender had written"};
  }
  return {};
}

void PeerBeliefs::on_receive(const GroupView& view, const net::NodeFile& stored,
                             const Envelope& envelope) {
  Objection objection{kStranger, "which no node of its group has sent"};
  for (const Origin& origin : origins_[key_of(envelope)]) {
    objection = objection_to(view, stored, envelope, origin);
    if (objection.clause.empty()) return;
  }
  view.violate(Oracle::kIdentity, objection.clause,
               fmt::format("gets a message from n{}, {}", envelope.from.value(), objection.text));
}

// A count that is too high would make an intact directory look like an old copy.
void PeerBeliefs::check_receipts(const GroupView& view) const {
  const auto check = [&](uint64_t id, uint64_t directory_id, uint64_t batch) {
    const auto directory = directories_.find(directory_id);
    if (directory == directories_.end() || batch <= directory->second.durable_batch) return;
    view.violate(Oracle::kIdentity, kBadReceipt,
                 fmt::format("notes batch {} for n{}, which has made only batch {} durable", batch,
                             id, directory->second.durable_batch));
  };
  const net::NodeFile& file = view.file().content();
  check(file.node_id(), file.directory_id(), file.batch());
  for (const auto& peer : file.peers()) check(peer.id(), peer.directory_id(), peer.batch());
}

// A group has one identity, and a quorum has stored it before any node settles it.
void PeerBeliefs::check_identity(const GroupView& view) {
  const uint64_t identity = view.file().group_identity();
  if (identity == 0 || identity == identity_) return;
  const std::set<NodeId>& holders = holders_[identity];
  const Members& members = view.raft().members();
  if (identity_ == 0 && members.has_quorum({holders.begin(), holders.end()})) {
    identity_ = identity;
    return;
  }
  const std::string_view what = identity_ == 0 ? "settles an identity that no quorum has stored"
                                               : "settles a second identity";
  view.violate(Oracle::kIdentity, "an identity is settled without agreement", what);
}

}  // namespace tally::sim
