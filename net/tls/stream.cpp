#include "net/tls/stream.h"

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <optional>
#include <utility>

#include "core/check.h"
#include "net/system/loop.h"

namespace tally {
namespace {

constexpr size_t kReceiveBytesMax = size_t{128} << 10;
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
// Every TLS connection begins with this byte, but no Tally frame and no Redis command does. So the
// first byte shows whether a client uses TLS.
constexpr char kHandshakeByte = 0x16;
// The TLS alert codes that mean "your certificate is rejected or missing" (RFC 8446, section 6.2).
constexpr std::array kCertificateAlerts = {42, 43, 44, 45, 46, 48, 49, 116};

}  // namespace

// The TLS state of one connection. OpenSSL does not access the socket directly. It reads received
// bytes from input_ and writes encrypted bytes to output_, so that one system call can transfer
// many TLS records.
class Stream::Tls {
 public:
  Tls(const TlsCredentials& credentials, bool needs_certificate)
      : credentials_(credentials), ssl_(credentials.new_session()) {
    static BIO_METHOD* const method = make_method();
    BIO* bio = BIO_new(method);
    CHECK(bio != nullptr);
    BIO_set_data(bio, this);
    BIO_set_init(bio, 1);
    SSL_set_bio(ssl_, bio, bio);
    SSL_set_accept_state(ssl_);
    if (!needs_certificate) SSL_set_verify(ssl_, SSL_VERIFY_PEER, nullptr);
  }
  ~Tls() { SSL_free(ssl_); }
  Tls(const Tls&) = delete;
  Tls& operator=(const Tls&) = delete;

  // Starts the handshake on a connection that this program has opened to `node`.
  void begin(int fd, NodeId node) {
    wanted_node_ = node;
    SSL_set_connect_state(ssl_);
    std::string_view nothing;
    receive(fd, nothing);
  }

  // Decrypts the received `bytes`, and makes `bytes` point to the decrypted data. Returns the size
  // of this data, or -1 with errno set. EAGAIN means that no data can be decrypted yet.
  ssize_t receive(int fd, std::string_view& bytes) {
    static thread_local std::string buffer(kReceiveBytesMax + SSL3_RT_MAX_PACKET_SIZE, '\0');
    input_ = std::exchange(bytes, {});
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
      shutdown(fd, SHUT_RD);
    } else if (reason != SSL_ERROR_WANT_READ) {
      set_error();
    }
    if (!handshake_done_ && SSL_is_init_finished(ssl_) == 1) finish_handshake();
    const bool sent = send_output(fd);
    if (!sent && output_.size() > kOutputBytesMax) {
      error_ = "it keeps sending, but does not read the TLS replies";
    }
    if (!error_.empty()) {
      errno = EPROTO;
      return -1;
    }
    if (count == 0) {
      errno = EAGAIN;
      return -1;
    }
    has_received_ = true;
    bytes = {buffer.data(), count};
    return static_cast<ssize_t>(count);
  }

  ssize_t send(int fd, std::string_view bytes) {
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
        errno = EPROTO;
        return -1;
      }
      encrypted_bytes_ = written;
      bytes_since_rekey_ += written;
    }
    if (!send_output(fd)) return -1;
    return static_cast<ssize_t>(std::exchange(encrypted_bytes_, 0));
  }

  void end(int fd) {
    if (!handshake_done_ || !error_.empty()) return;
    SSL_shutdown(ssl_);
    send_output(fd);
  }

  bool is_handshake_done() const { return handshake_done_; }
  const TlsIdentity* identity() const { return identity_ ? &*identity_ : nullptr; }
  std::string certificate_uris() const {
    return TlsCredentials::uris_in(SSL_get0_peer_certificate(ssl_));
  }
  const std::string& error() const { return error_; }
  TlsFailure tls_failure() const {
    if (has_received_) return TlsFailure::kNone;
    return certificate_refused_ ? TlsFailure::kCertificate : TlsFailure::kNoHandshake;
  }

 private:
  static Tls& of(BIO* bio) { return *static_cast<Tls*>(BIO_get_data(bio)); }

  static BIO_METHOD* make_method() {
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

  void finish_handshake() {
    handshake_done_ = true;
    const X509* certificate = SSL_get0_peer_certificate(ssl_);
    if (certificate == nullptr) return;
    identity_ = credentials_.identity_of(certificate);
    if (wanted_node_ == kNoNode || identity_->node == wanted_node_) return;
    certificate_refused_ = true;
    error_ = fmt::format("its certificate is for {}, not for {}", certificate_uris(),
                         credentials_.uri_of(wanted_node_));
  }

  // Stores a description of the last OpenSSL error in error_.
  void set_error() {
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
      error_ = fmt::format("it refuses this program's certificate: {}",
                           SSL_alert_desc_string_long(alert));
    } else {
      const char* reason = ERR_reason_error_string(code);
      error_ = fmt::format("TLS: {}", reason == nullptr ? "unknown error" : reason);
    }
  }

  // Sends as many bytes of output_ as the socket accepts. Returns true if all of them were sent.
  bool send_output(int fd) {
    while (output_begin_ < output_.size()) {
      const ssize_t sent =
          ::send(fd, output_.data() + output_begin_, output_.size() - output_begin_, MSG_NOSIGNAL);
      if (sent < 0 && errno == EINTR) continue;
      if (sent < 0) return false;
      output_begin_ += static_cast<size_t>(sent);
    }
    output_begin_ = 0;
    output_.clear();
    if (output_.capacity() > kKeptCapacityMax) output_.shrink_to_fit();
    return true;
  }

  const TlsCredentials& credentials_;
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

Stream::Stream() = default;
Stream::~Stream() = default;
Stream::Stream(Stream&& other) noexcept = default;
Stream& Stream::operator=(Stream&& other) noexcept = default;

void Stream::begin_tls(int fd, const TlsCredentials& credentials, NodeId node) {
  tls_ = std::make_unique<Tls>(credentials, /*needs_certificate=*/true);
  tls_->begin(fd, node);
}

bool Stream::is_handshaking() const { return tls_ != nullptr && !tls_->is_handshake_done(); }
const TlsIdentity* Stream::identity() const { return tls_->identity(); }
std::string Stream::certificate_uris() const { return tls_->certificate_uris(); }

ssize_t Stream::receive(int fd, size_t bytes_max, std::string_view& bytes) {
  // All streams on this thread share one receive buffer, which saves memory. So the caller must
  // process or copy the received bytes before it calls receive() again.
  static thread_local std::string buffer(kReceiveBytesMax, '\0');
  if (credentials_ != nullptr && !credentials_->has_handshake_time(origin_)) {
    errno = EAGAIN;
    return -1;
  }
  const ssize_t received = recv(fd, buffer.data(), std::min(bytes_max, buffer.size()), 0);
  if (received <= 0) return received;
  bytes = {buffer.data(), static_cast<size_t>(received)};
  if (credentials_ != nullptr) return receive_first(fd, bytes);
  return tls_ == nullptr ? received : tls_->receive(fd, bytes);
}

// Handles the first bytes of an incoming connection. Detects whether the other side uses TLS, and
// if so, continues the TLS handshake.
ssize_t Stream::receive_first(int fd, std::string_view& bytes) {
  if (tls_ == nullptr && bytes.front() != kHandshakeByte) {
    credentials_->record_plain_connection(monotonic_now());
    credentials_ = nullptr;
    return static_cast<ssize_t>(bytes.size());
  }
  const Time begun = monotonic_now();
  if (tls_ == nullptr) tls_ = std::make_unique<Tls>(*credentials_, needs_certificate_);
  const ssize_t received = tls_->receive(fd, bytes);
  credentials_->spend_handshake_time(origin_, monotonic_now() - begun);
  if (tls_->is_handshake_done()) credentials_ = nullptr;
  return received;
}

ssize_t Stream::send(int fd, std::string_view bytes) {
  if (tls_ != nullptr) return tls_->send(fd, bytes);
  return ::send(fd, bytes.data(), bytes.size(), MSG_NOSIGNAL);
}

void Stream::end(int fd) {
  if (tls_ != nullptr) tls_->end(fd);
}

std::string Stream::close_reason(ssize_t result, std::string_view call) const {
  if (tls_ != nullptr && !tls_->error().empty()) return tls_->error();
  if (result < 0) return errno_text(call);
  if (is_handshaking()) {
    return "closed by the other end during the TLS handshake; perhaps it does not speak TLS";
  }
  return "closed by the other end";
}

TlsFailure Stream::tls_failure() const {
  return tls_ == nullptr ? TlsFailure::kNone : tls_->tls_failure();
}

}  // namespace tally
