// Stream: a socket with its buffers, with or without TLS. The connections of all three protocols
// are built on it. It never waits, and does not interpret the bytes.
//
// Sending: the owner appends to `out`, and calls flush() once per turn, so that one system call
// sends many messages. There is no limit, so the owner must watch unsent_bytes().
//
// Receiving: most messages arrive whole, so the owner parses the bytes where receive() has left
// them. Only what it cannot use yet is copied to `in`.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "net/system/socket.h"
#include "net/tls/credentials.h"
#include "net/tls/session.h"

namespace tally {

class Stream {
 public:
  // If the socket is full and `out` has this many bytes, flush() sets them aside and empties `out`.
  static constexpr size_t kBlockBytes = size_t{64} << 10;

  // An empty buffer keeps its memory only up to this size. The owner can allow more for `out`.
  static constexpr size_t kKeptCapacity = 512;

  explicit Stream(size_t kept_capacity = kKeptCapacity) : kept_capacity_(kept_capacity) {}

  // REQUIRES: !is_open().
  void open(std::unique_ptr<Socket> socket);
  // Closes the socket, and drops what is in the buffers.
  void close();
  bool is_open() const { return socket_ != nullptr; }
  // The other side. It stays known after close(), because commands may outlive their connection.
  const SocketAddress& remote_address() const { return remote_address_; }
  Origin origin() const { return remote_address_.origin(); }

  void set_unacknowledged_timeout(Duration time) { socket_->set_unacknowledged_timeout(time); }
  // Like Socket::watch(), but does nothing if the stream is closed or nothing would change.
  void watch(Events events, Watcher& watcher);
  // Makes the next poll report an edge-triggered socket again if it is still ready.
  void watch_again() { socket_->watch(events_, *watcher_); }

  // ---- Receiving

  // Returns new bytes, decrypted if necessary. They are valid until the next receive() on any
  // stream. With TLS, there can be more than `bytes_max`.
  Arrived receive(size_t bytes_max);
  // Returns all input that is not used up: `in`, followed by the `bytes` that have just arrived.
  std::string_view input_with(std::string_view bytes) {
    return in.empty() ? bytes : in.append(bytes);
  }
  // Makes `rest` the content of `in`.
  // REQUIRES: `in` is empty, or `rest` is its end.
  void keep_input(std::string_view rest);

  // ---- Sending

  // Sends as much as the socket takes. Returns false if the connection has failed.
  bool flush();
  size_t unsent_bytes() const { return block_bytes_ + out.size() - sent_bytes_; }
  // The size of the blocks that flush() has set aside because the other side does not read.
  size_t block_bytes() const { return block_bytes_; }
  // With TLS, announces that no more data will follow. Some programs report an error if a
  // connection is closed without this.
  void announce_end();
  // After the bytes that flush() has sent, the other side sees the end of the stream.
  void end_sending();

  // Says why receive() or flush() has failed.
  std::string close_reason() const;

  // ---- TLS. `credentials` must outlive the stream.

  // Makes this incoming connection accept TLS as well as unencrypted data. The first byte decides.
  // REQUIRES: nothing was received yet.
  void accept_tls(TlsCredentials& credentials, bool needs_certificate = true);
  // Starts a handshake on this outgoing connection. The other side must prove that it is `node`.
  void begin_tls(const TlsCredentials& credentials, NodeId node);
  // Returns true if this stream uses TLS, even if the handshake is not complete yet.
  bool has_tls() const { return tls_ != nullptr; }
  // During a handshake, call receive() whenever the socket is readable, and send nothing.
  bool is_handshaking() const { return has_tls() && !tls_->is_handshake_done(); }
  // Returns the owner of the other side's certificate, or null if it has shown none.
  // REQUIRES: has_tls() and not is_handshaking().
  const TlsIdentity* identity() const { return tls_->identity(); }
  // Returns the URIs in the other side's certificate as text for error messages.
  // REQUIRES: has_tls() and not is_handshaking().
  std::string certificate_uris() const { return tls_->certificate_uris(); }
  // After receive() or flush() has failed, says whether TLS was the reason.
  TlsFailure tls_failure() const { return has_tls() ? tls_->tls_failure() : TlsFailure::kNone; }

  std::string in;   // received, but not used yet
  std::string out;  // the newest bytes to send

 private:
  Arrived receive_first(std::string_view bytes);

  const size_t kept_capacity_;
  std::unique_ptr<Socket> socket_;
  std::unique_ptr<TlsSession> tls_;  // null: the stream does not use TLS
  // For the handshake of an incoming connection. Null once it is done, or if there will be none.
  TlsCredentials* credentials_ = nullptr;
  Watcher* watcher_ = nullptr;
  std::vector<std::string> blocks_;  // to be sent before `out`, oldest first
  size_t block_bytes_ = 0;
  size_t sent_bytes_ = 0;  // of the oldest block, or of `out` if there is none
  SocketAddress remote_address_;
  Events events_ = 0;
  bool needs_certificate_ = true;
  bool failed_in_send_ = false;
  SocketStatus failure_ = SocketStatus::kOk;
};

}  // namespace tally
