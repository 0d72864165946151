// OpenSslSession: a TlsSession that speaks real TLS. OpenSSL never touches the socket. It reads
// from and writes to buffers, so that one call of the socket can transfer many TLS records.
#pragma once

#include <openssl/types.h>

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "net/tls/session.h"

struct bio_method_st;

namespace tally {

TlsCredentials::Uris uris_in(const X509* certificate);

class OpenSslSession final : public TlsSession {
 public:
  // Takes ownership of `ssl`.
  OpenSslSession(const TlsCredentials& credentials, SSL* ssl, Socket& socket,
                 bool needs_certificate);
  ~OpenSslSession() override;

  Arrived decrypt(std::string_view bytes) override;
  Sent send(std::string_view bytes) override;
  void end() override;

 private:
  void send_greeting() override;
  TlsCredentials::Uris peer_uris() const override;

  static OpenSslSession& of(BIO* bio);
  static bio_method_st* make_method();
  void set_error();
  SocketStatus send_output();

  Socket& socket_;
  SSL* const ssl_;
  std::string_view input_;   // received bytes that OpenSSL has not read yet; empty between calls
  std::string output_;       // encrypted bytes that are waiting to be sent
  size_t output_begin_ = 0;  // how many bytes of output_ were already sent
  // How many bytes of the caller's plain text were encrypted into output_. send() returns this
  // number once all of output_ has been sent.
  size_t encrypted_bytes_ = 0;
  uint64_t bytes_since_rekey_ = 0;  // how many bytes were encrypted with the current key
};

}  // namespace tally
