#include "net/tcp/transport.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "core/raft/replaced.h"
#include "net/identity/word.h"

namespace tally {
namespace {

// Further messages that would have to wait for the file NODE are dropped. Raft repeats them.
constexpr size_t kDeferredMax = 32;

}  // namespace

Transport::Transport(Port& port, const TransportConfig& config, NodeFile& node_file,
                     TransportOwner& owner)
    : port_(port),
      config_(config),
      node_file_(node_file),
      owner_(owner),
      roster_(config_, port.config(), node_file),
      admission_(config_.kind, node_file, roster_.lists()),
      receipts_(node_file, port.platform().random_word()),
      clients_(port, config_, owner),
      links_(port, config_, node_file, roster_, admission_, receipts_, owner),
      announced_identity_(node_file.group_identity()) {
  std::vector<Member> listed;
  for (const PeerAddress& node : config_.members) {
    listed.push_back({.id = node.id, .address = node.address});
  }
  node_file.set_addresses(listed);
  port_.add_group(config_.identity.group_id, *this);
  // The log has not been read yet.
  set_members({.index = {}, .members = node_file.members().members});
}

void Transport::set_members(MemberList list) {
  const std::vector<Member> before = roster_.lists().own().members;
  roster_.set_own(std::move(list));
  for (const Member& member : roster_.lists().own().members) {
    if (!member.address.empty()) continue;
    owner_.on_transport_event(
        fmt::format("no connection to node {} error=\"its address is missing from --peers\"",
                    member.id.value()));
  }
  links_.follow_members(before);
}

void Transport::add_status(net::Status& status) const {
  status.set_wire_version(port_.config().wire_version);
  status.set_group_wire_version(links_.group_version());
  status.set_identity(node_file_.group_identity());
  port_.add_status(status);
  links_.add_status(status);
  for (const NodeId id : missing_founders()) status.add_missing_founders(id.value());
}

// ---- Founding
//
// A founder with data knows the directories of all others, and refuses one that was emptied. So a
// founder that all others accept does not found a second cluster.

std::vector<NodeId> Transport::missing_founders() const {
  if (!node_file_.awaits_founders()) return {};
  std::vector<NodeId> missing = node_file_.voters();
  std::erase_if(missing, [&](NodeId id) {
    return id == config_.identity.node_id || links_.is_accepted_by(id);
  });
  return missing;
}

void Transport::on_outbound_message(Outbound& outbound, const net::NetMessage& message) {
  links_.on_message(outbound, message);
  if (node_file_.awaits_founders() && missing_founders().empty()) node_file_.end_founding({});
}

// A peer that awaits nobody speaks for all, so that a founded group needs only a majority.
void Transport::follow_founding(NodeId peer, const net::LogProgress& progress) {
  if (progress.awaits_founders() || !links_.is_accepted_by(peer)) return;
  std::vector<Member> founders;
  for (const net::Member& each : progress.founders()) {
    const Member& founder = founders.emplace_back(from_message(each));
    const bool is_replaced = founder.id == config_.identity.node_id && founder.directory_id != 0 &&
                             founder.directory_id != config_.identity.directory_id;
    if (is_replaced) return;
  }
  node_file_.end_founding(founders);
}

// ---- Sending ----

void Transport::send(Envelope&& envelope) {
  if (is_client(envelope.to)) return clients_.send(std::move(envelope));
  links_.send(envelope);
}

void Transport::broadcast_log_progress(uint64_t batch, net::LogProgress progress) {
  progress.set_batch(batch);
  progress.set_batch_proof(node_file_.sign_batch_count(batch));
  roster_.fill_in(progress);
  progress.set_awaits_founders(!node_file_.has_stored_founding());
  for (const Member& founder : node_file_.founders()) {
    if (!progress.awaits_founders()) *progress.add_founders() = to_message(founder);
  }
  net::NetMessage message;
  *message.mutable_log_progress() = std::move(progress);
  links_.broadcast(message);
}

void Transport::announce_identity() {
  const uint64_t identity = node_file_.group_identity();
  if (std::exchange(announced_identity_, identity) == identity) return;
  owner_.on_transport_event(fmt::format("identity settled value={}", identity_text(identity)));
  if (identity != 0) port_.greet_clients_again(config_.identity.group_id);
}

// ---- Waiting ----

void Transport::on_time(Time now) {
  deliver_deferred();
  links_.on_time(now);
}

bool Transport::is_deliverable(const Envelope& envelope) const {
  return node_file_.has_stored_founding() && node_file_.has_stored_peer(node_of(envelope.from));
}

void Transport::deliver_deferred() {
  for (Envelope& envelope : std::exchange(deferred_, {})) {
    if (is_deliverable(envelope)) {
      owner_.on_envelope(std::move(envelope));
    } else {
      deferred_.push_back(std::move(envelope));
    }
  }
}

Time Transport::deadline() const {
  for (const Envelope& envelope : deferred_) {
    if (is_deliverable(envelope)) return Time::min();
  }
  return links_.deadline();
}

// ---- Inbound: the connections that peers and clients have opened to this node ----

net::HelloReply Transport::make_hello_reply(const Sender& sender) const {
  net::HelloReply reply;
  reply.set_node_id(config_.identity.node_id.value());
  reply.set_redis_address(config_.redis_address);
  reply.set_wire_version(port_.config().wire_version);
  reply.set_was_added(node_file_.was_added());
  if (sender.peer != kNoNode) {
    const NodeFile::PeerBatchCount batch = node_file_.peer_batch_count(sender.directory_id);
    reply.set_directory_id(config_.identity.directory_id);
    reply.set_known_batch(batch.number);
    reply.set_known_batch_proof(batch.proof);
    reply.set_takes_receipts(true);
    reply.set_has_tls(port_.config().credentials != nullptr);
    roster_.fill_in(reply);
  } else {
    reply.set_identity(node_file_.group_identity());
    fill_in_neighbours(reply);
  }
  return reply;
}

// Lists the nodes that a client of this group may have in its own list: the members, the nodes in
// --peers, and former members.
void Transport::fill_in_neighbours(net::HelloReply& reply) const {
  std::map<NodeId, net::HelloReply::Neighbour> neighbours;
  for (const PeerAddress& node : config_.members) neighbours[node.id].add_addresses(node.address);
  links_.add_neighbours(neighbours);
  for (const NodeId id : node_file_.known_peers()) neighbours.try_emplace(id);
  neighbours.erase(config_.identity.node_id);
  for (auto& [id, neighbour] : neighbours) {
    if (reply.neighbours_size() == static_cast<int>(2 * kMembersMax)) break;
    neighbour.set_id(id.value());
    neighbour.set_is_no_member(!roster_.is_member(id));
    *reply.add_neighbours() = std::move(neighbour);
  }
}

Transport::Verdict Transport::check_handshake(const net::Hello& hello) {
  const NodeId id(hello.node_id());
  const net::Receipt& receipt = hello.receipt();
  const bool is_witness = id != kNoNode && NodeFile::has_context(receipt.proof()) &&
                          receipts_.take(receipt.batch(), receipt.proof());
  // The operator vouches for the nodes in --peers, but a removed node may still be among them.
  const bool is_vouched = std::ranges::count(config_.members, id, &PeerAddress::id) > 0 &&
                          node_file_.peer_directory_id(id) == 0 && !roster_.is_member(id) &&
                          hello.identity() != 0 && hello.identity() == node_file_.group_identity();
  const bool may_guide = (is_witness && needs_repair_) || (is_vouched && needs_leader_);
  if (may_guide && admission_.is_ahead(hello)) roster_.add_guide(hello);
  const net::Refusal refusal = admission_.check(hello);
  if (refusal == net::REFUSAL_NONE) return {};
  return {refusal, refusal_text(hello, refusal, node_file_, config_.kind),
          refusal == net::REFUSAL_LEFT_BEHIND ? config_.identity.directory_id : 0};
}

void Transport::on_handshake_checked(NodeId id, const Verdict& verdict) {
  links_.on_handshake_checked(id, verdict);
}

void Transport::on_inbound_broken(NodeId peer) {
  const Time now = port_.platform().now();
  const Time before = std::exchange(broken_at_.try_emplace(peer, Time::min()).first->second, now);
  has_peer_change_ |= before < now - port_.config().thresholds.store_batch_counts_interval;
  links_.report_if_gone(peer);
}

bool Transport::on_net_message(const Sender& sender, const net::NetMessage& message,
                               net::NetMessage& reply) {
  if (message.has_receipt() && sender.peer != kNoNode) {
    const NodeFile::PeerBatchCount receipt{message.receipt().batch(), message.receipt().proof()};
    if (node_file_.record_peer_batch_count(sender.directory_id, receipt)) {
      has_peer_change_ = true;
      broken_at_.erase(sender.peer);
    }
    return true;
  }
  if (message.has_log_progress() && sender.peer != kNoNode) {
    const net::LogProgress& progress = message.log_progress();
    node_file_.record_peer_batch_count(sender.directory_id,
                                       {progress.batch(), progress.batch_proof()});
    roster_.add_report(sender.peer, progress.members_index(), progress.members());
    links_.update_peers();
    if (node_file_.awaits_founders()) follow_founding(sender.peer, progress);
    if (!node_file_.awaits_founders()) owner_.on_progress(sender.peer, progress);
    return true;
  }
  return clients_.answer(sender, message, reply);
}

void Transport::on_frame(const Sender& sender, Envelope& envelope) {
  // A node that replaces a lost node may have the same id, but does not have its log. So ignore its
  // votes and acknowledgements as long as our member list still names the lost node
  // (core/raft/replaced.h).
  const bool must_ignore =
      counts_for_quorum(envelope.message) &&
      !roster_.lists().is_listed(sender.peer, sender.directory_id, sender.was_added);
  if (must_ignore) return;
  if (sender.peer != kNoNode && !is_deliverable(envelope)) {
    if (deferred_.size() < kDeferredMax) deferred_.push_back(std::move(envelope));
    return;
  }
  if (sender.peer == kNoNode) return clients_.on_request(sender, envelope);
  owner_.on_envelope(std::move(envelope));
}

}  // namespace tally
