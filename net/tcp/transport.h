// Transport: the network of a node in one group. It implements the interface Network (core/env.h).
// It takes what arrives for the group, and joins these classes:
//
//     Roster       who the peers are, and where
//     Admission    which peers and clients are accepted
//     Receipts     what the peers can prove about the past of this node
//     PeerLinks    the connections that this node opens, and sends on
//     ClientGate   the requests of clients
//
// The TCP connections belong to the class Port (net/tcp/port.h), because all groups of a process
// share them.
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
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/env.h"
#include "core/node/storage.h"
#include "core/raft/member_lists.h"
#include "core/wire/message.h"
#include "net/identity/admission.h"
#include "net/identity/node_file.h"
#include "net/identity/refusal_text.h"
#include "net/tcp/client_gate.h"
#include "net/tcp/peer_links.h"
#include "net/tcp/port.h"
#include "net/tcp/roster.h"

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
  // Tells the clients if the group's identity has changed since the last call.
  void announce_identity();
  void send_due_receipts(Time now) { links_.send_due_receipts(now); }
  Receipts& receipts() { return receipts_; }
  // Says whether this node needs the help of members that it does not know.
  void set_needs(bool leader, bool repair) {
    needs_leader_ = leader;
    needs_repair_ = repair;
  }
  // Returns true if a peer has started, lost its connection, or got other members since the last
  // call. A connection that keeps breaking counts only the first time.
  bool take_peer_change() { return std::exchange(has_peer_change_, false); }
  // Returns the first members that this node must still meet (net/identity/README.md, rule 3).
  std::vector<NodeId> missing_founders() const;
  // Adds information about the connections and the peers to `status`.
  void add_status(net::Status& status) const;
  const PeerLinks& links() const { return links_; }

 private:
  // Implements the interface PortUser.
  Verdict check_handshake(const net::Hello& hello) override;
  void on_handshake_checked(NodeId id, const Verdict& verdict) override;
  net::HelloReply make_hello_reply(const Sender& sender) const override;
  void on_frame(const Sender& sender, Envelope& envelope) override;
  bool on_net_message(const Sender& sender, const net::NetMessage& message,
                      net::NetMessage& reply) override;
  void on_inbound_broken(NodeId peer) override;
  size_t client_frame_bytes_max() const override { return config_.client_frame_bytes_max; }
  void on_outbound_connected(Outbound& outbound) override { links_.on_connected(outbound); }
  void on_outbound_message(Outbound& outbound, const net::NetMessage& message) override;
  void on_outbound_broken(Outbound& outbound, const std::string& why) override {
    links_.on_broken(outbound, why);
  }

  void follow_founding(NodeId peer, const net::LogProgress& progress);
  void fill_in_neighbours(net::HelloReply& reply) const;
  bool is_deliverable(const Envelope& envelope) const;
  void deliver_deferred();

  Port& port_;
  const TransportConfig config_;
  NodeFile& node_file_;
  TransportOwner& owner_;

  Roster roster_;
  Admission admission_;
  Receipts receipts_;
  ClientGate clients_;
  PeerLinks links_;
  // Messages from peers whose data directories the file NODE does not name durably yet. If this
  // node relied on such a peer and crashed, it would not notice when the peer's disk is wiped. A
  // node that awaits other founders defers all messages, and so neither votes nor wins an election.
  std::vector<Envelope> deferred_;
  bool needs_leader_ = true;
  bool needs_repair_ = false;
  uint64_t announced_identity_;
  bool has_peer_change_ = false;
  std::map<NodeId, Time> broken_at_;  // when each peer has last lost a connection since it started
};

}  // namespace tally
