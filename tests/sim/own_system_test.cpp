// Tests small systems of one's own through the interface for unit tests: their workloads, marks and
// byte streams, and how their failures are reported.
#include <gmock/gmock.h>
#include <rapidcheck/detail/TestListenerAdapter.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <functional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "sim/api/testing_gtest.h"
#include "sim/api/testing_rapidcheck.h"
#include "sim/foreign/journal.h"
#include "sim/replay/scenario.h"
#include "sim/workload/string_map.h"

namespace tally::sim {
namespace {

using testing::HasSubstr;
using Verdict = SimulationResult::Verdict;

// Returns true if the server should answer this command before its disk has synced.
using Haste = std::function<bool(NodeEnv&)>;

class Store final : public SystemNode, private DiskClient {
 public:
  Store(NodeEnv& env, const SequentialModel& model, Haste haste)
      : env_(env), journal_(env.node_disk(), "log", 0), store_(model), haste_(std::move(haste)) {
    env.node_disk().set_client(this);
    std::string reply;
    for (const std::string& command : journal_.recover()) store_.apply({}, command, reply);
    if (!store_.save().empty()) env.reach("recovered");
  }
  void request(SystemRequest request) override {
    if (!request.is_read && !haste_(env_)) {
      return journal_.add(request.bytes, [this, request] { execute(request); });
    }
    if (!request.is_read) journal_.add(request.bytes);
    execute(request);
  }
  void wake() override { journal_.flush(); }
  void receive(NodeId /*from*/, std::string_view /*bytes*/) override {}

 private:
  void execute(const SystemRequest& request) {
    SystemAnswer answer{.number = request.number};
    request.is_read ? store_.read(request.bytes, answer.reply)
                    : store_.apply({}, request.bytes, answer.reply);
    env_.answer(answer);
  }
  void on_disk_done(DiskToken /*token*/, DiskStatus status) override {
    status == DiskStatus::kOk ? journal_.on_disk_done() : env_.stop();
  }

  NodeEnv& env_;
  Journal journal_;
  ModelStore store_;
  const Haste haste_;
};

struct Small final : System {
  using Start = std::function<std::unique_ptr<SystemNode>(NodeEnv&)>;
  Small(int64_t count, Start function, std::vector<std::string> names)
      : nodes(count), start(std::move(function)), states(std::move(names)) {}
  std::unique_ptr<SystemNode> start_node(NodeEnv& env) override { return start(env); }
  void adjust(Params& params) const override {
    params.set_nodes(nodes);
    params.mutable_network()->set_duplicate_ppm(0);
    params.mutable_network()->set_replay_ppm(0);
  }
  std::vector<std::string> required_states() const override { return states; }

  int64_t nodes;
  Start start;
  std::vector<std::string> states;
};

class OwnSystem : public testing::Test {
 protected:
  ~OwnSystem() override { std::filesystem::remove_all(directory_); }

  Simulation store(const ModelWorkload& workload, const Haste& haste,
                   const std::vector<std::string>& states = {}) const {
    const auto start = [=](NodeEnv& env) {
      return std::make_unique<Store>(env, *workload.model, haste);
    };
    Simulation simulation([=] { return std::make_unique<Small>(1, start, states); }, workload);
    return simulation.save_capsules_in(directory_);
  }

  static bool never(NodeEnv& /*env*/) { return false; }
  static bool always(NodeEnv& /*env*/) { return true; }
  static Scenario scenario(const std::string& text) {
    Scenario parsed;
    EXPECT_EQ(parse_scenario(text, "test", parsed), "");
    return parsed;
  }

  const std::string directory_ = testing::TempDir() + "tally-own-" + std::to_string(getpid());
};

TEST_F(OwnSystem, ACorrectStorePassesAndAHastyOneLosesWrites) {
  for (const ModelWorkload& workload :
       {register_workload(), kv_workload(), mutex_workload(), set_workload(), queue_workload()}) {
    EXPECT_TRUE(passes(store(workload, never).run_seeds(1, 20)));
    const SimulationResult result = store(workload, always).run_seeds(1, 300);
    ASSERT_EQ(result.verdict, Verdict::kViolation) << result;
    EXPECT_EQ(result.oracle, "linearizability");
    EXPECT_THAT(result.text, HasSubstr("seed " + std::to_string(result.seed) + ": violation"));
    EXPECT_THAT(result.text, HasSubstr("asks n1: "));
    const SimulationResult again = store(workload, always).run_scenario(result.capsule);
    EXPECT_EQ(again.digest, result.digest) << again;
  }
}

TEST_F(OwnSystem, AStoreThatAnswersNoQueryDoesNotPass) {
  struct WriteOnly final : SystemNode {
    explicit WriteOnly(NodeEnv& given) : env(given) {}
    void request(SystemRequest request) override {
      using Result = SystemAnswer::Result;
      SystemAnswer answer{.number = request.number};
      answer.result = request.is_read ? Result::kUnknown : Result::kDone;
      answer.reply = "ok";
      env.answer(answer);
    }
    void wake() override {}
    void receive(NodeId /*from*/, std::string_view /*bytes*/) override {}
    NodeEnv& env;
  };
  const auto start = [](NodeEnv& env) { return std::make_unique<WriteOnly>(env); };
  Simulation simulation(
      [=] { return std::make_unique<Small>(1, start, std::vector<std::string>()); }, kv_workload());
  const SimulationResult result = simulation.save_capsules_in(directory_).run_seeds(1, 5);
  EXPECT_EQ(result.verdict, Verdict::kInconclusive) << result;
  EXPECT_THAT(result.text, HasSubstr("queries got a value"));
}

TEST_F(OwnSystem, AScenarioListsCallsAsText) {
  const std::string get = "operation { client: 0 at_us: 9000 get: true request: 'get a%20b' }";
  const Simulation simulation = store(kv_workload(), never);
  EXPECT_TRUE(passes(simulation.run_scenario(
      scenario("operation { client: 0 request: 'put a%20b ' }" + get + get))));
  const SimulationResult result =
      simulation.run_scenario(scenario("operation { client: 0 request: 'pop k' }"));
  EXPECT_EQ(result.verdict, Verdict::kInvalid);
  EXPECT_THAT(result.text, HasSubstr("but no `pop`"));
}

TEST(CallEncoding, KeepsAnyBytes) {
  const Call call{.key = "", .function = "a b", .arguments = {"%", std::string("\0\xff\n", 3), ""}};
  const Call decoded = decode_call(encode_call(call)).value_or(Call());
  EXPECT_EQ(decoded.function, call.function);
  EXPECT_EQ(decoded.key, call.key);
  EXPECT_EQ(decoded.arguments, call.arguments);
  for (const char* wrong : {"get", "get k%", "get k%2", "get k%zz"}) {
    EXPECT_FALSE(decode_call(wrong)) << wrong;
  }
}

TEST_F(OwnSystem, ANodeThatCrashesFailsOnlyItsRun) {
  const std::vector<std::pair<Haste, std::string>> crashes = {
      {[](NodeEnv&) -> bool { std::abort(); }, "abort()"},
      {[](NodeEnv&) -> bool { throw std::runtime_error("out of luck"); }, "out of luck"},
      {[](NodeEnv&) -> bool { std::exit(0); }, "exit()"},  // NOLINT(concurrency-mt-unsafe)
      {[](NodeEnv&) -> bool { std::_Exit(0); }, "exited with code 0"}};
  for (const auto& [crash, words] : crashes) {
    const SimulationResult result = store(kv_workload(), crash).run_seeds(3, 9);
    EXPECT_EQ(result.verdict, Verdict::kViolation);
    EXPECT_EQ(result.seed, 3U);
    EXPECT_THAT(result.text, HasSubstr(words));
    EXPECT_TRUE(std::filesystem::exists(result.capsule));
  }
}

TEST_F(OwnSystem, RandomRunsTakeRareBranches) {
  Simulation simulation =
      store(kv_workload(), [](NodeEnv& env) { return env.rare_branch("haste"); });
  const SimulationResult result = simulation.run_seeds(1, 300);
  ASSERT_EQ(result.verdict, Verdict::kViolation) << result;
  EXPECT_THAT(result.text, testing::ContainsRegex("rare[ \n]+branch[ \n]+'haste'"));
  EXPECT_TRUE(passes(simulation.set("workload.rare_branch_percent=0").run_seed(result.seed)));
}

TEST_F(OwnSystem, ARangeMustReachTheRequiredStates) {
  EXPECT_TRUE(passes(store(kv_workload(), never, {"recovered"}).run_seeds(1, 10)));
  const SimulationResult result = store(kv_workload(), never, {"flying"}).run_seeds(1, 2);
  EXPECT_EQ(result.verdict, Verdict::kInconclusive);
  EXPECT_THAT(result.text, HasSubstr("no run has reached the state 'flying'"));
}

TEST_F(OwnSystem, RapidcheckShrinksAFailingPlan) {
  const Simulation simulation = store(kv_workload(), [](NodeEnv& env) {
    if (env.node_clock().now().time_since_epoch() > std::chrono::seconds(0)) env.violate("no", "");
    return false;
  });
  rc::detail::TestParams params;
  params.maxSuccess = 5;
  rc::detail::TestListenerAdapter silent;
  const auto property = [&] {
    assert_no_violation(simulation.run_scenario(*rc::gen::resize(10, plans(simulation))));
  };
  const auto result =
      rc::detail::checkTestable(property, rc::detail::TestMetadata(), params, silent);
  ASSERT_TRUE(result.is<rc::detail::FailureResult>());
  const auto& failure = result.get<rc::detail::FailureResult>();
  EXPECT_THAT(failure.description, HasSubstr("capsule:"));
  EXPECT_THAT(failure.counterExample.front().second, Not(HasSubstr("fault {")));
}

TEST_F(OwnSystem, AStateMachineAndTallyItselfRunToo) {
  EXPECT_TRUE(passes(Simulation(StringMap(), string_map_workload()).run_seeds(1, 2)));
  EXPECT_TRUE(passes(Simulation().run_scenario("figure-8")));
  EXPECT_EQ(Simulation().set("nodes=99").run_seed(1).verdict, Verdict::kInvalid);
  EXPECT_EQ(Simulation().run_seeds(2, 1).verdict, Verdict::kInvalid);
  EXPECT_THAT(store(kv_workload(), never).run_scenario("figure-8").text,
              HasSubstr("does not fit this system"));
}

// n2 sends n1 a line every 10 ms, and reconnects when it must. n1 also serves the clients.
class Talker final : public SystemNode {
 public:
  Talker(NodeEnv& env, bool has_framing, ModelStore& store)
      : env_(env), tcp_(env.tcp()), poller_(env.tcp()), has_framing_(has_framing), store_(store) {
    if (env.node_id() == NodeId(1)) {
      listener_ = tcp_.listen(0, 7).socket;
      poller_.watch(listener_, kTcpReadable);
    }
    wake();
  }
  void request(SystemRequest request) override {
    SystemAnswer answer{.number = request.number};
    store_.apply({}, request.bytes, answer.reply);
    env_.answer(answer);
  }
  void receive(NodeId /*from*/, std::string_view /*bytes*/) override {}
  void wake() override { env_.node_id() == NodeId(1) ? listen() : talk(); }

 private:
  static constexpr std::string_view kLine = "a whole line\n";

  void talk() {
    env_.node_clock().set_deadline(env_.node_clock().now() + std::chrono::milliseconds(10));
    if (socket_ != TcpSocket::kNone && tcp_.error(socket_) != TcpStatus::kOk) {
      tcp_.close(std::exchange(socket_, TcpSocket::kNone));
      env_.reach("reconnects");
    }
    if (socket_ == TcpSocket::kNone) socket_ = tcp_.connect(1, {.ip = 0, .port = 7}).socket;
    if ((tcp_.readiness(socket_) & kTcpWritable) != 0) tcp_.send(socket_, kLine);
  }

  void listen() {
    for (auto opened = tcp_.accept(listener_); opened.status == TcpStatus::kOk;
         opened = tcp_.accept(listener_)) {
      if (socket_ != TcpSocket::kNone) tcp_.close(socket_);
      socket_ = opened.socket;
      poller_.watch(socket_, kTcpReadable | kTcpEdge);
      unread_.clear();
    }
    std::vector<TcpPoller::Ready> ready;
    poller_.poll(ready);
    if (socket_ != TcpSocket::kNone) tcp_.receive(socket_, 1 << 20, unread_);
    for (; unread_.size() >= (has_framing_ ? kLine.size() : 1); unread_.erase(0, kLine.size())) {
      if (!unread_.starts_with(kLine)) return env_.violate("a line is cut", unread_);
      env_.reach("has a line");
    }
  }

  NodeEnv& env_;
  SimTcp& tcp_;
  TcpPoller poller_;
  const bool has_framing_;
  ModelStore& store_;
  TcpSocket listener_ = TcpSocket::kNone;
  TcpSocket socket_ = TcpSocket::kNone;
  std::string unread_;
};

TEST_F(OwnSystem, ByteStreamsTestFramingAndReconnecting) {
  const auto talkers = [&](bool has_framing) {
    const auto make = [=] {
      const auto shared = std::make_shared<ModelStore>(kv_model());
      const auto start = [=](NodeEnv& env) {
        return std::make_unique<Talker>(env, has_framing, *shared);
      };
      return std::make_unique<Small>(2, start,
                                     std::vector<std::string>{"reconnects", "has a line"});
    };
    return Simulation(make, kv_workload()).save_capsules_in(directory_).run_seeds(1, 10);
  };
  EXPECT_TRUE(passes(talkers(true)));
  EXPECT_EQ(talkers(false).clause, "a line is cut");
}

}  // namespace
}  // namespace tally::sim
