#include "sim/plan/declared.h"

#include <functional>

#include "core/check.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/plan.h"

namespace tally::sim {
namespace {

namespace pb = google::protobuf;

// A number or a flag of Params.
struct Parameter {
  std::string path;
  const pb::FieldDescriptor* group;  // null at the top
  const pb::FieldDescriptor* field;

  const pb::Message& in(const Params& params) const {
    return group == nullptr ? params : Params::GetReflection()->GetMessage(params, group);
  }
  pb::Message& in(Params& params) const {
    return group == nullptr ? params : *Params::GetReflection()->MutableMessage(&params, group);
  }
  bool is_flag() const { return field->cpp_type() == pb::FieldDescriptor::CPPTYPE_BOOL; }
  bool is_set(const Params& params) const {
    return in(params).GetReflection()->HasField(in(params), field);
  }
  int64_t get(const Params& params) const {
    const pb::Reflection& access = *in(params).GetReflection();
    return is_flag() ? int64_t{access.GetBool(in(params), field)}
                     : access.GetInt64(in(params), field);
  }
  void set(Params& params, int64_t value) const {
    const pb::Reflection& access = *in(params).GetReflection();
    is_flag() ? access.SetBool(&in(params), field, value != 0)
              : access.SetInt64(&in(params), field, value);
  }
};

const std::vector<Parameter>& all_parameters() {
  static const std::vector<Parameter> kAll = [] {
    std::vector<Parameter> all;
    for (int i = 0; i < Params::descriptor()->field_count(); ++i) {
      const pb::FieldDescriptor* top = Params::descriptor()->field(i);
      const std::string name(top->name());
      const pb::Descriptor* group = top->message_type();
      if (group == nullptr && top->enum_type() == nullptr) all.push_back({name, nullptr, top});
      for (int k = 0; group != nullptr && k < group->field_count(); ++k) {
        all.push_back({name + "." + std::string(group->field(k)->name()), top, group->field(k)});
      }
    }
    return all;
  }();
  return kAll;
}

// Calls `use` for each parameter that `params` has and the subject has not.
void for_undeclared(const Subject& subject, const Params& params,
                    const std::function<void(const Parameter&, bool is_calm)>& use) {
  std::optional<Params> calm;
  for (const Parameter& one : all_parameters()) {
    if (!one.is_set(params) || subject.parameters.contains(one.path)) continue;
    if (!calm) calm = subject.planner->calm();
    use(one, one.get(params) == one.get(*calm));
  }
}

}  // namespace

void declare(Subject& subject, std::initializer_list<std::string_view> names) {
  for (const std::string_view name : names) {
    bool is_known = false;
    for (const Parameter& one : all_parameters()) {
      if (one.path != name && (one.group == nullptr || one.group->name() != name)) continue;
      subject.parameters.insert(one.path);
      is_known = true;
    }
    CHECK(is_known, "no parameter is called {}", name);
  }
}

void declare_world(Subject& subject) {
  declare(subject, {"nodes", "duration_ms", "event_count_max", "steady_ms", "clock", "tcp",
                    "raft.election_timeout_ms"});
  declare(subject, {"network.latency_us_min", "network.latency_us_max", "network.heavy_tail_ppm",
                    "network.loss_ppm", "network.bandwidth_bytes_per_ms", "network.queue_bytes"});
  declare(subject,
          {"disk.write_us_min", "disk.write_us_max", "disk.sync_us_min", "disk.sync_us_max"});
  declare(subject, {"workload.clients", "workload.names", "workload.pipeline",
                    "workload.think_us_max", "workload.get_percent", "workload.attempt_timeout_ms",
                    "workload.operation_timeout_ms", "workload.operations_max", "workload.burst_ms",
                    "workload.burst_think_us_max", "workload.open_loop_percent"});
  declare(subject, {"faults.interval_ms", "faults.length_ms_max", "faults.calm_start_ms",
                    "faults.calm_end_ms", "faults.aimed_percent"});
}

void declare_fault(Subject& subject, FaultKind kind) {
  subject.faults.insert(kind);
  if (kind != MESSAGES) declare(subject, {"faults." + fault_name(kind)});
  if (traits_of(kind).damages_disk) declare(subject, {"faults.damage_majority"});
}

bool can_be_drawn(const Subject& subject, const Params& params, FaultKind kind) {
  const bool needs_leader = kind == TRANSFER || kind == CHANGE_MEMBERS;
  return kind != MESSAGES && subject.faults.contains(kind) &&
         params.nodes() >= traits_of(kind).nodes_min &&
         (!needs_leader || subject.reports(NoteKind::became_leader));
}

void take_declared(const Subject& subject, const Params& from, Params& to) {
  for (const Parameter& one : all_parameters()) {
    if (one.is_set(from) && subject.parameters.contains(one.path)) one.set(to, one.get(from));
  }
}

std::vector<std::string> undeclared_in(const Subject& subject, const Params& given) {
  std::vector<std::string> paths;
  for_undeclared(subject, given, [&](const Parameter& one, bool is_calm) {
    if (!is_calm) paths.push_back(one.path);
  });
  return paths;
}

Params shown_params(const Subject& subject, Params params) {
  for_undeclared(subject, params, [&](const Parameter& one, bool is_calm) {
    if (is_calm) one.in(params).GetReflection()->ClearField(&one.in(params), one.field);
  });
  return params;
}

}  // namespace tally::sim
