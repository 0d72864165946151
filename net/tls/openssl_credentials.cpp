#include "net/tls/openssl_credentials.h"

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <string_view>
#include <utility>
#include <vector>

#include "core/check.h"
#include "net/tls/openssl_session.h"

namespace tally {
namespace {

// Allow only fast TLS key exchange algorithms, so that an attacker cannot overload us with slow
// ones. All TLS 1.3 programs support P-256 (RFC 8446, section 9.1).
constexpr const char* kKeyExchangeGroups = "X25519:P-256";

// If the private key is encrypted, OpenSSL asks for the passphrase on the terminal by default, and
// blocks. This function prevents that, so that loading the key fails instead.
int no_passphrase(char* /*buffer*/, int /*size*/, int /*writes*/, void* /*data*/) { return -1; }

// Returns the description of the last OpenSSL error.
std::string last_error() {
  const char* data = nullptr;
  int flags = 0;
  const unsigned long code = ERR_peek_last_error_all(nullptr, nullptr, nullptr, &data, &flags);
  if ((flags & ERR_TXT_STRING) != 0 && data != nullptr && *data != '\0') return data;
  const char* reason = ERR_reason_error_string(code);
  return reason == nullptr ? "unknown error" : reason;
}

uint64_t expiry_of(const X509* certificate) {
  constexpr int64_t kDaySeconds = int64_t{24} * 3600;
  ASN1_TIME* epoch = ASN1_TIME_set(nullptr, 0);
  int days = 0;
  int seconds = 0;
  ASN1_TIME_diff(&days, &seconds, epoch, X509_get0_notAfter(certificate));
  ASN1_TIME_free(epoch);
  return static_cast<uint64_t>(std::max<int64_t>(days * kDaySeconds + seconds, 1));
}

// Returns the earliest end of validity from the context's certificate up to its authority.
uint64_t first_expiry(SSL_CTX* context) {
  X509* own = SSL_CTX_get0_certificate(context);
  uint64_t first = expiry_of(own);
  STACK_OF(X509)* intermediates = nullptr;
  SSL_CTX_get0_chain_certs(context, &intermediates);
  X509_STORE_CTX* check = X509_STORE_CTX_new();
  if (check != nullptr &&
      X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(context), own, intermediates) == 1 &&
      X509_verify_cert(check) == 1) {
    const STACK_OF(X509)* chain = X509_STORE_CTX_get0_chain(check);
    for (int i = 0; i < sk_X509_num(chain); ++i) {
      first = std::min(first, expiry_of(sk_X509_value(chain, i)));
    }
  }
  X509_STORE_CTX_free(check);
  return first;
}

// Returns why a peer that trusts the authorities of `peer` would refuse the certificate of `own` in
// the role `purpose`, or an empty string.
std::string purpose_error(SSL_CTX* own, SSL_CTX* peer, int purpose) {
  STACK_OF(X509)* intermediates = nullptr;
  SSL_CTX_get0_chain_certs(own, &intermediates);
  X509_STORE_CTX* check = X509_STORE_CTX_new();
  CHECK(check != nullptr && X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(peer),
                                                SSL_CTX_get0_certificate(own), intermediates) == 1);
  X509_STORE_CTX_set_purpose(check, purpose);
  X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(check),
                                   SSL_CTX_get_security_level(peer));
  std::string error;
  if (X509_verify_cert(check) != 1) {
    error = X509_verify_cert_error_string(X509_STORE_CTX_get_error(check));
    if (X509_STORE_CTX_get_error_depth(check) > 0) error += ", in a certificate that signs it";
  }
  X509_STORE_CTX_free(check);
  return error;
}

// Lets `context` connect to itself in memory. This finds what else peers would, such as a kind of
// key that TLS 1.3 cannot use.
std::string self_handshake_error(SSL_CTX* context) {
  SSL* client = SSL_new(context);
  SSL* server = SSL_new(context);
  BIO* client_end = nullptr;
  BIO* server_end = nullptr;
  constexpr size_t kFlightBytesMax = size_t{256} << 10;
  CHECK(client != nullptr && server != nullptr &&
        BIO_new_bio_pair(&client_end, kFlightBytesMax, &server_end, kFlightBytesMax) == 1);
  SSL_set_bio(client, client_end, client_end);
  SSL_set_bio(server, server_end, server_end);
  SSL_set_connect_state(client);
  SSL_set_accept_state(server);
  ERR_clear_error();
  for (SSL* side : {client, server, client, server}) {
    if (ERR_peek_error() == 0) SSL_do_handshake(side);
  }
  std::string error = SSL_is_init_finished(server) == 1 ? "" : last_error();
  SSL_free(client);
  SSL_free(server);
  return error;
}

// Returns why peers would refuse the certificate of `context`, or an empty string.
std::string peers_objection(SSL_CTX* context, bool is_node) {
  std::string error = purpose_error(context, context, X509_PURPOSE_SSL_CLIENT);
  if (!error.empty()) {
    return fmt::format(
        "nodes would refuse connections from its owner ({}). It must be valid for clientAuth",
        error);
  }
  if (!is_node) return {};
  error = purpose_error(context, context, X509_PURPOSE_SSL_SERVER);
  if (!error.empty()) {
    return fmt::format("nobody would connect to its owner ({}). It must be valid for serverAuth",
                       error);
  }
  error = self_handshake_error(context);
  return error.empty() ? "" : fmt::format("a handshake of TLS 1.3 fails with it ({})", error);
}

}  // namespace

void OpenSslCredentials::FreeContext::operator()(SSL_CTX* context) const { SSL_CTX_free(context); }

std::string OpenSslCredentials::load() {
  const std::string certificate = directory_ + "/tls.crt";
  const std::string key = directory_ + "/tls.key";
  const std::string authorities = directory_ + "/ca.crt";
  for (const std::string& path : {certificate, key, authorities}) {
    const FileContent file = platform_.read_file(path);
    if (file.status != FileContent::Status::kOk) {
      return fmt::format("{}: {}. The directory must contain tls.crt, tls.key and ca.crt", path,
                         file.error);
    }
  }
  Context fresh(SSL_CTX_new(TLS_method()));
  CHECK(fresh != nullptr, "SSL_CTX_new: {}", last_error());
  SSL_CTX* context = fresh.get();
  SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION);
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  // Free the buffers of idle connections. Otherwise, each connection would permanently use two
  // buffers of 16 KiB.
  SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
  SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
  SSL_CTX_set_default_passwd_cb(context, no_passphrase);

  ERR_clear_error();
  if (SSL_CTX_set1_groups_list(context, kKeyExchangeGroups) != 1) {
    return fmt::format("OpenSSL on this computer does not support the key exchange groups {} ({})",
                       kKeyExchangeGroups, last_error());
  }
  if (SSL_CTX_load_verify_file(context, authorities.c_str()) != 1) {
    return fmt::format("{}: no certificates in PEM format ({})", authorities, last_error());
  }
  if (SSL_CTX_use_certificate_chain_file(context, certificate.c_str()) != 1) {
    const bool is_refused = ERR_GET_LIB(ERR_peek_error()) == ERR_LIB_SSL;
    return fmt::format("{}: {} ({})", certificate,
                       is_refused ? "the certificate's key or signature is too weak"
                                  : "no certificate in PEM format",
                       last_error());
  }
  // OpenSSL has a slot for each type of key, so it takes a key of another type without a word.
  if (SSL_CTX_use_PrivateKey_file(context, key.c_str(), SSL_FILETYPE_PEM) != 1 ||
      SSL_CTX_check_private_key(context) != 1) {
    return fmt::format(
        "{}: not the private key of {}, or the key is protected by a passphrase ({})", key,
        certificate, last_error());
  }
  // Check this program's own certificate now. If it has expired, or was not signed by a trusted
  // authority, all other programs would refuse it, and the reason would be harder to find.
  if (SSL_CTX_build_cert_chain(
          context, SSL_BUILD_CHAIN_FLAG_UNTRUSTED | SSL_BUILD_CHAIN_FLAG_NO_ROOT) != 1) {
    return fmt::format("{}: not valid according to the certificate authorities in {} ({})",
                       certificate, authorities, last_error());
  }
  if (std::string error = owner_error(uris_in(SSL_CTX_get0_certificate(context))); !error.empty()) {
    return error;
  }
  const std::string objection = peers_objection(context, self_ != kNoNode);
  if (!objection.empty()) return fmt::format("{}: {}", certificate, objection);
  breaks_with_previous_ =
      context_ != nullptr &&
      !(purpose_error(context, context_.get(), X509_PURPOSE_SSL_CLIENT).empty());
  expires_at_ = first_expiry(context);
  context_ = std::move(fresh);
  return {};
}

std::unique_ptr<TlsSession> OpenSslCredentials::new_session(Socket& socket,
                                                            bool needs_certificate) const {
  return std::make_unique<OpenSslSession>(*this, new_ssl(), socket, needs_certificate);
}

SSL* OpenSslCredentials::new_ssl() const {
  SSL* ssl = SSL_new(context_.get());
  CHECK(ssl != nullptr, "SSL_new: {}", last_error());
  return ssl;
}

}  // namespace tally
