#include "net/tcp/peer_links.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/draw.h"
#include "core/next_multiple.h"
#include "core/text.h"
#include "net/identity/refusal_text.h"

namespace tally {
namespace {

// A receipt without a message costs a system call, and wakes the peer.
constexpr Duration kReceiptInterval = std::chrono::milliseconds(10);
using enum PortUser::Lane;
using std::chrono::milliseconds;
using std::chrono::seconds;

// How long this node waits for the DNS lookup of a peer's host name before it tries the peer's next
// address. There is no limit if the peer has only one address.
constexpr Duration kLookupTimeout = seconds(15);
constexpr Duration kRetryMin = milliseconds(15);
constexpr Duration kRetryMax = milliseconds(750);

// Returns true if `message` can be large. Large messages have their own connection, so that small
// and urgent ones, such as heartbeats, do not have to wait for them.
bool is_bulk(const Message& message) {
  const auto* append = std::get_if<AppendRequest>(&message);
  return (append != nullptr && !append->entries.empty()) ||
         std::holds_alternative<SnapshotRequest>(message) ||
         std::holds_alternative<ClientRequest>(message) ||
         std::holds_alternative<ClientResponse>(message);
}

bool is_replication(const Message& message) {
  return std::holds_alternative<AppendRequest>(message) ||
         std::holds_alternative<SnapshotRequest>(message);
}

}  // namespace

PeerLinks::PeerLinks(Port& port, const TransportConfig& config, const NodeFile& node_file,
                     Roster& roster, Admission& admission, Receipts& receipts,
                     TransportOwner& owner)
    : port_(port),
      config_(config),
      group_id_(config.identity.group_id),
      node_file_(node_file),
      roster_(roster),
      admission_(admission),
      receipts_(receipts),
      owner_(owner) {}

// Adds a node to peers_. Does nothing if the node is already there, or if it is this node itself.
void PeerLinks::add_peer(NodeId id) {
  if (id == config_.identity.node_id || find_peer(id) != nullptr) return;
  auto place =
      std::find_if(peers_.begin(), peers_.end(), [](const Peer& peer) { return !peer.is_in_use; });
  if (place == peers_.end()) {
    peers_.emplace_back();
    place = std::prev(peers_.end());
  }
  *place = Peer();
  place->id = id;
  place->is_in_use = true;
}

void PeerLinks::follow_members(const std::vector<Member>& before) {
  for (const Member& member : roster_.lists().own().members) {
    add_peer(member.id);
    const bool has_moved = std::any_of(before.begin(), before.end(), [&](const Member& old) {
      return old.id == member.id && old.address != member.address;
    });
    Peer* peer = find_peer(member.id);
    if (has_moved && peer != nullptr) drop_peer(*peer);  // on_time() connects to the new address
  }
  update_peers();
}

void PeerLinks::update_peers() {
  for (Peer& peer : peers_) {
    if (!peer.is_in_use) continue;
    peer.is_member = roster_.is_member(peer.id);
    const std::vector<std::string> addresses = roster_.addresses_of(peer.id);
    const auto has_moved = [&](const Link& link) {
      return link.outbound != nullptr &&
             std::find(addresses.begin(), addresses.end(), link.address) == addresses.end();
    };
    peer.is_in_use = !addresses.empty();
    const bool moved = std::any_of(std::begin(peer.lanes), std::end(peer.lanes), has_moved);
    if (moved || !peer.is_in_use) drop_peer(peer);
  }
}

// Stops using all connections to and from a peer.
void PeerLinks::drop_peer(Peer& peer) {
  for (Link& link : peer.lanes) {
    leave(link);
    link.ready = link.hello_sent = false;
    link.retry_at = Time();
    link.failure_count = 0;
  }
  peer.error.clear();
  peer.refusal = net::REFUSAL_NONE;
  port_.revoke_handshake(group_id_, peer.id);
}

// Returns the peer with this id, or null if this node does not talk to such a peer.
PeerLinks::Peer* PeerLinks::find_peer(NodeId id) {
  const auto found = std::find_if(peers_.begin(), peers_.end(), [&](const Peer& peer) {
    return peer.id == id && peer.is_in_use;
  });
  return found == peers_.end() ? nullptr : &*found;
}

// ---- Sending ----

void PeerLinks::send(const Envelope& envelope) {
  Peer* peer = find_peer(node_of(envelope.to));
  // The receiver has left the group, or is so new that we do not know it yet. Dropping the message
  // is safe, because Raft retries.
  if (peer == nullptr) return;
  const bool takes_bulk_lane = is_bulk(envelope.message) || envelope.follows_entries;
  Link& link = peer->lanes[takes_bulk_lane ? kBulk : kControl];
  // Each peer has one connection for heartbeats and one for data. Require both, so that a leader
  // does not seem healthy while it cannot send data.
  const bool ready = peer->lanes[kControl].ready && peer->lanes[kBulk].ready;
  // While it was joining, this node may have connected to another new node that has the id of a
  // lost member. With the group's log, that node would pass for the member, and never be added.
  const bool is_for_lost_member =
      is_replication(envelope.message) &&
      !roster_.lists().is_listed(peer->id, link.directory_id, link.was_added);
  if (!ready || is_for_lost_member || !has_room(link)) {
    ++peer->dropped_count;
    return;
  }
  send_receipt(*peer, link);
  port_.send_to_peer(group_id_, *link.outbound, envelope);
}

bool PeerLinks::has_room(const Link& link) const {
  const size_t limit = port_.config().thresholds.peer_queue_bytes_max;
  return link.ready && link.outbound->connection->queued_bytes() <= limit;
}

void PeerLinks::send_receipt(Peer& peer, Link& link) {
  const net::Receipt& receipt = receipts_.own();
  if (!link.takes_receipts || link.receipt_batch == receipt.batch() || !has_room(link)) return;
  link.receipt_batch = receipt.batch();
  peer.receipt_due_at = now_ + kReceiptInterval;
  net::NetMessage message;
  *message.mutable_receipt() = receipt;
  port_.send_to_peer(group_id_, *link.outbound, std::move(message));
}

void PeerLinks::send_due_receipts(Time now) {
  now_ = now;
  for (Peer& peer : peers_) {
    if (now >= peer.receipt_due_at) send_receipt(peer, peer.lanes[kControl]);
  }
}

void PeerLinks::broadcast(const net::NetMessage& message) {
  for (Peer& peer : peers_) {
    Link& link = peer.lanes[kControl];
    link.receipt_batch = 0;  // before 0.8.0, a peer drops the receipts of a new member
    send_receipt(peer, link);
    if (link.ready) port_.send_to_peer(group_id_, *link.outbound, message);
  }
}

// ---- Connecting ----

void PeerLinks::on_time(Time now) {
  now_ = now;
  for (Peer& peer : peers_) {
    if (!peer.is_in_use) continue;
    for (const Lane lane : {kControl, kBulk}) {
      Link& link = peer.lanes[lane];
      if (link.outbound == nullptr) {
        if (now >= link.retry_at) connect(peer, lane);
      } else if (now >= connect_deadline(peer, link)) {
        fail_link(peer, link, "no answer in time");
      }
    }
  }
}

Time PeerLinks::deadline() const {
  Time deadline = kNever;
  for (const Peer& peer : peers_) {
    if (!peer.is_in_use) continue;
    for (const Link& link : peer.lanes) {
      deadline = std::min(deadline,
                          link.outbound != nullptr ? connect_deadline(peer, link) : link.retry_at);
    }
  }
  return deadline;
}

void PeerLinks::connect(Peer& peer, Lane lane) {
  Link& link = peer.lanes[lane];
  const bool plain = std::exchange(link.retry_without_tls, false);
  // A peer can have several addresses. After each failure, try the next one.
  const std::vector<std::string> addresses = roster_.addresses_of(peer.id);
  link.address = addresses[link.failure_count % addresses.size()];
  std::string error;
  link.outbound = &port_.join(group_id_, {peer.id, lane, link.address, plain}, error);
  if (!error.empty()) return fail_link(peer, link, error);
  // Another group may have established the connection already.
  if (link.outbound->connection->is_connected()) on_connected(*link.outbound);
}

void PeerLinks::leave(Link& link) {
  if (link.outbound == nullptr) return;
  link.was_refused = link.outbound->connection->was_refused();
  port_.leave(group_id_, *std::exchange(link.outbound, nullptr));
}

// Returns the time at which this node gives up its current attempt to connect to `peer`.
Time PeerLinks::connect_deadline(const Peer& peer, const Link& link) const {
  // The peer has accepted our handshake, so there is no attempt left to time out.
  if (link.ready) return kNever;
  // Never time out if another Raft group already uses this connection successfully. Our handshake
  // may just be queued behind that group's large messages.
  if (link.outbound->handshake_accepted) return kNever;
  if (link.outbound->connection->is_looking_up()) {
    // Give up on a slow DNS lookup, so that we can try the peer's next address. If it has only one
    // address, keep waiting.
    return roster_.addresses_of(peer.id).size() == 1
               ? kNever
               : link.outbound->connection->begun_at() + kLookupTimeout;
  }
  return link.outbound->connection->begun_at() + kHandshakeTimeout;
}

// Makes this node open its own connections to `peer` now, instead of waiting for the next scheduled
// attempt. Called when the peer has connected to this node, which shows that the peer is running.
void PeerLinks::connect_soon(Peer& peer) {
  for (Link& link : peer.lanes) link.retry_at = std::min(link.retry_at, now_);
}

// Stops using a connection to a peer because of a failure, and schedules the next attempt.
void PeerLinks::fail_link(Peer& peer, Link& link, const std::string& why) {
  leave(link);
  now_ = port_.platform().now();
  const bool was_ready = link.ready;
  link.ready = false;
  may_be_known_to_peers_ |= std::exchange(link.hello_sent, false);
  // The time between the attempts doubles with each failure (exponential backoff).
  const uint64_t doublings = std::min<uint64_t>(link.failure_count, 10);
  // Retry the same address if the connection had been working, or if only TLS failed and we will
  // now try plain TCP.
  const bool keep_address = was_ready || link.retry_without_tls;
  // connect() uses failure_count as an index into the peer's addresses, so incrementing it selects
  // the next address.
  if (!keep_address) ++link.failure_count;
  const Duration interval = std::min(kRetryMin * (int64_t{1} << doublings), kRetryMax);
  // Each node shifts its retry times by a random offset, so that a restarted peer is not contacted
  // by all nodes at once.
  const uint64_t bits = draw(port_.config().seed, peer.id.value());
  const Duration offset(
      static_cast<int64_t>(scale(bits, static_cast<uint64_t>(kRetryMax.count()))));
  // Round the retry time up to a multiple of `interval`, so that all Raft groups in this process
  // retry together and share one connection attempt.
  link.retry_at = next_multiple(now_ + offset, interval) - offset;
  // If a connection breaks, try again immediately, to find out whether the peer is still there.
  if (was_ready) link.retry_at = now_;
  peer.tried = true;
  // Log each failure only once, and not again after every unsuccessful attempt to reconnect.
  if (was_ready || peer.error.empty() || (peer.refusal != net::REFUSAL_NONE && why != peer.error)) {
    owner_.on_transport_event(fmt::format("peer not reached id={} address={} error={}",
                                          peer.id.value(), link.address, json_string(why)));
  }
  peer.error = why;
  report_if_gone(peer.id);
}

// Calls on_peer_gone() if the process of the peer seems to have ended. This function does not
// remember what it has reported, so on_peer_gone() must tolerate repeated calls for the same
// failure.
void PeerLinks::report_if_gone(NodeId id) {
  const Peer* peer = find_peer(id);
  if (peer == nullptr) return;
  const auto is_refused = [](const Link& link) {
    return link.outbound == nullptr && link.was_refused;
  };
  if (std::all_of(std::begin(peer->lanes), std::end(peer->lanes), is_refused) &&
      !port_.has_inbound(id)) {
    owner_.on_peer_gone(id);
  }
}

// ---- Handshakes ----

net::Hello PeerLinks::make_hello(NodeId peer) const {
  net::Hello hello = admission_.make_hello(peer);
  hello.set_wire_version(std::min(kWireVersionMin, port_.config().wire_version));
  hello.set_newest_wire_version(port_.config().wire_version);
  hello.set_redis_address(config_.redis_address);
  hello.set_keeps_alive(true);
  return hello;
}

void PeerLinks::on_connected(Outbound& outbound) {
  Peer& peer = *find_peer(outbound.route.peer);
  net::NetMessage message;
  *message.mutable_hello() = make_hello(peer.id);
  port_.send_to_peer(group_id_, outbound, std::move(message));
  peer.lanes[outbound.route.lane].hello_sent = true;
}

void PeerLinks::on_message(Outbound& outbound, const net::NetMessage& message) {
  Peer& peer = *find_peer(outbound.route.peer);
  Link& link = peer.lanes[outbound.route.lane];
  if (message.has_hello_reply() && !link.ready) {
    on_hello_reply(peer, link, message.hello_reply());
  } else if (message.has_goodbye() && link.ready) {
    fail_link(peer, link, "it asks for a new handshake");
  }
}

void PeerLinks::on_broken(Outbound& outbound, const std::string& why) {
  Peer& peer = *find_peer(outbound.route.peer);
  Link& link = peer.lanes[outbound.route.lane];
  const TlsFailure tls_failure = outbound.connection->tls_failure();
  link.retry_without_tls = port_.config().allows_plain && tls_failure != TlsFailure::kNone;
  if (tls_failure != TlsFailure::kNone) {
    link.certificate_failed = tls_failure == TlsFailure::kCertificate;
  }
  // A certificate error ends the connection before the peer can read our Hello message. So treat
  // the Hello as never sent.
  if (tls_failure == TlsFailure::kCertificate) link.hello_sent = false;
  // If the peer has lost its power, an idle connection would break only seconds later, and stop all
  // messages once more. Both are needed, so renewing it now takes no extra time.
  Link& other = peer.lanes[outbound.route.lane == kControl ? kBulk : kControl];
  if (link.ready && other.ready) {
    leave(other);
    other.ready = other.hello_sent = false;
    other.retry_at = Time();
  }
  fail_link(peer, link, why);
}

void PeerLinks::on_hello_reply(Peer& peer, Link& link, const net::HelloReply& reply) {
  const uint64_t known = node_file_.peer_directory_id(peer.id);
  if (reply.refusal() != net::REFUSAL_NONE) {
    net::Refusal refusal = reply.refusal();
    // The id of the peer's data directory works like a password. If the reply contains the right
    // id, we believe that it really comes from that peer.
    const bool is_authentic = known != 0 && reply.directory_id() == known;
    // REFUSAL_LEFT_BEHIND makes this node shut down, because the group has continued without it. Do
    // not believe it if an attacker could have sent it.
    if (refusal == net::REFUSAL_LEFT_BEHIND && !is_authentic) {
      refusal = net::REFUSAL_UNKNOWN_NODE;
    }
    link.hello_sent = false;
    peer.refusal = refusal == net::REFUSAL_TOO_MANY ? net::REFUSAL_NONE : refusal;
    const std::string error =
        fmt::format("node {} at {} refuses the connection: {}", peer.id.value(), link.address,
                    refusal_text(make_hello(peer.id), refusal));
    fail_link(peer, link, error);
    // on_refused() may conclude that this node is misconfigured, and shut it down. An outsider
    // could abuse that. So call it only if the peer is a member of our group.
    if (peer.is_member) owner_.on_refused({peer.id, refusal, error});
    return;
  }
  may_be_known_to_peers_ = true;
  if (reply.node_id() != peer.id.value()) {
    return fail_link(peer, link,
                     fmt::format("the node at this address is node {}", reply.node_id()));
  }
  receipts_.take(reply.known_batch(), reply.known_batch_proof());
  if (!admission_.check_reply(peer.id, reply)) {
    return fail_link(peer, link,
                     fmt::format("it has a data directory that the group does not know: it was "
                                 "wiped, or it is a new node "
                                 "that has not been added yet. Use '{0} replace' or '{0} add'",
                                 members_command_text(config_.group)));
  }
  Connection& connection = *link.outbound->connection;
  const bool could_use_tls =
      port_.lacks_tls(connection) && reply.has_tls() && !link.certificate_failed;
  if (could_use_tls) {
    // This node connected without TLS because its attempt with TLS had failed. But the peer now
    // says that it accepts TLS, so close the connection and try TLS again.
    fail_link(
        peer, link,
        "it accepts TLS now, so this node closes the unencrypted connection and tries TLS again");
    return;
  }
  peer.version = std::max<uint32_t>(kWireVersionMin, reply.wire_version());
  connection.set_version(common_version(port_.config().wire_version, reply.wire_version()));
  link.ready = true;
  link.directory_id = reply.directory_id();
  link.was_added = reply.was_added();
  link.takes_receipts = reply.takes_receipts();
  link.receipt_batch = 0;
  link.outbound->handshake_accepted = true;
  link.failure_count = 0;
  port_.remember_peer_origin(connection);
  peer.refusal = net::REFUSAL_NONE;
  peer.tried = true;
  peer.redis_address = reply.redis_address();
  peer.error.clear();
  if (&link == &peer.lanes[kControl]) {
    const bool without_tls = port_.lacks_tls(connection);
    owner_.on_transport_event(fmt::format("peer reached id={} address={}{}", peer.id.value(),
                                          link.address, without_tls ? " without TLS" : ""));
    owner_.on_peer_reached(peer.id);
  }
  roster_.add_report(peer.id, reply.members_index(), reply.members());
  update_peers();
}

void PeerLinks::on_handshake_checked(NodeId id, const PortUser::Verdict& verdict) {
  if (verdict.refusal == net::REFUSAL_NONE) {
    may_be_known_to_peers_ = true;
    add_peer(id);
    connect_soon(*find_peer(id));
    // Its time down must not lengthen the pause after a further failure, such as of a look-up.
    const size_t address_count = std::max<size_t>(1, roster_.addresses_of(id).size());
    for (Link& link : find_peer(id)->lanes) link.failure_count %= address_count;
  }
  Peer* peer = find_peer(id);
  if (peer == nullptr) return;
  peer->verdict = verdict;
  if (verdict.refusal == net::REFUSAL_TOO_MANY) connect_soon(*peer);
}

// ---- What is known of the peers ----

bool PeerLinks::is_accepted_by(NodeId id) const {
  return std::ranges::any_of(
      peers_, [&](const Peer& peer) { return peer.id == id && peer.lanes[kControl].ready; });
}

uint64_t PeerLinks::directory_of(NodeId id) const {
  for (const Peer& peer : peers_) {
    if (peer.id == id && peer.lanes[kControl].ready) return peer.lanes[kControl].directory_id;
  }
  return 0;
}

size_t PeerLinks::refusing_count() const {
  return static_cast<size_t>(std::count_if(peers_.begin(), peers_.end(), [](const Peer& peer) {
    return peer.refusal != net::REFUSAL_NONE && peer.is_member;
  }));
}

bool PeerLinks::may_be_known_to_peers() const {
  // This flag is set once a peer may have stored the id of our data directory. That is the case if
  // a handshake succeeded, or if its connection broke before we got an answer.
  if (may_be_known_to_peers_) return true;
  // Handshakes that are still waiting for an answer count too, because the peer may already have
  // stored the id of our data directory.
  const auto is_unanswered = [](const Link& link) { return link.hello_sent; };
  return std::any_of(peers_.begin(), peers_.end(), [&](const Peer& peer) {
    return std::any_of(std::begin(peer.lanes), std::end(peer.lanes), is_unanswered);
  });
}

bool PeerLinks::has_tried_all() const {
  return std::all_of(peers_.begin(), peers_.end(),
                     [](const Peer& peer) { return peer.tried || !peer.is_member; });
}

std::string_view PeerLinks::redis_address(NodeId node) const {
  if (node == config_.identity.node_id) return config_.redis_address;
  const auto peer = std::find_if(peers_.begin(), peers_.end(), [&](const Peer& each) {
    return each.id == node && each.is_in_use;
  });
  return peer == peers_.end() ? std::string_view() : peer->redis_address;
}

uint32_t PeerLinks::group_version() const {
  uint32_t version = port_.config().wire_version;
  for (const Peer& peer : peers_) {
    if (peer.is_member) version = std::min(version, peer.version);
  }
  return version;
}

bool PeerLinks::is_outdated() const {
  bool any = false;
  for (const Peer& peer : peers_) {
    if (!peer.is_member) continue;
    if (peer.version <= port_.config().wire_version) return false;
    any = true;
  }
  return any;
}

void PeerLinks::add_neighbours(std::map<NodeId, net::HelloReply::Neighbour>& neighbours) const {
  for (const Peer& peer : peers_) {
    if (!peer.is_in_use) continue;
    net::HelloReply::Neighbour& neighbour = neighbours[peer.id];
    neighbour.set_connected(peer.lanes[kControl].ready);
    const std::string address = roster_.addresses_of(peer.id).front();
    const bool is_new = neighbour.addresses().empty() || neighbour.addresses(0) != address;
    if (is_new) neighbour.add_addresses(address);
  }
}

void PeerLinks::add_status(net::Status& status) const {
  for (const Peer& peer : peers_) {
    if (!peer.is_member) continue;
    // Leave out the remaining peers if the status message is full. A real group never has that many
    // members, but a forged log entry could list them.
    if (status.ByteSizeLong() > kNetPayloadBytesMax / 2) break;
    net::Status::Peer& out = *status.add_peers();
    out.set_id(peer.id.value());
    out.set_address(roster_.addresses_of(peer.id).front());
    out.set_connected(peer.lanes[kControl].ready && peer.lanes[kBulk].ready);
    out.set_error(peer.error);
    out.set_refusal(peer.refusal);
    // Anyone can try to connect under this peer's id, and be refused. If the real peer is
    // connected, reporting that refusal would be misleading. So report it only while the peer is
    // not connected.
    if (!out.connected()) {
      out.set_refused_because(peer.verdict.error);
      out.set_refused_as(peer.verdict.refusal);
    }
    out.set_dropped_messages(peer.dropped_count);
    for (const Link& link : peer.lanes) {
      if (link.outbound == nullptr) continue;
      const Connection& connection = *link.outbound->connection;
      out.set_queued_bytes(out.queued_bytes() + connection.queued_bytes());
      if (link.ready && port_.lacks_tls(connection)) out.set_without_tls(true);
    }
  }
}

}  // namespace tally
