// Unit tests for Client. Each test starts an operation, fakes the cluster's replies, and checks the
// outcome that Client reports.
#include "core/client/client.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

namespace tally {
namespace {

using std::chrono::milliseconds;

class ClientTest : public ::testing::Test {
 protected:
  ClientTest() {
    config_.nodes = {NodeId(1), NodeId(2), NodeId(3)};
    config_.attempt_timeout = milliseconds(100);
    config_.operation_timeout = milliseconds(1000);
    config_.backoff = milliseconds(20);
    client_.emplace(config_);
  }

  // ---- What the user of the client asks for

  void execute(uint64_t id) { client_->start(now_, id, Client::Execute{Bytes("add 1")}); }
  void query(uint64_t id) { client_->start(now_, id, Client::Query{"how many?"}); }
  void advance_time(Duration time) {
    now_ += time;
    client_->wake(now_);
  }
  // Advances time to the client's next deadline, and wakes the client. Fails the test if the
  // deadline is more than `limit` away.
  void advance_to_deadline(Duration limit = milliseconds(100)) {
    ASSERT_LE(client_->deadline(), now_ + limit);
    advance_time(client_->deadline() - now_);
  }

  // ---- What the nodes do

  Client::Send take_send() {
    EXPECT_FALSE(client_->sends().empty()) << "nothing was sent";
    if (client_->sends().empty()) return {};
    Client::Send send = client_->sends().front();
    client_->sends().erase(client_->sends().begin());
    return send;
  }
  void answer(const Client::Send& send, Outcome outcome, Reason reason = Reason::kNone,
              uint64_t index = 0, NodeId hint = kNoNode) {
    ClientResponse response;
    response.request_id = send.request.request_id;
    response.outcome = outcome;
    response.reason = reason;
    response.index = LogIndex(index);
    response.reply = "reply at " + std::to_string(index);
    response.leader_hint = hint;
    client_->on_response(now_, send.to, response);
  }
  void open_session(uint64_t session = 2) {
    const Client::Send send = take_send();
    EXPECT_TRUE(std::holds_alternative<OpenSessionRequest>(send.request.operation));
    answer(send, Outcome::kOk, Reason::kNone, session);
  }
  // Starts a command and returns the request that the client sends for it. Opens a session first
  // if there is none.
  Client::Send execute_and_take_send(uint64_t id = 1) {
    execute(id);
    if (client_->session() == SessionId(0)) open_session();
    return take_send();
  }
  Client::Send expect_close_request(SessionId session) {
    const Client::Send send = take_send();
    const auto* close = std::get_if<CloseSessionRequest>(&send.request.operation);
    EXPECT_TRUE(close != nullptr && close->session == session);
    return send;
  }
  static const ExecuteRequest& request_in(const Client::Send& send) {
    return std::get<ExecuteRequest>(send.request.operation);
  }
  bool has_sent_nothing() { return client_->sends().empty(); }

  // ---- What the client reports to its user

  void expect_no_result() { EXPECT_TRUE(client_->results().empty()); }
  void expect_done(uint64_t id, Outcome outcome, Reason reason = Reason::kNone) {
    ASSERT_FALSE(client_->results().empty()) << "operation " << id << " is not done";
    const Client::Done done = client_->results().front();
    client_->results().erase(client_->results().begin());
    EXPECT_EQ(done.operation_id, id);
    EXPECT_EQ(to_string(done.outcome), to_string(outcome));
    EXPECT_EQ(to_string(done.reason), to_string(reason));
    index_ = done.index;
    reply_ = done.reply;
    first_sent_at_ = done.first_sent_at;
  }

  ClientConfig config_;
  std::optional<Client> client_;
  Time now_{std::chrono::hours(3)};
  LogIndex index_;
  std::string reply_;
  std::optional<Time> first_sent_at_;
};

// ---- Commands with a key, which need no session

TEST_F(ClientTest, ACommandWithAKeyNeedsNoSession) {
  const Client::Execute::Keyed key{{1, 2}, std::chrono::hours(1)};
  client_->start(now_, 1, Client::Execute{Bytes("add 1"), key});
  const Client::Send first = take_send();
  const auto& request = std::get<ExecuteOnceRequest>(first.request.operation);
  EXPECT_EQ(request.key, (Bits128{1, 2}));
  EXPECT_EQ(request.lifetime, std::chrono::hours(1));
  EXPECT_EQ(request.command.view(), "add 1");
  answer(first, Outcome::kUnknown, Reason::kLeadershipLost);
  advance_to_deadline();
  const Client::Send second = take_send();
  EXPECT_EQ(std::get<ExecuteOnceRequest>(second.request.operation).key, request.key);
  answer(second, Outcome::kRejected, Reason::kOtherCommand, 9);
  expect_done(1, Outcome::kRejected, Reason::kOtherCommand);
}

TEST_F(ClientTest, AFullTableOfKeysIsReportedAtOnce) {
  client_->start(
      now_, 1,
      Client::Execute{Bytes("add 1"), Client::Execute::Keyed{{1, 2}, std::chrono::hours(1)}});
  answer(take_send(), Outcome::kNotApplied, Reason::kKeysFull);
  expect_done(1, Outcome::kNotApplied, Reason::kKeysFull);
}

// The first attempt to execute a command ends as "unknown". The second attempt finds the table of
// idempotency keys full, and ends as "not applied". The client must not report "not applied",
// because the first attempt may have succeeded.
TEST_F(ClientTest, AFullTableOfKeysDoesNotHideAnEarlierAttempt) {
  client_->start(
      now_, 1,
      Client::Execute{Bytes("add 1"), Client::Execute::Keyed{{1, 2}, std::chrono::hours(1)}});
  answer(take_send(), Outcome::kUnknown, Reason::kLeadershipLost);
  advance_to_deadline();
  answer(take_send(), Outcome::kNotApplied, Reason::kKeysFull);
  expect_no_result();
}

// The client must not retry when the leader says that its table of idempotency keys is full,
// because the table may stay full for days.
TEST_F(ClientTest, ARefusedKeyIsReportedAtOnceEvenIfTheOutcomeIsUnknown) {
  client_->start(
      now_, 1,
      Client::Execute{Bytes("add 1"), Client::Execute::Keyed{{1, 2}, std::chrono::hours(1)}});
  // A follower has forwarded the request, and the leader has refused it because its table of
  // idempotency keys is full. The follower still answers "unknown", because the leader might
  // execute a second copy that the network has made.
  answer(take_send(), Outcome::kUnknown, Reason::kKeysFull, 7);
  // The answer contains a log index (7), which shows that the leader itself has refused the
  // request. So the client must stop retrying, and return the error to its caller.
  expect_done(1, Outcome::kUnknown, Reason::kKeysFull);
}

Client::Execute keyed_for(Duration lifetime) {
  return {Bytes("add 1"), Client::Execute::Keyed{{1, 2}, lifetime}};
}

TEST_F(ClientTest, AShortLivedKeyGetsNoSecondCopyButWaitsForTheAnswer) {
  client_->start(now_, 1, keyed_for(kRepeatedKeyLifetimeMin - Duration(1)));
  const Client::Send only = take_send();
  advance_time(milliseconds(900));
  EXPECT_TRUE(client_->sends().empty());
  expect_no_result();
  answer(only, Outcome::kOk, Reason::kNone, 9);
  expect_done(1, Outcome::kOk, Reason::kNone);
}

TEST_F(ClientTest, AShortLivedKeyEndsAsUnknownIfItsOnlyCopyIsInDoubt) {
  client_->start(now_, 1, keyed_for(std::chrono::seconds(3)));
  answer(take_send(), Outcome::kNotApplied, Reason::kNotLeader);
  advance_to_deadline();
  client_->on_connection_lost(now_, take_send().to);
  advance_to_deadline();
  EXPECT_TRUE(client_->sends().empty());
  expect_done(1, Outcome::kUnknown, Reason::kTimedOut);
}

TEST_F(ClientTest, NoAttemptIsMadeInTheSecondHalfOfAKeysLifetime) {
  client_->set_timeouts(milliseconds(100), std::chrono::hours(1));
  client_->start(now_, 1, keyed_for(kRepeatedKeyLifetimeMin));
  take_send();
  advance_time(kRepeatedKeyLifetimeMin / 2);
  answer(take_send(), Outcome::kNotApplied, Reason::kNotLeader);
  advance_to_deadline();
  EXPECT_TRUE(client_->sends().empty());
  expect_done(1, Outcome::kUnknown, Reason::kTimedOut);
}

// ---- Fallbacks

TEST_F(ClientTest, ACommandThatIsTooNewIsReplacedOnceUnderTheSameNumber) {
  client_->start(now_, 1, Client::Execute{.command = Bytes("new"), .fallback = Bytes("old")});
  open_session();
  const Client::Send first = take_send();
  EXPECT_EQ(request_in(first).command.view(), "new");
  answer(first, Outcome::kRejected, Reason::kNotUpdated);
  const Client::Send second = take_send();
  EXPECT_EQ(request_in(second).command.view(), "old");
  EXPECT_EQ(request_in(second).sequence, request_in(first).sequence);
  answer(second, Outcome::kRejected, Reason::kNotUpdated);
  expect_done(1, Outcome::kNotApplied, Reason::kNotUpdated);
}

TEST_F(ClientTest, AFallbackDoesNotHideAnEarlierAttempt) {
  client_->start(now_, 1, Client::Execute{.command = Bytes("new"), .fallback = Bytes("old")});
  open_session();
  answer(take_send(), Outcome::kUnknown, Reason::kLeadershipLost);
  advance_to_deadline();
  answer(take_send(), Outcome::kRejected, Reason::kNotUpdated);
  answer(take_send(), Outcome::kNotApplied, Reason::kNotLeader);
  advance_time(milliseconds(1000));
  expect_done(1, Outcome::kUnknown, Reason::kTimedOut);
}

// ---- Chains

class ChainTest : public ClientTest {
 protected:
  ChainTest() {
    std::vector<Client::Operation> operations;
    for (const char* command : {"a", "b", "c"}) {
      operations.emplace_back(
          Client::Execute{Bytes(command), Client::Execute::Keyed{{1, 2}, std::chrono::hours(1)}});
    }
    client_->start_chain(now_, 1, operations);
  }
  // Takes all sends, and returns their commands. A '+' joins one to the one that it follows.
  std::string take_sends() {
    sent_ = std::exchange(client_->sends(), {});
    std::string text;
    for (const Client::Send& send : sent_) {
      text += send.request.follows_previous ? "+" : " ";
      text += command_in(send.request)->view();
    }
    return text;
  }
  std::vector<Client::Send> sent_;
};

TEST_F(ChainTest, IsSentAgainInOnePiece) {
  for (int attempt = 0; attempt < 4; ++attempt) {
    ASSERT_EQ(take_sends(), " a+b+c");
    for (const Client::Send& send : sent_) answer(send, Outcome::kNotApplied, Reason::kNotLeader);
    advance_to_deadline(milliseconds(400));
  }
}

TEST_F(ChainTest, ARefusedRequestWaitsForTheOneBefore) {
  take_sends();
  answer(sent_[1], Outcome::kNotApplied, Reason::kBusy);
  answer(sent_[2], Outcome::kNotApplied, Reason::kBusy);
  advance_time(milliseconds(90));
  EXPECT_TRUE(client_->sends().empty());
  EXPECT_GT(client_->next_wake_at(), now_);
  answer(sent_[0], Outcome::kOk, Reason::kNone, 9);
  EXPECT_EQ(take_sends(), " b+c");
}

// ---- Full disks

TEST_F(ClientTest, FullDisksEndACommandAtTheSecondRefusal) {
  answer(execute_and_take_send(), Outcome::kNotApplied, Reason::kDiskFull);
  expect_no_result();
  advance_to_deadline();
  answer(take_send(), Outcome::kNotApplied, Reason::kDiskFull);
  expect_done(1, Outcome::kNotApplied, Reason::kDiskFull);
}

TEST_F(ClientTest, FullDisksEndTheCommandsThatWaitForASession) {
  execute(1);
  answer(take_send(), Outcome::kNotApplied, Reason::kDiskFull);
  advance_to_deadline();
  answer(take_send(), Outcome::kNotApplied, Reason::kDiskFull);
  expect_done(1, Outcome::kNotApplied, Reason::kDiskFull);
  EXPECT_EQ(client_->deadline(), kNever);
}

TEST_F(ClientTest, FullDisksLeaveACommandThatWasUnderWayUnknown) {
  answer(execute_and_take_send(), Outcome::kUnknown, Reason::kLeadershipLost);
  for (int i = 0; i < 2; ++i) {
    advance_to_deadline();
    answer(take_send(), Outcome::kNotApplied, Reason::kDiskFull);
  }
  expect_done(1, Outcome::kUnknown, Reason::kDiskFull);
}

// ---- Sessions

TEST_F(ClientTest, OneSessionIsOpenedForTheFirstCommands) {
  execute(1);
  execute(2);
  open_session(7);
  EXPECT_EQ(client_->session(), SessionId(7));
  const Client::Send first = take_send();
  const Client::Send second = take_send();
  EXPECT_TRUE(has_sent_nothing());
  EXPECT_EQ(request_in(first).session, SessionId(7));
  EXPECT_EQ(request_in(first).sequence, 1u);
  EXPECT_EQ(request_in(second).sequence, 2u);
  EXPECT_NE(first.request.request_id, second.request.request_id);
}

TEST_F(ClientTest, AFullSessionWindowWaitsForItsOldestCommand) {
  config_.operations_max = kSessionWindow;
  client_.emplace(config_);
  execute(1);
  open_session();
  std::vector<Client::Send> sends{take_send()};
  for (uint64_t id = 2; id <= kSessionWindow; ++id) sends.push_back(execute_and_take_send(id));
  EXPECT_FALSE(client_->has_room());
  for (size_t i = 1; i < sends.size(); ++i) answer(sends[i], Outcome::kOk);
  EXPECT_EQ(client_->open_count(), 1u);
  EXPECT_FALSE(client_->has_room());
  answer(sends[0], Outcome::kOk);
  EXPECT_TRUE(client_->has_room());
  const Client::Send next = execute_and_take_send(kSessionWindow + 1);
  EXPECT_EQ(request_in(next).sequence - request_in(next).first_outstanding, 0u);
}

TEST_F(ClientTest, WithoutRetriesARefusalIsFinalUnlessAnAttemptIsUnknown) {
  config_.retry = false;
  client_.emplace(config_);
  answer(execute_and_take_send(1), Outcome::kNotApplied, Reason::kBusy);
  expect_done(1, Outcome::kNotApplied, Reason::kBusy);
  answer(execute_and_take_send(2), Outcome::kUnknown, Reason::kLeadershipLost);
  expect_no_result();
  advance_to_deadline();
  answer(take_send(), Outcome::kNotApplied, Reason::kBusy);
  expect_no_result();
}

TEST_F(ClientTest, AReadNeedsNoSession) {
  query(1);
  const Client::Send send = take_send();
  EXPECT_EQ(std::get<QueryRequest>(send.request.operation).query, "how many?");
  answer(send, Outcome::kOk, Reason::kNone, 41);
  expect_done(1, Outcome::kOk);
  EXPECT_EQ(index_, LogIndex(41));
  EXPECT_EQ(reply_, "reply at 41");
  EXPECT_TRUE(has_sent_nothing());
  EXPECT_EQ(client_->deadline(), kNever);
}

TEST_F(ClientTest, AnUnansweredOpenSessionIsRetriedOnAnotherNode) {
  execute(1);
  const Client::Send first = take_send();
  advance_to_deadline();
  const Client::Send second = take_send();
  EXPECT_NE(first.to, second.to);
  answer(second, Outcome::kOk, Reason::kNone, 9);
  EXPECT_EQ(request_in(take_send()).session, SessionId(9));
  // The answer to the first attempt arrives late, with session 5. The client must ignore it,
  // because it already uses session 9.
  answer(first, Outcome::kOk, Reason::kNone, 5);
  EXPECT_EQ(client_->session(), SessionId(9));
}

TEST_F(ClientTest, OpenSessionIsRetriedUntilTimeoutIfTheTableIsFull) {
  execute(1);
  for (int i = 0; i < 3; ++i) {
    answer(take_send(), Outcome::kRejected, Reason::kSessionsFull);
    advance_to_deadline(milliseconds(75) *
                        (1 << i));  // each pause is up to twice as long as the previous pause
  }
  advance_time(config_.operation_timeout);
  expect_done(1, Outcome::kNotApplied, Reason::kSessionsFull);
  EXPECT_FALSE(first_sent_at_.has_value()) << "the command itself never left";
  EXPECT_EQ(client_->deadline(), kNever) << "nobody waits for the session any more";

  client_->sends().clear();
  execute(2);
  answer(take_send(), Outcome::kRejected, Reason::kSessionsFull);
  advance_to_deadline(milliseconds(75));
  answer(take_send(), Outcome::kNotApplied, Reason::kNotLeader);
  client_->sends().clear();
  advance_time(config_.operation_timeout);
  expect_done(2, Outcome::kNotApplied, Reason::kTimedOut);
}

TEST_F(ClientTest, ANewCommandDoesNotWaitOutThePausesOfTheRequestForASession) {
  execute(1);
  for (int i = 0; i < 3; ++i) {
    answer(take_send(), Outcome::kNotApplied, Reason::kBusy);
    advance_to_deadline(milliseconds(30) * (1 << i));
  }
  answer(take_send(), Outcome::kNotApplied, Reason::kBusy);
  ASSERT_GE(client_->deadline(), now_ + milliseconds(80));
  query(2);
  answer(take_send(), Outcome::kOk);
  EXPECT_TRUE(client_->sends().empty()) << "a read needs no session";

  execute(3);
  const Client::Send hurried = take_send();
  execute(4);
  EXPECT_TRUE(client_->sends().empty()) << "an attempt is under way";
  answer(hurried, Outcome::kNotApplied, Reason::kNotLeader);
  advance_to_deadline(milliseconds(30));
  open_session();
  EXPECT_EQ(client_->sends().size(), 3u);
}

// If a client lacks the permission to change counters, the node also refuses to open a session for
// it. The client must then report its commands as failed, instead of asking for a session again and
// again.
TEST_F(ClientTest, ACommandFailsIfOpeningASessionIsForbidden) {
  execute(1);
  execute(2);
  answer(take_send(), Outcome::kRejected, Reason::kBadRequest);
  expect_done(1, Outcome::kNotApplied, Reason::kBadRequest);
  expect_done(2, Outcome::kNotApplied, Reason::kBadRequest);
  EXPECT_TRUE(has_sent_nothing());
  EXPECT_EQ(client_->deadline(), kNever);
  execute(3);
  open_session();
  answer(take_send(), Outcome::kOk, Reason::kNone, 3);
  expect_done(3, Outcome::kOk);
}

// ---- Repeated attempts of the same request

TEST_F(ClientTest, ARetryGoesToAnotherNodeWithTheSameSessionAndSequence) {
  const Client::Send first = execute_and_take_send();
  advance_to_deadline();
  const Client::Send second = take_send();
  EXPECT_NE(second.to, first.to);
  EXPECT_NE(second.request.request_id, first.request.request_id);
  EXPECT_EQ(request_in(second).session, request_in(first).session);
  EXPECT_EQ(request_in(second).sequence, request_in(first).sequence);
  answer(second, Outcome::kOk, Reason::kNone, 1);
  expect_done(1, Outcome::kOk);
}

TEST_F(ClientTest, ALateAnswerToAnEarlierAttemptCounts) {
  const Client::Send first = execute_and_take_send();
  advance_to_deadline();
  answer(first, Outcome::kOk, Reason::kNone, 17);
  expect_done(1, Outcome::kOk);
  EXPECT_EQ(index_, LogIndex(17));
  // The operation is already done, so the client ignores the answer to its second attempt.
  answer(take_send(), Outcome::kOk, Reason::kNone, 17);
  expect_no_result();
}

TEST_F(ClientTest, ALateFailureOfAnEarlierAttemptIsIgnored) {
  const Client::Send first = execute_and_take_send();
  advance_to_deadline();
  const Client::Send second = take_send();
  answer(first, Outcome::kNotApplied, Reason::kNotLeader);
  expect_no_result();
  EXPECT_TRUE(has_sent_nothing());
  answer(second, Outcome::kOk, Reason::kNone, 1);
  expect_done(1, Outcome::kOk);
}

TEST_F(ClientTest, AWriteThatABusyLeaderAlwaysRefusesTooLateEndsAsNotApplied) {
  config_.operation_timeout = 20 * config_.attempt_timeout;
  client_.emplace(config_);
  Client::Send at_leader = execute_and_take_send();
  for (;;) {
    advance_to_deadline();
    ASSERT_TRUE(client_->results().empty());
    const Client::Send at_follower = take_send();
    answer(at_follower, Outcome::kNotApplied, Reason::kNotLeader);
    answer(at_leader, Outcome::kNotApplied, Reason::kBusy);
    if (!client_->results().empty()) break;
    advance_to_deadline(config_.operation_timeout);
    at_leader = take_send();
  }
  expect_done(1, Outcome::kNotApplied, Reason::kBusy);
}

TEST_F(ClientTest, ARefusedAttemptIsRepeatedAfterAPause) {
  answer(execute_and_take_send(), Outcome::kNotApplied, Reason::kBusy);
  EXPECT_TRUE(has_sent_nothing());
  EXPECT_GE(client_->deadline(), now_ + config_.backoff / 2);
  advance_to_deadline(2 * config_.backoff);
  EXPECT_EQ(request_in(take_send()).sequence, 1u);
}

TEST_F(ClientTest, ARedirectIsFollowed) {
  for (const uint64_t leader : {3u, 1u, 2u}) {
    const Client::Send send = execute_and_take_send(leader);
    answer(send, Outcome::kNotApplied, Reason::kNotLeader, 0, NodeId(leader));
    advance_to_deadline();
    const Client::Send again = take_send();
    EXPECT_EQ(again.to, NodeId(leader));
    answer(again, Outcome::kOk, Reason::kNone, 1);
    expect_done(leader, Outcome::kOk);
  }
}

TEST_F(ClientTest, ARedirectToAnUnknownNodeIsIgnored) {
  const Client::Send send = execute_and_take_send();
  answer(send, Outcome::kNotApplied, Reason::kNotLeader, 0, NodeId(9));
  advance_to_deadline();
  EXPECT_LE(take_send().to, NodeId(3));
}

TEST_F(ClientTest, ARedirectToAnAddedNodeIsFollowed) {
  client_->add_node(NodeId(9));
  client_->add_node(NodeId(9));
  query(1);
  answer(take_send(), Outcome::kNotApplied, Reason::kNotLeader, 0, NodeId(9));
  advance_to_deadline();
  EXPECT_EQ(take_send().to, NodeId(9));
}

TEST_F(ClientTest, ARefusalWithoutALeaderHintIsRetriedOnAnotherNode) {
  const Client::Send send = execute_and_take_send();
  answer(send, Outcome::kNotApplied, Reason::kNotLeader);
  advance_to_deadline();
  EXPECT_NE(take_send().to, send.to);
}

TEST_F(ClientTest, ALostConnectionCausesARetryOnAnotherNode) {
  const Client::Send send = execute_and_take_send();
  client_->on_connection_lost(
      now_, NodeId(send.to.value() % 3 + 1));  // not the node that has the request
  EXPECT_TRUE(has_sent_nothing());
  client_->on_connection_lost(now_, send.to);
  advance_to_deadline();
  const Client::Send again = take_send();
  EXPECT_NE(again.to, send.to);
  EXPECT_EQ(request_in(again).sequence, 1u);
}

// If the client could not connect to a node, that node has certainly not applied the request. But
// if an established connection broke, the node may have received the request and applied it.
TEST_F(ClientTest, AFailedConnectIsNotAppliedButALostConnectionIsUnknown) {
  for (const bool reached : {false, true}) {
    client_.emplace(config_);
    const Client::Send send = execute_and_take_send();
    // The request went to the node `send.to`. Report a different node as unreachable. The client
    // must do nothing.
    client_->on_connect_failed(now_, NodeId(send.to.value() % 3 + 1));
    EXPECT_TRUE(has_sent_nothing());
    if (reached) {
      client_->on_connection_lost(now_, send.to);
    } else {
      client_->on_connect_failed(now_, send.to);
    }
    advance_to_deadline();
    const Client::Send again = take_send();
    EXPECT_NE(again.to, send.to);
    client_->on_connect_failed(now_, again.to);
    advance_time(config_.operation_timeout);
    expect_done(1, reached ? Outcome::kUnknown : Outcome::kNotApplied, Reason::kTimedOut);
  }
}

TEST_F(ClientTest, RequestsCarryTheConfiguredForwardFlag) {
  EXPECT_TRUE(execute_and_take_send().request.forward);
  config_.forward = false;
  client_.emplace(config_);
  query(1);
  EXPECT_FALSE(take_send().request.forward);
}

// ---- Tests for how the client tracks its oldest unanswered command

TEST_F(ClientTest, FirstOutstandingIsTheOldestUnansweredCommand) {
  const Client::Send first = execute_and_take_send(1);
  const Client::Send second = execute_and_take_send(2);
  EXPECT_EQ(request_in(first).first_outstanding, 1u);
  EXPECT_EQ(request_in(second).first_outstanding, 1u);
  answer(second, Outcome::kOk, Reason::kNone, 2);
  EXPECT_EQ(request_in(execute_and_take_send(3)).first_outstanding, 1u);
  answer(first, Outcome::kOk, Reason::kNone, 1);
  EXPECT_EQ(request_in(execute_and_take_send(4)).first_outstanding, 3u);
}

// ---- The final outcome of an operation

TEST_F(ClientTest, AnUnansweredCommandTimesOutAsUnknown) {
  execute_and_take_send();
  advance_time(config_.operation_timeout);
  expect_done(1, Outcome::kUnknown, Reason::kTimedOut);
  EXPECT_TRUE(first_sent_at_.has_value());
  EXPECT_EQ(client_->open_count(), 0u);
}

TEST_F(ClientTest, ACommandThatIsAlwaysRefusedTimesOutAsNotApplied) {
  answer(execute_and_take_send(), Outcome::kNotApplied, Reason::kBusy);
  advance_time(milliseconds(40));
  answer(take_send(), Outcome::kNotApplied, Reason::kBusy);
  now_ += config_.operation_timeout;
  client_->wake(now_);
  expect_done(1, Outcome::kNotApplied, Reason::kTimedOut);
}

TEST_F(ClientTest, AnUnknownOutcomeStaysUnknownIfTheRetryIsRefused) {
  answer(execute_and_take_send(), Outcome::kUnknown, Reason::kLeadershipLost);
  advance_to_deadline();
  answer(take_send(), Outcome::kNotApplied, Reason::kBusy);
  advance_time(config_.operation_timeout);
  expect_done(1, Outcome::kUnknown, Reason::kTimedOut);
}

TEST_F(ClientTest, AnUnansweredCommandStaysUnknownIfTheRetryIsRefused) {
  execute_and_take_send();
  advance_to_deadline();
  answer(take_send(), Outcome::kNotApplied, Reason::kBusy);
  advance_time(config_.operation_timeout);
  expect_done(1, Outcome::kUnknown, Reason::kTimedOut);
}

TEST_F(ClientTest, AnUnansweredReadTimesOutAsNotApplied) {
  query(1);
  take_send();
  advance_time(config_.operation_timeout);
  expect_done(1, Outcome::kNotApplied, Reason::kTimedOut);
}

TEST_F(ClientTest, ARejectedCommandIsNotRetried) {
  answer(execute_and_take_send(1), Outcome::kRejected, Reason::kRefused, 5);
  expect_done(1, Outcome::kRejected, Reason::kRefused);
  EXPECT_EQ(reply_, "reply at 5") << "it says why";
  answer(execute_and_take_send(3), Outcome::kRejected, Reason::kBadRequest);
  expect_done(3, Outcome::kNotApplied, Reason::kBadRequest);
}

TEST_F(ClientTest, RetriesDoNotExtendTheOperationTimeout) {
  execute_and_take_send();
  const Time ends_at = now_ + config_.operation_timeout;
  while (client_->results().empty()) {
    ASSERT_LE(client_->deadline(), ends_at);
    advance_time(client_->deadline() - now_);
    client_->sends().clear();
  }
  EXPECT_EQ(now_, ends_at);
  expect_done(1, Outcome::kUnknown, Reason::kTimedOut);
}

// ---- Expired sessions

TEST_F(ClientTest, AnExpiredSessionIsReplacedIfTheCommandWasNotApplied) {
  answer(execute_and_take_send(), Outcome::kRejected, Reason::kExpired);
  expect_no_result();
  open_session(50);
  const Client::Send again = take_send();
  EXPECT_EQ(request_in(again).session, SessionId(50));
  EXPECT_EQ(request_in(again).sequence, 1u);
  answer(again, Outcome::kOk, Reason::kNone, 1);
  expect_done(1, Outcome::kOk);
}

// Normally, the Client class numbers the commands itself. Here, the application supplies a sequence
// number that was already used for another command. Client must report this error, and must not
// retry with a different number.
TEST_F(ClientTest, ASequenceNumberThatTheCallerReusesIsRejected) {
  client_->start(now_, 1,
                 Client::Execute{Bytes("add 1"), Client::Execute::Numbered{SessionId(7), 1, 1}});
  answer(take_send(), Outcome::kRejected, Reason::kOtherCommand);
  expect_done(1, Outcome::kRejected, Reason::kOtherCommand);
}

TEST_F(ClientTest, AnExpiredSessionLeavesAnEarlierAttemptUnknown) {
  execute_and_take_send();
  // Let the first attempt time out, so that the client cannot know whether it was applied. The
  // second attempt then finds that the session has expired.
  advance_to_deadline();
  answer(take_send(), Outcome::kRejected, Reason::kExpired);
  expect_done(1, Outcome::kUnknown, Reason::kExpired);
  EXPECT_TRUE(has_sent_nothing()) << "it must not be executed again in another session";
}

// The session has expired, and the node cannot tell whether the command was applied before that. So
// the client must report the outcome as unknown.
TEST_F(ClientTest, ACommandIsNotRetriedAfterAnExpiryWithUnknownOutcome) {
  answer(execute_and_take_send(), Outcome::kUnknown, Reason::kExpired);
  expect_done(1, Outcome::kUnknown, Reason::kExpired);
  EXPECT_EQ(client_->session(), SessionId(0));
  // The client must not repeat the command in a new session, because it may have been applied
  // before the old session expired.
  EXPECT_TRUE(has_sent_nothing());
}

TEST_F(ClientTest, AnIdleSessionIsClosedAfterTheIdleLimit) {
  config_.session_idle_max = milliseconds(500);
  client_.emplace(config_);
  answer(execute_and_take_send(1), Outcome::kOk, Reason::kNone, 1);
  expect_done(1, Outcome::kOk);
  advance_time(milliseconds(499));
  // The client abandons a session that has been idle for 500 ms. Only 499 ms have passed, so the
  // next command must still use the same session.
  answer(execute_and_take_send(2), Outcome::kOk, Reason::kNone, 2);
  expect_done(2, Outcome::kOk);
  EXPECT_EQ(client_->session(), SessionId(2));
  advance_time(milliseconds(500));
  expect_close_request(SessionId(2));
  execute(3);
  open_session(50);
  const Client::Send send = take_send();
  EXPECT_EQ(request_in(send).session, SessionId(50));
  EXPECT_EQ(request_in(send).sequence, 1u);
}

TEST_F(ClientTest, CloseSessionSendsOneRequestAndDoesNotWait) {
  client_->close_session();
  EXPECT_TRUE(has_sent_nothing()) << "there is none";
  answer(execute_and_take_send(1), Outcome::kOk, Reason::kNone, 1);
  expect_done(1, Outcome::kOk);
  client_->close_session();
  const Client::Send closing = expect_close_request(SessionId(2));
  EXPECT_EQ(client_->session(), SessionId(0));
  EXPECT_EQ(client_->deadline(), kNever) << "nobody waits for an answer";
  answer(closing, Outcome::kNotApplied, Reason::kNotLeader);
  EXPECT_TRUE(has_sent_nothing()) << "and it is asked once";
  EXPECT_EQ(request_in(execute_and_take_send(2)).sequence, 1u);
}

TEST_F(ClientTest, ASessionWithAPendingRequestIsNotClosedAsIdle) {
  config_.session_idle_max = milliseconds(50);
  client_.emplace(config_);
  execute_and_take_send(1);
  advance_to_deadline();  // the attempt times out, and the session has been idle for too long
  const Client::Send again = take_send();
  EXPECT_EQ(request_in(again).session, SessionId(2));
  EXPECT_EQ(request_in(again).sequence, 1u);
}

TEST_F(ClientTest, SessionExpiryEndsOtherPendingCommandsAsUnknown) {
  const Client::Send first = execute_and_take_send(1);
  execute_and_take_send(2);  // has no answer, so it may have been applied
  answer(first, Outcome::kRejected, Reason::kExpired);
  expect_done(2, Outcome::kUnknown, Reason::kExpired);
  expect_no_result();
  open_session(50);
  EXPECT_EQ(request_in(take_send()).session, SessionId(50));
  EXPECT_TRUE(has_sent_nothing());
}

TEST_F(ClientTest, AWriteThatABusyLeaderRefusesLateEndsAsNotApplied) {
  const Client::Send first = execute_and_take_send();
  advance_time(milliseconds(700));
  const Client::Send second = take_send();
  answer(first, Outcome::kNotApplied, Reason::kBusy);
  expect_no_result();
  answer(second, Outcome::kNotApplied, Reason::kBusy);
  expect_done(1, Outcome::kNotApplied, Reason::kBusy);
}

TEST_F(ClientTest, NoPauseDelaysARefusedWriteUntilShortlyBeforeItsDeadline) {
  for (config_.seed = 0; config_.seed < 20; ++config_.seed) {
    client_.emplace(config_);
    const Time began_at = now_;
    answer(execute_and_take_send(), Outcome::kNotApplied, Reason::kBusy);
    while (client_->results().empty()) {
      advance_to_deadline(config_.operation_timeout);
      ASSERT_LT(now_ - began_at, milliseconds(700));
      if (!has_sent_nothing()) answer(take_send(), Outcome::kNotApplied, Reason::kBusy);
    }
    expect_done(1, Outcome::kNotApplied, Reason::kBusy);
  }
}

TEST_F(ClientTest, OneUnansweredAttemptKeepsTheOutcomeUnknown) {
  execute_and_take_send();
  advance_time(milliseconds(700));
  answer(take_send(), Outcome::kNotApplied, Reason::kBusy);
  advance_time(milliseconds(300));
  expect_done(1, Outcome::kUnknown, Reason::kTimedOut);
}

TEST_F(ClientTest, WaitsForALeaderWhoseRefusalsComeJustTooLate) {
  const Client::Send first = execute_and_take_send();
  advance_time(config_.attempt_timeout);
  while (client_->sends().empty()) ASSERT_NO_FATAL_FAILURE(advance_to_deadline());
  take_send();
  answer(first, Outcome::kNotApplied, Reason::kBusy);
  advance_time(config_.attempt_timeout + config_.backoff);
  advance_time(2 * config_.backoff);
  EXPECT_TRUE(client_->sends().empty());
}

TEST_F(ClientTest, AsksOnlyTheNewNodesOnceItHasLearnedThem) {
  client_->set_nodes({NodeId(4), NodeId(5)});
  query(1);
  for (int attempt = 0; attempt < 4; ++attempt) {
    EXPECT_GE(take_send().to, NodeId(4));
    while (client_->sends().empty()) ASSERT_NO_FATAL_FAILURE(advance_to_deadline());
  }
}

}  // namespace
}  // namespace tally
