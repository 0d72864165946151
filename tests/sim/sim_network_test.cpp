// Tests the simulated network, which loses, delays, duplicates and corrupts messages at random.
// Each link must make these random choices independently. For example, the 5th message from node 1
// to node 2 must be treated the same, no matter how many messages node 1 sends to node 3.
#include "sim/world/sim_network.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "sim/plan/params.h"

namespace tally::sim {
namespace {

using std::chrono::milliseconds;

constexpr GroupId kGroup{.cluster_id = 1, .group_id = 1};
// 90 %, in parts per million. This is the highest probability that the simulator allows for a
// network fault, so tests use it to mean "almost always".
constexpr int64_t kAlmostAlwaysPpm = 900'000;

struct Arrival {
  VirtualTime at;
  uint64_t term;  // identifies the message, see class Net

  friend bool operator==(const Arrival&, const Arrival&) = default;
};

// A simulated network with three nodes and one client. Tests tell the messages apart by giving each
// one a different term.
class Net {
 public:
  explicit Net(const std::function<void(Params::Network&)>& set = {}, uint64_t seed = 1,
               int64_t steady_ms = 0)
      : network(seed, make_params(set), steady_ms, 3, 1, kGroup, queue) {}

  // Lets this much time pass. Messages that arrive in this time are ignored.
  void advance_time(milliseconds time) {
    queue.push(queue.now() + time, EventKind::kPhase, 0);
    while (queue.pop().kind != EventKind::kPhase) {
    }
  }

  void send(uint64_t from, uint64_t to, uint64_t term, size_t entries = 0) {
    AppendRequest append;
    append.term = Term(term);
    for (uint64_t i = 1; i <= entries; ++i) {
      append.entries.push_back(Entry{LogIndex(i), Term(1), LogTime(1), EntryType::kNoop, Bytes()});
    }
    network.send({{endpoint_of(NodeId(from)), endpoint_of(NodeId(to)), std::move(append)}});
  }
  // Sends `count` messages at the same moment. Their terms are 1 to `count`, so that a test can
  // tell them apart.
  void send_many(uint64_t from, uint64_t to, uint64_t count) {
    for (uint64_t term = 1; term <= count; ++term) send(from, to, term);
  }
  void answer_client(uint64_t from, uint64_t id) {
    network.send({{endpoint_of(NodeId(from)), kFirstClient, ClientResponse{.request_id = id}}});
  }

  // Waits until no messages are in flight. Returns all messages from `from` that have arrived at
  // `to`.
  std::vector<Arrival> arrivals(uint64_t from = 1, uint64_t to = 2) {
    drain();
    return arrived[(from - 1) * 3 + (to - 1)];
  }
  std::vector<uint64_t> terms(uint64_t from = 1, uint64_t to = 2) {
    std::vector<uint64_t> result;
    for (const Arrival& arrival : arrivals(from, to)) result.push_back(arrival.term);
    return result;
  }
  std::vector<uint64_t> client_answers() {
    drain();
    return answers;
  }

  EventQueue queue;
  SimNetwork network;

 private:
  static Params::Network make_params(const std::function<void(Params::Network&)>& set) {
    Params::Network params = calm_params().network();
    params.set_codec_ppm(0);
    if (set) set(params);
    return params;
  }
  void drain() {
    while (!queue.empty()) {
      const Event event = queue.pop();
      Packet packet;
      if (!network.receive(event.a, packet)) continue;
      if (event.kind == EventKind::kClientReceive) {
        answers.push_back(std::get<ClientResponse>(packet.message).request_id);
        continue;
      }
      const uint64_t link = (packet.from.value() - 1) * 3 + packet.to.value() - 1;
      EXPECT_EQ(event.who + 1, packet.to.value());
      arrived[link].push_back({event.at, std::get<AppendRequest>(packet.message).term.value()});
    }
  }

  std::vector<Arrival> arrived[9];
  std::vector<uint64_t> answers;
};

// ---- a network without faults

TEST(SimNetworkTest, DeliversEachMessageOnceWithinItsLatency) {
  Net net;
  net.send_many(1, 2, 200);
  const std::vector<Arrival> arrivals = net.arrivals();
  ASSERT_EQ(arrivals.size(), 200u);
  for (const Arrival& arrival : arrivals) {
    EXPECT_GE(arrival.at, VirtualTime(std::chrono::microseconds(200)));
    EXPECT_LE(arrival.at, VirtualTime(std::chrono::microseconds(1000)));
  }
}

TEST(SimNetworkTest, ReordersMessagesUnlessFifoIsSet) {
  Net free;
  free.send_many(1, 2, 200);
  Net fifo([](Params::Network& params) { params.set_fifo(true); });
  fifo.send_many(1, 2, 200);
  const std::vector<uint64_t> reordered = free.terms();
  const std::vector<uint64_t> ordered = fifo.terms();
  EXPECT_FALSE(std::is_sorted(reordered.begin(), reordered.end()));
  EXPECT_TRUE(std::is_sorted(ordered.begin(), ordered.end()));
  EXPECT_EQ(ordered.size(), 200u);
}

TEST(SimNetworkTest, AnswersToClientsAreNeverLostDuplicatedOrReordered) {
  Net net([](Params::Network& params) {
    params.set_loss_ppm(kAlmostAlwaysPpm);
    params.set_duplicate_ppm(kAlmostAlwaysPpm);
    params.set_replay_ppm(kAlmostAlwaysPpm);
  });
  for (uint64_t id = 1; id <= 100; ++id) net.answer_client(1, id);
  const std::vector<uint64_t> answers = net.client_answers();
  ASSERT_EQ(answers.size(), 100u);
  EXPECT_TRUE(std::is_sorted(answers.begin(), answers.end()));
}

// ---- random faults of single messages

TEST(SimNetworkTest, LosesMessagesAtTheConfiguredRate) {
  Net net([](Params::Network& params) { params.set_loss_ppm(500'000); });
  net.send_many(1, 2, 1000);
  const size_t count = net.arrivals().size();
  EXPECT_GT(count, 400u);
  EXPECT_LT(count, 600u);
  EXPECT_EQ(net.network.noise().size(), 1000 - count);
}

TEST(SimNetworkTest, DuplicatesMessagesAtTheConfiguredRate) {
  Net net([](Params::Network& params) { params.set_duplicate_ppm(500'000); });
  net.send_many(1, 2, 1000);
  const size_t count = net.arrivals().size();
  EXPECT_GT(count, 1400u);
  EXPECT_LT(count, 1600u);
}

TEST(SimNetworkTest, ReplaysOldMessagesMuchLater) {
  Net net([](Params::Network& params) {
    params.set_replay_ppm(500'000);
    params.set_replay_ms_max(5000);
  });
  net.send_many(1, 2, 1000);
  const std::vector<Arrival> arrivals = net.arrivals();
  EXPECT_GT(arrivals.size(), 1400u);
  EXPECT_GT(arrivals.back().at, VirtualTime(milliseconds(4000)));
  EXPECT_LE(arrivals.back().at, VirtualTime(milliseconds(5001)));
}

TEST(SimNetworkTest, AHeavyTailTakesUpToTwentyTimesAsLong) {
  Net net([](Params::Network& params) { params.set_heavy_tail_ppm(500'000); });
  net.send_many(1, 2, 1000);
  const std::vector<Arrival> arrivals = net.arrivals();
  EXPECT_EQ(arrivals.size(), 1000u);
  EXPECT_GT(arrivals.back().at, VirtualTime(milliseconds(10)));
  EXPECT_LE(arrivals.back().at, VirtualTime(milliseconds(20)));
}

TEST(SimNetworkTest, ScriptedNoiseAffectsOnlyTheSpecifiedMessage) {
  NoiseEvent noise;
  noise.set_from(1);
  noise.set_to(2);
  noise.set_effect(NoiseEvent::LOSE);
  noise.set_at_us(5000);
  noise.set_message(APPEND);
  noise.set_ordinal(2);
  Net net;
  net.network.force_noise({noise});
  net.send(1, 2, 1, 1);  // sent too early to be affected
  net.advance_time(milliseconds(5));
  net.send(1, 3, 2, 1);  // on another link
  net.send(1, 2, 3, 1);  // the first append request with entries
  net.send(1, 2, 4);     // a heartbeat, which is not counted
  net.send(1, 2, 5, 1);  // the second append request with entries, which is lost
  net.send(1, 2, 6, 1);
  std::vector<uint64_t> arrived = net.terms();
  std::sort(arrived.begin(), arrived.end());
  EXPECT_EQ(arrived, (std::vector<uint64_t>{3, 4, 6}));
  ASSERT_EQ(net.network.noise().size(), 1u);
  EXPECT_EQ(net.network.noise_event(net.network.noise()[0]).SerializeAsString(),
            noise.SerializeAsString());
}

TEST(SimNetworkTest, NoiseOnAClientLinkIsRecordedWithTheClientsNumber) {
  Net net([](Params::Network& params) { params.set_heavy_tail_ppm(kAlmostAlwaysPpm); });
  for (uint64_t id = 1; id <= 20; ++id) net.answer_client(2, id);
  ASSERT_FALSE(net.network.noise().empty());
  const NoiseEvent named = net.network.noise_event(net.network.noise()[0]);
  EXPECT_EQ(named.from(), 2);
  EXPECT_FALSE(named.has_to());
  EXPECT_TRUE(named.has_client());
  EXPECT_EQ(named.client(), 0);
}

TEST(SimNetworkTest, SteadyDelaysDoNotDependOnEarlierMessages) {
  const auto last_arrival = [](int64_t steady_ms, uint64_t sent_before) {
    Net net([](Params::Network& params) { params.set_latency_us_max(100'000); }, 1, steady_ms);
    net.send_many(1, 2, sent_before);
    net.advance_time(milliseconds(200));
    net.send(1, 2, 99);
    return net.arrivals().back();
  };
  EXPECT_EQ(last_arrival(10, 3), last_arrival(10, 4));
  EXPECT_NE(last_arrival(0, 3), last_arrival(0, 4));
}

// ---- links with limited bandwidth

TEST(SimNetworkTest, ABusyLinkSendsOneMessageAfterTheOther) {
  // Each message has 100 bytes, and the link sends 100 bytes per millisecond.
  Net net([](Params::Network& params) { params.set_bandwidth_bytes_per_ms(100); });
  net.send_many(1, 2, 50);
  const std::vector<Arrival> arrivals = net.arrivals();
  ASSERT_EQ(arrivals.size(), 50u);
  EXPECT_GE(arrivals.back().at, VirtualTime(milliseconds(50)));
  EXPECT_LE(arrivals.back().at, VirtualTime(milliseconds(52)));
}

TEST(SimNetworkTest, EntriesTakeBandwidthToo) {
  Net net([](Params::Network& params) { params.set_bandwidth_bytes_per_ms(100); });
  net.send(1, 2, 1, 100);  // 100 bytes for the message and 40 for each entry
  EXPECT_GE(net.arrivals().back().at, VirtualTime(milliseconds(41)));
}

TEST(SimNetworkTest, AFullSendQueueDropsMessages) {
  Net net([](Params::Network& params) {
    params.set_bandwidth_bytes_per_ms(100);
    params.set_queue_bytes(1000);
  });
  net.send_many(1, 2, 50);
  EXPECT_EQ(net.arrivals().size(), 11u);  // one message is being sent, and ten wait in the queue
}

// ---- planned faults

TEST(SimNetworkTest, ACutLinkDropsNewAndInFlightMessages) {
  Net net;
  net.send(1, 2, 1);
  net.network.cut(0, 1, +1);
  net.send(1, 2, 2);
  net.send(2, 1, 3);  // the other direction still works
  EXPECT_TRUE(net.network.is_cut(0, 1));
  EXPECT_FALSE(net.network.is_cut(1, 0));
  EXPECT_TRUE(net.arrivals(1, 2).empty());
  EXPECT_EQ(net.terms(2, 1), std::vector<uint64_t>{3});
  net.network.cut(0, 1, -1);
  net.send(1, 2, 4);
  EXPECT_EQ(net.terms(1, 2), std::vector<uint64_t>{4});
}

TEST(SimNetworkTest, ACutCanLetSentMessagesArrive) {
  Net net;
  net.send(1, 2, 1);
  net.network.cut(0, 1, +1, /*sent_arrive=*/true);
  net.send(1, 2, 2);
  EXPECT_EQ(net.terms(1, 2), std::vector<uint64_t>{1});
  net.network.cut(0, 1, -1, /*sent_arrive=*/true);
  net.send(1, 2, 3);
  EXPECT_EQ(net.terms(1, 2), (std::vector<uint64_t>{1, 3}));
}

TEST(SimNetworkTest, ClientsGetNoAnswersWhileTheyAreCutOff) {
  Net net;
  net.network.heal();
  net.network.set_clients_cut_off(true);
  net.answer_client(1, 1);
  EXPECT_TRUE(net.client_answers().empty());
  net.network.set_clients_cut_off(false);
  net.answer_client(1, 2);
  EXPECT_EQ(net.client_answers(), std::vector<uint64_t>{2});
}

TEST(SimNetworkTest, ALinkStaysCutUntilTheLastOverlappingCutEnds) {
  Net net;
  net.network.cut(0, 1, +1);
  net.network.cut(0, 1, +1);
  net.network.cut(0, 1, -1);
  EXPECT_TRUE(net.network.is_cut(0, 1));
  net.network.cut(0, 1, -1);
  EXPECT_FALSE(net.network.is_cut(0, 1));
}

TEST(SimNetworkTest, ANodeCutOffFromClientsStillReachesItsPeers) {
  Net net;
  net.network.cut_clients(0, +1);
  net.answer_client(1, 1);
  net.answer_client(2, 2);
  net.send(1, 2, 1);
  EXPECT_EQ(net.client_answers(), std::vector<uint64_t>{2});
  EXPECT_EQ(net.terms(), std::vector<uint64_t>{1});
}

TEST(SimNetworkTest, AResetDropsOnlyMessagesInFlight) {
  Net net;
  net.send(1, 2, 1);
  net.network.reset(0, 1);
  net.send(1, 2, 2);
  EXPECT_EQ(net.terms(), std::vector<uint64_t>{2});
}

TEST(SimNetworkTest, ASlowLinkIsSlowInOneDirection) {
  Net net;
  net.network.add_latency(0, 1, milliseconds(30));
  net.send(1, 2, 1);
  net.send(2, 1, 2);
  EXPECT_GE(net.arrivals(1, 2).at(0).at, VirtualTime(milliseconds(30)));
  EXPECT_LE(net.arrivals(2, 1).at(0).at, VirtualTime(milliseconds(1)));
}

TEST(SimNetworkTest, HealingPermanentlyDisablesFaultsAndNoise) {
  Net net([](Params::Network& params) {
    params.set_loss_ppm(kAlmostAlwaysPpm);
    params.set_duplicate_ppm(kAlmostAlwaysPpm);
    params.set_heavy_tail_ppm(kAlmostAlwaysPpm);
  });
  net.send_many(1, 2, 50);
  net.network.cut(0, 1, +1);
  net.network.add_latency(0, 1, milliseconds(500));
  net.network.heal();
  net.network.cut(0, 1, +1);  // after heal(), faults no longer have any effect
  net.send_many(1, 2, 100);
  EXPECT_EQ(net.arrivals().size(), 100u) << "nothing of before, all of after";
  EXPECT_LE(net.arrivals().back().at, VirtualTime(milliseconds(1)));
}

// ---- encoding and decoding of messages

TEST(SimNetworkTest, MessagesSurviveTheCodec) {
  Net net([](Params::Network& params) { params.set_codec_ppm(1'000'000); });
  for (uint64_t term = 1; term <= 100; ++term) net.send(1, 2, term, term % 4);
  EXPECT_EQ(net.arrivals().size(), 100u);
  EXPECT_EQ(net.network.codec_error(), "");
  EXPECT_EQ(net.network.corrupted_count(), 0u);
}

TEST(SimNetworkTest, CorruptedFramesAreRefused) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    Net net(
        [](Params::Network& params) {
          params.set_codec_ppm(500'000);
          params.set_corrupt_ppm(500'000);
        },
        seed);
    for (uint64_t term = 1; term <= 100; ++term) net.send(1, 2, term, term % 4);
    const size_t count = net.arrivals().size();
    EXPECT_EQ(net.network.codec_error(), "") << "seed " << seed;
    EXPECT_EQ(count + net.network.corrupted_count(), 100u) << "seed " << seed;
    EXPECT_GT(net.network.corrupted_count(), 5u);
  }
}

TEST(SimNetworkTest, TheCodecChangesNoLatency) {
  Net plain;
  Net coded([](Params::Network& params) { params.set_codec_ppm(1'000'000); });
  plain.send_many(1, 2, 100);
  coded.send_many(1, 2, 100);
  EXPECT_EQ(plain.arrivals(), coded.arrivals());
}

// ---- Tests that a lost message, or traffic on another link, does not affect other messages

void noisy(Params::Network& params) {
  params.set_loss_ppm(200'000);
  params.set_duplicate_ppm(200'000);
  params.set_heavy_tail_ppm(200'000);
}

TEST(SimNetworkTest, TrafficOnOtherLinksDoesNotAffectALink) {
  Net plain(noisy);
  Net busy(noisy);
  for (uint64_t term = 1; term <= 100; ++term) {
    plain.send(1, 2, term);
    busy.send(1, 3, term);
    busy.send(2, 1, term);
    busy.send(1, 2, term);
  }
  EXPECT_EQ(plain.arrivals(1, 2), busy.arrivals(1, 2));
}

TEST(SimNetworkTest, EachLinkMakesItsOwnRandomChoices) {
  Net net(noisy);
  for (uint64_t term = 1; term <= 100; ++term) {
    net.send(1, 2, term);
    net.send(1, 3, term);
    net.send(2, 1, term);
  }
  EXPECT_NE(net.arrivals(1, 2), net.arrivals(1, 3));
  EXPECT_NE(net.arrivals(1, 2), net.arrivals(2, 1));
}

// The simulated network numbers the messages on each link, and derives their random delays from
// these numbers. Dropped messages must be numbered too, or all later delays would change.
TEST(SimNetworkTest, MessagesDroppedByACutDoNotChangeLaterDelays) {
  Net reset_net(noisy);
  Net cut(noisy);
  // Lose ten messages by sending them while the link is cut. +1 starts the cut, and -1 ends it.
  cut.network.cut(0, 1, +1);
  cut.send_many(1, 2, 10);
  cut.network.cut(0, 1, -1);
  // Lose ten messages by resetting the connection while they are in flight.
  reset_net.send_many(1, 2, 10);
  reset_net.network.reset(0, 1);
  // All later messages must arrive at the same times in both networks.
  for (uint64_t term = 11; term <= 100; ++term) {
    reset_net.send(1, 2, term);
    cut.send(1, 2, term);
  }
  EXPECT_EQ(reset_net.arrivals(), cut.arrivals());
}

TEST(SimNetworkTest, RandomLossDoesNotChangeTheDelaysOfOtherMessages) {
  Net plain;
  Net lossy([](Params::Network& params) { params.set_loss_ppm(500'000); });
  plain.send_many(1, 2, 100);
  lossy.send_many(1, 2, 100);
  const std::vector<Arrival> all = plain.arrivals();
  for (const Arrival& arrival : lossy.arrivals()) {
    EXPECT_NE(std::find(all.begin(), all.end(), arrival), all.end());
  }
}

TEST(SimNetworkTest, NoNoiseOccursIfAllProbabilitiesAreZero) {
  Net net;
  net.send_many(1, 2, 100);
  EXPECT_EQ(net.arrivals().size(), 100u);
  EXPECT_TRUE(net.network.noise().empty());
}

}  // namespace
}  // namespace tally::sim
