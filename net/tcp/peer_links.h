// PeerLinks: the connections that one group of this node opens to its peers. It connects, makes the
// handshake, tries again after failures, and sends.
//
// Each node opens two connections to each peer. It only sends messages on them, and receives the
// peer's messages on the connections that the peer has opened. The first connection is for small
// messages: votes, heartbeats and acknowledgements. The second one is for log entries, snapshots,
// and forwarded requests with their answers. So small messages never have to wait for large ones.
// The send buffers have a maximum size. If a buffer is full, messages are dropped, because Raft
// repeats them if necessary.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <vector>

#include "core/wire/message.h"
#include "net/identity/admission.h"
#include "net/identity/receipts.h"
#include "net/tcp/port.h"
#include "net/tcp/roster.h"

namespace tally {

class PeerLinks {
 public:
  using Outbound = PortUser::Outbound;

  // All arguments must outlive this object.
  PeerLinks(Port& port, const TransportConfig& config, const NodeFile& node_file, Roster& roster,
            Admission& admission, Receipts& receipts, TransportOwner& owner);

  // Call this when the roster has a new own list. `before` is the old one.
  void follow_members(const std::vector<Member>& before);
  // Call this when the roster has a new report. Disconnects the peers that have left or moved.
  void update_peers();

  void send(const Envelope& envelope);
  // Sends `message` to each peer that is connected.
  void broadcast(const net::NetMessage& message);
  // Each message brings the newest receipt with it. This sends it without a message to the peers
  // that have not had one lately.
  void send_due_receipts(Time now);

  // See Transport and PortUser.
  void on_time(Time now);
  Time deadline() const;
  void on_connected(Outbound& outbound);
  void on_message(Outbound& outbound, const net::NetMessage& message);
  void on_broken(Outbound& outbound, const std::string& why);
  void on_handshake_checked(NodeId id, const PortUser::Verdict& verdict);
  void report_if_gone(NodeId id);

  bool is_accepted_by(NodeId id) const;
  // Returns the data directory that has accepted this node as the peer `id`, or 0.
  uint64_t directory_of(NodeId id) const;
  // Returns true if this node has tried to connect to every peer, and each attempt has succeeded or
  // failed.
  bool has_tried_all() const;
  // Returns how many peers refuse to talk to this node, for example because of a wrong cluster
  // name. Peers that are merely busy do not count.
  size_t refusing_count() const;
  bool is_refused_by_most() const {
    return 2 * refusing_count() >= roster_.lists().own().members.size();
  }
  // Returns true if a peer may already have stored the random id of this node's data directory. If
  // so, do not delete and recreate the directory: the peer would see a new id, and refuse us.
  bool may_be_known_to_peers() const;
  // Returns the newest protocol version that all members of the group understand. The leader must
  // not write log entries that need a newer version. A member that this node has not reached yet is
  // assumed to understand only the oldest version.
  uint32_t group_version() const;
  // Returns true if all other members understand a newer protocol version than this node does.
  bool is_outdated() const;
  // Returns the address of the Redis port of `node`, or an empty string if it is not known.
  std::string_view redis_address(NodeId node) const;
  // These functions describe each peer, for a HelloReply and for the status.
  void add_neighbours(std::map<NodeId, net::HelloReply::Neighbour>& neighbours) const;
  void add_status(net::Status& status) const;

 private:
  using Lane = PortUser::Lane;

  // The state of one connection to a peer, as one Raft group sees it. All groups in the process
  // share the connection, but each group does its own handshake, and therefore has its own Link.
  struct Link {
    Outbound* outbound = nullptr;  // null: the group is neither connected nor connecting
    bool was_refused = false;      // at the last attempt, no process listened at the address
    std::string address;           // the address of the last attempt to connect
    // True if this node has sent its handshake and is still waiting for the peer's answer.
    bool hello_sent = false;
    bool ready = false;  // the peer has accepted the handshake
    // Which node has accepted it (see is_listed_node()).
    uint64_t directory_id = 0;
    bool was_added = false;
    bool takes_receipts = false;
    uint64_t receipt_batch = 0;  // of the last receipt on this connection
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
    Link lanes[PortUser::kLaneCount];
    Time receipt_due_at;  // when a receipt may go without a message
    bool tried = false;   // an attempt to connect has succeeded or failed
    // Why the peer has refused the last handshake, if it would refuse it again.
    net::Refusal refusal = net::REFUSAL_NONE;
    // The newest protocol version that the peer understands, according to the last handshake.
    uint32_t version = kWireVersionMin;
    std::string redis_address;  // the address of the peer's Redis port; empty: not known
    // An error message that says why there is no connection to the peer. Empty if there is a
    // connection, or if this node has not tried to connect yet.
    std::string error;
    PortUser::Verdict verdict;   // what this node has said to the last handshake of the peer
    uint64_t dropped_count = 0;  // dropped messages to this peer
  };

  net::Hello make_hello(NodeId peer) const;
  bool has_room(const Link& link) const;
  void send_receipt(Peer& peer, Link& link);
  void add_peer(NodeId id);
  void drop_peer(Peer& peer);
  Peer* find_peer(NodeId id);
  Time connect_deadline(const Peer& peer, const Link& link) const;
  void on_hello_reply(Peer& peer, Link& link, const net::HelloReply& reply);
  void connect(Peer& peer, Lane lane);
  void connect_soon(Peer& peer);
  void leave(Link& link);
  void fail_link(Peer& peer, Link& link, const std::string& why);

  Port& port_;
  const TransportConfig& config_;
  const uint64_t group_id_;
  const NodeFile& node_file_;
  Roster& roster_;
  Admission& admission_;
  Receipts& receipts_;
  TransportOwner& owner_;
  Time now_;  // the time when the clock was last read
  // The peers with which this node talks. This is a deque and not a vector, so that the existing
  // elements do not move in memory when a peer is added.
  std::deque<Peer> peers_;
  bool may_be_known_to_peers_ = false;
};

}  // namespace tally
