// Gives one Raft the inputs that random runs bring together too rarely, or that only a forger
// sends.
#include <gtest/gtest.h>

#include <chrono>
#include <string>
#include <utility>
#include <vector>

#include "core/raft/raft.h"

namespace tally {
namespace {

using namespace std::chrono_literals;

Entry entry(uint64_t index, uint64_t term, uint64_t log_time = 0) {
  Entry made;
  made.index = LogIndex(index);
  made.term = Term(term);
  made.log_time = LogTime(log_time);
  return made;
}

SnapshotId snapshot(uint64_t index, uint64_t term, uint64_t piece_count = 1) {
  return {{LogIndex(index), Term(term), LogTime()}, piece_count, index};
}

std::vector<Member> voters(const std::vector<uint64_t>& ids) {
  std::vector<Member> members;
  members.reserve(ids.size());
  for (const uint64_t id : ids) members.push_back({.id = NodeId(id)});
  return members;
}

AppendRequest append(uint64_t term, std::vector<Entry> entries) {
  AppendRequest request;
  request.term = Term(term);
  request.entries = std::move(entries);
  return request;
}

// The node n1 of three voters. Its disk syncs at once.
class LoneRaft {
 public:
  void step(Input input) {
    raft.step(now, {&input, 1}, out);
    raft.check_invariants();
    if (out.persist.empty()) return;
    Input synced = Synced{out.persist_number};
    Output ignored;
    raft.step(now, {&synced, 1}, ignored);
  }
  void receive(uint64_t from, Message message) { step(Received{NodeId(from), std::move(message)}); }
  void wake() {
    now = std::max(now, out.deadline == kNever ? now + 2s : out.deadline);
    step(PartlySynced{});
  }
  void vote(bool pre_vote) {
    const Term term = pre_vote ? raft.term() + 1 : raft.term();
    receive(2, VoteReply{.term = term, .pre_vote = pre_vote, .granted = true});
  }
  void elect() {
    wake();
    vote(/*pre_vote=*/true);
    vote(/*pre_vote=*/false);
    ASSERT_TRUE(raft.is_leader());
  }
  // Returns a follower's answer that it holds the log up to `match`.
  AppendReply holds(uint64_t match) const {
    AppendReply reply;
    reply.term = raft.term();
    reply.success = true;
    reply.match_index = reply.prev_log_index = LogIndex(match);
    reply.sent_at = now;
    return reply;
  }

  Time now = Time() + 1h;
  Raft raft{{.id = NodeId(1), .voters = {NodeId(1), NodeId(2), NodeId(3)}}, {}, {}, {}, now};
  Output out;
};

class RaftRareInput : public ::testing::Test, public LoneRaft {};

TEST(RaftImpossibleAppend, IsRefusedAndItsSenderIgnored) {
  const std::vector<std::pair<std::string, std::vector<Entry>>> cases = {
      {"a gap", {entry(1, 1), entry(3, 1)}},
      {"a falling term", {entry(1, 2), entry(2, 1)}},
      {"a falling time", {entry(1, 1, 9), entry(2, 1, 8)}},
      {"a term after the leader's", {entry(1, 3)}}};
  for (const auto& [what, entries] : cases) {
    LoneRaft node;
    node.receive(2, append(2, entries));
    node.receive(2, append(2, {entry(1, 2)}));
    EXPECT_EQ(node.raft.log().last_index(), LogIndex(0)) << what;
    EXPECT_EQ(node.raft.distrusted(), NodeId(2)) << what;
  }
}

TEST_F(RaftRareInput, AFullDiskTakesNoCommand) {
  step(StorageFull{true});
  Entry command = entry(2, 1);
  command.type = EntryType::kCommand;
  receive(2, append(1, {entry(1, 1), command}));
  EXPECT_EQ(raft.log().last_index(), LogIndex(1));
}

// A snapshot lists no members as long as the group has its first ones.
TEST_F(RaftRareInput, ASnapshotWithoutMembersUndoesAChangeThatWasNeverCommitted) {
  const Members first = raft.members();
  Entry change = entry(1, 1);
  change.type = EntryType::kMembers;
  change.data = Bytes(first.change_to(voters({1, 2})).encode());
  receive(2, append(1, {change}));
  ASSERT_TRUE(raft.members().is_changing());
  receive(3, append(2, {}));
  step(SnapshotInstalled{snapshot(5, 2)});
  EXPECT_EQ(raft.members(), first);
}

TEST_F(RaftRareInput, ALateSnapshotDoesNotReplaceANewerOne) {
  receive(2, append(1, {}));
  step(SnapshotInstalled{snapshot(9, 1)});
  step(SnapshotInstalled{snapshot(5, 1)});
  EXPECT_EQ(raft.snapshot(), snapshot(9, 1));
}

TEST_F(RaftRareInput, ASnapshotWithOtherMembersEndsAnElection) {
  receive(2, append(1, {}));
  wake();
  vote(/*pre_vote=*/true);
  ASSERT_EQ(raft.role(), Raft::Role::kCandidate);
  step(SnapshotInstalled{snapshot(5, 1), Members(voters({2}))});
  vote(/*pre_vote=*/false);
  EXPECT_EQ(raft.role(), Raft::Role::kFollower);
}

TEST_F(RaftRareInput, ALeaderWithoutALeasePassesOnThatOfTheLeaderBefore) {
  AppendRequest with_lease = append(1, {});
  with_lease.lease = 800ms;
  receive(2, with_lease);
  now += 300ms;
  step(PeerGone{NodeId(2)});
  vote(/*pre_vote=*/true);
  vote(/*pre_vote=*/false);
  ASSERT_FALSE(out.send_now.empty());
  EXPECT_EQ(std::get<AppendRequest>(out.send_now[0].message).lease, 500ms);
}

TEST_F(RaftRareInput, OnlyTheFirstElectionsAfterALeadersExitAreQuick) {
  receive(2, append(1, {}));
  step(PeerGone{NodeId(2)});
  wake();
  EXPECT_LT(out.deadline - now, 1s);
  for (int attempt = 0; attempt < 4; ++attempt) wake();
  EXPECT_GE(out.deadline - now, 1s);
}

TEST_F(RaftRareInput, ALeaderWakesWhenItsQuorumHasBeenSilentForATimeout) {
  elect();
  now += 30ms;
  receive(2, holds(1));
  const Time heard_at = now;
  while (raft.is_leader()) wake();
  EXPECT_EQ(now - heard_at, 1s);
}

TEST_F(RaftRareInput, ALeaderDoesNotHandOverToALearner) {
  elect();
  receive(2, holds(1));
  std::vector<Member> next = voters({1, 2, 3});
  next.push_back({.id = NodeId(4), .votes = false});
  step(ChangeMembers{next});
  ASSERT_NE(raft.members().find(NodeId(4)), nullptr);
  step(Transfer{NodeId(4)});
  EXPECT_EQ(raft.transfer_to(), kNoNode);
}

TEST_F(RaftRareInput, ANewerSnapshotIsSentFromItsFirstPiece) {
  elect();
  receive(2, holds(1));
  step(SnapshotSaved{snapshot(1, 1, /*piece_count=*/5), LogIndex(1)});
  ASSERT_EQ(out.snapshot_sends.size(), 1u);
  receive(3, SnapshotReply{raft.term(), snapshot(1, 1, 5), /*next_piece=*/4, 0, now});
  ASSERT_EQ(out.snapshot_sends.at(0).request.piece, 4u);
  step(Propose{1, Bytes("a")});
  receive(2, holds(2));
  step(SnapshotSaved{snapshot(2, 1, /*piece_count=*/2), LogIndex(2)});
  EXPECT_EQ(out.snapshot_sends.at(0).request.piece, 0u);
}

TEST_F(RaftRareInput, ALeaderSaysWhatItDoesForEachFollower) {
  elect();
  EXPECT_EQ(raft.followers()[0].state, "probe");
  receive(2, holds(1));
  EXPECT_EQ(raft.followers()[0].state, "pipeline");
  for (int heartbeat = 0; heartbeat < 25; ++heartbeat) {
    now += 100ms;
    receive(2, holds(1));
    receive(3, holds(0));
  }
  EXPECT_EQ(raft.followers()[1].state, "stalled");
  AppendReply damaged = holds(0);
  damaged.repair = 7;
  receive(3, damaged);
  EXPECT_EQ(raft.followers()[1].state, "repair");
}

TEST_F(RaftRareInput, ALeadersOwnFullDiskCountsAgainstTheQuorumWithRoom) {
  step(StorageFull{true});
  elect();
  receive(2, holds(1));
  AppendReply full = holds(1);
  full.full = true;
  receive(3, full);
  EXPECT_TRUE(raft.is_quorum_disk_full());
}

// Its followers answer heartbeats, but no entry reaches them.
TEST(RaftStalledLeader, StaysUnlessAFollowerIsTooOldToBeReleased) {
  for (const FeatureLevel level : {FeatureLevel::k3, kNewestFeatureLevel}) {
    LoneRaft node;
    node.elect();
    const Time elected_at = node.now;
    bool has_released = false;
    while (node.raft.is_leader() && node.now < elected_at + 10s) {
      AppendReply reply = node.holds(0);
      reply.feature_level = level;
      node.receive(2, reply);
      node.receive(3, reply);
      node.wake();
      for (const Envelope& sent : node.out.send_now) {
        has_released |= std::get<AppendRequest>(sent.message).releases;
      }
      EXPECT_EQ(has_released, node.now >= elected_at + 2s);
    }
    EXPECT_EQ(node.now - elected_at, level == kNewestFeatureLevel ? 10s : 3s);
  }
}

// A node of release 0.8.0 does not say which request it answers.
TEST_F(RaftRareInput, AnAnswerWithoutATimeEndsTheWaitOfATriedCandidate) {
  const auto is_granted = [&] {
    receive(2, VoteRequest{.term = Term(2),
                           .pre_vote = true,
                           .last_log_index = LogIndex(1),
                           .last_log_term = Term(1)});
    return std::get<VoteReply>(out.send_now.at(0).message).granted;
  };
  receive(2, VoteRequest{.term = Term(1), .last_log_index = {}, .last_log_term = {}});
  const Time voted_at = now;
  now += 2s;
  wake();
  receive(2, VoteReply{.term = Term(1), .pre_vote = true, .sent_at = voted_at - 1ms});
  EXPECT_FALSE(is_granted());
  receive(2, VoteReply{.term = Term(1), .pre_vote = true});
  EXPECT_TRUE(is_granted());
}

TEST_F(RaftRareInput, APreVoteFromBeforeTheLastLeaderDoesNotCount) {
  receive(2, append(1, {}));
  now += 2s;
  wake();
  const Time asked_at = now;
  receive(2, append(1, {}));
  now += 2s;
  wake();
  receive(3, VoteReply{.term = Term(2), .pre_vote = true, .granted = true, .sent_at = asked_at});
  EXPECT_EQ(raft.term(), Term(1));
  receive(3, VoteReply{.term = Term(2), .pre_vote = true, .granted = true, .sent_at = now});
  EXPECT_EQ(raft.term(), Term(2));
}

TEST_F(RaftRareInput, ATestIsAsLargeAsWhatWasLatelyForwardedAtOnce) {
  const auto next_test_bytes = [&] {
    do {
      now += 500ms;
      receive(2, append(1, {}));
    } while (!out.must_test_leader);
    return out.test_bytes;
  };
  receive(2, append(1, {}));
  Input batch[] = {Forwarded{300}, Forwarded{400}};
  raft.step(now, batch, out);
  step(Forwarded{500});
  EXPECT_EQ(next_test_bytes(), 700U);
  receive(3, VoteRequest{.term = Term(2),
                         .pre_vote = true,
                         .last_log_index = {},
                         .last_log_term = {},
                         .forwarded_bytes = UINT64_MAX});
  EXPECT_EQ(next_test_bytes(), 10'000U);
  now += 7s;
  step(Forwarded{100});
  now += 3s;
  EXPECT_EQ(next_test_bytes(), 100U);
  now += 7s;
  EXPECT_EQ(next_test_bytes(), 0U);
}

TEST_F(RaftRareInput, APreferredNodeThatWasVotedOutGetsItsPriorityBackByALargeTest) {
  raft.set_priority(2);
  elect();
  receive(
      2, VoteRequest{.term = Term(2), .pre_vote = true, .last_log_index = {}, .last_log_term = {}});
  const Time replaced_at = now;
  for (receive(2, append(2, {})); !out.must_test_leader && now < replaced_at + 90s;) {
    now += 500ms;
    receive(2, append(2, {}));
  }
  EXPECT_EQ(now - replaced_at, 61s);
  EXPECT_EQ(out.test_bytes, 10'000U);
  EXPECT_EQ(raft.priority(), 0U);
  step(LeaderAnswered{});
  EXPECT_EQ(raft.priority(), 2U);
}

TEST_F(RaftRareInput, ASecondHandoverInOneTermAsksTheSuccessorAgain) {
  const auto is_asked = [&] {
    return std::ranges::any_of(out.send_now, [](const Envelope& sent) {
      return std::holds_alternative<TimeoutNow>(sent.message);
    });
  };
  elect();
  receive(2, holds(1));
  step(Transfer{NodeId(2)});
  EXPECT_TRUE(is_asked());
  while (raft.transfer_to() != kNoNode) {
    wake();
    receive(2, holds(1));
  }
  step(Transfer{NodeId(2)});
  EXPECT_TRUE(is_asked());
}

TEST_F(RaftRareInput, AnAppendEndsAtItsLimitOfBytes) {
  elect();
  receive(2, holds(1));
  const Bytes large(std::string(200 << 10, 'x'));
  std::vector<Input> batch = {Propose{1, large}, Propose{2, large}};
  raft.step(now, batch, out);
  ASSERT_EQ(out.send_now.size(), 2U);
  for (const Envelope& sent : out.send_now) {
    EXPECT_EQ(std::get<AppendRequest>(sent.message).entries.size(), 1U);
  }
}

TEST_F(RaftRareInput, ALeaderThatSendsAnImpossibleChangeOfMembersIsIgnored) {
  Entry change = entry(1, 1);
  change.type = EntryType::kMembers;
  change.data = Bytes(Members(voters({2})).encode());
  receive(2, append(1, {change}));
  EXPECT_EQ(raft.log().last_index(), LogIndex(0));
  EXPECT_EQ(raft.distrusted(), NodeId(2));
}

TEST_F(RaftRareInput, OneOfTwoVotersNeedsOnlyAnAnswerOfADamagedPartner) {
  raft = Raft({.id = NodeId(1), .voters = {NodeId(1), NodeId(2)}}, {}, {}, {}, now);
  wake();
  receive(2, VoteReply{.term = Term(0), .pre_vote = true, .abstains = true});
  receive(2, VoteReply{.term = Term(1), .abstains = true});
  EXPECT_TRUE(raft.is_leader());
}

TEST_F(RaftRareInput, ANodeWithoutAVoteForgetsASilentLeader) {
  raft = Raft({.id = NodeId(1), .voters = {}}, {}, {}, {}, now);
  receive(2, append(1, {}));
  ASSERT_EQ(raft.leader(), NodeId(2));
  wake();
  EXPECT_EQ(raft.leader(), kNoNode);
}

TEST_F(RaftRareInput, ALeaderReportsThatItSendsASnapshot) {
  elect();
  receive(2, holds(1));
  receive(3, holds(0));
  step(SnapshotSaved{snapshot(1, 1), LogIndex(1)});
  AppendReply refusal = holds(0);
  refusal.success = false;
  refusal.prev_log_index = LogIndex(1);
  receive(3, refusal);
  EXPECT_TRUE(raft.is_sending_snapshot());
  EXPECT_EQ(raft.followers()[1].state, "snapshot");
}

// A restored cluster begins a thousand terms after its last entry.
TEST(RaftRestart, ACandidateFarAheadOfItsLogWaitsNoLongerThanOthers) {
  const Raft raft({.id = NodeId(1), .voters = {NodeId(1), NodeId(2)}}, {Term(1002), NodeId(1)}, {},
                  {}, Time());
  EXPECT_LE(raft.election_deadline(), Time() + 2s);
}

TEST_F(RaftRareInput, ALeaderKnowsItsOwnFeatureLevel) {
  elect();
  EXPECT_FALSE(raft.has_member_without(kNewestFeatureLevel));
}

}  // namespace
}  // namespace tally
