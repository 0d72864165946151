// Connection: a non-blocking TCP connection with a receive buffer and a send buffer.
//
// The connection transports two kinds of frames: those of core/wire/codec.h, which contain Raft
// messages and client requests, and net frames (net/tcp/frame.h), which contain for example the
// handshake. As soon as a frame has been received completely, the connection passes it to its
// owner. Frames to be sent are collected in the send buffer until the owner calls flush(), once in
// every iteration of the event loop. One system call can then send all of them.
//
// Between two reads, the receive buffer contains at most one incomplete frame. The send buffer has
// no size limit, so the owner must check queued_bytes() before it adds more frames.
//
// A Connection does not interpret the frames, and does not reconnect automatically.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "core/wire/codec.h"
#include "core/wire/message.h"
#include "net/system/platform.h"
#include "net/tcp/dialer.h"
#include "net/tcp/frame.h"
#include "net/tcp/stream.h"

namespace tally {

class Connection;

// See Connection::keep_alive().
inline constexpr std::chrono::seconds kKeepAliveInterval{2};
inline constexpr int kSilentIntervalsMax = 3;

// The object that uses a connection. It is notified of all events on the connection.
class ConnectionOwner {
 public:
  virtual ~ConnectionOwner() = default;
  // Called when connect() has succeeded. If the connection uses TLS, the TLS handshake is then
  // complete, too. Not called for sockets that were passed to adopt().
  virtual void on_connected(Connection& connection) = 0;
  // Called for each Raft message, client request or client response that arrives
  // (core/wire/codec.h). This function may move from `envelope`. It may close the connection, but
  // must not destroy it.
  virtual void on_frame(Connection& connection, Envelope& envelope) = 0;
  // Called for each NetMessage that arrives, such as a handshake or a status request (see
  // net/tcp/frame.h). This function may close the connection, but must not destroy it.
  virtual void on_net_message(Connection& connection, const net::NetMessage& message) = 0;
  // Called when the connection could not be established, has failed, was closed by the other side,
  // or has received invalid data. Not called after close(). `why` is an error message for people.
  // During this call, the owner may destroy the connection.
  virtual void on_broken(Connection& connection, const std::string& why) = 0;
};

// How a connection that this program opens should use TLS.
struct TlsTarget {
  const TlsCredentials* credentials = nullptr;  // null: TLS is not used
  NodeId node;  // the node whose certificate the other side must present
};

class Connection final : private Watcher {
 public:
  // Creates a connection for the Raft group `group`. It closes if a message for a different group
  // arrives. `tag` is a number by which the owner can recognise the connection. `platform` and
  // `owner` must outlive the connection.
  Connection(Platform& platform, ConnectionOwner& owner, GroupId group, uint64_t tag);

  // Starts to connect to `address`, which has the form "host:port". Never blocks: host names are
  // looked up in the background. Returns an empty string, or an error message if the attempt
  // failed immediately. Later errors are reported with ConnectionOwner::on_broken().
  std::string connect(const std::string& address, TlsTarget tls = {});
  // Takes ownership of an accepted socket. If `credentials` is not
  // null, the other side can use TLS, but it can also connect without TLS. `credentials` must
  // outlive the connection.
  void adopt(std::unique_ptr<Socket> socket, TlsCredentials* credentials = nullptr);
  // Closes the connection, and discards all data that was not sent yet.
  void close();
  // Says that the other side is a client, whose requests may wait (see kOfClient).
  void set_of_client();
  // Limits the size of received frames. A larger frame closes the connection. The size is checked
  // before the whole frame is stored, so the other side cannot make this program use more memory.
  void set_frame_bytes_max(size_t bytes) { frame_bytes_max_ = bytes; }
  // Limits how many bytes are read in one iteration of the event loop. The connection reads the
  // limit from the variable `bytes` before each read, so the owner can change it at any time.
  // `bytes` must outlive the connection.
  void limit_reads(const size_t& bytes) { read_bytes_max_ = &bytes; }
  // Sets the protocol version (see core/wire/codec.h). Outgoing messages use this version, and
  // incoming messages with a newer version are rejected.
  void set_version(uint16_t version) { version_ = version; }
  // From now on, accepts frames for any Raft group of the cluster, and not only for one. The
  // ConnectionOwner must then call frame_group_id() to see which group each frame is for.
  void accept_all_groups() { accepts_all_groups_ = true; }
  // Returns the Raft group id of the frame being processed. Valid only during the callback
  // ConnectionOwner::on_frame().
  uint64_t frame_group_id() const { return frame_group_id_; }
  // Ignores everything that the other side sends from now on. This includes frames that have
  // already been received, but were not passed to the owner yet.
  void stop_reading() { reading_ = false; }

  // Says that the other side sends KeepAlive, and expects it.
  void expect_keep_alive() { is_kept_alive_ = true; }
  bool is_kept_alive() const { return is_kept_alive_ && is_connected(); }
  // Call this in each kKeepAliveInterval. Sends KeepAlive, or breaks the connection if nothing has
  // arrived for kSilentIntervalsMax calls. So a pause of this process counts only once. The owner
  // may have destroyed this object afterwards.
  // REQUIRES: is_kept_alive().
  void keep_alive();

  bool is_open() const { return stream_.is_open() || dialer_ != nullptr; }
  bool is_connected() const { return is_open() && connected_; }
  // Returns true while the host name is being looked up. The connection attempt begins afterwards.
  bool is_looking_up() const { return dialer_ != nullptr && dialer_->is_looking_up(); }
  // Returns when the current step of connecting began. The steps are the attempt at each IP address
  // of the host, the TLS handshake, and the owner's own handshake.
  Time begun_at() const { return dialer_ != nullptr ? dialer_->begun_at() : begun_at_; }
  uint64_t tag() const { return tag_; }
  // Returns the underlying stream. Ask it whether the connection uses TLS, and whose certificate
  // the other side has presented.
  const Stream& stream() const { return stream_; }
  // If TLS was the reason why the connection has failed, returns what went wrong. Otherwise,
  // returns TlsFailure::kNone.
  // REQUIRES: called within ConnectionOwner::on_broken().
  TlsFailure tls_failure() const { return tls_failure_; }
  // Returns true if the last attempt to connect has failed because no process listens at the
  // address.
  bool was_refused() const { return was_refused_; }
  // Returns true if the last attempt to connect has failed because the host name could not be
  // looked up.
  bool is_host_unknown() const { return is_host_unknown_; }
  // Returns true if some program has accepted the last attempt to connect.
  bool has_found_listener() const { return has_found_listener_; }
  // Returns the address of the other side, such as "127.0.0.1:41234".
  // REQUIRES: is_open().
  std::string address() const { return stream_.remote_address().text(); }
  // Returns the other side's IP address (for IPv6, only the network prefix). Used to enforce limits
  // per address.
  // REQUIRES: the connection was established.
  Origin origin() const { return stream_.origin(); }

  // Adds a frame to the send buffer. Does nothing if the connection is closed.
  void queue(const Envelope& envelope) { queue(envelope, group_); }
  void queue(const Envelope& envelope, GroupId group);
  void queue(const net::NetMessage& message);
  // Inserts `message` at the beginning of the send buffer, so that it is sent first.
  // REQUIRES: is_open(), and nothing was sent yet.
  void queue_first(const net::NetMessage& message);
  // Sends as many bytes of the send buffer as the socket accepts. The event loop sends the rest
  // when the socket accepts more. Returns false if the connection has failed. In this case, the
  // owner may already have destroyed this object.
  bool flush();
  // Sends as many queued bytes as the socket accepts right now, and ignores errors. The caller must
  // still call flush() later, which sends the rest and reports a broken connection.
  void send_early();
  size_t queued_bytes() const { return stream_.unsent_bytes(); }

 private:
  void on_ready(Events events) override;
  void on_dialed(Dialer::Result result);
  void on_established();
  void read_some();
  bool dispatch_frames(std::string_view& bytes, std::string& error);
  void close_with_error(const std::string& why);
  void update_watched_events();

  Platform& platform_;
  ConnectionOwner& owner_;
  const GroupId group_;
  const uint64_t tag_;
  bool accepts_all_groups_ = false;
  uint64_t frame_group_id_ = 0;
  std::unique_ptr<Dialer> dialer_;  // set only while the connection is being opened
  Time begun_at_;
  TlsTarget tls_;
  Stream stream_;
  TlsFailure tls_failure_ = TlsFailure::kNone;
  bool was_refused_ = false;
  bool is_host_unknown_ = false;
  bool has_found_listener_ = false;
  bool connected_ = false;  // established, including the TLS handshake
  bool reading_ = true;
  bool of_client_ = false;
  bool is_kept_alive_ = false;
  int keep_alive_count_ = 0;  // how many were sent since the last byte arrived
  uint16_t version_ = kWireVersion;
  size_t frame_bytes_max_ = kFrameBytesMax;
  const size_t* read_bytes_max_ = nullptr;  // see limit_reads(); null: no limit

  Envelope envelope_;        // the last received frame; kept here to reuse its memory
  net::NetMessage message_;  // the last received net frame; kept here to reuse its memory
};

}  // namespace tally
