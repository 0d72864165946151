// OpenSslCredentials: TlsCredentials that are real certificates.
#pragma once

#include <openssl/types.h>

#include <memory>
#include <string>

#include "net/tls/credentials.h"

namespace tally {

class OpenSslCredentials final : public TlsCredentials {
 public:
  using TlsCredentials::TlsCredentials;

  std::string load() override;
  std::unique_ptr<TlsSession> new_session(Socket& socket, bool needs_certificate) const override;

  // The caller owns the result.
  SSL* new_ssl() const;

 private:
  struct FreeContext {
    void operator()(SSL_CTX* context) const;
  };
  using Context = std::unique_ptr<SSL_CTX, FreeContext>;

  Context context_;  // null: load() was not successful yet
};

}  // namespace tally
