// Stream: sends and receives data through a socket, with or without TLS. It does not own the
// socket.
//
// receive() and send() work like the system calls recv() and send(), and never block. With TLS,
// they also decrypt and encrypt the data.
//
// epoll watches only the socket, so it cannot wake the caller for data that waits in OpenSSL's
// buffers. receive() therefore never leaves decrypted data behind in these buffers.
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "net/tls/credentials.h"

namespace tally {

// Says why a TLS connection could not be set up. A connection counts as set up once it has received
// data, so later failures are not reported here.
enum class TlsTrouble : uint8_t {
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

  // Enables TLS on an incoming connection. The other side may still choose not to use TLS. The
  // stream detects this from the first byte that it receives.
  // - `credentials` must outlive the stream.
  // - `origin` is the IP address of the other side.
  // - If `needs_certificate` is true, the other side must present a certificate when it uses TLS.
  // REQUIRES: nothing was received yet.
  void accept_tls(TlsCredentials& credentials, Origin origin, bool needs_certificate = true) {
    credentials_ = &credentials;
    origin_ = origin;
    needs_certificate_ = needs_certificate;
  }
  // Starts a TLS handshake on the outgoing connection `fd`. The other side must have a certificate
  // for `node`. `credentials` must outlive the stream.
  //
  // Until is_shaking_hands() returns false, the caller must call receive() whenever the socket is
  // readable, and must not send anything.
  void begin_tls(int fd, const TlsCredentials& credentials, NodeId node);

  // Returns true if this stream uses TLS, even if the handshake is not complete yet.
  bool has_tls() const { return tls_ != nullptr; }
  // Returns true during a TLS handshake.
  bool is_shaking_hands() const;
  // Returns the owner of the other side's certificate, or null if the other side has no
  // certificate.
  // REQUIRES: has_tls() and not is_shaking_hands().
  const TlsIdentity* identity() const;
  // Returns the URIs in the other side's certificate as text for error messages.
  // REQUIRES: has_tls() and not is_shaking_hands().
  std::string certificate_uris() const;

  // Reads up to `bytes_max` bytes from the socket, and decrypts them if the connection uses TLS.
  // `bytes` then points to the data, until this thread's next call of receive() on any stream.
  //
  // The result is as for recv(): the size of the data, 0 at the end of the stream, or -1 with errno
  // set. EAGAIN means that there is no data yet.
  ssize_t receive(int fd, size_t bytes_max, std::string_view& bytes);
  // Sends as much of `bytes` as it can without blocking. Returns the number of bytes sent, or -1
  // with errno set.
  //
  // After EAGAIN, call it again when the socket is writable. The data of that call must begin with
  // the same bytes.
  // REQUIRES: `bytes` is not empty.
  ssize_t send(int fd, std::string_view bytes);
  // Announces to the other side that no more data will follow, if this stream uses TLS. Some
  // programs report an error if a connection is closed without this announcement.
  void end(int fd);

  // Returns the reason why the connection has ended. `result` is the return value of the last
  // system call, and `call` is its name ("recv" or "send").
  // REQUIRES: the connection has ended.
  std::string why_ended(ssize_t result, std::string_view call) const;
  // If TLS is the reason why the connection has ended, returns what went wrong. Otherwise, returns
  // TlsTrouble::kNone.
  // REQUIRES: the connection has ended.
  TlsTrouble trouble() const;

 private:
  class Tls;

  ssize_t receive_first(int fd, std::string_view& bytes);

  // The credentials from accept_tls(), for as long as a TLS handshake may still need them. Null
  // once the handshake is complete, or once it is clear that the other side does not use TLS.
  TlsCredentials* credentials_ = nullptr;
  Origin origin_;  // set by accept_tls()
  bool needs_certificate_ = true;
  std::unique_ptr<Tls> tls_;  // null: the stream does not use TLS
};

}  // namespace tally
