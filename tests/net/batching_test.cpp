// Tests the class Batching, which helps a leader to commit requests in large batches. The class
// decides when the leader reads from its clients, and how long it collects requests before it
// appends them to the log.
#include "net/server/batching.h"

#include <gtest/gtest.h>

#include <chrono>

namespace tally {
namespace {

using std::chrono::microseconds;

constexpr Time kStart = Time(std::chrono::hours(1));

class BatchingTest : public testing::Test {
 protected:
  // Simulates one iteration ("turn") of the server's event loop. The parameters describe what
  // happened in it, and are documented in Batching::Turn.
  void turn(Duration at, uint64_t last, uint64_t committed, bool polled_clients = true,
            bool leads = true, size_t answered = 10) {
    batching_.on_turn({.began = kStart + at,
                       .ended = kStart + at,
                       .polled_clients = polled_clients,
                       .answered_count = answered,
                       .leads = leads,
                       .last = LogIndex(last),
                       .committed = LogIndex(committed),
                       .applied_count = committed});
  }
  // Simulates committing a batch of `count` requests in 500 microseconds. `next_request_count` is
  // how many clients send another request right afterwards.
  void commit_batch(uint64_t count, uint64_t next_request_count) {
    now_ += microseconds(10);
    turn(now_, last_ + count, last_);
    last_ += count;
    now_ += microseconds(500);
    turn(now_, last_, last_);
    waited_ = batching_.is_holding();
    if (waited_) batching_.release(next_request_count);
  }

  Batching batching_;
  Duration now_{0};
  uint64_t last_ = 100;
  bool waited_ = false;
};

TEST_F(BatchingTest, ReadingFromClientsPausesUntilTheBatchIsCommitted) {
  EXPECT_EQ(batching_.clients_paused_until(), Time::min());
  turn(microseconds(0), 110, 100);
  // While the leader commits a batch, it pauses reading from its clients, so that their requests
  // pile up into a larger batch. clients_paused_until() is the end of this pause.
  EXPECT_EQ(batching_.clients_paused_until(), kStart + microseconds(2000));
  // More entries are appended during the pause, without any input from clients. This must not make
  // the pause longer.
  turn(microseconds(300), 115, 105, /*polled_clients=*/false);
  EXPECT_EQ(batching_.clients_paused_until(), kStart + microseconds(2000));
  EXPECT_FALSE(batching_.is_holding());
  turn(microseconds(400), 115, 115, /*polled_clients=*/false);
  EXPECT_EQ(batching_.clients_paused_until(), Time::min());
}

TEST_F(BatchingTest, WaitsForAnsweredClientsAtMostAsLongAsTheCommitTook) {
  turn(microseconds(0), 110, 100);
  turn(microseconds(300), 110, 110);
  ASSERT_TRUE(batching_.is_holding());
  EXPECT_EQ(batching_.hold_until(), kStart + microseconds(600));
  EXPECT_FALSE(batching_.should_release(kStart + microseconds(599), 9));
  EXPECT_TRUE(batching_.should_release(kStart + microseconds(301), 10));
  EXPECT_TRUE(batching_.should_release(kStart + microseconds(600), 0));
  batching_.release(10);
  EXPECT_FALSE(batching_.is_holding());
  EXPECT_EQ(batching_.hold_until(), kNever);
}

TEST_F(BatchingTest, CommitTimeCountsFromTurnStartAndWaitsFromTurnEnd) {
  const auto long_turn = [&](int began, int ended, uint64_t last, uint64_t committed) {
    batching_.on_turn({.began = kStart + microseconds(began),
                       .ended = kStart + microseconds(ended),
                       .polled_clients = true,
                       .answered_count = 10,
                       .leads = true,
                       .last = LogIndex(last),
                       .committed = LogIndex(committed),
                       .applied_count = committed});
  };
  long_turn(0, 100, 110, 100);
  EXPECT_EQ(batching_.clients_paused_until(), kStart + microseconds(2100));
  long_turn(500, 580, 110, 110);
  EXPECT_EQ(batching_.hold_until(), kStart + microseconds(1080));
}

TEST_F(BatchingTest, TheWaitForRequestsIsCappedAfterASlowCommit) {
  turn(microseconds(0), 110, 100);
  turn(microseconds(900'000), 110, 110);
  EXPECT_EQ(batching_.hold_until(), kStart + microseconds(902'000));
}

// After a commit, the leader answers its clients, and they usually send new requests right away.
// The leader wants to write them all to disk in one batch. So if it has applied 40 commands, it
// waits briefly for 40 requests.
TEST_F(BatchingTest, WaitsForOneRequestPerAppliedCommandNotPerEntry) {
  const auto turn_with = [&](uint64_t last, uint64_t committed, uint64_t applied_count) {
    batching_.on_turn({.began = kStart,
                       .ended = kStart,
                       .polled_clients = true,
                       .answered_count = 10,
                       .leads = true,
                       .last = LogIndex(last),
                       .committed = LogIndex(committed),
                       .applied_count = applied_count});
  };
  turn_with(101, 100, 5000);
  // A single log entry can apply many commands. Here, the leader commits only entry 101, and the
  // total number of applied commands rises by 40, from 5000 to 5040.
  turn_with(101, 101, 5040);
  ASSERT_TRUE(batching_.is_holding());
  EXPECT_FALSE(batching_.should_release(kStart - microseconds(1), 39));
  EXPECT_TRUE(batching_.should_release(kStart - microseconds(1), 40));
}

TEST_F(BatchingTest, DoesNotWaitAfterABatchOfOneRequest) {
  turn(microseconds(0), 100, 100);
  turn(microseconds(10), 101, 100);
  turn(microseconds(300), 101, 101);
  EXPECT_FALSE(batching_.is_holding());
}

TEST_F(BatchingTest, DoesNotWaitIfManyClientsWereAnswered) {
  turn(microseconds(0), 200, 100);
  turn(microseconds(300), 200, 200, true, true, 25);
  EXPECT_FALSE(batching_.is_holding());
  turn(microseconds(310), 300, 200);
  turn(microseconds(600), 300, 300, true, true, 24);
  EXPECT_TRUE(batching_.is_holding());
}

// After a commit, the leader normally waits for the clients that it has just answered to send
// again, so that it can batch their requests. If it has answered no client, there is nobody to wait
// for.
TEST_F(BatchingTest, DoesNotWaitIfNoClientWasAnswered) {
  turn(microseconds(0), 200, 100);
  // The leader commits the entries, but has no clients to answer. This can happen if it inherited
  // the entries from an earlier leader.
  turn(microseconds(300), 200, /*committed=*/200, /*polled_clients=*/true, /*leads=*/true,
       /*answered=*/0);
  EXPECT_FALSE(batching_.is_holding());
}

TEST_F(BatchingTest, AFollowerNeitherPausesClientsNorHoldsRequests) {
  turn(microseconds(0), 110, 100, true, /*leads=*/false);
  EXPECT_EQ(batching_.clients_paused_until(), Time::min());
  turn(microseconds(300), 110, 110, true, /*leads=*/false);
  EXPECT_FALSE(batching_.is_holding());
}

TEST_F(BatchingTest, HeldRequestsAreReleasedWhenLeadershipIsLost) {
  turn(microseconds(0), 110, 100);
  turn(microseconds(300), 110, 110);
  ASSERT_TRUE(batching_.is_holding());
  turn(microseconds(310), 110, 110, true, /*leads=*/false);
  EXPECT_TRUE(batching_.should_release(kStart + microseconds(310), 0));
}

TEST_F(BatchingTest, WaitingBecomesRareUntilItPaysOffAgain) {
  // In eight batches in a row, the leader waits for 10 new requests in vain, because only 9 arrive.
  for (int i = 0; i < 8; ++i) {
    commit_batch(10, 9);
    EXPECT_TRUE(waited_) << i;
  }
  // After eight such batches, the leader almost stops waiting.
  int waited = 0;
  for (int i = 0; i < 640; ++i) {
    commit_batch(10, 9);
    waited += waited_ ? 1 : 0;
  }
  EXPECT_EQ(waited, 10);
  // From now on, all expected requests arrive. The leader still waits after one batch in 64, so it
  // will notice that waiting pays off again. The leader must then go back to waiting after every
  // batch.
  for (int i = 0; i < 64; ++i) commit_batch(10, 10);
  EXPECT_TRUE(waited_);
  commit_batch(10, 10);
  EXPECT_TRUE(waited_);
}

}  // namespace
}  // namespace tally
