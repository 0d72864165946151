#include "net/tcp/transport.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "core/check.h"
#include "core/draw.h"
#include "core/next_multiple.h"
#include "core/raft/replaced.h"
#include "net/tcp/identity_choice.h"

namespace tally {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

// How long this node waits for the DNS lookup of a peer's host name before it tries the peer's next
// address. There is no limit if the peer has only one address.
constexpr Duration kLookupTimeout = seconds(15);
constexpr Duration kRetryMin = milliseconds(15);
constexpr Duration kRetryMax = milliseconds(750);

// Further messages that would have to wait for the file NODE are dropped. Raft repeats them.
constexpr size_t kDeferredMax = 32;

// Returns true if `message` can be large. Large messages have their own connection, so that small
// and urgent ones, such as heartbeats, do not have to wait for them.
bool is_bulk(const Message& message) {
  const auto* append = std::get_if<AppendRequest>(&message);
  return (append != nullptr && !append->entries.empty()) ||
         std::holds_alternative<SnapshotRequest>(message) ||
         std::holds_alternative<ClientRequest>(message) ||
         std::holds_alternative<ClientResponse>(message);
}

// Returns true if the id and the address of `member` are valid.
bool is_valid(const Member& member) {
  return members_error(std::vector<Member>{{.id = member.id, .address = member.address}}).empty() &&
         members_error(std::vector<PeerAddress>{{member.id, member.address}}).empty();
}

}  // namespace

Transport::Transport(Port& port, const TransportConfig& config, NodeFile& node_file,
                     TransportOwner& owner)
    : port_(port),
      config_(config),
      group_{config.identity.cluster_id, config.identity.group_id},
      node_file_(node_file),
      owner_(owner),
      admission_(config_, node_file, member_lists_),
      clients_(port, config_, owner),
      announced_identity_(node_file.group_identity()) {
  port_.add_group(group_.group_id, *this);
  set_members({});
  admission_.expect_voters();
}

// Adds a node to peers_. Does nothing if the node is already there, or if it is this node itself.
void Transport::add_peer(NodeId id) {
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

void Transport::set_members(MemberList list) {
  admission_.forget_voters();
  if (list.members.empty()) {
    for (const PeerAddress& node : config_.members) list.members.push_back({.id = node.id});
  }
  fill_in_addresses(list.members, config_.members);
  for (const Member& member : list.members) {
    if (!member.address.empty()) continue;
    owner_.on_transport_event(
        fmt::format("no connection to node {} error=\"its address is missing from --peers\"",
                    member.id.value()));
  }
  const std::vector<Member> before = member_lists_.own().members;
  member_lists_.add_report(kNoNode, members_outside_log(list));
  member_lists_.set_own(std::move(list));
  for (const Member& member : member_lists_.own().members) {
    add_peer(member.id);
    const bool has_moved = std::any_of(before.begin(), before.end(), [&](const Member& old) {
      return old.id == member.id && old.address != member.address;
    });
    Peer* peer = find_peer(member.id);
    if (has_moved && peer != nullptr) drop_peer(*peer);  // on_time() connects to the new address
  }
  update_peers();
}

// Returns the nodes that this node must accept as peers, in addition to the members that its log
// lists (`in_log`).
MemberList Transport::members_outside_log(const MemberList& in_log) const {
  // If this node has lost its log, it still needs to know whose connections to accept. So start
  // with the copy of the member list that it keeps outside the log.
  MemberList list = node_file_.members();
  const Identity& self = config_.identity;
  // A node that is still joining the group may not know the current members. So it also accepts
  // connections from the nodes given in --peers.
  if (node_file_.is_waiting_to_join() &&
      is_waiting_to_join(in_log.members, self.node_id, self.directory_id)) {
    list.index = std::max(list.index, in_log.index + 1);  // older lists would be ignored
    for (const PeerAddress& node : config_.members) list.members.push_back({.id = node.id});
  }
  fill_in_addresses(list.members, config_.members);
  return list;
}

// Disconnects each peer that is no longer a member, or whose address has changed. A peer counts as
// a member if this node or another node lists it. Called whenever one of these member lists
// changes.
void Transport::update_peers() {
  const std::vector<Member>& members = member_lists_.own().members;
  for (Peer& peer : peers_) {
    if (!peer.is_in_use) continue;
    peer.is_member = std::any_of(members.begin(), members.end(),
                                 [&](const Member& member) { return member.id == peer.id; });
    const std::vector<std::string> addresses = addresses_of(peer);
    const auto has_moved = [&](const Link& link) {
      return link.outbound != nullptr &&
             std::find(addresses.begin(), addresses.end(), link.address) == addresses.end();
    };
    peer.is_in_use = !addresses.empty();
    const bool moved = std::any_of(std::begin(peer.lanes), std::end(peer.lanes), has_moved);
    if (moved || !peer.is_in_use) drop_peer(peer);
  }
}

// Called when node `from` tells us who it thinks the group's members are. Remembers that list, and
// disconnects peers that have left or moved.
template <class NetMessage>
void Transport::on_members_reported(NodeId from, const NetMessage& message) {
  MemberList list{.index = LogIndex(message.members_index()), .members = {}};
  if (list.index > member_lists_.own().index) {
    for (const net::Member& each : message.members()) {
      Member member = from_message(each);
      if (is_valid(member)) list.members.push_back(std::move(member));
    }
  }
  member_lists_.add_report(from, std::move(list));
  update_peers();
}

// Writes the members of the group into a HelloReply or LogProgress message. The list is left out if
// the group still has its original members.
template <class NetMessage>
void Transport::fill_in_members(NetMessage& message) const {
  const MemberList& own = member_lists_.own();
  message.set_members_index(own.index.value());
  if (own.index == LogIndex(0)) return;
  for (const Member& member : own.members) {
    // Limit the number of members in the message. No real group reaches this limit, but a forged
    // member list could.
    if (message.members_size() == static_cast<int>(MemberLists::kReportedMembersMax)) break;
    *message.add_members() = to_message(member);
  }
}

// Stops using all connections to and from a peer.
void Transport::drop_peer(Peer& peer) {
  for (Link& link : peer.lanes) {
    leave(link);
    link.ready = link.hello_sent = false;
    link.retry_at = Time();
    link.failure_count = 0;
  }
  peer.error.clear();
  peer.refuses = false;
  port_.revoke_handshake(group_.group_id, peer.id);
}

// Returns the peer with this id, or null if this node does not talk to such a peer.
Transport::Peer* Transport::find_peer(NodeId id) {
  const auto found = std::find_if(peers_.begin(), peers_.end(), [&](const Peer& peer) {
    return peer.id == id && peer.is_in_use;
  });
  return found == peers_.end() ? nullptr : &*found;
}

// ---- Sending ----

void Transport::send(Envelope&& envelope) {
  if (is_client(envelope.to)) return clients_.send(std::move(envelope));
  Peer* peer = find_peer(node_of(envelope.to));
  // The receiver has left the group, or is so new that we do not know it yet. Dropping the message
  // is safe, because Raft retries.
  if (peer == nullptr) return;
  Link& link = peer->lanes[is_bulk(envelope.message) ? kBulk : kControl];
  // Each peer has one connection for heartbeats and one for data. Require both, so that a leader
  // does not seem healthy while it cannot send data.
  const bool ready = peer->lanes[kControl].ready && peer->lanes[kBulk].ready;
  if (!ready ||
      link.outbound->connection->queued_bytes() > port_.config().thresholds.peer_queue_bytes_max) {
    ++peer->dropped_count;
    return;
  }
  port_.send_to_peer(group_.group_id, *link.outbound, envelope);
}

void Transport::broadcast_log_progress(uint64_t batch, net::LogProgress progress) {
  progress.set_batch(batch);
  progress.set_batch_proof(node_file_.sign_batch_count(batch));
  fill_in_members(progress);
  net::NetMessage message;
  *message.mutable_log_progress() = std::move(progress);
  for (const Peer& peer : peers_) {
    const Link& link = peer.lanes[kControl];
    if (link.ready) port_.send_to_peer(group_.group_id, *link.outbound, message);
  }
}

void Transport::announce_identity(bool all_know_identities) {
  const uint64_t identity = node_file_.group_identity();
  if (identity == announced_identity_ && all_know_identities == all_know_identities_) return;
  if (identity != announced_identity_) {
    owner_.on_transport_event(fmt::format("identity settled value={}", identity_text(identity)));
  }
  announced_identity_ = identity;
  all_know_identities_ = all_know_identities;
  if (identity != 0) port_.greet_clients_again(group_.group_id);
}

// ---- Links: the connections that this node opens to its peers ----

void Transport::on_time(Time now) {
  now_ = now;
  deliver_deferred();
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

void Transport::connect(Peer& peer, Lane lane) {
  Link& link = peer.lanes[lane];
  const bool plain = std::exchange(link.retry_without_tls, false);
  // A peer can have several addresses. After each failure, try the next one.
  const std::vector<std::string> addresses = addresses_of(peer);
  link.address = addresses[link.failure_count % addresses.size()];
  std::string error;
  link.outbound = &port_.join(group_.group_id, {peer.id, lane, link.address, plain}, error);
  if (!error.empty()) return fail_link(peer, link, error);
  // Another group may have established the connection already.
  if (link.outbound->connection->is_connected()) on_outbound_connected(*link.outbound);
}

void Transport::leave(Link& link) {
  if (link.outbound == nullptr) return;
  link.was_refused = link.outbound->connection->was_refused();
  port_.leave(group_.group_id, *std::exchange(link.outbound, nullptr));
}

bool Transport::is_deliverable(const Envelope& envelope) const {
  return node_file_.has_stored_peer(node_of(envelope.from));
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

// Returns the addresses at which the peer may be, in this order:
// - The address in this node's own list of members.
// - The addresses that other nodes have reported. The peer may have moved while this node was down.
// - The address in this node's option --peers. If an administrator has given the group a wrong
//   address, the nodes still find each other, and the administrator can correct it.
// The result is empty if the peer is in no list any more.
//
// A reported address may belong to an attacker. Only a certificate proves that the node at this
// address is really the peer. So without TLS, this node uses reported addresses only for peers that
// are not in its own list.
std::vector<std::string> Transport::addresses_of(const Peer& peer) const {
  const bool can_authenticate =
      port_.config().credentials != nullptr && !port_.config().allows_plain;
  std::vector<std::string> addresses;
  const auto add = [&](const std::string& address) {
    const bool is_new = std::find(addresses.begin(), addresses.end(), address) == addresses.end();
    if (is_new) addresses.push_back(address);
  };
  for (const Member* member : member_lists_.find(peer.id)) {
    add(member->address);
    if (peer.is_member && !can_authenticate) break;
  }
  for (const PeerAddress& node : config_.members) {
    if (node.id == peer.id && !addresses.empty()) add(node.address);
  }
  return addresses;
}

// Returns the time at which this node gives up its current attempt to connect to `peer`.
Time Transport::connect_deadline(const Peer& peer, const Link& link) const {
  // The peer has accepted our handshake, so there is no attempt left to time out.
  if (link.ready) return kNever;
  // Never time out if another Raft group already uses this connection successfully. Our handshake
  // may just be queued behind that group's large messages.
  if (link.outbound->handshake_accepted) return kNever;
  if (link.outbound->connection->is_looking_up()) {
    // Give up on a slow DNS lookup, so that we can try the peer's next address. If it has only one
    // address, keep waiting.
    return addresses_of(peer).size() == 1 ? kNever
                                          : link.outbound->connection->begun_at() + kLookupTimeout;
  }
  return link.outbound->connection->begun_at() + kHandshakeTimeout;
}

// Makes this node open its own connections to `peer` now, instead of waiting for the next scheduled
// attempt. Called when the peer has connected to this node, which shows that the peer is running.
void Transport::connect_soon(Peer& peer) {
  for (Link& link : peer.lanes) link.retry_at = std::min(link.retry_at, now_);
}

// Stops using a connection to a peer because of a failure, and schedules the next attempt.
void Transport::fail_link(Peer& peer, Link& link, const std::string& why) {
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
  if (was_ready || peer.error.empty() || (peer.refuses && why != peer.error)) {
    owner_.on_transport_event(fmt::format("peer not reached id={} address={} error=\"{}\"",
                                          peer.id.value(), link.address, why));
  }
  peer.error = why;
  report_if_gone(peer.id);
}

// Calls on_peer_gone() if the process of the peer seems to have ended. This function does not
// remember what it has reported, so on_peer_gone() must tolerate repeated calls for the same
// failure.
void Transport::report_if_gone(NodeId id) {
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

net::Hello Transport::make_hello(const Peer& peer) const {
  net::Hello hello;
  hello.set_wire_version(std::min(kWireVersionMin, port_.config().wire_version));
  hello.set_newest_wire_version(port_.config().wire_version);
  hello.set_cluster_id(group_.cluster_id);
  hello.set_group_id(group_.group_id);
  hello.set_cluster(port_.config().cluster);
  hello.set_group(config_.group);
  hello.set_kind(config_.kind);
  hello.set_node_id(config_.identity.node_id.value());
  // Prove who we are by sending our data directory's random id, which outsiders cannot guess.
  // Warning: without TLS, we might be sending it to an attacker, who could then impersonate us.
  hello.set_directory_id(config_.identity.directory_id);
  hello.set_wanted_node_id(peer.id.value());
  for (const uint64_t voter : admission_.voters()) hello.add_voters(voter);
  hello.set_redis_address(config_.redis_address);
  hello.set_was_added(node_file_.was_added());
  hello.set_identity(node_file_.group_identity());
  hello.set_restored_from(node_file_.restored_from());
  return hello;
}

void Transport::on_outbound_connected(Outbound& outbound) {
  Peer& peer = *find_peer(outbound.route.peer);
  net::NetMessage message;
  *message.mutable_hello() = make_hello(peer);
  port_.send_to_peer(group_.group_id, outbound, std::move(message));
  peer.lanes[outbound.route.lane].hello_sent = true;
}

void Transport::on_outbound_message(Outbound& outbound, const net::NetMessage& message) {
  Peer& peer = *find_peer(outbound.route.peer);
  Link& link = peer.lanes[outbound.route.lane];
  if (message.has_hello_reply() && !link.ready) {
    on_hello_reply(peer, link, message.hello_reply());
  } else if (message.has_goodbye() && link.ready) {
    fail_link(peer, link, "it asks for a new handshake");
  }
}

void Transport::on_outbound_broken(Outbound& outbound, const std::string& why) {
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
  fail_link(peer, link, why);
}

void Transport::on_hello_reply(Peer& peer, Link& link, const net::HelloReply& reply) {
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
    peer.refuses = refusal != net::REFUSAL_TOO_MANY;
    const std::string error =
        fmt::format("node {} at {} refuses the connection: {}", peer.id.value(), link.address,
                    refusal_text(make_hello(peer), refusal));
    fail_link(peer, link, error);
    // on_refused() may conclude that this node is misconfigured, and shut it down. An outsider
    // could abuse that. So call it only if the peer is a member of our group.
    if (peer.is_member) owner_.on_refused(refusal, error);
    return;
  }
  may_be_known_to_peers_ = true;
  std::string error;
  if (reply.node_id() != peer.id.value()) {
    error = fmt::format("the node at this address is node {}", reply.node_id());
  } else if (!admission_.accepts(peer.id, reply.directory_id(), reply.was_added())) {
    error = fmt::format(
        "it has a data directory that the group does not know: it was wiped, or it is a new node "
        "that has not been added yet. Use '{0} replace' or '{0} add'",
        members_command_text(config_.group));
  } else {
    node_file_.remember_peer(peer.id, reply.directory_id(), reply.was_added());
  }
  if (!error.empty()) {
    fail_link(peer, link, error);
    return;
  }
  // The peer tells us how many log writes we once reported to it. We signed that report, so check
  // the signature in case the peer is lying.
  if (node_file_.is_valid_proof(reply.known_batch(), reply.known_batch_proof())) {
    // Keep the highest count of our log writes that any peer remembers. If our own count is lower,
    // we have lost data.
    known_batch_ = std::max(known_batch_, reply.known_batch());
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
  link.outbound->handshake_accepted = true;
  link.failure_count = 0;
  port_.remember_peer_origin(connection);
  peer.refuses = false;
  peer.tried = true;
  peer.redis_address = reply.redis_address();
  peer.error.clear();
  if (&link == &peer.lanes[kControl]) {
    const bool without_tls = port_.lacks_tls(connection);
    owner_.on_transport_event(fmt::format("peer reached id={} address={}{}", peer.id.value(),
                                          link.address, without_tls ? " without TLS" : ""));
    owner_.on_peer_reached();
  }
  on_members_reported(peer.id, reply);
}

size_t Transport::refusing_count() const {
  return static_cast<size_t>(std::count_if(peers_.begin(), peers_.end(), [](const Peer& peer) {
    return peer.refuses && peer.is_member;
  }));
}

bool Transport::may_be_known_to_peers() const {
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

bool Transport::has_tried_all() const {
  return std::all_of(peers_.begin(), peers_.end(),
                     [](const Peer& peer) { return peer.tried || !peer.is_member; });
}

// ---- Inbound: the connections that peers and clients have opened to this node ----

net::HelloReply Transport::make_hello_reply(const Sender& sender) const {
  net::HelloReply reply;
  reply.set_node_id(config_.identity.node_id.value());
  reply.set_redis_address(config_.redis_address);
  reply.set_wire_version(port_.config().wire_version);
  if (sender.peer != kNoNode) {
    const NodeFile::PeerBatchCount batch = node_file_.peer_batch_count(sender.directory_id);
    reply.set_directory_id(config_.identity.directory_id);
    reply.set_known_batch(batch.number);
    reply.set_known_batch_proof(batch.proof);
    reply.set_has_tls(port_.config().credentials != nullptr);
    reply.set_was_added(node_file_.was_added());
    fill_in_members(reply);
  } else {
    reply.set_identity(node_file_.group_identity());
    reply.set_all_know_identities(all_know_identities_);
    fill_in_neighbours(reply);
  }
  return reply;
}

// Lists the nodes that a client of this group may have in its own list: the members, the nodes in
// --peers, former members, and applicants.
void Transport::fill_in_neighbours(net::HelloReply& reply) const {
  std::map<NodeId, net::HelloReply::Neighbour> neighbours;
  for (const PeerAddress& node : config_.members) neighbours[node.id].add_addresses(node.address);
  for (const Peer& peer : peers_) {
    if (!peer.is_in_use) continue;
    net::HelloReply::Neighbour& neighbour = neighbours[peer.id];
    neighbour.set_connected(peer.lanes[kControl].ready);
    const std::string address = addresses_of(peer).front();
    const bool is_new = neighbour.addresses().empty() || neighbour.addresses(0) != address;
    if (is_new) neighbour.add_addresses(address);
  }
  for (const NodeId id : node_file_.known_peers()) neighbours.try_emplace(id);
  for (const NodeId id : admission_.applicants()) neighbours.try_emplace(id);
  neighbours.erase(config_.identity.node_id);
  for (auto& [id, neighbour] : neighbours) {
    if (reply.neighbours_size() == static_cast<int>(2 * kMembersMax)) break;
    neighbour.set_id(id.value());
    *reply.add_neighbours() = std::move(neighbour);
  }
}

Transport::Verdict Transport::check_handshake(const net::Hello& hello) {
  return admission_.check(hello);
}

void Transport::on_handshake_checked(NodeId id, const Verdict& verdict) {
  if (verdict.refusal == net::REFUSAL_NONE) {
    may_be_known_to_peers_ = true;
    has_peer_change_ = true;
    add_peer(id);
    connect_soon(*find_peer(id));
  }
  Peer* peer = find_peer(id);
  if (peer == nullptr) return;
  peer->refused_because = verdict.error;
  if (verdict.refusal == net::REFUSAL_TOO_MANY) connect_soon(*peer);
}

bool Transport::on_net_message(const Sender& sender, const net::NetMessage& message,
                               net::NetMessage& reply) {
  if (message.has_log_progress() && sender.peer != kNoNode) {
    const net::LogProgress& progress = message.log_progress();
    node_file_.record_peer_batch_count(sender.directory_id,
                                       {progress.batch(), progress.batch_proof()});
    on_members_reported(sender.peer, progress);
    owner_.on_progress(sender.peer, progress);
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
      !member_lists_.is_listed(sender.peer, sender.directory_id, sender.was_added);
  if (must_ignore) return;
  if (sender.peer != kNoNode && !is_deliverable(envelope)) {
    if (deferred_.size() < kDeferredMax) deferred_.push_back(std::move(envelope));
    return;
  }
  if (sender.peer == kNoNode) return clients_.on_request(sender, envelope);
  owner_.on_envelope(std::move(envelope));
}

std::string Transport::redis_address(NodeId node) const {
  if (node == config_.identity.node_id) return config_.redis_address;
  const auto peer = std::find_if(peers_.begin(), peers_.end(), [&](const Peer& each) {
    return each.id == node && each.is_in_use;
  });
  return peer == peers_.end() ? std::string() : peer->redis_address;
}

uint32_t Transport::group_version() const {
  uint32_t version = port_.config().wire_version;
  for (const Peer& peer : peers_) {
    if (peer.is_member) version = std::min(version, peer.version);
  }
  return version;
}

bool Transport::is_outdated() const {
  bool any = false;
  for (const Peer& peer : peers_) {
    if (!peer.is_member) continue;
    if (peer.version <= port_.config().wire_version) return false;
    any = true;
  }
  return any;
}

void Transport::add_status(net::Status& status) const {
  status.set_wire_version(port_.config().wire_version);
  status.set_group_wire_version(group_version());
  status.set_identity(node_file_.group_identity());
  port_.add_status(status);
  for (const Peer& peer : peers_) {
    if (!peer.is_member) continue;
    // Leave out the remaining peers if the status message is full. A real group never has that many
    // members, but a forged log entry could list them.
    if (status.ByteSizeLong() > kNetPayloadBytesMax / 2) break;
    net::Status::Peer& out = *status.add_peers();
    out.set_id(peer.id.value());
    out.set_address(addresses_of(peer).front());
    out.set_connected(peer.lanes[kControl].ready && peer.lanes[kBulk].ready);
    out.set_error(peer.error);
    // Anyone can try to connect under this peer's id, and be refused. If the real peer is
    // connected, reporting that refusal would be misleading. So report it only while the peer is
    // not connected.
    if (!out.connected()) out.set_refused_because(peer.refused_because);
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
