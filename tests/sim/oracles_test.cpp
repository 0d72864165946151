// Tests the oracles in sim/tally/tally_oracles.h, which check the rules of Raft during a simulated
// run. For each rule, one test shows the oracles a sequence of events that breaks it, and checks
// that they report exactly this rule. Other tests show similar but correct events, which the
// oracles must accept.
//
// Correct nodes never break a rule, so the tests deceive the oracles with objects of the class
// Actor. Each Actor is a real node that runs alone, receives only the messages that its test sends,
// and behaves correctly. But the test then tells the oracles that several Actors are nodes of the
// same cluster, or that two Actors are the same node at different times. If the oracles combine
// what these Actors do, a rule can seem to be broken.
//
// Some rules cannot be broken in this way, but only by the planted bugs in tests/bugs:
// - `the same entries lead to different states`: the state would have to depend on something other
//   than the log entries.
// - the rules of the oracle `sessions`: a node would have to end its sessions too early or too
//   late.
// - `an applied index decreases or passes the commit index`: a node would have to apply entries
//   that are not committed, or to go back to an older state.
// - `recovery calls an undamaged disk damaged` and `recovery reports an intact term and vote as
//   lost`: the recovery code would have to be wrong.
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "core/draw.h"
#include "sim/plan/params.h"
#include "sim/plan/streams.h"
#include "sim/tally/tally_host.h"
#include "sim/tally/tally_oracles.h"
#include "sim/workload/workload.h"
#include "storage/log_format.h"

namespace tally::sim {
namespace {

constexpr GroupId kGroup{.cluster_id = 1, .group_id = 1};

Entry entry(uint64_t index, uint64_t term, uint64_t log_time = 7) {
  return Entry{LogIndex(index), Term(term), LogTime(log_time), EntryType::kNoop, Bytes()};
}

// A single Tally node on a simulated host. It is configured as one of three nodes, but the other
// two are never started. So it receives only the messages that the test sends.
class Actor {
 public:
  explicit Actor(uint32_t node)
      : params_(calm_params()), network_(1, params_.network(), 0, 3, 1, kGroup, queue_) {
    host_ = std::make_unique<TallyHost>(env_, node - 1, unused_oracles_);
    host_->start();
  }

  const TallyHost& host() const { return *host_; }
  const Raft& raft() const { return host_->node().raft(); }

  Actor& receive(uint64_t from, Message message) {
    host_->on_deliver({{endpoint_of(NodeId(from)), endpoint_of(host_->id()), std::move(message)}});
    return *this;
  }
  // Delivers an AppendRequest from `leader` with `entries` to this node. The entries must start at
  // log index 1.
  Actor& receive_entries(uint64_t leader, uint64_t term, std::vector<Entry> entries,
                         uint64_t commit = 0) {
    AppendRequest append;
    append.term = Term(term);
    append.commit_index = LogIndex(commit);
    append.entries = std::move(entries);
    return receive(leader, append);
  }
  // Delivers a heartbeat from `leader` to this node. `prev` and `prev_term` are the prevLogIndex
  // and prevLogTerm of the Raft paper.
  Actor& receive_heartbeat(uint64_t leader, uint64_t term, uint64_t prev, uint64_t prev_term,
                           uint64_t commit) {
    AppendRequest heartbeat;
    heartbeat.term = Term(term);
    heartbeat.prev_log_index = LogIndex(prev);
    heartbeat.prev_log_term = Term(prev_term);
    heartbeat.commit_index = LogIndex(commit);
    return receive(leader, heartbeat);
  }
  Actor& receive_vote_request(uint64_t candidate, uint64_t term) {
    VoteRequest request;
    request.term = Term(term);
    return receive(candidate, request);
  }
  // Makes the node the leader: it begins an election, and wins with the vote of `voter`.
  Actor& win_election(uint64_t voter) {
    start_election(voter);
    receive(voter, VoteReply{.term = raft().term(), .pre_vote = false, .granted = true});
    EXPECT_TRUE(raft().is_leader());
    return *this;
  }
  // Lets time pass until the node has heard from no leader for so long that it asks for pre-votes.
  Actor& wait_for_election_timeout() {
    while (raft().role() != Raft::Role::kPreCandidate) next_event();
    return *this;
  }
  // Makes the node begin an election: lets its election timeout pass, and then gives it a pre-vote
  // from `voter`.
  Actor& start_election(uint64_t voter) {
    wait_for_election_timeout();
    receive(voter, VoteReply{.term = raft().term() + 1, .pre_vote = true, .granted = true});
    while (host().node().durable_persist_number() < host().node().last_output().persist_number) {
      next_event();
    }
    return *this;
  }
  // Makes the node run once without changing its state, by sending it a message that it ignores.
  // Tests use this to make the simulator check the node again.
  Actor& run_idle_step() { return receive(2, VoteReply{}); }
  // Flips a bit in this node's log and restarts the node. The node discards the whole damaged log,
  // and waits for a leader to send the entries again. It still knows its term and its vote.
  Actor& corrupt_log_and_restart() {
    while (queue_.now() < VirtualTime(std::chrono::milliseconds(100))) next_event();
    Fault rot;
    rot.set_kind(BIT_ROT);
    rot.set_place(200);
    EXPECT_NE(host_->damage(rot), "");
    host_->crash();
    host_->start();
    EXPECT_TRUE(raft().is_repairing());
    return *this;
  }
  // Replaces this node's disk by an empty one and restarts the node. The node has then lost its
  // log, its term and its vote, and waits for a leader to repair it.
  Actor& wipe_and_restart() {
    while (queue_.now() < VirtualTime(std::chrono::milliseconds(100))) next_event();
    host_->crash();
    Fault wipe;
    wipe.set_kind(WIPE);
    EXPECT_NE(host_->damage(wipe), "");
    host_->start();
    EXPECT_TRUE(raft().votes_lost());
    return *this;
  }
  // Repairs this node's lost log, by pretending that the leader (node 2) sends it again. Then
  // restarts the node.
  Actor& repair_and_restart() {
    AppendRequest append;
    append.term = Term(1);
    append.entries = {entry(1, 1)};
    append.repair = draw(1, static_cast<uint64_t>(Stream::kIncarnation), host_->number(),
                         host_->start_count()) |
                    1;
    append.repair_index = LogIndex(1);
    receive(2, append).wait_ms(50);
    host_->crash();
    host_->start();
    EXPECT_FALSE(raft().is_repairing());
    EXPECT_EQ(raft().hard_state().voted_for, kForgottenVote);
    return *this;
  }
  // Simulates replacing this node's host: the node restarts with the same id and an empty disk,
  // and is then made a voter.
  Actor& replace_with_new_voter() {
    host_->crash();
    Fault loss;
    loss.set_kind(NEW_DISK);
    EXPECT_NE(host_->damage(loss), "");
    host_->start();
    // Make the new node a voter, by sending it a membership change that lists it as one.
    const Member self{.id = host_->id(), .directory_id = host_->directory_id()};
    const Members members({{.id = NodeId(1)}, {.id = NodeId(2)}, self});
    return receive_entries(
        1, 1, {{LogIndex(1), Term(1), LogTime(7), EntryType::kMembers, Bytes(members.encode())}});
  }
  // Lets time pass. The node may begin an election, but no other node answers.
  Actor& wait_ms(int64_t for_ms) {
    const VirtualTime end = queue_.now() + ms(for_ms);
    // This event does nothing. It only ensures that there is an event at the time `end`.
    queue_.push(end, EventKind::kPhase, 0);
    while (queue_.now() < end) next_event();
    return *this;
  }
  Actor& receive_write_request() {
    host_->on_deliver({{kFirstClient, endpoint_of(host_->id()), ClientRequest{}}});
    return *this;
  }

 private:
  void next_event() {
    const Event event = queue_.pop();
    if (event.kind == EventKind::kDisk) host_->on_disk(event.a);
    if (event.kind == EventKind::kTimer) host_->on_timer(event.a);
    if (event.kind == EventKind::kDeliver) network_.drop(event.a);
  }

  const Params params_;
  EventQueue queue_;
  SimNetwork network_;
  // Not used by the tests. We need it only because TallyHost's constructor takes one.
  TallyOracles unused_oracles_{calm_params()};
  const std::unique_ptr<Workload> workload_ = built_in_requests().make_workload(1, params_);
  const HostEnv env_{1, params_, queue_, network_, *workload_};
  std::unique_ptr<TallyHost> host_;
};

class OraclesTest : public ::testing::Test {
 protected:
  // Tells the simulator's checks that `node` has written this term, this vote and these entries to
  // its disk.
  void mark_durable(uint32_t node, HardState hard_state, const std::vector<Entry>& entries = {}) {
    std::string bytes;
    append_hard_state_record(hard_state, bytes);
    for (const Entry& one : entries) append_entry_record(one, bytes);
    oracles_.on_disk_synced(node - 1, bytes);
  }
  void mark_durable_on_quorum(uint64_t term, const std::vector<Entry>& entries) {
    mark_durable(1, {Term(term), kNoNode}, entries);
    mark_durable(2, {Term(term), kNoNode}, entries);
  }
  // Makes the simulator check the most recent action of `actor` for bugs. Call this after every
  // action that you want checked.
  // The actors contradict each other on purpose, and no lemma could hold for them.
  void check_step(const Actor& actor) {
    const Output& output = actor.host().node().last_output();
    oracles_.record_replacements(actor.raft(), output.persist_number, output.persist);
    oracles_.check_theorems(actor.raft(), output);
    oracles_.after_step(actor.host());
  }
  void check_start(const Actor& actor) { oracles_.on_start(actor.host()); }
  // Tells the simulator's checks that `actor` has received `message`, without really delivering it.
  // Pretends that `node` starts an election for `term`.
  void campaign(uint64_t node, uint64_t term) {
    VoteRequest request;
    request.term = Term(term);
    report_sent(Actor(static_cast<uint32_t>(node)), node == 1 ? 2 : 1, request);
  }
  void report_sent(const Actor& actor, uint64_t to, Message message) {
    oracles_.on_send(actor.host(),
                     {endpoint_of(actor.host().id()), endpoint_of(NodeId(to)), std::move(message)});
  }

  void expect_no_violation() {
    EXPECT_FALSE(oracles_.violation().has_value())
        << fingerprint(*oracles_.violation()) << ": " << oracles_.violation()->message.text();
  }
  void expect_violation(const std::string& oracle, const std::string& clause) {
    ASSERT_TRUE(oracles_.violation().has_value()) << "nothing fired; wanted " << clause;
    EXPECT_EQ(name_of(oracles_.violation()->oracle), oracle);
    EXPECT_EQ(oracles_.violation()->clause, clause);
    EXPECT_FALSE(oracles_.violation()->message.empty());
  }

  TallyOracles oracles_{calm_params()};
};

VoteReply vote(uint64_t term) { return {.term = Term(term), .pre_vote = false, .granted = true}; }

AppendReply acknowledgement(uint64_t term, uint64_t match) {
  AppendReply reply;
  reply.term = Term(term);
  reply.success = true;
  reply.match_index = LogIndex(match);
  return reply;
}

// ---- election safety: at most one leader per term, and one vote per node and term

TEST_F(OraclesTest, TwoLeadersInOneTermAreReported) {
  check_step(Actor(1).win_election(3));
  expect_no_violation();
  check_step(Actor(2).win_election(3));
  expect_violation("election safety", "two leaders in one term");
}

TEST_F(OraclesTest, LeadersOfDifferentTermsAreFine) {
  check_step(Actor(1).win_election(3));
  check_step(Actor(2).receive_heartbeat(1, 1, 0, 0, 0).win_election(3));
  expect_no_violation();
}

TEST_F(OraclesTest, VotingForTwoCandidatesInOneTermIsReported) {
  const Actor voter(1);
  mark_durable(1, {Term(1), NodeId(2)});
  report_sent(voter, 2, vote(1));
  report_sent(voter, 2, vote(1));  // a node may repeat its vote for the same candidate
  expect_no_violation();
  report_sent(voter, 3, vote(1));
  expect_violation("election safety", "a node votes twice in one term");
}

TEST_F(OraclesTest, AWipedCandidateMayVoteAgainIfNoPeerSawItsTerm) {
  mark_durable(1, {Term(3), NodeId(1)});
  mark_durable(3, {Term(2), kNoNode});
  campaign(1, 3);
  check_start(Actor(1).wipe_and_restart());
  mark_durable(1, {Term(3), NodeId(2)});
  report_sent(Actor(1), 2, vote(3));
  expect_no_violation();
}

TEST_F(OraclesTest, AWipedCandidateMayNotVoteAgainIfAPeerSawItsTerm) {
  mark_durable(1, {Term(3), NodeId(1)});
  mark_durable(3, {Term(3), kNoNode});
  campaign(1, 3);
  check_start(Actor(1).wipe_and_restart());
  mark_durable(1, {Term(3), NodeId(2)});
  report_sent(Actor(1), 2, vote(3));
  expect_violation("election safety", "a node votes twice in one term");
}

TEST_F(OraclesTest, AVoteForAnotherNodeStillCountsAfterADiskWipe) {
  mark_durable(1, {Term(3), NodeId(3)});
  report_sent(Actor(1), 3, vote(3));
  check_start(Actor(1).wipe_and_restart());
  mark_durable(1, {Term(3), NodeId(2)});
  report_sent(Actor(1), 2, vote(3));
  expect_violation("election safety", "a node votes twice in one term");
}

TEST_F(OraclesTest, ACandidateMayNotAlsoVoteForAnotherNode) {
  const Actor voter(1);
  mark_durable(1, {Term(1), NodeId(1)});
  report_sent(voter, 2,
              VoteRequest{.term = Term(1),
                          .pre_vote = false,
                          .last_log_index = LogIndex(0),
                          .last_log_term = Term(0)});
  expect_no_violation();
  report_sent(voter, 2, vote(1));
  expect_violation("election safety", "a node votes twice in one term");
}

TEST_F(OraclesTest, ASecondVoteInATermIsReportedEvenAfterARestart) {
  const Actor voter(1);
  mark_durable(1, {Term(1), NodeId(2)});
  report_sent(voter, 2, vote(1));
  check_start(Actor(1).receive_vote_request(2, 1));
  expect_no_violation();
  report_sent(voter, 3, vote(1));
  expect_violation("election safety", "a node votes twice in one term");
}

TEST_F(OraclesTest, VotesInDifferentTermsAreFine) {
  const Actor voter(1);
  mark_durable(1, {Term(1), NodeId(2)});
  report_sent(voter, 2, vote(1));
  mark_durable(1, {Term(2), NodeId(3)});
  report_sent(voter, 3, vote(2));
  expect_no_violation();
}

TEST_F(OraclesTest, AReplacementNodesVoteDoesNotCountForTheOldNode) {
  mark_durable(1, {Term(1), NodeId(1)});
  mark_durable(3, {Term(1), NodeId(1)});
  oracles_.on_new_disk(Actor(3).host());
  mark_durable(3, {Term(1), NodeId(1)});
  report_sent(Actor(3), 1, vote(1));
  check_step(Actor(1).win_election(3));
  expect_violation("election safety", "a leader without the votes of a quorum");
}

TEST_F(OraclesTest, AVoteFromBeforeTheDiskWasLostStillCountsForTheOldNode) {
  mark_durable(3, {Term(1), NodeId(1)});
  report_sent(Actor(3), 1, vote(1));
  oracles_.on_new_disk(Actor(3).host());
  check_step(Actor(1).win_election(3));
  expect_no_violation();
}

// Only members of the group may begin an election. In this test, node 3 begins one before it has
// joined. The simulator must report this.
TEST_F(OraclesTest, AnElectionStartedByANonVoterIsReported) {
  Params params = calm_params();
  params.set_spares(1);
  oracles_ = TallyOracles(params);
  check_step(Actor(3).wait_for_election_timeout());
  expect_violation("members", "a node that is not a voter begins an election");
}

// A replacement node that was properly added as a voter may start an election. The simulator must
// not report this as a bug.
TEST_F(OraclesTest, AReplacementNodeMayCampaignOnceItIsAVoter) {
  Actor replaced(3);
  check_step(replaced.replace_with_new_voter());
  check_step(replaced.wait_for_election_timeout());
  expect_no_violation();
}

// Checks that the simulator catches this bug: a replacement node starts an election, although it is
// not a voter yet.
TEST_F(OraclesTest, AReplacementNodeMayNotCampaignBeforeItIsAVoter) {
  // Replace node 3, and let the new node start an election before it has become a voter.
  check_step(Actor(3).replace_with_new_voter().wait_for_election_timeout());
  expect_violation("members", "a node that is not a voter begins an election");
}

// ---- log matching: if two logs have the same entry, all entries before it are equal, too

TEST_F(OraclesTest, DifferentEntriesWithTheSameIndexAndTermAreReported) {
  check_step(Actor(1).receive_entries(3, 1, {entry(1, 1, 10)}));
  expect_no_violation();
  check_step(Actor(2).receive_entries(3, 1, {entry(1, 1, 20)}));
  expect_violation("log matching",
                   "two logs share an index and a term, but differ up to that entry");
}

TEST_F(OraclesTest, LogsThatDifferBeforeAMatchingEntryAreReported) {
  check_step(Actor(1).receive_entries(3, 3, {entry(1, 1), entry(2, 3)}));
  expect_no_violation();
  check_step(Actor(2).receive_entries(3, 3, {entry(1, 2), entry(2, 3)}));
  expect_violation("log matching",
                   "two logs share an index and a term, but differ up to that entry");
}

TEST_F(OraclesTest, LogsMayDifferAtAnIndexIfTheTermsDiffer) {
  check_step(Actor(1).receive_entries(3, 2, {entry(1, 1), entry(2, 1)}));
  check_step(Actor(2).receive_entries(3, 2, {entry(1, 1), entry(2, 2)}));
  check_step(Actor(3).receive_entries(1, 2, {entry(1, 1), entry(2, 1)}));
  expect_no_violation();
}

// ---- leader completeness: a new leader has every committed entry

TEST_F(OraclesTest, ALeaderThatLacksACommittedEntryIsReported) {
  mark_durable_on_quorum(1, {entry(1, 1)});
  check_step(Actor(1).receive_entries(2, 1, {entry(1, 1)}, 1));
  expect_no_violation();
  check_step(Actor(3).receive_heartbeat(2, 1, 0, 0, 0).win_election(2));
  expect_violation("leader completeness", "a leader lacks a committed entry");
}

TEST_F(OraclesTest, ALeaderWithAllCommittedEntriesIsFine) {
  mark_durable_on_quorum(1, {entry(1, 1)});
  check_step(Actor(1).receive_entries(2, 1, {entry(1, 1)}, 1));
  Actor next(3);
  check_step(next.receive_entries(2, 1, {entry(1, 1)}));
  check_step(next.win_election(2));
  expect_no_violation();
}

// ---- leader append-only: a leader never replaces entries in its own log

TEST_F(OraclesTest, ALeaderThatOverwritesItsOwnLogIsReported) {
  Actor first(1);
  check_step(first.win_election(3));
  check_step(first.receive_write_request());
  expect_no_violation();
  // A real leader never overwrites its log, so we have to fake this bug. We create a second copy of
  // node 1 with a different log, and elect it in the same term. To the simulator, node 1's log
  // seems to have changed.
  check_step(Actor(1).win_election(3));
  expect_violation("leader append-only", "a leader replaced an entry of its log");
}

TEST_F(OraclesTest, AFollowerMayReplaceEntries) {
  Actor follower(1);
  check_step(follower.receive_entries(2, 1, {entry(1, 1), entry(2, 1)}));
  check_step(follower.receive_entries(3, 2, {entry(1, 2)}));
  expect_no_violation();
  EXPECT_EQ(follower.raft().log().last_index(), LogIndex(1));
}

// ---- state machine safety: all nodes commit and apply the same entries

TEST_F(OraclesTest, TwoEntriesCommittedAtOneIndexAreReported) {
  mark_durable_on_quorum(1, {entry(1, 1)});
  check_step(Actor(1).receive_entries(2, 1, {entry(1, 1)}, 1));
  expect_no_violation();
  check_step(Actor(3).receive_entries(2, 2, {entry(1, 2)}, 1));
  expect_violation("state machine safety", "different entries are committed at one index");
}

TEST_F(OraclesTest, TheSameEntryCommittedByAllIsFine) {
  mark_durable_on_quorum(1, {entry(1, 1)});
  for (const uint32_t node : {1u, 2u, 3u}) {
    check_step(Actor(node).receive_entries(node % 3 + 1, 1, {entry(1, 1)}, 1));
  }
  expect_no_violation();
  EXPECT_EQ(oracles_.committed_index(), LogIndex(1));
}

TEST_F(OraclesTest, ACommitIndexPastTheEndOfTheLogIsReported) {
  // The oracle must report a node that commits past the end of its log. A real node cannot do that.
  // So let it commit entry 1, but hide from the oracle that it has appended this entry.
  mark_durable_on_quorum(1, {entry(1, 1)});
  check_step(Actor(1).receive_entries(2, 1, {entry(1, 1)}).receive_heartbeat(2, 1, 1, 1, 1));
  expect_violation("state machine safety", "a commit index is beyond the end of the log");
}

// ---- The check named "monotone": terms, commit indexes and applied indexes never decrease

TEST_F(OraclesTest, ADecreasingTermIsReported) {
  check_step(Actor(1).receive_heartbeat(2, 5, 0, 0, 0));
  check_step(Actor(1).receive_heartbeat(2, 6, 0, 0, 0));
  expect_no_violation();
  check_step(Actor(1).receive_heartbeat(2, 3, 0, 0, 0));
  expect_violation("monotone", "a term decreases");
}

TEST_F(OraclesTest, AVoteThatChangesWithinATermIsReported) {
  check_step(Actor(1).receive_vote_request(2, 1));
  check_step(Actor(1).receive_vote_request(2, 1));
  expect_no_violation();
  check_step(Actor(1).receive_vote_request(3, 1));
  expect_violation("monotone", "a vote changed within its term");
}

TEST_F(OraclesTest, ADecreasingCommitIndexIsReported) {
  const std::vector<Entry> entries = {entry(1, 1), entry(2, 1)};
  mark_durable_on_quorum(1, entries);
  check_step(Actor(1).receive_entries(2, 1, entries, 1));
  check_step(Actor(1).receive_entries(2, 1, entries, 2));
  expect_no_violation();
  check_step(Actor(1).receive_entries(2, 1, entries, 1));
  expect_violation("monotone", "a commit index decreases");
}

// ---- durability: a node stores data durably before it tells other nodes about it

TEST_F(OraclesTest, ACommittedEntryMustBeDurableOnAQuorum) {
  mark_durable(1, {Term(1), kNoNode}, {entry(1, 1)});
  check_step(Actor(1).receive_entries(2, 1, {entry(1, 1)}, 1));
  expect_violation("durability", "a committed entry is not on the disks of a quorum");
}

TEST_F(OraclesTest, AStoredEntryOfAnotherTermDoesNotCountForACommit) {
  mark_durable(1, {Term(2), kNoNode}, {entry(1, 2)});
  mark_durable(2, {Term(1), kNoNode}, {entry(1, 1)});
  check_step(Actor(1).receive_entries(2, 2, {entry(1, 2)}, 1));
  expect_violation("durability", "a committed entry is not on the disks of a quorum");
}

TEST_F(OraclesTest, AcknowledgingAnEntryThatIsNotDurableIsReported) {
  Actor follower(1);
  mark_durable(1, {Term(1), kNoNode}, {entry(1, 1)});
  check_step(follower.receive_entries(2, 1, {entry(1, 1), entry(2, 1)}));
  report_sent(follower, 2, acknowledgement(1, 0));
  report_sent(follower, 2, acknowledgement(1, 1));
  expect_no_violation();
  report_sent(follower, 2, acknowledgement(1, 2));
  expect_violation("durability", "an acknowledged entry is not durable");
}

TEST_F(OraclesTest, AnAckIsReportedIfTheStoredEntryHasAnotherTerm) {
  Actor follower(1);
  mark_durable(1, {Term(2), kNoNode}, {entry(1, 1)});
  check_step(follower.receive_entries(2, 2, {entry(1, 2)}));
  report_sent(follower, 2, acknowledgement(2, 1));
  expect_violation("durability", "an acknowledged entry is not durable");
}

// A follower prepares the reply "I have entry 2" for the leader of term 1. Before the reply goes
// out, a new leader overwrites entry 2. The reply is now out of date, but the follower did nothing
// wrong, so the simulator must not report a bug.
TEST_F(OraclesTest, AnOldTermAckMayCoverAnEntryThatWasJustOverwritten) {
  Actor follower(1);
  mark_durable(1, {Term(1), kNoNode}, {entry(1, 1), entry(2, 1)});
  check_step(follower.receive_entries(2, 1, {entry(1, 1), entry(2, 1)}));
  // The leader of term 2 overwrites entry 2. The simulator does not see this change until the test
  // calls check_step(follower) below.
  follower.receive_entries(3, 2, {entry(1, 1), entry(2, 2)});
  report_sent(follower, 2, acknowledgement(1, 2));
  expect_no_violation();
  check_step(follower);
  mark_durable(1, {Term(2), kNoNode});
  // The follower acknowledges the new entry 2, although its disk still contains the old entry 2.
  report_sent(follower, 3, acknowledgement(2, 2));
  expect_violation("durability", "an acknowledged entry is not durable");
}

TEST_F(OraclesTest, AnOldTermAckOfANeverDurableEntryIsReported) {
  Actor follower(1);
  mark_durable(1, {Term(1), kNoNode}, {entry(1, 1)});
  check_step(follower.receive_entries(2, 1, {entry(1, 1), entry(2, 1)}));
  follower.receive_entries(3, 2, {entry(1, 2)});
  report_sent(follower, 2, acknowledgement(1, 1));
  expect_no_violation();
  report_sent(follower, 2, acknowledgement(1, 2));  // entry 2 was never written to the disk
  expect_violation("durability", "an acknowledged entry is not durable");
}

TEST_F(OraclesTest, AVoteSentBeforeItIsDurableIsReported) {
  const Actor voter(1);
  mark_durable(1, {Term(1), kNoNode});
  report_sent(voter, 2, vote(1));
  expect_violation("durability", "a vote is sent before it is durable");
}

TEST_F(OraclesTest, ACandidateMustPersistItsVoteBeforeRequestingVotes) {
  VoteRequest request;
  request.term = Term(1);
  report_sent(Actor(1), 2, request);
  expect_violation("durability", "a vote is sent before it is durable");
}

TEST_F(OraclesTest, ATermSentBeforeItIsDurableIsReported) {
  AppendRequest append;
  append.term = Term(3);
  const Message messages_with_term[] = {
      append, acknowledgement(3, 0),
      VoteReply{.term = Term(3), .pre_vote = false, .granted = false},
      VoteReply{.term = Term(3), .pre_vote = true, .granted = false}};
  for (const Message& message : messages_with_term) {
    oracles_ = TallyOracles(calm_params());
    mark_durable(1, {Term(3), kNoNode});
    report_sent(Actor(1), 2, message);
    expect_no_violation();
    oracles_ = TallyOracles(calm_params());
    mark_durable(1, {Term(2), kNoNode});
    report_sent(Actor(1), 2, message);
    expect_violation("durability", "a message contains a term that is not durable");
  }
}

TEST_F(OraclesTest, TheProposedTermOfAPreVoteNeedNotBeDurable) {
  VoteRequest request;
  request.term = Term(9);
  request.pre_vote = true;
  report_sent(Actor(1), 2, request);
  report_sent(Actor(1), 2, VoteReply{.term = Term(9), .pre_vote = true, .granted = true});
  expect_no_violation();
}

TEST_F(OraclesTest, ATermLostInARestartIsReported) {
  mark_durable(1, {Term(5), kNoNode});
  check_start(Actor(1));
  expect_violation("durability", "a restart forgot the term or the vote");
}

TEST_F(OraclesTest, AVoteLostInARestartIsReported) {
  mark_durable(1, {Term(1), NodeId(2)});
  check_start(Actor(1).receive_vote_request(2, 1));
  expect_no_violation();
  check_start(Actor(1).receive_heartbeat(2, 1, 0, 0, 0));
  expect_violation("durability", "a restart forgot the term or the vote");
}

TEST_F(OraclesTest, ACommittedEntryLostInARestartIsReported) {
  mark_durable_on_quorum(0, {entry(1, 1)});
  check_step(Actor(3).receive_entries(2, 1, {entry(1, 1)}, 1));
  check_start(Actor(2).receive_entries(1, 1, {entry(1, 1)}));
  expect_no_violation();
  check_start(Actor(1));
  expect_violation("durability", "a restart lost a committed entry");
}

// As in Figure 8 of the paper: entry 1 of term 1 is on the disk of n1, which is replacing it for
// the leader of term 2 when term 3 commits it.
class ReplacedEntryTest : public OraclesTest {
 protected:
  ReplacedEntryTest() {
    mark_durable_on_quorum(0, {entry(1, 1)});
    mark_durable(3, {Term(0), kNoNode}, {entry(1, 1)});
    check_step(n1_.receive_entries(2, 1, {entry(1, 1)}));
    check_step(n1_.receive_entries(3, 2, {entry(1, 2)}));
    check_step(Actor(3).receive_entries(2, 3, {entry(1, 1)}, 1));
  }
  void check_crash_copy(const Actor& actor, Term term, std::vector<Entry> entries) {
    Recovered found;
    found.outcome = Recovered::Outcome::kIntact;
    found.hard_state.term = term;
    found.entries = std::move(entries);
    oracles_.check_crash_copy(actor.host(), found);
  }

  Actor n1_{1};
};

TEST_F(ReplacedEntryTest, ARestartMayKeepOnlyAReplacementThatTheNodeWasWriting) {
  check_start(Actor(1).receive_entries(3, 2, {entry(1, 2)}));
  expect_no_violation();
  check_start(Actor(2).receive_entries(3, 2, {entry(1, 2)}));
  expect_violation("durability", "a restart lost a committed entry");
}

TEST_F(ReplacedEntryTest, ACrashCopyMayKeepOnlyAReplacementThatTheNodeIsWriting) {
  check_crash_copy(n1_, Term(2), {entry(1, 2)});
  expect_no_violation();
  check_crash_copy(Actor(2), Term(2), {entry(1, 2)});
  expect_violation("durability", "a crash after a disk call would do harm");
}

TEST_F(ReplacedEntryTest, TheReplacementMaySurviveWhileTheOldEntryWaitsForItsWrite) {
  check_step(n1_.receive_entries(2, 3, {entry(1, 1)}));
  check_start(Actor(1).receive_entries(3, 2, {entry(1, 2)}));
  expect_no_violation();
}

TEST_F(ReplacedEntryTest, TheOldEntryMustSurviveOnceItIsSyncedAgain) {
  check_step(n1_.receive_entries(2, 3, {entry(1, 1)}));
  mark_durable(1, {Term(3), kNoNode}, {entry(1, 1)});
  check_step(n1_.wait_ms(50).run_idle_step());
  expect_no_violation();
  check_crash_copy(n1_, Term(3), {entry(1, 2)});
  expect_violation("durability", "a crash after a disk call would do harm");
}

TEST_F(ReplacedEntryTest, AReplacementFromAfterTheCommitExcusesNothing) {
  Actor n2(2);
  check_step(n2.receive_entries(3, 1, {entry(1, 1)}));
  check_step(n2.receive_entries(1, 4, {entry(1, 4)}));
  expect_no_violation();
  check_crash_copy(n2, Term(4), {entry(1, 4)});
  expect_violation("durability", "a crash after a disk call would do harm");
}

TEST_F(OraclesTest, ARestartMayLoseWhatWasNotCommitted) {
  mark_durable_on_quorum(0, {entry(1, 1)});
  check_start(Actor(1));
  expect_no_violation();
}

TEST_F(OraclesTest, ANodeThatRefusesToStartIsReported) {
  oracles_.on_start_refused(Actor(1).host());
  expect_violation("durability", "recovery refuses its own directory");
}

TEST_F(OraclesTest, AWipedNodeMayForgetItsVote) {
  mark_durable(1, {Term(5), NodeId(2)});
  check_start(Actor(1).receive_entries(2, 1, {entry(1, 1)}).wipe_and_restart());
  expect_no_violation();
}

TEST_F(OraclesTest, AWipedNodeMayRegainItsVoteFromAnIntactDiskCopy) {
  mark_durable(1, {Term(1), NodeId(2)});
  check_start(Actor(1).receive_vote_request(2, 1).wipe_and_restart());
  mark_durable(1, {Term(1), kForgottenVote});
  check_start(Actor(1).receive_vote_request(2, 1));
  expect_no_violation();
}

// A node may forget its vote when its disk is wiped. The simulator must not report this as a bug,
// even after the node restarts.
TEST_F(OraclesTest, ANodeMayRestartWithAForgottenVoteRightAfterARepair) {
  mark_durable(1, {Term(1), NodeId(2)});
  Actor actor(1);
  // The node loses its disk, and with it the record of its vote.
  check_start(actor.receive_vote_request(2, 1).wipe_and_restart());
  // The node is repaired and restarts at once, before the oracle has seen the end of the repair.
  // The oracle must not report this as a bug.
  check_start(actor.repair_and_restart());
  expect_no_violation();
  // The node may have voted in term 1 before it lost its disk. To be safe, it must refuse to vote
  // in that term.
  EXPECT_EQ(actor.receive_vote_request(3, 1).raft().hard_state().voted_for, kForgottenVote);
}

TEST_F(OraclesTest, ANodeThatWasNeverDamagedMayNotMarkItsVoteAsForgotten) {
  mark_durable(1, {Term(1), NodeId(2)});
  check_start(Actor(1).receive_vote_request(2, 1).wipe_and_restart().repair_and_restart());
  expect_violation("durability", "a restart forgot the term or the vote");
}

TEST_F(OraclesTest, AVoteLostByRestoringAnOldDiskCopyIsReported) {
  mark_durable(1, {Term(1), NodeId(2)});
  check_start(Actor(1).receive_vote_request(2, 1).wipe_and_restart());
  check_start(Actor(1).receive_heartbeat(2, 1, 0, 0, 0));
  expect_violation("durability", "a restart forgot the term or the vote");
}

// ---- repair: a node with a damaged disk must not vote or acknowledge entries until repaired

TEST_F(OraclesTest, ADamagedNodeThatGrantsAPreVoteIsReported) {
  Actor actor(1);
  mark_durable(1, {Term(1), kNoNode});
  check_start(actor.receive_entries(2, 1, {entry(1, 1)}).corrupt_log_and_restart());
  report_sent(actor, 2, VoteReply{.term = Term(1), .pre_vote = true, .granted = false});
  expect_no_violation();
  report_sent(actor, 2, VoteReply{.term = Term(1), .pre_vote = true, .granted = true});
  expect_violation("durability", "a damaged node votes");
}

TEST_F(OraclesTest, ADamagedNodeThatSendsAnOrdinaryAckIsReported) {
  Actor actor(1);
  mark_durable(1, {Term(1), kNoNode});
  check_start(actor.receive_entries(2, 1, {entry(1, 1)}).corrupt_log_and_restart());
  AppendReply reply = acknowledgement(1, 0);
  reply.repair = 7;
  report_sent(actor, 2, reply);
  expect_no_violation();
  report_sent(actor, 2, acknowledgement(1, 0));
  expect_violation("durability", "a damaged node acknowledges");
}

TEST_F(OraclesTest, ARepairMayNotEndWhileACommittedEntryIsMissing) {
  mark_durable_on_quorum(0, {entry(1, 1)});
  check_step(Actor(3).receive_entries(2, 1, {entry(1, 1)}, 1));
  Actor damaged(1);
  check_start(damaged.receive_entries(2, 1, {entry(1, 1)}).corrupt_log_and_restart());
  expect_no_violation();
  check_step(Actor(1).receive_heartbeat(2, 1, 0, 0, 0));
  expect_violation("durability", "a node ends its repair without a committed entry");
}

TEST_F(OraclesTest, ARestartThatEndsARepairTooEarlyIsReported) {
  mark_durable_on_quorum(0, {entry(1, 1)});
  check_step(Actor(3).receive_entries(2, 1, {entry(1, 1)}, 1));
  check_start(Actor(1).receive_entries(2, 1, {entry(1, 1)}).corrupt_log_and_restart());
  expect_no_violation();
  check_start(Actor(1).receive_heartbeat(2, 1, 0, 0, 0));
  expect_violation("durability", "a node ends its repair without a committed entry");
}

TEST_F(OraclesTest, AnUndamagedCopyOfTheDiskEndsARepair) {
  mark_durable(1, {Term(0), kNoNode}, {entry(1, 1)});
  mark_durable(2, {Term(0), kNoNode}, {entry(1, 1), entry(2, 1)});
  mark_durable(3, {Term(0), kNoNode}, {entry(1, 1), entry(2, 1)});
  check_step(Actor(3).receive_entries(2, 1, {entry(1, 1), entry(2, 1)}, 2));
  check_start(Actor(1).receive_entries(2, 1, {entry(1, 1)}).corrupt_log_and_restart());
  check_start(Actor(1).receive_entries(2, 1, {entry(1, 1)}));
  expect_no_violation();
}

TEST_F(OraclesTest, ARepairMayEndOnceAllCommittedEntriesAreRestored) {
  mark_durable_on_quorum(0, {entry(1, 1)});
  check_step(Actor(3).receive_entries(2, 1, {entry(1, 1)}, 1));
  Actor damaged(1);
  check_start(damaged.receive_entries(2, 1, {entry(1, 1)}).corrupt_log_and_restart());
  check_step(Actor(1).receive_entries(2, 1, {entry(1, 1)}));
  expect_no_violation();
}

// ---- leadership: the planted bugs test the other rules

TEST_F(OraclesTest, ATransferToANodeThatLacksEntriesIsReported) {
  Actor leader(1);
  leader.win_election(3);
  mark_durable(1, {Term(1), NodeId(1)}, {entry(1, 1)});
  mark_durable(2, {Term(1), kNoNode}, {entry(1, 1)});
  report_sent(leader, 2, TimeoutNow{Term(1)});
  expect_no_violation();
  report_sent(leader, 3, TimeoutNow{Term(1)});
  expect_violation("leadership", "a leader hands over to a node that lacks entries");
}

// ---- log time: the timestamps in log entries must advance as fast as the leader's clock

TEST_F(OraclesTest, LogTimeThatRunsAheadOfTheClocksIsReported) {
  check_step(Actor(1).receive_entries(2, 1, {entry(1, 1, 0)}));
  oracles_.begin_event(2, VirtualTime(ms(1000)));
  check_step(Actor(2).receive_entries(3, 1, {entry(1, 1, 0), entry(2, 1, 1'000'000'000)}));
  expect_no_violation();
  check_step(Actor(3).receive_entries(2, 2, {entry(1, 1, 0), entry(2, 2, 1'010'000'000)}));
  expect_violation("log time", "log time runs ahead of the clocks");
}

TEST_F(OraclesTest, LogTimeThatFallsBehindTheClocksIsReported) {
  Actor leader(1);
  check_step(leader.win_election(3));
  oracles_.begin_event(2, VirtualTime(ms(1000)));
  check_step(leader.receive_write_request());
  expect_violation("log time", "log time falls behind the clocks");
}

// ---- how violations are reported

TEST_F(OraclesTest, TheFirstViolationIsKeptWithItsEvent) {
  oracles_.begin_event(41, VirtualTime());
  oracles_.violate(Oracle::kHang, "first", "a");
  oracles_.begin_event(42, VirtualTime());
  oracles_.violate(Oracle::kCodec, "second", "b");
  EXPECT_EQ(oracles_.violation()->clause, "first");
  EXPECT_EQ(oracles_.violation()->event, 41u);
}

}  // namespace
}  // namespace tally::sim
