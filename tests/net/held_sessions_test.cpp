// Tests the limit on the number of open sessions that clients from one address may have.
#include "net/tcp/held_sessions.h"

#include <gtest/gtest.h>

#include <set>

namespace tally {
namespace {

class HeldSessionsTest : public testing::Test {
 protected:
  // Asks for a session for a client with the address `origin`. Returns true if the limit allows it.
  bool open(uint64_t origin) {
    if (!sessions_.try_reserve(Origin(origin), now_).empty()) return false;
    open_.insert(++last_);
    sessions_.finish_reservation(Origin(origin), LogIndex(last_));
    return true;
  }

  std::set<uint64_t> open_;  // the sessions that are still open
  uint64_t last_ = 0;
  Time now_{std::chrono::hours(1)};
  HeldSessions sessions_{3, [this](LogIndex session) { return open_.contains(session.value()); }};
};

TEST_F(HeldSessionsTest, EachAddressHasItsOwnLimit) {
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(open(1));
  EXPECT_FALSE(open(1));
  EXPECT_TRUE(open(2));
  EXPECT_EQ(sessions_.refused_count(), 1u);
}

TEST_F(HeldSessionsTest, SessionsThatHaveEndedMakeRoom) {
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(open(1));
  EXPECT_FALSE(open(1));
  open_.erase(2);
  now_ += std::chrono::milliseconds(1);
  EXPECT_TRUE(open(1));
  EXPECT_FALSE(open(1));
}

TEST_F(HeldSessionsTest, PendingReservationsCountTowardsTheLimit) {
  for (int i = 0; i < 3; ++i) EXPECT_EQ(sessions_.try_reserve(Origin(1), now_), "");
  EXPECT_FALSE(open(1));
  sessions_.finish_reservation(Origin(1), LogIndex(0));  // no session was opened
  EXPECT_TRUE(open(1));
}

// HeldSessions must forget ended sessions, or its memory would grow with every client address.
TEST_F(HeldSessionsTest, EndedSessionsAreForgottenEvenBelowTheLimit) {
  // HeldSessions normally cleans up ended sessions only when a client address reaches its limit.
  // Here, 10,000 addresses each open one session and end it at once, so none reaches the limit. We
  // expect HeldSessions to clean up anyway.
  for (uint64_t origin = 1; origin <= 10'000; ++origin) {
    EXPECT_TRUE(open(origin));
    open_.clear();
  }
  // HeldSessions should have forgotten the very first session by now. To find out, pretend that
  // this session is open again.
  open_.insert(1);
  // Address 1 must be able to open all three sessions that its limit allows. If HeldSessions still
  // counted the first session, the address could open only two.
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(open(1));
}

}  // namespace
}  // namespace tally
