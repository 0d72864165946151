#include "sim/api/testing/random_plan.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "sim/cli/output/output.h"
#include "sim/plan/declared.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/levels.h"
#include "sim/plan/params.h"
#include "sim/replay/scenario.h"

namespace tally::tools {
namespace {

using sim::Fault;
using sim::NoiseEvent;
using sim::Params;
using sim::Scenario;

constexpr int64_t kDurationMs = 3000;

// Returns `part` if it is valid with these parameters, and otherwise an empty scenario.
Scenario if_valid(const sim::Subject& subject, Scenario part, const Params& params) {
  *part.mutable_params() = params;
  sim::RunSpec spec;
  if (!make_run_spec(subject, part, 1, {}, spec).empty()) return {};
  part.clear_params();
  return part;
}

Scenario if_valid(const sim::Subject& subject, const Fault& fault, const Params& params) {
  if (subject.planner->misfit_of(subject, fault)) return {};
  Scenario part;
  *part.add_fault() = fault;
  return if_valid(subject, std::move(part), params);
}

bool has_subject(const Fault& fault) {
  return fault.trigger().has_when() && !fault.trigger().when().has_committed();
}

}  // namespace

Params PlanPicker::params() const {
  Params params;
  params.set_nodes(pick_(2, 6));
  params.set_duration_ms(kDurationMs);
  const Params drawn = sim::draw_params(static_cast<uint64_t>(pick_(1, 1'000'000)));
  // Each group of parameters is random or has its defaults, so that a failing case can lose one
  // group at a time. The network, the disk and the workload were drawn to fit the election timeout.
  if (flip()) {
    *params.mutable_raft() = drawn.raft();
    if (flip()) *params.mutable_network() = drawn.network();
    if (flip()) *params.mutable_disk() = drawn.disk();
    if (flip()) *params.mutable_workload() = drawn.workload();
  }
  if (flip()) *params.mutable_clock() = drawn.clock();
  if (flip()) params.mutable_tcp()->set_split_percent(pick_(0, 101));
  if (flip()) params.set_steady_ms(one_of<int64_t>({1, 10, 500}));
  if (flip()) params.set_spares(1);
  // operation() needs three clients.
  if (params.has_workload()) {
    params.mutable_workload()->set_clients(std::max<int64_t>(3, params.workload().clients()));
  }
  if (!subject_.has_counters(params)) fit_to_larger_state(params);
  if (!has_levels(subject_)) {
    params.mutable_workload()->set_rare_branch_percent(one_of<int64_t>({0, 25}));
    if (!subject_.parameters.contains("spares")) params.set_nodes(params.nodes() - params.spares());
    Params declared;
    take_declared(subject_, params, declared);
    params = declared;
    subject_.planner->adjust(params);
    if (params.spares() >= params.nodes()) params.set_spares(0);
  }
  return params;
}

void PlanPicker::set_condition(sim::Condition& when, int64_t nodes) const {
  switch (pick_(0, 5)) {
    case 0: when.set_node_leads(pick_(1, nodes + 1)); break;
    case 1: when.set_committed(pick_(1, 60)); break;
    case 2: when.set_uncommitted_tail(pick_(1, 4)); break;
    case 3:
      when.mutable_appended()->set_index(pick_(1, 60));
      when.mutable_appended()->set_node(pick_(1, nodes + 1));
      break;
    default: {
      const auto kind = static_cast<size_t>(pick_(0, kNoteCount));
      when.mutable_note()->set_name(std::string(kNoteNames[kind]));
      when.mutable_note()->set_count(pick_(1, 5));
      break;
    }
  }
}

void PlanPicker::set_messages(Fault& fault) const {
  fault.set_effect(one_of({NoiseEvent::LOSE, NoiseEvent::DELAY, NoiseEvent::DUPLICATE}));
  if (fault.effect() != NoiseEvent::LOSE) fault.set_by_ms(pick_(1, 2000));
  if (flip()) fault.set_count(pick_(1, 20));
  if (flip()) fault.add_message(any(sim::MessageType_MIN, sim::MessageType_MAX));
  if (flip()) fault.add_message_name("HEARTBEAT");
  if (flip()) fault.set_larger_than_bytes(pick_(0, 300));
}

sim::Target PlanPicker::target(int64_t nodes, bool has_subject) const {
  sim::Target target;
  const int64_t node = pick_(0, nodes + 1);
  if (node > 0) {
    target.set_node(node);
    return target;
  }
  target.set_role(one_of({sim::LEADER, sim::FOLLOWER, sim::RANDOM_FOLLOWER, sim::LEADER_MAJORITY,
                          sim::LEADER_MINORITY, has_subject ? sim::SUBJECT : sim::LEADER}));
  if (target.role() == sim::RANDOM_FOLLOWER && flip()) target.set_pick(pick_(0, nodes));
  return target;
}

// Adds a field only if the fault stays valid with it (see sim/plan/plan_check.cpp).
void PlanPicker::add_optional_fields(Fault& fault, const Params& params) const {
  const auto another = [&] { return target(params.nodes(), has_subject(fault)); };
  const std::vector<std::function<void(Fault&)>> all = {
      [&](Fault& one) { *one.add_target() = another(); },
      [&](Fault& one) { *one.add_target() = another(); },
      [&](Fault& one) { *one.add_peer() = another(); },
      [&](Fault& one) { *one.add_peer() = another(); },
      [](Fault& one) { one.set_clients(true); },
      [](Fault& one) { one.set_restart(true); },
      [&](Fault& one) { one.set_place(pick_(0, 1000)); },
      [&](Fault& one) { one.set_file(flip() ? "snapshot-" : "wal-"); },
      [&](Fault& one) { one.set_ordinal(pick_(1, 50)); },
      [&](Fault& one) { one.set_room_bytes(pick_(0, 20000)); },
      [](Fault& one) { one.set_sent_arrive(true); },
      [](Fault& one) { one.set_copy_on_write(true); },
      [&](Fault& one) {
        one.set_damage(Fault::ZEROS);
        one.set_block_bytes(one_of<int64_t>({512, 4096}));
      },
      [&](Fault& one) { one.set_aim(static_cast<Fault::Aim>(pick_(1, 4))); },
      [&](Fault& one) { one.set_damage(static_cast<Fault::Damage>(pick_(1, 3))); },
      [&](Fault& one) { one.mutable_trigger()->set_from_ms(pick_(0, kDurationMs)); },
      [&](Fault& one) { one.mutable_trigger()->set_deadline_ms(pick_(0, kDurationMs)); },
      [&](Fault& one) {
        one.set_times(pick_(1, 6));
        one.set_every_ms(pick_(1, 400));
      },
  };
  for (const auto& add : all) {
    if (pick_(0, 3) < 2) continue;
    Fault more = fault;
    add(more);
    if (!if_valid(subject_, more, params).fault().empty()) fault = std::move(more);
  }
}

Scenario PlanPicker::fault(const Params& params) const {
  std::vector<sim::FaultKind> kinds;
  for (int number = sim::FaultKind_MIN; number <= sim::FaultKind_MAX; ++number) {
    if (!sim::FaultKind_IsValid(number)) continue;
    const auto kind = static_cast<sim::FaultKind>(number);
    Fault bare;
    bare.set_kind(kind);
    if (!level_error(bare, params).empty()) continue;
    if (subject_.faults.contains(kind)) kinds.push_back(kind);
  }
  if (kinds.empty()) return {};
  const sim::FaultKind kind = kinds[static_cast<size_t>(pick_(0, std::ssize(kinds)))];
  Fault fault;
  fault.set_kind(kind);
  sim::Trigger& trigger = *fault.mutable_trigger();
  if (pick_(0, 3) < 2) {
    trigger.set_at_ms(pick_(0, kDurationMs));
  } else {
    set_condition(*trigger.mutable_when(), params.nodes());
    trigger.set_after_ms(pick_(0, 300));
  }
  fault.set_duration_ms(pick_(0, 1500));
  if (traits_of(kind).targets_max > 0) {
    *fault.add_target() = target(params.nodes(), has_subject(fault));
  }
  if (kind == sim::FLAP || kind == sim::CHANGE_MEMBERS || kind == sim::NEW_DISK ||
      kind == sim::ASK) {
    fault.set_period_ms(pick_(1, 300));
  }
  if (kind == sim::BRIDGE && params.nodes() > 2) {
    fault.add_peer()->set_node(fault.target(0).node() % params.nodes() + 1);
  }
  if (kind == sim::MESSAGES) set_messages(fault);
  if (kind == sim::SLOW_DISK) fault.set_factor(pick_(1, 100));
  if (kind == sim::CLOCK_JUMP || kind == sim::SLOW_LINK) fault.set_by_ms(pick_(1, 500));
  if (kind == sim::CRASH_POINT) fault.set_point(any(sim::CrashPoint_MIN, sim::CrashPoint_MAX));
  add_optional_fields(fault, params);
  return if_valid(subject_, fault, params);
}

Scenario PlanPicker::noise(const Params& params) const {
  Scenario part;
  NoiseEvent& noise = *part.add_noise();
  noise.set_from(pick_(1, params.nodes() + 1));
  noise.set_to(noise.from() % params.nodes() + 1);
  noise.set_ordinal(pick_(1, 400));
  if (flip()) {
    noise.set_at_us(pick_(0, kDurationMs * 1000));
    noise.set_message(any(sim::MessageType_MIN, sim::MessageType_MAX));
    noise.set_ordinal(1);
  }
  // Another system may rely on a network that neither repeats nor reorders.
  noise.set_effect(!has_levels(subject_) ? NoiseEvent::LOSE
                                         : any(NoiseEvent::Effect_MIN, NoiseEvent::Effect_MAX));
  return if_valid(subject_, std::move(part), params);
}

// For other workloads than counters, the clients draw their operations from the seed.
Scenario PlanPicker::operation(const Params& params) const {
  Scenario part;
  if (!subject_.has_counters(params)) return part;
  sim::ClientOperation& operation = *part.add_operation();
  operation.set_client(pick_(0, 3));
  operation.set_at_us(pick_(0, kDurationMs * 1000));
  operation.set_counter(flip() ? "b" : "a");
  if (flip()) {
    operation.set_get(true);
  } else {
    operation.set_add(one_of<int64_t>({1, 10, 100}));
    if (pick_(0, 4) == 3) operation.set_upper(50);
  }
  return if_valid(subject_, std::move(part), params);
}

}  // namespace tally::tools
