// Tests addresses, the timers of the real platform, and that a server is an ordinary object.
#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>

#include "core/counter/counters.h"
#include "core/draw.h"
#include "net/posix/posix_platform.h"
#include "net/server/server.h"

namespace tally {
namespace {

TEST(SocketAddress, IsParsedAsTheSystemParsesIt) {
  const std::array<const char*, 12> parts = {":",  ":",    "::",      "0",     "1",   "ffff",
                                             "Ab", "0001", "1.2.3.4", "12345", "255", "."};
  size_t valid_count = 0;
  for (uint64_t seed = 0; seed < 30'000; ++seed) {
    std::string text;
    for (uint64_t i = 1; i <= draw(seed, 0) % 9; ++i) text += parts[draw(seed, i) % parts.size()];
    std::array<uint8_t, 16> ip{};
    const bool is_v6 = inet_pton(AF_INET6, text.c_str(), ip.data()) == 1;
    const bool is_valid = is_v6 || inet_pton(AF_INET, text.c_str(), &ip[12]) == 1;
    const std::optional<SocketAddress> parsed = SocketAddress::parse(text, 1);
    ASSERT_EQ(parsed.has_value(), is_valid) << text;
    if (!parsed) continue;
    ++valid_count;
    if (!is_v6) ip[10] = ip[11] = 0xff;
    ASSERT_EQ(parsed->ip, ip) << text;
    ASSERT_EQ(SocketAddress::parse(parsed->host(), 1), parsed) << text;
  }
  EXPECT_GT(valid_count, 500U);
}

SocketAddress address_of(const std::string& text) {
  return ListenAddress::numeric(text).candidates.front();
}

TEST(SocketAddress, HasOneSpelling) {
  EXPECT_EQ(address_of("[2001:0DB8:0:0:1:0:0:1]:080").text(), "[2001:db8::1:0:0:1]:80");
  EXPECT_EQ(address_of("[1:0:2:3:4:5:6:7]:1").text(), "[1:0:2:3:4:5:6:7]:1");
  EXPECT_EQ(address_of("[::ffff:10.0.0.1]:1").text(), "10.0.0.1:1");
  EXPECT_TRUE(is_same_address("DB1:80", "db1:080"));
  EXPECT_FALSE(is_same_address("db1:80", "db1:81"));
}

TEST(SocketAddress, KnowsWhoCanReachIt) {
  for (const char* text : {"127.9.9.9:1", "[::1]:1", "[::ffff:127.0.0.1]:1"}) {
    EXPECT_TRUE(address_of(text).is_loopback()) << text;
  }
  for (const char* text : {"0.0.0.0:1", "[::]:1", "[0::0]:1", "[::ffff:0.0.0.0]:1"}) {
    EXPECT_TRUE(address_of(text).is_wildcard() && !address_of(text).is_loopback()) << text;
  }
  EXPECT_FALSE(address_of("[7f00::1]:1").is_loopback());
  EXPECT_EQ(address_of("[2001:db8::1]:1").origin(), address_of("[2001:db8::2]:2").origin());
  EXPECT_NE(address_of("[::ffff:10.0.0.1]:1").origin(), address_of("10.0.0.2:1").origin());
}

TEST(PosixPlatform, TimersRunInOrderUnlessTheyAreCancelled) {
  PosixPlatform platform;
  const Time soon = platform.now() + std::chrono::milliseconds(5);
  std::string order;
  std::unique_ptr<Pending> cancelled;
  const auto last = platform.call_at(soon + Duration(1), [&] { order += "c"; });
  const auto first = platform.call_at(soon, [&] {
    order += "a";
    cancelled = nullptr;
  });
  cancelled = platform.call_at(soon, [&] { order += "b"; });
  while (order.size() < 2) platform.poll(kNever, Poll::kAll);
  EXPECT_EQ(order, "ac");
  EXPECT_GT(platform.now(), soon);
}

// Each life is one turn longer than the last, so the server dies in every step of its start.
TEST(Server, CanBeDestroyedAfterAnyTurnAndStartedAgain) {
  std::string directory = std::filesystem::temp_directory_path() / "tally-test-XXXXXX";
  ASSERT_NE(mkdtemp(directory.data()), nullptr);
  PosixPlatform platform;
  ServerOptions options;
  options.id = NodeId(1);
  options.data_directory = directory;
  options.bootstrap = true;
  options.segment_bytes = uint64_t{1} << 20;
  // All addresses 127.x.y.z belong to this computer, so each test process has its own.
  const std::string host = fmt::format("127.{}.{}.1", 1 + getpid() / 256 % 250, getpid() % 256);
  options.members = {{options.id, host + ":8081"}};
  const Counters machine;
  for (int turn_count = 0; turn_count <= 25; ++turn_count) {
    Server server(platform, options, machine, [](ServerOptions&) { return "no reload"; });
    server.start();
    const auto turn = [&] {
      return server.turn(
          std::min(server.deadline(), platform.now() + std::chrono::milliseconds(2)));
    };
    for (int i = 0; i < turn_count; ++i) ASSERT_TRUE(turn()) << server.failure();
    if (turn_count < 25) continue;
    while (server.phase() != Server::Phase::kRunning) ASSERT_TRUE(turn()) << server.failure();
    server.stop();
    while (turn()) continue;
    EXPECT_EQ(server.failure(), "");
  }
  std::filesystem::remove_all(directory);
}

}  // namespace
}  // namespace tally
