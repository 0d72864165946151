// Tests what the testbed does for a subject that is not Tally: it draws plans and parameters, and
// tells its own limits from failures.
#if defined(__linux__) && defined(__x86_64__)
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <set>
#include <thread>

#include "sim/cli/runner/confirm.h"
#include "sim/cli/runner/watchdog.h"
#include "sim/default_subject.h"
#include "sim/plan/params.h"
#include "sim/plan/plan.h"
#include "sim/programs/search/program_planner.h"
#include "sim/programs/story/program_story.h"
#include "sim/replay/capsule.h"
#include "sim/server/server_level.h"
#include "sim/shrink/shrink.h"
#include "sim/tally/tally_subject.h"
#include "tests/sim/trace_lines.h"

namespace tally::sim {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

Subject some_programs(std::set<FaultKind> faults = {KILL, PAUSE, PARTITION, RING, STALL_THREADS,
                                                    STOP},
                      const Launch& node = {}, size_t node_count = 3) {
  const auto setup = std::make_shared<ClusterSetup>();
  setup->nodes.assign(node_count, node);
  setup->client_count = 3;
  setup->model = model_rows().front().make({.row = &model_rows().front()});
  setup->election_timeout = ms(700);
  setup->starts_within = setup->answers_within = ms(2100);
  setup->faults = std::move(faults);
  Subject subject{.requests = {.has_counters = true}, .source = {"/a/cluster.txtpb"}};
  plan_for_programs(subject, setup);
  return subject;
}

RunSpec drawn_for(const Subject& subject, uint64_t seed,
                  const std::vector<std::string>& sets = {}) {
  RunSpec spec;
  EXPECT_EQ(make_run_spec(subject, swarm_scenario(), seed, sets, spec), "") << seed;
  return spec;
}

TEST(Subject, SomeSeedsSendThousandsOfRequestsWhileANodeIsAway) {
  const Subject subject = some_programs();
  int count = 0;
  for (uint64_t seed = 1; seed <= 400; ++seed) {
    const RunSpec spec = drawn_for(subject, seed);
    const Params::Workload& load = spec.params.workload();
    const Fault& first = spec.plan.front();
    const int64_t request_count = 2000 * first.duration_ms() * load.clients() / load.think_us_max();
    if (first.kind() == KILL && request_count > 1000) ++count;
  }
  EXPECT_GE(count, 8);
  EXPECT_LE(count, 40);
}

TEST(Subject, PlansUseAllThatItHasAndNothingElse) {
  for (const bool shows_leader : {false, true}) {
    Subject subject = some_programs();
    if (shows_leader) subject.notes.push_back(NoteKind::became_leader);
    std::set<FaultKind> kinds;
    std::set<NoteKind> notes;
    bool aims_at_leader = false;
    for (uint64_t seed = 1; seed <= 300; ++seed) {
      const RunSpec spec = drawn_for(subject, seed);
      EXPECT_FALSE(spec.plan.empty()) << seed;
      for (const Fault& fault : spec.plan) {
        kinds.insert(fault.kind());
        if (fault.trigger().when().has_note())
          notes.insert(*parse_note_kind(fault.trigger().when().note().name()));
        aims_at_leader |= fault.target_size() > 0 && fault.target(0).has_role() &&
                          fault.target(0).role() == LEADER;
      }
    }
    EXPECT_EQ(kinds, (std::set{KILL, PAUSE, PARTITION, STALL_THREADS, STOP, IDLE}))
        << "a ring needs four";
    EXPECT_THAT(notes, testing::UnorderedElementsAreArray(subject.notes));
    EXPECT_EQ(aims_at_leader, shows_leader);
  }
}

TEST(Subject, SomeNodesAreSlowBeforeTheyHang) {
  const Subject subject = some_programs({KILL, PAUSE, PARTITION, SLOW_LINK});
  const auto count_with = [&](const std::string& partitions) {
    int count = 0;
    for (uint64_t seed = 1; seed <= 100; ++seed) {
      const RunSpec spec = drawn_for(subject, seed,
                                     {"faults.slow_link=1", "faults.pause=1", partitions,
                                      "faults.length_ms_max=3500", "duration_ms=60000"});
      const Fault& slow = spec.plan.front();
      count += std::ranges::any_of(spec.plan, [&](const Fault& next) {
        return slow.kind() == SLOW_LINK && next.kind() == PAUSE &&
               next.trigger().at_ms() == slow.trigger().at_ms() + slow.duration_ms();
      });
    }
    return count;
  };
  EXPECT_GT(count_with("faults.partition=1"), 10);
  EXPECT_EQ(count_with("faults.partition=0"), 0);
}

TEST(Subject, AWrittenRunHasOnlyItsParametersAndIsReadBackWhole) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    RunSpec spec = drawn_for(some_programs(), seed, {"tcp.split_percent=5"});
    const Scenario written = explicit_scenario(spec);
    EXPECT_EQ(written.cluster(), "/a/cluster.txtpb");
    EXPECT_EQ(params_text(written.params()).find("snapshot"), std::string::npos);
    RunSpec read;
    ASSERT_EQ(make_run_spec(spec.subject, written, seed, {}, read), "");
    spec.params.mutable_faults()->set_interval_ms(0);
    EXPECT_EQ(params_text(read.params), params_text(spec.params));
  }
}

TEST(Subject, RefusesWhatItCannotHave) {
  RunSpec spec;
  EXPECT_THAT(make_run_spec(some_programs(), {}, 1, {"nodes=5"}, spec), HasSubstr("must be 3"));
  EXPECT_THAT(make_run_spec({}, 1, {"disk.harsh=true"}, spec), HasSubstr("needs --cluster"));
  for (const std::string path : {"faults.bit_rot", "faults.ring", "faults.first_start",
                                 "raft.lease_ms", "server.monitor_ms", "workload.keys_max"}) {
    EXPECT_THAT(make_run_spec(some_programs(), swarm_scenario(), 1, {path + "=5"}, spec),
                testing::StartsWith(path));
  }
  EXPECT_EQ(make_run_spec(some_programs(), swarm_scenario(), 1, {"faults.bit_rot=0"}, spec), "");
  EXPECT_THAT(make_run_spec({}, 1, {"faults.interval_ms=500", "faults.stall_threads=1"}, spec),
              testing::StartsWith("faults.stall_threads"));
}

TEST(Subject, ParametersOfServersChooseTheServerLevel) {
  enable_server_level();
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    EXPECT_EQ(drawn_for(default_subject(), seed, {"server.monitor_ms=50"}).params.level(),
              Params::SERVER);
  }
  RunSpec spec;
  EXPECT_THAT(make_run_spec({}, 1, {"level=node", "server.monitor_ms=50"}, spec),
              HasSubstr("server.monitor_ms needs the level 'server'"));
  set_server_cluster(nullptr);
}

TEST(Subject, AKindWithTheWeight0IsNeverDrawn) {
  Launch node;
  node.ready_when = "up";
  const Subject subject = some_programs({CRASH, CRASH_POINT, KILL, SYNC_FAILS}, node);
  int first_start_count = 0;
  for (uint64_t seed = 1; seed <= 200; ++seed) {
    for (const Fault& fault : drawn_for(subject, seed, {"faults.crash=0"}).plan) {
      EXPECT_NE(fault.kind(), CRASH) << seed;
      first_start_count += fault.trigger().first_start() ? 1 : 0;
    }
  }
  EXPECT_GT(first_start_count, 10);
}

TEST(Subject, DamageIsDrawnForOneMinority) {
  const Subject subject = some_programs({KILL, BIT_ROT, CUT_FILE, WIPE}, {}, 5);
  size_t count_max = 0;
  for (uint64_t seed = 1; seed <= 100; ++seed) {
    std::set<int64_t> nodes;
    for (const Fault& fault : drawn_for(subject, seed, {"faults.aimed_percent=0"}).plan) {
      if (fault.kind() != KILL && fault.kind() != IDLE) nodes.insert(fault.target(0).node());
    }
    count_max = std::max(count_max, nodes.size());
  }
  EXPECT_EQ(count_max, 2u);
}

TEST(Subject, ALimitIsNeitherAViolationNorAsExpected) {
  RunSpec spec = drawn_for(default_subject(), 1);
  spec.subject.make_cluster = [](const RunEnv& env) {
    auto cluster = default_subject().make_cluster(env);
    cluster->oracles().violate(Oracle::kLiveness, "a clause", "a message");
    cluster->oracles().give_up("no mq_open");
    return cluster;
  };
  RunResult result = run(spec);
  Scenario expecting;
  expecting.add_expect()->set_violation("liveness");
  apply_expectations(expecting, result);
  EXPECT_EQ(fingerprint(result), "unsupported");
  EXPECT_EQ(result.reason, "no mq_open");
}

RunResult ending_with(const std::string& verdict, uint64_t digest, uint64_t input_hash = 0) {
  RunResult result;
  if (verdict == "violation") result.set_violation({});
  result.digest = digest;
  result.inputs = {{"/bin/a", input_hash}, {"/bin/b", 1}};
  return result;
}

RunResult confirmed_by(const std::vector<RunResult>& endings, const std::string& harsh) {
  size_t count = 0;
  return tools::run_confirmed(drawn_for(some_programs(), 1, {"disk.harsh=" + harsh}),
                              [&](const RunSpec& spec) {
                                EXPECT_EQ(spec.params.disk().harsh(), harsh == "true" && count < 2);
                                return endings.at(count++);
                              });
}

TEST(Subject, AFailureOnACopyOfTheBootIsNeverTakenBack) {
  const RunResult result = tools::run_confirmed(
      drawn_for(some_programs(), 1, {}), [](const RunSpec&) { return ending_with("ok", 2); },
      [](const RunSpec&) { return ending_with("violation", 1); });
  EXPECT_EQ(result.verdict, RunResult::Verdict::kUnsupported);
}

TEST(Subject, ASweepRepeatsOnlyTheFirstFailuresOfAKindAndNoKnownOne) {
  const auto repeat_count = [](const std::string& known) {
    const RunSpec spec = drawn_for(some_programs(), 1, {"disk.harsh=false"});
    int count = 0;
    const auto first = [&](const RunSpec&) {
      RunResult result = ending_with("violation", 1);
      result.violation->known_as = known;
      return result;
    };
    const auto again = [&](const RunSpec& one) {
      ++count;
      return first(one);
    };
    tools::RepeatCounts repeated;
    for (int run = 0; run < 9; ++run) {
      EXPECT_TRUE(tools::run_confirmed(spec, again, first, &repeated).violation);
    }
    return count;
  };
  EXPECT_EQ(repeat_count(""), 3);
  EXPECT_EQ(repeat_count("a text"), 0);
}

TEST(Subject, AFailureOfProgramsMustRepeat) {
  const RunResult failed = ending_with("violation", 1);
  EXPECT_EQ(confirmed_by({failed, failed}, "false").verdict, RunResult::Verdict::kViolation);
  const RunResult report = confirmed_by({failed, ending_with("violation", 2, 7)}, "false");
  EXPECT_EQ(report.verdict, RunResult::Verdict::kUnsupported);
  EXPECT_THAT(report.reason, HasSubstr("/bin/a has changed"));
}

TEST(Subject, AFailureSaysWhetherItNeedsTheHarshDisk) {
  const RunResult failed = ending_with("violation", 1);
  EXPECT_THAT(confirmed_by({failed, failed, failed}, "true").violation->message.text(),
              HasSubstr("does not need"));
  EXPECT_THAT(
      confirmed_by({failed, failed, ending_with("ok", 2)}, "true").violation->message.text(),
      HasSubstr("[needs disk.harsh"));
}

TEST(Subject, AChangedInputHidesThoseThatAreOnlyNew) {
  const RunInputs before = ending_with("ok", 1).inputs;
  RunInputs now = before;
  EXPECT_THAT(changed_inputs(before, now), ElementsAre());
  now["/bin/c"] = 8;
  EXPECT_THAT(changed_inputs(before, now), ElementsAre("/bin/c was not used before"));
  now["/bin/b"] = 9;
  EXPECT_THAT(changed_inputs(before, now), ElementsAre("/bin/b has changed"));
  now["an image"] = 0;
  EXPECT_THAT(changed_inputs(before, now),
              ElementsAre("/bin/b has changed", "an image was not used before"));
}

TEST(ProgramStory, KeepsFaultsAndUnusualLogLinesAmongMany) {
  std::vector<TraceLine> lines = {
      printed(1, 1, "10:00 ready"), told(2, Who::node(1), "loses 5 bytes"),
      told(2, {Who::kFault}, "crash"), printed(3, 1, "10:01 log is short")};
  for (uint64_t event = 4; event < 100; ++event) {
    lines.push_back(printed(event, 1, "10:" + std::to_string(event) + " ready"));
    lines.push_back(told(event, Who::client(0), event == 50 ? "get k1" : "get k0"));
  }
  const auto is_involved = [](const TraceLine& line) { return line.text() == "get k1"; };
  std::vector<std::string> texts;
  for (const TraceLine& line : program_story(lines, is_involved, 4)) texts.push_back(line.text());
  EXPECT_THAT(texts, ElementsAre("crash", "loses 5 bytes", "| 10:01 log is short", "get k1"));
  EXPECT_EQ(program_story(lines, is_involved, 0).size(), lines.size());
}

// Watches a process that only waits for the one that it traces.
std::string complaint_about(bool is_busy, int idle_periods_max) {
  using std::chrono::milliseconds;
  const pid_t tracer = fork();
  if (tracer < 0) return "no process";
  if (tracer == 0) {
    const pid_t own = getpid();
    if (fork() == 0) {
      ptrace(PTRACE_TRACEME, 0, nullptr, nullptr);
      while (is_busy && getppid() == own) {
      }
      _exit(0);
    }
    for (;;) pause();
  }
  tools::ProgramsWatch watch(tracer, {milliseconds(20), milliseconds(100), idle_periods_max});
  std::optional<std::string> complaint;
  for (; !complaint; complaint = watch.complaint()) std::this_thread::sleep_for(milliseconds(10));
  kill(tracer, SIGKILL);
  waitpid(tracer, nullptr, 0);
  return *complaint;
}

TEST(ProgramsWatch, NoticesBusyProgramsAndAStuckTracer) {
  EXPECT_THAT(complaint_about(true, 500), HasSubstr("processor time"));
  EXPECT_THAT(complaint_about(false, 3), HasSubstr("stuck"));
}

}  // namespace
}  // namespace tally::sim
#endif
