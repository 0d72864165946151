#include "net/tcp/port.h"

#include <algorithm>
#include <utility>

#include "core/check.h"
#include "core/text.h"

namespace tally {
namespace {

using std::chrono::milliseconds;

// An accepted connection is closed if its handshake takes longer than this. It is long enough for a
// busy client that loses a packet or two. A flood is handled by closing the oldest connections.
constexpr Duration kAcceptedHandshakeTimeout = std::chrono::seconds(5);
// The node always has room for this many connections that are still in their handshake, even when
// it has reached its client limit.
constexpr size_t kReservedHandshakeCount = 128;
// A new connection has at least this much time to send its handshake, before the node may close it
// to make room for others. This is enough for real clients, because they send their handshake
// immediately.
constexpr Duration kHandshakeGracePeriod = milliseconds(20);
// During a flood of new connections, the node stops accepting more for this long. This gives the
// accepted ones time to send their handshake.
constexpr Duration kAcceptPause = milliseconds(10);
// The maximum number of connections from one peer. It keeps dead connections from piling up: above
// the limit, the oldest is closed.
constexpr size_t kConnectionsPerPeerMax = 8;

// Each Connection is identified by a number, its tag. This bit of the tag is set if this node has
// opened the connection, and clear if it has accepted it.
constexpr uint64_t kOutboundTag = uint64_t{1} << 63;

bool is_outbound(const Connection& connection) { return (connection.tag() & kOutboundTag) != 0; }

}  // namespace

Port::Port(Platform& platform, const PortConfig& config, OnEvent on_event)
    : platform_(platform),
      config_(config),
      cluster_id_(name_id(config.cluster)),
      on_event_(std::move(on_event)),
      listener_(platform, 0, [this](std::unique_ptr<Socket> socket) { accept(std::move(socket)); }),
      slots_(config.connection_count_max, config.address_connection_count_max) {}

void Port::add_group(uint64_t group_id, PortUser& user) {
  const bool is_new = users_.emplace(group_id, &user).second;
  CHECK(is_new, "two groups have the id {:016x}", group_id);
}

void Port::on_time(Time now) {
  if (now >= keep_alive_at_) keep_peers_alive();
  for (const uint64_t endpoint : pending_handshakes_) {
    Inbound& inbound = inbound_.at(endpoint);
    if (now < inbound.handshake_deadline) break;
    if (inbound.connection->is_open()) close_inbound(inbound);
  }
}

Time Port::deadline() const {
  if (pending_handshakes_.empty()) return keep_alive_at_;
  return std::min(keep_alive_at_, inbound_.at(*pending_handshakes_.begin()).handshake_deadline);
}

void Port::expect_keep_alive(Connection& connection) {
  connection.expect_keep_alive();
  keep_alive_at_ = std::min(keep_alive_at_, platform_.now() + kKeepAliveInterval);
}

void Port::keep_peers_alive() {
  std::vector<uint64_t> tags;
  for (const auto& [tag, outbound] : outbound_) {
    if (outbound.connection->is_kept_alive()) tags.push_back(tag);
  }
  // allow(unordered-iteration): the result is sorted
  for (const auto& [tag, inbound] : inbound_) {
    if (inbound.connection->is_kept_alive()) tags.push_back(tag);
  }
  std::ranges::sort(tags);
  keep_alive_at_ = tags.empty() ? kNever : platform_.now() + kKeepAliveInterval;
  for (const uint64_t tag : tags) {
    // One connection may take another with it.
    Connection& connection =
        (tag & kOutboundTag) != 0 ? *outbound_.at(tag).connection : *inbound_.at(tag).connection;
    if (connection.is_kept_alive()) connection.keep_alive();
  }
}

void Port::remember_peer_origin(const Connection& connection) {
  // If TLS has proven that this is a real peer, remember its IP address. Future TLS handshakes from
  // that address then need not wait behind a flood of clients.
  if (connection.stream().has_tls()) config_.credentials->add_node_origin(connection.origin());
}

void Port::add_status(net::Status& status) const {
  status.set_connections(inbound_.size());
  if (config_.credentials != nullptr) {
    status.set_wall_time(static_cast<uint64_t>(platform_.wall_time() / std::chrono::seconds(1)));
    status.set_certificate_expires_at(config_.credentials->expires_at());
  }
  // allow(unordered-iteration): it only counts
  const auto plain_count = std::count_if(inbound_.begin(), inbound_.end(), [&](const auto& each) {
    return each.second.handshake_accepted && lacks_tls(*each.second.connection);
  });
  status.set_connections_without_tls(static_cast<uint64_t>(plain_count));
  if (config_.credentials != nullptr && config_.allows_plain) {
    if (const std::optional<Time> at = config_.credentials->last_plain_at()) {
      status.set_last_plain_seconds(
          static_cast<uint64_t>((platform_.now() - *at) / std::chrono::seconds(1)));
    }
  }
}

// ---- Sending ----

void Port::send_to_peer(uint64_t group_id, Outbound& outbound, const Envelope& envelope) {
  ++counts_.peer_messages;
  outbound.connection->queue(envelope, {cluster_id_, group_id});
}

void Port::send_to_peer(uint64_t group_id, Outbound& outbound, net::NetMessage message) {
  ++counts_.peer_messages;
  if (users_.size() > 1) message.set_group_id(group_id);
  outbound.connection->queue(message);
}

void Port::send_to_client(uint64_t group_id, const Envelope& envelope) {
  Inbound* inbound = find_inbound(envelope.to.value());
  if (inbound == nullptr || !inbound->connection->is_open()) return;
  if (!inbound->dirty && !dirty_.empty()) {
    // The answers for one client usually come in a row. This answer is for a different client, so
    // the previous client's answers are probably complete.
    const auto previous = inbound_.find(dirty_.back());
    // Answers are normally collected and sent later. But if many are queued for the previous
    // client, send them now, so that it can work on them while the node answers other clients.
    if (previous != inbound_.end() &&
        previous->second.connection->queued_bytes() >= config_.thresholds.send_early_bytes_min) {
      previous->second.connection->send_early();
    }
  }
  inbound->connection->queue(envelope, {cluster_id_, group_id});
  mark_dirty(*inbound);
}

// Returns the connection with this key in inbound_, or null if there is none.
Port::Inbound* Port::find_inbound(uint64_t key) {
  if (last_found_ == nullptr || last_found_->first != key) {
    const auto found = inbound_.find(key);
    if (found == inbound_.end()) return nullptr;
    last_found_ = &*found;
  }
  return &last_found_->second;
}

void Port::answer(Inbound& inbound, uint64_t group_id, net::NetMessage& message) {
  if (inbound.is_shared) message.set_group_id(group_id);
  inbound.connection->queue(message);
  mark_dirty(inbound);
}

size_t Port::flush() {
  if (config_.credentials != nullptr) config_.credentials->begin_turn();
  const size_t count = dirty_.size();
  for (auto& [tag, outbound] : outbound_) {
    if (outbound.connection->queued_bytes() == 0) continue;
    ++counts_.peer_writes;
    outbound.connection->flush();
  }
  std::erase_if(outbound_, [](const auto& each) { return each.second.groups.empty(); });
  for (size_t i = 0; i < dirty_.size(); ++i) {
    const auto found = inbound_.find(dirty_[i]);
    if (found == inbound_.end()) continue;
    Inbound& inbound = found->second;
    inbound.dirty = false;
    if (!inbound.connection->flush()) continue;
    if (inbound.close_after_flush) {
      close_inbound(inbound);
    } else {
      enforce_queue_limits(inbound);
    }
  }
  dirty_.clear();
  erase_closed_inbound();
  return count;
}

void Port::erase_closed_inbound() {
  for (const uint64_t endpoint : closed_inbound_) erase_inbound(endpoint);
  closed_inbound_.clear();
}

// Protects the node's memory from a client that does not read its answers: counts the queued bytes,
// and disconnects the client if there are too many.
void Port::enforce_queue_limits(Inbound& inbound) {
  const size_t left = inbound.connection->queued_bytes();
  unsent_bytes_ += left - inbound.unsent_bytes;
  inbound.unsent_bytes = left;
  const Thresholds& limits = config_.thresholds;
  if (left > limits.client_queue_bytes_max) return cut_off(inbound);
  if (unsent_bytes_ <= limits.all_clients_queue_bytes_max) return;
  // The answers that clients have not read yet seem to use more memory than allowed. But
  // unsent_bytes_ may be out of date, because clients may have read some answers in the meantime.
  // Compute it again before disconnecting anybody.
  unsent_bytes_ = 0;
  std::vector<std::pair<size_t, uint64_t>> slow;
  // allow(unordered-iteration): it adds up, and `slow` is sorted
  for (auto& [endpoint, each] : inbound_) {
    each.unsent_bytes = each.connection->queued_bytes();
    unsent_bytes_ += each.unsent_bytes;
    if (each.unsent_bytes > limits.slow_client_queue_bytes_max) {
      slow.emplace_back(each.unsent_bytes, endpoint);
    }
  }
  // Those who use the most go first, and not the client that happens to be answered now.
  std::sort(slow.begin(), slow.end());
  for (; !slow.empty() && unsent_bytes_ > limits.all_clients_queue_bytes_max; slow.pop_back()) {
    cut_off(inbound_.at(slow.back().second));
  }
}

void Port::cut_off(Inbound& inbound) {
  ++counts_.cut_off;
  on_event_(fmt::format("client cut off: it does not read its answers queued_bytes={}",
                        inbound.unsent_bytes));
  unsent_bytes_ -= std::exchange(inbound.unsent_bytes, 0);
  close_inbound(inbound);
}

void Port::erase_inbound(uint64_t endpoint) {
  const auto found = inbound_.find(endpoint);
  if (found == inbound_.end()) return;
  Inbound& inbound = found->second;
  pending_handshakes_.erase(endpoint);
  slots_.leave(inbound.slot);
  limit_client_reads();
  unsent_bytes_ -= inbound.unsent_bytes;
  last_found_ = nullptr;
  inbound_.erase(found);
}

// Calculates how many bytes may be read from each client in one iteration of the event loop.
void Port::limit_client_reads() {
  client_read_bytes_ =
      std::max(config_.thresholds.client_read_bytes_min,
               config_.thresholds.all_clients_read_bytes / std::max<size_t>(slots_.count(), 1));
}

void Port::mark_dirty(Inbound& inbound) {
  if (inbound.dirty) return;
  inbound.dirty = true;
  dirty_.push_back(inbound.connection->tag());
}

// Closes the connection, but does not destroy `inbound` yet, because a method of
// `inbound.connection` may still be running further up the call stack. erase_closed_inbound()
// destroys it later.
void Port::close_inbound(Inbound& inbound) {
  slots_.leave(inbound.slot);
  inbound.connection->close();
  closed_inbound_.push_back(inbound.connection->tag());
}

// Closes a connection whose other side has broken the protocol, and logs the reason.
void Port::close_for_protocol_error(Inbound& inbound, std::string_view why) {
  on_event_(fmt::format("connection closed address={} error={}", inbound.connection->address(),
                        json_string(why)));
  close_inbound(inbound);
}

// ---- Outbound: the connections that this node opens to its peers ----

Port::Outbound& Port::join(uint64_t group_id, const PortUser::Route& route, std::string& error) {
  // Groups with the same route share one connection.
  for (auto& [tag, outbound] : outbound_) {
    if (outbound.route != route || !outbound.connection->is_open()) continue;
    outbound.groups.insert(group_id);
    return outbound;
  }
  const uint64_t tag = kOutboundTag | next_endpoint_++;
  Outbound& outbound = outbound_[tag];
  ConnectionOwner& self = *this;
  outbound.route = route;
  outbound.groups = {group_id};
  outbound.connection =
      std::make_unique<Connection>(platform_, self, GroupId{cluster_id_, group_id}, tag);
  error = outbound.connection->connect(route.address,
                                       {route.plain ? nullptr : config_.credentials, route.peer});
  return outbound;
}

void Port::leave(uint64_t group_id, Outbound& outbound) {
  outbound.groups.erase(group_id);
  if (outbound.groups.empty()) outbound.connection->close();
}

void Port::on_connected(Connection& connection) {
  Outbound& outbound = outbound_.at(connection.tag());
  for (const uint64_t group_id : outbound.groups) {
    users_.at(group_id)->on_outbound_connected(outbound);
  }
}

// ---- Inbound: the connections that peers and clients have opened to this node ----

void Port::accept(std::unique_ptr<Socket> socket) {
  // If too many connections are waiting for their handshake, close the oldest one.
  if (pending_handshakes_.size() >= kReservedHandshakeCount + slots_.free_count()) {
    on_event_("connection closed to make room for new ones: it has not completed its handshake");
    Inbound& oldest = inbound_.at(*pending_handshakes_.begin());
    if (oldest.connection->is_open()) close_inbound(oldest);
    erase_closed_inbound();
  }
  const uint64_t endpoint = next_endpoint_++;
  Inbound& inbound = inbound_[endpoint];
  ConnectionOwner& self = *this;
  inbound.connection =
      std::make_unique<Connection>(platform_, self, GroupId{cluster_id_, 0}, endpoint);
  inbound.connection->accept_all_groups();
  const Time now = platform_.now();
  inbound.handshake_deadline = now + kAcceptedHandshakeTimeout;
  inbound.connection->set_frame_bytes_max(kSmallFrameBytesMax);
  inbound.connection->adopt(std::move(socket), config_.credentials);
  pending_handshakes_.insert(endpoint);
  if (!has_room_for_handshake(now)) listener_.pause(kAcceptPause);
}

// A "stranger" is a connection that has not completed its handshake. The node allows only a limited
// number of them. Returns true if it can accept one more.
bool Port::has_room_for_handshake(Time now) const {
  if (pending_handshakes_.size() < kReservedHandshakeCount + slots_.free_count()) return true;
  // Too many connections are still in their handshake. We may close the oldest to make room, but
  // only if its handshake began at least kHandshakeGracePeriod ago.
  return now >= inbound_.at(*pending_handshakes_.begin()).handshake_deadline -
                    kAcceptedHandshakeTimeout + kHandshakeGracePeriod;
}

// Assigns one of the limited connection slots to the client. If there is no free slot, this may
// close the connection of another client (see net/tcp/client_slots.h). Returns false if the client
// gets no slot.
bool Port::try_assign_slot(Inbound& inbound) {
  const Origin origin = inbound.connection->origin();
  const ClientSlots::Room room = slots_.find_room(origin);
  if (!room.found) return false;
  if (room.displaced) {
    on_event_(
        "client disconnected to make room for another: its IP address has the most connections");
    close_inbound(inbound_.at(*room.displaced));
  }
  slots_.enter(inbound.connection->tag(), origin, inbound.slot);
  limit_client_reads();
  return true;
}

// Closes the oldest connection from the peer `member` if the peer has too many. Connections pile up
// when they fail without this node noticing it.
void Port::limit_peer_connections(NodeId member, uint64_t group_id) {
  size_t count = 0;
  Inbound* oldest = nullptr;
  // allow(unordered-iteration): it counts, and finds the smallest key
  for (auto& [endpoint, inbound] : inbound_) {
    if (!inbound.handshake_accepted || inbound.peer != member || !inbound.connection->is_open()) {
      continue;
    }
    // The connection limit applies to each Raft group separately, so that an attack on one group
    // cannot make us close the connections of other groups.
    if (!inbound.senders.contains(group_id)) continue;
    ++count;
    if (oldest == nullptr || endpoint < oldest->connection->tag()) oldest = &inbound;
  }
  if (count > kConnectionsPerPeerMax) close_inbound(*oldest);
}

// Checks whether the certificate proves that the sender of `hello` is the node or client that it
// claims to be. Returns an empty string if there is no error, and otherwise an error message.
std::string Port::certificate_error(const Stream& stream, const net::Hello& hello) const {
  if (config_.credentials == nullptr) return {};
  if (!stream.has_tls()) {
    if (config_.allows_plain) return {};
    return "only connections with TLS are accepted; give --tls DIR with a certificate for this "
           "cluster";
  }
  const TlsIdentity& identity = *stream.identity();
  const NodeId node(hello.node_id());
  if (node == kNoNode && identity.permission != Permission::kNone) return {};
  if (node != kNoNode && identity.node == node) return {};
  return fmt::format(
      "the certificate is for {}, not for {}", stream.certificate_uris(),
      node == kNoNode ? "a client of this cluster" : config_.credentials->uri_of(node));
}

// Decides whether to accept the handshake `hello`.
Port::Verdict Port::check_handshake(const net::Hello& hello) {
  const uint64_t self = config_.node.value();
  const uint32_t newest = std::max(hello.wire_version(), hello.newest_wire_version());
  if (hello.wire_version() > config_.wire_version || newest < kWireVersionMin) {
    return {
        net::REFUSAL_VERSION,
        fmt::format("it speaks protocol versions {} to {}, but this node speaks versions {} to {}",
                    hello.wire_version(), newest, kWireVersionMin, config_.wire_version)};
  }
  if (hello.cluster_id() != cluster_id_) {
    return {net::REFUSAL_CLUSTER,
            fmt::format("it asks for cluster '{}', but this node belongs to cluster '{}'",
                        hello.cluster().substr(0, 100), config_.cluster)};
  }
  if (!users_.contains(hello.group_id())) {
    return {net::REFUSAL_GROUP, fmt::format("it asks for group '{}', which this node does not host",
                                            hello.group().substr(0, 100))};
  }
  if (hello.wanted_node_id() != 0 && hello.wanted_node_id() != self) {
    return {net::REFUSAL_WRONG_NODE,
            fmt::format("it asks for node {}, but this is node {}", hello.wanted_node_id(), self)};
  }
  return users_.at(hello.group_id())->check_handshake(hello);
}

void Port::on_hello(Inbound& inbound, const net::Hello& hello) {
  Connection& connection = *inbound.connection;
  const Stream& stream = connection.stream();
  const uint64_t group_id = hello.group_id();
  const NodeId peer(hello.node_id());
  Verdict verdict{net::REFUSAL_CERTIFICATE, certificate_error(stream, hello)};
  if (verdict.error.empty()) verdict = check_handshake(hello);
  // Tell the Raft group whether we accepted this peer. Ignore nodes of other clusters, because
  // their ids could be mistaken for those of our own peers.
  if (peer != kNoNode && hello.cluster_id() == cluster_id_ && users_.contains(group_id)) {
    users_.at(group_id)->on_handshake_checked(peer, verdict);
  }
  if (verdict.refusal != net::REFUSAL_NONE) {
    if (users_.size() > 1) {
      verdict.error = fmt::format("group '{}': {}", hello.group().substr(0, 100), verdict.error);
    }
    return refuse(inbound, group_id, verdict);
  }
  connection.set_version(common_version(config_.wire_version, hello.newest_wire_version()));
  inbound.peer = peer;
  inbound.senders[group_id] = {
      .connection = &connection,
      .peer = peer,
      .directory_id = hello.directory_id(),
      .was_added = hello.was_added(),
      .permission = stream.has_tls() ? stream.identity()->permission : Permission::kAdminister};
  if (peer == kNoNode && !try_assign_slot(inbound)) {
    // The node already has too many clients. But an administrator must still be able to send a
    // command. So keep the connection open until its next message shows whether it is such a
    // command.
    inbound.without_slot = true;
    // If this client has announced that it wants to read or write data, refuse it right now.
    // Waiting for its next message would be pointless: it sends nothing until we answer its
    // handshake.
    if (hello.has_requests()) refuse_without_slot(inbound, group_id);
    return;
  }
  accept_handshake(inbound, group_id);
  if (std::exchange(inbound.handshake_accepted, true)) return;
  pending_handshakes_.erase(connection.tag());
  if (peer == kNoNode) {
    connection.set_frame_bytes_max(users_.at(group_id)->client_frame_bytes_max());
    connection.limit_reads(client_read_bytes_);
    connection.set_of_client();
  } else {
    remember_peer_origin(connection);
    if (hello.keeps_alive()) expect_keep_alive(connection);
    connection.set_frame_bytes_max(kFrameBytesMax);
    limit_peer_connections(peer, group_id);
  }
}

// Replies to a handshake, telling the other side that it is accepted for the Raft group `group_id`.
void Port::accept_handshake(Inbound& inbound, uint64_t group_id) {
  net::NetMessage message;
  *message.mutable_hello_reply() =
      users_.at(group_id)->make_hello_reply(inbound.senders.at(group_id));
  if (inbound.peer != kNoNode) message.mutable_hello_reply()->set_keeps_alive(true);
  answer(inbound, group_id, message);
}

void Port::greet_clients_again(uint64_t group_id) {
  for (const uint64_t endpoint : inbound_from(kNoNode)) {
    Inbound& inbound = inbound_.at(endpoint);
    if (inbound.handshake_accepted && inbound.senders.contains(group_id)) {
      accept_handshake(inbound, group_id);
    }
  }
}

// Refuses a handshake. The answer contains only the general reason, because the sender may be an
// attacker. This node's text log contains the details.
void Port::refuse(Inbound& inbound, uint64_t group_id, const Verdict& verdict) {
  on_event_(fmt::format("refused an incoming connection address={} error={}",
                        inbound.connection->address(), json_string(verdict.error)));
  net::NetMessage message;
  message.mutable_hello_reply()->set_refusal(verdict.refusal);
  message.mutable_hello_reply()->set_directory_id(verdict.directory_id);
  if (verdict.refusal == net::REFUSAL_VERSION) {
    message.mutable_hello_reply()->set_error(
        "this program and the node are from releases that cannot talk to each other. Use the "
        "tallyctl and tallyd of the node's release");
  } else if (verdict.refusal == net::REFUSAL_CERTIFICATE) {
    message.mutable_hello_reply()->set_error(
        "the node requires TLS with a certificate for its cluster. Use the tallyctl and tallyd of "
        "the node's release, with --tls");
  }
  answer(inbound, group_id, message);
  inbound.senders.erase(group_id);
  // Count the refusals on a connection that has had no successful handshake yet. We close such a
  // connection after too many refusals, or after a timeout.
  if (!inbound.handshake_accepted) ++inbound.refused_count;
  // The peer sends one handshake for each of its Raft groups, up to kGroupsMax. So more handshakes
  // may follow the one that we refused.
  const bool may_get_more = !inbound.handshake_accepted && inbound.refused_count < kGroupsMax;
  // Several Raft groups can share one connection. We have refused the handshake of one group, but
  // the others may still need the connection. Close it only if they do not.
  if (inbound.is_shared && (!inbound.senders.empty() || may_get_more)) return;
  inbound.close_after_flush = true;
  inbound.connection->stop_reading();
}

void Port::refuse_without_slot(Inbound& inbound, uint64_t group_id) {
  refuse(inbound, group_id,
         {net::REFUSAL_TOO_MANY,
          fmt::format("there are {} clients, and no more are allowed", slots_.count())});
}

void Port::revoke_handshake(uint64_t group_id, NodeId peer) {
  for (const uint64_t endpoint : inbound_from(peer)) {
    Inbound& inbound = inbound_.at(endpoint);
    if (inbound.senders.erase(group_id) == 0) continue;
    if (inbound.senders.empty()) {
      close_inbound(inbound);
    } else {
      net::NetMessage message;
      message.mutable_goodbye();
      answer(inbound, group_id, message);
    }
  }
}

// Returns the sorted keys of the open connections from `peer`.
std::vector<uint64_t> Port::inbound_from(NodeId peer) const {
  std::vector<uint64_t> keys;
  // allow(unordered-iteration): the result is sorted
  for (const auto& [key, inbound] : inbound_) {
    if (inbound.peer == peer && inbound.connection->is_open()) keys.push_back(key);
  }
  std::sort(keys.begin(), keys.end());
  return keys;
}

// ---- Receiving ----

void Port::on_net_message(Connection& connection, const net::NetMessage& message) {
  if (is_outbound(connection)) {
    Outbound& outbound = outbound_.at(connection.tag());
    const uint64_t group_id = users_.size() > 1 ? message.group_id() : users_.begin()->first;
    if (message.hello_reply().keeps_alive()) expect_keep_alive(connection);
    if (!outbound.groups.contains(group_id)) return;
    return users_.at(group_id)->on_outbound_message(outbound, message);
  }
  Inbound& inbound = inbound_.at(connection.tag());
  slots_.touch(inbound.slot);
  if (inbound.without_slot) {
    // The node already has as many clients as it allows. Answer just this one message and then
    // disconnect. One message is enough for an administrator to ask for the status or to give a
    // command.
    accept_handshake(inbound, inbound.senders.begin()->first);
    inbound.close_after_flush = true;
    connection.stop_reading();
  } else if (!inbound.handshake_accepted) {
    if (!message.has_hello()) {
      return close_for_protocol_error(inbound, "it does not begin with a handshake");
    }
    inbound.is_shared = message.group_id() != 0 && message.hello().node_id() != 0;
    return on_hello(inbound, message.hello());
  } else if (inbound.is_shared && message.has_hello()) {
    if (message.hello().node_id() == inbound.peer.value()) {
      return on_hello(inbound, message.hello());
    }
    return close_for_protocol_error(inbound, "its handshakes name different nodes");
  }
  const auto found =
      inbound.is_shared ? inbound.senders.find(message.group_id()) : inbound.senders.begin();
  if (found == inbound.senders.end()) return;
  // Copy the entry, because on_net_message() may call revoke_handshake(), which erases it from
  // `senders`.
  const auto [group_id, sender] = *found;
  net::NetMessage reply;
  if (!users_.at(group_id)->on_net_message(sender, message, reply)) return close_inbound(inbound);
  if (reply.message_case() != net::NetMessage::MESSAGE_NOT_SET) answer(inbound, group_id, reply);
}

void Port::on_frame(Connection& connection, Envelope& envelope) {
  // Each connection between two nodes carries Raft messages in one direction only: away from the
  // node that opened it. So ignore messages that arrive on an outbound connection.
  if (is_outbound(connection)) return;
  Inbound& inbound = *find_inbound(connection.tag());
  const uint64_t group_id = connection.frame_group_id();
  if (inbound.without_slot) return refuse_without_slot(inbound, group_id);
  slots_.touch(inbound.slot);
  const auto found = inbound.senders.find(group_id);
  const bool is_accepted = found != inbound.senders.end();
  // One connection can carry the messages of several Raft groups.
  const bool may_serve_other_groups = inbound.handshake_accepted && inbound.is_shared;
  // Drop a late message from a peer that this Raft group no longer talks to. Keep the connection
  // open, because other groups may still need it.
  if (!is_accepted && may_serve_other_groups) return;
  const bool request = std::holds_alternative<ClientRequest>(envelope.message);
  const bool fits =
      is_accepted && envelope.to == endpoint_of(config_.node) &&
      (inbound.peer == kNoNode ? request : envelope.from == endpoint_of(inbound.peer));
  if (!fits) {
    return close_for_protocol_error(inbound, "it sent a message that it is not allowed to send");
  }
  users_.at(group_id)->on_frame(found->second, envelope);
}

void Port::on_broken(Connection& connection, const std::string& why) {
  if (is_outbound(connection)) {
    Outbound& outbound = outbound_.at(connection.tag());
    for (const uint64_t group_id : std::exchange(outbound.groups, {})) {
      users_.at(group_id)->on_outbound_broken(outbound, why);
    }
    return;
  }
  const auto found = inbound_.find(connection.tag());
  if (found == inbound_.end()) return;
  const NodeId peer = found->second.peer;
  // "Reset by peer" is normal for a client: TCP reports it when the client exits without having
  // read all its answers.
  const bool is_normal_end =
      why == "closed by the other end" || (peer == kNoNode && why.ends_with("reset by peer"));
  // A new client greets all nodes, and leaves those that it does not need, even in the handshake.
  if (!is_normal_end) {
    const std::string id = peer == kNoNode ? "" : fmt::format(" id={}", peer.value());
    on_event_(fmt::format("connection lost{} error={}", id, json_string(why)));
  }
  erase_inbound(connection.tag());
  if (peer == kNoNode) return;
  for (const auto& [group_id, user] : users_) user->on_inbound_broken(peer);
}

}  // namespace tally
