// TLS without cryptography. Each side of a connection sends one greeting with its certificate, and
// all later bytes pass unchanged. So servers and clients decide about identities, permissions and
// plain connections as they really do, and a handshake takes its round trip.
//
// A certificate is only the name of its directory: "/tls/AUTHORITY/CLUSTER/OWNER". CLUSTER is
// "ours" or "other", so that a greeting has the same size for all names.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>

#include "net/tls/credentials.h"
#include "net/tls/session.h"

namespace tally::sim {

struct CertificateIssuer {
  bool is_of_other_cluster = false;
  char authority = 'A';  // each program trusts only its own
};

// These return the value for --tls.
std::string certificate_of(NodeId node, CertificateIssuer issuer = {});
std::string certificate_of(Permission permission, CertificateIssuer issuer = {});

inline constexpr size_t kTlsGreetingBytes = 96;
std::string tls_greeting(std::string_view certificate);

class SimCredentials final : public TlsCredentials {
 public:
  using TlsCredentials::TlsCredentials;

  std::string load() override;
  std::unique_ptr<TlsSession> new_session(Socket& socket, bool needs_certificate) const override;
};

}  // namespace tally::sim
