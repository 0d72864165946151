// Transport: the network of a node in one group. It implements the interface Network (core/env.h).
// It keeps the links to the members of the group. Admission decides which peers to accept, and
// ClientGate handles the requests of clients. The TCP connections belong to the class Port
// (net/tcp/port.h), because all groups of a process share them.
//
// Each node opens two connections to each peer. It only sends messages on them, and receives the
// peer's messages on the connections that the peer has opened. The first connection is for small
// messages: votes, heartbeats and acknowledgements. The second one is for log entries, snapshots,
// and forwarded requests with their answers. So small messages never have to wait for large ones.
// The send buffers have a maximum size. If a buffer is full, messages are dropped, because Raft
// repeats them if necessary.
//
// Every connection begins with a handshake (net/tcp/net.proto). It contains the names of the
// cluster and the group, the protocol version, the id of the sender, and the id of the node that
// the sender expects. A node also sends the random id of its data directory. If this id has
// changed, the node's disk was wiped or replaced. The other nodes then refuse it, because it has
// forgotten its votes.
//
// A node does not trust its peers: an attacker may have taken over the computer of one of them. So
// no statement of a single peer can separate this node from the others, or stop it. There is one
// exception: see REFUSAL_LEFT_BEHIND in net/tcp/net.proto.
//
// If there are TLS credentials, connections use TLS. The certificate of a peer must contain its
// node id, and the certificate of a client determines what the client may do. To introduce TLS in a
// running cluster, connections without TLS can be allowed temporarily. Peers then still try TLS
// first.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/env.h"
#include "core/node/storage.h"
#include "core/raft/member_lists.h"
#include "core/wire/message.h"
#include "net/tcp/admission.h"
#include "net/tcp/client_gate.h"
#include "net/tcp/node_file.h"
#include "net/tcp/port.h"
#include "net/tcp/refusal_text.h"

namespace tally {

class Transport final : public Network, private PortUser {
 public:
  // Creates a transport and registers it with `port`.
  // REQUIRES: `port`, `node_file` and `owner` outlive the transport.
  // REQUIRES: `port` is not used after the transport is destroyed, because it keeps a pointer to
  // the transport.
  Transport(Port& port, const TransportConfig& config, NodeFile& node_file, TransportOwner& owner);

  // Replaces the list of the nodes in the group. The transport connects to new nodes, and closes
  // the connections of nodes that no longer belong to the group. If the address of a node has
  // changed, the transport closes the connections to this node, and connects to the new address.
  // If a member has no address in the list, its address comes from TransportConfig::members.
  //
  // If the list is empty, this node waits to be added to a group. The transport then connects to
  // all nodes in TransportConfig::members, because each of them may be the leader that adds it.
  void set_members(MemberList list);

  // Adds the message to the receiver's send queue. Call Port::flush() to actually send it.
  void send(Envelope&& envelope) override;

  // Connects or reconnects to peers, and gives up handshakes that take too long. Must be called at
  // the time that deadline() returns, or soon after.
  void on_time(Time now);
  // Returns the next time at which on_time() must be called.
  Time deadline() const;

  // Tells all peers the number of this node's latest log write. If this node is ever restored from
  // an old backup, they can then warn it that writes are missing.
  // The other fields of `progress` are sent as they are.
  void broadcast_log_progress(uint64_t batch, net::LogProgress progress = {});
  // Tells the clients if the group's identity, or `all_know_identities` (see HelloReply in
  // net/tcp/net.proto), has changed since the last call.
  void announce_identity(bool all_know_identities);
  // Each node tells its peers how many times it has written to its log. This function returns the
  // highest count that any peer remembers for this node, or 0 if unknown. If this node's own count
  // is lower, the node has lost data.
  uint64_t known_batch() const { return known_batch_; }
  // Returns true if a peer has connected to this node or has lost its connection since the last
  // call.
  bool take_peer_change() { return std::exchange(has_peer_change_, false); }
  // Returns true if this node has tried to connect to every peer, and each attempt has succeeded or
  // failed.
  bool has_tried_all() const;
  // Returns how many peers refuse to talk to this node, for example because of a wrong cluster
  // name. Peers that are merely busy do not count.
  size_t refusing_count() const;
  // Returns true if a peer may already have stored the random id of this node's data directory. If
  // so, do not delete and recreate the directory: the peer would see a new id, and refuse us.
  bool may_be_known_to_peers() const;
  // Returns the newest protocol version that all members of the group understand. The leader must
  // not write log entries that need a newer version. A member that this node has not reached yet is
  // assumed to understand only the oldest version.
  uint32_t group_version() const;
  // Returns true if all other members understand a newer protocol version than this node does.
  bool is_outdated() const;
  // Adds information about the connections and the peers to `status`.
  void add_status(net::Status& status) const;
  // Returns the address of the Redis port of `node`, or an empty string if it is not known.
  std::string redis_address(NodeId node) const;

 private:
  // The state of one connection to a peer, as one Raft group sees it. All groups in the process
  // share the connection, but each group does its own handshake, and therefore has its own Link.
  struct Link {
    Outbound* outbound = nullptr;  // null: the group is neither connected nor connecting
    bool was_refused = false;      // at the last attempt, no process listened at the address
    std::string address;           // the address of the last attempt to connect
    // True if this node has sent its handshake and is still waiting for the peer's answer.
    bool hello_sent = false;
    bool ready = false;  // the peer has accepted the handshake
    // If true, the next connection attempt falls back to plain TCP. Set after a TLS failure, but
    // only if this node allows connections without TLS.
    bool retry_without_tls = false;
    // True if the last attempt to connect with TLS has failed because one side does not accept the
    // certificate of the other.
    bool certificate_failed = false;
    Time retry_at;               // while not connected: when to try again
    uint64_t failure_count = 0;  // consecutive failed attempts to connect
  };
  struct Peer {
    NodeId id;
    // Whether this slot holds a peer. Slots are marked as free and reused, but never erased,
    // because callers may still have references to them.
    bool is_in_use = false;
    // True if our own member list contains the peer. False if we talk to it only because another
    // node says that it is a member.
    bool is_member = false;
    Link lanes[kLaneCount];
    bool tried = false;    // an attempt to connect has succeeded or failed
    bool refuses = false;  // the peer has refused the last handshake, and would refuse it again
    // The newest protocol version that the peer understands, according to the last handshake.
    uint32_t version = kWireVersionMin;
    std::string redis_address;  // the address of the peer's Redis port; empty: not known
    // An error message that says why there is no connection to the peer. Empty if there is a
    // connection, or if this node has not tried to connect yet.
    std::string error;
    // The reason why this node refused the peer's most recent handshake. Empty if that handshake
    // was accepted.
    std::string refused_because;
    uint64_t dropped_count = 0;  // dropped messages to this peer
  };

  // Implements the interface PortUser.
  Verdict check_handshake(const net::Hello& hello) override;
  void on_handshake_checked(NodeId id, const Verdict& verdict) override;
  net::HelloReply make_hello_reply(const Sender& sender) const override;
  void on_frame(const Sender& sender, Envelope& envelope) override;
  bool on_net_message(const Sender& sender, const net::NetMessage& message,
                      net::NetMessage& reply) override;
  void on_inbound_broken(NodeId peer) override {
    has_peer_change_ = true;
    report_if_gone(peer);
  }
  size_t client_frame_bytes_max() const override { return config_.client_frame_bytes_max; }
  void on_outbound_connected(Outbound& outbound) override;
  void on_outbound_message(Outbound& outbound, const net::NetMessage& message) override;
  void on_outbound_broken(Outbound& outbound, const std::string& why) override;

  void add_peer(NodeId id);
  void drop_peer(Peer& peer);
  MemberList members_outside_log(const MemberList& in_log) const;
  void update_peers();
  template <class NetMessage>
  void on_members_reported(NodeId from, const NetMessage& message);
  template <class NetMessage>
  void fill_in_members(NetMessage& message) const;
  Peer* find_peer(NodeId id);
  std::vector<std::string> addresses_of(const Peer& peer) const;
  Time connect_deadline(const Peer& peer, const Link& link) const;
  net::Hello make_hello(const Peer& peer) const;
  void fill_in_neighbours(net::HelloReply& reply) const;
  void on_hello_reply(Peer& peer, Link& link, const net::HelloReply& reply);
  void connect(Peer& peer, Lane lane);
  void connect_soon(Peer& peer);
  void leave(Link& link);
  void fail_link(Peer& peer, Link& link, const std::string& why);
  void report_if_gone(NodeId peer);
  bool is_deliverable(const Envelope& envelope) const;
  void deliver_deferred();

  Port& port_;
  const TransportConfig config_;
  const GroupId group_;
  NodeFile& node_file_;
  TransportOwner& owner_;
  Time now_;  // the time when the clock was last read

  // This node's own list of the group's members, plus the lists that other nodes have sent it.
  MemberLists member_lists_;
  Admission admission_;
  ClientGate clients_;
  // The peers with which this node talks. This is a deque and not a vector, so that the existing
  // elements do not move in memory when a peer is added.
  std::deque<Peer> peers_;
  // Messages from peers whose data directories the file NODE does not name durably yet. If this
  // node relied on such a peer and crashed, it would not notice when the peer's disk is wiped.
  std::vector<Envelope> deferred_;
  uint64_t announced_identity_;
  bool all_know_identities_ = false;
  bool may_be_known_to_peers_ = false;
  uint64_t known_batch_ = 0;
  bool has_peer_change_ = false;
};

}  // namespace tally
