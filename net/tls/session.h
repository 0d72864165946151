// TlsSession: the TLS state of one connection. TlsCredentials::new_session() returns one.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "net/system/socket.h"
#include "net/tls/credentials.h"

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
  explicit TlsSession(const TlsCredentials& credentials) : credentials_(credentials) {}
  virtual ~TlsSession() = default;
  TlsSession(const TlsSession&) = delete;
  TlsSession& operator=(const TlsSession&) = delete;

  // Starts the handshake on a connection that this program has opened to `node`.
  void begin(NodeId node) {
    wanted_node_ = node;
    send_greeting();
  }

  // Decrypts `bytes`, which the socket has received. The result is valid until the next call for
  // any session of this thread. With kFailed, error() has the reason.
  virtual Arrived decrypt(std::string_view bytes) = 0;
  // Like Socket::send(). After kWouldBlock, the next call must begin with the same bytes.
  virtual Sent send(std::string_view bytes) = 0;
  // Announces that no more data will follow.
  virtual void end() = 0;

  bool is_handshake_done() const { return handshake_done_; }
  const TlsIdentity* identity() const { return identity_ ? &*identity_ : nullptr; }
  std::string certificate_uris() const { return TlsCredentials::uris_text(peer_uris()); }
  const std::string& error() const { return error_; }
  TlsFailure tls_failure() const {
    if (has_received_) return TlsFailure::kNone;
    return certificate_refused_ ? TlsFailure::kCertificate : TlsFailure::kNoHandshake;
  }

 protected:
  // Call this when the handshake is complete. Sets `error_` if the wrong node has answered.
  void finish_handshake(bool has_certificate);

  bool has_received_ = false;
  bool certificate_refused_ = false;  // one side has rejected the certificate of the other
  std::string error_;                 // why the connection has failed; empty: it has not

 private:
  virtual void send_greeting() = 0;
  virtual TlsCredentials::Uris peer_uris() const = 0;

  const TlsCredentials& credentials_;
  NodeId wanted_node_;  // the node whose certificate is expected; kNoNode: any
  bool handshake_done_ = false;
  std::optional<TlsIdentity> identity_;  // the owner of the other side's certificate
};

}  // namespace tally
