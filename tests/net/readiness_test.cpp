// Tests what /readyz says of a node that has a leader, but cannot serve.
#include "net/server/readiness.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace tally {
namespace {

using std::chrono::seconds;
using testing::HasSubstr;

class ReadinessTest : public testing::Test {
 protected:
  ReadinessTest() {
    status_.set_id(1);
    status_.set_role("follower");
    status_.set_leader(2);
    status_.set_applied_index(10);
    status_.set_wall_time(100);
    status_.set_certificate_expires_at(200);
    net::Status::Peer& leader = *status_.add_peers();
    leader.set_id(2);
    leader.set_connected(true);
  }

  std::string not_ready(Time now = Time()) {
    readiness_.judge(raft_, seconds(1), now, status_);
    return status_.not_ready();
  }
  void step(Time now, Input input) {
    Output output;
    raft_.step(now, {&input, 1}, output);
    readiness_.watch_commits(raft_, now);
  }
  // The leader is node 2, and its entries may follow.
  void receive(Time now, uint64_t commit_index, std::vector<Entry> entries = {}) {
    AppendRequest append;
    append.term = Term(1);
    append.commit_index = LogIndex(commit_index);
    append.entries = std::move(entries);
    step(now, Received{NodeId(2), std::move(append)});
  }

  const RaftConfig config_{.id = NodeId(1), .voters = {NodeId(1), NodeId(2), NodeId(3)}};
  Raft raft_{config_, {}, Log({}, {}), {}, Time()};
  Readiness readiness_;
  net::Status status_;
};

TEST_F(ReadinessTest, AFollowerIsBehindOnlyIfItLacksWhatWasCommittedASecondAgo) {
  readiness_.on_commit_index(NodeId(2), LogIndex(10), Time(seconds(1)));
  readiness_.on_commit_index(NodeId(2), LogIndex(500), Time(seconds(2)));
  EXPECT_EQ(not_ready(), "");
  readiness_.on_commit_index(NodeId(2), LogIndex(900), Time(seconds(3)));
  EXPECT_THAT(not_ready(), HasSubstr("it has applied 10 of 900 log entries"));
  status_.set_applied_index(500);
  EXPECT_EQ(not_ready(), "");
}

TEST_F(ReadinessTest, ALateMessageHidesNoCommit) {
  readiness_.on_commit_index(NodeId(2), LogIndex(5), Time(seconds(1)));
  readiness_.on_commit_index(NodeId(2), LogIndex(500), Time(seconds(1)));
  for (int second = 2; second <= 4; ++second)
    readiness_.on_commit_index(NodeId(2), LogIndex(10), Time(seconds(second)));
  EXPECT_THAT(not_ready(), HasSubstr("it has applied 10 of 500 log entries"));
}

TEST_F(ReadinessTest, ADiskHangsOnlyIfItFinishesNoWriteForSeconds) {
  readiness_.on_writes(1, 1, Time(seconds(1)));
  EXPECT_EQ(not_ready(Time(seconds(9))), "");
  readiness_.on_writes(2, 1, Time(seconds(10)));
  readiness_.on_writes(3, 2, Time(seconds(12)));
  readiness_.on_writes(4, 2, Time(seconds(13)));
  EXPECT_EQ(not_ready(Time(seconds(14))), "");
  EXPECT_THAT(not_ready(Time(seconds(16))), HasSubstr("not finished a write for 4 seconds"));
}

TEST_F(ReadinessTest, AGroupIsStalledOnlyWhileItsLeaderHasEntriesThatItDoesNotCommit) {
  receive(Time(seconds(1)), 0);
  EXPECT_EQ(not_ready(Time(seconds(9))), "");
  readiness_.on_last_index(NodeId(2), LogIndex(1));
  receive(Time(seconds(10)), 0);
  EXPECT_EQ(not_ready(Time(seconds(11))), "");
  EXPECT_THAT(not_ready(Time(seconds(13))), HasSubstr("has seen no commit for 3000 ms"));
  Entry first;
  first.index = LogIndex(1);
  first.term = Term(1);
  receive(Time(seconds(14)), 1, {first});
  status_.clear_commit_stalled_ms();
  EXPECT_EQ(not_ready(Time(seconds(30))), "");
}

TEST_F(ReadinessTest, AFollowerThatDoubtsItsLeaderIsNotReady) {
  receive(Time(seconds(1)), 0);
  step(Time(seconds(1)), Forwarded{});
  for (int second = 2; second <= 20; ++second) receive(Time(seconds(second)), 0);
  EXPECT_THAT(not_ready(Time(seconds(20))), HasSubstr("node 2, answers no requests"));
  step(Time(seconds(20)), LeaderAnswered{});
  EXPECT_EQ(not_ready(Time(seconds(20))), "");
}

TEST_F(ReadinessTest, ANodeWithAnExpiredCertificateIsNotReady) {
  EXPECT_EQ(not_ready(), "");
  status_.set_wall_time(201);
  EXPECT_THAT(not_ready(), HasSubstr("certificate has expired"));
}

}  // namespace
}  // namespace tally
