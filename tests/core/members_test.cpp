// Tests membership changes: adding and removing nodes while a Raft group is running (Raft thesis,
// chapter 4).
#include "core/raft/members.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "core/raft/member_lists.h"
#include "core/raft/new_group.h"
#include "tests/core/raft_harness.h"

namespace tally {
namespace {

using namespace std::chrono_literals;
using ::testing::Test;

// Returns a member for each number. For example, 3 means that node 3 is a voter, and -3 means that
// node 3 is a learner.
std::vector<Member> members_of(const std::vector<int>& numbers) {
  std::vector<Member> members;
  for (const int number : numbers) {
    members.push_back({.id = NodeId(static_cast<uint64_t>(std::abs(number))), .votes = number > 0});
  }
  return members;
}

std::vector<NodeId> ids_of(const std::vector<uint64_t>& numbers) {
  return {numbers.begin(), numbers.end()};
}

TEST(Members, AQuorumIsMoreThanHalfOfTheVoters) {
  const Members three(members_of({1, 2, 3, -4}));
  EXPECT_TRUE(three.has_quorum(ids_of({1, 3})));
  EXPECT_FALSE(three.has_quorum(ids_of({1})));
  EXPECT_FALSE(three.has_quorum(ids_of({1, 4}))) << "a learner does not count";
  const Members four(members_of({1, 2, 3, 4}));
  EXPECT_FALSE(four.has_quorum(ids_of({1, 2}))) << "half is not enough";
}

// Nodes recognise each other by the random id of their data directory. A peer that had id 7 and now
// has id 8 has lost its data. It must not be mistaken for the old node.
TEST(Members, ANodeThatLostItsDataIsNotTheSameNode) {
  EXPECT_TRUE(accepts_directory(7, 7, /*was_added=*/false, /*waits=*/false));
  EXPECT_FALSE(accepts_directory(7, 8, /*was_added=*/true, /*waits=*/false));
  EXPECT_TRUE(accepts_directory(7, 8, /*was_added=*/true, /*waits=*/true))
      << "a node that waits to be added must accept the node that has replaced a lost one";
  // A node remembers the id of each peer's data directory. For a peer that it has never met, this
  // id is 0.
  constexpr uint64_t kNeverMet = 0;
  EXPECT_TRUE(accepts_directory(kNeverMet, 8, /*was_added=*/false, /*waits=*/false));
  EXPECT_FALSE(accepts_directory(kNeverMet, 8, /*was_added=*/true, /*waits=*/false))
      << "it may take the place of a member that has voted";
  EXPECT_TRUE(accepts_directory(kNeverMet, 8, /*was_added=*/true, /*waits=*/true));
  EXPECT_FALSE(accepts_directory(7, 8, /*was_added=*/false, /*waits=*/true))
      << "the peer has lost its disk, and nobody has replaced it";
}

// A peer may tell us about members that we do not know yet. It must not be able to remove or
// replace the members that our own log lists, because it might be lying.
TEST(MemberLists, APeersReportCanAddMembersButNotOverrideOurLog) {
  MemberLists lists;
  lists.set_own({LogIndex(5), {{.id = NodeId(1)}, {.id = NodeId(2), .directory_id = 22}}});
  lists.add_report(NodeId(1), {LogIndex(9), {{.id = NodeId(3), .directory_id = 33}}});
  lists.add_report(
      NodeId(2), {LogIndex(900),
                  {{.id = NodeId(3), .directory_id = 99}, {.id = NodeId(2), .directory_id = 99}}});
  EXPECT_TRUE(lists.contains(NodeId(2), 22));
  EXPECT_TRUE(lists.contains(NodeId(3), 33));
  EXPECT_FALSE(lists.contains(NodeId(3), 34));
  EXPECT_FALSE(lists.contains(NodeId(1), 0)) << "no real directory has the id 0";
  EXPECT_FALSE(lists.is_listed(NodeId(2), 99, /*was_added=*/true)) << "it must not take part";
  // We accept reports only from nodes that our own log lists as members. Node 3 is not one of them.
  // So its report about node 4 must be ignored.
  lists.add_report(NodeId(3), {LogIndex(9), {{.id = NodeId(4), .directory_id = 44}}});
  EXPECT_TRUE(lists.find(NodeId(4)).empty());
  // Earlier, node 2 sent us a list of members that included node 3. Now it sends an empty list,
  // which must replace the old one.
  lists.add_report(NodeId(2), {LogIndex(900), {}});
  EXPECT_FALSE(lists.contains(NodeId(3), 99));
  // Earlier, a peer claimed that log entry 9 makes node 3 a member. Now we get entry 9 ourselves,
  // and it lists only node 1. We must believe our own log.
  lists.set_own({LogIndex(9), {{.id = NodeId(1)}}});
  EXPECT_TRUE(lists.find(NodeId(3)).empty());
}

TEST(MemberLists, TheStoredCopyCountsWhileTheLogIsLost) {
  MemberLists lists;
  lists.add_report(kNoNode, {LogIndex(5), {{.id = NodeId(2), .directory_id = 22}}});
  EXPECT_TRUE(lists.contains(NodeId(2), 22));
  lists.add_report(NodeId(2), {LogIndex(9), {{.id = NodeId(3), .directory_id = 33}}});
  EXPECT_TRUE(lists.contains(NodeId(3), 33));
  EXPECT_TRUE(lists.find(kNoNode).empty()) << "a short report is not padded";
}

TEST(Members, DuringAChangeBothQuorumsAreNeeded) {
  const Members joint = Members(members_of({1, 2, 3})).change_to(members_of({3, 4, 5}));
  EXPECT_TRUE(joint.is_changing());
  EXPECT_FALSE(joint.has_quorum(ids_of({1, 2, 3})));
  EXPECT_FALSE(joint.has_quorum(ids_of({3, 4, 5})));
  EXPECT_TRUE(joint.has_quorum(ids_of({2, 3, 4})));
  EXPECT_EQ(joint.all().size(), 5u);
  EXPECT_TRUE(joint.is_voter(NodeId(1)));
  EXPECT_EQ(joint.without_previous(), Members(members_of({3, 4, 5})));
}

TEST(Members, AddingALearnerNeedsNoJointConsensus) {
  const Members before(members_of({1, 2}));
  EXPECT_FALSE(before.change_to(members_of({1, 2, -3})).is_changing());
  EXPECT_TRUE(before.change_to(members_of({1, -2})).is_changing()) << "a voter becomes a learner";
}

TEST(Members, EncodingRoundTripsAndInvalidBytesAreRejected) {
  std::vector<Member> next = members_of({2, -7});
  next[1].address = "db7.example:7001";
  next[1].directory_id = 0x123456789abcdef0;
  const Members joint = Members(members_of({1, 2})).change_to(next);
  const std::string data = joint.encode();
  EXPECT_EQ(Members::decode(data), joint);
  for (size_t size = 0; size < data.size(); ++size) {
    EXPECT_EQ(Members::decode(data.substr(0, size)), std::nullopt) << size << " bytes";
  }
  EXPECT_EQ(Members::decode(data + "x"), std::nullopt);
  EXPECT_EQ(Members::decode(Members(members_of({-1})).encode()), std::nullopt) << "no voters";
}

// ---- Raft

class RaftMembers : public Test {
 protected:
  // Nodes 1 to 3 begin as the voters. Nodes 4 and 5 wait to be added.
  RaftCluster group{{.node_count = 5, .voter_count = 3}};

  void SetUp() override {
    group.elect(1);
    group.run(200ms);
  }
  void TearDown() override { EXPECT_EQ(group.violation(), ""); }

  // Changes the members, and waits until the change is complete.
  void change(const std::vector<int>& members) {
    const NodeNumber leader = group.leader();
    ASSERT_NE(leader, 0u);
    ASSERT_EQ(group.change_members(leader, members_of(members)), "");
    group.run(500ms);
  }
  Members members(NodeNumber node) const { return group.raft(node).members(); }
};

TEST_F(RaftMembers, ANodeWaitingToBeAddedNeverCampaigns) {
  group.run(10s);
  EXPECT_EQ(group.term(4), 0u);
  EXPECT_GT(group.note_count(4, NoteKind::waits_without_vote), 2u);
}

TEST_F(RaftMembers, ALearnerGetsTheLogButDoesNotCountTowardsAQuorum) {
  change({1, 2, 3, -4});
  group.propose(1, "a");
  group.run(200ms);
  EXPECT_EQ(group.commit_index(4), group.commit_index(1));
  EXPECT_EQ(members(4), members(1));
  group.isolate(2);
  group.isolate(3);
  const uint64_t before = group.commit_index(1);
  group.propose(1, "b");
  group.run(500ms);
  EXPECT_EQ(group.commit_index(1), before);
  group.run(5s);
  EXPECT_EQ(group.leader(), 0u) << "a leader needs a quorum of voters";
  EXPECT_EQ(group.note_count(4, NoteKind::became_candidate), 0u);
}

// A node may become a voter only after it has caught up with the log. Until then, it cannot
// acknowledge new entries, so as a voter it could delay every commit (§4.2.1 of the Raft thesis).
TEST_F(RaftMembers, ANodeBecomesAVoterOnlyAfterItHasCaughtUp) {
  EXPECT_EQ(
      group.change_members(1, members_of({1, 2, 3, 4})),
      "node 4 has no log entries yet: add it as a learner first, and make it a voter when it has "
      "caught up");
  for (int i = 0; i < 300; ++i) group.propose(1, "x");
  group.run(200ms);
  group.isolate(4);
  change({1, 2, 3, -4});
  EXPECT_EQ(group.change_members(1, members_of({1, 2, 3, 4})),
            "node 4 lacks 302 of 302 log entries: make it a voter when it has caught up");
  group.heal();
  group.run(500ms);
  change({1, 2, 3, 4});
  EXPECT_EQ(members(3), Members(members_of({1, 2, 3, 4})));
}

// A learner must not become a voter if it has never answered, even if it lacks only a few entries.
TEST_F(RaftMembers, ASilentLearnerIsNotPromotedEvenIfTheLogIsShort) {
  group.isolate(4);
  ASSERT_EQ(group.change_members(1, members_of({1, 2, 3, -4})), "");
  while (group.raft(1).is_changing_members()) group.run(1ms);
  // Node 4 has never answered, so it must not become the only voter. Every election would need its
  // vote, and the group might never have a leader again. (The simulator found this bug with the
  // seed 271017919.)
  EXPECT_EQ(group.change_members(1, members_of({4})),
            "node 4 lacks 2 of 2 log entries: make it a voter when it has caught up");
}

// The answer is new, so the learner can be promoted, but it proves no recent contact.
TEST_F(RaftMembers, PromotingALearnerAfterALateAnswerSetsNoDeadlineInThePast) {
  change({1, 2, 3, -4});
  group.timeout(1);
  group.deliver(1, 4);
  for (int i = 0; i < 200; ++i) {
    group.advance(1, 10ms);
    group.deliver(1, 2);
    group.deliver(2, 1);
  }
  group.deliver(4, 1);
  ASSERT_EQ(group.change_members(1, members_of({1, 4})), "");
  EXPECT_EQ(group.violation(), "");
  group.advance(1, 1ms);
  EXPECT_EQ(group.note_count(1, NoteKind::stepped_down_no_quorum), 1u);
}

// While a change of the members is under way, the leader needs a quorum of the old voters and a
// quorum of the new voters to commit an entry (§4.3 of the Raft thesis).
TEST_F(RaftMembers, DuringAChangeACommitNeedsBothQuorums) {
  change({1, 2, 3, -4, -5});
  group.cut(0, 4);
  group.cut(0, 5);
  const uint64_t before = group.commit_index(1);
  ASSERT_EQ(group.change_members(1, members_of({1, 4, 5})), "");
  group.run(500ms);
  EXPECT_EQ(group.commit_index(1), before) << "no quorum of the new voters has the entry";
  EXPECT_TRUE(members(1).is_changing());
  group.heal();
  group.run(500ms);
  EXPECT_EQ(members(5), Members(members_of({1, 4, 5})));
}

TEST_F(RaftMembers, DuringAChangeAnElectionNeedsBothQuorums) {
  change({1, 2, 3, -4, -5});
  ASSERT_EQ(group.change_members(1, members_of({1, 4, 5})), "");
  group.deliver(1, 0);
  group.deliver(0, 1);
  group.crash(1);
  group.run(200ms);
  // Cut off nodes 4 and 5, so that a majority of the new voters {1, 4, 5} is unreachable.
  group.isolate(4);
  group.isolate(5);
  group.run(10s);
  // Nodes 2 and 3 must not be able to elect a leader. They know that the voters are changing from
  // {1, 2, 3} to {1, 4, 5}, so a candidate needs a majority of both sets. They have a majority only
  // of the old set.
  EXPECT_EQ(group.leader(), 0u);
  group.heal();
  group.run(10s);
  ASSERT_NE(group.leader(), 0u);
  EXPECT_EQ(members(group.leader()), Members(members_of({1, 4, 5})));
}

// A change of the members takes effect as soon as its entry is in a node's log. So if a new leader
// removes this entry, the change must be undone, too (§4.1 of the Raft thesis).
TEST_F(RaftMembers, AChangeIsUndoneWhenItsEntryIsOverwritten) {
  group.isolate(1);
  ASSERT_EQ(group.change_members(1, members_of({1, 2, 3, -4})), "");
  EXPECT_NE(members(1).find(NodeId(4)), nullptr);
  group.elect(2);
  group.heal();
  group.run(500ms);
  EXPECT_EQ(members(1), Members(members_of({1, 2, 3})));
}

// A node must ignore a change of the members that a correct leader would never make. Otherwise, an
// attacker could remove all honest nodes before anybody notices.
TEST_F(RaftMembers, AForgedChangeThatSkipsJointConsensusIsIgnored) {
  group.expect_forgery();
  // The attacker wants node 3 to be the only member, and skips the joint consensus that Raft
  // requires for this change.
  const Members wanted(members_of({3}));
  AppendRequest append;
  append.term = Term(9);
  append.prev_log_index = group.raft(2).log().last_index();
  append.prev_log_term = group.raft(2).log().last_term();
  append.entries = {{append.prev_log_index + 1, Term(9), LogTime(uint64_t{1} << 60),
                     EntryType::kMembers, Bytes(wanted.encode())}};
  group.inject({endpoint_of(NodeId(3)), endpoint_of(NodeId(2)), append});
  EXPECT_EQ(members(2), Members(members_of({1, 2, 3})));
  EXPECT_EQ(group.note_count(2, NoteKind::impossible_append), 1u);
}

TEST_F(RaftMembers, AChangeIsRefusedWhileAnotherIsInProgress) {
  group.isolate(1);
  ASSERT_EQ(group.change_members(1, members_of({1, 2, 3, -4})), "");
  EXPECT_EQ(group.change_members(1, members_of({1, 2, 3, -5})),
            "another change of the members is under way: wait until it is complete");
  EXPECT_EQ(members(1).find(NodeId(5)), nullptr);
}

TEST_F(RaftMembers, AChangeThatWouldStopTheGroupIsRefused) {
  group.isolate(3);
  group.run(2s);
  EXPECT_EQ(group.change_members(1, members_of({1, 3})),
            "the group would have no quorum after this change, because too many of its voters "
            "(1 of 2) do not answer or are damaged: node 3");
  change({1, 2});
  EXPECT_EQ(members(2), Members(members_of({1, 2})));
}

// The leader learns that a follower's process has ended. It must treat the follower as down at
// once, without waiting for a timeout. Otherwise, it might begin a change of the members that
// cannot be committed without this follower.
TEST_F(RaftMembers, AChangeThatNeedsANodeWhoseProcessHasEndedIsRefusedAtOnce) {
  group.isolate(3);
  EXPECT_FALSE(group.raft(1).followers()[1].is_silent);
  group.step(1, {PeerGone{NodeId(3)}});
  EXPECT_TRUE(group.raft(1).followers()[1].is_silent);
  EXPECT_NE(group.change_members(1, members_of({1, 3})), "");
  // It was a false alarm: node 3 is still alive. Reconnect it, and give it time to answer the
  // leader.
  group.heal();
  group.run(200ms);
  change({1, 3});
  EXPECT_EQ(members(3), Members(members_of({1, 3})));
}

// A new leader refuses to change the voters until it has heard from a majority of the new voters.
// Without a running majority, the change could never finish.
TEST_F(RaftMembers, ANewLeaderReliesOnlyOnVotersThatHaveAnsweredIt) {
  group.isolate(3);
  group.step(1, {Transfer{NodeId(2)}});
  group.run(20ms);
  ASSERT_TRUE(group.raft(2).is_leader());
  // Node 3 has not answered the new leader, so it may be down. Without node 3, the voters {2, 3}
  // would have no majority.
  EXPECT_EQ(group.change_members(2, members_of({2, 3})),
            "the leader is new, and has not heard from enough voters yet: try again in a moment");
  EXPECT_EQ(group.change_members(2, members_of({1, 2})), "");
}

TEST_F(RaftMembers, AChangeThatNeedsADamagedNodeIsRefused) {
  AppendReply damaged;
  damaged.term = Term(group.term(1));
  damaged.sent_at = group.clock(1);
  damaged.repair = 7;
  group.inject({endpoint_of(NodeId(3)), endpoint_of(NodeId(1)), damaged});
  EXPECT_EQ(group.change_members(1, members_of({3})),
            "the group would have no quorum after this change, because too many of its voters "
            "(1 of 1) do not answer or are damaged: node 3");
  EXPECT_EQ(group.change_members(1, members_of({1, 2})), "");
}

// A leader that is removed from the group continues to lead until the change is committed (§4.2.2
// of the Raft thesis). Then another node must take over at once.
TEST_F(RaftMembers, ARemovedLeaderHandsOverAtOnce) {
  ASSERT_EQ(group.change_members(1, members_of({2, 3})), "");
  group.deliver_all();
  ASSERT_NE(group.leader(), 0u);
  EXPECT_NE(group.leader(), 1u);
  EXPECT_EQ(group.role(1), Raft::Role::kFollower);
  const uint64_t term = group.term(group.leader());
  group.run(10s);
  EXPECT_EQ(group.term(group.leader()), term) << "the removed node disturbs nobody";
}

// A removed leader steps down at once, and asks another node to take over. It must choose a node
// that can win the election. A node that lacks the newest log entries cannot win, even if it has
// the highest priority.
TEST_F(RaftMembers, ARemovedLeaderHandsOverToANodeThatCanWin) {
  change({1, 2, 3, -4});
  change({1, 2, 3, 4});
  ASSERT_EQ(group.change_members(1, members_of({2, 3, 4})), "");
  group.set_priority(4, 5);
  group.deliver(1, 4);
  group.deliver(4, 1);
  group.cut(1, 4);
  group.deliver_all();
  EXPECT_EQ(group.role(1), Raft::Role::kFollower);
  EXPECT_NE(group.leader(), 0u);
}

// A leader must know that a quorum still follows it before it tells a follower which log index is
// safe for reads (§6.4 of the Raft thesis). With three voters, the leader and the asking follower
// are already a quorum, so the leader can reply at once. With four voters, it cannot.
TEST_F(RaftMembers, AReadIndexIsImmediateOnlyIfLeaderAndFollowerAreAQuorum) {
  const uint64_t term = group.term(1);
  const auto index_for = [&](NodeNumber from, uint64_t follower_term) {
    return group.raft(1).read_index_for(NodeId(from), Term(follower_term)).value();
  };
  // Node 2 asks the leader for the commit index, to serve a read. It gets the index only if its
  // term matches the leader's, and 0 otherwise.
  EXPECT_EQ(index_for(2, term), group.commit_index(1));
  EXPECT_EQ(index_for(2, term - 1), 0u);
  EXPECT_EQ(index_for(2, term + 1), 0u);
  EXPECT_EQ(index_for(5, term), 0u) << "n5 is no member";
  change({1, 2, 3, -4});
  EXPECT_EQ(index_for(2, term), group.commit_index(1));
  EXPECT_EQ(index_for(4, term), 0u) << "n4 does not vote";
  ASSERT_EQ(group.change_members(1, members_of({1, 2, 3, 4})), "");
  EXPECT_EQ(index_for(2, term), 0u) << "from now on, three of four nodes are needed, too";
  group.run(500ms);
  EXPECT_EQ(index_for(2, term), 0u);
  // A read needs confirmation from a majority of the voters. If the voters are nodes 2 and 3, that
  // means both. Node 3 has not confirmed, so node 2's read must wait (the result is 0).
  ASSERT_EQ(group.change_members(1, members_of({2, 3})), "");
  EXPECT_EQ(index_for(2, term), 0u);
}

// A node that is being removed from the voters may still have to become the leader, to commit its
// own removal (§4.2.2 of the Raft thesis).
TEST_F(RaftMembers, ARemovedVoterCanLeadUntilTheChangeIsCommitted) {
  change({1, 2});
  // Turn node 1 into a non-voter (written as -1), which leaves node 2 as the only voter. This takes
  // two log entries: one begins the joint consensus, and one ends it.
  ASSERT_EQ(group.change_members(1, members_of({-1, 2})), "");
  group.deliver(1, 2);
  group.deliver(2, 1);
  ASSERT_FALSE(members(1).is_changing());
  ASSERT_TRUE(members(2).is_changing());
  // Node 1 restarts before node 2 has the second entry.
  group.drop(1, 2);
  group.restart(1);
  // Node 2 cannot win an election yet, because its log is shorter than node 1's. Give node 1 time
  // to become leader and finish the membership change.
  group.run(10s);
  // Node 2 is now the only voter, so it must have become the leader.
  EXPECT_EQ(group.leader(), 2u);
  EXPECT_EQ(members(2), Members(members_of({-1, 2})));
}

// A node that was removed from the group while it was isolated does not know about its removal. So
// it begins elections, which must not disturb the other nodes (§4.2.3 of the Raft thesis).
TEST_F(RaftMembers, ARemovedNodeDoesNotDeposeTheLeader) {
  group.isolate(3);
  group.run(2s);
  change({1, 2});
  group.heal();
  const uint64_t term = group.term(1);
  group.run(20s);
  EXPECT_EQ(group.leader(), 1u);
  EXPECT_EQ(group.term(1), term);
}

// A node can be removed and added again, with an empty disk. Then it no longer has the entries that
// it had acknowledged before. So the leader must not count these old acknowledgements.
TEST_F(RaftMembers, AcknowledgementsFromBeforeTheRemovalDoNotCount) {
  change({1, 2, 3, -4});
  group.propose(1, "a");
  group.deliver(1, 4);
  const std::vector<Envelope> old = group.in_flight(4, 1);
  ASSERT_FALSE(old.empty());
  group.drop(4, 1);
  group.run(200ms);
  change({1, 2, 3});
  group.boot(4, {}, {});
  group.isolate(4);
  change({1, 2, 3, -4});
  for (const Envelope& envelope : old) group.inject(envelope);
  const std::vector<Raft::Follower> followers = group.raft(1).followers();
  ASSERT_EQ(followers.size(), 3u);
  EXPECT_EQ(followers[2].match_index, LogIndex(0));
}

// Tests what `tallyctl unsafe-recover` does. Nodes 1 and 2 are lost for ever, so node 3 forms a new
// group on its own.
TEST_F(RaftMembers, ASurvivorFormsANewGroup) {
  group.propose(1, "kept");
  group.run(200ms);
  group.isolate(3);
  group.propose(1, "lost");
  group.run(200ms);
  ASSERT_GT(group.commit_index(1), group.disk(3).entries.size());

  DiskContents disk = group.disk(3);
  const Entry last = disk.entries.back();
  const NewGroup formed = form_new_group(
      disk.hard_state.term, {last.index, last.term, last.log_time}, members(3), {.id = NodeId(3)});
  disk.hard_state = formed.hard_state;
  disk.entries.insert(disk.entries.end(), formed.entries.begin(), formed.entries.end());
  // This test deliberately loses a committed entry. RaftCluster remembers all commits, and would
  // flag that as a bug. So create a new RaftCluster, which remembers nothing.
  RaftCluster next({.node_count = 5, .voter_count = 3});
  next.crash(1);
  next.crash(2);
  next.boot(3, disk);
  next.run(5s);
  ASSERT_EQ(next.leader(), 3u) << "it needs nobody else";
  EXPECT_EQ(next.raft(3).members(), Members(members_of({3})));
  // Node 3 must still have the entry "kept". It cannot have "lost", which was written while node 3
  // was disconnected.
  EXPECT_EQ(next.data_at(3, last.index.value()), "kept");
  EXPECT_NE(next.data_at(3, last.index.value() + 1), "lost");

  // Add nodes 4 and 5 as non-voters (marked by a minus sign), so that they can copy the log before
  // they get a vote.
  ASSERT_EQ(next.change_members(3, members_of({3, -4, -5})), "");
  next.run(500ms);
  // Nodes 4 and 5 have caught up with the leader. Make them voters, so that the group has three
  // voters again.
  ASSERT_EQ(next.change_members(3, members_of({3, 4, 5})), "");
  next.run(500ms);
  // Node 5 checks each membership change that it gets from the leader. If it ends up with the right
  // members, it must have accepted the entries that form_new_group() wrote.
  EXPECT_EQ(next.raft(5).members(), Members(members_of({3, 4, 5})));
  // Check that replication works again: the leader, node 3, must have copied its whole log to the
  // new node 5.
  EXPECT_EQ(next.log_terms(5), next.log_terms(3));

  // Node 3 has formed a new group without node 1, which was believed to be dead. Now node 1 comes
  // back, and sends a message with a term 100 higher than before. This must not disturb the new
  // group.
  AppendRequest late;
  late.term = Term(group.term(1) + 100);
  next.inject({endpoint_of(NodeId(1)), endpoint_of(NodeId(3)), late});
  // Node 3 must refuse node 1's message, because its term is too old. Node 3 raised its own term by
  // 1000 when it formed the new group, and node 1's term has risen by only 100.
  EXPECT_EQ(next.note_count(3, NoteKind::append_refused_stale_term), 1u);
  EXPECT_EQ(next.leader(), 3u);
  EXPECT_EQ(next.violation(), "");
}

TEST_F(RaftMembers, ARestartedNodeKnowsTheMembersFromItsLog) {
  change({1, 2, 3, -4});
  change({1, 2, 4});
  group.restart(4);
  EXPECT_EQ(members(4), Members(members_of({1, 2, 4})));
  group.crash(1);
  group.run(10s);
  EXPECT_NE(group.leader(), 0u) << "nodes 2 and 4 are a quorum";
}

}  // namespace
}  // namespace tally
