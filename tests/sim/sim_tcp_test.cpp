// Tests what simulated TCP does under faults, which real sockets cannot show in a test.
#include "sim/world/sim_tcp.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "sim/default_subject.h"
#include "sim/foreign/system.h"
#include "sim/plan/params.h"
#include "sim/replay/scenario.h"
#include "sim/world/sim_network.h"

namespace tally::sim {
namespace {

constexpr uint16_t kPort = 80;

// Machine 0 has a connection to machine 1.
class SimTcpTest : public testing::Test {
 protected:
  SimTcpTest() {
    opener_ = tcp_.connect(0, {1, kPort}).socket;
    wait(10);
    accepted_ = tcp_.accept(listener_).socket;
  }

  static Params lossy_params() {
    Params params = calm_params();
    params.mutable_network()->set_loss_ppm(200'000);
    params.mutable_tcp()->set_buffer_bytes(100);
    params.mutable_tcp()->set_split_percent(50);
    return params;
  }
  void wait(int64_t for_ms) {
    queue_.push(queue_.now() + ms(for_ms), EventKind::kPhase, 0);
    for (Event event = queue_.pop(); event.kind != EventKind::kPhase; event = queue_.pop()) {
      tcp_.on_segment(event);
    }
  }
  std::string read(TcpSocket socket) {
    std::string bytes;
    tcp_.receive(socket, 1000, bytes);
    return bytes;
  }

  const Params params_ = lossy_params();
  EventQueue queue_;
  SimNetwork network_{1, params_.network(), 0, 3, 1, {1, 1}, queue_};
  SimTcp tcp_{1, params_, queue_, network_};
  TcpSocket listener_ = tcp_.listen(1, kPort).socket;
  TcpSocket opener_;
  TcpSocket accepted_;
};

TEST_F(SimTcpTest, BytesArriveOnceAndInOrderDespiteLossesAndSmallBuffers) {
  std::string sent;
  for (int i = 0; i < 2000; ++i) sent += std::to_string(i);
  std::string received;
  for (size_t count = 0; received.size() < sent.size(); wait(1)) {
    const size_t taken = tcp_.send(opener_, std::string_view(sent).substr(count)).bytes;
    ASSERT_LE(taken, 100u);
    count += taken;
    received += read(accepted_);
    ASSERT_LT(queue_.now(), VirtualTime(ms(10'000)));
  }
  EXPECT_EQ(received, sent);
  EXPECT_FALSE(tcp_.was_disturbed(opener_));
}

TEST_F(SimTcpTest, ADelayedSegmentDoesNotHoldUpAHealedLink) {
  network_.add_latency(0, 1, ms(1000));
  tcp_.send(opener_, "old");
  network_.heal();
  tcp_.heal();
  tcp_.send(opener_, "new");
  wait(10);
  EXPECT_EQ(read(accepted_), "oldnew");
  wait(2000);
  EXPECT_EQ(read(accepted_), "");
}

TEST_F(SimTcpTest, AShortCutOnlyDelays) {
  network_.cut(0, 1, +1);
  tcp_.send(opener_, "late");
  wait(500);
  EXPECT_EQ(read(accepted_), "");
  network_.cut(0, 1, -1);
  wait(1000);
  EXPECT_EQ(read(accepted_), "late");
  EXPECT_TRUE(tcp_.was_disturbed(opener_));
}

TEST_F(SimTcpTest, ALongCutEndsTheSenderAndLeavesTheOtherEndHalfOpen) {
  tcp_.set_timeout(opener_, ms(2000));
  network_.cut(0, 1, +1);
  tcp_.send(opener_, "lost");
  wait(1990);
  EXPECT_EQ(tcp_.error(opener_), TcpStatus::kOk);
  wait(20);
  EXPECT_EQ(tcp_.error(opener_), TcpStatus::kTimedOut);
  network_.cut(0, 1, -1);
  wait(5000);
  EXPECT_EQ(tcp_.readiness(accepted_), kTcpWritable);
  wait(6000);  // until the keep-alive probe
  EXPECT_EQ(read(accepted_), "");
  EXPECT_EQ(tcp_.error(accepted_), TcpStatus::kReset);
}

TEST_F(SimTcpTest, BytesCanArriveAlthoughTheirSenderTimesOut) {
  tcp_.set_timeout(opener_, ms(2000));
  network_.cut(1, 0, +1);
  tcp_.send(opener_, "x");
  wait(2100);
  EXPECT_EQ(read(accepted_), "x");
  EXPECT_EQ(tcp_.error(opener_), TcpStatus::kTimedOut);
}

TEST_F(SimTcpTest, ALossOfPowerIsSilentUntilTheMachineIsBack) {
  tcp_.power_off(1);
  tcp_.send(opener_, "anybody?");
  wait(3000);
  EXPECT_EQ(tcp_.error(opener_), TcpStatus::kOk);
  tcp_.power_on(1);
  wait(1100);
  EXPECT_EQ(tcp_.error(opener_), TcpStatus::kReset);
  EXPECT_TRUE(tcp_.sockets_of(1).empty());
}

TEST_F(SimTcpTest, TheEndOfAProcessClosesItsSockets) {
  tcp_.end_process(1);
  const TcpSocket again = tcp_.connect(0, {1, kPort}).socket;
  wait(10);
  std::string bytes;
  EXPECT_EQ(tcp_.receive(opener_, 1, bytes).status, TcpStatus::kEnded);
  EXPECT_EQ(tcp_.error(again), TcpStatus::kRefused);
}

TEST_F(SimTcpTest, AResetHitsBothEnds) {
  EXPECT_EQ(tcp_.reset_connections(1, 0), 0u);
  EXPECT_EQ(tcp_.reset_connections(0, 1), 1u);
  wait(1);
  EXPECT_EQ(tcp_.error(opener_), TcpStatus::kReset);
  EXPECT_EQ(tcp_.error(accepted_), TcpStatus::kReset);
}

TEST_F(SimTcpTest, AnEndThatMissesAResetRepeatsItsUnacknowledgedBytes) {
  network_.cut(0, 1, +1);
  network_.cut(1, 0, +1);
  tcp_.send(accepted_, "lost");
  tcp_.reset_connections(0, 1);
  wait(100);
  network_.heal();
  wait(200);
  EXPECT_EQ(tcp_.error(opener_), TcpStatus::kReset);
  EXPECT_EQ(tcp_.error(accepted_), TcpStatus::kOk);
  wait(1100);
  EXPECT_EQ(tcp_.error(accepted_), TcpStatus::kReset);
}

TEST_F(SimTcpTest, WithoutDescriptorsAConnectionKeepsWaiting) {
  tcp_.set_out_of_descriptors(1, true);
  tcp_.connect(0, {1, kPort});
  wait(10);
  EXPECT_EQ(tcp_.accept(listener_).status, TcpStatus::kNoDescriptors);
  EXPECT_EQ(tcp_.connect(1, {0, kPort}).status, TcpStatus::kNoDescriptors);
  EXPECT_EQ(tcp_.readiness(listener_), kTcpReadable);
  tcp_.set_out_of_descriptors(1, false);
  EXPECT_EQ(tcp_.accept(listener_).status, TcpStatus::kOk);
}

TEST_F(SimTcpTest, AnAddressCanMoveOrLeadNowhere) {
  tcp_.route(2, 1);
  tcp_.route(1, std::nullopt);
  const TcpSocket moved = tcp_.connect(0, {2, kPort}).socket;
  const TcpSocket nowhere = tcp_.connect(0, {1, kPort}).socket;
  tcp_.set_timeout(nowhere, ms(1000));
  wait(1010);
  EXPECT_EQ(tcp_.readiness(moved), kTcpWritable);
  EXPECT_EQ(tcp_.remote_machine(moved), 1u);
  EXPECT_EQ(tcp_.error(nowhere), TcpStatus::kTimedOut);
}

// A node of another system. It greets the next node over TCP, and notes who has greeted it.
struct Greeter final : SystemNode {
  Greeter(NodeEnv& its_env, std::string& all_greetings)
      : env(its_env), greetings(all_greetings), poller(env.tcp()) {
    const auto machine = static_cast<uint32_t>(env.node_id().value() - 1);
    listener = env.tcp().listen(machine, kPort).socket;
    poller.watch(listener, kTcpReadable);
    poller.watch(env.tcp().connect(machine, {(machine + 1) % 3, kPort}).socket, kTcpWritable);
  }
  void receive(NodeId, std::string_view) override {}
  void request(SystemRequest) override {}
  void wake() override {
    while (poller.has_ready()) {
      std::vector<TcpPoller::Ready> all;
      poller.poll(all);
      for (const TcpPoller::Ready& ready : all) on_ready(ready);
    }
  }
  void on_ready(const TcpPoller::Ready& ready) {
    SimTcp& tcp = env.tcp();
    if (ready.socket == listener) return poller.watch(tcp.accept(listener).socket, kTcpReadable);
    if ((ready.events & kTcpWritable) != 0) {
      tcp.send(ready.socket, std::to_string(env.node_id().value()));
    } else {
      tcp.receive(ready.socket, 1, greetings);
    }
    tcp.close(ready.socket);
  }

  NodeEnv& env;
  std::string& greetings;
  TcpPoller poller;
  TcpSocket listener;
};

struct Greeters final : System {
  explicit Greeters(std::string& all_greetings) : greetings(all_greetings) {}
  std::unique_ptr<SystemNode> start_node(NodeEnv& env) override {
    return std::make_unique<Greeter>(env, greetings);
  }
  std::string& greetings;
};

TEST(SimTcpInAWorld, AnotherSystemCanUseItAndAPausedNodeReadsLater) {
  std::string greetings;
  set_system([&] { return std::make_unique<Greeters>(greetings); });
  Scenario scenario;
  ASSERT_EQ(parse_scenario("params { duration_ms: 500 network { latency_us_min: 5000 "
                           "latency_us_max: 5000 } } "
                           "fault { kind: PAUSE target { node: 2 } trigger { at_ms: 1 } "
                           "duration_ms: 100 }",
                           "test", scenario),
            "");
  RunSpec spec;
  ASSERT_EQ(make_run_spec(scenario, 1, {}, spec), "");
  run(spec);
  set_system(nullptr);
  EXPECT_EQ(greetings, "312");
}

}  // namespace
}  // namespace tally::sim
