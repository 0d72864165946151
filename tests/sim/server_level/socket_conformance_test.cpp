// Runs the same tests against the sockets of Linux and those of the simulator. What a server learns
// in the simulator is worth only as much as the two agree.
#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "net/posix/posix_platform.h"
#include "sim/plan/params.h"
#include "sim/server/platform/addresses.h"
#include "sim/server/platform/sim_platform.h"
#include "sim/world/sim_network.h"

namespace tally::sim {
namespace {

class Real {
 public:
  Platform& platform() { return platform_; }
  static SocketAddress free_address() { return *SocketAddress::parse("127.0.0.1", 0); }
  void poll() { platform_.poll(platform_.now() + ms(1), Poll::kAll); }

 private:
  PosixPlatform platform_;
};

class Simulated {
 public:
  Platform& platform() { return platform_; }
  SocketAddress free_address() { return to_socket_address({0, ++port_}); }
  void poll() {
    queue_.push(queue_.now() + ms(1), EventKind::kPhase, 0);
    for (Event event = queue_.pop(); event.kind != EventKind::kPhase; event = queue_.pop()) {
      tcp_.on_segment(event);
    }
    platform_.poll(Time::min(), Poll::kAll);
  }

 private:
  const Params params_ = calm_params();
  EventQueue queue_;
  SimNetwork network_{1, params_.network(), 0, 3, 1, {1, 1}, queue_};
  SimTcp tcp_{1, params_, queue_, network_};
  SimPlatform platform_{
      {.tcp = tcp_, .clock = [this] { return Time(queue_.now().time_since_epoch()); }}};
  uint16_t port_ = 1000;
};

struct Reports final : Watcher {
  void on_ready(Events ready) override {
    events |= ready;
    ++count;
    if (then) then();
  }

  Events events = 0;
  int count = 0;
  std::function<void()> then;
};

// `client_` has a connection to `server_`.
template <class System>
class SocketConformanceTest : public testing::Test {
 protected:
  SocketConformanceTest() {
    client_ = connect(listener_->local_address());
    wait_until([&] { return (server_ = listener_->accept().socket) != nullptr; });
  }

  std::unique_ptr<Socket> connect(const SocketAddress& address) {
    std::unique_ptr<Socket> socket = platform_.connect(address).socket;
    wait_for(*socket, kWritable);
    return socket;
  }
  void wait_until(const std::function<bool()>& is_done) {
    const Time end = platform_.now() + ms(20'000);
    while (!is_done()) {
      ASSERT_LT(platform_.now(), end);
      system_.poll();
    }
  }
  void pass_time() {
    for (int i = 0; i < 20; ++i) system_.poll();
  }
  // Returns all that was reported until `wanted` was.
  Events wait_for(Socket& socket, Events wanted) {
    Reports reports;
    socket.watch(wanted, reports);
    wait_until([&] { return (reports.events & wanted) != 0; });
    socket.watch(0, ignored_);
    return reports.events;
  }
  Arrived receive(Socket& socket, size_t bytes_max = 100) {
    wait_for(socket, kReadable);
    return socket.receive(bytes_max);
  }
  // Sends until the connection takes no more, and returns how much it has taken.
  size_t fill(Socket& socket) {
    const std::string bytes(1 << 20, 'x');
    size_t total = 0;
    for (Sent sent = socket.send(bytes); sent.status == SocketStatus::kOk;) {
      total += sent.count;
      sent = socket.send(bytes);
    }
    return total;
  }

  System system_;
  Platform& platform_ = system_.platform();
  Reports ignored_;
  Reports reports_;
  std::unique_ptr<ListeningSocket> listener_ = platform_.listen(system_.free_address()).socket;
  std::unique_ptr<Socket> client_;
  std::unique_ptr<Socket> server_;
};

using Systems = testing::Types<Real, Simulated>;
TYPED_TEST_SUITE(SocketConformanceTest, Systems);

TYPED_TEST(SocketConformanceTest, AnIdleConnectionWouldBlock) {
  EXPECT_EQ(this->client_->connect_status(), SocketStatus::kOk);
  EXPECT_EQ(this->client_->remote_address(), this->listener_->local_address());
  EXPECT_EQ(this->server_->receive(1).status, SocketStatus::kWouldBlock);
  EXPECT_EQ(this->listener_->accept().status, SocketStatus::kWouldBlock);
}

TYPED_TEST(SocketConformanceTest, APortCanBeUsedOnlyOnce) {
  EXPECT_EQ(this->platform_.listen(this->listener_->local_address()).status,
            SocketStatus::kAddressInUse);
}

TYPED_TEST(SocketConformanceTest, AClosedPortRefuses) {
  const SocketAddress address = this->listener_->local_address();
  this->listener_.reset();
  EXPECT_EQ(this->connect(address)->connect_status(), SocketStatus::kRefused);
}

TYPED_TEST(SocketConformanceTest, BytesWaitForAccept) {
  const std::unique_ptr<Socket> early = this->connect(this->listener_->local_address());
  early->send("hello");
  this->listener_->watch(kReadable, this->reports_);
  this->wait_until([&] { return this->reports_.count >= 2; });
  EXPECT_EQ(this->receive(*this->listener_->accept().socket).bytes, "hello");
}

TYPED_TEST(SocketConformanceTest, ClosingAPortResetsThoseWhoWait) {
  const std::unique_ptr<Socket> early = this->connect(this->listener_->local_address());
  this->pass_time();
  this->listener_.reset();
  EXPECT_EQ(this->receive(*early).status, SocketStatus::kReset);
}

TYPED_TEST(SocketConformanceTest, AReadTakesOnlyWhatItAsksFor) {
  this->client_->send("abc");
  EXPECT_EQ(this->receive(*this->server_, 2).bytes, "ab");
  EXPECT_EQ(this->server_->receive(2).bytes, "c");
  EXPECT_EQ(this->server_->receive(2).status, SocketStatus::kWouldBlock);
}

TYPED_TEST(SocketConformanceTest, AFullConnectionBecomesWritableWhenItIsRead) {
  const size_t sent = this->fill(*this->client_);
  this->client_->watch(kWritable | kEdgeTriggered, this->reports_);
  size_t received = 0;
  this->wait_until([&] {
    for (size_t count = 1; count > 0; received += count) {
      count = this->server_->receive(Socket::kReceiveBytesMax).bytes.size();
    }
    return received == sent && (this->reports_.events & kWritable) != 0;
  });
  EXPECT_EQ(this->client_->send("x").count, 1u);
}

TYPED_TEST(SocketConformanceTest, AHalfClosedConnectionCarriesTheAnswer) {
  this->client_->send("question");
  this->client_->end_sending();
  this->wait_for(*this->server_, kReadAgain);
  EXPECT_EQ(this->server_->receive(100).bytes, "question");
  EXPECT_EQ(this->server_->receive(100).status, SocketStatus::kEnded);
  EXPECT_EQ(this->server_->receive(100).status, SocketStatus::kEnded);
  this->server_->send("answer");
  this->server_.reset();
  EXPECT_EQ(this->receive(*this->client_).bytes, "answer");
  EXPECT_EQ(this->receive(*this->client_).status, SocketStatus::kEnded);
}

TYPED_TEST(SocketConformanceTest, EndingTheReceivingKeepsWhatHasArrived) {
  this->client_->send("last");
  this->wait_for(*this->server_, kReadable);
  this->server_->end_receiving();
  EXPECT_EQ(this->server_->receive(100).bytes, "last");
  EXPECT_EQ(this->receive(*this->server_).status, SocketStatus::kEnded);
}

TYPED_TEST(SocketConformanceTest, ClosingWithUnreadBytesResets) {
  this->client_->send("unread");
  this->wait_for(*this->server_, kReadable);
  this->server_->send("before");
  this->wait_for(*this->client_, kReadable);
  this->server_.reset();
  this->wait_for(*this->client_, kBroken);
  EXPECT_EQ(this->client_->receive(100).bytes, "before");
  EXPECT_EQ(this->client_->receive(100).status, SocketStatus::kReset);
}

TYPED_TEST(SocketConformanceTest, SendingToAClosedSocketSucceedsOnce) {
  this->server_.reset();
  EXPECT_EQ(this->receive(*this->client_).status, SocketStatus::kEnded);
  EXPECT_EQ(this->client_->send("x").status, SocketStatus::kOk);
  this->wait_for(*this->client_, kBroken);
  EXPECT_EQ(this->client_->send("x").status, SocketStatus::kBrokenPipe);
}

TYPED_TEST(SocketConformanceTest, ALevelIsReportedUntilItIsGone) {
  this->server_->watch(kReadable, this->reports_);
  this->client_->send("x");
  this->wait_until([&] { return this->reports_.count >= 3; });
  this->server_->receive(1);
  this->reports_.count = 0;
  this->pass_time();
  EXPECT_EQ(this->reports_.count, 0);
}

TYPED_TEST(SocketConformanceTest, AnEdgeIsReportedForEachArrivalAndEachWatch) {
  this->server_->watch(kReadable | kEdgeTriggered, this->reports_);
  for (int count = 1; count <= 3; ++count) {
    if (count < 3) this->client_->send("x");
    if (count == 3) this->server_->watch(kReadable | kEdgeTriggered, this->reports_);
    this->wait_until([&] { return this->reports_.count >= count; });
    this->pass_time();
    EXPECT_EQ(this->reports_.count, count);
  }
}

TYPED_TEST(SocketConformanceTest, APollCanLeaveOutTheClients) {
  this->client_->send("x");
  this->wait_for(*this->server_, kReadable);
  this->client_.reset();
  this->server_->watch(kReadable | kOfClient, this->reports_);
  EXPECT_FALSE(this->platform_.has_pending_events(Poll::kWithoutClients));
  EXPECT_FALSE(this->platform_.poll(Time::min(), Poll::kWithoutClients));
  EXPECT_TRUE(this->platform_.has_pending_events(Poll::kAll));
  EXPECT_TRUE(this->platform_.poll(Time::min(), Poll::kAll));
  EXPECT_EQ(this->reports_.count, 1);
}

TYPED_TEST(SocketConformanceTest, ADestroyedSocketIsNotReportedInTheSamePoll) {
  this->reports_.then = [&] {
    this->client_.reset();
    this->server_.reset();
  };
  this->client_->watch(kWritable, this->reports_);
  this->server_->watch(kWritable, this->reports_);
  this->pass_time();
  EXPECT_EQ(this->reports_.count, 1);
}

TYPED_TEST(SocketConformanceTest, TimersRunInOrderUnlessTheyAreCancelled) {
  std::string order;
  const Time now = this->platform_.now();
  const auto late = this->platform_.call_at(now + ms(3), [&] { order += 'b'; });
  const auto early = this->platform_.call_at(now + ms(1), [&] { order += 'a'; });
  this->platform_.call_at(now + ms(2), [&] { order += 'x'; });
  this->wait_until([&] { return order.size() >= 2; });
  EXPECT_EQ(order, "ab");
}

}  // namespace
}  // namespace tally::sim
