// Tests what needs three real nodes and a clock: feature levels, ticks, the log that a leader keeps
// for a follower with a snapshot, the limit on stored replies, and the comparison of states. Time
// moves in steps of 1 ms. Each message and each write takes one step.
#include <gtest/gtest.h>

#include <array>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/counter/marks.h"
#include "core/node/node.h"
#include "tests/core/counter_state.h"

namespace tally {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

// A storage that never fails, and that forgets its log.
class QuickStorage final : public Storage {
 public:
  Recovered recover(const Identity& /*expected*/, StorageClient* client) override {
    client_ = client;
    return {};
  }
  void write(const StorageWrite& /*write*/) override {
    due_.emplace_back([this] { client_->on_storage_done(true, {}); });
  }
  void begin_snapshot(const EntryMark& last) override {
    next_ = {last, 0, 0};
    next_pieces_.clear();
  }
  void write_piece(std::string_view piece) override {
    ++next_.piece_count;
    next_.hash = snapshot_hash(next_.hash, piece);
    next_pieces_.emplace_back(piece);
    due_.emplace_back([this] { client_->on_snapshot_written(true, {}); });
  }
  void finish_snapshot() override {
    due_.emplace_back([this] {
      snapshot_ = next_;
      pieces = next_pieces_;
      client_->on_snapshot_written(true, {});
    });
  }
  const std::optional<SnapshotId>& snapshot() const override { return snapshot_; }
  void read_piece(const SnapshotId& id, uint64_t piece) override {
    due_.emplace_back([this, id, piece] {
      client_->on_snapshot_read(id, piece, snapshot_ == id ? pieces[piece] : "");
    });
  }
  void compact(LogIndex /*base*/) override {}
  bool is_full() const override { return false; }
  void retry_if_room() override {}

  void complete() {
    for (const auto& each : std::exchange(due_, {})) each();
  }

  std::vector<std::string> pieces;

 private:
  StorageClient* client_ = nullptr;
  std::vector<std::function<void()>> due_;
  std::optional<SnapshotId> snapshot_;
  SnapshotId next_;
  std::vector<std::string> next_pieces_;
};

class GroupTest : public ::testing::Test, public Clock, public Network {
 protected:
  Time now() override { return now_; }
  void set_deadline(Time /*deadline*/) override {}
  void send(Envelope&& envelope) override {
    if (is_client(envelope.to)) {
      const auto& response = std::get<ClientResponse>(envelope.message);
      answers_[response.request_id] = response;
      return;
    }
    const Duration delay = envelope.to == Endpoint(3) ? delay_to_third_ : Duration(0);
    in_flight_.emplace(now_ + delay, std::move(envelope));
  }

  // Starts the node `id` with an empty disk.
  void start(uint64_t id, FeatureLevel level = kNewestFeatureLevel) {
    NodeConfig config = config_;
    config.identity.node_id = config.raft.id = NodeId(id);
    config.raft.voters = {NodeId(1), NodeId(2), NodeId(3)};
    config.raft.feature_level = level;
    config.raft.priority = 4 - id;
    config.incarnation = ++last_id_;
    nodes_[id].reset();
    storages_[id] = {};
    nodes_[id].emplace(config, *this, *this, storages_[id], std::make_unique<Counters>());
    nodes_[id]->start();
  }
  void start_all() {
    for (uint64_t id = 1; id <= 3; ++id) start(id);
    settle();
  }
  // Waits until node 1 leads, and opens a session.
  void settle() {
    run(seconds(5));
    ASSERT_TRUE(nodes_[1]->raft().is_leader());
    session_ = open_session();
  }
  void run(Duration time) {
    for (const Time end = now_ + time; now_ < end;) {
      now_ += milliseconds(1);
      while (!in_flight_.empty() && in_flight_.begin()->first < now_) {
        Envelope envelope = std::move(in_flight_.extract(in_flight_.begin()).mapped());
        if (auto& node = nodes_[envelope.to.value()]) node->receive(std::move(envelope));
      }
      for (uint64_t id = 1; id <= 3; ++id) {
        if (!nodes_[id]) continue;
        storages_[id].complete();
        nodes_[id]->wake();
        for (const Note& note : nodes_[id]->last_notes()) ++note_counts_[note.kind];
      }
    }
  }
  Node& leader() {
    for (auto& node : nodes_) {
      if (node && node->raft().is_leader()) return *node;
    }
    throw std::runtime_error("no leader");
  }
  const Counters& counters(uint64_t id) const { return counters_in(nodes_[id]->state()); }

  ClientResponse ask(decltype(ClientRequest::operation) operation) {
    const uint64_t id = ++last_id_;
    leader().receive({kFirstClient, endpoint_of(leader().raft().id()),
                      ClientRequest{.request_id = id, .operation = std::move(operation)}});
    while (!answers_.contains(id)) run(milliseconds(1));
    return answers_[id];
  }
  SessionId open_session() { return SessionId(ask(OpenSessionRequest{}).index.value()); }
  template <class Operation>
  ClientResponse execute(const Operation& operation) {
    std::string command;
    if constexpr (std::is_same_v<Operation, Change>) {
      append_change(operation, command);
    } else {
      append_operation(operation, command);
    }
    ++sequence_;
    return ask(ExecuteRequest{session_, sequence_, sequence_, Bytes(command)});
  }
  ClientResponse begin_window(uint64_t lifetime_ms) {
    return execute(Change{.kind = Change::Kind::kSet,
                          .name = "window",
                          .amount = 7,
                          .lifetime = Change::Lifetime::kSet,
                          .lifetime_ms = lifetime_ms});
  }
  // Lets node 3 join late, through a slow link and under steady writes. Returns how many snapshots
  // it has installed.
  int snapshots_to_catch_up() {
    config_.snapshot_log_bytes = 2000;
    config_.kept_log_bytes = 100;
    config_.snapshot_piece_bytes = 1;
    start(1);
    start(2);
    settle();
    const auto write = [&](int count) {
      for (int i = 0; i < count; ++i) {
        execute(Increment{.name = "c" + std::to_string(i % 10), .delta = 1});
      }
    };
    write(200);
    delay_to_third_ = milliseconds(100);
    start(3);
    write(2000);
    return note_counts_[NoteKind::snapshot_installed];
  }

  NodeConfig config_;
  Time now_{seconds(100)};
  Duration delay_to_third_{};
  std::multimap<Time, Envelope> in_flight_;
  std::array<QuickStorage, 4> storages_;
  std::array<std::optional<Node>, 4> nodes_;
  std::map<uint64_t, ClientResponse> answers_;
  std::map<NoteKind, int> note_counts_;
  SessionId session_;
  uint64_t sequence_ = 0;
  uint64_t last_id_ = 0;
};

TEST_F(GroupTest, NewCommandsAndSnapshotsWaitForTheLastOldMember) {
  start(1);
  start(2);
  start(3, FeatureLevel::k1);
  settle();
  const auto snapshot_format = [&] {
    leader().request_snapshot();
    run(seconds(1));
    return int{storages_[1].pieces.front()[2]};
  };
  const ClientResponse refused = begin_window(1000);
  EXPECT_EQ(refused.outcome, Outcome::kRejected);
  EXPECT_EQ(refused.reason, Reason::kNotUpdated);
  EXPECT_EQ(execute(Increment{.name = "hits", .delta = 1}).outcome, Outcome::kOk);
  EXPECT_EQ(snapshot_format(), 4);

  start(3);
  run(seconds(1));
  EXPECT_EQ(nodes_[3]->feature_level(), FeatureLevel::k4);
  EXPECT_EQ(begin_window(1000).outcome, Outcome::kOk);
  EXPECT_EQ(snapshot_format(), 7);
  EXPECT_EQ(note_counts_[NoteKind::feature_level_raised], 1);
}

TEST_F(GroupTest, MarksOfTransactionsAreRefusedAtOnceUntilAllKnowThem) {
  start(1);
  start(2, FeatureLevel::k2);
  start(3);
  settle();
  std::string command;
  append_mark(CounterMark::kHold, command);
  append_operation(Increment{.name = "a"}, command);
  const auto reason = [&] { return ask(ExecuteRequest{session_, 1, 1, Bytes(command)}).reason; };
  EXPECT_EQ(reason(), Reason::kNotUpdated);
  nodes_[3].reset();
  run(seconds(2));
  start(2);
  run(seconds(2));
  EXPECT_EQ(reason(), Reason::kNotUpdated);
  start(3);
  run(seconds(2));
  EXPECT_EQ(reason(), Reason::kNone);
}

TEST_F(GroupTest, ZerosAreKeptOnlyAfterTheLastUpdateAndARetryCountsOnce) {
  start(1);
  start(2);
  start(3, FeatureLevel::k3);
  settle();
  const auto add_zero = [&](uint64_t sequence, const char* name, std::optional<CounterMark> mark) {
    std::string command;
    if (mark) append_mark(*mark, command);
    append_operation(Increment{.name = name}, command);
    return ask(ExecuteRequest{session_, sequence, 1, Bytes(command)});
  };
  EXPECT_EQ(add_zero(1, "held", CounterMark::kHold).outcome, Outcome::kOk);
  EXPECT_EQ(add_zero(2, "early", CounterMark::kKeep).reason, Reason::kNotUpdated);
  const LogIndex index = add_zero(2, "early", std::nullopt).index;
  EXPECT_EQ(counters(1).counter_count(), 0u);

  start(3);
  run(seconds(1));
  EXPECT_EQ(add_zero(2, "early", CounterMark::kKeep).index, index);
  add_zero(3, "held", CounterMark::kHold);
  add_zero(4, "kept", CounterMark::kKeep);
  add_zero(5, "native", std::nullopt);
  leader().request_snapshot();
  run(seconds(1));
  for (uint64_t id = 1; id <= 3; ++id) {
    EXPECT_TRUE(counters(id).look_up("held") && counters(id).look_up("kept"));
    EXPECT_EQ(counters(id).counter_count(), 2u);
  }
}

TEST_F(GroupTest, ANewGroupDoesNotFallBackWhileAMemberHasYetToAnswer) {
  delay_to_third_ = milliseconds(200);
  for (uint64_t id = 1; id <= 3; ++id) start(id);
  while (!nodes_[1]->raft().is_leader() && !nodes_[2]->raft().is_leader()) run(milliseconds(1));
  session_ = open_session();
  std::string command;
  append_mark(CounterMark::kHold, command);
  append_operation(Increment{.name = "a"}, command);
  ASSERT_EQ(leader().feature_level(), FeatureLevel::k1);
  EXPECT_NE(ask(ExecuteRequest{session_, 1, 1, Bytes(command)}).reason, Reason::kNotUpdated);
}

TEST_F(GroupTest, AFollowerThatIsBehindLeavesTheLimitOnCountersToTheLeader) {
  config_.record_count_max = 1;
  start_all();
  execute(Increment{.name = "old", .delta = 1});
  run(seconds(1));
  delay_to_third_ = milliseconds(100);
  execute(Increment{.name = "old", .delta = -1});
  ASSERT_EQ(counters(3).value("old"), 1);
  const ExecuteRequest request{session_, 3, 3, increment_command({.name = "new", .delta = 1})};
  nodes_[3]->receive(
      {kFirstClient, Endpoint(3), ClientRequest{.request_id = 99, .operation = request}});
  run(seconds(1));
  EXPECT_EQ(counters(1).value("new"), 1);
}

TEST_F(GroupTest, AMemberThatIsDownMayHaveGoneBackAndHoldsTheLevel) {
  start(1);
  start(2, FeatureLevel::k1);
  start(3);
  settle();
  nodes_[3].reset();
  run(seconds(2));
  start(2);
  run(seconds(2));
  EXPECT_EQ(begin_window(1000).reason, Reason::kBusy);
  run(seconds(4));
  EXPECT_EQ(leader().feature_level(), FeatureLevel::k1);
  EXPECT_EQ(begin_window(1000).reason, Reason::kNotUpdated);
}

TEST_F(GroupTest, TheLevelOutlastsTheLeader) {
  start_all();
  nodes_[1].reset();
  run(seconds(5));
  EXPECT_EQ(begin_window(1000).outcome, Outcome::kOk);
}

TEST_F(GroupTest, AnIdleGroupEndsALifetimeOnTimeAndThenWritesNothing) {
  start_all();
  begin_window(3000);
  run(milliseconds(2990));
  EXPECT_EQ(counters(1).value("window"), 7);
  run(milliseconds(20));
  EXPECT_EQ(counters(1).counter_count(), 0u);
  const LogIndex last = leader().raft().log().last_index();
  run(seconds(10));
  EXPECT_EQ(leader().raft().log().last_index(), last);
  EXPECT_EQ(counters(3).counter_count(), 0u);
}

TEST_F(GroupTest, AChangeOfLeaderLengthensALifetimeOnlyByAboutTheOutage) {
  start_all();
  begin_window(10'000);
  const Time end = now_ + seconds(10);
  run(seconds(6));
  nodes_[1].reset();
  const Time lost_at = now_;
  while (!nodes_[2]->raft().is_leader() && !nodes_[3]->raft().is_leader()) run(milliseconds(1));
  const Duration outage = now_ - lost_at;
  while (counters(2).value("window") != 0 && counters(3).value("window") != 0) run(milliseconds(1));
  EXPECT_GE(now_, end);
  EXPECT_LE(now_, end + outage + milliseconds(400));
}

TEST_F(GroupTest, AKeyExpiresInTheQuietTimeBeforeAChangeOfLeader) {
  start_all();
  const ExecuteOnceRequest once{.key = {1, 2},
                                .lifetime = seconds(2),
                                .command = increment_command({.name = "n", .delta = 1})};
  ask(once);
  run(seconds(5));
  leader().request_transfer(NodeId(2));
  run(milliseconds(100));
  EXPECT_EQ(first_answer(ask(once).reply).value, 2);
}

TEST_F(GroupTest, OneSnapshotIsEnoughUnderSteadyWrites) {
  EXPECT_EQ(snapshots_to_catch_up(), 1);
  EXPECT_LT(leader().state().applied_index() - nodes_[3]->state().applied_index(), 200u);
}

TEST_F(GroupTest, TheLogThatALeaderKeepsForAFollowerIsBounded) {
  config_.catch_up_log_bytes = 3000;
  snapshots_to_catch_up();
  EXPECT_LT(leader().raft().log().data_bytes(), 3 * config_.catch_up_log_bytes);
}

TEST_F(GroupTest, StoredRepliesHaveALimitThatSparesShortCommands) {
  config_.stored_reply_bytes_max = 20'000;
  config_.session_timeout = seconds(3);
  start_all();
  std::string long_command;
  for (int i = 0; i < 500; ++i) append_operation(Increment{.name = "a"}, long_command);
  const SessionId hoarder = open_session();
  uint64_t sequence = 0;
  const auto hoard = [&](uint64_t number, uint64_t first_outstanding) {
    return ask(ExecuteRequest{hoarder, number, first_outstanding, Bytes(long_command)});
  };
  while (sequence < kSessionWindow && hoard(++sequence, 1).outcome == Outcome::kOk) {
  }
  EXPECT_EQ(sequence, 19u) << "each reply has 1,000 bytes";
  EXPECT_EQ(hoard(sequence, 1).reason, Reason::kBusy);
  EXPECT_EQ(hoard(1, 1).outcome, Outcome::kOk) << "a repetition stores nothing";
  EXPECT_EQ(execute(Increment{.name = "b", .delta = 1}).outcome, Outcome::kOk);
  EXPECT_EQ(hoard(sequence, 2).outcome, Outcome::kOk) << "it confirms a reply";
  EXPECT_EQ(leader().state().stored_reply_bytes(), 18'002u);

  // The hoarder's session expires, although the leader refuses the only client that writes.
  run(seconds(4));
  EXPECT_EQ(hoard(sequence + 1, 2).reason, Reason::kBusy);
  run(milliseconds(20));
  EXPECT_EQ(leader().state().stored_reply_bytes(), 0u);
}

// ---- The comparison of states

class ComparisonTest : public GroupTest {
 protected:
  // Like run(), but the nodes exchange their hashes once a second.
  void run_seconds(int count, bool writes = false) {
    for (int second = 0; second < count; ++second) {
      for (const Time end = now_ + seconds(1); now_ < end; run(milliseconds(100))) {
        if (writes) execute(Increment{.name = "load", .delta = 1});
      }
      exchange_hashes();
    }
  }
  void exchange_hashes() {
    for (uint64_t from = 1; from <= 3; ++from) {
      for (uint64_t to = 1; to <= 3; ++to) {
        if (from != to && nodes_[from] && nodes_[to])
          nodes_[to]->report_hashes(NodeId(from), nodes_[from]->comparison().report());
      }
    }
  }
  // Changes the state of one node behind the back of the log.
  void spoil(uint64_t id, int64_t delta) {
    std::string reply;
    const_cast<ReplicatedState&>(nodes_[id]->state())
        .machine()
        .apply(LogTime(0), increment_command({.name = "hits", .delta = delta}).view(), reply);
  }
  void write() { ASSERT_EQ(execute(Increment{.name = "hits", .delta = 1}).outcome, Outcome::kOk); }
  ClientResponse ask_node(uint64_t node, decltype(ClientRequest::operation) operation) {
    const uint64_t id = ++last_id_;
    nodes_[node]->receive(
        {kFirstClient, Endpoint(node), ClientRequest{.request_id = id, .operation = operation}});
    while (!answers_.contains(id)) run(milliseconds(1));
    return answers_[id];
  }
  std::string outvoted() const {
    std::string ids;
    for (uint64_t id = 1; id <= 3; ++id) {
      if (nodes_[id] && nodes_[id]->raft().is_outvoted()) ids += std::to_string(id);
    }
    return ids;
  }
  using Differences = std::map<NodeId, LogIndex>;
  const Differences& differences(uint64_t id) { return nodes_[id]->comparison().differences(); }
  LogIndex last() { return leader().raft().log().last_index(); }
};

TEST_F(ComparisonTest, EqualStatesAreComparedUnderLoadAndAtRest) {
  start_all();
  run_seconds(12, /*writes=*/true);
  const LogIndex under_load = nodes_[3]->comparison().judged_index();
  EXPECT_GT(under_load, LogIndex(10));
  EXPECT_LT(under_load, last());
  run_seconds(2);
  for (uint64_t id = 1; id <= 3; ++id) {
    EXPECT_EQ(nodes_[id]->comparison().judged_index(), last());
    EXPECT_TRUE(differences(id).empty());
  }
  EXPECT_EQ(outvoted(), "");
}

TEST_F(ComparisonTest, AnOutvotedFollowerPassesEveryRequestOn) {
  start_all();
  spoil(3, 100);
  write();
  run_seconds(2);
  EXPECT_EQ(outvoted(), "3");
  EXPECT_EQ(differences(1), (Differences{{NodeId(3), last()}}));
  EXPECT_EQ(differences(3), (Differences{{NodeId(1), last()}, {NodeId(2), last()}}));
  const std::string query = value_query("hits");
  for (const QueryRequest& read :
       {QueryRequest{query}, {query, {Term(0), LogIndex(1)}}, {query, {}, /*stale=*/true}}) {
    EXPECT_EQ(first_answer(ask_node(3, read).reply).value, 1);
  }
  const Bytes increment = increment_command({.name = "hits", .delta = 1});
  EXPECT_EQ(first_answer(ask_node(3, ExecuteRequest{session_, 2, 2, increment}).reply).value, 2);
  EXPECT_TRUE(nodes_[3]->is_out_of_reach(LogIndex(1))) << "so the Redis port asks the leader";
  run(seconds(1));
  EXPECT_EQ(counters(3).value("hits"), 102) << "nothing is deleted";

  nodes_[1].reset();
  nodes_[2].reset();
  run(seconds(5));
  EXPECT_EQ(ask_node(3, QueryRequest{query, {}, /*stale=*/true}).outcome, Outcome::kNotApplied);
  EXPECT_EQ(nodes_[3]->raft().role(), Raft::Role::kFollower) << "it does not campaign";
}

TEST_F(ComparisonTest, AnOutvotedLeaderHandsOverDespiteItsPriority) {
  start_all();
  spoil(1, 100);
  run_seconds(12, /*writes=*/true);
  EXPECT_EQ(outvoted(), "1");
  EXPECT_EQ(leader().raft().id(), NodeId(2));
  leader().request_transfer(NodeId(1));
  run_seconds(20);
  EXPECT_EQ(leader().raft().id(), NodeId(2));
}

TEST_F(ComparisonTest, AnOutvotedLeaderAnswersNothingFromItsState) {
  start_all();
  spoil(1, 100);
  write();
  run(seconds(2));
  const uint64_t id = ++last_id_;
  nodes_[1]->receive({kFirstClient, Endpoint(1),
                      ClientRequest{.request_id = id,
                                    .operation = ExecuteRequest{
                                        session_, 2, 2, increment_command({.name = "hits"})}}});
  nodes_[1]->receive(
      {kFirstClient, Endpoint(1),
       ClientRequest{.request_id = ++last_id_, .operation = QueryRequest{value_query("hits")}}});
  nodes_[1]->wake();
  exchange_hashes();
  EXPECT_EQ(ask_node(1, QueryRequest{value_query("hits")}).outcome, Outcome::kNotApplied);
  run(seconds(1));
  EXPECT_EQ(answers_.at(id).outcome, Outcome::kUnknown);
  EXPECT_EQ(answers_.at(id + 1).outcome, Outcome::kNotApplied);
}

TEST_F(ComparisonTest, AnOutvotedNodeWithTheNewestEntriesLeadsOnlyToPassThemOn) {
  start_all();
  spoil(2, 100);
  write();
  run_seconds(2);
  ASSERT_EQ(outvoted(), "2");
  delay_to_third_ = seconds(1000);
  write();
  nodes_[1].reset();
  delay_to_third_ = {};
  run_seconds(10);
  EXPECT_EQ(leader().raft().id(), NodeId(3));
  EXPECT_EQ(outvoted(), "2");
  EXPECT_EQ(counters(3).value("hits"), 2);
}

TEST_F(ComparisonTest, AnOutvotedLeaderSendsNoSnapshot) {
  config_.kept_log_bytes = 0;
  start_all();
  spoil(2, 100);
  write();
  run_seconds(2);
  delay_to_third_ = seconds(1000);
  write();
  write();
  run(seconds(1));
  nodes_[2]->request_snapshot();
  run(seconds(1));
  nodes_[1].reset();
  delay_to_third_ = {};
  run_seconds(10);
  EXPECT_GT(note_counts_[NoteKind::snapshot_needed], 0);
  EXPECT_EQ(counters(3).value("hits"), 1);
}

TEST_F(ComparisonTest, WithoutAMajorityAllNodesGoOn) {
  start_all();
  spoil(2, 100);
  spoil(3, 200);
  write();
  run_seconds(2);
  EXPECT_EQ(outvoted(), "");
  for (uint64_t id = 1; id <= 3; ++id) EXPECT_EQ(differences(id).size(), 2u);
}

TEST_F(ComparisonTest, ANodeServesAgainOnceItAgrees) {
  start_all();
  spoil(3, 100);
  write();
  run_seconds(2);
  ASSERT_EQ(outvoted(), "3");
  spoil(3, -100);
  write();
  run_seconds(2);
  EXPECT_EQ(outvoted(), "");
  for (uint64_t id = 1; id <= 3; ++id) EXPECT_TRUE(differences(id).empty());
}

TEST_F(ComparisonTest, ARestartedNodeStaysOutvotedUntilItAgrees) {
  config_.kept_log_bytes = 0;
  start_all();
  spoil(3, 100);
  write();
  run_seconds(2);
  leader().request_snapshot();
  run(seconds(1));
  start(3);
  nodes_[3]->resume_outvoted();
  run(seconds(1));
  EXPECT_EQ(outvoted(), "3");
  ASSERT_EQ(nodes_[3]->state().loaded_index(), last());
  run_seconds(2);
  EXPECT_EQ(outvoted(), "");
  EXPECT_TRUE(differences(1).empty());
}

}  // namespace
}  // namespace tally
