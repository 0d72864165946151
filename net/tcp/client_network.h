// ClientNetwork: the TCP connections from a client to the nodes of a cluster.
//
// The first message to a node opens the connection. If the connection breaks, the next message
// opens it again, but not until a short pause has passed. If there is no connection to a node,
// requests to it fail immediately (ClientNetworkOwner::on_node_broken()), so that the class Client
// (core/client/client.h) can try another node. A node that refuses the handshake is treated like an
// unreachable node, because other nodes may still accept the client.
//
// Requests are sent only after the node has accepted the handshake. So if the node does not answer,
// or if another program uses its address, the client knows that its request was not executed, and
// can safely send it to another node.
//
// And they are sent only to nodes of one cluster, even if another has the same name
// (net/identity/client_rule.h).
//
// If there are TLS credentials, all connections use TLS, and each node must prove its identity with
// a certificate.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/wire/message.h"
#include "net/identity/client_rule.h"
#include "net/tcp/connection.h"
#include "net/tcp/transport.h"

namespace tally {

// How far the last attempt to connect to a node has come.
enum class Contact : uint8_t { kHostUnknown, kNobodyListens, kListener };

class ClientNetworkOwner {
 public:
  virtual ~ClientNetworkOwner() = default;
  virtual void on_response(NodeId from, const ClientResponse& response) = 0;
  // Called when the connection to `node` has broken or could not be opened. Pending requests to
  // this node will never be answered.
  // - `why`: an error message. Empty if the client did not even try to connect, because it must
  //   pause between attempts.
  // - `maybe_arrived`: true if the node may have executed some of the pending requests.
  virtual void on_node_broken(NodeId node, const std::string& why, bool maybe_arrived) = 0;
  // Override this to receive a node's answers to status requests and administrator commands. By
  // default, they are ignored.
  virtual void on_node_message(NodeId from, const net::NetMessage& message) {
    static_cast<void>(from), static_cast<void>(message);
  }
};

class ClientNetwork final : private ConnectionOwner {
 public:
  // `platform`, `credentials` and `owner` must outlive this object. If `credentials` is null, no
  // connection uses TLS.
  ClientNetwork(Platform& platform, const std::string& cluster, const std::string& group,
                const std::vector<PeerAddress>& nodes, const TlsCredentials* credentials,
                ClientNetworkOwner& owner);

  // Adds a node, or changes the address that the next connection to a known node will use.
  // REQUIRES: not called from a callback of ClientNetworkOwner.
  void set_node(const PeerAddress& node);

  // Makes nodes refuse this client unless their state machine has this name, such as "counters".
  void require_kind(const std::string& kind) { kind_ = kind; }

  // Makes this object keep to the same cluster as all others that share `identity`.
  void share_identity(std::shared_ptr<KeptIdentity> identity) { identity_ = std::move(identity); }
  // Chooses an identity from the handshakes so far, unless there is one. Returns false if that
  // needs more of them. Requests do this by themselves, but messages do not.
  bool choose_identity(bool is_patient);

  // Until when choose_identity() waits for slow nodes. kNever if no node has answered.
  Time patient_until() const { return patient_until_; }

  void send(NodeId to, ClientRequest&& request);
  void send(NodeId to, const net::NetMessage& message);
  // Sends all queued messages. Must be called once in every iteration of the event loop. Calls
  // on_node_broken() for every node that could not be reached, or has refused the handshake, since
  // the last flush().
  void flush();
  // Closes all connections whose handshake is not complete, and calls on_node_broken() for their
  // nodes.
  void give_up_handshakes();

  // Returns an error message for people that says what is wrong with the connection to `node`.
  // Returns an empty string if the node has accepted the handshake.
  std::string connection_error(NodeId node) const;
  // Returns true if this client seems to be misconfigured: `node` has refused it permanently (for
  // example, for a wrong certificate), and no node has ever accepted it.
  bool is_refused_by(NodeId node) const;
  // Returns the number of nodes for which is_refused_by() is true.
  size_t refusal_count() const;
  // Returns true if, for every node, the last attempt to connect failed because its host name could
  // not be looked up.
  bool are_all_hosts_unknown() const;
  Contact contact_with(NodeId node) const;

 private:
  struct Link {
    NodeId id;
    std::string address;
    std::unique_ptr<Connection> connection;
    Time retry_at{};         // do not connect again before this time
    bool broken = false;     // flush() must report that there is no connection
    std::string why;         // the error message that flush() must report
    bool connected = false;  // the connection is established, including the TLS handshake
    std::optional<net::HelloReply> reply;  // the node has accepted the handshake
    bool is_admitted = false;  // the node belongs to this client's cluster, and gets its requests
    bool asks_status = false;  // a node of another cluster may answer, too
    bool refused = false;      // the node has refused the last handshake, and would refuse it again
    // Requests that must wait until the node is admitted.
    std::vector<ClientRequest> waiting;
  };

  void on_connected(Connection& connection) override;
  void on_frame(Connection& connection, Envelope& envelope) override;
  void on_net_message(Connection& connection, const net::NetMessage& message) override;
  void on_broken(Connection& connection, const std::string& why) override;
  Link* open_link(NodeId to);
  void greet_all();
  void admit_nodes();
  void on_accepted(Link& link, const net::HelloReply& reply);
  void reject(Link& link, const std::string& why);
  net::Hello make_hello(const Link& link) const;
  size_t index_of(NodeId node) const;

  Platform& platform_;
  const std::string cluster_;
  const std::string group_name_;
  const GroupId group_;
  const TlsCredentials* const credentials_;
  ClientNetworkOwner& owner_;
  std::string kind_;  // see require_kind(); empty: any kind
  std::vector<Link> links_;
  std::shared_ptr<KeptIdentity> identity_ = std::make_shared<KeptIdentity>();
  bool is_choosing_ = false;  // all nodes were greeted, to choose an identity
  // While choosing: from when on slow nodes are not waited for, and the timer that wakes the owner.
  Time patient_until_ = kNever;
  std::unique_ptr<Pending> patience_;
  bool any_node_accepted_ = false;  // a node that may be of this cluster has accepted a handshake
};

}  // namespace tally
