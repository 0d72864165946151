#include "net/tcp/client_network.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "core/check.h"

namespace tally {
namespace {

// After a connection to a node has failed or was refused, the client waits this long before it
// connects to the same node again.
constexpr Duration kRetryAfter = std::chrono::milliseconds(50);
// How long a new client waits for the other nodes after the first has answered its handshake.
constexpr Duration kPatience = std::chrono::milliseconds(500);

IdentityClaim claim_with_addresses(const std::string& address, const net::HelloReply& reply) {
  IdentityClaim claim{
      .identity = reply.identity(), .address = address, .was_added = reply.was_added()};
  for (const net::HelloReply::Neighbour& neighbour : reply.neighbours()) {
    if (neighbour.is_no_member()) continue;
    claim.member_addresses.insert(claim.member_addresses.end(), neighbour.addresses().begin(),
                                  neighbour.addresses().end());
  }
  return claim;
}

}  // namespace

ClientNetwork::ClientNetwork(Platform& platform, const std::string& cluster,
                             const std::string& group, const std::vector<PeerAddress>& nodes,
                             const TlsCredentials* credentials, ClientNetworkOwner& owner)
    : platform_(platform),
      cluster_(cluster),
      group_name_(group),
      group_{name_id(cluster), name_id(group)},
      credentials_(credentials),
      owner_(owner) {
  for (const PeerAddress& node : nodes) set_node(node);
}

void ClientNetwork::set_node(const PeerAddress& node) {
  auto link = std::find_if(links_.begin(), links_.end(),
                           [&](const Link& each) { return each.id == node.id; });
  if (link == links_.end()) {
    ConnectionOwner& self = *this;
    // Warning: do not call this function from a ClientNetworkOwner callback. Growing `links_` would
    // leave the code that runs the callback with a dangling reference.
    links_.emplace_back();
    link = std::prev(links_.end());
    link->id = node.id;
    link->connection = std::make_unique<Connection>(platform_, self, group_, links_.size() - 1);
  }
  link->address = node.address;
}

size_t ClientNetwork::index_of(NodeId node) const {
  const auto link =
      std::find_if(links_.begin(), links_.end(), [&](const Link& each) { return each.id == node; });
  CHECK(link != links_.end(), "a request for node {}", node.value());
  return static_cast<size_t>(link - links_.begin());
}

// Returns the link to the node `to`, and starts to connect if necessary. Returns null if it cannot
// connect now. The caller must then drop its message.
ClientNetwork::Link* ClientNetwork::open_link(NodeId to) {
  Link& link = links_[index_of(to)];
  // Do not reconnect until flush() has reported the failed connection to the client. That report
  // says "none of your pending requests reached this node". It would be wrong if we had reconnected
  // and sent a request in the meantime.
  if (link.broken) return nullptr;
  if (link.connection->is_open()) return &link;
  const Time now = platform_.now();
  if (now < link.retry_at) {
    link.broken = true;
    return nullptr;
  }
  link.retry_at = now + kRetryAfter;
  link.connected = false;
  link.reply.reset();
  link.is_admitted = link.asks_status = false;
  link.waiting.clear();
  link.why = link.connection->connect(link.address, {credentials_, link.id});
  if (link.why.empty()) return &link;
  link.broken = true;
  return nullptr;
}

std::string ClientNetwork::connection_error(NodeId node) const {
  const Link& link = links_[index_of(node)];
  if (!link.connection->is_open()) return "not connected";
  if (link.connection->stream().is_handshaking()) return "no answer to the TLS handshake in time";
  if (!link.connected) return "the connection attempt timed out";
  if (link.reply) {
    return link.waiting.empty() ? ""
                                : "it answers, but other nodes were slow to confirm its identity";
  }
  return "connected, but got no answer to the handshake: the node is paused, or the port belongs "
         "to another program";
}

bool ClientNetwork::is_refused_by(NodeId node) const {
  return !any_node_accepted_ && links_[index_of(node)].refused;
}

size_t ClientNetwork::refusal_count() const {
  if (any_node_accepted_) return 0;
  return static_cast<size_t>(
      std::count_if(links_.begin(), links_.end(), [](const Link& link) { return link.refused; }));
}

bool ClientNetwork::are_all_hosts_unknown() const {
  return std::all_of(links_.begin(), links_.end(),
                     [](const Link& link) { return link.connection->is_host_unknown(); });
}

Contact ClientNetwork::contact_with(NodeId node) const {
  const Connection& connection = *links_[index_of(node)].connection;
  if (connection.is_host_unknown()) return Contact::kHostUnknown;
  return connection.has_found_listener() ? Contact::kListener : Contact::kNobodyListens;
}

void ClientNetwork::send(NodeId to, ClientRequest&& request) {
  Link* link = open_link(to);
  if (link == nullptr) return;
  if (!link->is_admitted) {
    link->waiting.push_back(std::move(request));
    if (identity_->must_choose() && !is_choosing_) greet_all();
    return;
  }
  link->connection->queue({kFirstClient, endpoint_of(to), std::move(request)});
}

void ClientNetwork::send(NodeId to, const net::NetMessage& message) {
  Link* link = open_link(to);
  if (link == nullptr) return;
  link->asks_status = message.has_status_request();
  link->connection->queue(message);
}

void ClientNetwork::greet_all() {
  is_choosing_ = true;
  for (Link& link : links_) {
    if (platform_.now() >= link.retry_at) open_link(link.id);
  }
}

// Unless `is_patient`, the time is up, and nodes that have not answered count as down.
bool ClientNetwork::choose_identity(bool is_patient) {
  if (!identity_->must_choose()) return true;
  std::vector<IdentityClaim> claims;
  bool has_pending = false;
  std::vector<std::string> asked;
  for (const Link& link : links_) {
    asked.push_back(link.address);
    if (link.reply) claims.push_back(claim_with_addresses(link.address, *link.reply));
    has_pending = has_pending || (!link.reply && link.connection->is_open());
  }
  return identity_->choose(claims, asked,
                           has_pending && is_patient && platform_.now() < patient_until_);
}

// Sends the waiting requests to the nodes of this client's cluster, and fails the others.
void ClientNetwork::admit_nodes() {
  // Nodes without an identity may have answered first, and so have ended the choice before the
  // others could speak.
  const auto brings_identity = [](const Link& link) {
    return link.connection->is_open() && !link.waiting.empty() && link.reply &&
           link.reply->identity() != 0;
  };
  if (identity_->must_choose() && !is_choosing_ && std::ranges::any_of(links_, brings_identity)) {
    greet_all();
  }
  if (is_choosing_ && !choose_identity(/*is_patient=*/true)) return;
  const bool has_chosen = std::exchange(is_choosing_, false);
  for (Link& link : links_) {
    if (link.is_admitted || !link.connection->is_open()) continue;
    if (link.waiting.empty()) {
      if (!has_chosen) continue;
      link.connection->close();  // it was only a witness, and would occupy a slot of its node
      link.retry_at = Time();
    } else if (link.reply && identity_->admit({link.reply->identity()})) {
      link.is_admitted = true;
      for (ClientRequest& request : std::exchange(link.waiting, {})) {
        link.connection->queue({kFirstClient, endpoint_of(link.id), std::move(request)});
      }
    } else if (link.reply) {
      reject(link, identity_->objection(link.reply->identity()));
    }
  }
  if (!has_chosen) return;
  patient_until_ = kNever;
  patience_ = nullptr;
}

// Closes a connection on which no request was sent.
void ClientNetwork::reject(Link& link, const std::string& why) {
  link.connection->close();
  link.retry_at = platform_.now() + kRetryAfter;
  link.broken = true;
  link.why = why;
}

void ClientNetwork::flush() {
  admit_nodes();
  for (Link& link : links_) {
    if (link.connection->queued_bytes() > 0) link.connection->flush();
    if (!std::exchange(link.broken, false)) continue;
    const std::string why = std::exchange(link.why, {});
    owner_.on_node_broken(link.id, why, /*maybe_arrived=*/false);
  }
}

net::Hello ClientNetwork::make_hello(const Link& link) const {
  net::Hello hello;
  hello.set_wire_version(kWireVersionMin);
  hello.set_newest_wire_version(kWireVersion);
  hello.set_cluster_id(group_.cluster_id);
  hello.set_group_id(group_.group_id);
  hello.set_cluster(cluster_);
  hello.set_group(group_name_);
  hello.set_kind(kind_);
  hello.set_wanted_node_id(link.id.value());
  hello.set_has_requests(!link.waiting.empty() || is_choosing_);
  if (!link.asks_status) hello.set_identity(identity_->value());
  return hello;
}

// Sends the handshake. It must be the first message on the connection, so it is inserted before the
// messages that were queued while the connection was being established.
void ClientNetwork::on_connected(Connection& connection) {
  Link& link = links_[connection.tag()];
  link.connected = true;
  net::NetMessage message;
  *message.mutable_hello() = make_hello(link);
  connection.queue_first(message);
  connection.flush();
}

void ClientNetwork::on_frame(Connection& connection, Envelope& envelope) {
  const auto* response = std::get_if<ClientResponse>(&envelope.message);
  if (response != nullptr) owner_.on_response(links_[connection.tag()].id, *response);
}

void ClientNetwork::on_net_message(Connection& connection, const net::NetMessage& message) {
  Link& link = links_[connection.tag()];
  if (!message.has_hello_reply()) {
    owner_.on_node_message(link.id, message);
    return;
  }
  const net::Refusal refusal = message.hello_reply().refusal();
  link.refused = refusal != net::REFUSAL_NONE && refusal != net::REFUSAL_TOO_MANY;
  if (refusal == net::REFUSAL_NONE) return on_accepted(link, message.hello_reply());
  reject(link, fmt::format("refused: {}", refusal_text(make_hello(link), refusal)));
}

void ClientNetwork::on_accepted(Link& link, const net::HelloReply& reply) {
  link.refused =
      !identity_->must_choose() && !identity_->admit({reply.identity()}) && reply.identity() != 0;
  any_node_accepted_ = any_node_accepted_ || !link.refused;
  link.reply = reply;
  link.connection->set_version(common_version(kWireVersion, reply.wire_version()));
  if (!link.is_admitted) {
    if (!identity_->must_choose() || patience_ != nullptr) return;
    patient_until_ = platform_.now() + kPatience;
    patience_ = platform_.call_at(patient_until_, [] {});
    return;
  }
  // The node has learned more about the identity since it was admitted.
  identity_->learn(reply.identity());
  if (identity_->admit({reply.identity()})) return;
  link.connection->close();
  on_broken(*link.connection, identity_->objection(reply.identity()));
}

void ClientNetwork::on_broken(Connection& connection, const std::string& why) {
  Link& link = links_[connection.tag()];
  link.retry_at = platform_.now() + kRetryAfter;
  const bool refused = connection.tls_failure() == TlsFailure::kCertificate;
  link.refused = link.refused || refused;
  const bool connected = std::exchange(link.connected, false) && !refused;
  const bool was_admitted = std::exchange(link.is_admitted, false);
  owner_.on_node_broken(link.id,
                        link.reply || !connected
                            ? why
                            : fmt::format("{} (before the node answered the handshake)", why),
                        /*maybe_arrived=*/was_admitted);
}

void ClientNetwork::give_up_handshakes() {
  if (is_choosing_) choose_identity(/*is_patient=*/false);
  for (Link& link : links_) {
    const bool is_stuck = !link.reply || !link.waiting.empty();
    if (!link.connection->is_open() || !is_stuck) continue;
    const std::string why = connection_error(link.id);
    link.connection->close();
    owner_.on_node_broken(link.id, why, /*maybe_arrived=*/false);
  }
  is_choosing_ = false;  // the next request greets the nodes again
}

}  // namespace tally
