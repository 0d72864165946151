#include "sim/server/platform/sim_tls.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace tally::sim {

namespace {

constexpr std::string_view kCertificatePrefix = "/tls/";
// A greeting begins with this byte instead if the sender refuses the other's certificate.
constexpr char kTlsAlertByte = 0x15;

// Returns the URI in `certificate`, for a program with these credentials and the certificate `own`.
// REQUIRES: both certificates are valid.
std::string uri_in(std::string_view certificate, const TlsCredentials& credentials,
                   std::string_view own) {
  const size_t cluster_at = kCertificatePrefix.size() + 2;
  const size_t owner_at = own.find('/', cluster_at) + 1;
  if (!certificate.substr(cluster_at).starts_with(own.substr(cluster_at, owner_at - cluster_at))) {
    return fmt::format("tally://{}", certificate.substr(cluster_at));
  }
  const std::string uri = credentials.uri_of(NodeId(1));
  return uri.substr(0, uri.rfind("node/")).append(certificate.substr(owner_at));
}

std::string issued_by(CertificateIssuer issuer) {
  return fmt::format("{}{}/{}", kCertificatePrefix, issuer.authority,
                     issuer.is_of_other_cluster ? "other" : "ours");
}

class SimTlsSession final : public TlsSession {
 public:
  SimTlsSession(const TlsCredentials& credentials, std::string certificate, Socket& socket)
      : TlsSession(credentials),
        own_credentials_(credentials),
        own_(std::move(certificate)),
        socket_(socket) {}

  Arrived decrypt(std::string_view bytes) override {
    if (!is_handshake_done()) {
      const std::string_view part = bytes.substr(0, kTlsGreetingBytes - greeting_.size());
      greeting_ += part;
      bytes.remove_prefix(part.size());
      if (greeting_.size() == kTlsGreetingBytes) on_greeting();
    }
    if (!error_.empty()) return {SocketStatus::kFailed};
    if (bytes.empty()) return {SocketStatus::kWouldBlock};
    has_received_ = true;
    return {SocketStatus::kOk, bytes};
  }

  Sent send(std::string_view bytes) override {
    const SocketStatus status = flush();
    return status == SocketStatus::kOk ? socket_.send(bytes) : Sent{status};
  }

  void end() override {}

 private:
  void send_greeting() override {
    has_greeted_ = true;
    unsent_ = tls_greeting(own_);
    if (certificate_refused_) unsent_[0] = kTlsAlertByte;
    flush();
  }

  std::string_view peer_certificate() const {
    return std::string_view(greeting_).substr(1, greeting_.find(' ') - 1);
  }
  TlsCredentials::Uris peer_uris() const override {
    return {uri_in(peer_certificate(), own_credentials_, own_)};
  }

  void on_greeting() {
    const size_t authority_end = kCertificatePrefix.size() + 2;
    if (!peer_certificate().starts_with(kCertificatePrefix)) {
      error_ = "TLS: this is no handshake";
      return;
    }
    certificate_refused_ = greeting_[0] == kTlsAlertByte ||
                           !peer_certificate().starts_with(own_.substr(0, authority_end));
    if (!has_greeted_) send_greeting();
    if (!certificate_refused_) return finish_handshake(/*has_certificate=*/true);
    error_ = "the certificates are from different authorities";
  }

  SocketStatus flush() {
    while (!unsent_.empty()) {
      const Sent sent = socket_.send(unsent_);
      if (sent.status != SocketStatus::kOk) return sent.status;
      unsent_.erase(0, sent.count);
    }
    return SocketStatus::kOk;
  }

  const TlsCredentials& own_credentials_;
  const std::string own_;
  Socket& socket_;
  std::string unsent_;    // of this side's greeting
  std::string greeting_;  // of the other side
  bool has_greeted_ = false;
};

}  // namespace

std::string certificate_of(NodeId node, CertificateIssuer issuer) {
  return fmt::format("{}/node/{}", issued_by(issuer), node.value());
}

std::string certificate_of(Permission permission, CertificateIssuer issuer) {
  return fmt::format("{}/client/{}", issued_by(issuer), to_string(permission));
}

std::string tls_greeting(std::string_view certificate) {
  return fmt::format("{}{:{}}", kTlsHandshakeByte, certificate, kTlsGreetingBytes - 1);
}

std::string SimCredentials::load() {
  expires_at_ = uint64_t{1} << 40;
  return owner_error({uri_in(directory_, *this, directory_)});
}

std::unique_ptr<TlsSession> SimCredentials::new_session(Socket& socket,
                                                        bool /*needs_certificate*/) const {
  return std::make_unique<SimTlsSession>(*this, directory_, socket);
}

}  // namespace tally::sim
