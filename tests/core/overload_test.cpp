// Tests the parts that adapt a node to the speed of its group: Patience, CommitWindow and
// WriteQueue.
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "core/node/commit_window.h"
#include "core/node/write_queue.h"
#include "core/raft/patience.h"

namespace tally {
namespace {

using namespace std::chrono_literals;

TEST(Patience, GrowsStepByStepAndShrinksWhenWaitsAreShortAgain) {
  Patience patience(1s);
  Time now;
  patience.record(now += 250ms, 250ms);
  EXPECT_EQ(patience.limit(), 1s);
  patience.record(now += 1h, 1h);
  EXPECT_EQ(patience.limit(), 4s);
  for (int i = 0; i < 100; ++i) patience.record(now += 5s, 5s);
  EXPECT_EQ(patience.limit(), 20s);
  for (int i = 0; i < 900; ++i) patience.record(now += 1ms, 1ms);
  EXPECT_EQ(patience.limit(), 20s);
  for (int i = 0; i < 20; ++i) patience.record(now += 100ms, 1ms);
  EXPECT_EQ(patience.limit(), 1s);
}

TEST(Patience, HasALimit) {
  for (const auto& [least, most] : {std::pair(1s, 30s), {10s, 40s}}) {
    Patience patience(least);
    Time now;
    for (int i = 0; i < 100; ++i) patience.record(now += 1h, 1h);
    EXPECT_EQ(patience.limit(), most);
  }
}

class CommitWindowTest : public testing::Test {
 protected:
  void append(Term term) {
    log_.append({log_.last_index() + 1, term, {}, EntryType::kCommand, data_});
  }
  void step() { window_.after_step(now_, Term(2), log_, committed_); }
  // Fills the window with entries of 1 KiB, commits them, and returns how long that took.
  Duration commit(Duration fixed, Duration per_entry) {
    Duration took = fixed;
    for (step(); window_.has_room(now_); took += per_entry) {
      window_.on_proposed(data_.size());
      append(Term(2));
    }
    step();
    now_ += took;
    committed_ = log_.last_index();
    return took;
  }
  Duration settle(Duration fixed, Duration per_entry) {
    for (int i = 0; i < 20; ++i) commit(fixed, per_entry);
    return commit(fixed, per_entry);
  }

  Bytes data_{std::string(1024, 'x')};
  NodeConfig config_;
  CommitWindow window_{config_};
  Log log_;
  LogIndex committed_;
  Time now_;
};

TEST_F(CommitWindowTest, ACommitTakesAQuarterOfAnElectionTimeoutAtAnyThroughput) {
  for (const Duration per_entry : {250us, 2000us, 100us}) {
    const Duration took = settle(2ms, per_entry);
    EXPECT_TRUE(took > 245ms && took < 255ms) << took.count();
  }
}

TEST_F(CommitWindowTest, SlowSyncsGetLargeBatchesWithinTheRequestTimeout) {
  const Duration took = settle(600ms, 1ms);
  EXPECT_TRUE(took > 1500ms && took < 1700ms) << took.count();
}

TEST_F(CommitWindowTest, ANarrowPipelineMakesEntriesHeavy) {
  config_.raft.append_bytes_max = config_.raft.inflight_append_count_max = 1;
  EXPECT_EQ(commit(0s, 1s), 2s);
}

TEST_F(CommitWindowTest, ShrinksBelowOnePipelineIfEachRoundCarriesOneAppend) {
  config_.raft.append_entry_count_max = 1;
  data_ = Bytes(std::string(64, 'x'));
  EXPECT_GT(settle(0s, 1ms), 200ms);
  EXPECT_LE(settle(0s, 1s), 3s);
  settle(10s, 0s);
  step();
  append(Term(2));
  step();
  EXPECT_TRUE(window_.has_room(now_)) << "one entry, such as a tick, must not keep writes out";
  committed_ = log_.last_index();
  EXPECT_GT(settle(0s, 1ms), 200ms) << "it grows again";
}

TEST_F(CommitWindowTest, AScarceDiskLimitsItToTwoEntries) {
  data_ = Bytes(std::string(64, 'x'));
  window_.set_disk_room(0);
  for (const bool has_room : {true, false}) {
    append(Term(2));
    step();
    EXPECT_EQ(window_.has_room(now_), has_room);
  }
}

TEST_F(CommitWindowTest, EntriesOfOlderTermsCount) {
  for (int i = 0; i < 100; ++i) append(Term(1));
  step();
  EXPECT_FALSE(window_.has_room(now_));
}

class WriteQueueTest : public testing::Test {
 protected:
  void push(uint64_t id, uint64_t session, bool follows = false) {
    ExecuteRequest execute;
    execute.session = SessionId(session);
    queue_.push({endpoint_of(NodeId(2)), {id, true, true, execute, follows}, 0, {}});
  }
  void expect_order(const std::vector<uint64_t>& expected) {
    std::vector<uint64_t> ids;
    while (!queue_.empty()) ids.push_back(queue_.take_next().request.request_id);
    EXPECT_EQ(ids, expected);
  }

  WriteQueue queue_;
};

TEST_F(WriteQueueTest, SessionsTakeTurns) {
  for (uint64_t id = 1; id <= 3; ++id) push(id, 7);
  push(4, 8);
  expect_order({1, 4, 2, 3});
}

TEST_F(WriteQueueTest, ARefusedClientKeepsItsPlace) {
  push(1, 7);
  push(2, 8);
  queue_.take_oldest();
  push(3, 7);
  expect_order({3, 2});
}

TEST_F(WriteQueueTest, ARefusedClientWithAKeyKeepsItsPlaceBehindAFollower) {
  for (const bool is_exempt : {false, true}) {
    const auto push_key = [&](uint64_t id, uint64_t client) {
      ExecuteOnceRequest once;
      once.key.high = is_exempt ? client : id;
      once.origin = Origin(is_exempt ? 0 : client);
      queue_.push({endpoint_of(NodeId(2)), {id, true, true, once}, 0, {}});
    };
    push_key(1, 7);
    queue_.take_oldest();
    push_key(2, 8);
    push_key(3, 7);
    expect_order({3, 2});
  }
}

TEST_F(WriteQueueTest, ARefusedClientThatHasMissedItsTurnComesFirst) {
  for (uint64_t id = 1; id <= 3; ++id) push(id, id);
  queue_.take_oldest();
  queue_.take_next();
  push(4, 2);
  push(5, 1);
  expect_order({5, 3, 4});
}

TEST_F(WriteQueueTest, AClientThatOpensASessionKeepsItsPlaceAtANewAddress) {
  const OpenSessionRequest open{.secret = {1, 2}};
  queue_.push({kFirstClient, {1, true, false, open}, 0, {}});
  push(2, 8);
  queue_.take_oldest();
  queue_.push({kFirstClient + 1, {3, true, false, open}, 0, {}});
  expect_order({3, 2});
}

TEST_F(WriteQueueTest, OnlyTheFirstCommandOfASessionInheritsThePlaceOfItsOpening) {
  const OpenSessionRequest open{.secret = {1, 2}};
  queue_.push({kFirstClient, {1, true, false, open}, 0, {}});
  push(2, 8);
  queue_.take_next();
  ExecuteRequest execute;
  execute.session = SessionId(5, open.secret);
  for (uint64_t id = 3; id <= 4; ++id)
    queue_.push({kFirstClient, {id, true, false, execute}, 0, {}});
  expect_order({3, 2, 4});
}

TEST_F(WriteQueueTest, AChainKeepsItsOrderAndIsRefusedAsAWhole) {
  for (uint64_t id = 1; id <= 6; id += 2) {
    push(id, 7);
    push(id + 1, 8, /*follows=*/true);
  }
  EXPECT_EQ(queue_.take_oldest().size(), 2u);
  expect_order({3, 4, 5, 6});
}

}  // namespace
}  // namespace tally
