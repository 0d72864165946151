// Tests Node, which connects the Raft algorithm with a clock, a network, storage and clients. The
// tests check when it writes to storage, when it sends messages, and what it answers.
//
// Only node 1 is real. Its clock, network and storage are simulated in memory. The test plays the
// other two nodes and the clients.
#include "core/node/node.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "tests/core/counter_state.h"

namespace tally {
namespace {

using std::chrono::milliseconds;

class MemoryClock final : public Clock {
 public:
  Time now() override { return now_ += tick_; }
  void set_deadline(Time deadline) override { deadline_ = deadline; }

  Time now_{std::chrono::hours(5)};
  Time deadline_ = kNever;
  Duration tick_{};  // so long takes each call of the state machine
};

class MemoryNetwork final : public Network {
 public:
  void send(Envelope&& envelope) override { sent_.push_back(std::move(envelope)); }
  std::vector<Envelope> sent_;
};

class MemoryStorage final : public Storage {
 public:
  Recovered recover(const Identity&, StorageClient* client) override {
    client_ = client;
    return recovered_;
  }
  void write(const StorageWrite& write) override {
    ASSERT_FALSE(in_flight_) << "two writes in flight";
    in_flight_ = true;
    writes_.push_back(write);
  }
  void complete(bool durable, const std::string& error = {}) {
    ASSERT_TRUE(in_flight_);
    in_flight_ = false;
    client_->on_storage_done(durable, error);
  }

  void begin_snapshot(const EntryMark& last) override {
    writing_ = SnapshotId{last, 0, 0};
    writing_pieces_.clear();
    snapshot_call_pending_ = false;
  }
  void write_piece(std::string_view piece) override {
    ASSERT_FALSE(snapshot_call_pending_) << "two calls on a snapshot";
    snapshot_call_pending_ = true;
    ++writing_.piece_count;
    writing_.hash = snapshot_hash(writing_.hash, piece);
    writing_pieces_.emplace_back(piece);
  }
  void finish_snapshot() override {
    ASSERT_FALSE(snapshot_call_pending_) << "two calls on a snapshot";
    snapshot_call_pending_ = true;
    finishing_ = true;
  }
  void complete_snapshot(bool ok = true) {
    ASSERT_TRUE(snapshot_call_pending_);
    snapshot_call_pending_ = false;
    if (finishing_ && ok) {
      snapshot_ = writing_;
      pieces_ = writing_pieces_;
    }
    finishing_ = false;
    client_->on_snapshot_written(ok, ok ? "" : "disk full");
  }
  const std::optional<SnapshotId>& snapshot() const override { return snapshot_; }
  void read_piece(const SnapshotId& id, uint64_t piece) override { reads_.emplace_back(id, piece); }
  void complete_reads() {
    for (const auto& [id, piece] : std::exchange(reads_, {})) {
      client_->on_snapshot_read(id, piece, snapshot_ == id ? pieces_[piece] : "");
    }
  }
  void compact(LogIndex base) override { compacted_ = base; }
  bool is_full() const override { return full_; }
  void retry_if_room() override { ++retry_count_; }
  // On a disk that is full or nearly so, each file holds one entry.
  size_t scarce_files_between(LogIndex from, LogIndex to) const override {
    return (full_ || short_of_room_) && from < to ? to.value() - from.value() : 0;
  }

  bool full_ = false;
  bool short_of_room_ = false;
  int retry_count_ = 0;

  SnapshotId writing_;
  std::vector<std::string> writing_pieces_;
  bool snapshot_call_pending_ = false;
  bool finishing_ = false;
  std::optional<SnapshotId> snapshot_;
  std::vector<std::string> pieces_;
  std::vector<std::pair<SnapshotId, uint64_t>> reads_;
  LogIndex compacted_;

  Recovered recovered_;
  StorageClient* client_ = nullptr;
  bool in_flight_ = false;
  std::vector<StorageWrite> writes_;
};

constexpr Endpoint kClient = kFirstClient;

class NodeTest : public ::testing::Test {
 protected:
  NodeTest() {
    config_.identity.node_id = NodeId(1);
    config_.raft.id = NodeId(1);
    config_.raft.voters = {NodeId(1), NodeId(2), NodeId(3)};
    config_.request_timeout = milliseconds(300);
    config_.incarnation = 1;
  }

  void start() {
    node_.emplace(config_, clock_, network_, storage_, std::make_unique<Counters>());
    node_->start();
  }
  void restart() {
    ++config_.incarnation;
    storage_.in_flight_ = false;
    network_.sent_.clear();
    start();
  }

  // ---- Messages and requests that the node receives

  void receive(Endpoint from, Message message) {
    node_->receive({from, endpoint_of(NodeId(1)), std::move(message)});
    node_->wake();
  }
  void receive(uint64_t from, Message message) {
    receive(endpoint_of(NodeId(from)), std::move(message));
  }
  void request(uint64_t id, decltype(ClientRequest::operation) operation, bool forward = true) {
    receive(kClient, ClientRequest{id, forward, false, std::move(operation)});
  }
  static ExecuteRequest increment_request(int64_t delta, uint64_t sequence,
                                          const std::string& name = "hits") {
    return {.session = SessionId(2),
            .sequence = sequence,
            .first_outstanding = 1,
            .command = increment_command({.name = name, .delta = delta})};
  }
  void increment(uint64_t id, int64_t delta = 1, uint64_t sequence = 1, bool forward = true) {
    request(id, increment_request(delta, sequence), forward);
  }
  // Queues a request at the node. The node does not process it until the test next calls wake().
  void queue_request(uint64_t id, decltype(ClientRequest::operation) operation) {
    node_->receive(
        {kClient, endpoint_of(NodeId(1)), ClientRequest{id, true, false, std::move(operation)}});
  }
  // Queues an increment, which the node does not process until the test next calls wake(). `id` is
  // used as the request's id, and also as its sequence number in the client's session.
  void queue_increment(uint64_t id, int64_t delta) {
    queue_request(id, increment_request(delta, id));
  }
  void get(uint64_t id, bool forward = true) {
    request(id, QueryRequest{value_query("hits")}, forward);
  }

  void sync() {
    storage_.complete(true);
    node_->wake();
  }
  void sync_all() {
    while (storage_.in_flight_) sync();
  }
  // Completes all writes and lets the node apply the committed entries.
  void apply_all() {
    sync_all();
    // A follower acknowledges entries in one call of wake(), and applies them only in the next.
    node_->wake();
  }
  void advance_time(Duration time) {
    clock_.now_ += time;
    node_->wake();
  }

  // ---- Roles

  void follow(uint64_t leader, uint64_t term = 1) {
    AppendRequest heartbeat;
    heartbeat.term = Term(term);
    receive(leader, heartbeat);
    sync_all();
    node_->wake();
    // The follower may now send a ReadIndexRequest, to make sure that it is up to date. Play the
    // leader and refuse this request, so that it is not still pending when the test begins.
    const auto* question = last_sent_to<ClientRequest>(leader);
    if (question != nullptr && std::holds_alternative<ReadIndexRequest>(question->operation)) {
      receive(leader, ClientResponse{.request_id = question->request_id,
                                     .outcome = Outcome::kNotApplied,
                                     .reason = Reason::kBusy});
    }
    network_.sent_.clear();
  }
  // Makes the node the leader of term 1, with the vote of n2. The first log entry is the new
  // leader's no-op. It is not committed yet.
  void become_leader() {
    sync_all();
    while (node_->raft().role() == Raft::Role::kFollower) {
      clock_.now_ = clock_.deadline_;
      node_->wake();
      sync_all();
    }
    receive(2, VoteReply{.term = Term(1), .pre_vote = true, .granted = true});
    sync_all();
    receive(2, VoteReply{.term = Term(1), .pre_vote = false, .granted = true});
    ASSERT_TRUE(node_->raft().is_leader());
  }
  // Options for acknowledge(). Set `full` to make the follower report a full disk.
  struct AckOptions {
    bool full = false;
  };
  // Sends the leader an acknowledgement from n2 for all log entries up to index `match`.
  void acknowledge(uint64_t match, AckOptions options = {.full = false}) {
    const auto* append = last_sent_to<AppendRequest>(2);
    ASSERT_NE(append, nullptr);
    AppendReply reply;
    reply.term = append->term;
    reply.success = true;
    reply.match_index = LogIndex(match);
    reply.round = append->round;
    reply.sent_at = append->sent_at;
    reply.full = options.full;
    receive(2, reply);
  }
  // Makes the node the leader and opens a session with the id 2.
  void lead_with_session() {
    start();
    become_leader();
    request(100, OpenSessionRequest{});
    sync_all();
    acknowledge(2);
    // The new session has id 2, because the entry that opened it is at log index 2, after the
    // leader's no-op.
    ASSERT_EQ(answer(100)->index, LogIndex(2));
    network_.sent_.clear();
    storage_.writes_.clear();
  }

  void increment_until(uint64_t last);
  void finish_snapshot();
  void append_and_commit(uint64_t index, uint64_t commit);
  // Answers the leader's newest heartbeat on behalf of node 2. Without such answers, the leader
  // would step down.
  void keep_leading() { acknowledge(node_->raft().log().last_index().value()); }

  // Returns the answer that a leader sends to a follower for a forwarded request.
  static ClientResponse ok_response(uint64_t id, int64_t value) {
    ClientResponse response;
    response.request_id = id;
    append_answer({.value = value}, response.reply);
    return response;
  }

  // Builds the leader's reply to a ReadIndexRequest: "You may serve the read once you have applied
  // the log up to `index`."
  static ClientResponse read_index_response(uint64_t id, uint64_t index) {
    return {.request_id = id, .index = LogIndex(index), .term = Term(1)};
  }

  // ---- Messages that the node has sent

  template <class Kind>
  const Kind* last_sent_to(uint64_t node) const {
    for (auto it = network_.sent_.rbegin(); it != network_.sent_.rend(); ++it) {
      if (it->to != endpoint_of(NodeId(node))) continue;
      if (const auto* message = std::get_if<Kind>(&it->message)) return message;
    }
    return nullptr;
  }
  const ClientResponse* answer(uint64_t id) const {
    const ClientResponse* found = nullptr;
    for (const Envelope& envelope : network_.sent_) {
      const auto* response = std::get_if<ClientResponse>(&envelope.message);
      if (response == nullptr || envelope.to != kClient || response->request_id != id) continue;
      EXPECT_EQ(found, nullptr) << "request " << id << " has two answers";
      found = response;
    }
    return found;
  }
  // Returns the counter value in the node's answer to request `id`.
  int64_t value(uint64_t id) const {
    const ClientResponse* response = answer(id);
    EXPECT_NE(response, nullptr) << "request " << id << " has no answer";
    return response == nullptr ? 0 : first_answer(response->reply).value;
  }
  void expect_answer(uint64_t id, Outcome outcome, Reason reason) {
    const ClientResponse* response = answer(id);
    ASSERT_NE(response, nullptr) << "request " << id << " has no answer";
    EXPECT_EQ(to_string(response->outcome), to_string(outcome));
    EXPECT_EQ(to_string(response->reason), to_string(reason));
  }
  bool has_note(NoteKind kind) const {
    for (const Note& note : node_->last_notes()) {
      if (note.kind == kind) return true;
    }
    return false;
  }

  NodeConfig config_;
  MemoryClock clock_;
  MemoryNetwork network_;
  MemoryStorage storage_;
  std::optional<Node> node_;
};

// ---- Durability

TEST_F(NodeTest, AVoteIsSentOnlyAfterItIsDurable) {
  start();
  sync_all();
  receive(2, VoteRequest{.term = Term(1),
                         .pre_vote = false,
                         .last_log_index = LogIndex(0),
                         .last_log_term = Term(0)});
  EXPECT_EQ(last_sent_to<VoteReply>(2), nullptr);
  ASSERT_EQ(storage_.writes_.back().hard_state, (HardState{Term(1), NodeId(2)}));
  sync();
  ASSERT_NE(last_sent_to<VoteReply>(2), nullptr);
  EXPECT_TRUE(last_sent_to<VoteReply>(2)->granted);
}

TEST_F(NodeTest, AFollowerAcknowledgesOnlyWhatIsDurable) {
  start();
  follow(2);
  AppendRequest append;
  append.term = Term(1);
  append.entries = {Entry{LogIndex(1), Term(1), LogTime(1), EntryType::kNoop, Bytes()}};
  receive(2, append);
  EXPECT_EQ(last_sent_to<AppendReply>(2), nullptr);
  sync();
  ASSERT_NE(last_sent_to<AppendReply>(2), nullptr);
  EXPECT_EQ(last_sent_to<AppendReply>(2)->match_index, LogIndex(1));
}

TEST_F(NodeTest, ALogOfANewerReleaseIsRefusedWithAReason) {
  storage_.recovered_.outcome = Recovered::Outcome::kIntact;
  storage_.recovered_.entries = {
      {LogIndex(1), Term(1), LogTime(1), EntryType::kNoop, Bytes()},
      {LogIndex(2), Term(1), LogTime(1), static_cast<EntryType>(9), Bytes("new")}};
  start();
  EXPECT_FALSE(node_->running());
  EXPECT_NE(node_->message().find("entry 2 of the log"), std::string::npos) << node_->message();
  EXPECT_NE(node_->message().find("newer release"), std::string::npos) << node_->message();
}

TEST_F(NodeTest, AnEntryWithAnInvalidCommandIsNeverStored) {
  start();
  follow(2);
  // The data of a log entry that is correctly encoded, but contains "?" instead of a valid counter
  // command.
  const std::string invalid_command("\3\1\1\1\1?");
  for (const std::string& data : {std::string("?"), std::string(), invalid_command}) {
    AppendRequest append;
    append.term = Term(1);
    append.commit_index = LogIndex(2);
    append.entries = {Entry{LogIndex(1), Term(1), LogTime(1), EntryType::kNoop, Bytes()},
                      Entry{LogIndex(2), Term(1), LogTime(1), EntryType::kCommand, Bytes(data)}};
    receive(2, append);
    EXPECT_TRUE(has_note(NoteKind::impossible_entry));
    EXPECT_EQ(node_->raft().log().last_index(), LogIndex(0));
  }
}

TEST_F(NodeTest, ALeadersAppendsDoNotWaitForItsDisk) {
  lead_with_session();
  increment(1);
  EXPECT_TRUE(storage_.in_flight_);
  ASSERT_NE(last_sent_to<AppendRequest>(2), nullptr);
  EXPECT_EQ(last_sent_to<AppendRequest>(2)->entries.back().index, LogIndex(3));
}

TEST_F(NodeTest, EntriesThatArriveDuringAWriteShareTheNextWrite) {
  lead_with_session();
  for (const uint64_t id : {1u, 2u, 3u}) increment(id, 1, id);
  ASSERT_EQ(storage_.writes_.size(), 1u);
  EXPECT_EQ(storage_.writes_[0].entries.size(), 1u);
  sync();
  ASSERT_EQ(storage_.writes_.size(), 2u);
  EXPECT_EQ(storage_.writes_[1].entries.size(), 2u);
  sync();
  EXPECT_EQ(storage_.writes_.size(), 2u);
}

TEST_F(NodeTest, AFailedWriteStopsTheNode) {
  lead_with_session();
  increment(1);
  network_.sent_.clear();
  storage_.complete(false, "wal-1: input/output error at 4096");
  EXPECT_FALSE(node_->running());
  EXPECT_EQ(node_->message(), "wal-1: input/output error at 4096");
  EXPECT_EQ(clock_.deadline_, kNever);
  increment(2, 1, 2);
  advance_time(std::chrono::seconds(9));
  EXPECT_TRUE(network_.sent_.empty()) << "a stopped node says nothing";
}

TEST_F(NodeTest, AFullDiskMakesTheLeaderStepDownAndPollForSpace) {
  lead_with_session();
  storage_.full_ = true;
  advance_time(std::chrono::milliseconds(1));
  EXPECT_TRUE(has_note(NoteKind::disk_full));
  EXPECT_TRUE(has_note(NoteKind::stepped_down_full_disk));
  network_.sent_.clear();
  const int tries = storage_.retry_count_;
  advance_time(std::chrono::seconds(1));
  EXPECT_GT(storage_.retry_count_, tries) << "looks for room by itself";
  storage_.full_ = false;
  advance_time(std::chrono::seconds(1));
  EXPECT_TRUE(has_note(NoteKind::disk_has_room));
}

// When its disk is full, a node takes a snapshot without being asked. Then it deletes all log
// entries that the snapshot covers, even the entries that it would otherwise keep for slow
// followers.
TEST_F(NodeTest, AFullDiskTriggersASnapshotAndFullCompaction) {
  lead_with_session();
  increment_until(5);
  storage_.full_ = true;
  advance_time(milliseconds(1));
  ASSERT_TRUE(storage_.snapshot_call_pending_) << "begun by itself";
  finish_snapshot();
  EXPECT_EQ(storage_.snapshot_->last.index, LogIndex(5));
  advance_time(config_.raft.heartbeat_interval);
  EXPECT_EQ(storage_.compacted_, LogIndex(5));
  EXPECT_EQ(node_->raft().log().base_index(), LogIndex(0)) << "memory serves the followers";
  advance_time(std::chrono::minutes(1));
  EXPECT_FALSE(storage_.snapshot_call_pending_) << "nothing was applied since";
}

TEST_F(NodeTest, ANodeThatIsShortOfRoomCompactsBeforeItsDiskIsFull) {
  lead_with_session();
  increment_until(5);
  ASSERT_FALSE(storage_.snapshot_call_pending_);
  storage_.short_of_room_ = true;
  advance_time(milliseconds(1));
  ASSERT_TRUE(storage_.snapshot_call_pending_);
  finish_snapshot();
  advance_time(milliseconds(1));
  EXPECT_EQ(storage_.compacted_, LogIndex(5));
  EXPECT_FALSE(has_note(NoteKind::disk_full));
}

TEST_F(NodeTest, ALeaderThatIsShortOfRoomLimitsItsUncommittedEntries) {
  lead_with_session();
  for (uint64_t i = 1; i <= 3; ++i) increment(i);
  EXPECT_FALSE(has_note(NoteKind::request_refused_disk_full));
  storage_.short_of_room_ = true;
  increment(4);
  expect_answer(4, Outcome::kNotApplied, Reason::kDiskFull);
}

TEST_F(NodeTest, AFullDiskMakesTheNodeRetryAFailedSnapshotLater) {
  lead_with_session();
  storage_.full_ = true;
  advance_time(milliseconds(1));
  ASSERT_TRUE(storage_.snapshot_call_pending_);
  storage_.complete_snapshot(false);
  advance_time(milliseconds(1));
  advance_time(config_.raft.election_timeout_min);
  EXPECT_FALSE(storage_.snapshot_call_pending_) << "not at once";
  advance_time(10 * config_.raft.election_timeout_min);
  EXPECT_TRUE(storage_.snapshot_call_pending_);
}

TEST_F(NodeTest, ALeaderWithAFullDiskRefusesWritesAsNotApplied) {
  lead_with_session();
  // Test the case in which the leader first notices its full disk while it is handling a request.
  storage_.full_ = true;
  increment(1);
  expect_answer(1, Outcome::kNotApplied, Reason::kDiskFull);
}

TEST_F(NodeTest, WhenNoQuorumHasRoomOnDiskWritesFailButReadsWork) {
  lead_with_session();
  // Neither of the two followers can store entries: n2 reports a full disk, and n3 does not answer.
  // After ten heartbeats, the leader concludes that n3 is down. It then knows that no quorum can
  // store new entries.
  for (int i = 0; i < 10; ++i) {
    advance_time(config_.raft.heartbeat_interval);
    acknowledge(2, {.full = true});
  }
  sync_all();
  // Forget the writes so far, so that the test can check below that the node writes nothing more.
  storage_.writes_.clear();
  increment(1);
  expect_answer(1, Outcome::kNotApplied, Reason::kDiskFull);
  EXPECT_TRUE(has_note(NoteKind::request_refused_followers_full));
  request(2, OpenSessionRequest{});
  expect_answer(2, Outcome::kNotApplied, Reason::kDiskFull);
  get(3);
  request(5, ReadIndexRequest{});
  acknowledge(2, {.full = true});
  ASSERT_TRUE(node_->raft().is_leader());
  expect_answer(3, Outcome::kOk, Reason::kNone);
  expect_answer(5, Outcome::kOk, Reason::kNone);
  EXPECT_TRUE(storage_.writes_.empty()) << "nothing was proposed";
  advance_time(config_.raft.heartbeat_interval);
  acknowledge(2);
  increment(4);
  EXPECT_EQ(answer(4), nullptr) << "taken: n2 has room";
  EXPECT_EQ(storage_.writes_.size(), 1u);
}

// Expired idempotency keys must be removed even if the cluster gets no other writes. Otherwise, a
// full table of keys would stay full for ever.
TEST_F(NodeTest, KeysExpireEvenIfNobodyElseWrites) {
  config_.key_count_max = 1;
  start();
  become_leader();
  const auto add_once = [&](uint64_t id) {
    request(id, ExecuteOnceRequest{
                    {0, id}, milliseconds(10), increment_command({.name = "hits", .delta = 1})});
    sync_all();
    acknowledge(node_->raft().log().last_index().value());
  };
  add_once(1);
  expect_answer(1, Outcome::kOk, Reason::kNone);
  // In this test, the node can store only one idempotency key. The first request has taken that
  // slot, so the leader refuses a request with a different key.
  add_once(2);
  expect_answer(2, Outcome::kNotApplied, Reason::kKeysFull);
  advance_time(config_.raft.heartbeat_interval);
  add_once(3);
  expect_answer(3, Outcome::kOk, Reason::kNone);

  // The table of idempotency keys is full again. Check that the node also refuses a new key when it
  // is a follower.
  follow(2, 2);
  request(4, ExecuteOnceRequest{
                 {0, 4}, milliseconds(10), increment_command({.name = "hits", .delta = 1})});
  expect_answer(4, Outcome::kNotApplied, Reason::kKeysFull);
  // Expired idempotency keys are deleted only when a new log entry is applied. To get such an
  // entry, the follower must send the leader a harmless request: closing a session that does not
  // exist.
  const auto* forwarded = last_sent_to<ClientRequest>(2);
  ASSERT_NE(forwarded, nullptr);
  EXPECT_TRUE(std::holds_alternative<CloseSessionRequest>(forwarded->operation));
}

TEST_F(NodeTest, ALeaderRefusesWritesAsNotAppliedDuringAHandover) {
  lead_with_session();
  node_->request_transfer(NodeId(2));
  advance_time(std::chrono::milliseconds(1));
  increment(1);
  expect_answer(1, Outcome::kNotApplied, Reason::kTransfer);
}

TEST_F(NodeTest, LimitsMayChangeWhileTheNodeRuns) {
  lead_with_session();
  NodeLimits limits = config_;
  limits.request_timeout = std::chrono::milliseconds(200);
  limits.waiting_count_max = 1;
  node_->set_limits(limits);
  increment(1);
  increment(2);
  expect_answer(2, Outcome::kNotApplied, Reason::kBusy);
  advance_time(std::chrono::milliseconds(200));
  expect_answer(1, Outcome::kUnknown, Reason::kTimedOut);
}

// record_count_max limits how many counters can exist, here to two. Three commands arrive together,
// and each creates a counter. The third must wait until the first two are applied, and is
// rejected then.
TEST_F(NodeTest, NewCountersAreRejectedAtTheRecordLimit) {
  config_.record_count_max = 2;
  lead_with_session();
  queue_request(1, increment_request(1, 1, "a"));
  queue_request(2, increment_request(1, 2, "b"));
  queue_request(3, increment_request(1, 3, "c"));
  node_->wake();
  expect_answer(3, Outcome::kNotApplied, Reason::kBusy);
  sync_all();
  acknowledge(3);
  EXPECT_EQ(value(1), 1);
  EXPECT_EQ(value(2), 1);
  request(4, increment_request(4, 4, "a"));
  request(5, increment_request(1, 5, "d"));
  expect_answer(5, Outcome::kRejected, Reason::kRecordsFull);
  sync_all();
  acknowledge(4);
  EXPECT_EQ(value(4), 5) << "existing counters go on counting";
  request(6, increment_request(-5, 6, "a"));
  sync_all();
  acknowledge(5);
  request(7, increment_request(1, 7, "d"));
  sync_all();
  acknowledge(6);
  EXPECT_EQ(value(7), 1) << "a counter that is 0 again makes room";
}

TEST_F(NodeTest, TheLimitOnCommandsPerEntryCanChangeAtRunTime) {
  lead_with_session();
  NodeLimits limits = config_;
  limits.entry_command_count_max = 1;
  node_->set_limits(limits);
  queue_increment(1, 1);
  queue_increment(2, 1);
  node_->wake();
  EXPECT_EQ(node_->raft().log().last_index(), LogIndex(4));
}

// The timestamps in log entries decide when sessions expire. If the leader's clock jumps forward,
// the timestamps must not jump with it, or all sessions would expire at once.
TEST_F(NodeTest, AClockJumpDoesNotAdvanceLogTime) {
  lead_with_session();
  const LogTime before = node_->raft().log().last_log_time();
  // Simulate a computer that wakes up after being suspended for an hour.
  clock_.now_ += std::chrono::hours(1);
  increment(1);
  EXPECT_FALSE(node_->raft().is_leader());
  EXPECT_EQ(node_->raft().log().last_log_time(), before);
  expect_answer(1, Outcome::kNotApplied, Reason::kNotLeader);
}

TEST_F(NodeTest, FollowersAreListedInIdOrder) {
  config_.raft.voters = {NodeId(3), NodeId(1), NodeId(2)};
  lead_with_session();
  const std::vector<Raft::Follower> followers = node_->raft().followers();
  ASSERT_EQ(followers.size(), 2u);
  EXPECT_EQ(followers[0].id, NodeId(2));
}

TEST_F(NodeTest, AStorageThatFailsBetweenWritesStopsTheNode) {
  lead_with_session();
  storage_.client_->on_storage_done(false, "sync of a snapshot failed");
  EXPECT_FALSE(node_->running());
  EXPECT_EQ(node_->message(), "sync of a snapshot failed");
}

TEST_F(NodeTest, ANodeDoesNotStartIfItsDataDirectoryIsRefused) {
  storage_.recovered_.outcome = Recovered::Outcome::kRefused;
  storage_.recovered_.message = "wal-1 belongs to node 7";
  start();
  EXPECT_FALSE(node_->running());
  EXPECT_EQ(node_->message(), "wal-1 belongs to node 7");
  increment(1);
  EXPECT_TRUE(network_.sent_.empty());
}

TEST_F(NodeTest, ANodeAtTheMaximumTermRefusesToStartAndGivesAdvice) {
  storage_.recovered_.outcome = Recovered::Outcome::kIntact;
  storage_.recovered_.hard_state.term = Term(UINT64_MAX);
  start();
  EXPECT_FALSE(node_->running());
  EXPECT_NE(node_->message().find("leave the file NODE"), std::string::npos) << node_->message();
}

TEST_F(NodeTest, ADamagedSoleVoterReportsThatThereAreNoOtherNodes) {
  for (const bool alone : {false, true}) {
    if (alone) config_.raft.voters = {config_.raft.id};
    storage_.recovered_.outcome = Recovered::Outcome::kDamaged;
    storage_.in_flight_ = false;
    start();
    EXPECT_EQ(node_->message().find("no other nodes") != std::string::npos, alone);
  }
}

TEST_F(NodeTest, AnIdleNodeWritesNothing) {
  lead_with_session();
  increment(1);
  sync();
  for (int i = 0; i < 30; ++i) {
    advance_time(config_.raft.heartbeat_interval);
    keep_leading();
  }
  EXPECT_EQ(storage_.writes_.size(), 1u);
}

// A node with a damaged log must not vote or count towards commits until it has recovered all
// entries that were committed when its repair began.
TEST_F(NodeTest, ADamagedNodeRefusesVotesUntilItsRepairIsDurable) {
  storage_.recovered_.outcome = Recovered::Outcome::kDamaged;
  storage_.recovered_.hard_state = {Term(4), NodeId(3)};
  start();
  EXPECT_TRUE(has_note(NoteKind::repair_begun));
  sync_all();
  receive(2, VoteRequest{.term = Term(5),
                         .pre_vote = false,
                         .last_log_index = LogIndex(9),
                         .last_log_term = Term(4)});
  sync_all();
  EXPECT_FALSE(last_sent_to<VoteReply>(2)->granted);
  EXPECT_TRUE(last_sent_to<VoteReply>(2)->abstains);
  EXPECT_EQ(node_->raft().term(), Term(5)) << "it must never be elected in that term";

  AppendRequest append;
  append.term = Term(5);
  append.entries = {Entry{LogIndex(1), Term(4), LogTime(1), EntryType::kNoop, Bytes()}};
  receive(3, append);
  sync_all();
  const AppendReply stored = *last_sent_to<AppendReply>(3);
  EXPECT_EQ(stored.match_index, LogIndex(1));
  // The node is repairing its damaged log with entries from the leader. Its reply must contain a
  // nonzero id for this repair.
  EXPECT_NE(stored.repair, 0u);

  // Build a heartbeat that tells the node to end its log repair at entry 1. The node must not obey,
  // because the heartbeat carries the id of a different repair.
  append.entries.clear();
  append.prev_log_index = LogIndex(1);
  append.prev_log_term = Term(4);
  append.repair_index = LogIndex(1);
  append.repair = stored.repair + 2;  // the number of another repair
  receive(3, append);
  sync_all();
  EXPECT_TRUE(node_->raft().is_repairing());
  append.repair = stored.repair;
  receive(3, append);
  ASSERT_TRUE(storage_.writes_.back().completes_repair);
  EXPECT_NE(last_sent_to<AppendReply>(3)->repair, 0u) << "not before it is durable";
  sync_all();
  EXPECT_FALSE(node_->raft().is_repairing());
  receive(3, append);
  EXPECT_EQ(last_sent_to<AppendReply>(3)->repair, 0u);
}

TEST_F(NodeTest, AfterAReadErrorANodeWritesNothingUntilALeaderLastsWithoutIt) {
  storage_.recovered_.outcome = Recovered::Outcome::kDamaged;
  storage_.recovered_.may_be_whole = true;
  start();
  const auto heartbeat = [&](uint64_t term, int timeouts) {
    AppendRequest append;
    append.term = Term(term);
    append.sent_at = Time() + timeouts * config_.raft.election_timeout_min;
    receive(3, append);
  };
  heartbeat(4, 1);
  heartbeat(5, 2);
  heartbeat(4, 9);
  heartbeat(5, 4);
  EXPECT_TRUE(storage_.writes_.empty() && network_.sent_.empty());
  heartbeat(5, 5);
  sync_all();
  EXPECT_NE(last_sent_to<AppendReply>(3)->repair, 0u);
}

TEST_F(NodeTest, AfterAReadErrorANodeAbstainsAndWritesOnlyForARealElection) {
  storage_.recovered_.outcome = Recovered::Outcome::kDamaged;
  storage_.recovered_.may_be_whole = true;
  start();
  VoteRequest request;
  request.term = Term(5);
  request.pre_vote = true;
  receive(2, request);
  EXPECT_TRUE(last_sent_to<VoteReply>(2)->abstains && storage_.writes_.empty());
  request.pre_vote = false;
  receive(2, request);
  sync_all();
  EXPECT_EQ(last_sent_to<VoteReply>(2)->term, Term(5));
}

TEST_F(NodeTest, ADamagedNodeNeedsANewRepairIndexFromEachNewLeader) {
  storage_.recovered_.outcome = Recovered::Outcome::kDamaged;
  storage_.recovered_.hard_state = {Term(4), NodeId(3)};
  start();
  sync_all();
  AppendRequest append;
  append.term = Term(4);
  receive(3, append);
  append.repair = last_sent_to<AppendReply>(3)->repair;
  append.repair_index = LogIndex(1);
  receive(3, append);
  EXPECT_TRUE(has_note(NoteKind::repair_index_known));
  AppendRequest of_next_leader;
  of_next_leader.term = Term(5);
  of_next_leader.entries = {Entry{LogIndex(1), Term(5), LogTime(1), EntryType::kNoop, Bytes()}};
  receive(2, of_next_leader);
  sync_all();
  EXPECT_TRUE(node_->raft().is_repairing());
  of_next_leader.entries.clear();
  of_next_leader.repair = append.repair;
  of_next_leader.repair_index = LogIndex(1);
  receive(2, of_next_leader);
  sync_all();
  EXPECT_FALSE(node_->raft().is_repairing());
}

TEST_F(NodeTest, ADamagedNodeWithoutALeaderWaitsInsteadOfCampaigning) {
  storage_.recovered_.outcome = Recovered::Outcome::kDamaged;
  start();
  sync_all();
  network_.sent_.clear();
  advance_time(std::chrono::seconds(3));
  EXPECT_TRUE(has_note(NoteKind::repair_waits));
  EXPECT_TRUE(network_.sent_.empty());
}

TEST_F(NodeTest, ANodeStartsWithItsRecoveredTermAndLog) {
  storage_.recovered_.outcome = Recovered::Outcome::kIntact;
  storage_.recovered_.hard_state = {Term(4), NodeId(3)};
  storage_.recovered_.entries = {
      Entry{LogIndex(1), Term(4), LogTime(1), EntryType::kNoop, Bytes()}};
  storage_.recovered_.torn_bytes = 12;
  start();
  EXPECT_EQ(node_->raft().term(), Term(4));
  EXPECT_EQ(node_->raft().log().last_index(), LogIndex(1));
  EXPECT_TRUE(has_note(NoteKind::recovered));
  EXPECT_TRUE(has_note(NoteKind::recovered_torn_tail));
}

// ---- Writes and reads on the leader

TEST_F(NodeTest, AnIncrementIsAnsweredWhenItIsCommitted) {
  lead_with_session();
  increment(1, 5);
  sync();
  EXPECT_EQ(answer(1), nullptr);
  acknowledge(3);
  expect_answer(1, Outcome::kOk, Reason::kNone);
  EXPECT_EQ(value(1), 5);
}

TEST_F(NodeTest, ARetryIsAnsweredButNotExecutedAgain) {
  lead_with_session();
  increment(1, 5);
  increment(2, 5);  // a repeated request: same session, same sequence number
  sync_all();
  acknowledge(4);
  EXPECT_EQ(value(1), 5);
  EXPECT_EQ(value(2), 5);
  EXPECT_TRUE(has_note(NoteKind::retry_answered_from_session));
}

TEST_F(NodeTest, AReadWaitsForTheLeadersFirstCommitAndForAQuorum) {
  start();
  become_leader();
  get(1);
  EXPECT_EQ(answer(1), nullptr);
  sync_all();
  EXPECT_EQ(answer(1), nullptr) << "nobody else has confirmed the leader";
  // Commit the leader's no-op. A new leader cannot answer reads before that, because it does not
  // yet know which entries are committed (§6.4 of the Raft thesis).
  acknowledge(1);
  advance_time(config_.raft.heartbeat_interval);
  acknowledge(1);
  expect_answer(1, Outcome::kOk, Reason::kNone);
}

TEST_F(NodeTest, AReadSeesAllAcknowledgedWrites) {
  lead_with_session();
  increment(1, 5);
  sync_all();
  acknowledge(3);
  get(2);
  EXPECT_EQ(answer(2), nullptr);
  acknowledge(3);
  expect_answer(2, Outcome::kOk, Reason::kNone);
  EXPECT_EQ(value(2), 5);
}

TEST_F(NodeTest, AReadIndexCoversAllAcknowledgedWrites) {
  lead_with_session();
  increment(1, 5);
  sync_all();
  acknowledge(3);
  request(2, ReadIndexRequest{});
  EXPECT_EQ(answer(2), nullptr) << "nobody else has confirmed the leader";
  acknowledge(3);
  expect_answer(2, Outcome::kOk, Reason::kNone);
  EXPECT_EQ(answer(2)->index, LogIndex(3));
}

// With three nodes, the leader can answer a follower's read request without a round of heartbeats.
// The leader and that follower are already a majority.
TEST_F(NodeTest, AFollowersReadIndexRequestCountsTowardsTheQuorum) {
  lead_with_session();
  // Node 2, a follower, wants to serve a read. It asks the leader for the commit index, so that it
  // does not return stale data.
  receive(2, ClientRequest{5, true, /*forwarded=*/true, ReadIndexRequest{Term(1)}});
  ASSERT_NE(last_sent_to<ClientResponse>(2), nullptr);
  EXPECT_EQ(last_sent_to<ClientResponse>(2)->request_id, 5u);
  EXPECT_EQ(last_sent_to<ClientResponse>(2)->index, LogIndex(2));
  EXPECT_EQ(last_sent_to<ClientResponse>(2)->term, Term(1));
  // The term in a ReadIndexRequest is the follower's promise: "I have not voted in any later term."
  // A follower with a damaged log may have forgotten a vote, so it sends term 0, which promises
  // nothing. The leader must not take such a request as proof that it is still the leader.
  network_.sent_.clear();
  receive(2, ClientRequest{6, true, /*forwarded=*/true, ReadIndexRequest{Term(0)}});
  EXPECT_EQ(last_sent_to<ClientResponse>(2), nullptr);
  // The leader may answer only after a quorum has confirmed that it still leads.
  acknowledge(2);
  ASSERT_NE(last_sent_to<ClientResponse>(2), nullptr);
  EXPECT_EQ(last_sent_to<ClientResponse>(2)->request_id, 6u);
}

TEST_F(NodeTest, ALearnersReadIndexRequestDoesNotCountTowardsTheQuorum) {
  lead_with_session();
  const std::vector<Member> voters = node_->raft().members().list();
  std::vector<Member> members = voters;
  members.push_back({.id = NodeId(4), .votes = false});
  ASSERT_EQ(node_->change_members(voters, members), "");
  node_->wake();
  sync_all();
  keep_leading();
  receive(4, ClientRequest{5, true, /*forwarded=*/true, ReadIndexRequest{Term(1)}});
  EXPECT_EQ(last_sent_to<ClientResponse>(4), nullptr);
  keep_leading();
  ASSERT_NE(last_sent_to<ClientResponse>(4), nullptr);
  EXPECT_EQ(last_sent_to<ClientResponse>(4)->index, node_->raft().commit_index());
}

TEST_F(NodeTest, AClosedSessionExecutesNothingMore) {
  lead_with_session();
  increment_until(3);
  request(1, CloseSessionRequest{SessionId(2)});
  sync_all();
  acknowledge(4);
  expect_answer(1, Outcome::kOk, Reason::kNone);
  increment(2, 1, 2);
  sync_all();
  acknowledge(5);
  expect_answer(2, Outcome::kRejected, Reason::kExpired);
  EXPECT_EQ(counters_in(node_->state()).value("hits"), 1);
  EXPECT_EQ(node_->state().session_count(), 0u);
}

TEST_F(NodeTest, AnOversizedNameOrCommandIsRejectedAtOnce) {
  lead_with_session();
  request(1, increment_request(1, 1, std::string(256, 'x')));
  expect_answer(1, Outcome::kRejected, Reason::kBadRequest);
  EXPECT_NE(answer(1)->error_msg.find("256 bytes"), std::string::npos);
  ExecuteRequest long_request = increment_request(1, 1);
  long_request.command = Bytes(std::string(kCommandBytesMax + 1, 'x'));
  request(2, long_request);
  expect_answer(2, Outcome::kRejected, Reason::kBadRequest);
  EXPECT_TRUE(storage_.writes_.empty());
}

TEST_F(NodeTest, AQueryThatIsNotValidIsRejected) {
  lead_with_session();
  request(1, QueryRequest{value_query("")});
  keep_leading();
  expect_answer(1, Outcome::kRejected, Reason::kBadRequest);
  EXPECT_NE(answer(1)->error_msg.find("name is empty"), std::string::npos);
}

// Records each call of on_leader() as a text with the leader and the term.
class Listener final : public LeaderListener {
 public:
  void on_leader(const Leader& leader) override {
    calls_.push_back(fmt::format("{} in {}{}", leader.id.value(), leader.term.value(),
                                 leader.is_this_node ? " (self)" : ""));
  }
  std::vector<std::string> calls_;
};

TEST_F(NodeTest, AListenerIsNotifiedOfEachLeaderChange) {
  Listener listener;
  start();
  node_->set_leader_listener(&listener);
  advance_time(milliseconds(1));
  EXPECT_TRUE(listener.calls_.empty()) << "nobody leads yet";
  become_leader();
  EXPECT_EQ(listener.calls_, std::vector<std::string>{"1 in 1 (self)"});
  AppendRequest heartbeat;
  heartbeat.term = Term(2);
  receive(3, heartbeat);
  heartbeat.term = Term(3);
  receive(3, heartbeat);
  receive(3, heartbeat);
  EXPECT_EQ(listener.calls_, (std::vector<std::string>{"1 in 1 (self)", "3 in 2", "3 in 3"}));
  advance_time(3 * config_.raft.election_timeout_min);
  EXPECT_EQ(listener.calls_.back(), "0 in 3") << "no leader is heard any more";
}

TEST_F(NodeTest, AListenerLearnsThatALeaderWithAFailedDiskHasStopped) {
  Listener listener;
  start();
  node_->set_leader_listener(&listener);
  become_leader();
  storage_.client_->on_storage_done(false, "sync failed");
  EXPECT_EQ(listener.calls_, (std::vector<std::string>{"1 in 1 (self)", "0 in 1"}));
}

TEST_F(NodeTest, AListenerLearnsThatADestroyedLeaderHasStopped) {
  Listener listener;
  start();
  node_->set_leader_listener(&listener);
  become_leader();
  node_.reset();
  EXPECT_EQ(listener.calls_, (std::vector<std::string>{"1 in 1 (self)", "0 in 1"}));
}

TEST_F(NodeTest, RequestsAreRefusedAsBusyIfTooManyAreWaiting) {
  config_.waiting_count_max = 2;
  lead_with_session();
  increment(1, 1, 1);
  get(2);
  EXPECT_EQ(node_->waiting_count(), 2u);
  increment(3, 1, 2);
  get(4);
  expect_answer(3, Outcome::kNotApplied, Reason::kBusy);
  expect_answer(4, Outcome::kNotApplied, Reason::kBusy);
  EXPECT_EQ(node_->raft().log().last_index(), LogIndex(3)) << "refused means not proposed";
}

TEST_F(NodeTest, ATimeoutEndsWritesAsUnknownAndReadsAsNotApplied) {
  lead_with_session();
  increment(1);
  get(2);
  EXPECT_LE(clock_.deadline_, clock_.now_ + config_.request_timeout);
  advance_time(config_.request_timeout - milliseconds(1));
  EXPECT_EQ(answer(1), nullptr);
  advance_time(milliseconds(1));
  expect_answer(1, Outcome::kUnknown, Reason::kTimedOut);
  expect_answer(2, Outcome::kNotApplied, Reason::kTimedOut);
  sync_all();
  // The entry is committed after all. But the client was already told that the outcome is unknown,
  // so it must not get a second answer.
  acknowledge(3);
  EXPECT_EQ(node_->state().applied_index(), LogIndex(3));
  EXPECT_EQ(node_->waiting_count(), 0u);
  expect_answer(1, Outcome::kUnknown, Reason::kTimedOut);
}

TEST_F(NodeTest, WritesStayOutOfTheLogWhileACommitIsLate) {
  lead_with_session();
  increment(1, 1, 1);
  advance_time(config_.request_timeout / 2);
  increment(2, 1, 2);
  increment(3, 1, 2);
  advance_time(config_.request_timeout / 6);
  expect_answer(2, Outcome::kNotApplied, Reason::kBusy);
  expect_answer(3, Outcome::kNotApplied, Reason::kBusy);
  EXPECT_TRUE(node_->load().is_overloaded);
  increment(4, 1, 2);
  EXPECT_EQ(node_->raft().log().last_index(), LogIndex(3));
  sync_all();
  acknowledge(3);
  EXPECT_EQ(clock_.deadline_, clock_.now_);
  node_->wake();
  EXPECT_EQ(node_->raft().log().last_index(), LogIndex(4));
}

TEST_F(NodeTest, QueuedWritesAreNotAppliedIfTheLeaderStepsDown) {
  lead_with_session();
  increment(1, 1, 1);
  advance_time(config_.request_timeout / 2);
  increment(2, 1, 1);
  increment(3, 1, 2);
  receive(2, VoteReply{.term = Term(2)});
  expect_answer(2, Outcome::kUnknown, Reason::kLeadershipLost);
  expect_answer(3, Outcome::kNotApplied, Reason::kNotLeader);
  EXPECT_EQ(node_->waiting_count(), 0u);
}

TEST_F(NodeTest, ARetryWaitsForItsOriginalEvenAfterThatHasTimedOut) {
  lead_with_session();
  increment(1, 5);
  advance_time(config_.request_timeout);
  increment(2, 5);
  increment(3, 6);  // another command with the same number
  sync_all();
  acknowledge(3);
  expect_answer(1, Outcome::kUnknown, Reason::kTimedOut);
  EXPECT_EQ(value(2), 5);
  EXPECT_EQ(answer(3), nullptr);
  EXPECT_EQ(node_->raft().log().last_index(), LogIndex(3));
}

TEST_F(NodeTest, SteppingDownEndsWritesAsUnknownAndReadsAsNotApplied) {
  lead_with_session();
  increment(1);
  get(2);
  AppendRequest heartbeat;
  heartbeat.term = Term(2);
  receive(3, heartbeat);
  expect_answer(1, Outcome::kUnknown, Reason::kLeadershipLost);
  expect_answer(2, Outcome::kNotApplied, Reason::kLeadershipLost);
  EXPECT_EQ(node_->waiting_count(), 0u);
}

// ---- Requests to a follower

TEST_F(NodeTest, WithoutALeaderARequestIsRefused) {
  start();
  increment(1);
  expect_answer(1, Outcome::kNotApplied, Reason::kNotLeader);
  EXPECT_EQ(answer(1)->leader_hint, kNoNode);
}

// During an election, a node refuses requests with kNotLeader. If there is still no leader after
// much longer than an election takes, the reason changes to kNoMajority. This tells clients that
// waiting will probably not help.
TEST_F(NodeTest, ANodeReportsNoMajorityAfterALongTimeWithoutALeader) {
  start();
  get(1);
  expect_answer(1, Outcome::kNotApplied, Reason::kNotLeader);
  advance_time(5 * config_.raft.election_timeout_min);
  get(2);
  expect_answer(2, Outcome::kNotApplied, Reason::kNoMajority);
  follow(2);
  get(3);
  EXPECT_EQ(answer(3), nullptr) << "the new leader can confirm this read";
}

TEST_F(NodeTest, AnAnswerSaysWhetherALeaseHasConfirmedIt) {
  config_.raft.lease = milliseconds(500);
  lead_with_session();
  get(7);
  expect_answer(7, Outcome::kOk, Reason::kNone);
  EXPECT_TRUE(answer(7)->by_lease);
  advance_time(milliseconds(300));  // the lease has ended
  get(8);
  EXPECT_EQ(answer(8), nullptr);
  keep_leading();
  expect_answer(8, Outcome::kOk, Reason::kNone);
  EXPECT_FALSE(answer(8)->by_lease);
}

TEST_F(NodeTest, AFollowerRedirectsIfTheClientDisablesForwarding) {
  start();
  follow(3);
  increment(1, 1, 1, /*forward=*/false);
  expect_answer(1, Outcome::kNotApplied, Reason::kNotLeader);
  EXPECT_EQ(answer(1)->leader_hint, NodeId(3));
  EXPECT_EQ(last_sent_to<ClientRequest>(3), nullptr);
}

TEST_F(NodeTest, AFollowerForwardsARequestAndRelaysTheAnswer) {
  start();
  follow(3);
  increment(77);
  const ClientRequest forwarded = *last_sent_to<ClientRequest>(3);
  EXPECT_TRUE(forwarded.forwarded);
  EXPECT_EQ(answer(77), nullptr);
  receive(3, ok_response(forwarded.request_id, 9));
  expect_answer(77, Outcome::kOk, Reason::kNone);
  EXPECT_EQ(value(77), 9);
  EXPECT_EQ(node_->waiting_count(), 0u);
}

// A follower needs the leader's current commit index to give an up-to-date answer to a read. It
// must ask the leader right away, because waiting for the next heartbeat would delay the client.
TEST_F(NodeTest, AFollowerAnswersReadsWithoutWaitingForAHeartbeat) {
  start();
  follow(2);
  append_and_commit(1, 0);
  sync();
  get(7);
  // To serve the read, the follower asks the leader how far the log is committed.
  const ClientRequest* asked = last_sent_to<ClientRequest>(2);
  ASSERT_NE(asked, nullptr);
  ASSERT_TRUE(std::holds_alternative<ReadIndexRequest>(asked->operation));
  EXPECT_EQ(std::get<ReadIndexRequest>(asked->operation).term, Term(1));
  EXPECT_EQ(answer(7), nullptr);
  // The leader replies that the log is committed up to entry 1. The follower already has this
  // entry, so it must answer the client's read at once.
  receive(2, read_index_response(asked->request_id, 1));
  expect_answer(7, Outcome::kOk, Reason::kNone);
  EXPECT_EQ(answer(7)->index, LogIndex(1));
  EXPECT_EQ(answer(7)->term, Term(1));
}

TEST_F(NodeTest, AFollowerDelaysAReadUntilTheReadIndexIsApplied) {
  start();
  follow(2);
  append_and_commit(1, 1);
  apply_all();
  get(7);
  receive(2, read_index_response(last_sent_to<ClientRequest>(2)->request_id, 2));
  EXPECT_EQ(answer(7), nullptr);
  append_and_commit(2, 2);
  expect_answer(7, Outcome::kOk, Reason::kNone);
  // This read must wait for log entry 9, which never arrives. So the read times out, and the error
  // message must name that entry.
  get(8);
  receive(2, read_index_response(last_sent_to<ClientRequest>(2)->request_id, 9));
  advance_time(config_.request_timeout);
  expect_answer(8, Outcome::kNotApplied, Reason::kTimedOut);
  EXPECT_NE(answer(8)->error_msg.find("only up to entry 2, and needs entry 9"), std::string::npos)
      << answer(8)->error_msg;
}

TEST_F(NodeTest, FollowerReadsShareAReadIndexButNeverUseAnOlderOne) {
  start();
  follow(2);
  append_and_commit(1, 1);
  apply_all();
  queue_request(1, QueryRequest{value_query("hits")});
  queue_request(2, QueryRequest{value_query("hits")});
  node_->wake();
  const uint64_t first = last_sent_to<ClientRequest>(2)->request_id;
  EXPECT_EQ(std::count_if(network_.sent_.begin(), network_.sent_.end(),
                          [](const Envelope& sent) {
                            return std::holds_alternative<ClientRequest>(sent.message);
                          }),
            1);
  get(3);
  const uint64_t second = last_sent_to<ClientRequest>(2)->request_id;
  receive(2, read_index_response(first, 1));
  EXPECT_NE(answer(1), nullptr);
  EXPECT_NE(answer(2), nullptr);
  EXPECT_EQ(answer(3), nullptr) << "the answer is older than this read";
  // The leader's answer for a newer read is also valid for all older reads. So answering read 4
  // must also complete read 3, which is still waiting.
  get(4);
  receive(2, read_index_response(last_sent_to<ClientRequest>(2)->request_id, 1));
  EXPECT_NE(answer(3), nullptr);
  EXPECT_NE(answer(4), nullptr);
  receive(2, read_index_response(second, 1));
  EXPECT_TRUE(has_note(NoteKind::forward_answer_late));
}

// A client wants to read its own last write. It sends that write's term and index (a "token") with
// the read. Any node that has applied this entry can answer without asking the leader.
TEST_F(NodeTest, AReadWithATokenSkipsTheLeaderIfItsEntryIsApplied) {
  start();
  follow(2);
  append_and_commit(1, 1);
  apply_all();
  // Sends a read that the node may answer only after it has applied the log entry with this `term`
  // and `index`.
  const auto read = [&](uint64_t id, uint64_t term, uint64_t index) {
    request(id, QueryRequest{value_query("hits"), {Term(term), LogIndex(index)}});
  };
  read(1, 1, 1);
  expect_answer(1, Outcome::kOk, Reason::kNone);
  EXPECT_EQ(answer(1)->age, kAgeUnknown);
  EXPECT_EQ(last_sent_to<ClientRequest>(2), nullptr);
  // The client wants to read a state that includes log entry 2. The node has only entry 1, so
  // either it is behind or the client is wrong. It must ask the leader to find out.
  read(2, 1, 2);
  ASSERT_NE(last_sent_to<ClientRequest>(2), nullptr);
  receive(2, read_index_response(last_sent_to<ClientRequest>(2)->request_id, 2));
  EXPECT_EQ(answer(2), nullptr);
  append_and_commit(2, 2);
  expect_answer(2, Outcome::kOk, Reason::kNone);
  EXPECT_EQ(answer(2)->age, Duration(0));
  // This read refers to entry 1 with the wrong term: 9 instead of 1.
  read(3, 9, 1);
  // Entry 7 does not exist at all.
  read(4, 1, 7);
  receive(2, read_index_response(last_sent_to<ClientRequest>(2)->request_id, 2));
  expect_answer(3, Outcome::kRejected, Reason::kBadRequest);
  expect_answer(4, Outcome::kRejected, Reason::kBadRequest);
  EXPECT_NE(answer(4)->error_msg.find("no entry 7 of term 1"), std::string::npos);
}

// Without a leader, nobody can confirm that a node is up to date. So the node answers only clients
// that accept an old state. The answer says how old the state may be.
TEST_F(NodeTest, WithoutALeaderOnlyAStaleReadIsAnswered) {
  config_.request_timeout = std::chrono::seconds(100);
  start();
  follow(2);
  append_and_commit(1, 1);
  apply_all();
  const Time read_at = clock_.now_;
  get(1);
  receive(2, read_index_response(last_sent_to<ClientRequest>(2)->request_id, 1));
  expect_answer(1, Outcome::kOk, Reason::kNone);
  advance_time(milliseconds(5));
  get(2);
  request(3, QueryRequest{.query = value_query("hits"), .stale = true});
  EXPECT_EQ(answer(3), nullptr) << "the leader may still confirm this node";
  while (node_->raft().leader() != kNoNode) advance_time(milliseconds(100));
  expect_answer(2, Outcome::kNotApplied, Reason::kLeadershipLost);
  expect_answer(3, Outcome::kOk, Reason::kNone);
  EXPECT_EQ(answer(3)->age, clock_.now_ - read_at);
  request(4, QueryRequest{.query = value_query("hits"), .stale = true});
  expect_answer(4, Outcome::kOk, Reason::kNone);
  // The client accepts old data, but nothing older than log entry 2. The node has only entry 1 and
  // no leader, so it must refuse.
  request(5, QueryRequest{value_query("hits"), {Term(1), LogIndex(2)}, true});
  expect_answer(5, Outcome::kNotApplied, Reason::kNotLeader);
}

TEST_F(NodeTest, AForwardedRequestIsNotForwardedAgain) {
  start();
  follow(3);
  receive(2, ClientRequest{5, true, /*forwarded=*/true, QueryRequest{value_query("hits")}});
  EXPECT_EQ(last_sent_to<ClientRequest>(3), nullptr);
  ASSERT_NE(last_sent_to<ClientResponse>(2), nullptr);
  EXPECT_EQ(last_sent_to<ClientResponse>(2)->outcome, Outcome::kNotApplied);
}

TEST_F(NodeTest, AForwardedWriteIsReportedAsUnknownIfTheLeaderIsBusy) {
  start();
  follow(3);
  increment(1);
  const uint64_t write = last_sent_to<ClientRequest>(3)->request_id;
  get(2);
  const uint64_t read = last_sent_to<ClientRequest>(3)->request_id;
  for (const uint64_t id : {write, read}) {
    receive(3, ClientResponse{.request_id = id,
                              .outcome = Outcome::kNotApplied,
                              .reason = Reason::kBusy,
                              .leader_hint = NodeId(2),
                              .error_msg = "busy"});
  }
  expect_answer(1, Outcome::kUnknown, Reason::kBusy);
  expect_answer(2, Outcome::kNotApplied, Reason::kBusy);
  EXPECT_EQ(answer(1)->leader_hint, NodeId(2));
}

// The network can deliver a forwarded request twice. If the leader rejects one copy, it may still
// have executed the other. So the follower must report the outcome as unknown.
TEST_F(NodeTest, ARejectedForwardedWriteIsUnknownIfACopyMayHaveRun) {
  start();
  follow(3);
  uint64_t id = 0;
  for (const Reason reason :
       {Reason::kExpired, Reason::kStaleSequence, Reason::kWindow, Reason::kRefused}) {
    increment(++id);
    const uint64_t forwarded_id = last_sent_to<ClientRequest>(3)->request_id;
    receive(3, ClientResponse{
                   .request_id = forwarded_id, .outcome = Outcome::kRejected, .reason = reason});
    // If the leader refuses an increment because the counter would go out of bounds, it saves that
    // answer. Duplicates get the saved answer and are never executed.
    const bool surely_failed = reason == Reason::kRefused;
    // The follower may report "rejected" only if the error proves that the increment was never
    // executed. Otherwise, it must report "unknown".
    expect_answer(id, surely_failed ? Outcome::kRejected : Outcome::kUnknown, reason);
  }
}

TEST_F(NodeTest, ARefusalIsPassedOnAsCertainIfTheNetworkNeverDuplicates) {
  config_.network_may_duplicate = false;
  start();
  follow(3);
  uint64_t id = 0;
  for (const auto& [outcome, reason] : {std::pair(Outcome::kNotApplied, Reason::kDiskFull),
                                        std::pair(Outcome::kRejected, Reason::kRecordsFull)}) {
    increment(++id);
    const uint64_t forwarded_id = last_sent_to<ClientRequest>(3)->request_id;
    receive(3, ClientResponse{.request_id = forwarded_id, .outcome = outcome, .reason = reason});
    expect_answer(id, outcome, reason);
  }
}

TEST_F(NodeTest, AWriteOfAChainIsAcceptedOnlyAfterTheOneBefore) {
  start();
  const auto forward_from_n2 = [&](uint64_t id, bool follows) {
    const uint64_t proposed = node_->proposed_count();
    receive(2, ClientRequest{id, true, /*forwarded=*/true, increment_request(1, id), follows});
    return node_->proposed_count() > proposed;
  };
  EXPECT_FALSE(forward_from_n2(1, false)) << "the node does not lead yet";
  become_leader();
  EXPECT_FALSE(forward_from_n2(2, true));
  EXPECT_EQ(last_sent_to<ClientResponse>(2)->outcome, Outcome::kNotApplied);
  EXPECT_FALSE(forward_from_n2(3, true));
  EXPECT_TRUE(forward_from_n2(4, false));
  increment(50);
  EXPECT_TRUE(forward_from_n2(5, true)) << "the writes of others may come between";
  EXPECT_FALSE(forward_from_n2(7, true)) << "number 6 was lost";
}

TEST_F(NodeTest, AnsweredForwardsDoNotCountAsWaiting) {
  config_.waiting_count_max = 3;
  start();
  follow(3);
  increment(1);  // the leader never answers this request
  for (uint64_t id = 2; id <= 20; ++id) {
    increment(id);
    receive(3, ok_response(last_sent_to<ClientRequest>(3)->request_id, 7));
    expect_answer(id, Outcome::kOk, Reason::kNone);
  }
  EXPECT_EQ(node_->waiting_count(), 1u);
  advance_time(config_.request_timeout);
  EXPECT_EQ(node_->waiting_count(), 0u);
}

TEST_F(NodeTest, AForwardedRequestTimesOut) {
  start();
  follow(3);
  increment(1);
  const uint64_t forwarded_id = last_sent_to<ClientRequest>(3)->request_id;
  get(2);
  advance_time(config_.request_timeout);
  expect_answer(1, Outcome::kUnknown, Reason::kTimedOut);
  expect_answer(2, Outcome::kNotApplied, Reason::kTimedOut);
  receive(3, ok_response(forwarded_id, 9));
  EXPECT_TRUE(has_note(NoteKind::forward_answer_late));
  expect_answer(1, Outcome::kUnknown, Reason::kTimedOut);
}

// When another node becomes leader, a follower stops waiting for the answers to the requests that
// it has forwarded, because the old leader may never answer. The clients are told at once and can
// try again without waiting for a timeout.
TEST_F(NodeTest, ForwardedRequestsFailWhenTheLeaderChanges) {
  start();
  follow(3);
  increment(1);
  const uint64_t forwarded_id = last_sent_to<ClientRequest>(3)->request_id;
  get(2);
  AppendRequest heartbeat;
  heartbeat.term = node_->raft().term();
  receive(3, heartbeat);
  // The heartbeat shows that n3 is still the leader. So the follower keeps waiting for n3, and has
  // not answered either client request yet.
  EXPECT_EQ(answer(1), nullptr);
  EXPECT_EQ(answer(2), nullptr);
  heartbeat.term = heartbeat.term + 1;
  receive(2, heartbeat);
  EXPECT_TRUE(has_note(NoteKind::forwards_given_up));
  expect_answer(1, Outcome::kUnknown, Reason::kLeadershipLost);
  expect_answer(2, Outcome::kNotApplied, Reason::kLeadershipLost);
  EXPECT_EQ(answer(1)->leader_hint, NodeId(2));
  EXPECT_EQ(node_->waiting_count(), 0u);
  receive(3, ok_response(forwarded_id, 9));
  EXPECT_TRUE(has_note(NoteKind::forward_answer_late));
  increment(3);
  EXPECT_NE(last_sent_to<ClientRequest>(2), nullptr);
}

// When a follower has forwarded a request to the leader, it must ignore answers from any other
// node. Otherwise, any node could claim that an increment was applied.
TEST_F(NodeTest, AnswersToForwardsAreAcceptedOnlyFromTheLeader) {
  start();
  follow(3);
  increment(1);
  const uint64_t forwarded_id = last_sent_to<ClientRequest>(3)->request_id;
  receive(2, ok_response(forwarded_id, 9));
  EXPECT_EQ(answer(1), nullptr);
  receive(3, ok_response(forwarded_id, 5));
  EXPECT_EQ(value(1), 5);
}

TEST_F(NodeTest, AnswersToForwardsMayBeReorderedOrDuplicated) {
  start();
  follow(3);
  std::vector<uint64_t> forwarded_ids;
  for (const uint64_t id : {1u, 2u, 3u}) {
    increment(id);
    forwarded_ids.push_back(last_sent_to<ClientRequest>(3)->request_id);
  }
  for (const size_t i : {2u, 0u, 0u, 1u, 2u}) {
    receive(3, ok_response(forwarded_ids[i], static_cast<int64_t>(i)));
  }
  for (const uint64_t id : {1u, 2u, 3u}) {
    // Check that the request was answered. The helper answer() also checks that it was not answered
    // twice.
    ASSERT_NE(answer(id), nullptr);
    EXPECT_EQ(value(id), static_cast<int64_t>(id) - 1);
  }
  EXPECT_EQ(node_->waiting_count(), 0u);
}

TEST_F(NodeTest, AnAnswerToAForwardFromBeforeARestartIsIgnored) {
  start();
  follow(3);
  increment(1);
  const uint64_t old = last_sent_to<ClientRequest>(3)->request_id;
  restart();
  follow(3);
  increment(1);
  EXPECT_NE(last_sent_to<ClientRequest>(3)->request_id, old);
  receive(3, ok_response(old, 9));
  EXPECT_TRUE(has_note(NoteKind::forward_answer_late));
  EXPECT_EQ(answer(1), nullptr);
}

// ---- Snapshots

// Increments a counter until the log entry with the index `last` is committed and applied.
void NodeTest::increment_until(uint64_t last) {
  while (node_->state().applied_index() < LogIndex(last)) {
    const uint64_t next = node_->raft().log().last_index().value() + 1;
    increment(1000 + next, 1, next - 2);
    sync_all();
    acknowledge(next);
  }
}

// Completes all storage calls that are needed to write the current snapshot, and wakes the node
// after each call.
void NodeTest::finish_snapshot() {
  while (storage_.snapshot_call_pending_) {
    storage_.complete_snapshot();
    node_->wake();
  }
}

TEST_F(NodeTest, TheLogSizeLimitTriggersASnapshotAndCompaction) {
  config_.snapshot_log_bytes = 250;
  config_.snapshot_piece_bytes = 1;
  config_.kept_log_bytes = 0;
  lead_with_session();
  EXPECT_FALSE(storage_.snapshot_call_pending_);
  increment_until(12);
  EXPECT_TRUE(storage_.snapshot_call_pending_) << "begun";
  increment_until(14);  // the node continues to apply entries while it writes the snapshot
  EXPECT_FALSE(storage_.snapshot_);
  finish_snapshot();
  ASSERT_TRUE(storage_.snapshot_);
  const LogIndex last = storage_.snapshot_->last.index;
  EXPECT_LT(last, LogIndex(12));
  EXPECT_EQ(node_->raft().snapshot(), storage_.snapshot_);
  EXPECT_EQ(node_->raft().log().base_index(), last);
  EXPECT_EQ(storage_.compacted_, last);
  EXPECT_GT(storage_.pieces_.size(), 1u);

  // Restart the node from its snapshot and the remaining log entries. Its state must be the same as
  // before.
  const uint64_t hash = node_->state().state_hash();
  storage_.recovered_.outcome = Recovered::Outcome::kIntact;
  storage_.recovered_.hard_state = node_->raft().hard_state();
  storage_.recovered_.base = node_->raft().log().base();
  storage_.recovered_.snapshot = storage_.snapshot_;
  storage_.recovered_.pieces = storage_.pieces_;
  for (LogIndex i = last + 1; i <= node_->raft().log().last_index(); ++i) {
    storage_.recovered_.entries.push_back(node_->raft().log().at(i));
  }
  restart();
  EXPECT_EQ(node_->state().applied_index(), last);
  AppendRequest heartbeat;
  heartbeat.term = Term(2);
  heartbeat.prev_log_index = LogIndex(14);
  heartbeat.prev_log_term = Term(1);
  heartbeat.commit_index = LogIndex(14);
  receive(3, heartbeat);
  apply_all();
  EXPECT_EQ(node_->state().applied_index(), LogIndex(14));
  EXPECT_EQ(node_->state().state_hash(), hash);
}

// The node must build each piece of a snapshot in short steps. Building it in one go would keep the
// node from applying log entries for too long.
TEST_F(NodeTest, ASnapshotPieceIsBuiltInShortStepsWithoutSleeping) {
  lead_with_session();
  for (char name = 'a'; name < 'a' + 20; ++name) {
    const uint64_t next = node_->raft().log().last_index().value() + 1;
    ExecuteRequest request_of_name = increment_request(1, next - 2, std::string(200, name));
    request_of_name.first_outstanding = next - 2;
    request(next, request_of_name);
    sync_all();
    acknowledge(next);
  }
  node_->request_snapshot();
  node_->wake();
  EXPECT_FALSE(storage_.snapshot_call_pending_) << "some 4 KiB are not read in one step";
  // The node must not sleep between two steps.
  EXPECT_EQ(clock_.deadline_, clock_.now_);
  // The node applies more increments while it is still building the snapshot. These increments must
  // not appear in the snapshot, which must show the state at the moment when the node began it.
  increment_until(24);
  ASSERT_TRUE(storage_.snapshot_call_pending_);
  EXPECT_GT(clock_.deadline_, clock_.now_);
  EXPECT_EQ(storage_.writing_pieces_.size(), 1u);
  finish_snapshot();
  EXPECT_EQ(storage_.snapshot_->last.index, LogIndex(22));
  SnapshotLoader loader{Counters()};
  EXPECT_EQ(loader.add(storage_.pieces_[0]), "");
  EXPECT_TRUE(loader.is_complete());
}

TEST_F(NodeTest, ARequestedSnapshotIsTakenOnlyIfNewEntriesWereApplied) {
  config_.snapshot_interval = std::chrono::seconds(10);
  lead_with_session();
  node_->request_snapshot();
  node_->wake();
  ASSERT_TRUE(storage_.snapshot_call_pending_);
  finish_snapshot();
  EXPECT_EQ(storage_.snapshot_->last.index, LogIndex(2));
  node_->request_snapshot();
  node_->wake();
  EXPECT_FALSE(storage_.snapshot_call_pending_) << "nothing was applied since";
  EXPECT_EQ(node_->raft().log().base_index(), LogIndex(0)) << "the rest is within the bound";
}

TEST_F(NodeTest, AFailedSnapshotWriteDoesNotStopTheNode) {
  lead_with_session();
  node_->request_snapshot();
  node_->wake();
  storage_.complete_snapshot(false);
  node_->wake();
  EXPECT_TRUE(has_note(NoteKind::snapshot_failed));
  EXPECT_TRUE(node_->running());
  EXPECT_FALSE(node_->raft().snapshot());
  increment_until(3);
  node_->request_snapshot();
  node_->wake();
  finish_snapshot();
  EXPECT_EQ(storage_.snapshot_->last.index, LogIndex(3));
}

// A snapshot of the state after entry 9, divided into pieces, as a leader would send it.
struct LeaderSnapshot {
  SnapshotId id;
  std::vector<std::string> pieces;
  uint64_t state_hash = 0;

  LeaderSnapshot() {
    ReplicatedState state = counter_state();
    for (uint64_t i = 1; i <= 9; ++i) {
      Entry entry{LogIndex(i), Term(1), LogTime(i), EntryType::kCommand, Bytes()};
      entry.data = i == 1 ? open_session_data()
                          : increment_data({.name = "c" + std::to_string(i % 4),
                                            .delta = 5,
                                            .session = SessionId(1),
                                            .sequence = i,
                                            .first_outstanding = 2});
      state.apply(entry);
    }
    state_hash = state.state_hash();
    SnapshotEncoder encoder(state, 1);
    while (!encoder.take_piece(pieces.emplace_back())) {
    }
    id.last = {LogIndex(9), Term(1), LogTime(9)};
    id.piece_count = pieces.size();
    for (const std::string& piece : pieces) id.hash = snapshot_hash(id.hash, piece);
  }
  SnapshotRequest piece(uint64_t number, uint64_t term = 1) const {
    SnapshotRequest request;
    request.term = Term(term);
    request.id = id;
    request.piece = number;
    request.round = 3;
    request.sent_at = Time(Duration(77));
    request.data = Bytes(std::string_view(pieces[number]));
    return request;
  }
};

// It has applied nothing of which it could take its own, so nothing else can make room.
TEST_F(NodeTest, AFollowerWithAFullDiskTakesTheLeadersSnapshot) {
  start();
  follow(2);
  storage_.full_ = true;
  receive(2, LeaderSnapshot().piece(0));
  storage_.complete_snapshot();
  node_->wake();
  const auto* reply = last_sent_to<SnapshotReply>(2);
  ASSERT_NE(reply, nullptr);
  EXPECT_EQ(reply->next_piece, 1u);
}

TEST_F(NodeTest, ALeadersSnapshotReplacesLogAndState) {
  start();
  follow(2);
  const LeaderSnapshot snapshot;
  ASSERT_GE(snapshot.pieces.size(), 3u);
  for (uint64_t number = 0; number < snapshot.pieces.size(); ++number) {
    receive(2, snapshot.piece(number));
    EXPECT_EQ(node_->state().applied_index(), LogIndex(0));
    storage_.complete_snapshot();
    node_->wake();
    if (number + 1 == snapshot.pieces.size()) break;
    const auto* reply = last_sent_to<SnapshotReply>(2);
    ASSERT_NE(reply, nullptr);
    EXPECT_EQ(reply->next_piece, number + 1);
    EXPECT_EQ(reply->id, snapshot.id);
    EXPECT_EQ(reply->round, 3u);
    EXPECT_EQ(reply->sent_at, Time(Duration(77)));
  }
  network_.sent_.clear();
  ASSERT_TRUE(storage_.finishing_) << "all is written: made durable now";
  EXPECT_EQ(last_sent_to<AppendReply>(2), nullptr) << "not acknowledged before it is durable";
  finish_snapshot();
  EXPECT_TRUE(has_note(NoteKind::snapshot_installed));
  EXPECT_EQ(node_->state().applied_index(), LogIndex(9));
  EXPECT_EQ(node_->state().state_hash(), snapshot.state_hash);
  EXPECT_EQ(node_->raft().commit_index(), LogIndex(9));
  EXPECT_EQ(storage_.writes_.back().reset, snapshot.id.last);
  EXPECT_EQ(last_sent_to<AppendReply>(2), nullptr)
      << "the log on disk must refer to the snapshot first";
  sync();
  ASSERT_NE(last_sent_to<AppendReply>(2), nullptr);
  EXPECT_EQ(last_sent_to<AppendReply>(2)->match_index, LogIndex(9));
  // After it has installed the snapshot, the node must accept the log entries that follow it.
  AppendRequest append;
  append.term = Term(1);
  append.prev_log_index = LogIndex(9);
  append.prev_log_term = Term(1);
  append.commit_index = LogIndex(10);
  append.entries = {Entry{LogIndex(10), Term(1), LogTime(10), EntryType::kNoop, Bytes()}};
  receive(2, append);
  apply_all();
  EXPECT_EQ(node_->state().applied_index(), LogIndex(10));
}

// A node must ignore a snapshot that is labelled with the wrong log index or hash. Installing it
// would break the node's log, and make the next restart fail.
TEST_F(NodeTest, ASnapshotWithAWrongIndexOrHashIsIgnored) {
  start();
  follow(2);
  for (const bool wrong_index : {true, false}) {
    LeaderSnapshot snapshot;
    if (wrong_index) snapshot.id.last.index = LogIndex(12);
    if (!wrong_index) ++snapshot.id.hash;
    for (uint64_t number = 0; number < snapshot.pieces.size(); ++number) {
      receive(2, snapshot.piece(number));
      storage_.complete_snapshot();
      node_->wake();
    }
    EXPECT_TRUE(has_note(NoteKind::impossible_snapshot));
    EXPECT_FALSE(storage_.finishing_);
  }
  EXPECT_FALSE(storage_.snapshot_);
}

TEST_F(NodeTest, ANodeRefusesToStartFromAnUnknownSnapshotFormat) {
  LeaderSnapshot snapshot;
  // The third byte of a snapshot contains the number of its format. Set it to 99, a format that
  // this release does not know.
  snapshot.pieces[0][2] = 99;
  storage_.recovered_.outcome = Recovered::Outcome::kIntact;
  storage_.recovered_.base = snapshot.id.last;
  storage_.recovered_.snapshot = snapshot.id;
  storage_.recovered_.pieces = snapshot.pieces;
  start();
  EXPECT_FALSE(node_->running());
  EXPECT_NE(node_->message().find("the snapshot has format 99"), std::string::npos)
      << node_->message();
}

// ---- Increments that arrive together share a log entry

TEST_F(NodeTest, QueuedIncrementsShareAnEntryButGetSeparateAnswers) {
  lead_with_session();
  queue_increment(1, 5);
  queue_increment(2, 7);
  queue_increment(3, 11);
  node_->wake();
  EXPECT_TRUE(has_note(NoteKind::commands_share_entry));
  EXPECT_EQ(node_->raft().log().last_index(), LogIndex(3));
  EXPECT_EQ(node_->waiting_count(), 3u);
  sync_all();
  acknowledge(3);
  EXPECT_EQ(value(1), 5);
  EXPECT_EQ(value(2), 12);
  EXPECT_EQ(value(3), 23);
  EXPECT_EQ(node_->waiting_count(), 0u);
  EXPECT_EQ(node_->applied_count(), 4u);
}

TEST_F(NodeTest, TheNumberOfCommandsPerEntryIsLimited) {
  config_.entry_command_count_max = 2;
  lead_with_session();
  for (uint64_t i = 1; i <= 5; ++i) queue_increment(i, 1);
  node_->wake();
  EXPECT_EQ(node_->raft().log().last_index(), LogIndex(5));
  sync_all();
  acknowledge(5);
  for (uint64_t i = 1; i <= 5; ++i) EXPECT_EQ(value(i), static_cast<int64_t>(i));
}

// The leader packs many increments into one log entry, but begins a new entry after 16 KiB, so that
// an entry stays much smaller than a log file. The test uses long counter names to reach the limit
// quickly.
TEST_F(NodeTest, TheLeaderBeginsANewEntryAfter16KiB) {
  lead_with_session();
  for (uint64_t i = 1; i <= 64; ++i) {
    queue_request(i, increment_request(1, i, std::string(255, 'x')));
  }
  node_->wake();
  const Log& log = node_->raft().log();
  EXPECT_EQ(log.last_index(), LogIndex(4));
  EXPECT_LT(log.at(LogIndex(3)).data.size(), (16u << 10) + 512);
  EXPECT_EQ(node_->proposed_count(), 65u);
}

TEST_F(NodeTest, OpenSessionGetsItsOwnEntryInArrivalOrder) {
  lead_with_session();
  queue_increment(1, 5);
  queue_request(2, OpenSessionRequest{});
  queue_increment(3, 7);
  node_->wake();
  EXPECT_EQ(node_->raft().log().last_index(), LogIndex(5));
  sync_all();
  acknowledge(5);
  EXPECT_EQ(value(1), 5);
  EXPECT_EQ(answer(2)->index, LogIndex(4)) << "a session's id is the index of its entry";
  EXPECT_EQ(value(3), 12);
}

TEST_F(NodeTest, AllIncrementsOfAnEntryTimeOutTogether) {
  lead_with_session();
  queue_increment(1, 5);
  queue_increment(2, 7);
  node_->wake();
  sync_all();
  advance_time(milliseconds(100));
  acknowledge(2);
  queue_increment(3, 11);
  node_->wake();
  sync_all();
  advance_time(milliseconds(200));
  expect_answer(1, Outcome::kUnknown, Reason::kTimedOut);
  expect_answer(2, Outcome::kUnknown, Reason::kTimedOut);
  acknowledge(4);
  EXPECT_EQ(value(3), 23);
}

TEST_F(NodeTest, AllIncrementsOfARefusedEntryEndAsNotApplied) {
  lead_with_session();
  node_->request_transfer(NodeId(3));
  node_->wake();
  queue_increment(1, 5);
  queue_increment(2, 7);
  node_->wake();
  expect_answer(1, Outcome::kNotApplied, Reason::kTransfer);
  expect_answer(2, Outcome::kNotApplied, Reason::kTransfer);
  EXPECT_EQ(node_->waiting_count(), 0u);
}

// ---- A follower acknowledges entries before it applies them

// Gives the node under test an append from its leader, n2. The append contains the entry `index`,
// and says that all entries up to `commit` are committed.
void NodeTest::append_and_commit(uint64_t index, uint64_t commit) {
  AppendRequest append;
  append.term = Term(1);
  append.prev_log_index = LogIndex(index - 1);
  append.prev_log_term = Term(index > 1 ? 1 : 0);
  append.commit_index = LogIndex(commit);
  append.entries = {Entry{LogIndex(index), Term(1), LogTime(index), EntryType::kNoop, Bytes()}};
  receive(2, append);
}

TEST_F(NodeTest, AFollowerAcknowledgesEntriesBeforeItAppliesThem) {
  start();
  follow(2);
  append_and_commit(1, 1);
  EXPECT_EQ(node_->state().applied_index(), LogIndex(0)) << "its write comes first";
  advance_time(milliseconds(1));
  EXPECT_EQ(node_->state().applied_index(), LogIndex(0));
  EXPECT_GT(clock_.deadline_, clock_.now_) << "nothing to be done meanwhile";
  sync();
  ASSERT_NE(last_sent_to<AppendReply>(2), nullptr);
  EXPECT_EQ(last_sent_to<AppendReply>(2)->match_index, LogIndex(1));
  EXPECT_EQ(node_->state().applied_index(), LogIndex(0)) << "the answer leaves first";
  EXPECT_EQ(clock_.deadline_, clock_.now_) << "then it is applied at once";
  node_->wake();
  EXPECT_EQ(node_->state().applied_index(), LogIndex(1));
  EXPECT_GT(clock_.deadline_, clock_.now_);
}

TEST_F(NodeTest, ABusyFollowerAppliesWhileItsNextWriteIsInFlight) {
  start();
  follow(2);
  append_and_commit(1, 1);
  append_and_commit(2, 1);
  EXPECT_EQ(node_->state().applied_index(), LogIndex(0));
  sync();
  ASSERT_TRUE(storage_.in_flight_) << "the next write has begun";
  EXPECT_EQ(node_->state().applied_index(), LogIndex(1));
}

TEST_F(NodeTest, AFollowerWithNothingToWriteAppliesAtOnce) {
  start();
  follow(2);
  append_and_commit(1, 0);
  sync();
  AppendRequest heartbeat;
  heartbeat.term = Term(1);
  heartbeat.prev_log_index = LogIndex(1);
  heartbeat.prev_log_term = Term(1);
  heartbeat.commit_index = LogIndex(1);
  receive(2, heartbeat);
  EXPECT_EQ(node_->state().applied_index(), LogIndex(1));
}

TEST_F(NodeTest, ALeaderAppliesWithoutWaitingForItsOwnWrite) {
  lead_with_session();
  increment(1);
  acknowledge(3);
  AppendReply reply;
  reply.term = Term(1);
  reply.success = true;
  reply.match_index = LogIndex(3);
  reply.sent_at = clock_.now_;
  receive(3, reply);
  ASSERT_TRUE(storage_.in_flight_) << "the others are a quorum without it";
  expect_answer(1, Outcome::kOk, Reason::kNone);
}

// A follower normally waits a little before it applies committed entries. It must not wait if a
// client is about to read their effects.
TEST_F(NodeTest, AFollowerAppliesAtOnceIfAReadNeedsTheEntry) {
  start();
  follow(2);
  append_and_commit(1, 0);
  sync();
  // A client wants to read from this follower. The follower cannot know whether its data is up to
  // date. So it must ask the leader, node 2.
  request(7, ReadIndexRequest{});
  const auto* asked = last_sent_to<ClientRequest>(2);
  ASSERT_NE(asked, nullptr);
  receive(2, ClientResponse{.request_id = asked->request_id, .index = LogIndex(1)});
  append_and_commit(2, 1);
  ASSERT_TRUE(storage_.in_flight_);
  EXPECT_EQ(node_->state().applied_index(), LogIndex(1));
  append_and_commit(3, 2);
  EXPECT_EQ(node_->state().applied_index(), LogIndex(1)) << "nobody asked for more";
}

TEST_F(NodeTest, AFollowersApplyDoesNotWaitForADiskThatHangs) {
  start();
  follow(2);
  append_and_commit(1, 1);
  advance_time(config_.raft.heartbeat_interval - milliseconds(1));
  EXPECT_EQ(node_->state().applied_index(), LogIndex(0));
  advance_time(milliseconds(1));
  EXPECT_EQ(node_->state().applied_index(), LogIndex(1));
}

TEST_F(NodeTest, AFollowerWithAFullDiskAppliesAtOnce) {
  start();
  follow(2);
  storage_.full_ = true;
  append_and_commit(1, 1);
  ASSERT_TRUE(storage_.in_flight_) << "a no-op uses the reserve";
  EXPECT_EQ(node_->state().applied_index(), LogIndex(1));
}

TEST_F(NodeTest, AFollowerThatCannotStoreItsReadIndexForwardsTheRead) {
  start();
  follow(2);
  storage_.full_ = true;
  const auto read_from_behind = [&](uint64_t id) {
    get(id);
    receive(2, read_index_response(last_sent_to<ClientRequest>(2)->request_id, 7));
    const ClientRequest& forwarded = *last_sent_to<ClientRequest>(2);
    EXPECT_TRUE(std::holds_alternative<QueryRequest>(forwarded.operation));
    return forwarded.request_id;
  };
  ClientResponse response = ok_response(read_from_behind(1), 5);
  response.age = milliseconds(1);
  receive(2, response);
  EXPECT_EQ(answer(1)->age, kAgeUnknown);
  expect_answer(1, Outcome::kOk, Reason::kNone);
  EXPECT_EQ(first_answer(answer(1)->reply).value, 5);

  read_from_behind(2);
  advance_time(config_.request_timeout);
  expect_answer(2, Outcome::kNotApplied, Reason::kTimedOut);
}

TEST_F(NodeTest, AFollowerThatCatchesUpAppliesAtOnce) {
  start();
  follow(2);
  AppendRequest append;
  append.term = Term(1);
  append.commit_index = LogIndex(65);
  for (uint64_t index = 1; index <= 65; ++index) {
    append.entries.push_back({LogIndex(index), Term(1), LogTime(index), EntryType::kNoop, Bytes()});
  }
  receive(2, append);
  ASSERT_TRUE(storage_.in_flight_);
  EXPECT_EQ(node_->state().applied_index(), LogIndex(65));
}

// Pieces of an older snapshot may arrive after a newer snapshot was installed. The node must ignore
// them. If the older snapshot replaced the newer one, the log entries between the two would be
// missing.
TEST_F(NodeTest, ALatePieceOfAnOlderSnapshotIsIgnored) {
  start();
  follow(2);
  const LeaderSnapshot snapshot;
  SnapshotRequest older = snapshot.piece(0);
  older.id.last.index = LogIndex(5);
  for (uint64_t number = 0; number < snapshot.pieces.size(); ++number) {
    receive(2, snapshot.piece(number));
    storage_.complete_snapshot();
    if (number + 1 < snapshot.pieces.size()) node_->wake();
  }
  node_->wake();
  ASSERT_TRUE(storage_.finishing_);
  storage_.complete_snapshot();
  // The node has received a whole snapshot and is about to install it. Now a late message from an
  // older snapshot arrives. This must not prevent the installation.
  receive(2, older);
  EXPECT_TRUE(has_note(NoteKind::snapshot_installed));
  EXPECT_FALSE(storage_.snapshot_call_pending_);
  EXPECT_EQ(storage_.snapshot_, snapshot.id);
}

TEST_F(NodeTest, ASnapshotTransferResumesUnderANewLeader) {
  start();
  follow(2);
  const LeaderSnapshot snapshot;
  receive(2, snapshot.piece(0));
  storage_.complete_snapshot();
  node_->wake();
  follow(3, 2);
  receive(3, snapshot.piece(0, 2));
  EXPECT_TRUE(storage_.writing_pieces_.size() == 1) << "it has that one";
  ASSERT_NE(last_sent_to<SnapshotReply>(3), nullptr);
  EXPECT_EQ(last_sent_to<SnapshotReply>(3)->next_piece, 1u);
  receive(3, snapshot.piece(1, 2));
  storage_.complete_snapshot();
  node_->wake();
  EXPECT_EQ(last_sent_to<SnapshotReply>(3)->next_piece, 2u);
}

TEST_F(NodeTest, AFollowerAsksForTheFirstPieceOfAnUnknownSnapshot) {
  start();
  follow(2);
  receive(2, LeaderSnapshot().piece(1));
  EXPECT_FALSE(storage_.snapshot_call_pending_);
  ASSERT_NE(last_sent_to<SnapshotReply>(2), nullptr);
  EXPECT_EQ(last_sent_to<SnapshotReply>(2)->next_piece, 0u);
}

TEST_F(NodeTest, AFollowerSkipsASnapshotOfEntriesItHasCommitted) {
  start();
  AppendRequest append;
  append.term = Term(1);
  append.commit_index = LogIndex(9);
  for (uint64_t i = 1; i <= 9; ++i) {
    append.entries.push_back({LogIndex(i), Term(1), LogTime(i), EntryType::kNoop, Bytes()});
  }
  receive(2, append);
  sync_all();
  network_.sent_.clear();
  receive(2, LeaderSnapshot().piece(0));
  EXPECT_TRUE(has_note(NoteKind::snapshot_piece_not_wanted));
  ASSERT_NE(last_sent_to<AppendReply>(2), nullptr);
  EXPECT_EQ(last_sent_to<AppendReply>(2)->match_index, LogIndex(9));
  EXPECT_FALSE(storage_.snapshot_call_pending_);
}

TEST_F(NodeTest, AFollowerThatNeedsCompactedEntriesGetsTheSnapshotPieceByPiece) {
  config_.kept_log_bytes = 0;
  config_.snapshot_piece_bytes = 1;
  lead_with_session();
  increment_until(6);
  node_->request_snapshot();
  node_->wake();
  finish_snapshot();
  ASSERT_EQ(node_->raft().log().base_index(), LogIndex(6));
  // n3 has an empty log, and the leader has already deleted the entries that n3 needs. So the
  // leader reads its snapshot in order to send it.
  while (storage_.reads_.empty()) advance_time(config_.raft.heartbeat_interval);
  EXPECT_EQ(last_sent_to<SnapshotRequest>(3), nullptr) << "not before it is read";
  storage_.complete_reads();
  for (uint64_t piece = 0; piece < storage_.pieces_.size(); ++piece) {
    const auto* sent = last_sent_to<SnapshotRequest>(3);
    ASSERT_NE(sent, nullptr);
    EXPECT_EQ(sent->piece, piece);
    EXPECT_EQ(sent->data.view(), storage_.pieces_[piece]);
    // The leader must report how many pieces of the snapshot n3 has received, so that an
    // administrator can follow the progress.
    const Raft::Follower follower = node_->raft().followers()[1];
    EXPECT_EQ(follower.received_piece_count, piece);
    EXPECT_EQ(follower.piece_count, storage_.pieces_.size());
    if (piece + 1 == storage_.pieces_.size()) break;
    advance_time(milliseconds(10));
    EXPECT_TRUE(storage_.reads_.empty()) << "one at a time";
    const SnapshotReply reply{Term(1), sent->id, piece + 1, sent->round, sent->sent_at};
    receive(3, reply);
    ASSERT_EQ(storage_.reads_.size(), 1u);
    storage_.complete_reads();
    advance_time(milliseconds(1));
    receive(3, reply);
    EXPECT_TRUE(storage_.reads_.empty()) << "a copy of the answer asks for nothing new";
  }
  // n3 does not answer, so after a while the leader sends the last piece of the snapshot again.
  network_.sent_.clear();
  advance_time(config_.raft.election_timeout_min / 2);
  keep_leading();
  advance_time(config_.raft.election_timeout_min / 2 + milliseconds(1));
  storage_.complete_reads();
  ASSERT_NE(last_sent_to<SnapshotRequest>(3), nullptr);
  EXPECT_EQ(last_sent_to<SnapshotRequest>(3)->piece, storage_.pieces_.size() - 1);
  // n3 reports that it has the whole snapshot, so the leader continues with log entries.
  AppendReply done;
  done.term = Term(1);
  done.success = true;
  done.match_index = LogIndex(6);
  done.prev_log_index = LogIndex(6);
  done.sent_at = clock_.now_;
  receive(3, done);
  EXPECT_TRUE(has_note(NoteKind::pipelining));
  increment(7777, 1, 50);
  EXPECT_EQ(last_sent_to<AppendRequest>(3)->entries.size(), 1u);
}

TEST_F(NodeTest, ALeadersSnapshotThatCannotBeReadIsTakenAgain) {
  config_.kept_log_bytes = 0;
  lead_with_session();
  increment_until(6);
  node_->request_snapshot();
  node_->wake();
  finish_snapshot();
  while (storage_.reads_.empty()) advance_time(config_.raft.heartbeat_interval);
  storage_.pieces_[0].clear();  // on the leader's disk, the piece that n3 needs is damaged
  storage_.complete_reads();
  node_->wake();
  EXPECT_TRUE(has_note(NoteKind::snapshot_unreadable));
  EXPECT_EQ(last_sent_to<SnapshotRequest>(3), nullptr);
  ASSERT_TRUE(storage_.snapshot_call_pending_) << "another one";
  finish_snapshot();
  while (storage_.reads_.empty()) {
    advance_time(config_.raft.heartbeat_interval);
    keep_leading();
  }
  storage_.complete_reads();
  ASSERT_NE(last_sent_to<SnapshotRequest>(3), nullptr);
  EXPECT_FALSE(last_sent_to<SnapshotRequest>(3)->data.view().empty());
}

TEST_F(NodeTest, ConfigErrorDescribesInvalidOptions) {
  EXPECT_EQ(config_error(config_), "");
  NodeConfig config = config_;
  config.waiting_count_max = 0;
  EXPECT_NE(config_error(config).find("wait"), std::string::npos);
  config = config_;
  config.request_timeout = Duration(0);
  EXPECT_NE(config_error(config).find("request timeout"), std::string::npos);
  config = config_;
  config.identity.node_id = NodeId(2);
  EXPECT_NE(config_error(config).find("differs from the Raft id"), std::string::npos);
  config = config_;
  config.session_count_max = 0;
  EXPECT_NE(config_error(config).find("session"), std::string::npos);
}

TEST_F(NodeTest, SlowQueriesAreSpreadOverSeveralWakeUps) {
  lead_with_session();
  for (uint64_t id = 1; id <= 5; ++id) queue_request(id, QueryRequest{value_query("hits")});
  node_->wake();
  clock_.tick_ = milliseconds(3);
  keep_leading();
  for (const size_t waiting_count : {3U, 1U}) {
    EXPECT_EQ(node_->waiting_count(), waiting_count);
    EXPECT_LE(clock_.deadline_, clock_.now_);
    EXPECT_EQ(node_->last_longest_call().time, milliseconds(3));
    node_->wake();
  }
  for (uint64_t id = 1; id <= 5; ++id) EXPECT_EQ(answer(id)->outcome, Outcome::kOk);
}

TEST_F(NodeTest, NobodySeesTheStateWithinASlowEntry) {
  config_.splits_entries = true;
  lead_with_session();
  for (uint64_t id = 1; id <= 3; ++id) queue_increment(id, 1);
  node_->wake();
  sync_all();
  clock_.tick_ = milliseconds(6);
  acknowledge(3);
  EXPECT_EQ(node_->last_longest_call().entry, LogIndex(3));
  node_->request_snapshot();
  EXPECT_FALSE(node_->begin_export(100));
  request(9, QueryRequest{.query = value_query("hits"), .at_least = {Term(1), LogIndex(2)}});
  EXPECT_TRUE(node_->state().is_within_entry());
  EXPECT_EQ(node_->waiting_count(), 4U);
  EXPECT_FALSE(storage_.snapshot_call_pending_);
  EXPECT_LE(clock_.deadline_, clock_.now_);
  node_->wake();
  EXPECT_EQ(answer(3)->reply, ok_response(3, 3).reply);
  EXPECT_EQ(answer(9)->index, LogIndex(3));
  node_->wake();
  EXPECT_EQ(storage_.writing_.last.index, LogIndex(3));
}

}  // namespace
}  // namespace tally
