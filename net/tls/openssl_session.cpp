#include "net/tls/openssl_session.h"

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <array>
#include <utility>

#include "core/check.h"

namespace tally {
namespace {

// The maximum number of bytes that are encrypted at once. The limit saves memory, because encrypted
// bytes must be stored until they are sent.
constexpr size_t kEncryptBytesMax = size_t{64} << 10;
// The connection is closed if more encrypted bytes than this are waiting to be sent. OpenSSL
// answers some TLS messages automatically. Without the limit, an attacker could fill the memory by
// sending many such messages and never reading the answers.
constexpr size_t kOutputBytesMax = 2 * kEncryptBytesMax;
// After use, a buffer with more capacity than this is freed. Smaller buffers are kept for reuse.
constexpr size_t kKeptCapacityMax = 512;
// The connection changes its encryption key after this many bytes (32 GiB). This leaves a wide
// margin: one AES-GCM key is safe for about 360 GiB (RFC 8446, section 5.5).
constexpr uint64_t kRekeyAfterBytes = uint64_t{32} << 30;
// The TLS alert codes that mean "your certificate is rejected or missing" (RFC 8446, section 6.2).
constexpr std::array kCertificateAlerts = {42, 43, 44, 45, 46, 48, 49, 116};

}  // namespace

TlsCredentials::Uris uris_in(const X509* certificate) {
  TlsCredentials::Uris uris;
  auto* names = static_cast<GENERAL_NAMES*>(
      X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr));
  for (int i = 0; i < sk_GENERAL_NAME_num(names); ++i) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(names, i);
    if (name->type != GEN_URI) continue;
    const ASN1_IA5STRING* uri = name->d.uniformResourceIdentifier;
    uris.emplace_back(reinterpret_cast<const char*>(ASN1_STRING_get0_data(uri)),
                      static_cast<size_t>(ASN1_STRING_length(uri)));
  }
  GENERAL_NAMES_free(names);
  return uris;
}

OpenSslSession::OpenSslSession(const TlsCredentials& credentials, SSL* ssl, Socket& socket,
                               bool needs_certificate)
    : TlsSession(credentials), socket_(socket), ssl_(ssl) {
  static BIO_METHOD* const method = make_method();
  BIO* bio = BIO_new(method);
  CHECK(bio != nullptr);
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  SSL_set_bio(ssl_, bio, bio);
  SSL_set_accept_state(ssl_);
  if (!needs_certificate) SSL_set_verify(ssl_, SSL_VERIFY_PEER, nullptr);
}

OpenSslSession::~OpenSslSession() { SSL_free(ssl_); }

void OpenSslSession::send_greeting() {
  SSL_set_connect_state(ssl_);
  decrypt({});
}

Arrived OpenSslSession::decrypt(std::string_view bytes) {
  static thread_local std::string buffer(Socket::kReceiveBytesMax + SSL3_RT_MAX_PACKET_SIZE, '\0');
  input_ = bytes;
  size_t count = 0;
  size_t more = 0;
  ERR_clear_error();
  // Leave no decrypted data in OpenSSL's buffers. epoll watches only the socket, so it would not
  // wake the caller for such data.
  while (SSL_read_ex(ssl_, buffer.data() + count, buffer.size() - count, &more) == 1) {
    count += more;
  }
  const int reason = SSL_get_error(ssl_, 0);
  if (reason == SSL_ERROR_ZERO_RETURN) {
    // The other side has announced that it will send no more data. Close the receiving direction
    // of the socket, so that the next recv() returns 0, as on a connection without TLS.
    socket_.end_receiving();
  } else if (reason != SSL_ERROR_WANT_READ) {
    set_error();
  }
  if (!is_handshake_done() && SSL_is_init_finished(ssl_) == 1) {
    finish_handshake(SSL_get0_peer_certificate(ssl_) != nullptr);
  }
  const bool sent = send_output() == SocketStatus::kOk;
  if (!sent && output_.size() > kOutputBytesMax) {
    error_ = "it keeps sending, but does not read the TLS replies";
  }
  if (!error_.empty()) return {SocketStatus::kFailed};
  if (count == 0) return {SocketStatus::kWouldBlock};
  has_received_ = true;
  return {SocketStatus::kOk, {buffer.data(), count}};
}

Sent OpenSslSession::send(std::string_view bytes) {
  if (encrypted_bytes_ == 0) {
    ERR_clear_error();
    size_t written = 0;
    if (bytes_since_rekey_ > kRekeyAfterBytes) {
      SSL_key_update(ssl_, SSL_KEY_UPDATE_NOT_REQUESTED);
      bytes_since_rekey_ = 0;
    }
    const size_t count = std::min(bytes.size(), kEncryptBytesMax);
    if (SSL_write_ex(ssl_, bytes.data(), count, &written) != 1) {
      set_error();
      return {SocketStatus::kFailed};
    }
    encrypted_bytes_ = written;
    bytes_since_rekey_ += written;
  }
  if (const SocketStatus status = send_output(); status != SocketStatus::kOk) return {status};
  return {SocketStatus::kOk, std::exchange(encrypted_bytes_, 0)};
}

void OpenSslSession::end() {
  if (!is_handshake_done() || !error_.empty()) return;
  SSL_shutdown(ssl_);
  send_output();
}

TlsCredentials::Uris OpenSslSession::peer_uris() const {
  return uris_in(SSL_get0_peer_certificate(ssl_));
}

OpenSslSession& OpenSslSession::of(BIO* bio) {
  return *static_cast<OpenSslSession*>(BIO_get_data(bio));
}

BIO_METHOD* OpenSslSession::make_method() {
  BIO_METHOD* method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "tally");
  CHECK(method != nullptr);
  BIO_meth_set_read(method, [](BIO* bio, char* to, int size) {
    std::string_view& input = of(bio).input_;
    BIO_clear_retry_flags(bio);
    if (input.empty()) {
      BIO_set_retry_read(bio);
      return -1;
    }
    const size_t count = input.copy(to, static_cast<size_t>(size));
    input.remove_prefix(count);
    return static_cast<int>(count);
  });
  BIO_meth_set_write(method, [](BIO* bio, const char* from, int size) {
    of(bio).output_.append(from, static_cast<size_t>(size));
    return size;
  });
  BIO_meth_set_ctrl(method, [](BIO* /*bio*/, int command, long /*number*/, void* /*data*/) {
    return command == BIO_CTRL_FLUSH ? 1L : 0L;
  });
  return method;
}

// Stores a description of the last OpenSSL error in error_.
void OpenSslSession::set_error() {
  const unsigned long code = ERR_peek_last_error();
  const int alert = ERR_GET_REASON(code) - SSL_AD_REASON_OFFSET;
  const long verified = SSL_get_verify_result(ssl_);
  if (verified != X509_V_OK) {
    certificate_refused_ = true;
    error_ = fmt::format("this program refuses its certificate: {}",
                         X509_verify_cert_error_string(verified));
  } else if (std::find(kCertificateAlerts.begin(), kCertificateAlerts.end(), alert) !=
             kCertificateAlerts.end()) {
    certificate_refused_ = true;
    error_ =
        fmt::format("it refuses this program's certificate: {}", SSL_alert_desc_string_long(alert));
  } else {
    const char* reason = ERR_reason_error_string(code);
    error_ = fmt::format("TLS: {}", reason == nullptr ? "unknown error" : reason);
  }
}

// Sends as many bytes of output_ as the socket accepts. Returns kOk if all of them were sent.
SocketStatus OpenSslSession::send_output() {
  while (output_begin_ < output_.size()) {
    const Sent sent = socket_.send(std::string_view(output_).substr(output_begin_));
    if (sent.status != SocketStatus::kOk) return sent.status;
    output_begin_ += sent.count;
  }
  output_begin_ = 0;
  output_.clear();
  if (output_.capacity() > kKeptCapacityMax) output_.shrink_to_fit();
  return SocketStatus::kOk;
}

}  // namespace tally
