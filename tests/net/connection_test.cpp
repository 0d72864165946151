// Tests which messages a connection accepts from the other end. Also tests that text from other
// computers is escaped before it appears in a log message.
#include "net/tcp/connection.h"

#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include "core/text.h"
#include "net/posix/posix_platform.h"
#include "net/system/logger.h"

namespace tally {
namespace {

constexpr GroupId kGroup{.cluster_id = 7, .group_id = 9};

class ConnectionTest : public testing::Test, protected ConnectionOwner {
 protected:
  ConnectionTest() {
    int ends[2];
    EXPECT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
    other_end_ = ends[1];
    ConnectionOwner& self = *this;
    connection_.emplace(platform_, self, kGroup, uint64_t{1});
    connection_->adopt(platform_.adopt(ends[0]));
  }
  ~ConnectionTest() override { close(other_end_); }

  void on_connected(Connection&) override { ++connected_count_; }
  void on_frame(Connection&, Envelope& envelope) override { frames_.push_back(envelope); }
  void on_net_message(Connection&, const net::NetMessage&) override {}
  void on_broken(Connection&, const std::string& why) override { close_reason_ = why; }

  void send_from_other_end(std::string_view bytes) {
    ASSERT_EQ(send(other_end_, bytes.data(), bytes.size(), 0), static_cast<ssize_t>(bytes.size()));
    platform_.poll(monotonic_now(), Poll::kAll);
  }
  static std::string make_append_frame(size_t bytes) {
    AppendRequest append;
    Entry entry;
    entry.index = LogIndex(1);
    entry.type = EntryType::kCommand;
    entry.data = Bytes(std::string(bytes, 'x'));
    append.entries.push_back(entry);
    std::string frame;
    encode_frame({Endpoint(1), Endpoint(2), append}, kGroup, frame);
    return frame;
  }

  PosixPlatform platform_;
  int other_end_ = -1;
  std::optional<Connection> connection_;
  std::vector<Envelope> frames_;
  std::string close_reason_;
  int connected_count_ = 0;
};

TEST_F(ConnectionTest, BytesThatWereSentEarlyAreNotSentAgain) {
  const Envelope envelope{Endpoint(1), Endpoint(2), AppendRequest()};
  std::string expected;
  for (int i = 0; i < 50'000; ++i) {
    connection_->queue(envelope);
    encode_frame(envelope, kGroup, expected);
  }
  connection_->send_early();
  // The socket has accepted only some of the bytes. flush() must send exactly the rest.
  ASSERT_GT(connection_->queued_bytes(), 0u);
  ASSERT_LT(connection_->queued_bytes(), expected.size());
  std::string received;
  char buffer[65536];
  for (ssize_t count; (count = recv(other_end_, buffer, sizeof buffer, 0)) > 0;) {
    received.append(buffer, static_cast<size_t>(count));
    ASSERT_TRUE(connection_->flush());
  }
  EXPECT_TRUE(received == expected);
}

TEST_F(ConnectionTest, ConnectResolvesAHostNameInTheBackground) {
  std::string error;
  const int listening = listen_on("127.0.0.1:0", error);
  ASSERT_GE(listening, 0) << error;
  const std::string address = local_address(listening);
  Connection named(platform_, *this, kGroup, 2);
  ASSERT_EQ(named.connect("localhost" + address.substr(address.rfind(':'))), "");
  EXPECT_FALSE(named.is_connected());  // another thread is still looking up the name
  const Time until = monotonic_now() + std::chrono::seconds(60);
  while (connected_count_ == 0 && close_reason_.empty() && monotonic_now() < until) {
    platform_.poll(until, Poll::kAll);
  }
  EXPECT_EQ(connected_count_, 1) << close_reason_;
  EXPECT_TRUE(named.is_connected());
  close(listening);
}

// A node must know a client's IP address even after the client has disconnected. Otherwise, a
// client could escape the limits per address, such as the number of sessions, by disconnecting
// early.
TEST_F(ConnectionTest, TheAddressOfAClientIsKnownAfterItHasDisconnected) {
  std::string error;
  const int listening = listen_on("127.0.0.1:0", error);
  ASSERT_GE(listening, 0) << error;
  const int client = connect_to(local_address(listening), error);
  ASSERT_GE(client, 0) << error;
  Connection accepted(platform_, *this, kGroup, 2);
  accepted.adopt(platform_.adopt(accept4(listening, nullptr, nullptr, SOCK_NONBLOCK)));
  const linger reset{.l_onoff = 1, .l_linger = 0};  // close() then resets the connection
  EXPECT_EQ(setsockopt(client, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset)), 0);
  close(client);
  EXPECT_NE(accepted.origin(), Origin(0));
  close(listening);
}

TEST_F(ConnectionTest, AnInvalidHostNameFailsAsynchronously) {
  Connection named(platform_, *this, kGroup, 2);
  ASSERT_EQ(named.connect("a..b:80"), "");
  const Time until = monotonic_now() + std::chrono::seconds(60);
  while (close_reason_.empty() && monotonic_now() < until) platform_.poll(until, Poll::kAll);
  EXPECT_EQ(close_reason_.find("cannot look up a..b:80: "), 0u) << close_reason_;
  EXPECT_FALSE(named.is_open());

  // It must be safe to close the connection while another thread is still looking up the host name.
  ASSERT_EQ(named.connect("a..b:80"), "");
  named.close();
  EXPECT_NE(named.connect("127.0.0.1"), "");
}

TEST_F(ConnectionTest, OnlySilenceEndsAConnectionThatIsKeptAlive) {
  connection_->expect_keep_alive();
  for (int round = 0; round < 2; ++round) {
    send_from_other_end(make_append_frame(1));
    for (int i = 0; i < kSilentIntervalsMax; ++i) connection_->keep_alive();
  }
  EXPECT_EQ(close_reason_, "");
  char byte = 0;
  EXPECT_EQ(recv(other_end_, &byte, 1, 0), 1);
  connection_->keep_alive();
  EXPECT_NE(close_reason_.find("nothing has arrived for 6 seconds"), std::string::npos);
}

TEST_F(ConnectionTest, AFrameMayComeInPieces) {
  const std::string frame = make_append_frame(3000);
  for (size_t at = 0; at < frame.size(); at += 100) send_from_other_end(frame.substr(at, 100));
  ASSERT_EQ(frames_.size(), 1u);
  EXPECT_EQ(std::get<AppendRequest>(frames_[0].message).entries.at(0).data.size(), 3000u);
}

TEST_F(ConnectionTest, AnOversizedFrameIsRejectedBeforeItIsComplete) {
  connection_->set_frame_bytes_max(1000);
  const std::string frame = make_append_frame(3000);
  send_from_other_end(frame.substr(0, 900));
  EXPECT_EQ(close_reason_, "");
  send_from_other_end(frame.substr(900, 200));
  EXPECT_EQ(close_reason_, "received a frame of more than 1000 bytes, which is the limit");
}

TEST_F(ConnectionTest, AnOversizedFrameIsRejectedIfItArrivesWhole) {
  connection_->set_frame_bytes_max(1000);
  send_from_other_end(make_append_frame(3000));
  EXPECT_NE(close_reason_, "");
  EXPECT_TRUE(frames_.empty());
}

TEST(Logger, ControlCharactersInUntrustedTextAreEscaped) {
  EXPECT_EQ(printable("a\n2026 error \x1b[31mred\x7f é"), "a\\x0a2026 error \\x1b[31mred\\x7f é");
}

}  // namespace
}  // namespace tally
