// Port: the TCP connections of a process, which all of its groups share. The port accepts the
// connections of peers and clients, checks their certificates, limits their number and their
// memory, and passes each message to the group for which it is meant. It also opens the connections
// to the peers.
//
// The port does not know the members of any group. Each group has a Transport (net/tcp/transport.h)
// for this, which makes its own handshake on a shared connection. So one group can refuse a peer
// while the other groups continue to talk to this peer. The connection of a client always serves a
// single group.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "net/system/permission.h"
#include "net/system/thresholds.h"
#include "net/tcp/client_slots.h"
#include "net/tcp/connection.h"
#include "net/tcp/listener.h"

namespace tally {

// The maximum number of groups in one process.
inline constexpr size_t kGroupsMax = 256;
// A node gives up its attempt to connect to a peer if one step of it takes this long.
inline constexpr Duration kHandshakeTimeout = std::chrono::seconds(1);

// The maximum size of a message, including its frame header, before the handshake is complete.
// After the handshake, the limit is kFrameBytesMax for peers, and
// PortUser::client_frame_bytes_max() for clients.
inline constexpr size_t kSmallFrameBytesMax = kFrameHeaderBytes + 4096;

struct PortConfig {
  std::string cluster = "tally";
  NodeId node;  // the id of this node, which is the same in all of its groups
  ListenAddress listen;
  // This node's TLS certificate. It must outlive the port. If null, no connection uses TLS.
  TlsCredentials* credentials = nullptr;
  // If `credentials` is set: also accept connections without TLS.
  bool allows_plain = false;
  // The newest protocol version that this node uses. Only tests change it, to make the node behave
  // like an older or newer release.
  uint16_t wire_version = kWireVersion;
  uint64_t seed = 0;                     // for the random part of the delay before reconnecting
  size_t connection_count_max = 20'000;  // maximum number of clients; peers are not counted
  // Maximum number of clients with the same IP address; 0: no limit.
  size_t address_connection_count_max = 0;
  Thresholds thresholds;
};

// Statistics of a port, counted since the start of the process.
struct PortCounts {
  uint64_t cut_off = 0;  // clients that were disconnected because they did not read their answers
  uint64_t peer_messages = 0;  // messages to peers
  uint64_t peer_writes = 0;    // writes to the sockets of peers; one write can carry many messages
};

// A Raft group implements this interface to receive messages and connection events from Port, the
// class that manages the process's TCP connections.
class PortUser {
 public:
  // Says which of the two connections to a peer is meant. kControl carries small messages such as
  // heartbeats. kBulk carries log entries, snapshots and forwarded requests.
  enum Lane : size_t { kControl, kBulk, kLaneCount };
  // The destination of a connection to a peer. If several Raft groups in this process send to the
  // same destination, they share one connection.
  struct Route {
    NodeId peer;
    Lane lane = kControl;
    std::string address;
    bool plain = false;  // do not use TLS, even if this node has a certificate

    friend bool operator==(const Route&, const Route&) = default;
  };
  // A connection that this node has opened to a peer.
  struct Outbound {
    Route route;
    std::unique_ptr<Connection> connection;
    std::set<uint64_t> groups;        // the ids of the groups that use the connection
    bool handshake_accepted = false;  // the handshake of at least one group has succeeded
  };
  // A peer or client that has connected to this node, and has completed a handshake for one of the
  // node's Raft groups.
  struct Sender {
    const Connection* connection = nullptr;
    NodeId peer;  // kNoNode: the sender is a client
    // These two fields come from the peer's handshake. `directory_id` is the id of its data
    // directory. `was_added` is true if the peer is not one of the group's original members, but
    // joined later (see Hello in net/tcp/net.proto).
    uint64_t directory_id = 0;
    bool was_added = false;
    Permission permission = Permission::kNone;
  };
  // The decision whether to accept a handshake. If the handshake is refused, `error` gives the
  // reason, for this node's diagnostic log. Otherwise, `error` is empty.
  struct Verdict {
    net::Refusal refusal = net::REFUSAL_NONE;
    std::string error;
    uint64_t directory_id = 0;  // sent only with REFUSAL_LEFT_BEHIND (see net/tcp/net.proto)
  };

  virtual ~PortUser() = default;

  // Decides whether to accept the handshake `hello` from a peer or client. The caller has already
  // checked the sender's certificate and protocol version. It has also checked that the handshake
  // is addressed to this cluster, this group and this node.
  virtual Verdict check_handshake(const net::Hello& hello) = 0;
  // Called after this node has accepted or refused a handshake from the node `id`. This includes
  // handshakes that failed early, for example on a bad certificate.
  virtual void on_handshake_checked(NodeId id, const Verdict& verdict) = 0;
  // Returns the reply to send to a node or client whose handshake was accepted.
  virtual net::HelloReply make_hello_reply(const Sender& sender) const = 0;
  // Called for each message that arrives from another node, and for each request that arrives from
  // a client.
  virtual void on_frame(const Sender& sender, Envelope& envelope) = 0;
  // Called for each NetMessage after the handshake, such as a status request or an administrator's
  // command. If the function fills in `reply`, the port sends it. If the function returns false,
  // the port closes the connection.
  virtual bool on_net_message(const Sender& sender, const net::NetMessage& message,
                              net::NetMessage& reply) = 0;
  // Called when a connection that `peer` had opened to this node has ended.
  virtual void on_inbound_broken(NodeId peer) = 0;
  // Returns the size of the largest frame that a client of this group may send.
  virtual size_t client_frame_bytes_max() const = 0;

  // These functions report on an outgoing connection that was requested with Port::join(): it has
  // been established, has received a message, or has broken. After it has broken, you must call
  // Port::leave().
  virtual void on_outbound_connected(Outbound& outbound) = 0;
  virtual void on_outbound_message(Outbound& outbound, const net::NetMessage& message) = 0;
  virtual void on_outbound_broken(Outbound& outbound, const std::string& why) = 0;
};

class Port final : private ConnectionOwner {
 public:
  using Outbound = PortUser::Outbound;
  // Writes a line to the text log. The line has the form "event key=value ...".
  using OnEvent = std::function<void(const std::string&)>;

  Port(Platform& platform, const PortConfig& config, OnEvent on_event);

  // Registers `user` as the receiver of all messages that arrive for the Raft group `group_id`.
  // REQUIRES: there is no connection yet.
  void add_group(uint64_t group_id, PortUser& user);
  // Starts listening. Returns an empty string on success, and otherwise an error message.
  std::string start() { return listener_.start(config_.listen); }

  // Closes accepted connections whose handshake takes too long, and those of peers that have become
  // silent. Must be called at the time that deadline() returns, or soon after.
  void on_time(Time now);
  Time deadline() const;
  // The event loop must call this once per iteration to send all queued messages. Returns how many
  // connections had answers to send, for example 3 if three clients were answered.
  size_t flush();

  // Opens a connection to a peer for the Raft group `group_id`, or shares an existing one.
  // - Sets `error` if connecting fails immediately.
  // - The group must call leave() later, even after an error.
  // - The returned reference is valid until leave().
  Outbound& join(uint64_t group_id, const PortUser::Route& route, std::string& error);
  // Says that the Raft group `group_id` no longer needs the connection `outbound`. Several groups
  // can share a connection, so it is closed only when none of them needs it.
  void leave(uint64_t group_id, Outbound& outbound);
  // These functions queue a message for sending, on behalf of the Raft group `group_id`. If the
  // connection is closed, the message is lost.
  void send_to_peer(uint64_t group_id, Outbound& outbound, const Envelope& envelope);
  void send_to_peer(uint64_t group_id, Outbound& outbound, net::NetMessage message);
  void send_to_client(uint64_t group_id, const Envelope& envelope);

  // Sends every client of the group a new HelloReply.
  void greet_clients_again(uint64_t group_id);
  bool is_connected(Endpoint client) const { return inbound_.contains(client.value()); }

  // Stops accepting messages from `peer` for the Raft group `group_id`, until the peer has made a
  // new handshake.
  void revoke_handshake(uint64_t group_id, NodeId peer);
  // Returns true if `peer` has an open connection to this node.
  bool has_inbound(NodeId peer) const { return !inbound_from(peer).empty(); }
  // Remembers that the IP address of `connection` belongs to a peer, so that future TLS handshakes
  // from this address need not wait behind those of clients. Call this once the peer has been
  // accepted.
  void remember_peer_origin(const Connection& connection);
  // Returns a new Endpoint, which is a number that identifies a client in messages. No present or
  // future client connection gets the same number.
  Endpoint new_endpoint() { return Endpoint(next_endpoint_++); }

  // Returns true if this node has a certificate, but `connection` does not use TLS.
  bool lacks_tls(const Connection& connection) const {
    return config_.credentials != nullptr && !connection.stream().has_tls();
  }
  // Adds the numbers of connections to `status`.
  void add_status(net::Status& status) const;
  const ClientSlots& slots() const { return slots_; }
  // REQUIRES: flush() was the last call.
  void check_invariants() const;

  Platform& platform() const { return platform_; }
  const PortConfig& config() const { return config_; }
  const PortCounts& counts() const { return counts_; }

 private:
  using Sender = PortUser::Sender;
  using Verdict = PortUser::Verdict;
  // A connection that a peer or a client has opened to this node.
  struct Inbound {
    std::unique_ptr<Connection> connection;
    bool handshake_accepted = false;  // a handshake was accepted
    NodeId peer;                      // after the handshake: the peer; kNoNode if it is a client
    // The other side can talk to several Raft groups over this connection, but must first send a
    // handshake to each. This map has one entry per successful handshake, keyed by group id.
    std::map<uint64_t, Sender> senders;
    bool is_shared = false;    // the other side is a node with several groups
    size_t refused_count = 0;  // how many handshakes were refused
    Time handshake_deadline;   // close the connection if the handshake is not complete by this time
    ClientSlots::Slot
        slot;  // the connection slot of a client (see net/tcp/client_slots.h); peers have none
    // True if the node had no room for this client. The client may still send one status request or
    // administrative command, so that an administrator can reach a full node.
    bool without_slot = false;
    bool dirty = false;              // flush() must process this connection (see dirty_)
    size_t unsent_bytes = 0;         // how many bytes the last flush() could not send
    bool close_after_flush = false;  // close the connection when all queued messages were sent
  };

  void on_connected(Connection& connection) override;
  void on_frame(Connection& connection, Envelope& envelope) override;
  void on_net_message(Connection& connection, const net::NetMessage& message) override;
  void on_broken(Connection& connection, const std::string& why) override;

  void expect_keep_alive(Connection& connection);
  void keep_peers_alive();
  void accept(std::unique_ptr<Socket> socket);
  void limit_peer_connections(NodeId member, uint64_t group_id);
  void erase_closed_inbound();
  void enforce_queue_limits(Inbound& inbound);
  void cut_off(Inbound& inbound);
  void erase_inbound(uint64_t endpoint);
  void limit_client_reads();
  bool has_room_for_handshake(Time now) const;
  bool try_assign_slot(Inbound& inbound);
  void on_hello(Inbound& inbound, const net::Hello& hello);
  std::string certificate_error(const Stream& stream, const net::Hello& hello) const;
  Verdict check_handshake(const net::Hello& hello);
  void accept_handshake(Inbound& inbound, uint64_t group_id);
  void refuse(Inbound& inbound, uint64_t group_id, const Verdict& verdict);
  void refuse_without_slot(Inbound& inbound, uint64_t group_id);
  void answer(Inbound& inbound, uint64_t group_id, net::NetMessage& message);
  std::vector<uint64_t> inbound_from(NodeId peer) const;
  Inbound* find_inbound(uint64_t key);
  void mark_dirty(Inbound& inbound);
  void close_inbound(Inbound& inbound);
  void close_for_protocol_error(Inbound& inbound, std::string_view why);

  Platform& platform_;
  const PortConfig config_;
  const uint64_t cluster_id_;
  const OnEvent on_event_;
  Listener listener_;
  std::map<uint64_t, PortUser*> users_;  // the key is the id of the group
  // This node's outgoing connections, keyed by Connection::tag(). A connection is kept as long as
  // at least one Raft group uses it.
  std::map<uint64_t, Outbound> outbound_;
  // All connections that peers and clients have opened to this node. The key is the endpoint number
  // that this node has assigned to the connection.
  std::unordered_map<uint64_t, Inbound> inbound_;
  // Caches the last result of find_inbound(), because consecutive messages often use the same
  // connection. May be null.
  std::pair<const uint64_t, Inbound>* last_found_ = nullptr;
  uint64_t next_endpoint_ = kFirstClient.value();
  // The keys of those connections in inbound_ whose handshake is not complete, oldest first.
  std::set<uint64_t> pending_handshakes_;
  ClientSlots slots_;  // shares the allowed connections among the IP addresses of clients
  // Maximum number of bytes to read from a client in one iteration of the event loop.
  size_t client_read_bytes_ = 0;
  size_t unsent_bytes_ = 0;      // the sum of Inbound::unsent_bytes over all connections
  std::vector<uint64_t> dirty_;  // the keys of connections in inbound_ that have something to send
  // The keys of closed connections that must be removed from inbound_.
  std::vector<uint64_t> closed_inbound_;
  Time keep_alive_at_ = kNever;  // while no connection needs it: kNever
  PortCounts counts_;
};

}  // namespace tally
