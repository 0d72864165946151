// Checks a fault plan. Each error message names the fault and the field that is wrong.

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <iterator>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "core/text.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/plan.h"
#include "sim/plan/risks.h"

namespace tally::sim {
namespace {

// All clock jumps in a plan may add up to at most this many milliseconds. More could overflow a
// clock, which counts nanoseconds in 64 bits.
constexpr int64_t kJumpsMsMax = 1000 * kPlanMsMax;

// Checks a time in a plan. It must be between `least` and kPlanMsMax milliseconds, because a larger
// time could overflow when it is converted to nanoseconds.
PlanError time_error(std::string field, int64_t ms, int64_t least) {
  if (ms >= least && ms <= kPlanMsMax) return {};
  const std::string name = field.substr(field.rfind('.') + 1);
  return {fmt::format("needs {} within {} .. {}, not {}", name, least, kPlanMsMax, ms),
          std::move(field)};
}

PlanError node_error(const std::string& field, int64_t node, const Params& params) {
  if (node >= 1 && node <= params.nodes()) return {};
  return {fmt::format("waits for node {}; the cluster has nodes 1 .. {}", node, params.nodes()),
          field};
}

PlanError note_error(const NoteSeen& note, const Params& params) {
  const std::string field = "trigger.when.note";
  if (!parse_note_kind(note.name())) {
    return {
        fmt::format("waits for the unknown note '{}' (core/note.h lists all notes)", note.name()),
        field + ".name"};
  }
  if (note.has_count() && note.count() < 1) {
    return {"needs a note count of at least 1", field + ".count"};
  }
  return note.has_node() ? node_error(field + ".node", note.node(), params) : PlanError();
}

PlanError step_error(const StepSeen& step, const Params& params) {
  const std::string field = "trigger.when.step";
  if (step.has_pick() ? step.has_name() : step.name().empty()) {
    return {"needs either the name of its step, such as \"sync wal-#\", or a pick, and not both",
            field};
  }
  if (step.has_count() && step.count() < 1) {
    return {"needs a step count of at least 1", field + ".count"};
  }
  return step.has_node() ? node_error(field + ".node", step.node(), params) : PlanError();
}

PlanError appended_error(const Appended& appended, const Params& params) {
  const std::string field = "trigger.when.appended";
  if (appended.index() < 1) {
    return {"needs an appended.index of at least 1", field + ".index"};
  }
  return appended.has_node() ? node_error(field + ".node", appended.node(), params) : PlanError();
}

PlanError condition_error(const Condition& condition, const Params& params) {
  const std::string field = "trigger.when";
  switch (condition.which_case()) {
    case Condition::kLeaderElected:
      if (condition.leader_elected()) return {};
      return {"has leader_elected: false, but a fault can only wait for leader_elected: true",
              field + ".leader_elected"};
    case Condition::kNodeLeads:
      return node_error(field + ".node_leads", condition.node_leads(), params);
    case Condition::kUncommittedTail:
      if (condition.uncommitted_tail() >= 1) return {};
      return {"needs an uncommitted_tail of at least 1", field + ".uncommitted_tail"};
    case Condition::kCommitted:
      if (condition.committed() >= 1) return {};
      return {"needs a committed index of at least 1", field + ".committed"};
    case Condition::kAppended: return appended_error(condition.appended(), params);
    case Condition::kNote: return note_error(condition.note(), params);
    case Condition::kStep: return step_error(condition.step(), params);
    case Condition::WHICH_NOT_SET: return {"has an empty condition", field};
  }
  return {};
}

PlanError trigger_error(const Trigger& trigger, const Params& params) {
  if (trigger.has_at_ms() == trigger.has_when()) {
    return {"needs exactly one of the fields at_ms and when in its trigger", "trigger"};
  }
  PlanError error = time_error("trigger.at_ms", trigger.at_ms(), 0);
  if (error.empty()) error = time_error("trigger.after_ms", trigger.after_ms(), 0);
  if (error.empty()) error = time_error("trigger.deadline_ms", trigger.deadline_ms(), 0);
  if (error.empty()) error = time_error("trigger.from_ms", trigger.from_ms(), 0);
  if (!error.empty()) return error;
  if (trigger.has_when()) return condition_error(trigger.when(), params);
  if (trigger.has_after_ms() || trigger.has_deadline_ms() || trigger.has_from_ms()) {
    return {"has after_ms, deadline_ms or from_ms, which can be used only with a condition (when)",
            trigger.has_after_ms()      ? "trigger.after_ms"
            : trigger.has_deadline_ms() ? "trigger.deadline_ms"
                                        : "trigger.from_ms"};
  }
  if (trigger.first_start() || trigger.at_ms() < params.duration_ms()) return {};
  return {fmt::format("begins at {} ms, but must begin before healing (duration_ms: {})",
                      trigger.at_ms(), params.duration_ms()),
          "trigger.at_ms"};
}

// Returns the name of a field that is set but does not apply to this kind of fault, or an empty
// string if there is none.
std::string unused_field(const Fault& fault) {
  constexpr std::string_view kCommonFields[] = {"id",     "trigger", "duration_ms", "kind",
                                                "target", "times",   "every_ms"};
  const google::protobuf::Reflection& reflection = *fault.GetReflection();
  std::vector<const google::protobuf::FieldDescriptor*> fields;
  reflection.ListFields(fault, &fields);
  for (const auto* field : fields) {
    const std::string name(field->name());
    const bool for_all = std::find(std::begin(kCommonFields), std::end(kCommonFields), name) !=
                         std::end(kCommonFields);
    if (for_all || has_field(fault.kind(), name)) continue;
    // This field does not apply to this kind of fault. Tolerate it if it is a bool that is set to
    // false, because this means the same as leaving it out.
    const bool is_false_bool =
        field->cpp_type() == google::protobuf::FieldDescriptor::CPPTYPE_BOOL &&
        !reflection.GetBool(fault, field);
    if (!is_false_bool) return name;
  }
  return {};
}

// Returns true if the roles `a` and `b` always have a node in common, like LEADER and
// LEADER_MAJORITY. A fault must not target the same node twice.
bool overlap(Role a, Role b) {
  const auto has_leader = [](Role role) {
    return role == LEADER || role == LEADER_MAJORITY || role == LEADER_MINORITY;
  };
  // `a` and `b` are sure to have a node in common in two cases:
  // - They are equal. (RANDOM_FOLLOWER does not count, because two random picks can be different
  //   followers.)
  // - Both include the leader.
  return (a == b && a != RANDOM_FOLLOWER) || (has_leader(a) && has_leader(b));
}

PlanError role_error(const Fault& fault, const std::string& field, Role role,
                     std::set<Role>& roles) {
  for (const Role other : roles) {
    if (!overlap(role, other)) continue;
    return {role == other ? fmt::format("names {} twice", Role_Name(role))
                          : fmt::format("names {} and {}, which both include the leader",
                                        Role_Name(other), Role_Name(role)),
            field};
  }
  roles.insert(role);
  const Trigger& trigger = fault.trigger();
  if (role == NOTED_PEER && !trigger.when().has_note() && !trigger.when().has_step()) {
    return {"names NOTED_PEER, but its trigger does not wait for a note", field};
  }
  if (role == SUBJECT && (!trigger.has_when() || trigger.when().has_committed())) {
    return {
        "names SUBJECT (the node that triggers the fault), but its trigger does not wait for "
        "a condition on a single node",
        field};
  }
  return {};
}

// A network fault usually separates its target nodes from all other nodes. If every node is a
// target, there is nobody to separate them from. Returns true for such a useless fault.
bool has_empty_other_side(const Fault& fault, const std::set<int64_t>& nodes,
                          const Params& params) {
  const FaultKind kind = fault.kind();
  const FaultScope scope = traits_of(kind).scope;
  // True if an empty `peer` list means "all nodes except the targets" for this kind of fault. This
  // is so for most network faults, such as partitions.
  const bool peer_defaults_to_rest = (scope == FaultScope::kCut || scope == FaultScope::kLink) &&
                                     has_field(kind, "peer") && kind != BRIDGE;
  return peer_defaults_to_rest && fault.peer_size() == 0 && !fault.clients() &&
         params.nodes() > 1 && static_cast<int64_t>(nodes.size()) == params.nodes();
}

PlanError targets_error(const Fault& fault, const Params& params) {
  if (fault.group() < 1 || fault.group() > params.groups()) {
    return {fmt::format("needs a group within 1 .. {}", params.groups()), "group"};
  }
  std::set<int64_t> nodes;
  std::set<Role> roles;
  for (const char* side : {"target", "peer"}) {
    const auto& targets = side[0] == 't' ? fault.target() : fault.peer();
    for (int i = 0; i < targets.size(); ++i) {
      const Target& target = targets[i];
      const std::string field = fmt::format("{}[{}]", side, i);
      if (target.which_case() == Target::WHICH_NOT_SET) {
        return {"has a target or peer with neither a node nor a role", field};
      }
      if (target.has_pick() && (target.role() != RANDOM_FOLLOWER || target.pick() < 0)) {
        return {"has an invalid pick: it must be at least 0, and needs the role RANDOM_FOLLOWER",
                field + ".pick"};
      }
      if (!target.has_node()) {
        PlanError error = role_error(fault, field + ".role", target.role(), roles);
        if (!error.empty()) return error;
        continue;
      }
      if (target.node() < 1 || target.node() > params.nodes()) {
        return {fmt::format("names node {}; the cluster has nodes 1 .. {}", target.node(),
                            params.nodes()),
                field + ".node"};
      }
      if (!nodes.insert(target.node()).second) {
        return {fmt::format("names node {} twice", target.node()), field + ".node"};
      }
    }
  }
  if (!has_empty_other_side(fault, nodes, params)) return {};
  return {fmt::format("names all nodes as targets, so {} has no other nodes to separate them from",
                      fault_name(fault.kind())),
          "target"};
}

PlanError messages_error(const Fault& fault) {
  if (!fault.has_effect()) return {"needs the field effect (as in: effect: LOSE)", ""};
  if (fault.has_count() && fault.count() < 1) return {"needs a count of at least 1", "count"};
  if (fault.larger_than_bytes() < 0) return {"needs a size of at least 0", "larger_than_bytes"};
  std::set<int> types;
  for (int i = 0; i < fault.message_size(); ++i) {
    if (types.insert(fault.message(i)).second) continue;
    return {fmt::format("names {} twice", MessageType_Name(fault.message(i))),
            fmt::format("message[{}]", i)};
  }
  switch (fault.effect()) {
    case NoiseEvent::LOSE:
      if (!fault.has_by_ms()) return {};
      return {"has by_ms, which the effect LOSE does not take", "by_ms"};
    case NoiseEvent::DELAY:
    case NoiseEvent::DUPLICATE: return time_error("by_ms", fault.by_ms(), 1);
    default:
      return {fmt::format("has effect {}, but MESSAGES takes only LOSE, DELAY or DUPLICATE",
                          NoiseEvent::Effect_Name(fault.effect())),
              "effect"};
  }
}

// Checks the duration of the fault, and the numeric fields that only certain kinds of faults use.
PlanError amount_error(const Subject& subject, const Fault& fault) {
  const FaultKind kind = fault.kind();
  PlanError error = time_error("duration_ms", fault.duration_ms(), 0);
  const bool needs_period =
      kind == FLAP || kind == CHANGE_MEMBERS ||
      ((kind == NEW_DISK || kind == MOVE_ADDRESS) && !subject.has_wall_clock) ||
      kind == ROLLING_RESTART || kind == UPGRADE || kind == ASK || fault.has_period_ms();
  if (error.empty() && needs_period) error = time_error("period_ms", fault.period_ms(), 1);
  // Only real programs have a wall clock, which can also go back.
  const bool goes_back = kind == CLOCK_JUMP && subject.has_wall_clock && fault.by_ms() < 0 &&
                         fault.by_ms() >= -kPlanMsMax;
  const bool needs_by = (kind == CLOCK_JUMP && !goes_back) || kind == SLOW_LINK ||
                        (kind == DELAY_THREADS && !fault.has_by_us());
  if (error.empty() && needs_by) error = time_error("by_ms", fault.by_ms(), 1);
  if (!error.empty()) return error;
  if (kind == SLOW_DISK && (fault.factor() < 1 || fault.factor() > 1'000'000)) {
    return {"needs a factor within 1 .. 1000000", "factor"};
  }
  if (kind == MOVE_ADDRESS && !subject.has_wall_clock && fault.target_size() != 1)
    return {"can move only one node at a time", "target"};
  if (kind == SYNC_FAILS && fault.has_file() && subject.has_wall_clock) {
    return {"cannot choose the file of a failed sync among those of real programs", "file"};
  }
  if (kind == CRASH_POINT && !fault.has_point()) {
    return {"needs the field point (as in: point: BEFORE_SYNC)", ""};
  }
  if (fault.has_ordinal() && fault.ordinal() < 1) {
    return {"needs an ordinal of at least 1", "ordinal"};
  }
  if (kind == DISK_FULL && (fault.room_bytes() < 0 || fault.room_bytes() > 1'000'000'000'000)) {
    return {"needs room_bytes within 0 .. 1000000000000", "room_bytes"};
  }
  if (fault.block_bytes() < 1 || fault.block_bytes() > (1 << 24)) {
    return {"needs block_bytes within 1 .. 16777216", "block_bytes"};
  }
  if (fault.damage() == Fault::CUT && !fault.restart()) {
    return {"can cut a file only with restart: true", "damage"};
  }
  if (fault.damage() == Fault::MISSING && !fault.restart()) {
    return {"can delete a file only with restart: true", "damage"};
  }
  if (fault.group() > 1 &&
      (fault.damage() != Fault::BIT || fault.aim() != Fault::DATA || fault.has_file())) {
    return {"can have the fields damage, aim and file only in group 1", "group"};
  }
  return fault.place() < 0 ? PlanError{"has a negative place", "place"} : PlanError();
}

// Checks the fields that only real programs take.
PlanError program_field_error(const Subject& subject, const Fault& fault) {
  const std::string field = fault.has_loses()        ? "loses"
                            : fault.one_connection() ? "one_connection"
                            : fault.reads()          ? "reads"
                                                     : "";
  if (!field.empty() && !subject.has_wall_clock)
    return {fmt::format("has {}, which needs a cluster file", field), field};
  const StepSeen& step = fault.trigger().when().step();
  if (waits_for_risk(fault) && find_risk(step.name()) == nullptr) {
    std::vector<std::string_view> names;
    for (const Risk& risk : kRisks) names.push_back(risk.name);
    return {fmt::format("waits for a risk that does not exist; choose among '{}'",
                        fmt::join(names, "', '")),
            "trigger.when.step.name"};
  }
  if (!fault.one_connection()) return {};
  if (fault.has_silence()) return {"has one_connection, so it cannot have silence", "silence"};
  if (!step.has_pick() && !step.name().starts_with("send ") &&
      !step.name().starts_with("receive ")) {
    return {
        "has one_connection, so its trigger must be a step on a socket, such as 'send 1 as client "
        "of port 7000'",
        field};
  }
  return {};
}

PlanError fault_error(const Subject& subject, const Fault& fault, const Params& params) {
  if (!fault.has_kind()) return {"has no kind", ""};
  if (PlanError error = subject.planner->error_in(subject, fault, params); !error.empty()) {
    return error;
  }
  if (!subject.faults.contains(fault.kind())) {
    return {fmt::format("has the kind {}, which this system does not promise to survive",
                        FaultKind_Name(fault.kind())),
            "kind"};
  }
  // A field that would be ignored is probably a mistake, so report it as an error.
  const std::string field = unused_field(fault);
  if (!field.empty()) {
    return {fmt::format("has {}, which {} does not take", field, fault_name(fault.kind())), field};
  }
  const FaultTraits& traits = traits_of(fault.kind());
  if (fault.target_size() < traits.targets_min || fault.target_size() > traits.targets_max) {
    const std::string allowed =
        traits.targets_min == traits.targets_max
            ? fmt::format("{}", traits.targets_min)
            : fmt::format("{} to {}", traits.targets_min, traits.targets_max);
    return {fmt::format("has {}, but {} takes {}",
                        counted(static_cast<uint64_t>(fault.target_size()), "target"),
                        fault_name(fault.kind()), allowed),
            "target"};
  }
  if (fault.trigger().first_start() && !subject.parameters.contains("faults.first_start")) {
    return {"has first_start, which needs a cluster file with ready_when, setup or probe",
            "trigger.first_start"};
  }
  if (!fault.has_trigger()) return {"has no trigger (as in: trigger { at_ms: 500 })", ""};
  PlanError error = targets_error(fault, params);
  if (error.empty()) error = trigger_error(fault.trigger(), params);
  if (error.empty()) error = program_field_error(subject, fault);
  if (error.empty() && fault.kind() == MESSAGES) error = messages_error(fault);
  return error.empty() ? amount_error(subject, fault) : error;
}

}  // namespace

PlanError repeat_error(const Fault& fault) {
  if (fault.has_times() != fault.has_every_ms()) {
    return {"needs both times and every_ms, or neither", fault.has_times() ? "times" : "every_ms"};
  }
  if (!fault.has_times()) return {};
  if (fault.times() < 1 || fault.times() > 1000) return {"needs times within 1 .. 1000", "times"};
  if (fault.every_ms() < 1 || fault.every_ms() > 10'000'000) {
    return {"needs every_ms within 1 .. 10000000", "every_ms"};
  }
  if (!fault.has_id()) return {};
  return {"has both id and times; the repeated faults would share the id", "id"};
}

PlanError assign_ids_and_validate(const Subject& subject, std::vector<Fault>& plan,
                                  const Params& params, size_t& culprit) {
  std::set<int64_t> ids;
  int64_t position = 0;
  int64_t jumps_ms = 0;
  for (Fault& fault : plan) {
    culprit = static_cast<size_t>(position);
    ++position;
    if (!fault.has_id()) fault.set_id(position);
    if (fault.kind() == ISOLATE_LEADER && fault.target().empty())
      fault.add_target()->set_role(LEADER);
    if (!ids.insert(fault.id()).second) {
      return {fmt::format("two faults have id {}", fault.id()), "id"};
    }
    PlanError error = fault_error(subject, fault, params);
    if (error.empty() && fault.kind() == CLOCK_JUMP) {
      jumps_ms += std::abs(fault.by_ms());
      if (jumps_ms > kJumpsMsMax) {
        error = {
            fmt::format("raises the sum of all clock jumps above the limit of {} ms", kJumpsMsMax),
            "by_ms"};
      }
    }
    if (error.empty()) continue;
    error.text = fmt::format("fault {} {}", fault.id(), error.text);
    return error;
  }
  return {};
}

}  // namespace tally::sim
