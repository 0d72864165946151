#include "net/tcp/transport.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "core/check.h"
#include "core/draw.h"
#include "core/next_multiple.h"
#include "core/raft/replaced.h"
#include "core/text.h"

namespace tally {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

// How long this node waits for the DNS lookup of a peer's host name before it tries the peer's next
// address. There is no limit if the peer has only one address.
constexpr Duration kLookupTimeout = seconds(15);
constexpr Duration kRetryMin = milliseconds(15);
constexpr Duration kRetryMax = milliseconds(750);

constexpr size_t kNameBytesMax = 255;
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

void fill_in_addresses(std::vector<Member>& members, const std::vector<PeerAddress>& nodes) {
  for (Member& member : members) {
    for (const PeerAddress& node : nodes) {
      if (node.id == member.id && member.address.empty()) member.address = node.address;
    }
  }
}

std::string members_error(const std::vector<PeerAddress>& members) {
  for (auto node = members.begin(); node != members.end(); ++node) {
    if (node->id == kNoNode || node->id.value() >= kFirstClient.value()) {
      return fmt::format("node {}: a node id must be from 1 to {}", node->id.value(),
                         kFirstClient.value() - 1);
    }
    std::string host;
    std::string port;
    const std::string error = parse_address(node->address, host, port);
    if (!error.empty()) return fmt::format("node {}: {}", node->id.value(), error);
    if (std::stoul(port) == 0) {
      return fmt::format("node {}: '{}' has port 0. Give the port that the node listens on",
                         node->id.value(), node->address);
    }
    const auto same_id = [&](const PeerAddress& other) { return other.id == node->id; };
    if (std::any_of(members.begin(), node, same_id)) {
      return fmt::format("node {} is listed twice", node->id.value());
    }
    const auto other = std::find_if(members.begin(), node, [&](const PeerAddress& each) {
      return is_same_address(each.address, node->address);
    });
    if (other != node) {
      return fmt::format("nodes {} and {} have the same address {}. Each needs its own",
                         other->id.value(), node->id.value(), node->address);
    }
  }
  return {};
}

std::string cluster_or_group_name_error(std::string_view what, std::string_view label) {
  if (label.empty() || label.size() > kNameBytesMax) {
    return fmt::format("{}: the name has {} bytes. Give a name of 1 to {} bytes", what,
                       label.size(), kNameBytesMax);
  }
  while (!label.empty()) {
    const size_t size = utf8_sequence_bytes(label);
    if (size == 0) return fmt::format("{}: the name is not valid UTF-8", what);
    label.remove_prefix(size);
  }
  return {};
}

std::string members_command_text(std::string_view group) {
  if (group == TransportConfig().group) return "tallyctl members";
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
          "replaced. Restore the old directory (at least its file NODE) from any copy, and the "
          "other nodes will repair the rest. If there is no copy, empty the directory {1}, start "
          "the node with --join, and run '{2} replace {0} {0}=HOST:PORT'",
          hello.node_id(), group_subdirectory_hint(hello.group()),
          members_command_text(hello.group()));
    case net::REFUSAL_LEFT_BEHIND:
      return fmt::format(
          "most nodes of the group were lost, and the group has continued without node {0} "
          "('tallyctl unsafe-recover'). So the data of node {0} is no longer valid. To add the "
          "node again, empty its data directory {1}, start it with --join, and run '{2} add "
          "{0}=HOST:PORT'",
          hello.node_id(), group_subdirectory_hint(hello.group()),
          members_command_text(hello.group()));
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

Transport::Transport(Port& port, const TransportConfig& config, NodeFile& node_file,
                     TransportOwner& owner)
    : port_(port),
      config_(config),
      group_{config.identity.cluster_id, config.identity.group_id},
      node_file_(node_file),
      owner_(owner) {
  port_.add_group(group_.group_id, *this);
  set_members({});
  for (const PeerAddress& member : config_.members) voters_.push_back(member.id.value());
  std::sort(voters_.begin(), voters_.end());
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
  // The handshake normally refuses a peer whose list of voters differs from `voters_`. Switch this
  // check off for good, because the nodes learn of membership changes at different times.
  voters_.clear();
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

// A peer whose disk was wiped has forgotten its votes, and could vote twice. We recognise such a
// peer by its changed `directory_id`. Returns false if `peer` must be refused for this reason.
bool Transport::accepts(NodeId peer, uint64_t directory_id, bool was_added) const {
  // Also accept a peer that other nodes list as a member, because it may have been added while we
  // were down (see core/raft/member_lists.h).
  return node_file_.accepts(peer, directory_id, was_added) ||
         member_lists_.contains(peer, directory_id);
}

// ---- Sending ----

void Transport::send(Envelope&& envelope) {
  if (is_client(envelope.to)) {
    if (!pending_sessions_.empty()) finish_opening_session(envelope);
    return port_.send_to_client(group_.group_id, envelope);
  }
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

void Transport::broadcast_log_progress(uint64_t batch) {
  net::NetMessage message;
  net::LogProgress& progress = *message.mutable_log_progress();
  progress.set_batch(batch);
  progress.set_batch_proof(node_file_.sign_batch_count(batch));
  fill_in_members(progress);
  for (const Peer& peer : peers_) {
    const Link& link = peer.lanes[kControl];
    if (link.ready) port_.send_to_peer(group_.group_id, *link.outbound, message);
  }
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
  for (const uint64_t voter : voters_) hello.add_voters(voter);
  hello.set_redis_address(config_.redis_address);
  hello.set_was_added(node_file_.was_added());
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
  } else if (!accepts(peer.id, reply.directory_id(), reply.was_added())) {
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

// Returns an empty string if the client has the permission to use `command`, and otherwise an error
// message.
std::string Transport::permission_error(const Sender& sender, NativeCommand command) {
  const Permission needed = row_of(command).needs;
  if (sender.permission >= needed) return {};
  std::string error = fmt::format("this needs a certificate with the permission '{}', not '{}'",
                                  to_string(needed), to_string(sender.permission));
  owner_.on_transport_event(
      fmt::format("request refused address={} error=\"{}\"", sender.connection->address(), error));
  return error;
}

// Each IP address has a quota of sessions and idempotency keys. Returns the sender's address, or 0
// ("no quota") for an administrator with a certificate.
Origin Transport::origin_for_quota(const Sender& sender) {
  const Connection& connection = *sender.connection;
  const bool exempt = connection.stream().has_tls() && sender.permission == Permission::kAdminister;
  return exempt ? Origin(0) : connection.origin();
}

// Called when a client wants to open a session. Returns an empty string if the client may do so,
// and otherwise an error message. The number of sessions for each IP address is limited.
std::string Transport::begin_opening_session(const Sender& sender, Envelope& envelope) {
  const Connection& connection = *sender.connection;
  const Origin origin = origin_for_quota(sender);
  if (config_.sessions == nullptr || origin == Origin(0)) return {};
  std::string error = config_.sessions->try_reserve(origin, port_.platform().now());
  if (error.empty()) {
    // Give the request a unique id, so that we can recognise its answer later. The client's own
    // request id may clash with another client's.
    const Endpoint endpoint = port_.new_endpoint();
    pending_sessions_[endpoint.value()] = {envelope.from, origin};
    envelope.from = endpoint;
  } else {
    owner_.on_transport_event(
        fmt::format("session refused address={} error=\"{}\"", connection.address(), error));
  }
  return error;
}

// If `answer` responds to an "open session" request, updates the session count of the client's IP
// address, and addresses `answer` to that client.
void Transport::finish_opening_session(Envelope& answer) {
  // `pending_sessions_` holds the unanswered requests to open a session.
  const auto pending = pending_sessions_.find(answer.to.value());
  const auto* response = std::get_if<ClientResponse>(&answer.message);
  if (pending == pending_sessions_.end() || response == nullptr) return;
  // Each IP address may have only a limited number of sessions. If this request has opened one,
  // count it.
  const bool opened = response->outcome == Outcome::kOk;
  config_.sessions->finish_reservation(pending->second.origin,
                                       opened ? response->index : LogIndex(0));
  // begin_opening_session() gave the request a temporary sender address, so that we could recognize
  // the answer. Send the answer to the real client instead.
  answer.to = pending->second.client;
  pending_sessions_.erase(pending);
}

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
  }
  return reply;
}

Transport::Verdict Transport::check_handshake(const net::Hello& hello) {
  const NodeId id(hello.node_id());
  if (!hello.kind().empty() && hello.kind() != config_.kind) {
    return {net::REFUSAL_OTHER_KIND,
            fmt::format("it asks for {}, but the group stores {} on this node",
                        hello.kind().substr(0, 100), config_.kind)};
  }
  if (id == kNoNode) return {};  // the remaining checks are for peers
  if (node_file_.was_left_behind(hello.directory_id())) {
    return {net::REFUSAL_LEFT_BEHIND,
            fmt::format("node {0} still has its old data, but this group was formed without it "
                        "('tallyctl unsafe-recover'). Empty its data directory {1}, start it with "
                        "--join, and run '{2} add {0}=HOST:PORT'",
                        hello.node_id(), group_subdirectory_hint(config_.group),
                        members_command_text(config_.group)),
            config_.identity.directory_id};
  }
  if (id == config_.identity.node_id || member_lists_.find(id).empty()) {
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
  // A peer that has lost its disk comes back with a new directory id. It has forgotten its votes,
  // and could vote twice in one term. So refuse it (the exact rules are in core/raft/members.h).
  if (!accepts(id, hello.directory_id(), hello.was_added())) {
    return {
        net::REFUSAL_OTHER_DIRECTORY,
        fmt::format("node {0} has a different data directory than before: its disk was wiped or "
                    "replaced, or its option --data is wrong. Restore the old directory (at least "
                    "its file NODE) from any copy. If there is no copy, empty the directory {1}, "
                    "start the node with --join, and run '{2} replace {0} {0}=HOST:PORT'",
                    hello.node_id(), group_subdirectory_hint(config_.group),
                    members_command_text(config_.group))};
  }
  node_file_.remember_peer(id, hello.directory_id(), hello.was_added());
  return {};
}

void Transport::on_handshake_checked(NodeId id, const Verdict& verdict) {
  if (verdict.refusal == net::REFUSAL_NONE) {
    may_be_known_to_peers_ = true;
    has_peer_change_ = true;
    add_peer(id);
    connect_soon(*find_peer(id));
  }
  if (Peer* peer = find_peer(id)) peer->refused_because = verdict.error;
}

bool Transport::on_net_message(const Sender& sender, const net::NetMessage& message,
                               net::NetMessage& reply) {
  if (message.has_log_progress() && sender.peer != kNoNode) {
    const net::LogProgress& progress = message.log_progress();
    node_file_.record_peer_batch_count(sender.directory_id,
                                       {progress.batch(), progress.batch_proof()});
    on_members_reported(sender.peer, progress);
    return true;
  }
  // Executes an administrator's command by calling `function`, and writes the result into `reply`.
  // `function` returns an error message, or an empty string on success. It is not called if the
  // client lacks the permission for the command.
  const auto execute = [&](NativeCommand command, const auto& function) {
    net::CommandReply& result = *reply.mutable_command_reply();
    std::string error = permission_error(sender, command);
    result.set_forbidden(!error.empty());
    if (error.empty()) error = function();
    result.set_accepted(error.empty());
    result.set_error(error);
  };
  if (message.has_status_request()) {
    if (!permission_error(sender, NativeCommand::kStatus).empty()) return false;
    owner_.on_status_request(*reply.mutable_status());
  } else if (message.has_snapshot()) {
    execute(NativeCommand::kSnapshot, [&] { return owner_.on_snapshot_command(); });
  } else if (message.has_transfer()) {
    execute(NativeCommand::kTransfer,
            [&] { return owner_.on_transfer_command(NodeId(message.transfer().to())); });
  } else if (message.has_members()) {
    execute(NativeCommand::kMembers, [&] { return owner_.on_members_command(message.members()); });
  } else {
    return false;
  }
  return true;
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
  if (sender.peer == kNoNode) {
    envelope.from = Endpoint(sender.connection->tag());
    auto& client_request = std::get<ClientRequest>(envelope.message);
    client_request.forwarded = false;
    if (auto* once = std::get_if<ExecuteOnceRequest>(&client_request.operation)) {
      once->origin = origin_for_quota(sender);
    } else if (auto* open = std::get_if<OpenSessionRequest>(&client_request.operation)) {
      open->for_node = false;
    }
    Reason reason = Reason::kBadRequest;
    std::string error = permission_error(
        sender, is_read(client_request) ? NativeCommand::kQuery : NativeCommand::kChange);
    if (error.empty() && std::holds_alternative<OpenSessionRequest>(client_request.operation)) {
      reason = Reason::kSessionsFull;
      error = begin_opening_session(sender, envelope);
    }
    if (!error.empty()) {
      ClientResponse refusal;
      refusal.request_id = client_request.request_id;
      refusal.outcome = Outcome::kRejected;
      refusal.reason = reason;
      refusal.error_msg = std::move(error);
      return send({envelope.to, envelope.from, std::move(refusal)});
    }
  }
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
