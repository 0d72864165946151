// Tests the simulator with random faults, parameters and client operations. No run may end in a
// violation, and repeating a run must give the same result.
//
// The library rapidcheck generates the runs. If one fails, rapidcheck reduces it to a smaller one.
// The test saves this run as a scenario file, and prints the command that repeats it. To set the
// seed or the number of runs, use the environment variable RC_PARAMS.
#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <functional>
#include <set>
#include <stdexcept>

#include "core/check.h"
#include "sim/plan/levels.h"
#include "sim/plan/params.h"
#include "sim/plan/plan.h"
#include "sim/plan/scenario.h"

namespace tally::sim {

// rapidcheck calls this function to print a failing case.
void showValue(const Scenario& scenario, std::ostream& out) {
  out << "\n" << scenario_text(scenario);
}

namespace {

constexpr int64_t kDurationMs = 3000;

// Returns a random number from `low` to `end` - 1. By default, rapidcheck begins with small
// numbers, so large ones would rarely be tested. The call of resize() makes it use the whole range
// from the start.
template <class Number>
Number random_in_range(Number low, Number end) {
  return *rc::gen::resize(rc::kNominalSize, rc::gen::inRange<Number>(low, end));
}

void set_condition(Condition& when, int64_t nodes) {
  switch (random_in_range(0, 5)) {
    case 0: when.set_node_leads(random_in_range<int64_t>(1, nodes + 1)); break;
    case 1: when.set_committed(random_in_range<int64_t>(1, 60)); break;
    case 2: when.set_uncommitted_tail(random_in_range<int64_t>(1, 4)); break;
    case 3:
      when.mutable_appended()->set_index(random_in_range<int64_t>(1, 60));
      when.mutable_appended()->set_node(random_in_range<int64_t>(1, nodes + 1));
      break;
    default: {
      const auto kind = random_in_range<size_t>(0, kNoteCount);
      when.mutable_note()->set_name(std::string(kNoteNames[kind]));
      when.mutable_note()->set_count(random_in_range<int64_t>(1, 5));
      break;
    }
  }
}

void set_messages(Fault& fault) {
  fault.set_effect(*rc::gen::element(NoiseEvent::LOSE, NoiseEvent::DELAY, NoiseEvent::DUPLICATE));
  if (fault.effect() != NoiseEvent::LOSE) fault.set_by_ms(random_in_range<int64_t>(1, 2000));
  if (*rc::gen::arbitrary<bool>()) fault.set_count(random_in_range<int64_t>(1, 20));
  if (*rc::gen::arbitrary<bool>()) {
    fault.add_message(
        static_cast<MessageType>(random_in_range<int>(MessageType_MIN, MessageType_MAX + 1)));
  }
  if (*rc::gen::arbitrary<bool>()) fault.add_message_name("HEARTBEAT");
}

Role any_role(bool has_subject) {
  const auto role = *rc::gen::element(LEADER, FOLLOWER, RANDOM_FOLLOWER, LEADER_MAJORITY,
                                      LEADER_MINORITY, SUBJECT);
  return role == SUBJECT && !has_subject ? LEADER : role;
}

Target any_target(int64_t nodes, bool has_subject) {
  Target target;
  const auto node = random_in_range<int64_t>(0, nodes + 1);
  if (node > 0) {
    target.set_node(node);
    return target;
  }
  target.set_role(any_role(has_subject));
  if (target.role() == RANDOM_FOLLOWER && *rc::gen::arbitrary<bool>()) {
    target.set_pick(random_in_range<int64_t>(0, nodes));
  }
  return target;
}

bool is_valid_fault(const Fault& fault, const Params& params) {
  Scenario scenario;
  *scenario.mutable_params() = params;
  *scenario.add_fault() = fault;
  RunSpec spec;
  return make_run_spec(scenario, 1, {}, spec).empty();
}

// Adds random optional fields to the fault. A field is added only if the fault is still valid with
// it. The rules for this are in sim/plan/plan_check.cpp.
void add_optional_fields(Fault& fault, const Params& params) {
  const bool has_subject = fault.trigger().has_when() && !fault.trigger().when().has_committed();
  const auto another = [&] { return any_target(params.nodes(), has_subject); };
  const std::function<void(Fault&)> all[] = {
      [&](Fault& one) { *one.add_target() = another(); },
      [&](Fault& one) { *one.add_target() = another(); },
      [&](Fault& one) { *one.add_peer() = another(); },
      [&](Fault& one) { *one.add_peer() = another(); },
      [](Fault& one) { one.set_clients(true); },
      [](Fault& one) { one.set_restart(true); },
      [](Fault& one) { one.set_place(random_in_range<int64_t>(0, 1000)); },
      [](Fault& one) { one.set_file(*rc::gen::element<std::string>("wal-", "snapshot-")); },
      [](Fault& one) { one.set_ordinal(random_in_range<int64_t>(1, 50)); },
      [](Fault& one) { one.set_room_bytes(random_in_range<int64_t>(0, 20000)); },
      [](Fault& one) { one.set_sent_arrive(true); },
      [](Fault& one) { one.set_copy_on_write(true); },
      [](Fault& one) { one.set_aim(static_cast<Fault::Aim>(random_in_range<int>(1, 4))); },
      [](Fault& one) { one.set_damage(static_cast<Fault::Damage>(random_in_range<int>(1, 3))); },
      [](Fault& one) {
        one.mutable_trigger()->set_from_ms(random_in_range<int64_t>(0, kDurationMs));
      },
      [](Fault& one) {
        one.mutable_trigger()->set_deadline_ms(random_in_range<int64_t>(0, kDurationMs));
      },
      [](Fault& one) {
        one.set_times(random_in_range<int64_t>(1, 6));
        one.set_every_ms(random_in_range<int64_t>(1, 400));
      },
  };
  for (const auto& add : all) {
    if (random_in_range(0, 3) < 2) continue;
    Fault more = fault;
    add(more);
    if (is_valid_fault(more, params)) fault = std::move(more);
  }
}

rc::Gen<Fault> fault_of(const Params& params) {
  return rc::gen::exec([params] {
    Fault fault;
    do {
      fault.set_kind(
          static_cast<FaultKind>(random_in_range<int>(FaultKind_MIN, FaultKind_MAX + 1)));
    } while (!level_error(fault, params).empty());
    Trigger& trigger = *fault.mutable_trigger();
    if (random_in_range(0, 3) > 0) {
      trigger.set_at_ms(random_in_range<int64_t>(0, kDurationMs));
    } else {
      set_condition(*trigger.mutable_when(), params.nodes());
      trigger.set_after_ms(random_in_range<int64_t>(0, 300));
    }
    fault.set_duration_ms(random_in_range<int64_t>(0, 1500));
    const bool has_subject = trigger.has_when() && !trigger.when().has_committed();
    if (fault.kind() != RING && fault.kind() != CRASH_ALL) {
      *fault.add_target() = any_target(params.nodes(), has_subject);
    }
    if (fault.kind() == FLAP || fault.kind() == CHANGE_MEMBERS || fault.kind() == NEW_DISK) {
      fault.set_period_ms(random_in_range<int64_t>(1, 300));
    }
    if (fault.kind() == BRIDGE && params.nodes() > 2) {
      fault.add_peer()->set_node(fault.target(0).node() % params.nodes() + 1);
    }
    if (fault.kind() == MESSAGES) set_messages(fault);
    if (fault.kind() == SLOW_DISK) fault.set_factor(random_in_range<int64_t>(1, 100));
    if (fault.kind() == CLOCK_JUMP || fault.kind() == SLOW_LINK) {
      fault.set_by_ms(random_in_range<int64_t>(1, 500));
    }
    if (fault.kind() == CRASH_POINT) {
      fault.set_point(
          static_cast<CrashPoint>(random_in_range<int>(CrashPoint_MIN, CrashPoint_MAX + 1)));
    }
    add_optional_fields(fault, params);
    return fault;
  });
}

// Returns random parameters for a run.
Params any_params() {
  Params params;
  params.set_nodes(*rc::gen::element<int64_t>(2, 3, 4, 5));
  params.set_duration_ms(kDurationMs);
  const Params drawn = draw_params(random_in_range<uint64_t>(1, 1'000'000));
  // Flips a coin to decide whether a group of parameters, such as the clock settings, gets random
  // values or keeps its defaults. This lets rapidcheck simplify a failing test case by resetting
  // one group at a time.
  const auto coin_flip = [] { return *rc::gen::arbitrary<bool>(); };
  if (coin_flip()) {
    *params.mutable_raft() = drawn.raft();
    // draw_params() chose the network, disk and workload settings to fit the random election
    // timeout. These settings might not work with the default timeout, so use them only together
    // with the random Raft settings.
    if (coin_flip()) *params.mutable_network() = drawn.network();
    if (coin_flip()) *params.mutable_disk() = drawn.disk();
    if (coin_flip()) *params.mutable_workload() = drawn.workload();
  }
  if (coin_flip()) *params.mutable_clock() = drawn.clock();
  if (coin_flip()) params.set_steady_ms(*rc::gen::element<int64_t>(1, 10, 500));
  if (coin_flip()) params.set_spares(1);
  // This test generates operations for three different clients. The random workload might have
  // fewer clients than that. So raise the number to at least three.
  if (params.has_workload()) {
    params.mutable_workload()->set_clients(std::max<int64_t>(3, params.workload().clients()));
  }
  return params;
}

rc::Gen<NoiseEvent> noise_of(int64_t nodes) {
  return rc::gen::exec([nodes] {
    NoiseEvent noise;
    noise.set_from(random_in_range<int64_t>(1, nodes + 1));
    noise.set_to(noise.from() % nodes + 1);
    noise.set_ordinal(random_in_range<int64_t>(1, 400));
    if (*rc::gen::arbitrary<bool>()) {
      noise.set_at_us(random_in_range<int64_t>(0, kDurationMs * 1000));
      noise.set_message(
          static_cast<MessageType>(random_in_range<int>(MessageType_MIN, MessageType_MAX + 1)));
      noise.set_ordinal(1);
    }
    noise.set_effect(static_cast<NoiseEvent::Effect>(
        random_in_range<int>(NoiseEvent::Effect_MIN, NoiseEvent::Effect_MAX + 1)));
    return noise;
  });
}

rc::Gen<ClientOperation> any_operation() {
  return rc::gen::exec([] {
    ClientOperation operation;
    operation.set_client(random_in_range<int64_t>(0, 3));
    operation.set_at_us(random_in_range<int64_t>(0, kDurationMs * 1000));
    operation.set_counter(*rc::gen::element<std::string>("a", "b"));
    if (*rc::gen::arbitrary<bool>()) {
      operation.set_get(true);
    } else {
      operation.set_add(*rc::gen::element<int64_t>(1, 10, 100));
      if (random_in_range(0, 4) == 0) operation.set_upper(50);
    }
    return operation;
  });
}

rc::Gen<Scenario> any_scenario() {
  return rc::gen::exec([] {
    Scenario scenario;
    scenario.set_name("random-plan");
    scenario.set_seed(random_in_range<int64_t>(1, 1'000'000));
    const Params params = any_params();
    *scenario.mutable_params() = params;
    for (const Fault& fault : *rc::gen::container<std::vector<Fault>>(fault_of(params))) {
      *scenario.add_fault() = fault;
    }
    for (const NoiseEvent& noise :
         *rc::gen::container<std::vector<NoiseEvent>>(noise_of(params.nodes()))) {
      *scenario.add_noise() = noise;
    }
    for (const ClientOperation& operation :
         *rc::gen::container<std::vector<ClientOperation>>(any_operation())) {
      *scenario.add_operation() = operation;
    }
    return scenario;
  });
}

// Saves a failing scenario in a file, and returns the command with which a developer can run it.
// Each call in this process overwrites the same file, so the file ends up with the smallest
// scenario that rapidcheck has found.
std::string save_scenario(const Scenario& scenario) {
  const std::string path =
      ::testing::TempDir() + "tally-random-plan-" + std::to_string(getpid()) + ".txtpb";
  std::ofstream(path, std::ios::binary) << scenario_text(scenario);
  return "\n  tallysim run --scenario " + path + " --trace text\n";
}

void throw_check_failure(const std::string& message) { throw std::runtime_error(message); }

// Carries out a run. If a CHECK fails, reports this as a violation, so that rapidcheck can search
// for a smaller case. Otherwise, the failed CHECK would end the test program.
RunResult run_catching_failed_checks(const RunSpec& spec) {
  const CheckHandler before = set_check_handler(throw_check_failure);
  RunResult result;
  try {
    result = run(spec);
  } catch (const std::runtime_error& failure) {
    result.violation = Violation{"check", "a CHECK failed", failure.what(), 0};
  }
  set_check_handler(before);
  return result;
}

RC_GTEST_PROP(RandomPlan, NeverViolatesAnOracleAndRunsTheSameTwice, ()) {
  const Scenario scenario = *any_scenario();
  RunSpec spec;
  RC_ASSERT(make_run_spec(scenario, static_cast<uint64_t>(scenario.seed()), {}, spec) == "");
  const RunResult result = run_catching_failed_checks(spec);
  if (result.violation) {
    RC_FAIL(result.violation->oracle + ": " + result.violation->message + save_scenario(scenario));
  }
  RC_CLASSIFY(result.verdict == RunResult::Verdict::kOk, "something was at stake");
  if (run(spec).digest != result.digest) {
    RC_FAIL("the second run is another one" + save_scenario(scenario));
  }
}

RC_GTEST_PROP(RandomPlan, ReadsBackFromItsText, ()) {
  const Scenario scenario = *any_scenario();
  Scenario read;
  RC_ASSERT(parse_scenario(scenario_text(scenario), "text", read) == "");
  RC_ASSERT(read.SerializeAsString() == scenario.SerializeAsString());
}

TEST(RandomPlan, IsShownAsTheTextOfAScenario) {
  Scenario scenario;
  scenario.add_fault()->set_kind(RING);
  EXPECT_EQ(rc::toString(scenario), "\nfault { kind: RING }\n");
}

// Checks that the random scenarios use every field that can describe a fault or a run's parameters.
// A field that is never used would go untested.
TEST(RandomPlan, TheGeneratorCoversTheFaultAndParameterFields) {
  std::set<std::string> used_fields;
  const auto add = [&used_fields](const google::protobuf::Message& message) {
    std::vector<const google::protobuf::FieldDescriptor*> fields;
    message.GetReflection()->ListFields(message, &fields);
    for (const auto* field : fields) used_fields.insert(field->full_name());
  };
  const rc::Gen<Scenario> gen = any_scenario();
  for (uint64_t seed = 1; seed <= 200; ++seed) {
    const Scenario scenario = gen(rc::Random(seed), 50).value();
    add(scenario.params());
    for (const Fault& fault : scenario.fault()) {
      add(fault);
      add(fault.trigger());
      for (const Target& target : fault.target()) add(target);
    }
  }
  for (const auto* message :
       {Fault::descriptor(), Trigger::descriptor(), Target::descriptor(), Params::descriptor()}) {
    for (int i = 0; i < message->field_count(); ++i) {
      const std::string name = message->field(i)->full_name();
      // Skip the fields that the random scenarios leave unset on purpose:
      // - `id` is assigned automatically.
      // - `event_count_max` could stop a healthy run early, which would look like a hang.
      // - `faults` would add random faults to the listed ones.
      // - `groups` does not work with all kinds of faults, and is tested in groups_test.cpp.
      if (name == "tally.sim.Fault.id" || name == "tally.sim.Params.event_count_max" ||
          name == "tally.sim.Params.faults" || name == "tally.sim.Params.groups") {
        continue;
      }
      EXPECT_EQ(used_fields.count(name), 1u) << name << " is in no plan";
    }
  }
}

}  // namespace
}  // namespace tally::sim
