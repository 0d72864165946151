#include "sim/plan/fit.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "sim/plan/fault_kinds.h"
#include "sim/plan/gray_failures.h"
#include "sim/plan/param_drawer.h"
#include "sim/plan/params.h"
#include "sim/plan/plan.h"
#include "sim/plan/strain.h"

namespace tally::sim {
namespace {

namespace pb = google::protobuf;

// The parameters and groups that matter for every subject.
constexpr std::string_view kWorldParameters[] = {"nodes",
                                                 "duration_ms",
                                                 "event_count_max",
                                                 "steady_ms",
                                                 "clock",
                                                 "raft.election_timeout_ms",
                                                 "network.latency_us_min",
                                                 "network.latency_us_max",
                                                 "network.heavy_tail_ppm",
                                                 "network.loss_ppm",
                                                 "network.bandwidth_bytes_per_ms",
                                                 "network.queue_bytes",
                                                 "disk.write_us_min",
                                                 "disk.write_us_max",
                                                 "disk.sync_us_min",
                                                 "disk.sync_us_max",
                                                 "workload.burst_ms",
                                                 "workload.burst_think_us_max",
                                                 "workload.open_loop_percent",
                                                 "workload.clients",
                                                 "workload.names",
                                                 "workload.pipeline",
                                                 "workload.think_us_max",
                                                 "workload.get_percent",
                                                 "workload.attempt_timeout_ms",
                                                 "workload.operation_timeout_ms",
                                                 "workload.operations_max",
                                                 "faults.interval_ms",
                                                 "faults.length_ms_max",
                                                 "faults.calm_start_ms",
                                                 "faults.calm_end_ms",
                                                 "faults.aimed_percent"};

bool matters_to(const Subject& subject, const std::string& group,
                const pb::FieldDescriptor& field) {
  const std::string path = (group.empty() ? "" : group + ".") + std::string(field.name());
  if (group == "faults" && FaultKind_IsValid(field.number() - 2)) {
    return subject.faults.contains(static_cast<FaultKind>(field.number() - 2));
  }
  if (path == "disk.harsh") return subject.is_emulated;
  if (path == "disk.bytes_per_ms") return !subject.is_emulated;
  if (path == "spares") return subject.faults.contains(CHANGE_MEMBERS);
  const auto is_listed = [&](const std::string& name) {
    return subject.parameters.contains(name) || std::ranges::count(kWorldParameters, name) > 0;
  };
  return subject.is_native || is_listed(group) || is_listed(path);
}

// Clears the numbers and flags that do not matter: all of them, or those that `only_like` has too.
void clear_unused(const Subject& subject, const std::string& group, const pb::Message* only_like,
                  pb::Message& values) {
  const pb::Reflection& access = *values.GetReflection();
  std::vector<const pb::FieldDescriptor*> fields;
  access.ListFields(values, &fields);
  for (const pb::FieldDescriptor* field : fields) {
    if (field->message_type() != nullptr) {
      clear_unused(subject, std::string(field->name()),
                   only_like == nullptr ? nullptr : &access.GetMessage(*only_like, field),
                   *access.MutableMessage(&values, field));
      continue;
    }
    if (field->enum_type() != nullptr || matters_to(subject, group, *field)) continue;
    const auto value_in = [&](const pb::Message& message) -> int64_t {
      const bool is_flag = field->cpp_type() == pb::FieldDescriptor::CPPTYPE_BOOL;
      return is_flag ? int64_t{access.GetBool(message, field)} : access.GetInt64(message, field);
    };
    if (only_like == nullptr || value_in(*only_like) == value_in(values)) {
      access.ClearField(&values, field);
    }
  }
}

void remove_unused(const Subject& subject, Params& params) {
  if (!subject.faults.contains(CHANGE_MEMBERS)) params.set_nodes(params.nodes() - params.spares());
  clear_unused(subject, "", nullptr, params);
  if (subject.node_count > 0) {
    params.set_nodes(subject.node_count);
    params.set_spares(0);
  }
  if (subject.election_timeout_ms > 0) {
    params.mutable_raft()->set_election_timeout_ms(subject.election_timeout_ms);
    params.mutable_raft()->set_heartbeat_ms(std::max<int64_t>(1, subject.election_timeout_ms / 10));
  }
}

Params with_defaults(const Params& params) {
  Params whole = calm_params();
  whole.MergeFrom(params);
  return whole;
}

// Returns false if no kind is left.
bool adjust_to(const Subject& subject, Params& params) {
  if (subject.adjust) subject.adjust(params);
  bool has_kinds = false;
  for (int number = FaultKind_MIN; number <= kLastRandomFaultKind; ++number) {
    const auto kind = static_cast<FaultKind>(number);
    if (weight_of(params.faults(), kind) == 0) continue;
    if (can_be_drawn(subject, params, kind)) {
      has_kinds = true;
    } else {
      set_weight(*params.mutable_faults(), kind, 0);
    }
  }
  return has_kinds;
}

void draw_own_weights(const Subject& subject, uint64_t seed, int64_t least, Params& params) {
  for (const FaultKind kind : subject.faults) {
    if (!can_be_drawn(subject, params, kind)) continue;
    const int64_t weight =
        ParamDrawer(seed).one_of("own." + fault_name(kind), {least, least, 1, 4});
    set_weight(*params.mutable_faults(), kind, weight);
  }
}

// ---- Plans

void name_nodes(uint64_t seed, const Params& params, Role role, Fault& fault) {
  const int64_t first = ParamDrawer(seed).between("node " + std::to_string(fault.id()), 0, 999);
  for (Target& target : *fault.mutable_target()) {
    if (!target.has_role() || target.role() != role) continue;
    target.set_node((first + target.pick()) % params.nodes() + 1);
    target.clear_pick();
  }
}

void begin_by_the_clock(uint64_t seed, const Params& params, Fault& fault) {
  if (fault.trigger().has_at_ms()) return;
  const int64_t at_ms = fault.trigger().from_ms();
  fault.clear_trigger();
  fault.mutable_trigger()->set_at_ms(at_ms);
  name_nodes(seed, params, SUBJECT, fault);
}

// Returns the first end of a timed fault that may cause the note while `trigger` waits for it.
std::optional<int64_t> provoked_at_ms(NoteKind note, const Trigger& trigger,
                                      const std::vector<Fault>& causes) {
  std::optional<int64_t> first_ms;
  for (const Fault& cause : causes) {
    const bool deposes = cause.kind() == PAUSE || traits_of(cause.kind()).scope == FaultScope::kCut;
    const bool provokes = takes_down(cause) || (deposes && note != NoteKind::recovered);
    const int64_t end_ms = cause.trigger().at_ms() + cause.duration_ms();
    if (provokes && cause.trigger().has_at_ms() && end_ms >= trigger.from_ms() &&
        end_ms <= first_ms.value_or(trigger.deadline_ms())) {
      first_ms = end_ms;
    }
  }
  return first_ms;
}

// Lets the fault wait for a note that the subject has. Returns false if none can be expected.
bool fit_note(const Subject& subject, const std::vector<Fault>& drawn,
              const std::vector<Fault>& earlier, Trigger& trigger) {
  if (subject.notes.empty()) return false;
  NoteSeen& seen = *trigger.mutable_when()->mutable_note();
  NoteKind note = *parse_note_kind(seen.name());
  if (!subject.reports(note))
    note = subject.notes[static_cast<size_t>(note) % subject.notes.size()];
  seen.set_name(std::string(kNoteNames[static_cast<size_t>(note)]));
  if (subject.reports(NoteKind::committed)) return true;
  // Nodes that show no log report something only after a fault.
  seen.clear_count();
  seen.clear_node();
  return provoked_at_ms(note, trigger, note == NoteKind::recovered ? earlier : drawn).has_value();
}

// Gives a fault that waits for the next restart the time at which it will begin.
Fault with_expected_time(Fault fault, const std::vector<Fault>& earlier) {
  Trigger& trigger = *fault.mutable_trigger();
  const NoteSeen& note = trigger.when().note();
  if (parse_note_kind(note.name()) != NoteKind::recovered || note.has_count()) return fault;
  if (const auto at_ms = provoked_at_ms(NoteKind::recovered, trigger, earlier)) {
    trigger.set_at_ms(*at_ms + trigger.after_ms());
  }
  return fault;
}

// Returns true if `fault` needs a running node, and `earlier` certainly keeps that node down.
bool finds_node_down(const Fault& fault, const Fault& earlier, const Params& params) {
  const FaultKind kind = fault.kind();
  const bool needs_node = kind == CRASH || kind == CRASH_ALL || kind == KILL || kind == PAUSE ||
                          kind == STALL_THREADS || traits_of(kind).waits_for_call;
  if (!needs_node || !takes_down(earlier) || traits_of(earlier.kind()).damages_disk ||
      !fault.trigger().has_at_ms() || !earlier.trigger().has_at_ms()) {
    return false;
  }
  const bool is_same_node = params.nodes() == 1 || earlier.kind() == CRASH_ALL ||
                            (fault.target_size() == 1 && fault.target(0).has_node() &&
                             fault.target(0).node() == earlier.target(0).node());
  const int64_t after_ms = fault.trigger().at_ms() - earlier.trigger().at_ms();
  return is_same_node && after_ms >= 0 && after_ms < earlier.duration_ms();
}

}  // namespace

void fit_params(const Subject& subject, Params& params) {
  if (subject.is_native) return;
  remove_unused(subject, params);
  adjust_to(subject, params);
}

Params calm_params_for(const Subject& subject) {
  Params calm = calm_params();
  fit_params(subject, calm);
  return subject.is_native ? calm : with_defaults(calm);
}

Params draw_params_for(const Subject& subject, uint64_t seed, Params::Level level, int64_t groups) {
  Params params =
      draw_params(seed, level, groups, {subject.node_count, subject.election_timeout_ms});
  if (subject.is_native) return with_strain(seed, with_drawn_length(seed, params));
  remove_unused(subject, params);
  params = with_defaults(params);
  // Costly runs cannot afford Tally's themes, or a mix with only a slow disk.
  if (subject.is_emulated) draw_own_weights(subject, seed, 0, params);
  if (subject.redraw) subject.redraw(seed, params);
  if (adjust_to(subject, params)) return params;
  draw_own_weights(subject, seed, 1, params);
  // The subject may switch kinds off, but must not change anything else twice.
  Params adjusted = params;
  adjust_to(subject, adjusted);
  for (const FaultKind kind : subject.faults) {
    if (kind > kLastRandomFaultKind) continue;
    set_weight(*params.mutable_faults(), kind, weight_of(adjusted.faults(), kind));
  }
  return params;
}

Params shown_params(const Subject& subject, Params params) {
  const Params calm = calm_params_for(subject);
  clear_unused(subject, "", &calm, params);
  return params;
}

bool can_be_drawn(const Subject& subject, const Params& params, FaultKind kind) {
  const bool needs_leader = kind == TRANSFER || kind == CHANGE_MEMBERS;
  return kind <= kLastRandomFaultKind && subject.faults.contains(kind) &&
         params.nodes() >= traits_of(kind).nodes_min &&
         (!needs_leader || subject.reports(NoteKind::became_leader));
}

std::vector<Fault> draw_plan_for(const Subject& subject, uint64_t seed, const Params& params) {
  std::vector<Fault> drawn = draw_plan(seed, params);
  if (subject.is_native) {
    ensure_effective_fault(seed, params, drawn);
    return drawn;
  }
  if (subject.is_emulated) {
    auto gray = draw_gray_failures(seed, params, subject.reports(NoteKind::became_leader));
    if (!gray.empty()) drawn = std::move(gray);
  }
  std::erase_if(drawn,
                [&](const Fault& one) { return !can_be_drawn(subject, params, one.kind()); });
  std::vector<Fault> plan;
  std::vector<Fault> timeline;  // the same faults, with their times as far as these are known
  for (Fault& fault : drawn) {
    // These fields need Tally's file format, or a node that copes with them.
    fault.clear_aim();
    fault.clear_damage();
    fault.clear_block_bytes();
    fault.clear_copy_on_write();
    if (subject.is_emulated && fault.kind() == CLOCK_JUMP && fault.by_ms() % 2 == 1) {
      fault.set_by_ms(-fault.by_ms());
    }
    if (fault.trigger().has_when() &&
        !fit_note(subject, drawn, timeline, *fault.mutable_trigger())) {
      begin_by_the_clock(seed, params, fault);
    }
    if (!subject.reports(NoteKind::became_leader)) {
      for (const Role role : {LEADER, RANDOM_FOLLOWER}) name_nodes(seed, params, role, fault);
    }
    const Fault timed = with_expected_time(fault, timeline);
    const auto collides = [&](const Fault& other) {
      return finds_node_down(timed, other, params) || finds_node_down(other, timed, params);
    };
    if (std::ranges::any_of(timeline, collides)) continue;
    plan.push_back(fault);
    timeline.push_back(timed);
  }
  if (subject.faults.contains(CRASH)) {
    ensure_effective_fault(seed, params, plan);
  } else if (!plan.empty()) {
    begin_by_the_clock(seed, params, plan.front());
  }
  // The faults of a scenario are numbered after these.
  int64_t id = 0;
  for (Fault& fault : plan) fault.set_id(++id);
  return plan;
}

}  // namespace tally::sim
