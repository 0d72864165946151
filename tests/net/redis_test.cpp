// Tests RedisServer, the part of a node that serves Redis clients. The clients are connected
// through socket pairs. The rest of the node is faked by the test.
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <deque>
#include <fstream>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "net/posix/posix_platform.h"
#include "net/redis/errors.h"
#include "net/redis/redis_server.h"
#include "tests/core/counter_state.h"

namespace tally {
namespace {

using namespace std::string_literals;
using std::chrono::seconds;

class RedisTest : public testing::Test, protected RedisOwner {
 protected:
  RedisTest() { start(); }
  ~RedisTest() override {
    for (const int fd : fds_) close(fd);
  }

  void start() {
    config_.node = NodeId(1);
    RedisOwner& owner = *this;
    server_ = std::make_unique<RedisServer>(platform_, config_, owner);
  }

  // ---- A fake node. The Redis server sends its requests to these functions instead of a real
  // node. Requests are answered in order, but only when the test calls serve_one() or serve().

  void on_redis_request(Envelope&& envelope) override { requests_.push_back(std::move(envelope)); }
  void on_redis_shared_answer(Outcome /*outcome*/) override { ++shared_answer_count_; }
  const ReplicatedState& redis_state() const override { return state_; }
  bool redis_is_leader() const override { return leads_; }
  bool redis_is_out_of_reach(LogIndex index) const override {
    return is_full_ && index > state_.applied_index();
  }
  std::string redis_leader_address() const override { return leader_address_; }
  void on_status_request(net::Status& status) override {
    status.set_role("leader");
    status.set_cluster("shop");
  }
  std::string redis_address_of(NodeId /*node*/) const override { return "[::1]:7"; }
  const RedisMaster& redis_master() const override { return master_; }
  void on_redis_event(const std::string& /*text*/) override {}

  Answer apply(const ClientRequest& request) {
    return state_
        .apply({.index = state_.applied_index() + 1,
                .term = Term(1),
                .log_time = LogTime(1),
                .type = EntryType::kCommand,
                .data = data_of(log_command_of(request, limits_))})
        .front();
  }
  void raise_feature_level() {
    state_.apply(
        {.index = state_.applied_index() + 1,
         .term = Term(1),
         .log_time = LogTime(1),
         .type = EntryType::kCommand,
         .data = data_of({.kind = LogCommand::Kind::kTick, .feature_level = FeatureLevel::k2})});
  }
  void answer(const Envelope& request, const Answer& answer) {
    ClientResponse response;
    response.request_id = std::get<ClientRequest>(request.message).request_id;
    response.outcome = answer.outcome;
    response.reason = answer.reason;
    response.index = answer.index;
    response.reply = answer.reply;
    server_->on_response(request.from, std::move(response));
  }
  // Opens a session and returns its id.
  std::string open_session() {
    const std::string reply = ask("TALLY.OPEN");
    EXPECT_EQ(reply.substr(0, 5), "$34\r\n");
    return reply.substr(5, 34);
  }
  bool exceeds_counter_limit(const ClientRequest& request) const {
    const Bytes* command = command_in(request);
    const StateMachine& machine = state_.machine();
    return command != nullptr &&
           machine.record_count() + machine.added_record_count(command->view(), 0) >
               counter_count_max_;
  }
  // Takes the place of the node: executes the oldest request, and answers it.
  void serve_one() {
    ASSERT_FALSE(requests_.empty());
    const Envelope request = std::move(requests_.front());
    requests_.pop_front();
    const auto& message = std::get<ClientRequest>(request.message);
    if (const auto* query = std::get_if<QueryRequest>(&message.operation)) {
      Answer found{.index = state_.applied_index()};
      EXPECT_TRUE(state_.machine().read(query->query, found.reply)) << found.reply;
      answer(request, found);
    } else if (is_read(message)) {
      const LogIndex index = state_.applied_index() + apply_lag_;
      answer(request, {.index = index});
    } else if (exceeds_counter_limit(message)) {
      answer(request, {.outcome = Outcome::kRejected, .reason = Reason::kRecordsFull});
    } else {
      answer(request, apply(message));
    }
    step();
  }
  void refuse_one(Outcome outcome, Reason reason) {
    ASSERT_FALSE(requests_.empty());
    answer(requests_.front(), {.outcome = outcome, .reason = reason});
    requests_.pop_front();
    step();
  }

  // ---- Running the event loop. The server sees the real time plus `clock_offset_`, so a test can
  // skip ahead in time.

  void step() {
    for (int i = 0; i < 4; ++i) platform_.poll(Time::min(), Poll::kAll);
    const Time now = monotonic_now() + clock_offset_;
    server_->submit(now);
    server_->reply(now);
    server_->submit(now);
  }
  // The Redis server passes its clients' commands on to a Raft node. This function plays that node,
  // and answers until no requests are left.
  void serve() {
    step();
    while (!requests_.empty()) serve_one();
  }

  // ---- Clients

  int connect(int buffer_bytes = 0) {
    int ends[2];
    EXPECT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
    if (buffer_bytes > 0) {
      setsockopt(ends[1], SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof(buffer_bytes));
    }
    server_->adopt(platform_.adopt(ends[1]));
    fds_.push_back(ends[0]);
    return ends[0];
  }
  static void send_bytes(int fd, std::string_view bytes) {
    ASSERT_EQ(::send(fd, bytes.data(), bytes.size(), MSG_NOSIGNAL),
              static_cast<ssize_t>(bytes.size()));
  }
  // Sends all `bytes` without reading any answers. Waits when the server reads slowly.
  void send_all(int fd, std::string_view bytes) {
    while (!bytes.empty()) {
      const ssize_t sent = ::send(fd, bytes.data(), bytes.size(), MSG_NOSIGNAL);
      if (sent > 0) bytes.remove_prefix(static_cast<size_t>(sent));
      serve();
    }
  }
  static std::string receive(int fd) {
    std::string bytes(1 << 20, '\0');
    const ssize_t count = recv(fd, bytes.data(), bytes.size(), 0);
    bytes.resize(static_cast<size_t>(std::max<ssize_t>(count, 0)));
    return bytes;
  }
  static bool is_closed(int fd) {
    char byte = 0;
    return recv(fd, &byte, 1, MSG_PEEK) == 0;
  }
  // Connects `count` new clients, each of which sends `bytes`. Returns their sockets.
  std::vector<int> connect_and_send(size_t count, std::string_view bytes) {
    std::vector<int> crowd;
    for (size_t i = 0; i < count; ++i) send_bytes(crowd.emplace_back(connect()), bytes);
    return crowd;
  }
  // Sends one command and returns the complete answer.
  std::string ask(const std::string& line) {
    if (fds_.empty()) connect();
    send_bytes(fds_.front(), line + "\r\n");
    serve();
    return receive(fds_.front());
  }

  PosixPlatform platform_;
  RedisConfig config_;
  NodeLimits limits_;
  ReplicatedState state_ = counter_state();
  Duration clock_offset_{0};  // how far the server's clock is ahead of the real time
  bool leads_ = true;
  bool is_full_ = false;
  uint64_t counter_count_max_ = 1'000'000;
  std::string leader_address_;
  RedisMaster master_;
  // How many log entries the node pretends to be behind the leader. A read is answered only after
  // that many more entries are applied.
  uint64_t apply_lag_ = 0;
  size_t shared_answer_count_ = 0;
  std::deque<Envelope> requests_;
  std::unique_ptr<RedisServer> server_;
  std::vector<int> fds_;
};

TEST_F(RedisTest, CounterCommandsReplyLikeRedis) {
  EXPECT_EQ(ask("INCR hits"), ":1\r\n");
  EXPECT_EQ(ask("incrby hits 41"), ":42\r\n");
  EXPECT_EQ(ask("DECR hits"), ":41\r\n");
  EXPECT_EQ(ask("DECRBY hits 50"), ":-9\r\n");
  EXPECT_EQ(ask("GET hits"), "$2\r\n-9\r\n");
  EXPECT_EQ(ask("GET nothing"), "$-1\r\n");
  EXPECT_EQ(ask("MGET hits nothing hits"), "*3\r\n$2\r\n-9\r\n$-1\r\n$2\r\n-9\r\n");
  EXPECT_EQ(ask("EXISTS hits nothing hits"), ":2\r\n");
}

TEST_F(RedisTest, ErrorMessagesMatchThoseOfRedis) {
  EXPECT_EQ(ask("INCRBY hits 9223372036854775807"), ":9223372036854775807\r\n");
  EXPECT_EQ(ask("INCR hits"), "-ERR increment or decrement would overflow\r\n");
  EXPECT_EQ(ask("INCRBY hits 9223372036854775808"),
            "-ERR value is not an integer or out of range\r\n");
  EXPECT_EQ(ask("INCRBY hits +1"), "-ERR value is not an integer or out of range\r\n");
  EXPECT_EQ(ask("DECRBY hits -9223372036854775808"), "-ERR decrement would overflow\r\n");
  EXPECT_EQ(ask("INCR"), "-ERR wrong number of arguments for 'incr' command\r\n");
  EXPECT_EQ(ask("INCR a b"), "-ERR wrong number of arguments for 'incr' command\r\n");
  EXPECT_EQ(ask("foo 'b\\nar' baz"),
            "-ERR unknown command 'foo', with args beginning with: 'b\\nar' 'baz' \r\n");
  EXPECT_EQ(ask("SELECT 0"), "+OK\r\n");
  EXPECT_EQ(ask("SELECT 1"), "-ERR DB index is out of range\r\n");
  EXPECT_EQ(ask("AUTH default secret"), "+OK\r\n");
  EXPECT_EQ(ask("AUTH me secret").substr(0, 11), "-WRONGPASS ");
  EXPECT_EQ(ask("HELLO 4"), "-NOPROTO unsupported protocol version\r\n");
}

TEST_F(RedisTest, NonCounterCommandsAreRefusedAsUnsupported) {
  for (const char* line :
       {"MSETNX a 1", "flushdb", "EVAL x 0", "WATCH a", "INCRBYFLOAT a 0.5", "KEYS *"}) {
    const std::string answer = ask(line);
    EXPECT_EQ(answer.substr(0, 5), "-ERR ") << line;
    EXPECT_NE(answer.find("is not supported: "), std::string::npos) << answer;
  }
  EXPECT_TRUE(requests_.empty());
  EXPECT_EQ(state_.applied_index(), LogIndex(0));
}

TEST_F(RedisTest, EmptyNonUtf8OrOverlongCounterNamesAreRefused) {
  const int fd = connect();
  for (const std::string& name : {""s, "\xFF"s, std::string(256, 'x')}) {
    for (const std::string verb : {"INCR", "GET", "MGET"}) {
      std::string command;
      put_array(command, 2);
      put_bulk(command, verb);
      put_bulk(command, name);
      send_bytes(fd, command);
      serve();
      EXPECT_EQ(receive(fd).substr(0, 5), "-ERR ") << verb;
    }
  }
  EXPECT_EQ(state_.applied_index(), LogIndex(0));
}

TEST_F(RedisTest, HelloSwitchesTheConnectionToResp3) {
  EXPECT_EQ(ask("HELLO 3 AUTH default x SETNAME me").substr(0, 4), "%7\r\n");
  EXPECT_EQ(ask("GET nothing"), "_\r\n");
  EXPECT_EQ(ask("CLIENT GETNAME"), "$2\r\nme\r\n");
  EXPECT_EQ(ask("CONFIG GET save"), "%1\r\n$4\r\nsave\r\n$0\r\n\r\n");
  EXPECT_EQ(ask("RESET"), "+RESET\r\n");
  EXPECT_EQ(ask("GET nothing"), "$-1\r\n");
  EXPECT_EQ(ask("HELLO 2").substr(0, 5), "*14\r\n");
}

TEST_F(RedisTest, CommandInfoAndPingGiveWellFormedReplies) {
  for (const char* line :
       {"COMMAND", "COMMAND DOCS", "COMMAND INFO incr nothing", "COMMAND LIST"}) {
    EXPECT_EQ(ask(line).front(), '*') << line;
  }
  EXPECT_EQ(ask("COMMAND COUNT"), ":50\r\n");
  EXPECT_NE(ask("INFO").find("role:master\r\n"), std::string::npos);
  EXPECT_NE(ask("INFO server").find("\nos:"), std::string::npos);
  EXPECT_EQ(server_->counts().accepted, 1u);
  leads_ = false;
  EXPECT_NE(ask("INFO replication").find("role:slave\r\n"), std::string::npos);
  EXPECT_EQ(ask("INFO keyspace").find("role:"), std::string::npos);
  EXPECT_EQ(ask("PING"), "+PONG\r\n");
  EXPECT_EQ(ask("PING \"\\r\\n\""), "$2\r\n\r\n\r\n");
}

TEST_F(RedisTest, PipelinedIncrementsShareOneRequest) {
  const int fd = connect();
  send_bytes(fd, "INCR a\r\nINCR a\r\nINCR b\r\nMGET a\r\nINCR a\r\nPING\r\n");
  step();
  ASSERT_EQ(requests_.size(), 1u) << "the session is opened first";
  serve_one();
  EXPECT_EQ(requests_.size(), 1u) << "all but PING go through the log together";
  serve();
  EXPECT_EQ(receive(fd), ":1\r\n:2\r\n:1\r\n*1\r\n$1\r\n2\r\n:3\r\n+PONG\r\n");
}

TEST_F(RedisTest, AReadBetweenIncrementsSeesThoseBeforeIt) {
  ask("INCR a");
  const int fd = connect();
  send_bytes(fd, "INCR a\r\nGET a\r\nINCR a\r\nMGET a b\r\nEXISTS a b\r\nINCRBY a -3\r\nGET a\r\n");
  step();
  EXPECT_EQ(requests_.size(), 1u);
  serve();
  EXPECT_EQ(receive(fd), ":2\r\n$1\r\n2\r\n:3\r\n*2\r\n$1\r\n3\r\n$-1\r\n:1\r\n:0\r\n$-1\r\n");
  EXPECT_EQ(server_->counts().commands[static_cast<size_t>(RedisCommandKind::kRead)], 4u);
}

TEST_F(RedisTest, ALongSeriesOfReadsDoesNotGoThroughTheLog) {
  ask("INCR a");
  const LogIndex before = state_.applied_index();
  const int fd = connect();
  std::string bytes = "INCR a\r\n";
  std::string wanted = ":2\r\n";
  for (int i = 0; i < 100; ++i) {
    bytes += "GET a\r\n";
    wanted += "$1\r\n2\r\n";
  }
  send_bytes(fd, bytes);
  serve();
  EXPECT_EQ(receive(fd), wanted);
  EXPECT_EQ(state_.applied_index(), before + 1);
}

TEST_F(RedisTest, TheNumberOfCountersIncludesEarlierIncrements) {
  EXPECT_EQ(ask("DBSIZE"), ":0\r\n");
  EXPECT_EQ(ask("INCR a\r\nINCR b\r\nDBSIZE\r\nDECR a\r\nDBSIZE"),
            ":1\r\n:1\r\n:2\r\n:0\r\n:1\r\n");
  EXPECT_EQ(ask("MULTI"), "+OK\r\n");
  EXPECT_EQ(ask("DBSIZE"), "-ERR 'dbsize' cannot be part of a transaction\r\n");
  EXPECT_EQ(ask("EXEC").substr(0, 11), "-EXECABORT ");
}

TEST_F(RedisTest, ATransactionIsOneRequest) {
  ask("INCR a");
  const int fd = connect();
  send_bytes(
      fd, "MULTI\r\nINCR a\r\nGET a\r\nMGET a b\r\nDECRBY a 2\r\nEXISTS a b\r\nEXEC\r\nPING\r\n");
  step();
  EXPECT_EQ(requests_.size(), 1u);
  serve();
  EXPECT_EQ(receive(fd),
            "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n"
            "*5\r\n:2\r\n$1\r\n2\r\n*2\r\n$1\r\n2\r\n$-1\r\n:0\r\n:1\r\n+PONG\r\n");
  EXPECT_EQ(ask("EXEC"), "-ERR EXEC without MULTI\r\n");
}

TEST_F(RedisTest, PipelinedTransactionsShareARequestButNoZeros) {
  ask("INCR a");
  const LogIndex before = state_.applied_index();
  EXPECT_EQ(ask("MULTI\nSET k 0\nGET k\nEXEC\nGET k\nMULTI\nEXPIRE k 9\nEXEC\nINCR a"),
            "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n$1\r\n0\r\n$-1\r\n"
            "+OK\r\n+QUEUED\r\n*1\r\n:0\r\n:2\r\n");
  EXPECT_EQ(state_.applied_index(), before + 1);
}

TEST_F(RedisTest, ARefusedTransactionDoesNotFailItsNeighbours) {
  counter_count_max_ = 2;
  ask("INCR a");
  const std::string replies =
      ask("MULTI\nSETNX k 0\nEXPIRE k 9\nINCR k\nEXEC\n"
          "MULTI\nINCR a\nSETNX third 0\nEXPIRE third 9\nEXEC\nMULTI\nINCR a\nEXEC");
  EXPECT_EQ(replies,
            fmt::format("{0}*3\r\n:1\r\n:1\r\n:1\r\n{0}-{1}\r\n+OK\r\n+QUEUED\r\n*1\r\n:2\r\n",
                        "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n",
                        not_executed_text(Reason::kRecordsFull)));
  EXPECT_EQ(server_->counts().commands[static_cast<size_t>(RedisCommandKind::kIncrement)], 8u);
}

TEST_F(RedisTest, TransactionsWithUnknownOutcomeAreNotRedirected) {
  config_.forward = false;
  start();
  ask("INCR a");
  const int fd = connect_and_send(1, "MULTI\nINCR a\nEXEC\nMULTI\nINCR a\nEXEC\n").front();
  step();
  leads_ = false;
  clock_offset_ += seconds(60);
  step();
  const std::string replies = receive(fd);
  EXPECT_TRUE(replies.starts_with("+OK\r\n+QUEUED\r\n-UNKNOWN ")) << replies;
  EXPECT_EQ(replies.substr(0, replies.size() / 2), replies.substr(replies.size() / 2));
}

TEST_F(RedisTest, ATransactionKeepsItsOldMeaningUntilAllMembersAreUpdated) {
  ask("INCR a");
  for (const Reason reason : {Reason::kNotUpdated, Reason::kBadRequest}) {
    const int fd = connect_and_send(1, "MULTI\nSETNX k 0\nEXPIRE k 9\nEXEC\n").front();
    step();
    refuse_one(Outcome::kRejected, reason);
    serve();
    EXPECT_EQ(receive(fd), "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n:0\r\n");
  }
}

TEST_F(RedisTest, AFollowerNamesTheMasterAndStaysAReplica) {
  leads_ = false;
  master_ = {NodeId(2), "[::2]:8"};
  EXPECT_EQ(ask("SENTINEL GET-MASTER-ADDR-BY-NAME other"), "*-1\r\n");
  EXPECT_EQ(ask("SENTINEL GET-MASTER-ADDR-BY-NAME shop"), "*2\r\n$3\r\n::2\r\n$1\r\n8\r\n");
  EXPECT_TRUE(ask("ROLE").starts_with("*5\r\n$5\r\nslave\r\n$3\r\n::2\r\n:8\r\n"));
  EXPECT_NE(ask("INFO replication").find("\nrole:slave"), std::string::npos);
}

TEST_F(RedisTest, AQuestionWaitsASecondForTheNextMaster) {
  const std::string question = "SENTINEL GET-MASTER-ADDR-BY-NAME shop";
  EXPECT_EQ(ask(question), "");
  master_ = {NodeId(2), "b:2"};
  clock_offset_ += std::chrono::milliseconds(20);
  serve();
  EXPECT_EQ(receive(fds_.front()), "*2\r\n$1\r\nb\r\n$1\r\n2\r\n");
  master_ = {};
  EXPECT_EQ(ask(question), "");
  clock_offset_ += kSentinelWaitMax;
  serve();
  EXPECT_EQ(receive(fds_.front()), "*-1\r\n");
}

TEST_F(RedisTest, EachChangeOfTheMasterIsPublishedOnce) {
  master_ = {NodeId(1), "a:1"};
  step();
  ask("SUBSCRIBE +switch-master\nPSUBSCRIBE [-+]sdown");
  const auto after = [&](const RedisMaster& master) {
    master_ = master;
    step();
    step();
    return receive(fds_.front());
  };
  const std::string pattern = "*4\r\n$8\r\npmessage\r\n$9\r\n[-+]sdown\r\n$6\r\n";
  EXPECT_EQ(after({}), pattern + "+sdown\r\n$15\r\nmaster shop a 1\r\n");
  EXPECT_EQ(after({NodeId(1), "a:1"}), pattern + "-sdown\r\n$15\r\nmaster shop a 1\r\n");
  EXPECT_EQ(after({NodeId(2), "b:2"}),
            "*3\r\n$7\r\nmessage\r\n$14\r\n+switch-master\r\n$12\r\nshop a 1 b 2\r\n");
}

TEST_F(RedisTest, OnlyThoseWhoCameToTheMasterAreDisconnectedWithoutALeader) {
  for (const auto& [was_master, has_clients] :
       {std::pair(false, true), {true, false}, {true, true}}) {
    leads_ = was_master;
    master_.has_clients = has_clients;
    const int fd = connect_and_send(1, "GET a\n").front();
    step();
    leads_ = false;
    refuse_one(Outcome::kNotApplied, Reason::kNoMajority);
    EXPECT_EQ(receive(fd), fmt::format("-{}\r\n", kNoLeader));
    EXPECT_EQ(is_closed(fd), was_master && has_clients);
  }
}

TEST_F(RedisTest, AStoppingServerEndsSubscriptionsAfterItsLastAnswer) {
  ask("SUBSCRIBE +switch-master");
  const int fd = connect_and_send(1, "INCR a\n").front();
  step();
  server_->stop(monotonic_now());
  step();
  EXPECT_FALSE(!server_->is_draining() || is_closed(fds_.front()));
  serve();
  EXPECT_EQ(receive(fd), ":1\r\n");
  EXPECT_TRUE(!server_->is_draining() && !is_closed(fds_.front()));
  shutdown(fd, SHUT_WR);
  step();
  EXPECT_TRUE(is_closed(fds_.front()));
}

TEST_F(RedisTest, ATransactionThatOnlyReadsNeedsAReadIndexAndNoLogEntry) {
  ask("INCR a");
  const LogIndex before = state_.applied_index();
  const int fd = connect_and_send(1, "MULTI\r\nGET a\r\nPING\r\nMGET a b\r\nEXEC\r\n").front();
  step();
  EXPECT_EQ(receive(fd), "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n");
  serve();
  EXPECT_EQ(receive(fd), "*3\r\n$1\r\n1\r\n+PONG\r\n*2\r\n$1\r\n1\r\n$-1\r\n");
  EXPECT_EQ(state_.applied_index(), before);

  send_bytes(fd, "MULTI\r\nGET a\r\nEXEC\r\n");
  step();
  refuse_one(Outcome::kNotApplied, Reason::kNoMajority);
  EXPECT_TRUE(receive(fd).starts_with("+OK\r\n+QUEUED\r\n-CLUSTERDOWN NOT_APPLIED "));
  EXPECT_EQ(ask("MULTI\r\nGET a\r\nINCR a\r\nEXEC"),
            "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n$1\r\n1\r\n:2\r\n");
}

TEST_F(RedisTest, ACommandThatCannotBeQueuedAbortsTheTransaction) {
  for (const char* wrong : {"SCAN 0", "INCR", "WATCH a", "TALLY.OPEN", "AUTH a b", "HELLO 3",
                            "SELECT 0", "CLIENT SETNAME a", "nonsense"}) {
    EXPECT_EQ(ask("MULTI"), "+OK\r\n");
    EXPECT_EQ(ask("INCR a"), "+QUEUED\r\n");
    EXPECT_EQ(ask(wrong).substr(0, 5), "-ERR ") << wrong;
    EXPECT_EQ(ask("INCR a"), "+QUEUED\r\n");
    EXPECT_EQ(ask("EXEC"),
              "-EXECABORT NOT_APPLIED Transaction discarded because of previous errors.\r\n");
  }
  EXPECT_EQ(ask("MULTI"), "+OK\r\n");
  EXPECT_EQ(ask("INCR a"), "+QUEUED\r\n");
  EXPECT_EQ(ask("DISCARD"), "+OK\r\n");
  EXPECT_EQ(ask("MULTI"), "+OK\r\n");
  EXPECT_EQ(ask("EXEC"), "*0\r\n");
  EXPECT_EQ(ask("INCR a"), ":1\r\n");
}

// Tally answers WATCH with an error, but many clients send their transaction before they read this
// error. The transaction must fail too, or it would run without the protection of WATCH.
TEST_F(RedisTest, ATransactionAfterWatchIsNotExecuted) {
  const int fd = connect();
  send_bytes(fd, "WATCH a\r\nGET a\r\nMULTI\r\nINCR a\r\nEXEC\r\nGET a\r\n");
  serve();
  const std::string replies = receive(fd);
  EXPECT_EQ(replies.substr(0, 29), "-ERR WATCH is not supported: ");
  EXPECT_NE(replies.find("\r\n$-1\r\n+OK\r\n+QUEUED\r\n-EXECABORT NOT_APPLIED "),
            std::string::npos);
  EXPECT_EQ(replies.substr(replies.size() - 7), "\r\n$-1\r\n") << "the counter has not changed";

  const std::string transaction = "MULTI\r\nINCR a\r\nEXEC";
  EXPECT_EQ(ask(transaction), "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n") << "the next one is normal";
  for (const char* end : {"UNWATCH", "MULTI\r\nDISCARD", "RESET"}) {
    ask("WATCH a");
    ask(end);
    EXPECT_EQ(ask(transaction).substr(0, 18), "+OK\r\n+QUEUED\r\n*1\r\n") << end;
  }
}

TEST_F(RedisTest, ATransactionMayContainPingAndEcho) {
  const int fd = connect();
  send_bytes(fd, "MULTI\r\nPING\r\nINCR a\r\nECHO hey\r\nPING you\r\nGET a\r\nEXEC\r\n");
  serve();
  EXPECT_EQ(receive(fd),
            "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n"
            "*5\r\n+PONG\r\n:1\r\n$3\r\nhey\r\n$3\r\nyou\r\n$1\r\n1\r\n");
  send_bytes(fd, "MULTI\r\nPING\r\nEXEC\r\nGET a\r\n");
  serve();
  EXPECT_EQ(receive(fd), "+OK\r\n+QUEUED\r\n*1\r\n+PONG\r\n$1\r\n1\r\n");
}

TEST_F(RedisTest, ACommandThatFailsInATransactionDoesNotUndoTheOthers) {
  ask("INCRBY full 9223372036854775807");
  const int fd = fds_.front();
  send_bytes(fd, "MULTI\r\nINCR a\r\nINCR full\r\nINCR a\r\nEXEC\r\n");
  serve();
  EXPECT_EQ(receive(fd),
            "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n"
            "*3\r\n:1\r\n-ERR increment or decrement would overflow\r\n:2\r\n");
  send_bytes(fd, "MULTI\r\nINCR full\r\nEXEC\r\n");
  serve();
  EXPECT_EQ(receive(fd), "+OK\r\n+QUEUED\r\n*1\r\n-ERR increment or decrement would overflow\r\n");
}

TEST_F(RedisTest, AWrongArgumentInATransactionDoesNotUndoTheOthers) {
  const int fd = connect();
  send_bytes(fd, "MULTI\r\nINCRBY a x\r\nMULTI\r\nINCR b\r\nPING a b\r\nEXEC\r\n");
  serve();
  EXPECT_EQ(receive(fd),
            "+OK\r\n+QUEUED\r\n-ERR MULTI calls can not be nested\r\n+QUEUED\r\n+QUEUED\r\n"
            "*3\r\n-ERR value is not an integer or out of range\r\n:1\r\n"
            "-ERR wrong number of arguments for 'ping' command\r\n");
  send_bytes(fd, "MULTI\r\nINCRBY a x\r\nEXEC\r\n");
  serve();
  EXPECT_EQ(receive(fd),
            "+OK\r\n+QUEUED\r\n*1\r\n-ERR value is not an integer or out of range\r\n");
}

TEST_F(RedisTest, ATransactionThatIsTooLongIsRefusedAsAWhole) {
  std::string commands = "MULTI\r\n";
  for (int i = 0; i < 4097; ++i) commands += "INCR a\r\n";
  const int fd = connect();
  send_all(fd, commands + "EXEC\r\nINCR b\r\n");
  const std::string replies = receive(fd);
  EXPECT_NE(replies.find("-ERR the transaction is too long: "), std::string::npos);
  EXPECT_NE(replies.find("-EXECABORT NOT_APPLIED "), std::string::npos);
  EXPECT_EQ(replies.substr(replies.size() - 4), ":1\r\n");
  EXPECT_EQ(counters_in(state_).value("a"), 0);
}

TEST_F(RedisTest, AnUnknownOutcomeAppliesToAllIncrementsOfARequest) {
  ask("INCR a");
  const int fd = fds_.front();
  send_bytes(fd, "INCR a\r\nGET a\r\nINCR a\r\n");
  step();
  ASSERT_EQ(requests_.size(), 1u);
  refuse_one(Outcome::kUnknown, Reason::kTimedOut);
  clock_offset_ += config_.limits.request_timeout + seconds(1);
  step();
  const std::string replies = receive(fd);
  EXPECT_EQ(replies.substr(0, 9), "-UNKNOWN ");
  serve();
  EXPECT_EQ(receive(fd).substr(0, 16), "$1\r\n1\r\n-UNKNOWN ")
      << "the read does not fail with them";
  EXPECT_EQ(server_->counts().unknown, 2u);
}

TEST_F(RedisTest, ManyClientsShareOneRequestAndEachGetsItsOwnReplies) {
  ask("INCRBY full 9223372036854775807");
  ask("INCR gone");
  ask("INCR t");
  for (int i = 1; i <= 30; ++i) ask(fmt::format("INCR c{}", i));
  const int overflow_fd = connect_and_send(1, "INCR full\r\n").front();
  const int disconnecting_fd = connect_and_send(1, "INCRBY gone 1000\r\nGET gone\r\n").front();
  const int transaction_fd = connect_and_send(1, "MULTI\r\nPING\r\nINCRBY t 7\r\nEXEC\r\n").front();
  std::vector<int> others;
  for (int i = 1; i <= 30; ++i) {
    send_bytes(others.emplace_back(connect()), fmt::format("INCRBY c{0} {0}\r\nDECR c{0}\r\n", i));
  }
  step();
  ASSERT_EQ(requests_.size(), 1u);
  close(disconnecting_fd);
  std::erase(fds_, disconnecting_fd);
  serve();
  EXPECT_EQ(receive(overflow_fd), "-ERR increment or decrement would overflow\r\n");
  EXPECT_EQ(receive(transaction_fd), "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+PONG\r\n:8\r\n");
  for (size_t i = 0; i < others.size(); ++i) {
    EXPECT_EQ(receive(others[i]), fmt::format(":{}\r\n:{}\r\n", i + 2, i + 1));
  }
  EXPECT_EQ(counters_in(state_).value("gone"), 1001);
  EXPECT_EQ(shared_answer_count_, 32u);
}

TEST_F(RedisTest, AllClientsOfASharedRequestLearnThatItsOutcomeIsUnknown) {
  ask("INCR a");
  const std::vector<int> crowd = connect_and_send(30, "INCR a\r\n");
  step();
  ASSERT_EQ(requests_.size(), 1u);
  clock_offset_ += config_.limits.request_timeout + seconds(1);
  step();
  for (const int fd : crowd) EXPECT_EQ(receive(fd).substr(0, 9), "-UNKNOWN ");
  EXPECT_EQ(server_->counts().unknown, 30u);
  // The clients have shared one request, which has timed out. Now each sends a request of its own,
  // and must get only its own answer.
  requests_.clear();
  for (const int fd : crowd) {
    send_bytes(fd, "INCR a\r\n");
    step();
  }
  for (const int fd : crowd) {
    serve_one();
    EXPECT_EQ(receive(fd), fmt::format(":{}\r\n", counters_in(state_).value("a")));
  }
}

TEST_F(RedisTest, ASharedRequestHasALimitedSize) {
  const std::string name(250, 'x');
  ask("INCR " + name);
  connect_and_send(100, "INCR " + name + "\r\n");
  platform_.poll(Time::min(), Poll::kAll);
  EXPECT_EQ(server_->submit(monotonic_now()), 98u) << "the number of saved requests";
  EXPECT_EQ(requests_.size(), 2u);
  serve();
  EXPECT_EQ(counters_in(state_).value(name), 101);
}

TEST_F(RedisTest, ARefusedNewCounterDoesNotAffectOtherClients) {
  ask("INCR a");
  const int new_counter_fd = connect_and_send(1, "INCR a\r\nINCR new\r\n").front();
  const std::vector<int> crowd = connect_and_send(30, "INCR a\r\n");
  step();
  ASSERT_EQ(requests_.size(), 2u);
  serve_one();
  counter_count_max_ = 1;
  serve();
  EXPECT_EQ(receive(new_counter_fd).substr(0, 22), ":32\r\n-ERR NOT_APPLIED ");
  for (const int fd : crowd) EXPECT_EQ(receive(fd).substr(0, 1), ":");
}

TEST_F(RedisTest, AFollowerDoesNotMergeRequestsAndShedsTheExcess) {
  config_.limits.waiting_count_max = 63;  // enough for one session with 63 requests
  leads_ = false;
  start();
  ask("INCR a");
  const std::vector<int> crowd = connect_and_send(63, "INCR a\r\n");
  step();
  EXPECT_EQ(requests_.size(), 63u);
  const int late = connect_and_send(1, "INCR a\r\nINCR a\r\n").front();
  serve();
  EXPECT_EQ(receive(late).substr(0, 22), "-TRYAGAIN NOT_APPLIED ");
  EXPECT_EQ(server_->counts().shed, 2u);
  EXPECT_EQ(counters_in(state_).value("a"), 64);
}

TEST_F(RedisTest, ManyCountersAreReadAtOnce) {
  ask("INCRBY name9999 5");
  std::string command;
  put_array(command, 10'001);
  put_bulk(command, "MGET");
  for (int i = 0; i < 10'000; ++i) put_bulk(command, "name" + std::to_string(i));
  const int fd = connect();
  send_all(fd, command);
  const std::string answer = receive(fd);
  EXPECT_EQ(answer.substr(0, 13), "*10000\r\n$-1\r\n");
  EXPECT_EQ(answer.substr(answer.size() - 12), "$-1\r\n$1\r\n5\r\n");
}

TEST_F(RedisTest, RepliesKeepTheOrderOfCommands) {
  raise_feature_level();
  const std::string session = open_session();
  ask("INCR a");
  const int fd = connect();
  send_bytes(fd, "TALLY.INCRBY a 1 SESSION " + session +
                     " SEQ 1 FIRST 1\r\nTALLY.INCRBY b 1 SESSION " + session +
                     " SEQ 2 FIRST 1\r\n");
  step();
  ASSERT_EQ(requests_.size(), 2u);
  std::swap(requests_[0], requests_[1]);
  serve_one();
  EXPECT_EQ(receive(fd), "") << "b is answered, a is not";
  serve_one();
  EXPECT_EQ(receive(fd), ":2\r\n:1\r\n");
}

TEST_F(RedisTest, ACommandMayArriveOneByteAtATime) {
  const int fd = connect();
  const std::string bytes = "*2\r\n$4\r\nINCR\r\n$4\r\nhits\r\nPING\r\n";
  for (const char byte : bytes) {
    send_bytes(fd, {&byte, 1});
    step();
  }
  serve();
  EXPECT_EQ(receive(fd), ":1\r\n+PONG\r\n");
}

TEST_F(RedisTest, AProtocolErrorClosesTheConnectionAfterEarlierReplies) {
  const int fd = connect();
  send_bytes(fd, "INCR a\r\n*1\r\n:5\r\nINCR a\r\n");
  serve();
  EXPECT_EQ(receive(fd), ":1\r\n-ERR Protocol error: expected '$', got ':'\r\n");
  EXPECT_TRUE(is_closed(fd));
  EXPECT_EQ(server_->counts().connections, 0u);
}

TEST_F(RedisTest, WaitingReadsShareOneReadIndexRequest) {
  ask("INCR a");
  const int first = connect();
  const int second = connect();
  send_bytes(first, "GET a\r\nMGET a b\r\n");
  send_bytes(second, "GET a\r\n");
  step();
  ASSERT_EQ(requests_.size(), 1u);
  EXPECT_TRUE(is_read(std::get<ClientRequest>(requests_.front().message)));
  serve_one();
  EXPECT_EQ(receive(first), "$1\r\n1\r\n*2\r\n$1\r\n1\r\n$-1\r\n");
  EXPECT_EQ(receive(second), "$1\r\n1\r\n");
}

TEST_F(RedisTest, AReadDoesNotReuseAnEarlierReadIndexRequest) {
  ask("INCR a");
  const int fd = connect();
  send_bytes(fd, "GET a\r\n");
  step();
  send_bytes(fd, "GET a\r\n");
  step();
  ASSERT_EQ(requests_.size(), 1u);
  serve_one();
  EXPECT_EQ(receive(fd), "$1\r\n1\r\n") << "the second came after the question";
  serve();
  EXPECT_EQ(receive(fd), "$1\r\n1\r\n");
}

TEST_F(RedisTest, AReadWaitsUntilItsReadIndexIsApplied) {
  ask("INCR a");
  const int fd = connect();
  send_bytes(fd, "GET a\r\n");
  step();
  apply_lag_ = 1;
  serve_one();
  EXPECT_EQ(receive(fd), "");
  apply_lag_ = 0;
  apply({.operation = OpenSessionRequest{}});
  step();
  EXPECT_EQ(receive(fd), "$1\r\n1\r\n");
}

TEST_F(RedisTest, ANodeThatIsBehindDoesNotBlameTheLeader) {
  apply_lag_ = 1;
  EXPECT_EQ(ask("GET a"), "");
  clock_offset_ += config_.limits.request_timeout + seconds(1);
  step();
  EXPECT_TRUE(
      receive(fds_.front()).starts_with("-TRYAGAIN NOT_APPLIED this node has not caught up"));
}

TEST_F(RedisTest, AFullNodeThatIsBehindGetsTheSameRepliesFromTheLeader) {
  raise_feature_level();
  ask("INCRBY a 5\r\nSET zero 0 EX 100");
  const std::string reads =
      "GET a\r\nMGET zero none\r\nEXISTS a zero none\r\nPTTL zero\r\nTTL a\r\nTTL none\r\nPING\r\n"
      "MULTI\r\nGET zero\r\nPING\r\nEXEC\r\nGET \xff";
  const std::string replies = ask(reads);
  is_full_ = true;
  apply_lag_ = 1;
  const LogIndex applied = state_.applied_index();
  EXPECT_EQ(ask(reads), replies);
  EXPECT_EQ(state_.applied_index(), applied) << "reads are not logged";
  EXPECT_EQ(ask("GET a\r\nINCR a"), "$1\r\n5\r\n:6\r\n");
  EXPECT_TRUE(ask("DBSIZE").starts_with("-TRYAGAIN NOT_APPLIED this node has not caught up"));
}

TEST_F(RedisTest, EachReadThatTheLeaderRefusesGetsAnError) {
  is_full_ = true;
  apply_lag_ = 1;
  const int fd = connect();
  send_bytes(fd, "GET a\r\nGET b\r\nPING\r\n");
  step();
  serve_one();
  refuse_one(Outcome::kRejected, Reason::kBadRequest);
  const std::string error = fmt::format("-{}\r\n", not_executed_text(Reason::kBadRequest));
  EXPECT_EQ(receive(fd), error + error + "+PONG\r\n");
}

TEST_F(RedisTest, AReadWithoutALeaderFailsAfterTheTimeout) {
  const int fd = connect();
  send_bytes(fd, "GET a\r\nPING\r\n");
  step();
  refuse_one(Outcome::kNotApplied, Reason::kNotLeader);
  EXPECT_EQ(receive(fd), "");
  clock_offset_ += config_.limits.request_timeout + seconds(1);
  step();
  const std::string answer = receive(fd);
  EXPECT_EQ(answer.substr(0, 25), "-CLUSTERDOWN NOT_APPLIED ");
  EXPECT_EQ(answer.substr(answer.size() - 7), "+PONG\r\n");
}

TEST_F(RedisTest, AReadWithoutAMajorityFailsAtOnce) {
  const int fd = connect();
  send_bytes(fd, "GET a\r\n");
  step();
  refuse_one(Outcome::kNotApplied, Reason::kNoMajority);
  EXPECT_EQ(receive(fd).substr(0, 25), "-CLUSTERDOWN NOT_APPLIED ");
}

TEST_F(RedisTest, ARequestWithUnknownOutcomeIsRetriedAndAppliedOnce) {
  ask("INCR a");
  const int fd = fds_.front();
  send_bytes(fd, "INCR a\r\n");
  step();
  apply(std::get<ClientRequest>(requests_.front().message));
  refuse_one(Outcome::kUnknown, Reason::kLeadershipLost);
  EXPECT_EQ(receive(fd), "");
  clock_offset_ += seconds(1);
  serve();
  EXPECT_EQ(receive(fd), ":2\r\n");
  EXPECT_EQ(counters_in(state_).value("a"), 2);
}

TEST_F(RedisTest, AFullSessionTableIsReportedAfterTheTimeout) {
  const int fd = connect();
  send_bytes(fd, "INCR a\r\n");
  step();
  refuse_one(Outcome::kRejected, Reason::kSessionsFull);
  EXPECT_EQ(receive(fd), "");
  clock_offset_ += config_.limits.request_timeout + seconds(1);
  step();
  EXPECT_EQ(receive(fd).find("-TRYAGAIN NOT_APPLIED there are too many sessions"), 0u);
}

TEST_F(RedisTest, TimeoutErrorsDistinguishNotAppliedFromUnknown) {
  ask("INCR a");
  const int fd = fds_.front();
  send_bytes(fd, "INCR a\r\n");
  step();
  refuse_one(Outcome::kNotApplied, Reason::kNotLeader);
  clock_offset_ += config_.limits.request_timeout + seconds(1);
  step();
  EXPECT_EQ(receive(fd).substr(0, 25), "-CLUSTERDOWN NOT_APPLIED ");

  requests_.clear();
  send_bytes(fd, "INCR a\r\n");
  step();
  refuse_one(Outcome::kUnknown, Reason::kTimedOut);
  clock_offset_ += config_.limits.request_timeout + seconds(1);
  step();
  EXPECT_EQ(receive(fd).substr(0, 9), "-UNKNOWN ");
  EXPECT_FALSE(is_closed(fd));
}

TEST_F(RedisTest, ChangedLimitsApplyToNewRequests) {
  ask("INCR a");
  server_->set_limits({.request_timeout = std::chrono::milliseconds(200), .waiting_count_max = 1});
  const int fd = fds_.front();
  const int other = connect();
  send_bytes(fd, "INCR a\r\n");
  step();
  send_bytes(other, "INCR a\r\n");
  step();
  EXPECT_EQ(receive(other).substr(0, 10), "-TRYAGAIN ");
  refuse_one(Outcome::kNotApplied, Reason::kNotLeader);
  EXPECT_EQ(receive(fd), "");
  clock_offset_ += std::chrono::milliseconds(300);
  step();
  EXPECT_EQ(receive(fd).substr(0, 25), "-CLUSTERDOWN NOT_APPLIED ");

  send_bytes(other, "GET a\r\n");
  step();
  clock_offset_ += std::chrono::milliseconds(300);
  step();
  EXPECT_EQ(receive(other).substr(0, 25), "-CLUSTERDOWN NOT_APPLIED ");
}

TEST_F(RedisTest, WithoutForwardingClientsAreSentToTheLeader) {
  config_.forward = false;
  start();
  EXPECT_EQ(ask("INCR foo"), ":1\r\n");
  leads_ = false;
  EXPECT_EQ(ask("INCR foo").substr(0, 13), "-CLUSTERDOWN ");
  leader_address_ = "127.0.0.1:6380";
  EXPECT_EQ(ask("INCR foo"), "-MOVED 12182 127.0.0.1:6380\r\n");
  EXPECT_EQ(ask("TALLY.INCRBY foo 1 ONCE k"), "-MOVED 12182 127.0.0.1:6380\r\n");
  EXPECT_EQ(ask("GET foo"), "$1\r\n1\r\n") << "any node may read";
  EXPECT_EQ(counters_in(state_).value("foo"), 1);
}

TEST_F(RedisTest, ARequestInAnExplicitSessionIsExecutedOnce) {
  const std::string session = open_session();
  const std::string once = "TALLY.INCRBY a 5 SESSION " + session + " SEQ 1 FIRST 1";
  EXPECT_EQ(ask(once), ":5\r\n");
  EXPECT_EQ(ask(once), ":5\r\n");
  EXPECT_EQ(counters_in(state_).value("a"), 5);
  const auto ask_in_session = [&](const std::string& before, const std::string& after) {
    return ask(before + " SESSION " + session + " " + after);
  };
  EXPECT_EQ(ask_in_session("tally.incrby a 5 first 2 seq 2", "max 9").substr(0, 8), "-BOUNDS ");
  EXPECT_EQ(ask_in_session("TALLY.INCRBY a 5", "SEQ 3 FIRST 2 MIN 0 MAX 10"), ":10\r\n");
  EXPECT_EQ(ask(once).substr(0, 7), "-STALE ");
  EXPECT_EQ(ask_in_session("TALLY.INCRBY a 1", "SEQ 66 FIRST 2").substr(0, 8), "-WINDOW ");
  EXPECT_EQ(ask_in_session("TALLY.INCRBY a 1", "SEQ 3 FIRST 2").substr(0, 8), "-REUSED ");
  for (const char* wrong : {"SEQ 1", "SEQ 1 FIRST 1 MIN", "SEQ 1 SEQ 1", "SEQ 1 OTHER 1",
                            "SEQ 1 FIRST 2", "SEQ 1 FIRST 1 FOR 1h", "SEQ 1 FIRST 1 ONCE k"}) {
    EXPECT_EQ(ask_in_session("TALLY.INCRBY a 1", wrong).substr(0, 5), "-ERR ") << wrong;
  }
  EXPECT_EQ(counters_in(state_).value("a"), 10);
}

TEST_F(RedisTest, ASessionIdIsLongAndCannotBeGuessed) {
  const std::string session = open_session();
  EXPECT_EQ(session.size(), 34u) << session;
  EXPECT_NE(session.substr(2), open_session().substr(2));
  std::string guessed = session;
  guessed.back() = guessed.back() == '0' ? '1' : '0';
  const std::string rest = " SEQ 1 FIRST 1";
  EXPECT_EQ(ask("TALLY.INCRBY a 1 SESSION " + guessed + rest).substr(0, 9), "-EXPIRED ");
  EXPECT_EQ(ask("TALLY.INCRBY a 1 SESSION 1" + rest).substr(0, 9), "-EXPIRED ") << "as in a6ac1cb";
  for (const std::string& wrong : {"0"s, "0"s + session.substr(1), session + "0", session.substr(1),
                                   "x"s + session.substr(1)}) {
    EXPECT_EQ(ask("TALLY.INCRBY a 1 SESSION " + wrong + rest).substr(0, 5), "-ERR ") << wrong;
  }
  EXPECT_EQ(counters_in(state_).value("a"), 0);
}

// The server sends all INCR commands through one session, and numbers them 1, 2, 3, and so on. If
// an attacker could send number 2 first, the real number 2 would be dropped as a duplicate. So the
// attacker's commands must be refused.
TEST_F(RedisTest, AForgedSessionIdCannotSuppressIncrements) {
  EXPECT_EQ(ask("INCR orders"), ":1\r\n");
  // The attacker can guess the session's number, but not its secret.
  for (int sequence = 2; sequence < 64; ++sequence) {
    ask("TALLY.INCRBY orders 1 SESSION 1-00000000000000000000000000000000 SEQ " +
        std::to_string(sequence) + " FIRST 1");
  }
  for (int i = 2; i <= 50; ++i) EXPECT_EQ(ask("INCR orders"), ":" + std::to_string(i) + "\r\n");
  EXPECT_EQ(counters_in(state_).value("orders"), 50);
}

// If the leader refuses a request because of a bad session or sequence number, the follower must
// tell the client why. Otherwise, the client would keep retrying.
TEST_F(RedisTest, AFollowerSaysWhyASequenceNumberIsWrong) {
  const std::string session = open_session();
  for (const auto& [reason, words] :
       {std::pair{Reason::kWindow, "-UNKNOWN SEQ is too far above FIRST"s},
        std::pair{Reason::kExpired, "-UNKNOWN this attempt was not executed, because SESSION"s},
        std::pair{Reason::kStaleSequence, "-UNKNOWN SEQ is below the FIRST"s}}) {
    const int fd = connect();
    send_bytes(fd, "TALLY.INCRBY a 1 SESSION " + session + " SEQ 1 FIRST 1\r\n");
    step();
    // The network can duplicate a request on its way to the leader. So even if the leader refuses
    // the request now, it may have executed it earlier. That is why the refusal says kUnknown.
    refuse_one(Outcome::kUnknown, reason);
    EXPECT_EQ(receive(fd).substr(0, words.size()), words);
  }
}

TEST_F(RedisTest, ARefusedNewCounterDoesNotFailTheRestOfAPipeline) {
  counter_count_max_ = 3;
  ask("INCR a");
  const std::string replies = ask("INCR a\r\nINCR b\r\nINCR c\r\nINCR d\r\nGET a\r\nINCR b");
  EXPECT_TRUE(replies.starts_with(":2\r\n:1\r\n:1\r\n-ERR NOT_APPLIED this command would create"));
  EXPECT_TRUE(replies.ends_with("no longer need\r\n$1\r\n2\r\n:2\r\n")) << replies;
  EXPECT_EQ(server_->counts().commands[static_cast<size_t>(RedisCommandKind::kIncrement)], 6u);
}

TEST_F(RedisTest, CountersNearTheLimitAreCreatedInOneEntry) {
  counter_count_max_ = config_.limits.record_count_max = 1000;
  start();
  const auto create = [&](int first, int end) {
    std::string lines = "INCR c0";
    for (int i = first; i < end; ++i) lines += fmt::format("\r\nINCR c{}", i);
    return ask(lines);
  };
  create(1, 900);
  const LogIndex before = state_.applied_index();
  EXPECT_EQ(create(900, 1000).find('-'), std::string::npos);
  EXPECT_EQ(state_.applied_index(), before + 1);
}

TEST_F(RedisTest, FullDisksFailTheIncrementsOfAPipelineButNotItsReads) {
  ask("INCR a");
  const int fd = connect();
  send_bytes(fd, "INCR a\r\nGET a\r\nINCR a\r\n");
  step();
  refuse_one(Outcome::kNotApplied, Reason::kDiskFull);
  clock_offset_ += std::chrono::milliseconds(50);
  step();
  refuse_one(Outcome::kNotApplied, Reason::kDiskFull);
  serve();
  const std::string full = "-TRYAGAIN NOT_APPLIED the disks are full";
  const std::string replies = receive(fd);
  EXPECT_TRUE(replies.starts_with(full)) << replies;
  EXPECT_NE(replies.find("\r\n$1\r\n1\r\n" + full), std::string::npos) << replies;
}

TEST_F(RedisTest, LongPipelinesLeaveRoomForOtherClients) {
  config_.limits.waiting_count_max = 1000;
  start();
  ask("INCR a");
  std::string pipeline;
  for (int i = 0; i < 400; ++i) pipeline += "INCR a\r\n";
  connect_and_send(10, pipeline);
  serve();
  EXPECT_EQ(server_->counts().shed, 0u);
  EXPECT_EQ(counters_in(state_).value("a"), 4001);
}

TEST_F(RedisTest, AStoppingServerAnswersWhatItHasReadAndReadsNoMore) {
  ask("INCR a");
  const int idle = connect();
  const int fd = connect();
  send_bytes(fd, "INCR a\r\nPING\r\nINCR a\r\n");
  step();
  server_->stop(monotonic_now());
  send_bytes(fd, "INCR late\r\n");
  step();
  EXPECT_TRUE(is_closed(idle));
  EXPECT_FALSE(server_->has_stopped());
  serve();
  EXPECT_EQ(receive(fd), ":2\r\n+PONG\r\n:3\r\n");
  EXPECT_TRUE(is_closed(fd));
  EXPECT_EQ(counters_in(state_).value("late"), 0);
  clock_offset_ += config_.thresholds.linger;
  step();
  EXPECT_TRUE(server_->has_stopped());
}

TEST_F(RedisTest, AServerThatIsAboutToExitBeginsNothing) {
  ask("INCR a");
  const int fd = connect();
  send_bytes(fd, "INCR a\r\nPING\r\nINCR a\r\n");
  step();
  server_->stop(monotonic_now() - config_.thresholds.stop_begins_commands_for);
  serve();
  EXPECT_TRUE(
      receive(fd).starts_with(":2\r\n+PONG\r\n-TRYAGAIN NOT_APPLIED this node is stopping"));
  EXPECT_EQ(counters_in(state_).value("a"), 2);
}

TEST_F(RedisTest, CommandsWithKeysKeepTheirOrderThroughRetries) {
  for (const bool has_chains : {false, true}) {
    if (has_chains) raise_feature_level();
    std::string commands;
    std::string wanted;
    for (int i = 0; i < 20; ++i) {
      commands += fmt::format(
          "TALLY.INCRBY a 1 ONCE up{0}{1}\r\nTALLY.INCRBY a -1 ONCE down{0}{1} MIN 0\r\n", i,
          has_chains);
      wanted += ":1\r\n:0\r\n";
    }
    const int fd = connect_and_send(1, commands).front();
    step();
    EXPECT_EQ(requests_.size(), has_chains ? SessionPool::kChainLengthMax : 1);
    while (!requests_.empty()) refuse_one(Outcome::kUnknown, Reason::kLeadershipLost);
    for (int i = 0; i < 100; ++i) {
      clock_offset_ += std::chrono::milliseconds(1);
      serve();
    }
    EXPECT_EQ(receive(fd), wanted);
  }
}

TEST_F(RedisTest, ARetryOfARefusedKeyDoesNotSeeLaterCommands) {
  raise_feature_level();
  limits_.key_count_max = 20;
  for (int i = 0; i < 19; ++i) ask("TALLY.INCRBY a 1 ONCE key-" + std::to_string(i));
  // The last key is reserved for lookups. The first attempt is executed, but its answers are lost.
  const int fd = connect();
  send_bytes(fd, "TALLY.INCRBY a 1 ONCE k\r\nTALLY.OUTCOME a ONCE k\r\n");
  step();
  for (const Envelope& request : requests_) apply(std::get<ClientRequest>(request.message));
  for (size_t left = requests_.size(); left > 0; --left) {
    refuse_one(Outcome::kUnknown, Reason::kLeadershipLost);
  }
  limits_.key_count_max = 100;
  for (int i = 0; i < 100; ++i) {
    clock_offset_ += std::chrono::milliseconds(1);
    serve();
  }
  EXPECT_EQ(receive(fd).substr(0, 22), ":20\r\n*3\r\n$7\r\napplied\r\n");
}

TEST_F(RedisTest, AnIncrementWithAnIdempotencyKeyIsAppliedOnce) {
  EXPECT_EQ(ask("TALLY.INCRBY stock 5 ONCE order-1"), ":5\r\n");
  EXPECT_EQ(ask("tally.incrby stock 5 once order-1 for 7d"), ":5\r\n");
  EXPECT_EQ(ask("TALLY.INCRBY sold 5 ONCE order-1"), ":5\r\n") << "another counter";
  EXPECT_EQ(ask("TALLY.INCRBY stock 6 ONCE order-1").substr(0, 8), "-REUSED ");
  EXPECT_EQ(ask("TALLY.INCRBY stock 5 ONCE order-1 MIN 0").substr(0, 8), "-REUSED ");
  EXPECT_EQ(ask("TALLY.INCRBY stock -9 ONCE order-2 MIN 0").substr(0, 8), "-BOUNDS ");
  ask("INCRBY stock 10");
  EXPECT_EQ(ask("TALLY.INCRBY stock -9 ONCE order-2 MIN 0").substr(0, 8), "-BOUNDS ")
      << "refusals are remembered";
  for (const char* wrong :
       {"ONCE", "ONCE k FOR", "ONCE k FOR 0", "ONCE k FOR 31d", "ONCE k FOR x", "ONCE k FOR 24",
        "ONCE k SEQ 1", "FOR 1h", "ONCE k ONCE k", "ONCE \"\""}) {
    EXPECT_EQ(ask("TALLY.INCRBY stock 1 "s + wrong).substr(0, 5), "-ERR ") << wrong;
  }
  EXPECT_EQ(counters_in(state_).value("stock"), 15);
}

TEST_F(RedisTest, ClientsCannotUseUpSessionsReservedForTheServer) {
  limits_.session_count_max = 10;
  for (int i = 0; i < 9; ++i) open_session();
  EXPECT_EQ(ask("TALLY.OPEN").substr(0, 45), "-TRYAGAIN NOT_APPLIED there are too many sess");
  EXPECT_EQ(ask("INCR a"), ":1\r\n");
}

TEST_F(RedisTest, TheOutcomeCommandWorksWhenNewKeysAreRefused) {
  limits_.key_count_max = 20;
  for (int i = 0; i < 19; ++i) ask("TALLY.INCRBY a 1 ONCE key-" + std::to_string(i));
  EXPECT_EQ(ask("TALLY.INCRBY a 1 ONCE lost").substr(0, 22), "-TRYAGAIN NOT_APPLIED ");
  EXPECT_EQ(ask("TALLY.OUTCOME a ONCE lost").substr(0, 19), "*3\r\n$9\r\nnot_found\r\n");
  EXPECT_EQ(counters_in(state_).value("a"), 19);
}

TEST_F(RedisTest, TheOutcomeCommandReportsARequestsFinalResult) {
  EXPECT_EQ(ask("TALLY.INCRBY a 5 ONCE k"), ":5\r\n");
  ask("TALLY.INCRBY a 5 ONCE l MAX 5");
  ask("INCR a");
  EXPECT_EQ(ask("TALLY.OUTCOME a ONCE k"), "*3\r\n$7\r\napplied\r\n:5\r\n:1\r\n");
  EXPECT_EQ(ask("TALLY.OUTCOME a ONCE l"), "*3\r\n$7\r\nrefused\r\n$-1\r\n:2\r\n");
  const std::string never = ask("TALLY.OUTCOME a ONCE m");
  EXPECT_EQ(never.substr(0, 19), "*3\r\n$9\r\nnot_found\r\n");
  EXPECT_EQ(ask("TALLY.INCRBY a 1 ONCE m").substr(0, 11), "-ABANDONED ") << "a copy comes late";
  EXPECT_EQ(ask("TALLY.OUTCOME a ONCE m"), never);

  const std::string session = open_session();
  const std::string first = " SESSION " + session + " SEQ 1";
  ask("TALLY.INCRBY a 1" + first + " FIRST 1");
  EXPECT_EQ(ask("TALLY.OUTCOME a" + first).substr(0, 21), "*3\r\n$7\r\napplied\r\n:7\r\n"s);
  EXPECT_EQ(ask("TALLY.OUTCOME b" + first).substr(0, 8), "-REUSED ") << "another counter";
  EXPECT_EQ(ask("TALLY.OUTCOME a SESSION " + session + " SEQ 3").substr(0, 24),
            "*3\r\n$13\r\nnever_applied\r\n");
  ask("TALLY.INCRBY a 1 SESSION " + session + " SEQ 2 FIRST 2");
  EXPECT_EQ(ask("TALLY.OUTCOME a" + first).substr(0, 9), "-EXPIRED ");
  EXPECT_EQ(ask("TALLY.OUTCOME a SESSION " + session + " SEQ 66").substr(0, 8), "-WINDOW ");
  std::string wrong_session = session;
  wrong_session.back() = session.back() == '0' ? '1' : '0';
  const std::string told = ask("TALLY.OUTCOME a SESSION " + wrong_session + " SEQ 2");
  EXPECT_EQ(told.substr(0, 9), "-EXPIRED ");
  EXPECT_NE(told.find("SESSION is wrong"), std::string::npos) << told;
  for (const char* wrong : {"", " ONCE", " ONCE k MIN 1", " SEQ 1"}) {
    EXPECT_EQ(ask("TALLY.OUTCOME a"s + wrong).substr(0, 5), "-ERR ") << wrong;
  }
  EXPECT_EQ(counters_in(state_).value("a"), 8);
}

// A client asks whether an earlier increment was applied, and the cluster fails to answer. The
// client must be told "unknown". "Not applied" would be misleading, because only the question has
// failed, and the increment may have succeeded.
TEST_F(RedisTest, AFailedOutcomeCommandRepliesUnknown) {
  ask("INCR a");
  const int fd = connect();
  send_bytes(fd, "TALLY.OUTCOME a ONCE k\r\n");
  step();
  refuse_one(Outcome::kNotApplied, Reason::kNotLeader);
  clock_offset_ += config_.limits.request_timeout + seconds(1);
  step();
  EXPECT_EQ(receive(fd).substr(0, 9), "-UNKNOWN ");
}

TEST_F(RedisTest, RequestsBeyondTheWaitingLimitAreShed) {
  config_.limits.waiting_count_max = 100;
  start();
  ask("INCR a");
  const std::vector<int> busy = connect_and_send(150, "INCR a\r\n");
  step();
  int shed = 0;
  for (const int fd : busy) {
    const std::string answer = receive(fd);
    shed += !answer.empty();
    if (!answer.empty()) {
      EXPECT_EQ(answer.substr(0, 22), "-TRYAGAIN NOT_APPLIED ");
    }
  }
  EXPECT_GE(shed, 50);
  EXPECT_LT(shed, 150);
  EXPECT_EQ(server_->counts().shed, static_cast<uint64_t>(shed));
  serve();
  for (const int fd : busy) receive(fd);
  EXPECT_EQ(counters_in(state_).value("a"), 1 + 150 - shed);
}

TEST_F(RedisTest, LongTransactionsOfManyClientsAreNotShed) {
  config_.limits.waiting_count_max = 1000;
  start();
  ask("INCR a");
  std::string transaction = "MULTI\r\n";
  for (int i = 0; i < 100; ++i) transaction += "INCR a\r\n";
  for (int i = 0; i < 64; ++i) send_bytes(connect(), transaction + "EXEC\r\n");
  for (int i = 0; i < 100; ++i) serve();
  EXPECT_EQ(server_->counts().shed, 0u);
  EXPECT_EQ(counters_in(state_).value("a"), 1 + 64 * 100);
}

TEST_F(RedisTest, ALongPipelineIsServedInParts) {
  const int fd = connect();
  std::string bytes;
  std::string wanted;
  for (int i = 1; i <= 1000; ++i) {
    bytes += "INCR a\r\n";
    wanted += ":" + std::to_string(i) + "\r\n";
  }
  send_bytes(fd, bytes);
  std::string replies;
  for (int i = 0; i < 100 && replies.size() < wanted.size(); ++i) {
    serve();
    replies += receive(fd);
  }
  EXPECT_EQ(replies, wanted);
}

TEST_F(RedisTest, ADisconnectDoesNotCancelIncrementsInFlight) {
  ask("INCR a");
  const int fd = connect();
  send_bytes(fd, "INCR a\r\nINCR a\r\n");
  step();
  EXPECT_EQ(requests_.size(), 1u);
  close(fd);
  fds_.pop_back();
  step();
  EXPECT_EQ(server_->counts().connections, 1u);
  serve();
  EXPECT_EQ(counters_in(state_).value("a"), 3);
  EXPECT_EQ(ask("GET a"), "$1\r\n3\r\n") << "and its place serves others";
}

TEST_F(RedisTest, AHalfClosedConnectionStillGetsItsReplies) {
  const int fd = connect();
  send_bytes(fd, "INCR a\r\nGET a\r\n");
  shutdown(fd, SHUT_WR);
  serve();
  EXPECT_EQ(receive(fd), ":1\r\n$1\r\n1\r\n");
  EXPECT_TRUE(is_closed(fd));
}

TEST_F(RedisTest, InputThatIsTooLongForOneReadIsExecutedCompletely) {
  const int fd = connect();
  send_bytes(fd, std::string(100'000, '\n') + "INCR a\r\n");
  serve();
  EXPECT_EQ(receive(fd), ":1\r\n");
}

TEST_F(RedisTest, QuitIsAnsweredAndLaterCommandsAreIgnored) {
  const int fd = connect();
  send_bytes(fd, "QUIT\r\nINCR a\r\n");
  serve();
  EXPECT_EQ(receive(fd), "+OK\r\n");
  EXPECT_TRUE(is_closed(fd));
  EXPECT_EQ(counters_in(state_).value("a"), 0);
}

TEST_F(RedisTest, AClientMaySendAHugePipelineBeforeReadingReplies) {
  const int fd = connect(/*buffer_bytes=*/4096);
  std::string bytes;
  std::string wanted;
  for (int i = 1; i <= 100'000; ++i) {
    bytes += "INCR a\r\n";
    wanted += ":" + std::to_string(i) + "\r\n";
  }
  send_all(fd, bytes);
  std::string replies;
  for (int i = 0; i < 1000 && replies.size() < wanted.size(); ++i) {
    replies += receive(fd);
    serve();
  }
  EXPECT_TRUE(replies == wanted) << replies.size() << " of " << wanted.size() << " bytes";
}

TEST_F(RedisTest, AClientWithTooManyUnreadRepliesIsCutOff) {
  config_.thresholds.unread_bytes_max = size_t{1} << 20;
  start();
  const int fd = connect(/*buffer_bytes=*/4096);
  for (int i = 0; i < 3000; ++i) send_all(fd, "ECHO " + std::string(1000, 'x') + "\r\n");
  send_all(fd, "INCR a\r\n");
  EXPECT_EQ(counters_in(state_).value("a"), 0);
  std::string replies;
  for (int i = 0; i < 3000 && !is_closed(fd); ++i) {
    replies += receive(fd);
    serve();
  }
  EXPECT_TRUE(is_closed(fd));
  const size_t end = replies.find("-ERR NOT_APPLIED more than 1 MiB of replies are unread");
  ASSERT_NE(end, std::string::npos);
  EXPECT_EQ(end % (7 + 1000 + 2), 0u) << "whole replies come first";
  EXPECT_EQ(replies.find('\n', end), replies.size() - 1) << "and nothing follows";
}

TEST_F(RedisTest, TheClientUsingTheMostMemoryIsCutOffFirst) {
  config_.thresholds.held_bytes_max = 100'000;
  start();
  const int small = connect(/*buffer_bytes=*/4096);
  const int large = connect(/*buffer_bytes=*/4096);
  std::string half;
  put_array(half, 10);
  for (int i = 0; i < 3; ++i) put_bulk(half, std::string(16'000, 'x'));
  send_bytes(large, half);
  step();
  EXPECT_FALSE(is_closed(large));
  send_bytes(small, half.substr(0, 30'000));
  step();
  send_bytes(large, half.substr(5, 32'000));
  step();
  EXPECT_TRUE(is_closed(large));
  EXPECT_FALSE(is_closed(small));
}

TEST_F(RedisTest, AnIdleClientWithUnreadRepliesTimesOut) {
  const int fd = connect(/*buffer_bytes=*/4096);
  for (int i = 0; i < 1000; ++i) send_all(fd, "ECHO " + std::string(1000, 'x') + "\r\n");
  clock_offset_ += config_.thresholds.unread_timeout / 2;
  step();
  EXPECT_EQ(server_->counts().connections, 1u);
  clock_offset_ += config_.thresholds.unread_timeout;
  step();
  EXPECT_EQ(server_->counts().connections, 0u);
  EXPECT_EQ(server_->counts().cut_off, 1u);
}

TEST_F(RedisTest, AClientThatReadsSlowlyIsNotCutOff) {
  const int fd = connect(/*buffer_bytes=*/100'000);
  for (int i = 0; i < 100; ++i) send_all(fd, "COMMAND DOCS\r\nCOMMAND DOCS\r\n");
  // The client never reads so much that the socket is reported as writable.
  std::string bytes(25'000, '\0');
  for (int i = 0; i < 3; ++i) {
    ASSERT_GT(recv(fd, bytes.data(), bytes.size(), 0), 0);
    clock_offset_ += config_.thresholds.unread_timeout * 3 / 4;
    step();
  }
  EXPECT_EQ(server_->counts().cut_off, 0u);
}

TEST_F(RedisTest, ASlowReaderReceivesAllReplies) {
  const int fd = connect(/*buffer_bytes=*/4096);
  std::string command;
  put_array(command, 2);
  put_bulk(command, "ECHO");
  put_bulk(command, std::string(10'000, 'x'));
  constexpr size_t kCount = 30;
  std::string pending;
  for (size_t i = 0; i < kCount; ++i) pending += command;
  size_t received = 0;
  for (int i = 0; i < 1000 && received < kCount * 10'010; ++i) {
    const ssize_t sent = ::send(fd, pending.data(), pending.size(), MSG_NOSIGNAL);
    if (sent > 0) pending.erase(0, static_cast<size_t>(sent));
    step();
    received += receive(fd).size();
  }
  EXPECT_EQ(received, kCount * (8 + 10'000 + 2));
}

TEST_F(RedisTest, ConnectionsAreLimited) {
  config_.connection_count_max = 2;
  start();
  connect();
  connect();
  const int third = connect();
  EXPECT_EQ(receive(third), "-ERR max number of clients reached\r\n");
  EXPECT_TRUE(is_closed(third));
  EXPECT_EQ(server_->counts().refused_connections, 1u);
}

TEST_F(RedisTest, AUsersFileEnforcesAuthenticationAndPermissions) {
  // The SHA-256 hashes of the passwords "secret" and "other".
  const std::string secret = "#2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b";
  const std::string other = "#d9298a10d1b0735837dc4bd85dac641b0f3cef27a47e5d53a54f2f3f5b2fcffa";
  config_.users_file = testing::TempDir() + "redis_test_users-" + std::to_string(getpid());
  const auto write = [&](const std::string& text) { std::ofstream(config_.users_file) << text; };
  write("user shop on " + secret + " +@write\nuser reader on " + other + " +@read\n");
  start();
  ASSERT_EQ(server_->reload_users(), "");
  for (const char* line : {"INCR a", "GET a", "PING", "MULTI", "INFO", "CLIENT ID"}) {
    EXPECT_EQ(ask(line), "-NOAUTH Authentication required.\r\n") << line;
  }
  EXPECT_EQ(ask("HELLO 3").substr(0, 8), "-NOAUTH ");
  EXPECT_EQ(ask("AUTH secret").substr(0, 11), "-WRONGPASS ");
  EXPECT_EQ(ask("AUTH shop other").substr(0, 11), "-WRONGPASS ");
  EXPECT_EQ(ask("INCR a").substr(0, 8), "-NOAUTH ");
  EXPECT_EQ(ask("AUTH shop secret"), "+OK\r\n");
  EXPECT_EQ(ask("INCR a"), ":1\r\n");
  EXPECT_EQ(ask("RESET"), "+RESET\r\n");
  EXPECT_EQ(ask("INCR a").substr(0, 8), "-NOAUTH ");

  EXPECT_EQ(ask("HELLO 2 AUTH reader other").substr(0, 5), "*14\r\n");
  EXPECT_EQ(ask("GET a"), "$1\r\n1\r\n");
  EXPECT_EQ(ask("INCR a"),
            "-NOPERM User reader has no permissions to run the 'incr' command: it needs the "
            "'count' permission\r\n");
  EXPECT_EQ(ask("MULTI"), "+OK\r\n");
  EXPECT_EQ(ask("INCR a").substr(0, 8), "-NOPERM ");
  EXPECT_EQ(ask("DISCARD"), "+OK\r\n");

  write("wrong");
  EXPECT_NE(server_->reload_users(), "");
  EXPECT_EQ(ask("GET a"), "$1\r\n1\r\n") << "the users stay as they were";
  write("user reader on " + secret + " +@read\n");
  EXPECT_EQ(server_->reload_users(), "");
  EXPECT_TRUE(is_closed(fds_.front())) << "the password has changed";
  unlink(config_.users_file.c_str());
}

TEST_F(RedisTest, AnHttpRequestClosesTheConnection) {
  const int fd = connect();
  send_bytes(fd, "POST / HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\nINCR a\r\n");
  serve();
  EXPECT_TRUE(is_closed(fd));
  EXPECT_EQ(state_.applied_index(), LogIndex(0));
}

}  // namespace
}  // namespace tally
