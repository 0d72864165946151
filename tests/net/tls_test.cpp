// Tests streams with TLS. All bytes must arrive in the correct order, and wrong certificates must
// be refused.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <utility>

#include "net/posix/posix_platform.h"
#include "net/tcp/stream.h"
#include "net/tls/openssl_credentials.h"
#include "tests/net/certificates.h"

namespace tally {
namespace {

using testing::HasSubstr;

// Two fake IP addresses for the tests: one of an unknown client, and one of another node in the
// cluster.
constexpr Origin kStranger(1);
constexpr Origin kOtherNode(2);

// A socket that reports a given remote address.
class SocketFrom final : public Socket {
 public:
  SocketFrom(std::unique_ptr<Socket> real, Origin origin)
      : real_(std::move(real)),
        address_(SocketAddress::v4(static_cast<uint32_t>(origin.value()), 1)) {}
  void watch(Events events, Watcher& watcher) override { real_->watch(events, watcher); }
  Arrived receive(size_t bytes_max) override { return real_->receive(bytes_max); }
  Sent send(std::string_view bytes) override { return real_->send(bytes); }
  void end_sending() override { real_->end_sending(); }
  void end_receiving() override { real_->end_receiving(); }
  SocketStatus connect_status() override { return SocketStatus::kOk; }
  void set_unacknowledged_timeout(Duration) override {}
  const SocketAddress& remote_address() const override { return address_; }

 private:
  const std::unique_ptr<Socket> real_;
  const SocketAddress address_;
};

// One end of a connection with TLS.
struct TlsEndpoint {
  explicit TlsEndpoint(const std::string& name, NodeId self = kNoNode)
      : credentials(platform, certificates().path(name), "tally", self) {
    EXPECT_EQ(credentials.load(), "");
  }

  // Takes over the socket `descriptor`, whose other end seems to have the address `origin`.
  void open(int descriptor, Origin origin = kStranger) {
    fd = descriptor;
    stream.open(std::make_unique<SocketFrom>(platform.adopt(fd), origin));
  }
  bool send(std::string_view bytes) {
    stream.out += bytes;
    return stream.flush();
  }

  // Reads up to `bytes_max` bytes, without waiting. Returns false if the connection is closed or
  // broken.
  bool receive(size_t bytes_max = SIZE_MAX) {
    const auto [status, bytes] = stream.receive(bytes_max);
    received += bytes;
    if (status == SocketStatus::kOk || status == SocketStatus::kWouldBlock) return true;
    if (error.empty()) error = stream.close_reason();
    return false;
  }

  PosixPlatform platform;
  OpenSslCredentials credentials;
  Stream stream;
  int fd = -1;
  std::string received;
  std::string error;
};

// Connects `client` and `server`, and begins the TLS handshake. `origin` is the IP address of the
// client.
void begin_handshake(TlsEndpoint& client, TlsEndpoint& server, uint64_t wanted_node,
                     Origin origin = kStranger) {
  int ends[2];
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
  client.open(ends[0]);
  server.open(ends[1], origin);
  server.stream.accept_tls(server.credentials);
  client.stream.begin_tls(client.credentials, NodeId(wanted_node));
}

void complete_handshake(TlsEndpoint& client, TlsEndpoint& server) {
  for (int i = 0; i < 5; ++i) {
    server.credentials.begin_turn();
    server.receive();
    client.receive();
  }
}

void connect(TlsEndpoint& client, TlsEndpoint& server, uint64_t wanted_node) {
  begin_handshake(client, server, wanted_node);
  complete_handshake(client, server);
}

TEST(Tls, ALargeTransferArrivesIntactDespiteAFullSocket) {
  TlsEndpoint client("good/client");
  TlsEndpoint server("good/node1", NodeId(1));
  connect(client, server, 1);
  ASSERT_FALSE(client.stream.is_handshaking()) << client.error << server.error;
  ASSERT_FALSE(server.stream.is_handshaking()) << client.error << server.error;
  EXPECT_EQ(server.stream.identity()->permission, Permission::kCount);
  EXPECT_EQ(client.stream.identity()->node, NodeId(1));

  std::string text;
  for (uint32_t i = 0; text.size() < 3'000'000; ++i) text += std::to_string(i * 2'654'435'761u);
  ASSERT_TRUE(client.send(text));
  EXPECT_GT(client.stream.unsent_bytes(), 0u) << "the socket is full";
  while (server.received.size() < text.size()) {
    ASSERT_TRUE(client.stream.flush());
    ASSERT_TRUE(server.receive(5000)) << server.error;
  }
  EXPECT_EQ(client.stream.unsent_bytes(), 0u);
  EXPECT_TRUE(server.received == text);
}

TEST(Tls, DataSentJustBeforeShutdownIsNotLost) {
  TlsEndpoint client("good/client");
  TlsEndpoint server("good/node1");
  connect(client, server, 1);
  ASSERT_TRUE(client.send("last words"));
  client.stream.announce_end();
  ASSERT_TRUE(server.receive());
  EXPECT_EQ(server.received, "last words");
  // The client has ended its TLS stream, but has not closed the connection. poll() must still
  // report the server's socket as readable, so that the server reads once more and notices the end
  // of the stream.
  pollfd readable{.fd = server.fd, .events = POLLIN, .revents = 0};
  EXPECT_EQ(poll(&readable, 1, 0), 1);
  EXPECT_FALSE(server.receive());
  EXPECT_EQ(server.error, "closed by the other end");
  ASSERT_TRUE(server.send("answer"));
  client.receive();
  EXPECT_EQ(client.received, "answer");
}

TEST(Tls, TheFirstByteDecidesWhetherTlsIsUsed) {
  TlsEndpoint server("good/node1");
  int ends[2];
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
  server.open(ends[1]);
  server.stream.accept_tls(server.credentials);
  ASSERT_EQ(write(ends[0], "PING", 4), 4);
  EXPECT_TRUE(server.receive());
  EXPECT_FALSE(server.stream.has_tls());
  EXPECT_EQ(server.received, "PING");
  // The server detects TLS by the first byte of a connection, 0x16. Now we send this byte in the
  // middle of a plain connection. The server must not switch to TLS.
  ASSERT_EQ(write(ends[0], "\x16", 1), 1);
  EXPECT_TRUE(server.receive());
  EXPECT_EQ(server.received, "PING\x16");
  close(ends[0]);
}

TEST(Tls, ACertificateOfAnotherNodeOrAuthorityIsRefused) {
  const auto error_of = [](const std::string& client_name, const std::string& server_name,
                           uint64_t wanted_node) {
    TlsEndpoint client(client_name);
    TlsEndpoint server(server_name);
    connect(client, server, wanted_node);
    EXPECT_EQ(client.stream.tls_failure(), TlsFailure::kCertificate) << client.error;
    EXPECT_EQ(server.received, "");
    return client.error;
  };
  EXPECT_THAT(error_of("good/node1", "good/node3", 2),
              HasSubstr("is for tally://tally/node/3, not"));
  EXPECT_THAT(error_of("good/node1", "foreign/node2", 2),
              HasSubstr("this program refuses its certificate"));
  EXPECT_THAT(error_of("good/node1", "good/client", 2), HasSubstr("purpose"));
  // In this case, the client trusts the server's certificate, but the server does not trust the
  // client's certificate.
  certificates().copy("foreign/client", "mixed");
  std::ofstream(certificates().path("mixed/ca.crt"), std::ios::app)
      << std::ifstream(certificates().path("good/node1/ca.crt")).rdbuf();
  EXPECT_THAT(error_of("mixed", "good/node2", 2), HasSubstr("refuses this program's certificate"));
}

TEST(Tls, APeerThatClosesWithoutAHandshakeIsReported) {
  TlsEndpoint client("good/client");
  int ends[2];
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
  client.open(ends[0]);
  client.stream.begin_tls(client.credentials, NodeId(1));
  EXPECT_TRUE(client.receive());
  close(ends[1]);
  EXPECT_FALSE(client.receive());
  EXPECT_EQ(client.stream.tls_failure(), TlsFailure::kNoHandshake);
}

TEST(Tls, HandshakesArePostponedWhenTheTimeBudgetIsUsedUp) {
  TlsEndpoint client("good/client");
  TlsEndpoint server("good/node1");
  begin_handshake(client, server, 1);
  // The server has only a limited time for handshakes in each iteration of the event loop. Use this
  // time up, so that the server postpones the handshake.
  server.credentials.spend_handshake_time(kStranger, std::chrono::seconds(1));
  EXPECT_TRUE(server.receive());
  EXPECT_FALSE(server.stream.has_tls());
  // The server has postponed the TLS handshake. Check that the socket is still readable, because
  // otherwise the event loop would never resume the handshake.
  pollfd readable{.fd = server.fd, .events = POLLIN, .revents = 0};
  EXPECT_EQ(poll(&readable, 1, 0), 1);
  complete_handshake(client, server);
  EXPECT_FALSE(client.stream.is_handshaking()) << client.error << server.error;
}

TEST(Tls, OtherNodesDoNotWaitForTheHandshakesOfStrangers) {
  TlsEndpoint client("good/node2");
  TlsEndpoint server("good/node1");
  server.credentials.add_node_origin(kOtherNode);
  begin_handshake(client, server, 1, kOtherNode);
  // The server has one time budget for handshakes with other nodes, and one for strangers. Use up
  // the budget for strangers.
  server.credentials.spend_handshake_time(kStranger, std::chrono::seconds(1));
  EXPECT_TRUE(server.receive());
  EXPECT_TRUE(server.stream.has_tls());
  // The server also limits the time that it spends on TLS handshakes with other nodes. Once this
  // time is used up, further handshakes with nodes must wait.
  server.credentials.spend_handshake_time(kOtherNode, std::chrono::seconds(1));
  EXPECT_FALSE(server.credentials.has_handshake_time(kOtherNode));
}

// TLS offers several elliptic curves for the key exchange. This client prefers P-384, which costs
// the server much processor time. The server must make it use the cheaper P-256.
TEST(Tls, AClientCannotChooseAnExpensiveKeyExchange) {
  TlsEndpoint client("good/client");
  TlsEndpoint server("good/node1");
  int ends[2];
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
  server.open(ends[1]);
  server.stream.accept_tls(server.credentials);
  SSL* ssl = client.credentials.new_ssl();
  ASSERT_EQ(SSL_set1_groups_list(ssl, "P-384:P-256"), 1);
  SSL_set_fd(ssl, ends[0]);
  for (int i = 0; i < 5; ++i) {
    SSL_connect(ssl);
    server.credentials.begin_turn();
    server.receive();
  }
  EXPECT_EQ(SSL_is_init_finished(ssl), 1) << server.error;
  EXPECT_EQ(SSL_get_negotiated_group(ssl), NID_X9_62_prime256v1);
  SSL_free(ssl);
  close(ends[0]);
}

TEST(Tls, AClientThatNeverReadsKeyUpdateRepliesIsCutOff) {
  TlsEndpoint client("good/client");
  TlsEndpoint server("good/node1");
  int ends[2];
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
  server.open(ends[1]);
  server.stream.accept_tls(server.credentials);
  SSL* ssl = client.credentials.new_ssl();
  SSL_set_fd(ssl, ends[0]);
  for (int i = 0; i < 5; ++i) {
    SSL_connect(ssl);
    server.credentials.begin_turn();
    server.receive();
  }
  ASSERT_EQ(SSL_is_init_finished(ssl), 1);
  bool lives = true;
  for (int i = 0; i < 1'000'000 && lives; ++i) {
    SSL_key_update(ssl, SSL_KEY_UPDATE_REQUESTED);
    SSL_write(ssl, "x", 1);
    lives = server.receive();
  }
  EXPECT_FALSE(lives);
  EXPECT_EQ(server.error, "it keeps sending, but does not read the TLS replies");
  SSL_free(ssl);
  close(ends[0]);
}

TEST(TlsCredentials, LoadExplainsWhyACertificateOrKeyIsUnusable) {
  PosixPlatform platform;
  const auto error_of = [&](const std::string& name, NodeId self = kNoNode) {
    return OpenSslCredentials(platform, certificates().path(name), "tally", self).load();
  };
  EXPECT_THAT(error_of("nowhere"), HasSubstr("nowhere/tls.crt: No such file or directory"));
  EXPECT_THAT(error_of("expired/node1"), HasSubstr("expired/node1/tls.crt: not valid"));
  EXPECT_THAT(error_of("expired/node1"), HasSubstr("certificate has expired"));
  EXPECT_THAT(error_of("other-cluster/node1"),
              HasSubstr("is for tally://x%2Fy%20%25/node/1, not for tally://tally/"));
  EXPECT_THAT(error_of("good/node1", NodeId(2)),
              HasSubstr("is for tally://tally/node/1, not for tally://tally/node/2"));
  EXPECT_THAT(error_of("good/client", NodeId(2)), HasSubstr("is for tally://tally/client/count"));
  EXPECT_EQ(
      OpenSslCredentials(platform, certificates().path("other-cluster/node1"), "x/y %", NodeId(1))
          .load(),
      "");

  certificates().copy("good/node1", "broken");
  std::ofstream(certificates().path("broken/tls.key")) << "no key";
  EXPECT_THAT(error_of("broken"), HasSubstr("broken/tls.key: not the private key of"));
  std::filesystem::remove_all(certificates().path("broken"));
  certificates().copy("good/node1", "broken");
  std::filesystem::copy_file(certificates().path("good/node2/tls.key"),
                             certificates().path("broken/tls.key"),
                             std::filesystem::copy_options::overwrite_existing);
  EXPECT_THAT(error_of("broken"), HasSubstr("broken/tls.key: not the private key of"));
}

TEST(TlsCredentials, AFailedReloadKeepsTheOldCredentials) {
  certificates().copy("good/node1", "reloaded");
  TlsEndpoint client("good/client");
  TlsEndpoint server("reloaded");
  const std::string key = certificates().path("reloaded/tls.key");
  std::filesystem::rename(key, key + ".away");
  EXPECT_THAT(server.credentials.load(), HasSubstr("tls.key: No such file"));
  connect(client, server, 1);
  EXPECT_FALSE(client.stream.is_handshaking()) << client.error << server.error;
}

}  // namespace
}  // namespace tally
