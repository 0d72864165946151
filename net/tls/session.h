// TlsSession: the TLS state of one connection. OpenSSL never touches the socket. It reads from and
// writes to buffers, so that one call of the socket can transfer many TLS records.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "net/system/socket.h"
#include "net/tls/credentials.h"

struct bio_method_st;

namespace tally {

// Every TLS connection begins with this byte, but no Tally frame and no Redis command does.
inline constexpr char kTlsHandshakeByte = 0x16;

// What went wrong, if anything, while setting up TLS on a connection.
enum class TlsFailure : uint8_t {
  kNone,  // no failure, no TLS, or data was received before the failure
  // The TLS handshake was not completed, perhaps because the other side does not support TLS.
  kNoHandshake,
  // This program has rejected the peer's certificate, or the peer has rejected this program's. In
  // both cases, the peer has processed none of the data that this program sent.
  kCertificate,
};

class TlsSession {
 public:
  // The session waits for the other side's handshake, unless begin() is called. `credentials` and
  // `socket` must outlive it.
  TlsSession(const TlsCredentials& credentials, Socket& socket, bool needs_certificate);
  ~TlsSession();
  TlsSession(const TlsSession&) = delete;
  TlsSession& operator=(const TlsSession&) = delete;

  // Starts the handshake on a connection that this program has opened to `node`.
  void begin(NodeId node);
  // Decrypts `bytes`, which the socket has received. The result is valid until the next call for
  // any session of this thread. With kFailed, error() has the reason.
  Arrived decrypt(std::string_view bytes);
  // Like Socket::send(). After kWouldBlock, the next call must begin with the same bytes.
  Sent send(std::string_view bytes);
  // Announces that no more data will follow.
  void end();

  bool is_handshake_done() const { return handshake_done_; }
  const TlsIdentity* identity() const { return identity_ ? &*identity_ : nullptr; }
  std::string certificate_uris() const;
  const std::string& error() const { return error_; }
  TlsFailure tls_failure() const {
    if (has_received_) return TlsFailure::kNone;
    return certificate_refused_ ? TlsFailure::kCertificate : TlsFailure::kNoHandshake;
  }

 private:
  static TlsSession& of(BIO* bio);
  static bio_method_st* make_method();
  void finish_handshake();
  void set_error();
  SocketStatus send_output();

  const TlsCredentials& credentials_;
  Socket& socket_;
  SSL* const ssl_;
  NodeId wanted_node_;       // the node whose certificate is expected; kNoNode: any
  std::string_view input_;   // received bytes that OpenSSL has not read yet; empty between calls
  std::string output_;       // encrypted bytes that are waiting to be sent
  size_t output_begin_ = 0;  // how many bytes of output_ were already sent
  // How many bytes of the caller's plain text were encrypted into output_. send() returns this
  // number once all of output_ has been sent.
  size_t encrypted_bytes_ = 0;
  uint64_t bytes_since_rekey_ = 0;  // how many bytes were encrypted with the current key
  bool handshake_done_ = false;     // the handshake is complete
  bool has_received_ = false;
  bool certificate_refused_ = false;     // one side has rejected the certificate of the other
  std::optional<TlsIdentity> identity_;  // the owner of the other side's certificate
  std::string error_;                    // why the connection has failed; empty: it has not
};

}  // namespace tally
