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
    RaftConfig config;
    config.id = NodeId(1);
    config.voters = {NodeId(1), NodeId(2), NodeId(3)};
    readiness_.judge(Raft(config, {}, Log({}, {}), {}, Time(), 0), now, status_);
    return status_.not_ready();
  }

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

TEST_F(ReadinessTest, ADiskHangsOnlyIfItFinishesNoWriteForSeconds) {
  readiness_.on_writes(1, 1, Time(seconds(1)));
  EXPECT_EQ(not_ready(Time(seconds(9))), "");
  readiness_.on_writes(2, 1, Time(seconds(10)));
  readiness_.on_writes(3, 2, Time(seconds(12)));
  readiness_.on_writes(4, 2, Time(seconds(13)));
  EXPECT_EQ(not_ready(Time(seconds(14))), "");
  EXPECT_THAT(not_ready(Time(seconds(16))), HasSubstr("not finished a write for 4 seconds"));
}

TEST_F(ReadinessTest, ANodeWithAnExpiredCertificateIsNotReady) {
  EXPECT_EQ(not_ready(), "");
  status_.set_wall_time(201);
  EXPECT_THAT(not_ready(), HasSubstr("certificate has expired"));
}

}  // namespace
}  // namespace tally
