// Tests that the simulator can run replicated systems other than this project's Raft library. These
// tests use fake nodes. For a test with a working counter service, see tests/tools/library_test.py.
#include <gmock/gmock.h>

#include <functional>
#include <set>

#include "core/counter/operations.h"
#include "sim/default_subject.h"
#include "sim/explain/explain.h"
#include "sim/foreign/foreign_host.h"
#include "sim/plan/plan.h"
#include "sim/plan/scenario_texts.h"
#include "sim/replay/scenario.h"
#include "sim/report/report.h"
#include "tests/sim/trace_lines.h"

namespace tally::sim {
namespace {

using testing::HasSubstr;

// A fake node whose behaviour the test controls: it calls the test's function `act` every 100 ms.
// All such nodes share one set of counters, so they give correct answers without any replication.
struct Puppet final : SystemNode {
  using Act = std::function<void(Puppet&)>;

  Puppet(NodeEnv& its_env, Counters& shared_counters, Act its_act)
      : env(its_env), shared(shared_counters), act(std::move(its_act)) {
    wake();
  }
  void receive(NodeId, std::string_view bytes) override { received.emplace(bytes); }
  void request(SystemRequest request) override {
    std::string reply;
    request.is_read ? shared.read(request.bytes, reply) : shared.apply({}, request.bytes, reply);
    env.answer({request.number, result, reply});
  }
  void wake() override {
    const Time now = env.node_clock().now();
    if (now < next_act) return;
    next_act = now + ms(100);
    env.node_clock().set_deadline(next_act);
    act(*this);
    ++act_count;
  }
  std::optional<NodeStatus> status() const override { return reported_status; }
  LogEntry entry(LogIndex index) const override {
    EXPECT_GT(index, compacted);
    return {std::max(reported_status->last_term, Term(1)), content};
  }
  bool reports_base_index() const override { return has_base_index; }
  bool is_status_tentative() const override { return is_tentative; }
  const Counters* counters() const override { return reported_counters; }
  void transfer_leadership(NodeId to) override { successor = to; }

  uint64_t id() const { return env.node_id().value(); }
  // Makes this fake node report that `leader` is the leader of `term`, and that its own log has one
  // committed entry.
  void follow(uint64_t leader, uint64_t term) {
    const LogIndex one(1);
    reported_status = {
        .role = leader == id() ? NodeStatus::Role::kLeader : NodeStatus::Role::kFollower,
        .term = Term(term),
        .leader = NodeId(leader),
        .last_index = one,
        .last_term = Term(1),
        .durable_index = one,
        .commit_index = one,
        .applied_index = one};
  }

  NodeEnv& env;
  Counters& shared;
  const Act act;
  Time next_act = Time::min();
  int act_count = 0;
  std::optional<NodeStatus> reported_status;
  std::string content = "the entry";
  const Counters* reported_counters = nullptr;
  SystemAnswer::Result result = SystemAnswer::Result::kDone;
  std::set<std::string> received;
  NodeId successor = kNoNode;
  LogIndex compacted;
  bool has_base_index = true;
  bool is_tentative = false;
};

struct Puppets final : System {
  explicit Puppets(Puppet::Act its_act) : act(std::move(its_act)) {}
  std::unique_ptr<SystemNode> start_node(NodeEnv& env) override {
    return std::make_unique<Puppet>(env, shared, act);
  }
  bool needs_all_nodes() const override { return true; }
  bool survives(FaultKind kind) const override {
    return kind == TRANSFER || System::survives(kind);
  }
  void adjust(Params& params) const override { params.mutable_network()->set_loss_ppm(7); }

  const Puppet::Act act;
  Counters shared;
};

class ForeignSystem : public testing::Test {
 protected:
  ~ForeignSystem() override { set_system(nullptr); }

  // Sets up `spec_` to run the scenario `text` with fake nodes that behave as `act` says. Returns
  // an error message, or "" on success.
  std::string prepare(const Puppet::Act& act, const std::string& text) {
    set_system([act] { return std::make_unique<Puppets>(act); });
    Scenario scenario;
    EXPECT_EQ(parse_scenario(text, "test", scenario), "");
    return make_run_spec(scenario, 1, {"duration_ms=2000"}, spec_);
  }
  // Runs the scenario `text` and returns the result as a string: for example "ok", or a violation
  // such as "the healed nodes do not execute commands".
  std::string verdict(const Puppet::Act& act, const std::string& text = "") {
    EXPECT_EQ(prepare(act, text), "");
    result_ = run(spec_);
    return result_.violation ? result_.violation->clause : to_string(result_.verdict);
  }
  // Tests whether the simulator catches a bug, by planting `mistake` in one fake node. Returns the
  // name of the broken rule, or a verdict such as "ok" if nothing was caught.
  std::string verdict_with_bug(const Puppet::Act& mistake) {
    return verdict([=](Puppet& node) {
      // All nodes report n1 as the leader of term 2.
      node.follow(1, 2);
      // After 500 ms, `mistake` changes what n3 reports.
      if (node.id() == 3 && node.act_count >= 5) mistake(node);
    });
  }

  // Repeats the last run, and returns its story. If it has no violation, returns the whole trace.
  std::string story() {
    spec_.explain = true;
    World world(spec_);
    const RunResult result = world.run();
    if (result.violation) return unwrapped_story(explain_text(spec_, result, world.story(), 10));
    std::string text;
    for (const TraceLine& line : world.story().lines()) text += line.text() + "\n";
    return text;
  }

  RunSpec spec_;
  RunResult result_;
};

TEST_F(ForeignSystem, NodesThatAgreePass) {
  EXPECT_EQ(
      verdict([](Puppet& node) { node.act_count < 5 ? node.follow(1, 2) : node.follow(2, 3); }),
      "ok");
  EXPECT_EQ(result_.leader_at_safety_end, NodeId(2));
}

TEST_F(ForeignSystem, NodesNeedNotReportTheirStatus) {
  EXPECT_EQ(verdict([](Puppet&) {}), "ok");
}

TEST_F(ForeignSystem, TheGeneralOraclesNoticeBrokenRules) {
  EXPECT_EQ(verdict_with_bug([](Puppet& node) { node.follow(3, 2); }), "two leaders in one term");
  EXPECT_EQ(verdict_with_bug([](Puppet& node) { node.follow(1, 1); }), "a term decreases");
  EXPECT_EQ(verdict_with_bug([](Puppet& node) { node.content = "another entry"; }),
            "different entries are committed at one index");
  EXPECT_EQ(verdict_with_bug([](Puppet& node) { node.reported_status->last_term = Term(2); }),
            "different entries are committed at one index");
  EXPECT_EQ(verdict_with_bug([](Puppet& node) { node.reported_status->last_index = {}; }),
            "a commit index is beyond the end of the log");
  EXPECT_EQ(verdict_with_bug([](Puppet& node) {
              node.reported_status = {.role = NodeStatus::Role::kLeader, .term = Term(3)};
            }),
            "a leader lacks a committed entry");
  EXPECT_EQ(verdict_with_bug([](Puppet& node) { node.reported_status->durable_index = {}; }),
            "the healed nodes do not reach the same state");
}

// Commits each entry one act after appending it, discards it at once, and sets few fields.
void act_tersely(Puppet& node) {
  const LogIndex count(static_cast<uint64_t>(std::min(node.act_count, 10)));
  node.has_base_index = false;
  node.compacted = count;
  node.reported_status = {
      .role = node.id() == 1 ? NodeStatus::Role::kLeader : NodeStatus::Role::kFollower,
      .term = Term(1),
      .last_index = std::min(count + 1, LogIndex(10)),
      .commit_index = count};
}

TEST_F(ForeignSystem, WhatAStatusLeavesOutIsUnknown) {
  EXPECT_EQ(verdict(act_tersely), "ok");
  EXPECT_THAT(story(), AllOf(HasSubstr("grows to entry 10"), Not(HasSubstr("drops entries"))));
}

TEST_F(ForeignSystem, AStoryShowsBothCommitsEvenWithoutABaseIndex) {
  const auto act = [](Puppet& node) {
    if (node.id() == 3) node.content = "another entry";
    // n3 falls behind, so that the first commit is long before the fault and the second commit.
    if (node.id() == 3) node.act_count -= 8;
    if (node.act_count >= 0) act_tersely(node);
    if (node.id() == 3) node.act_count += 8;
  };
  EXPECT_EQ(
      verdict(act,
              "fault { kind: PAUSE trigger { at_ms: 500 } target { node: 3 } duration_ms: 9 }"),
      "different entries are committed at one index");
  EXPECT_THAT(story(),
              testing::ContainsRegex(
                  "n[12] [^\n]*committed up to 1\n.*n3 [^\n]*committed up to 1 +<- violation"));
}

TEST_F(ForeignSystem, ALeaderNeedNotAppendAnEntryByItself) {
  const auto with_last_term = [](uint64_t term) {
    return [term](Puppet& node) {
      node.follow(1, 2);
      node.reported_status->last_term = Term(term);
      // n3 catches up only when the test command has come.
      if (node.id() == 3 && node.shared.value("liveness") == 0)
        node.reported_status->applied_index = {};
      if (node.id() == 1) node.env.send(NodeId(3), {"", "Ping"});
    };
  };
  const std::string silent = "params { workload { silent_end: true } }";
  EXPECT_EQ(verdict(with_last_term(1), silent), "ok");
  EXPECT_THAT(story(), HasSubstr("from n1: Ping -> no effect"));
  EXPECT_EQ(verdict(with_last_term(2), silent), "the healed nodes do not reach the same state");
  EXPECT_THAT(result_.violation->message.text(),
              testing::ContainsRegex("n3 has committed up to 1 and applied up to 0; its last "
                                     "message came from n1 at .* ms .Ping."));
}

TEST_F(ForeignSystem, AStatusBeforeItsSyncGetsAHintAndCanBeMarked) {
  // n3 makes itself leader of term 3, and crashes before it has synced or told anybody.
  struct Deaf final : DiskClient {
    void on_disk_done(DiskToken, DiskStatus) override {}
  } deaf;
  const auto act = [&](bool marks) {
    return [&deaf, marks](Puppet& node) {
      node.follow(node.act_count < 8 ? 1 : 2, node.act_count < 8 ? 2 : 3);
      if (node.id() != 3 || node.act_count != 5 || node.shared.value("once") != 0) return;
      std::string reply;
      node.shared.apply({}, increment_command({.name = "once", .delta = 1}).view(), reply);
      node.env.node_disk().set_client(&deaf);
      node.env.node_disk().create("term", 0);
      node.env.node_disk().write("term", 0, std::as_bytes(std::span("3")), 0);
      node.follow(3, 3);
      node.is_tentative = marks;
    };
  };
  const std::string crash =
      "fault { kind: CRASH trigger { at_ms: 550 } target { node: 3 } duration_ms: 9 }";
  EXPECT_EQ(verdict(act(false), crash), "two leaders in one term");
  EXPECT_THAT(result_.violation->message.text(), HasSubstr("is_status_tentative()"));
  EXPECT_EQ(verdict(act(true), crash), "ok");
}

TEST_F(ForeignSystem, TallysGeneralScenariosRunWithoutItsExpectations) {
  prepare([](Puppet&) {}, "");
  std::set<std::string> names;
  for (const std::string_view text : scenario_texts()) {
    Scenario scenario;
    ASSERT_EQ(parse_scenario(text, "test", scenario), "");
    const Subject subject = default_subject();
    if (subject.planner->adapt(subject, scenario)) continue;
    names.insert(scenario.name());
    EXPECT_TRUE(scenario.expect().empty());
    EXPECT_EQ(make_run_spec(scenario, 1, {}, spec_), "") << scenario.name();
  }
  EXPECT_THAT(names, testing::IsSupersetOf({"bridge-node", "ring-of-five", "half-is-no-quorum"}));
  for (const char* name : {"figure-8", "wiped-node-is-repaired", "lease-with-wrong-clocks"}) {
    EXPECT_FALSE(names.contains(name)) << name;
  }
}

TEST_F(ForeignSystem, ASystemCanNeedAllItsNodes) {
  EXPECT_EQ(verdict([](Puppet& node) { node.follow(1, 2); }, "healed: [2, 3]"), "ok");
}

TEST_F(ForeignSystem, ANodeMustBeAbleToStart) {
  EXPECT_EQ(verdict([](Puppet& node) { node.env.stop(); }), "recovery refuses its own directory");
}

TEST_F(ForeignSystem, DifferentCountersAfterTheSameEntryAreReported) {
  Counters empty;
  Counters other;
  std::string reply;
  other.apply({}, increment_command({.name = "a", .delta = 1}).view(), reply);
  const auto act = [&](Puppet& node) {
    node.follow(1, 2);
    node.reported_counters = node.id() == 3 ? &other : &empty;
  };
  EXPECT_EQ(verdict(act), "the same entries lead to different states");
}

TEST_F(ForeignSystem, ASystemCanBringItsOwnRules) {
  EXPECT_EQ(verdict_with_bug([](Puppet& node) { node.env.violate("my rule", "details"); }),
            "my rule");
  EXPECT_EQ(result_.violation->oracle, Oracle::kSystem);
  EXPECT_EQ(result_.violation->message.text(), "n3: details");
}

TEST_F(ForeignSystem, ClientsRepeatAnIncrementOnlyIfItWasNotApplied) {
  // The fake nodes execute every request, and normally answer "done". From 500 to 600 ms into the
  // run, they give the answer `claim` instead. This lets us test how clients react to a wrong
  // answer.
  const auto claims = [](SystemAnswer::Result claim) {
    return [claim](Puppet& node) {
      node.result = node.act_count == 5 ? claim : SystemAnswer::Result::kDone;
    };
  };
  EXPECT_EQ(verdict(claims(SystemAnswer::Result::kUnknown)), "ok");
  EXPECT_GT(result_.ops.unknown, 0u);
  EXPECT_EQ(verdict(claims(SystemAnswer::Result::kNotApplied)),
            "no order explains what clients saw");
}

TEST_F(ForeignSystem, NodesMustServeWhenTheFaultsAreOver) {
  const auto is_unsure_until = [](int end) {
    return [end](Puppet& node) {
      const bool is_unsure = node.act_count > 10 && node.act_count < end;
      node.result = is_unsure ? SystemAnswer::Result::kUnknown : SystemAnswer::Result::kDone;
    };
  };
  EXPECT_EQ(verdict(is_unsure_until(22)), "ok");
  EXPECT_EQ(verdict(is_unsure_until(10'000)), "the healed nodes do not execute commands");
}

// After the faults, the nodes must serve clients again within a deadline. If the leader still has a
// backlog of requests, the simulator must extend the deadline, but only once.
TEST_F(ForeignSystem, NodesWithABacklogGetMoreTimeButOnlyOnce) {
  // Returns a callback that makes a fake node too busy to serve clients for a while. `end` is in
  // tenths of a second: 130 means "until 13 s".
  const auto is_busy_until = [](int end) {
    return [end](Puppet& node) {
      const bool is_busy = node.act_count > 10 && node.act_count < end;
      node.result = is_busy ? SystemAnswer::Result::kUnknown : SystemAnswer::Result::kDone;
      node.follow(1, 2);
      NodeStatus& status = *node.reported_status;
      status.commit_index = status.applied_index =
          LogIndex(static_cast<uint64_t>(std::min(node.act_count, end)));
      status.last_index = status.durable_index = status.commit_index + (is_busy ? 1 : 0);
    };
  };
  // The nodes are busy until 13 s (130 tenths of a second) and miss the usual 10 s deadline for
  // serving clients. A backlog is no bug, so the simulator must wait.
  EXPECT_EQ(verdict(is_busy_until(130)), "ok");
  // The simulator gives up on busy nodes after about 18 s. These nodes are busy until 25 s (250
  // tenths of a second), so it must report a failure.
  EXPECT_EQ(verdict(is_busy_until(250)), "the healed nodes do not execute commands");
}

// After a fault, followers may need a long time to copy the leader's log. Meanwhile nothing is
// committed, so the cluster looks stuck. The simulator must see that the followers are making
// progress, and keep waiting.
TEST_F(ForeignSystem, StoringOldEntriesIsProgressButStoringNewOnesIsNot) {
  const auto leader_begins_with = [](uint64_t old_count) {
    return [old_count](Puppet& node) {
      const LogIndex stored(static_cast<uint64_t>(std::min(node.act_count + 1, 250)));
      const bool is_busy = stored > LogIndex(10) && stored < LogIndex(250);
      node.result = is_busy ? SystemAnswer::Result::kUnknown : SystemAnswer::Result::kDone;
      node.follow(1, 2);
      NodeStatus& status = *node.reported_status;
      status.last_index = node.id() == 1 ? std::max(stored, LogIndex(old_count)) : stored;
      status.durable_index = status.last_index;
      if (!is_busy) status.commit_index = status.applied_index = stored;
    };
  };
  // The leader begins with 250 entries that the followers lack. While they copy these entries, the
  // simulator must not report the cluster as stuck.
  EXPECT_EQ(verdict(leader_begins_with(250)), "ok");
  // The followers are up to date and keep storing new entries, but commit nothing for about 25 s.
  // The simulator must report the cluster as stuck.
  EXPECT_EQ(verdict(leader_begins_with(0)), "the healed nodes do not execute commands");
}

TEST_F(ForeignSystem, TheLeaderMustStayWhenTheFaultsAreOver) {
  const auto act = [](Puppet& node) {
    node.act_count < 23 ? node.follow(1, 2) : node.follow(2, 3);
  };
  EXPECT_EQ(verdict(act), "the healed nodes replaced their leader");
}

TEST_F(ForeignSystem, TheSimulatorChoosesASuccessorIfTheScenarioNamesNone) {
  NodeId successor = kNoNode;
  const auto act = [&](Puppet& node) {
    node.follow(3, 2);
    if (node.id() == 3) successor = node.successor;
  };
  EXPECT_EQ(verdict(act, "fault { kind: TRANSFER trigger { at_ms: 500 } target { role: LEADER } }"),
            "ok");
  EXPECT_EQ(successor, NodeId(1));
}

TEST_F(ForeignSystem, AFaultCanSelectMessagesByName) {
  std::set<std::string> received;
  const auto act = [&](Puppet& node) {
    if (node.id() == 2) received = node.received;
    if (node.id() != 1 || node.act_count != 5) return;
    for (const char* name : {"Prepare", "Accept", "HEARTBEAT"}) {
      node.env.send(NodeId(2), {name, name});
    }
  };
  const std::string lose = "fault { kind: MESSAGES trigger { at_ms: 0 } effect: LOSE ";
  EXPECT_EQ(verdict(act, lose + "message_name: 'Prepare' }"), "ok");
  EXPECT_THAT(received, testing::ElementsAre("Accept", "HEARTBEAT"));
  EXPECT_EQ(verdict(act, lose + "message: HEARTBEAT }"), "ok");
  EXPECT_THAT(received, testing::ElementsAre("Accept", "Prepare"));
}

TEST_F(ForeignSystem, AFaultCanWaitForAnElectionAndTheReportShowsIt) {
  const auto act = [](Puppet& node) {
    node.follow(node.act_count < 5 ? 0 : 2, 1);
    node.env.send(NodeId(node.id() % 3 + 1), {"bytes", "Ping", "a friendly ping"});
    node.env.trace("words of the node");
  };
  ASSERT_EQ(prepare(act,
                    "fault { kind: PAUSE trigger { when { note { name: 'became_leader' } } } "
                    "target { role: LEADER } duration_ms: 50 }"),
            "");
  const uint64_t digest = run(spec_).digest;
  spec_.explain = true;
  World world(spec_);
  const RunResult result = world.run();
  EXPECT_EQ(result.digest, digest);
  ASSERT_EQ(world.story().faults().size(), 1u);
  EXPECT_THAT(world.story().faults()[0].targets, testing::ElementsAre(1));
  const std::string page = report_html(world, result, "a run", "a command");
  EXPECT_THAT(page, HasSubstr("a friendly ping"));
  EXPECT_THAT(page, HasSubstr("words of the node"));
}

TEST_F(ForeignSystem, RunsContainOnlyFaultsThatTheSystemSupports) {
  EXPECT_THAT(prepare(nullptr, "fault { kind: WIPE trigger { at_ms: 0 } target { node: 1 } }"),
              HasSubstr("WIPE, which this system does not promise to survive"));
  for (uint64_t seed = 1; seed <= 100; ++seed) {
    ASSERT_EQ(make_run_spec(swarm_scenario(), seed, {}, spec_), "");
    EXPECT_EQ(spec_.params.network().loss_ppm(), 7);
    for (const Fault& fault : spec_.plan) {
      EXPECT_TRUE(Puppets(nullptr).survives(fault.kind())) << fault_text(fault);
      if (!fault.trigger().when().has_note()) continue;
      EXPECT_THAT(kGeneralNotes,
                  testing::Contains(parse_note_kind(fault.trigger().when().note().name())));
    }
  }
  ASSERT_EQ(make_run_spec(swarm_scenario(), 1, {"network.loss_ppm=9"}, spec_), "");
  EXPECT_EQ(spec_.params.network().loss_ppm(), 9) << "the user overrides the system";
}

}  // namespace
}  // namespace tally::sim
