// Stream: sends and receives data through a socket, with or without TLS. It never blocks, and does
// not own the socket.
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "net/tls/credentials.h"

namespace tally {

// What went wrong, if anything, while setting up TLS on a connection.
enum class TlsFailure : uint8_t {
  kNone,  // no failure, no TLS, or data was received before the failure
  // The TLS handshake was not completed, perhaps because the other side does not support TLS.
  kNoHandshake,
  // This program has rejected the peer's certificate, or the peer has rejected this program's. In
  // both cases, the peer has processed none of the data that this program sent.
  kCertificate,
};

class Stream {
 public:
  Stream();
  ~Stream();
  Stream(Stream&& other) noexcept;
  Stream& operator=(Stream&& other) noexcept;

  // Makes this incoming connection accept TLS as well as unencrypted data. `origin` is the remote
  // IP address. Pass `needs_certificate` = false to allow TLS without a client certificate.
  // REQUIRES: nothing was received yet, and `credentials` outlives the stream.
  void accept_tls(TlsCredentials& credentials, Origin origin, bool needs_certificate = true) {
    credentials_ = &credentials;
    origin_ = origin;
    needs_certificate_ = needs_certificate;
  }
  // Starts a TLS handshake (see is_handshaking()) on the outgoing connection `fd`. The other side
  // must have a certificate for `node`. `credentials` must outlive the stream.
  void begin_tls(int fd, const TlsCredentials& credentials, NodeId node);

  // Returns true if this stream uses TLS, even if the handshake is not complete yet.
  bool has_tls() const { return tls_ != nullptr; }
  // Returns true during a TLS handshake. Meanwhile, the caller must call receive() whenever the
  // socket is readable, and must not send anything.
  bool is_handshaking() const;
  // During the TLS handshake, the other side can prove its identity with a certificate. This
  // function returns that identity, or null if there was no certificate.
  // REQUIRES: has_tls() and not is_handshaking().
  const TlsIdentity* identity() const;
  // Returns the URIs in the other side's certificate as text for error messages.
  // REQUIRES: has_tls() and not is_handshaking().
  std::string certificate_uris() const;

  // Reads data from `fd` into `bytes`, decrypting it if necessary. Returns the number of bytes, 0
  // on EOF, or -1 with errno set. EAGAIN means that there is no data yet.
  // Warning: all streams on a thread share one buffer, so `bytes` is valid only until the next
  // receive().
  ssize_t receive(int fd, size_t bytes_max, std::string_view& bytes);
  // Sends as much of `bytes` as it can. Returns the number of bytes sent, or -1 with errno set.
  // After EAGAIN, wait until the socket is writable, and retry with data that begins with the same
  // bytes.
  // REQUIRES: `bytes` is not empty.
  ssize_t send(int fd, std::string_view bytes);
  // Announces to the other side that no more data will follow, if this stream uses TLS. Some
  // programs report an error if a connection is closed without this announcement.
  void end(int fd);

  // Returns the reason why the connection has ended. `result` is the return value of the last
  // system call, and `call` is its name ("recv" or "send").
  // REQUIRES: the connection has ended.
  std::string close_reason(ssize_t result, std::string_view call) const;
  // If TLS is the reason why the connection has ended, returns what went wrong. Otherwise, returns
  // TlsFailure::kNone.
  // REQUIRES: the connection has ended.
  TlsFailure tls_failure() const;

 private:
  class Tls;

  ssize_t receive_first(int fd, std::string_view& bytes);

  // The credentials for the TLS handshake of an incoming connection. Null once the handshake is
  // done, or if the other side does not use TLS.
  TlsCredentials* credentials_ = nullptr;
  Origin origin_;  // set by accept_tls()
  bool needs_certificate_ = true;
  std::unique_ptr<Tls> tls_;  // null: the stream does not use TLS
};

}  // namespace tally
