// What a Transport (net/tcp/transport.h) and its parts get from the group that they serve.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "core/node/storage.h"
#include "core/wire/message.h"
#include "net/identity/refusal_policy.h"
#include "net/tcp/held_sessions.h"
#include "net/tcp/peer_address.h"
#include "net/tcp/port.h"

namespace tally {

struct TransportConfig {
  std::string group = "counter";
  std::string kind = "counters";  // what the group stores; all its nodes must agree about this
  Identity identity;
  // All nodes of the group, including this one. set_members() can replace them.
  std::vector<PeerAddress> members;
  // The address of this node's Redis port, or empty if there is none. The node sends it to its
  // peers, so that they can direct Redis clients to the leader.
  std::string redis_address;
  // Limits how many sessions the clients at one IP address may have open. The object must outlive
  // the transport. If null, there is no limit.
  HeldSessions* sessions = nullptr;
  // The largest message (frame) that a client may send, in bytes. The default is large enough for
  // any request to increment a counter.
  size_t client_frame_bytes_max = kSmallFrameBytesMax;
};

// The object to which Transport passes received messages and events.
class TransportOwner {
 public:
  virtual ~TransportOwner() = default;
  // Called for each message from a peer, and for each request from a client. The transport has
  // already checked that `envelope.from` is the real sender.
  virtual void on_envelope(Envelope&& envelope) = 0;
  // Called when a client asks for the status of this node. The function must fill in `status`.
  virtual void on_status_request(net::Status& status) = 0;
  // Called when a client asks this node to take a snapshot. Returns an empty string if the node
  // accepts the command, and otherwise an error message.
  virtual std::string on_snapshot_command() = 0;
  // Called when a client asks this node to hand over leadership to the node `to`. If `to` is
  // kNoNode, this node chooses the next leader. Returns an empty string if the node accepts the
  // command, and otherwise an error message.
  virtual std::string on_transfer_command(NodeId to) = 0;
  // Called when a client asks this node to change the members of the group. Returns an empty string
  // if the node accepts the command, and otherwise an error message.
  virtual std::string on_members_command(const net::MembersCommand& command) = 0;
  // Called when `client` asks for a part of a backup.
  virtual net::BackupPart on_backup_request(Endpoint client, const net::BackupRequest& request) = 0;
  // Called when this node can send to a peer for the first time, or again.
  virtual void on_peer_reached(NodeId peer) = 0;
  virtual void on_progress(NodeId peer, const net::LogProgress& progress) = 0;
  // Called when a member has refused this node's handshake.
  virtual void on_refused(Objection said) = 0;
  // Called when the process of a peer seems to have ended: all connections to and from the peer are
  // broken, and its address refuses new ones. This function can be called several times for the
  // same failure.
  virtual void on_peer_gone(NodeId peer) = 0;
  // Writes a line to the node's text log. `text` has the form "event key=value ...".
  virtual void on_transport_event(const std::string& text) = 0;
};

}  // namespace tally
