// Tests Raft against the claims in Ongaro's thesis ("Consensus: Bridging Theory and Practice",
// 2014). Each test checks one claim, and the tests are in the order of the thesis. In addition, the
// test harness checks the Raft invariants after every step.
#include <gtest/gtest.h>

#include <set>
#include <string>
#include <vector>

#include "tests/core/raft_harness.h"
#include "tests/support/effort.h"

namespace tally {
namespace {

using namespace std::chrono_literals;
using Terms = std::vector<uint64_t>;
using Role = Raft::Role;

class RaftPaper : public ::testing::Test {
 protected:
  // Most tests use this group of three nodes, which start with empty logs.
  RaftCluster three;
  RaftCluster five{{.node_count = 5}};

  void TearDown() override {
    EXPECT_EQ(three.violation(), "");
    EXPECT_EQ(five.violation(), "");
  }

  static HardState at_term(uint64_t term, NodeNumber vote = 0) {
    return {Term(term), NodeId(vote)};
  }
  // Returns the newest message that is in flight from `from` to `to`. Fails the test if there is no
  // such message, or if its type is not `Kind`.
  template <class Kind>
  static Kind newest_in_flight(const RaftCluster& cluster, NodeNumber from, NodeNumber to) {
    const std::vector<Envelope> envelopes = cluster.in_flight(from, to);
    const auto* message =
        envelopes.empty() ? nullptr : std::get_if<Kind>(&envelopes.back().message);
    EXPECT_NE(message, nullptr) << "no such message from n" << from << " to n" << to;
    return message == nullptr ? Kind{} : *message;
  }
  static void send(RaftCluster& cluster, NodeNumber from, NodeNumber to, Message message) {
    cluster.inject({endpoint_of(NodeId(from)), endpoint_of(NodeId(to)), std::move(message)});
  }
  // A position in a log: the index and the term of an entry.
  struct IndexAndTerm {
    uint64_t index;
    uint64_t term;
  };
  static VoteRequest vote_request(uint64_t term, IndexAndTerm last) {
    VoteRequest request;
    request.term = Term(term);
    request.last_log_index = LogIndex(last.index);
    request.last_log_term = Term(last.term);
    return request;
  }
  static AppendRequest append_request(uint64_t term, IndexAndTerm prev, uint64_t commit = 0) {
    AppendRequest request;
    request.term = Term(term);
    request.prev_log_index = LogIndex(prev.index);
    request.prev_log_term = Term(prev.term);
    request.commit_index = LogIndex(commit);
    return request;
  }
  // Makes `node` a candidate. Its vote requests are in flight, but no node has received them yet.
  static void campaign(RaftCluster& cluster, NodeNumber node) {
    cluster.timeout(node);
    cluster.deliver(node, 0);
    cluster.deliver(0, node);
  }
};

// ---- §3.3: terms

TEST_F(RaftPaper, ServersStartAsFollowers) {
  EXPECT_EQ(three.role(1), Role::kFollower);
  EXPECT_EQ(three.term(1), 0u);
  EXPECT_EQ(three.raft(1).leader(), kNoNode);
}

TEST_F(RaftPaper, AServerThatSeesAHigherTermAdoptsIt) {
  three.boot(2, at_term(5), {});
  three.timeout(1);
  three.deliver_all();
  EXPECT_EQ(three.term(1), 5u);
  EXPECT_EQ(three.role(1), Role::kFollower);
}

TEST_F(RaftPaper, ALeaderThatSeesAHigherTermStepsDown) {
  three.elect(1);
  three.isolate(1);
  three.elect(2);
  three.heal();
  three.advance(1, 100ms);
  three.deliver(1, 2);
  three.deliver(2, 1);
  EXPECT_EQ(three.role(1), Role::kFollower);
  EXPECT_EQ(three.term(1), 2u);
}

TEST_F(RaftPaper, RequestsOfAnOldTermAreRefused) {
  three.boot(2, at_term(5), {});
  send(three, 1, 2, vote_request(4, {0, 0}));
  EXPECT_EQ(three.note_count(2, NoteKind::vote_refused_stale_term), 1u);
  send(three, 1, 2, append_request(4, {0, 0}));
  EXPECT_EQ(three.note_count(2, NoteKind::append_refused_stale_term), 1u);
  EXPECT_EQ(three.raft(2).leader(), kNoNode);
}

// A follower must answer an outdated leader with the newer term. The outdated leader may have no
// other way to learn that term, because it may be cut off from the new leader.
TEST_F(RaftPaper, AnAppendOfAnOldTermIsAnsweredWithTheCurrentTerm) {
  three.boot(2, at_term(5), {});
  send(three, 1, 2, append_request(4, {0, 0}));
  EXPECT_EQ(newest_in_flight<AppendReply>(three, 2, 1).term, Term(5));
}

// ---- §3.4: leader election

TEST_F(RaftPaper, AFollowerAsksForPreVotesAfterAnElectionTimeout) {
  three.timeout(1);
  EXPECT_EQ(three.role(1), Role::kPreCandidate);
  EXPECT_EQ(three.in_flight(1, 0).size(), 2u);
}

TEST_F(RaftPaper, ACandidateRaisesItsTermAndVotesForItself) {
  campaign(three, 1);
  EXPECT_EQ(three.role(1), Role::kCandidate);
  EXPECT_EQ(three.raft(1).hard_state(), at_term(1, 1));
}

TEST_F(RaftPaper, ACandidateWithAMajorityLeads) {
  campaign(five, 1);
  five.deliver(1, 2);
  five.deliver(2, 1);
  EXPECT_EQ(five.role(1), Role::kCandidate);
  five.deliver(1, 3);
  five.deliver(3, 1);
  EXPECT_EQ(five.role(1), Role::kLeader);
}

TEST_F(RaftPaper, ADuplicateVoteCountsOnce) {
  campaign(five, 1);
  five.deliver(1, 2);
  const VoteReply vote = newest_in_flight<VoteReply>(five, 2, 1);
  for (int i = 0; i < 3; ++i) send(five, 2, 1, vote);
  EXPECT_EQ(five.role(1), Role::kCandidate);
}

TEST_F(RaftPaper, AVoteOfAnEarlierTermDoesNotCount) {
  campaign(three, 1);
  three.deliver(1, 2);
  const VoteReply late = newest_in_flight<VoteReply>(three, 2, 1);
  three.drop(0, 0);
  campaign(three, 1);
  ASSERT_EQ(three.term(1), 2u);
  send(three, 2, 1, late);
  EXPECT_EQ(three.role(1), Role::kCandidate);
}

TEST_F(RaftPaper, AServerVotesForOneCandidatePerTerm) {
  three.timeout(1);
  three.timeout(2);
  three.drop(1, 2);
  three.drop(2, 1);
  three.deliver(0, 3);
  three.deliver(3, 0);
  three.deliver(1, 3);
  three.deliver(2, 3);
  EXPECT_EQ(three.note_count(3, NoteKind::vote_granted), 1u);
  EXPECT_EQ(three.note_count(3, NoteKind::vote_refused_already_voted), 1u);
}

TEST_F(RaftPaper, ALostVoteIsGivenAgainToTheSameCandidate) {
  campaign(three, 1);
  const VoteRequest request = newest_in_flight<VoteRequest>(three, 1, 2);
  three.deliver(1, 2);
  three.drop(2, 1);
  send(three, 1, 2, request);
  three.deliver(2, 1);
  EXPECT_EQ(three.role(1), Role::kLeader);
}

TEST_F(RaftPaper, ACandidateFollowsTheLeaderOfItsTerm) {
  five.cut(1, 2);
  five.cut(2, 1);
  campaign(five, 1);
  five.drop(1, 0);
  campaign(five, 2);
  five.heal();
  five.deliver_all();
  ASSERT_EQ(five.role(2), Role::kLeader);
  EXPECT_EQ(five.note_count(1, NoteKind::candidate_yields), 1u);
  EXPECT_EQ(five.raft(1).leader(), NodeId(2));
}

TEST_F(RaftPaper, HeartbeatsKeepTheLeaderInOffice) {
  three.elect(1);
  three.run(30s);
  EXPECT_EQ(three.leader(), 1u);
  EXPECT_EQ(three.term(3), 1u);
}

TEST_F(RaftPaper, ElectionTimeoutsAreRandomUpToTwiceTheMinimum) {
  std::set<Duration> drawn;
  three.isolate(1);
  for (int i = 0; i < 20; ++i) {
    const Time before = three.clock(1);
    three.timeout(1);
    drawn.insert(three.clock(1) - before);
  }
  EXPECT_GE(*drawn.begin(), 1000ms);
  EXPECT_LT(*drawn.rbegin(), 2000ms);
  EXPECT_EQ(drawn.size(), 20u);
}

TEST_F(RaftPaper, ASplitVoteIsResolvedByAnotherElection) {
  three.crash(3);
  three.timeout(1);
  three.timeout(2);
  three.deliver_all();
  three.run(20s);
  EXPECT_NE(three.leader(), 0u);
}

TEST_F(RaftPaper, ACandidateWinsItsFirstTermHoweverLongTheVotesAreBeingWritten) {
  five.crash(5);
  five.crash(4);
  five.hold_syncs(3);
  campaign(five, 1);
  five.run(1min);
  five.sync_at_once(3);
  five.deliver_all();
  EXPECT_EQ(five.leader(), 1u);
  five.run(5s);
  EXPECT_EQ(five.leader(), 1u);
  EXPECT_EQ(five.term(1), 1u);
}

TEST_F(RaftPaper, AVoterWhoseDiskWasSlowSoonReplacesALostCandidate) {
  three.hold_syncs(2);
  campaign(three, 1);
  three.deliver(1, 2);
  three.crash(1);
  three.isolate(3);
  three.run(1min);
  three.sync_at_once(2);
  const uint64_t timeout_count = three.note_count(2, NoteKind::election_timeout);
  three.run(2s);
  EXPECT_GT(three.note_count(2, NoteKind::election_timeout), timeout_count);
}

// ---- §3.5: log replication

TEST_F(RaftPaper, ALeaderReplicatesAndCommitsWhatItIsGiven) {
  three.elect(1);
  EXPECT_TRUE(three.propose(1, "a"));
  three.run(200ms);
  for (NodeNumber node : {1u, 2u, 3u}) {
    EXPECT_EQ(three.data_at(node, 2), "a");
    EXPECT_EQ(three.commit_index(node), 2u);
  }
}

TEST_F(RaftPaper, AFollowerRefusesProposals) {
  three.elect(1);
  EXPECT_FALSE(three.propose(2, "a"));
  EXPECT_EQ(three.log_terms(2), Terms({1}));
}

TEST_F(RaftPaper, AnAppendIsRefusedIfThePreviousEntryIsMissing) {
  three.boot(2, at_term(1), {1});
  send(three, 1, 2, append_request(2, {2, 1}));
  EXPECT_EQ(three.note_count(2, NoteKind::append_refused_log_short), 1u);
}

TEST_F(RaftPaper, AnAppendIsRefusedIfThePreviousEntryHasAnotherTerm) {
  three.boot(2, at_term(1), {1});
  send(three, 1, 2, append_request(3, {1, 2}));
  EXPECT_EQ(three.note_count(2, NoteKind::append_refused_term_differs), 1u);
  EXPECT_EQ(three.log_terms(2), Terms({1}));
}

TEST_F(RaftPaper, TheLeaderOverwritesAFollowersConflictingEntries) {
  three.boot(1, at_term(3), {1, 3});
  three.boot(2, at_term(2), {1, 2, 2, 2});
  three.boot(3, at_term(3), {1, 3});
  three.elect(1);
  three.run(300ms);
  EXPECT_EQ(three.log_terms(2), Terms({1, 3, 4}));
  EXPECT_EQ(three.commit_index(2), 3u);
}

TEST_F(RaftPaper, AnAppendThatArrivesTwiceOrLateChangesNothing) {
  three.elect(1);
  three.propose(1, "a");
  const auto late = newest_in_flight<AppendRequest>(three, 1, 2);
  three.deliver_all();
  three.propose(1, "b");
  three.deliver_all();
  send(three, 1, 2, late);
  EXPECT_EQ(three.log_terms(2), Terms({1, 1, 1}));
  EXPECT_EQ(newest_in_flight<AppendReply>(three, 2, 1).match_index, LogIndex(2));
}

TEST_F(RaftPaper, ALeaderResendsLostEntriesToAllFollowers) {
  three.elect(1);
  three.propose(1, "a");
  three.drop(1, 0);
  three.run(100ms);
  EXPECT_EQ(three.data_at(2, 2), "a");
  EXPECT_EQ(three.data_at(3, 2), "a");
}

// A follower may commit only entries that it knows to match the leader's log (figure 3.1 of the
// thesis, AppendEntries, step 5).
TEST_F(RaftPaper, AHeartbeatCommitsOnlyEntriesKnownToMatch) {
  three.boot(1, at_term(2), {1, 2});
  three.boot(3, at_term(2), {1, 2});
  three.boot(2, at_term(1), {1, 1, 1});
  three.cut(1, 2);
  three.elect(1);
  ASSERT_EQ(three.commit_index(1), 3u);
  // Send node 2 a heartbeat with prevLogIndex 1 and leaderCommit 3. Node 2 must commit only entry
  // 1, because its later entries may differ from the leader's.
  send(three, 1, 2, append_request(3, {1, 1}, 3));
  EXPECT_EQ(three.commit_index(2), 1u);
}

TEST_F(RaftPaper, AHeartbeatReplyAcknowledgesOnlyEntriesKnownToMatch) {
  three.boot(1, at_term(2), {1, 2});
  three.boot(2, at_term(1), {1, 1, 1});
  three.boot(3, at_term(2), {1, 2});
  three.cut(1, 2);
  three.elect(1);
  send(three, 1, 2, append_request(3, {1, 1}));
  EXPECT_EQ(newest_in_flight<AppendReply>(three, 2, 1).match_index, LogIndex(1));
}

// A follower may acknowledge only entries that it knows to match the current leader's log. Here,
// the follower has two entries on its disk, but the new leader has confirmed only entry 1. So the
// follower must not acknowledge entry 2.
TEST_F(RaftPaper, AReplyAfterASyncAcknowledgesOnlyEntriesKnownToMatch) {
  five.elect(3);
  five.propose(3, "a");
  five.deliver(3, 2);
  five.isolate(3);
  five.isolate(2);
  five.elect(1);
  five.hold_syncs(2);
  send(five, 1, 2, append_request(2, {1, 1}));
  five.heal();
  five.sync(2);
  EXPECT_EQ(five.log_terms(2), Terms({1, 1}));
  EXPECT_EQ(newest_in_flight<AppendReply>(five, 2, 1).match_index, LogIndex(1));
}

TEST_F(RaftPaper, AnAppendReplyFromAnEarlierTermIsIgnored) {
  three.elect(1);
  three.isolate(1);
  three.propose(1, "a");
  three.elect(2);
  three.heal();
  three.run(200ms);
  three.cut(1, 2);
  three.cut(1, 3);
  AppendReply late;
  late.term = Term(1);
  late.success = true;
  late.match_index = LogIndex(3);
  late.sent_at = three.clock(2);
  three.propose(2, "b");
  send(three, 1, 2, late);
  EXPECT_EQ(three.commit_index(2), 2u);
  EXPECT_EQ(three.note_count(2, NoteKind::append_reply_ignored_stale), 1u);
}

TEST_F(RaftPaper, ALeaderBacktracksAWholeTermPerRefusedAppend) {
  three.boot(1, at_term(5), {1, 4, 4, 4, 4, 5});
  three.boot(2, at_term(3), {1, 2, 2, 2, 2, 2, 3});
  three.boot(3, at_term(5), {1, 4, 4, 4, 4, 5});
  three.elect(1);
  three.run(100ms);
  EXPECT_EQ(three.log_terms(2), Terms({1, 4, 4, 4, 4, 5, 6}));
  EXPECT_LE(three.note_count(1, NoteKind::probing), 2u);
}

// ---- §3.6: safety

TEST_F(RaftPaper, AVoterRefusesALogThatEndsInAnEarlierTerm) {
  three.boot(1, at_term(3), {1, 1, 1, 1});
  three.boot(2, at_term(3), {1, 2});
  send(three, 1, 2, vote_request(4, {4, 1}));
  EXPECT_EQ(three.note_count(2, NoteKind::vote_refused_log_behind), 1u);
}

TEST_F(RaftPaper, AVoterRefusesAShorterLogOfTheSameTerm) {
  three.boot(2, at_term(3), {1, 2, 2});
  send(three, 1, 2, vote_request(4, {2, 2}));
  EXPECT_EQ(three.note_count(2, NoteKind::vote_refused_log_behind), 1u);
  EXPECT_EQ(three.term(2), 4u);
}

TEST_F(RaftPaper, AVoterAcceptsALogThatIsAtLeastAsUpToDate) {
  three.boot(2, at_term(3), {1, 2, 2});
  send(three, 1, 2, vote_request(4, {2, 3}));
  send(three, 3, 2, vote_request(5, {3, 2}));
  EXPECT_EQ(three.note_count(2, NoteKind::vote_granted), 2u);
}

// §3.6.2: A leader must not commit an entry of an older term just because a majority stores it.
// tests/core/transcripts/figure-8.txt shows the complete example from the thesis.
TEST_F(RaftPaper, EntriesOfOlderTermsAreNotCommittedByCountingReplicas) {
  RaftCluster cluster({.append_entry_count_max = 1});
  cluster.boot(1, at_term(1), {1, 1});
  cluster.boot(2, at_term(1), {});
  cluster.crash(3);
  campaign(cluster, 1);
  for (int i = 0; i < 3; ++i) {
    cluster.deliver(1, 2);
    cluster.deliver(2, 1);
  }
  EXPECT_EQ(cluster.log_terms(2), Terms({1}));
  EXPECT_EQ(cluster.commit_index(1), 0u);
  cluster.deliver_all();
  EXPECT_EQ(cluster.commit_index(1), 3u);
  EXPECT_EQ(cluster.violation(), "");
}

// ---- §3.8: data that must be durable

TEST_F(RaftPaper, AVoteIsSentOnlyOnceItIsDurable) {
  three.hold_syncs(2);
  campaign(three, 1);
  three.deliver(1, 2);
  EXPECT_TRUE(three.in_flight(2, 1).empty());
  three.sync(2);
  EXPECT_TRUE(newest_in_flight<VoteReply>(three, 2, 1).granted);
}

TEST_F(RaftPaper, ACandidateRequestsVotesOnlyOnceItsOwnVoteIsDurable) {
  three.hold_syncs(1);
  campaign(three, 1);
  EXPECT_TRUE(three.in_flight(1, 2).empty());
  three.sync(1);
  EXPECT_EQ(newest_in_flight<VoteRequest>(three, 1, 2).term, Term(1));
}

TEST_F(RaftPaper, TermAndVoteSurviveARestart) {
  campaign(three, 1);
  three.deliver(1, 2);
  three.restart(2);
  EXPECT_EQ(three.raft(2).hard_state(), at_term(1, 1));
}

TEST_F(RaftPaper, AnEntryIsAcknowledgedOnlyOnceItIsDurable) {
  three.elect(1);
  three.hold_syncs(2);
  three.propose(1, "a");
  three.deliver(1, 2);
  EXPECT_TRUE(three.in_flight(2, 1).empty());
  three.sync(2);
  EXPECT_EQ(newest_in_flight<AppendReply>(three, 2, 1).match_index, LogIndex(2));
}

TEST_F(RaftPaper, ASingleNodeGroupCommitsOnlyDurableEntries) {
  RaftCluster one({.node_count = 1, .sync_at_once = false});
  one.sync(1);
  one.timeout(1);
  EXPECT_EQ(one.role(1), Role::kCandidate);
  one.sync(1);
  EXPECT_EQ(one.commit_index(1), 0u);
  one.sync(1);
  EXPECT_EQ(one.commit_index(1), 1u);
  EXPECT_EQ(one.violation(), "");
}

// All nodes crash at once. Committed entries survive, because they are durable on a quorum.
TEST_F(RaftPaper, CommittedEntriesSurviveARestartOfAll) {
  three.elect(1);
  three.propose(1, "a");
  three.deliver_all();
  for (NodeNumber node : {1u, 2u, 3u}) three.crash(node);
  for (NodeNumber node : {1u, 2u, 3u}) three.start(node);
  three.run(10s);
  EXPECT_EQ(three.data_at(three.leader(), 2), "a");
  EXPECT_GE(three.commit_index(three.leader()), 3u);
}

// ---- §4.2.3: disruptive servers

TEST_F(RaftPaper, AServerThatHearsALeaderIgnoresVoteRequests) {
  three.elect(1);
  send(three, 3, 2, vote_request(9, {9, 1}));
  EXPECT_EQ(three.term(2), 1u);
  EXPECT_EQ(three.note_count(2, NoteKind::vote_refused_leader_alive), 1u);
}

TEST_F(RaftPaper, AServerVotesAgainAfterTheMinimumElectionTimeout) {
  three.elect(1);
  three.isolate(1);
  three.expire_leader_contact(2);
  send(three, 3, 2, vote_request(9, {9, 1}));
  EXPECT_EQ(three.note_count(2, NoteKind::vote_granted), 2u);
}

// ---- §3.10: leadership transfer

TEST_F(RaftPaper, ATransferWaitsUntilTheTargetHasTheWholeLog) {
  three.elect(1);
  three.cut(1, 2);
  three.propose(1, "a");
  three.deliver_all();
  three.step(1, {Transfer{NodeId(2)}});
  EXPECT_FALSE(three.propose(1, "b")) << "what is not in the log yet would only keep it waiting";
  EXPECT_EQ(three.note_count(1, NoteKind::transfer_sent), 0u);
  three.heal();
  three.run(500ms);
  EXPECT_EQ(three.leader(), 2u);
  EXPECT_EQ(three.data_at(2, 2), "a");
  EXPECT_EQ(three.role(1), Role::kFollower);
  EXPECT_EQ(three.violation(), "");
}

TEST_F(RaftPaper, ATransferWithoutATargetPicksTheMostUpToDateServer) {
  three.elect(1);
  three.cut(1, 2);
  three.propose(1, "a");
  three.deliver_all();
  three.step(1, {Transfer{kNoNode}});
  EXPECT_EQ(three.raft(1).transfer_to(), NodeId(3));
  three.deliver_all();
  EXPECT_EQ(three.leader(), 3u);
}

TEST_F(RaftPaper, TheServerWithTheHighestPriorityTakesOverOnceItHasCaughtUp) {
  three.elect(1);
  three.hold_syncs(3);
  for (int i = 0; i < 300; ++i) three.propose(1, "a");
  three.set_priority(3, 5);
  three.run(3s);
  EXPECT_EQ(three.leader(), 1u) << "n3 lacks most of the log";
  three.sync_at_once(3);
  three.run(3s);
  EXPECT_EQ(three.leader(), 3u);
  three.set_priority(3, 0);
  three.run(3s);
  EXPECT_NE(three.leader(), 3u);
  EXPECT_EQ(three.violation(), "");
}

// A leader tries to transfer leadership to a node with a higher priority, and clients must wait
// during each attempt. If that node cannot win an election, the leader must not try too often.
TEST_F(RaftPaper, APreferredServerThatCannotWinBlocksFewProposals) {
  five.elect(1);
  // Cut all links except those of n1, so that only n1 can win an election.
  for (NodeNumber a : {2u, 3u, 4u, 5u}) {
    for (NodeNumber b : {2u, 3u, 4u, 5u}) {
      if (a != b) five.cut(a, b);
    }
  }
  // Give n5 the highest priority, so that n1 keeps trying to make n5 the leader. Every attempt
  // fails, because n5 can reach only n1, and so cannot get a majority.
  five.set_priority(5, 5);
  // Propose fewer entries in builds with sanitizers. The harness checks the logs of all nodes after
  // each event, and sanitizers make this very slow.
  const int proposed = static_cast<int>(effort(600));
  int accepted = 0;
  for (int i = 0; i < proposed; ++i) {
    five.run(60'000ms / proposed);
    accepted += five.propose(1, "a") ? 1 : 0;
  }
  EXPECT_GT(accepted, kSanitized ? 0 : 400);
  EXPECT_EQ(five.violation(), "");
}

// Followers normally refuse to vote just after they have heard from their leader. During a handover
// they must vote anyway, because the leader itself wants the election.
TEST_F(RaftPaper, ATransferSkipsPreVoteAndGetsVotesDespiteALiveLeader) {
  three.elect(1);
  three.forget_notes();
  three.step(1, {Transfer{NodeId(2)}});
  three.deliver_all();
  EXPECT_EQ(three.leader(), 2u);
  EXPECT_EQ(three.term(2), 2u);
  EXPECT_EQ(three.note_count(3, NoteKind::vote_granted), 1u);
  // An election normally begins with a pre-vote. A leadership transfer skips this step to save
  // time. So node 3 has granted a real vote, but no pre-vote.
  EXPECT_EQ(three.note_count(3, NoteKind::pre_vote_granted), 0u);
  EXPECT_TRUE(three.propose(2, "b"));
}

TEST_F(RaftPaper, ATransferToACrashedServerTimesOut) {
  three.elect(1);
  three.crash(2);
  three.step(1, {Transfer{NodeId(2)}});
  three.run(950ms);
  EXPECT_FALSE(three.propose(1, "a"));
  three.run(100ms);
  EXPECT_EQ(three.note_count(1, NoteKind::transfer_given_up), 1u);
  EXPECT_TRUE(three.propose(1, "a"));
  EXPECT_EQ(three.leader(), 1u);
}

TEST_F(RaftPaper, AnInvalidTransferRequestIsRefused) {
  three.elect(1);
  three.step(1, {Transfer{NodeId(1)}});
  three.step(1, {Transfer{NodeId(9)}});
  three.step(2, {Transfer{NodeId(3)}});
  EXPECT_EQ(three.note_count(1, NoteKind::transfer_refused), 2u);
  EXPECT_EQ(three.note_count(2, NoteKind::transfer_refused), 1u);
  EXPECT_TRUE(three.propose(1, "a"));
}

TEST(Notes, AHandoverWithoutASuccessorBlamesNoNode) {
  Note note{};
  note.kind = NoteKind::transfer_refused;
  EXPECT_EQ(note_text(note).find("n0"), std::string::npos);
}

TEST_F(RaftPaper, TimeoutNowIsIgnoredUnlessItIsFromTheCurrentLeader) {
  three.elect(1);
  send(three, 3, 2, TimeoutNow{Term(1)});
  send(three, 1, 2, TimeoutNow{Term(0)});
  send(three, 1, 2, TimeoutNow{Term(7)});
  EXPECT_EQ(three.note_count(2, NoteKind::transfer_ignored), 3u);
  EXPECT_EQ(three.role(2), Role::kFollower);
  EXPECT_EQ(three.term(2), 1u);
}

// ---- Full disks. A node with a full disk stores no new entries. The only exception is a new
// leader's no-op, because the leader cannot serve reads until that entry is committed.

TEST_F(RaftPaper, WithAllDisksFullANewLeaderCommitsItsNoOpAndServesReads) {
  three.elect(1);
  three.propose(1, "a");
  three.deliver_all();
  for (NodeNumber node : {1u, 2u, 3u}) three.step(node, {StorageFull{true}});
  EXPECT_EQ(three.role(1), Role::kFollower);
  three.run(20s);
  const NodeNumber leader = three.leader();
  ASSERT_NE(leader, 0u);
  EXPECT_EQ(three.commit_index(leader), three.log_terms(leader).size());
  const uint64_t read = three.read(leader);
  three.run(1s);
  EXPECT_TRUE(three.read_ready(read).has_value());
  EXPECT_EQ(three.violation(), "");
}

TEST_F(RaftPaper, AFollowerWithAFullDiskStoresNoNewCommands) {
  three.elect(1);
  three.deliver_all();
  three.step(2, {StorageFull{true}});
  three.propose(1, "a");
  three.deliver_all();
  EXPECT_EQ(three.log_terms(2).size(), 1u);
  EXPECT_GE(three.note_count(2, NoteKind::entries_not_taken), 1u);
}

TEST_F(RaftPaper, ALeaderWithRoomOnDiskTracksWhetherAQuorumHasRoom) {
  three.elect(1);
  three.step(2, {StorageFull{true}});
  three.run(200ms);
  EXPECT_FALSE(three.raft(1).is_quorum_disk_full()) << "n1 and n3 are a quorum";
  three.step(3, {StorageFull{true}});
  EXPECT_FALSE(three.raft(1).is_quorum_disk_full()) << "nobody has said so yet";
  three.run(200ms);
  EXPECT_TRUE(three.raft(1).is_quorum_disk_full());
  EXPECT_FALSE(three.raft(2).is_quorum_disk_full()) << "it does not lead";
  const uint64_t read = three.read(1);
  three.run(20s);
  EXPECT_TRUE(three.read_ready(read).has_value());
  EXPECT_EQ(three.role(1), Role::kLeader);
  EXPECT_TRUE(three.raft(1).is_quorum_disk_full());
  three.step(3, {StorageFull{false}});
  three.run(200ms);
  EXPECT_FALSE(three.raft(1).is_quorum_disk_full());
}

TEST_F(RaftPaper, APendingEntryCommitsOnceAQuorumHasDiskSpaceAgain) {
  three.elect(1);
  three.step(2, {StorageFull{true}});
  three.step(3, {StorageFull{true}});
  three.propose(1, "a");
  three.run(20s);
  EXPECT_EQ(three.commit_index(1), 1u);
  EXPECT_TRUE(three.raft(1).is_quorum_disk_full());
  three.step(2, {StorageFull{false}});
  three.run(200ms);
  EXPECT_EQ(three.commit_index(1), 2u);
}

TEST_F(RaftPaper, ASilentOrDamagedFollowerCountsAsHavingNoDiskSpace) {
  five.elect(1);
  five.step(2, {StorageFull{true}});
  five.step(3, {StorageFull{true}});
  five.run(200ms);
  EXPECT_FALSE(five.raft(1).is_quorum_disk_full());
  five.crash(4);
  five.run(900ms);
  EXPECT_FALSE(five.raft(1).is_quorum_disk_full()) << "it may have an answer under way";
  five.run(200ms);
  EXPECT_TRUE(five.raft(1).is_quorum_disk_full());
  EXPECT_EQ(five.role(1), Role::kLeader);
  five.start(4);
  five.run(200ms);
  EXPECT_FALSE(five.raft(1).is_quorum_disk_full());
  AppendReply damaged;
  damaged.term = Term(1);
  damaged.sent_at = five.clock(1);
  damaged.repair = 7;
  send(five, 5, 1, damaged);
  EXPECT_TRUE(five.raft(1).is_quorum_disk_full());
}

// After disk damage, a follower normally needs only the committed entries back before it takes part
// in elections again. But if it has also forgotten its term and vote, it needs the leader's whole
// log. Otherwise, this could happen:
// 1. The node asks for votes in term 5. The voters accept its log, but their votes are delayed.
// 2. The node loses its log and its term, and gets only part of the log back.
// 3. It runs in term 5 again, and wins with the delayed votes, which were given for a longer log.
TEST_F(RaftPaper, AFollowerThatHasForgottenItsVotesMustRestoreTheWholeLog) {
  for (const bool votes_lost : {false, true}) {
    RaftCluster cluster;
    cluster.elect(1);
    cluster.propose(1, "not committed yet");
    AppendReply damaged;
    damaged.term = Term(1);
    damaged.sent_at = cluster.clock(1);
    damaged.repair = 7;
    damaged.votes_lost = votes_lost;
    send(cluster, 3, 1, damaged);
    cluster.drop(1, 3);
    cluster.deliver(1, 2);
    cluster.deliver(2, 1);
    cluster.advance(1, 100ms);
    const auto append = newest_in_flight<AppendRequest>(cluster, 1, 3);
    EXPECT_EQ(append.repair, 7u);
    EXPECT_EQ(append.repair_index, LogIndex(votes_lost ? 2 : 1));
  }
}

TEST_F(RaftPaper, ALeaderIgnoresAnOutdatedReportOfAFullDisk) {
  three.elect(1);
  three.step(2, {StorageFull{true}});
  three.isolate(3);
  three.advance(1, 100ms);
  three.deliver(1, 2);
  const AppendReply full = newest_in_flight<AppendReply>(three, 2, 1);
  ASSERT_TRUE(full.full);
  three.deliver(2, 1);
  three.step(2, {StorageFull{false}});
  three.run(1500ms);
  ASSERT_EQ(three.role(1), Role::kLeader);
  send(three, 2, 1, full);
  EXPECT_FALSE(three.raft(1).is_quorum_disk_full());
}

// ---- §6.2: a leader that cannot reach a quorum

TEST_F(RaftPaper, ALeaderWithoutAQuorumStepsDownWithinTheTimeout) {
  three.elect(1);
  three.isolate(1);
  three.advance(1, 999ms);
  EXPECT_EQ(three.role(1), Role::kLeader);
  three.advance(1, 1ms);
  EXPECT_EQ(three.role(1), Role::kFollower);
}

TEST_F(RaftPaper, ALeaderWithAQuorumDoesNotStepDown) {
  five.elect(1);
  five.crash(4);
  five.crash(5);
  five.run(10s);
  EXPECT_EQ(five.leader(), 1u);
  EXPECT_EQ(five.term(1), 1u);
}

// ---- §6.4: reads that need no log entry

TEST_F(RaftPaper, AReadWaitsUntilAQuorumConfirmsTheLeader) {
  three.elect(1);
  const uint64_t read = three.read(1);
  EXPECT_FALSE(three.read_ready(read).has_value());
  three.deliver(1, 2);
  three.deliver(2, 1);
  EXPECT_EQ(three.read_ready(read), LogIndex(1));
}

TEST_F(RaftPaper, AReadIsNotConfirmedByRepliesToEarlierHeartbeats) {
  three.elect(1);
  three.advance(1, 100ms);
  three.deliver(1, 0);
  const uint64_t read = three.read(1);
  three.deliver(0, 1);
  EXPECT_FALSE(three.read_ready(read).has_value());
}

// Before it answers a read, a leader checks with a heartbeat that it still leads. Heartbeat numbers
// start again in every term, so a reply to a heartbeat from an earlier term can look current. Such
// a reply must not count.
TEST_F(RaftPaper, AReadIsNotConfirmedByHeartbeatsOfAnEarlierTerm) {
  three.elect(1);
  three.read(1);
  three.read(1);
  // Keep a copy of a heartbeat from term 1.
  const auto late = newest_in_flight<AppendRequest>(three, 1, 2);
  three.deliver_all();
  three.isolate(1);
  three.elect(2);
  three.heal();
  three.run(200ms);
  three.elect(1);
  // Node 1 is the leader again, in term 3. Only now does its heartbeat from term 1 reach node 2.
  send(three, 1, 2, late);
  three.deliver_all();
  three.isolate(1);
  EXPECT_FALSE(three.read_ready(three.read(1)).has_value());
}

TEST_F(RaftPaper, AReadOfANewLeaderWaitsForItsNoop) {
  three.boot(1, at_term(1), {1, 1});
  campaign(three, 1);
  three.deliver(1, 2);
  three.deliver(2, 1);
  ASSERT_EQ(three.role(1), Role::kLeader);
  const uint64_t read = three.read(1);
  three.deliver_all();
  EXPECT_EQ(three.read_ready(read), LogIndex(3));
}

TEST_F(RaftPaper, FullFollowersGetTheNoopAgainIfItIsLost) {
  campaign(three, 1);
  three.deliver(1, 0);
  three.deliver(0, 1);
  ASSERT_EQ(three.role(1), Role::kLeader);
  three.drop(1, 0);
  for (const NodeNumber follower : {2u, 3u}) three.step(follower, {StorageFull{true}});
  const uint64_t read = three.read(1);
  three.run(3 * three.config().heartbeat_interval);
  EXPECT_EQ(three.read_ready(read), LogIndex(1));
  EXPECT_EQ(three.raft(1).commit_index(), LogIndex(1));
}

TEST_F(RaftPaper, APendingReadFailsWhenTheLeaderStepsDown) {
  three.elect(1);
  three.isolate(1);
  const uint64_t read = three.read(1);
  three.advance(1, 1000ms);
  EXPECT_TRUE(three.read_refused(read));
  EXPECT_TRUE(three.read_refused(three.read(2)));
}

// ---- §9.6: pre-vote

TEST_F(RaftPaper, ACutOffServerDoesNotRaiseItsTerm) {
  three.elect(1);
  three.isolate(3);
  three.advance(3, 60s);
  EXPECT_EQ(three.term(3), 1u);
  three.heal();
  three.run(1s);
  EXPECT_EQ(three.leader(), 1u);
  EXPECT_EQ(three.term(1), 1u);
}

TEST_F(RaftPaper, GrantingAPreVoteChangesNeitherTermNorVote) {
  three.timeout(1);
  three.timeout(2);
  three.deliver(1, 3);
  three.deliver(2, 3);
  EXPECT_EQ(three.note_count(3, NoteKind::pre_vote_granted), 2u);
  EXPECT_EQ(three.raft(3).hard_state(), HardState{});
}

TEST_F(RaftPaper, APreVoteIsRefusedIfTheCandidatesLogIsBehind) {
  three.boot(1, at_term(1), {});
  three.boot(2, at_term(1), {1});
  three.timeout(1);
  three.deliver(1, 2);
  EXPECT_EQ(three.note_count(2, NoteKind::pre_vote_refused_log_behind), 1u);
}

// A follower that has recently heard from its leader normally refuses pre-votes. But if that leader
// has stepped down and now asks for a pre-vote itself, the follower must grant it (hashicorp/raft
// #605).
TEST_F(RaftPaper, FollowersGrantThePreVoteOfTheirOwnLeader) {
  three.elect(1);
  three.run(200ms);
  three.crash(3);
  three.isolate(1);
  three.advance(1, 1000ms);
  three.heal();
  three.timeout(1);
  three.deliver(1, 2);
  EXPECT_EQ(three.note_count(2, NoteKind::pre_vote_granted), 2u);
}

// A node that is asking for pre-votes must stop doing so when it votes for another node. Otherwise,
// it would compete with the candidate that it has just voted for.
TEST_F(RaftPaper, APreCandidateThatGrantsAVoteBecomesAFollower) {
  three.boot(2, at_term(1), {});
  three.timeout(2);
  ASSERT_EQ(three.role(2), Role::kPreCandidate);
  send(three, 1, 2, vote_request(1, {0, 0}));
  EXPECT_EQ(three.role(2), Role::kFollower);
}

// ---- §10.2: parallel disk writes, pipelining

TEST_F(RaftPaper, AppendsAreSentBeforeTheLeadersOwnWriteIsDurable) {
  three.elect(1);
  three.hold_syncs(1);
  three.propose(1, "a");
  EXPECT_EQ(newest_in_flight<AppendRequest>(three, 1, 2).entries.size(), 1u);
  three.deliver(1, 2);
  three.deliver(2, 1);
  EXPECT_EQ(three.commit_index(1), 1u);
  three.sync(1);
  EXPECT_EQ(three.commit_index(1), 2u);
}

TEST_F(RaftPaper, AnEntryCommitsWithoutTheLeadersDisk) {
  three.elect(1);
  three.hold_syncs(1);
  three.propose(1, "a");
  three.deliver_all();
  EXPECT_EQ(three.commit_index(1), 2u);
}

TEST_F(RaftPaper, AppendsDoNotWaitForAnswers) {
  three.elect(1);
  for (int i = 0; i < 5; ++i) three.propose(1, "x");
  EXPECT_EQ(three.in_flight(1, 2).size(), 5u);
  three.deliver_all();
  EXPECT_EQ(three.commit_index(1), 6u);
}

TEST_F(RaftPaper, AFollowerWithASlowDiskStillKeepsTheLeaderInOffice) {
  three.elect(1);
  three.crash(3);
  three.hold_syncs(2);
  three.propose(1, "a");
  three.run(5s);
  EXPECT_EQ(three.leader(), 1u);
  EXPECT_EQ(three.commit_index(1), 1u);
}

// A leader with a slow disk steps down, so that a faster node can take over. This rule is not in
// the thesis. Without it, clients would have to wait for the slow disk.
TEST_F(RaftPaper, ALeaderWithASlowDiskStepsDown) {
  three.elect(1);
  three.hold_syncs(1);
  three.propose(1, "a");
  three.deliver_all();
  three.run(999ms);
  EXPECT_EQ(three.role(1), Role::kLeader);
  three.run(1ms);
  EXPECT_EQ(three.role(1), Role::kFollower);
}

TEST_F(RaftPaper, ALeaderStepsDownATimeoutAfterTheLastProgressOfItsDisk) {
  three.elect(1);
  three.hold_syncs(1);
  three.propose(1, "a");
  three.run(230ms);
  three.step(1, {PartlySynced{}});
  three.run(999ms);
  EXPECT_EQ(three.role(1), Role::kLeader);
  three.run(1ms);
  EXPECT_EQ(three.role(1), Role::kFollower);
}

TEST_F(RaftPaper, ALeaderWhoseDiskIsFiveTimeoutsBehindStepsDown) {
  three.elect(1);
  three.hold_syncs(1);
  three.propose(1, "a");
  three.deliver_all();
  for (int part = 0; part < 18; ++part) {
    three.run(250ms);
    three.step(1, {PartlySynced{}});
  }
  three.run(499ms);
  EXPECT_EQ(three.role(1), Role::kLeader);
  three.run(1ms);
  EXPECT_EQ(three.role(1), Role::kFollower);
}

TEST_F(RaftPaper, ALeaderStaysDuringAWriteThatHangsEverywhere) {
  three.elect(1);
  for (NodeNumber i = 1; i <= 3; ++i) three.hold_syncs(i);
  three.propose(1, "a");
  three.run(60s);
  EXPECT_EQ(three.role(1), Role::kLeader);
  EXPECT_EQ(three.note_count(2, NoteKind::leader_doubted), 0u);
}

// ---- Fast failover (not in Ongaro's thesis): when followers learn that the leader has crashed,
// they elect a new one without waiting for an election timeout

TEST_F(RaftPaper, FollowersReplaceACrashedLeaderWithoutAnElectionTimeout) {
  five.elect(1);
  five.run(200ms);
  five.crash(1);
  for (NodeNumber i = 2; i <= 5; ++i) five.step(i, {PeerGone{NodeId(1)}});
  five.run(20ms);
  EXPECT_EQ(five.leader(), 2u);
}

// Node 3 must become the leader within 100 ms after node 1 crashes, even though node 2 tries first
// and fails because its log is out of date.
TEST_F(RaftPaper, FailoverIsFastEvenIfTheFirstCandidateCannotWin) {
  three.elect(1);
  three.run(200ms);
  three.cut(1, 2);
  three.propose(1, "a");
  three.deliver_all();
  three.crash(1);
  three.heal();
  three.step(2, {PeerGone{NodeId(1)}});
  three.step(3, {PeerGone{NodeId(1)}});
  three.run(100ms);
  EXPECT_EQ(three.leader(), 3u);
}

TEST_F(RaftPaper, AFalseReportThatTheLeaderIsGoneChangesNothing) {
  five.elect(1);
  five.run(200ms);
  const uint64_t term = five.term(1);
  // Node 2 is told that the process of the leader, node 1, has ended. This is not true. Node 2 asks
  // the other nodes for pre-votes, but they still hear from the leader, so they refuse.
  five.step(2, {PeerGone{NodeId(1)}});
  five.run(1s);
  // Now node 5 is told, wrongly, that the leader's process has ended. But a message from the leader
  // arrives before node 5 begins an election, so node 5 keeps following the leader.
  five.step(5, {PeerGone{NodeId(1)}});
  five.advance(1, 100ms);
  five.deliver_all();
  five.run(1s);
  EXPECT_EQ(five.leader(), 1u);
  EXPECT_EQ(five.term(1), term);
  EXPECT_EQ(five.note_count(5, NoteKind::election_timeout), 0u);
}

// ---- Not in Ongaro's thesis: leases, which let a leader answer reads without asking other nodes

TEST_F(RaftPaper, ALeaderWithALeaseAnswersReadsAlone) {
  RaftCluster cluster({.lease = 1000ms});
  cluster.elect(1);
  cluster.isolate(1);
  EXPECT_EQ(cluster.read_ready(cluster.read(1)), LogIndex(1));
  cluster.advance(1, 499ms);
  EXPECT_EQ(cluster.read_ready(cluster.read(1)), LogIndex(1));
  cluster.advance(1, 1ms);
  EXPECT_FALSE(cluster.read_ready(cluster.read(1)).has_value()) << "half of the time has passed";
  EXPECT_EQ(cluster.violation(), "");
}

// A new leader must not commit until the old leader's lease expires. Until then, the old leader
// still answers reads, and would return stale data.
TEST_F(RaftPaper, ANewLeaderCommitsNothingDuringTheLeaseOfTheOldOne) {
  RaftCluster cluster({.lease = 1000ms});
  cluster.elect(1);
  cluster.propose(1, "a");
  cluster.deliver_all();
  cluster.isolate(1);
  // The followers wrongly believe that the leader's process has ended, and elect a new leader.
  for (NodeNumber i : {2u, 3u}) cluster.step(i, {PeerGone{NodeId(1)}});
  cluster.run(20ms);
  ASSERT_EQ(cluster.role(2), Role::kLeader);
  EXPECT_EQ(cluster.read_ready(cluster.read(1)), LogIndex(2));
  cluster.run(900ms);
  EXPECT_GT(cluster.note_count(2, NoteKind::commit_waits_for_lease), 0u);
  EXPECT_LT(cluster.commit_index(2), 3u);
  cluster.run(100ms);
  EXPECT_EQ(cluster.commit_index(2), 3u);
  EXPECT_EQ(cluster.violation(), "");
}

// Heartbeats tell the followers how long the leader's lease lasts. A follower forgets this when it
// restarts, and must learn it again from the next heartbeat.
TEST_F(RaftPaper, ARestartedNodeLearnsOfTheLeaseAgain) {
  RaftCluster cluster({.lease = 1000ms});
  cluster.elect(1);
  cluster.restart(2);
  cluster.restart(3);
  cluster.advance(1, 100ms);
  cluster.deliver_all();
  cluster.isolate(1);
  for (NodeNumber i : {2u, 3u}) cluster.step(i, {PeerGone{NodeId(1)}});
  cluster.run(20ms);
  ASSERT_EQ(cluster.role(2), Role::kLeader);
  // The old leader still has its lease, so it answers reads without asking the followers.
  EXPECT_EQ(cluster.read_ready(cluster.read(1)), LogIndex(1));
  // The new leader, node 2, must not commit anything until the old leader's lease has ended.
  // Otherwise, the reads that the old leader still answers would miss the new writes.
  EXPECT_LT(cluster.commit_index(2), 2u);
  EXPECT_EQ(cluster.violation(), "");
}

TEST_F(RaftPaper, AfterATransferTheNewLeaderNeedNotWaitForALease) {
  RaftCluster cluster({.lease = 1000ms});
  cluster.elect(1);
  cluster.step(1, {Transfer{NodeId(2)}});
  ASSERT_EQ(cluster.note_count(1, NoteKind::transfer_sent), 1u);
  EXPECT_FALSE(cluster.read_ready(cluster.read(1)).has_value()) << "the lease is given up";
  cluster.deliver_all();
  EXPECT_EQ(cluster.leader(), 2u);
  EXPECT_EQ(cluster.commit_index(2), 2u);
  EXPECT_EQ(cluster.violation(), "");
}

// A lease lets a leader answer reads without asking its followers. Once the leader has asked
// another node to take over, it must not use a lease again in this term, even if the handover seems
// to have failed.
TEST_F(RaftPaper, ALeaseDoesNotReturnAfterAFailedTransfer) {
  RaftCluster cluster({.lease = 1000ms});
  cluster.elect(1);
  cluster.step(1, {Transfer{NodeId(2)}});
  // Drop the message that tells node 2 to take over, so that the leadership transfer fails.
  cluster.drop(1, 2);
  cluster.run(1100ms);
  // Node 1 has told node 2 to take over, and does not know that this message was lost. For all it
  // knows, node 2 may commit writes at any time. So node 1 must not answer reads on its own,
  // although it still leads.
  ASSERT_EQ(cluster.leader(), 1u);
  ASSERT_TRUE(cluster.propose(1, "a"));
  cluster.deliver_all();
  // The leader must ask a quorum before it answers a read.
  EXPECT_FALSE(cluster.read_ready(cluster.read(1)).has_value());
  EXPECT_EQ(cluster.violation(), "");
}

TEST(RaftConfigError, NamesWhatDoesNotFit) {
  RaftConfig config{.id = NodeId(1), .voters = {NodeId(1), NodeId(2)}};
  EXPECT_EQ(config_error(config), "");
  config.voters.push_back(NodeId(2));
  EXPECT_EQ(config_error(config), "node 2 is listed twice");
  config.voters.back() = kNoNode;
  EXPECT_TRUE(config_error(config).starts_with("0 is not a valid node id"));
  config.voters.pop_back();
  EXPECT_EQ(config_error({.id = NodeId(3), .voters = config.voters}),
            "node 3 is not among the voters");
  EXPECT_EQ(config_error({.id = NodeId(1), .voters = {}, .heartbeat_interval = 0ms}),
            "the heartbeat interval must be above 0");
  config.deferral = config.heartbeat_interval;
  EXPECT_EQ(config_error(config), "");
  config.deferral += 1us;
  EXPECT_EQ(config_error(config),
            "the delay for deferred followers (100001 us) must be between 0 and the heartbeat "
            "interval (100000 us)");
  config.deferral = Duration(0);
  config.lease = config.election_timeout_min;
  EXPECT_EQ(config_error(config), "");
  config.lease += 1us;
  EXPECT_EQ(config_error(config),
            "the lease (1000001 us) must be between 0 and the minimum election timeout "
            "(1000000 us)");
  config.lease = Duration(0);
  config.voters.clear();
  for (uint64_t i = 1; i <= 17; ++i) config.voters.push_back(NodeId(i));
  EXPECT_EQ(config_error(config), "the group would have 17 voters, but at most 16 are supported");
}

TEST(RaftRestart, ANodeAdoptsTheTermOfASnapshotThatOutranItsHardState) {
  RaftConfig config;
  config.id = NodeId(1);
  config.voters = {NodeId(1), NodeId(2), NodeId(3)};
  const EntryMark last{LogIndex(9), Term(3), LogTime(9)};
  for (const uint64_t term : {1u, 3u}) {
    const HardState stored{Term(term), NodeId(2)};
    const Raft raft(config, stored, Log(last, {}), SnapshotId{last, 1, 1}, Time(), 0, Members());
    EXPECT_EQ(raft.hard_state(), (HardState{Term(3), term == 3 ? NodeId(2) : kNoNode}));
  }
}

}  // namespace
}  // namespace tally
