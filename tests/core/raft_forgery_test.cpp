// Tests how Raft copes with forged messages, and with disks that lose durable data. In both cases,
// the nodes must keep running and must still be able to elect a leader.
#include <gtest/gtest.h>

#include <string>

#include "core/draw.h"
#include "tests/core/forger.h"
#include "tests/core/raft_harness.h"
#include "tests/support/effort.h"

namespace tally {
namespace {

using namespace std::chrono_literals;

constexpr uint64_t kMax = UINT64_MAX;

// Runs the group until the duration `within` has passed. Returns true if the group then has a
// leader that can commit an entry.
bool can_commit_after(RaftCluster& cluster, Duration within) {
  cluster.run(within);
  const NodeNumber leader = cluster.leader();
  if (leader == 0 || !cluster.propose(leader, "last")) return false;
  const uint64_t last = cluster.log_terms(leader).size();
  cluster.run(300ms);
  return cluster.leader() == leader && cluster.commit_index(leader) >= last;
}

// A group of three nodes. n1 is the leader, and two entries are committed.
class RaftForgery : public ::testing::Test {
 protected:
  RaftForgery() {
    three.elect(1);
    three.propose(1, "a");
    three.run(200ms);
  }
  void TearDown() override { EXPECT_EQ(three.violation(), ""); }

  void forge(NodeNumber from, NodeNumber to, Message message) {
    three.expect_forgery();
    three.inject({endpoint_of(NodeId(from)), endpoint_of(NodeId(to)), std::move(message)});
  }
  // Returns a plausible answer to an append request that the leader n1 has just sent. Tests change
  // some of its fields to forge an answer.
  AppendReply plausible_reply() const {
    AppendReply reply;
    reply.term = three.raft(1).term();
    reply.sent_at = three.clock(1);
    return reply;
  }

  RaftCluster three;
};

// A forged message contains a term close to 2^64. The nodes must not adopt this term: no higher
// terms would be left, so no further election would be possible.
TEST_F(RaftForgery, AForgedMaximumTermDoesNotPreventElections) {
  for (const NodeNumber to : {1u, 2u, 3u}) {
    forge(to % 3 + 1, to, VoteReply{.term = Term(kMax), .pre_vote = false, .granted = false});
    three.run(3s);
    EXPECT_NE(three.leader(), 0u) << "after a message to n" << to;
    EXPECT_LT(three.term(to), kMax / 1000);
  }
}

// A forged message has raised the term of n2 far above the terms of the other nodes. The next
// election must succeed nevertheless.
TEST_F(RaftForgery, TheNextElectionSucceedsAfterAForgedTerm) {
  three.isolate(1);
  forge(1, 2, VoteReply{.term = Term(kMax), .pre_vote = false, .granted = false});
  three.expire_leader_contact(3);
  three.timeout(2);
  three.deliver_all();
  EXPECT_EQ(three.leader(), 2u);
}

TEST_F(RaftForgery, AFloodOfForgedMessagesCannotExhaustTheTerms) {
  for (uint64_t i = 0; i < effort(10'000); ++i) {
    for (const NodeNumber to : {1u, 2u, 3u}) {
      AppendReply reply;
      reply.term = Term(kMax);
      forge(to % 3 + 1, to, reply);
      VoteRequest request;
      request.term = three.raft(to).term() + 4000;
      request.transfer = true;
      forge(to % 3 + 1, to, request);
    }
    three.drop(0, 0);  // lose the nodes' answers
  }
  EXPECT_LT(three.term(1), kMax / 1'000'000'000) << "in no time";
  EXPECT_TRUE(can_commit_after(three, 10s));
}

TEST_F(RaftForgery, ANodeThatWasAwayForYearsCatchesUp) {
  // This test forges the logs of two nodes, which would trip the usual safety checks. Disable them.
  three.expect_forgery();
  // Restart nodes 1 and 2 with a huge term, as if they had held elections for years while node 3
  // was away.
  for (const NodeNumber node : {1u, 2u}) three.boot(node, {Term(5'000'000'000), kNoNode}, {1, 1});
  three.run(10s);
  EXPECT_NE(three.leader(), 0u);
  EXPECT_EQ(three.term(3), three.term(1));
}

TEST_F(RaftForgery, ALeaderIgnoresAnswersToWhatItNeverSent) {
  AppendReply reply = plausible_reply();
  reply.success = true;
  reply.match_index = LogIndex(1000);
  forge(2, 1, reply);
  reply = plausible_reply();
  reply.prev_log_index = LogIndex(kMax);
  reply.success = true;
  forge(2, 1, reply);
  reply = plausible_reply();
  reply.conflict_index = LogIndex(1000);
  forge(2, 1, reply);
  reply = plausible_reply();
  reply.round = kMax;
  forge(2, 1, reply);
  EXPECT_EQ(three.note_count(1, NoteKind::impossible_reply), 4u);
  EXPECT_TRUE(can_commit_after(three, 1s));
}

// Each reply of a follower carries a timestamp, which tells the leader when it last had contact
// with that follower. Here, n2 forges a timestamp far in the future. The leader must not believe
// it, or it would never step down after losing contact with its followers.
TEST_F(RaftForgery, AReplyWithAFutureTimestampDoesNotPreventAStepDown) {
  AppendReply reply = plausible_reply();
  reply.success = true;
  reply.sent_at = Time::max();
  forge(2, 1, reply);
  three.isolate(1);
  three.advance(1, 2s);
  EXPECT_NE(three.role(1), Raft::Role::kLeader);
}

TEST_F(RaftForgery, AnAppendFromASecondLeaderOfTheSameTermIsIgnored) {
  AppendRequest append;
  append.term = three.raft(1).term();
  forge(3, 1, append);
  forge(3, 2, append);
  EXPECT_EQ(three.note_count(1, NoteKind::impossible_leader), 1u);
  EXPECT_EQ(three.note_count(2, NoteKind::impossible_leader), 1u);
  EXPECT_EQ(three.leader(), 1u);
  EXPECT_EQ(three.raft(2).leader(), NodeId(1));
}

TEST_F(RaftForgery, ForgedMessagesCannotOverwriteCommittedEntries) {
  const std::vector<uint64_t> terms = three.log_terms(2);
  AppendRequest append;
  append.term = three.raft(2).term() + 1;
  append.entries = {Entry{LogIndex(1), append.term, LogTime(1), EntryType::kNoop, Bytes()}};
  forge(1, 2, append);
  append.entries.front().index = LogIndex(7);
  forge(1, 2, append);
  SnapshotRequest snapshot;
  snapshot.term = append.term;
  snapshot.id = {{LogIndex(2), append.term, LogTime(1)}, 1, 0};
  forge(1, 2, snapshot);
  EXPECT_EQ(three.note_count(2, NoteKind::impossible_append), 2u);
  EXPECT_EQ(three.note_count(2, NoteKind::impossible_snapshot), 1u);
  EXPECT_EQ(three.log_terms(2), terms);
  EXPECT_EQ(three.leader(), 1u) << "what is ignored deposes nobody";
  EXPECT_EQ(three.raft(2).distrusted(), NodeId(1)) << "administrators can see whom n2 ignores";
  EXPECT_EQ(three.raft(3).distrusted(), kNoNode);
}

// If a node with a tampered log becomes the leader, the group must replace it. It could never
// commit anything, because the others reject its log.
TEST_F(RaftForgery, TheGroupRecoversFromALeaderWithAForgedLog) {
  three.expect_forgery();
  const uint64_t term = three.term(1);
  // Give n2 a forged log that contradicts a committed entry. The log looks newer than all others
  // (term + 1), so n2 gets elected.
  three.boot(2, {Term(term + 1), kNoNode}, {1, term + 1, term + 1, term + 1});
  three.elect(2);
  ASSERT_EQ(three.leader(), 2u);
  EXPECT_TRUE(can_commit_after(three, 15s));
}

// Sends one forged message of any type to one of the nodes, for many seeds. Afterwards, the group
// must still be able to elect a leader and commit entries.
TEST(RaftForgeries, AGroupStillCommitsAfterARandomForgedMessage) {
  for (uint64_t seed = 1; seed <= effort(1500); ++seed) {
    std::string bytes;
    for (uint64_t i = 0; i < 40; ++i) bytes += static_cast<char>(draw(seed, 1, i) >> 56);
    RaftCluster cluster({.seed = seed});
    cluster.elect(1);
    cluster.propose(1, "a");
    cluster.run(200ms);
    cluster.expect_forgery();
    Forger forger(bytes);
    const NodeNumber to = forger.choose(3) + 1;
    const NodeNumber from = (to + forger.choose(2)) % 3 + 1;
    const Message message = forger.message(cluster.raft(to), cluster.clock(to));
    cluster.inject({endpoint_of(NodeId(from)), endpoint_of(NodeId(to)), message});
    const std::string what =
        fmt::format("seed {}, n{} -> n{}: {}", seed, from, to, describe(message));
    cluster.run(200ms);
    const NodeNumber leader = cluster.leader();
    if (leader != 0) cluster.crash(leader);
    cluster.run(100ms);
    if (leader != 0) cluster.start(leader);
    ASSERT_TRUE(can_commit_after(cluster, 8s)) << what;
    ASSERT_EQ(cluster.violation(), "") << what;
  }
}

// ---- A follower that has lost entries after acknowledging them

// The disk of n2 has lost an entry, and n2 does not know it. The leader must notice the loss. It
// must not count this entry as stored on n2 until n2 has received it again.
TEST_F(RaftForgery, ALeaderNoticesThatAFollowerHasLostEntries) {
  for (const bool busy : {false, true}) {
    three.crash(2);
    three.lose_entries(2, 1);
    three.start(2);
    if (busy) three.propose(1, "b");
    three.run(300ms);
    EXPECT_EQ(three.note_count(1, NoteKind::follower_lost_entries), busy ? 2u : 1u);
    EXPECT_EQ(three.log_terms(2), three.log_terms(1));
    EXPECT_EQ(three.leader(), 1u);
  }
  three.crash(3);
  three.propose(1, "c");
  three.run(200ms);
  EXPECT_EQ(three.commit_index(1), three.log_terms(1).size()) << "n1 and n2 are a quorum";
}

// n2 acknowledges an entry, but the acknowledgement is delayed. Then disk damage destroys the entry
// on n2. The leader notices the loss, because n2 refuses its next append request. When the old
// acknowledgement finally arrives, the leader must ignore it.
TEST_F(RaftForgery, ALateAcknowledgementOfALostEntryDoesNotCount) {
  three.isolate(3);
  three.propose(1, "b");
  three.deliver(1, 2);
  const std::vector<Envelope> acknowledgement = three.in_flight(2, 1);
  ASSERT_EQ(acknowledgement.size(), 1u);
  three.drop(2, 1);
  three.crash(2);
  three.lose_entries(2, 2);
  three.start(2);
  three.advance(1, 100ms);
  three.deliver(1, 2);
  three.hold_syncs(2);
  three.deliver(2, 1);
  ASSERT_EQ(three.note_count(1, NoteKind::follower_lost_entries), 1u);
  const uint64_t commit_index = three.commit_index(1);
  three.inject(acknowledgement[0]);
  EXPECT_EQ(three.commit_index(1), commit_index);
  EXPECT_EQ(three.note_count(1, NoteKind::reply_before_damage), 1u);
}

// n2 first refuses an append because it lacks an entry, and later acknowledges this entry. The
// network delivers the refusal after the acknowledgement. The leader must not conclude that n2 has
// lost the entry.
TEST_F(RaftForgery, ADelayedRefusalIsNotMistakenForLostEntries) {
  three.isolate(3);
  three.propose(1, "b");
  three.drop(1, 2);
  three.advance(1, 200ms);
  three.deliver(1, 2);
  const std::vector<Envelope> refusals = three.in_flight(2, 1);
  ASSERT_FALSE(refusals.empty());
  three.deliver_all();
  three.advance(1, 100ms);
  three.deliver_all();
  for (const Envelope& refusal : refusals) three.inject(refusal);
  EXPECT_EQ(three.note_count(1, NoteKind::follower_lost_entries), 0u);
}

}  // namespace
}  // namespace tally
