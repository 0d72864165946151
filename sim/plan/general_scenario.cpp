#include "sim/plan/general_scenario.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/plan/fit.h"
#include "sim/plan/params.h"
#include "sim/plan/plan.h"

namespace tally::sim {
namespace {

bool needs_tally(const Scenario& scenario) {
  const Params& params = scenario.params();
  const auto is_violation = [](const Expect& expect) { return expect.has_violation(); };
  return scenario.group() == SESSION || scenario.group() == REPAIR || !scenario.noise().empty() ||
         params.groups() > 1 || params.raft().lease_ms() > 0 || params.raft().priority_ms() > 0 ||
         params.raft().has_feature_level() || params.level() != Params::NODE ||
         params.workload().lifetime_percent() > 0 || params.workload().map() ||
         params.workload().records() || std::ranges::any_of(scenario.expect(), is_violation);
}

bool is_made_by_its_faults(const Scenario& scenario) {
  return !scenario.fault().empty() && scenario.group() != SNAPSHOT &&
         !scenario.params().has_network() &&
         std::ranges::none_of(scenario.fault(), &Fault::permanent);
}

// Programs have a pace of their own, so only the faults are kept, and stretched to that pace.
void keep_only_faults(const Subject& subject, Scenario& scenario) {
  const Params written = scenario.params();
  const auto stretched = [&](int64_t ms) {
    const int64_t from_ms = written.raft().election_timeout_ms();
    return (ms * subject.election_timeout_ms + from_ms - 1) / from_ms;
  };
  const auto stretch_times = [&](google::protobuf::Message& message) {
    const auto& access = *message.GetReflection();
    std::vector<const google::protobuf::FieldDescriptor*> fields;
    access.ListFields(message, &fields);
    for (const auto* field : fields) {
      if (!std::string(field->name()).ends_with("_ms")) continue;
      access.SetInt64(&message, field, stretched(access.GetInt64(message, field)));
    }
  };
  for (Fault& fault : *scenario.mutable_fault()) {
    stretch_times(fault);
    stretch_times(*fault.mutable_trigger());
  }
  scenario.clear_operation();
  scenario.clear_params();
  scenario.mutable_params()->set_duration_ms(stretched(written.duration_ms()));
}

}  // namespace

std::optional<std::string> misfit_of(const Subject& subject, const Fault& fault) {
  if (!subject.faults.contains(fault.kind())) {
    return fmt::format(
        "it has a fault of the kind {}, which this system does not promise to survive",
        FaultKind_Name(fault.kind()));
  }
  if (!fault.message().empty() && !subject.names_messages_like_tally) {
    return "it selects messages by Tally's names (see System::names_messages_like_tally())";
  }
  Params unruly = calm_params();
  unruly.mutable_network()->set_fifo(false);
  unruly.mutable_network()->set_duplicate_ppm(1);
  if (subject.adjust) subject.adjust(unruly);
  if ((fault.effect() == NoiseEvent::DUPLICATE && unruly.network().duplicate_ppm() == 0) ||
      (fault.effect() == NoiseEvent::DELAY && unruly.network().fifo())) {
    return "it duplicates or reorders messages, which System::adjust() has switched off";
  }
  if (subject.is_native || !fault.trigger().has_when()) return std::nullopt;
  if (const Condition& when = fault.trigger().when(); !when.has_note()) {
    const bool is_role = when.has_leader_elected() || when.has_node_leads();
    if (subject.reports(is_role ? NoteKind::became_leader : NoteKind::committed))
      return std::nullopt;
    return fmt::format("it waits for {}, which this system does not show",
                       is_role ? "a leader" : "a log entry");
  }
  const std::string& name = fault.trigger().when().note().name();
  const std::optional<NoteKind> note = parse_note_kind(name);
  const bool is_snapshot = note == NoteKind::snapshot_saved || note == NoteKind::snapshot_installed;
  if (!note || !subject.reports(*note) ||
      (is_snapshot && !subject.faults.contains(TAKE_SNAPSHOT))) {
    return fmt::format("it waits for the event {}, which this system need not have", name);
  }
  return std::nullopt;
}

std::optional<std::string> generalize(const Subject& subject, Scenario& scenario) {
  if (needs_tally(scenario)) return "it is about a feature of Tally";
  for (const Fault& fault : scenario.fault()) {
    if (std::optional<std::string> misfit = misfit_of(subject, fault)) return misfit;
  }
  Params wanted = calm_params();
  wanted.MergeFrom(scenario.params());
  Params fitted = wanted;
  fit_params(subject, fitted);
  if (fitted.nodes() != wanted.nodes() || fitted.spares() != wanted.spares()) {
    return fmt::format("it needs {} nodes, and this system has {}", wanted.nodes(), fitted.nodes());
  }
  if (subject.election_timeout_ms > 0) {
    if (!is_made_by_its_faults(scenario)) return "it needs settings of Tally's nodes or messages";
    keep_only_faults(subject, scenario);
  } else {
    *scenario.mutable_params() = fitted;
  }
  scenario.clear_expect();
  scenario.clear_catches();
  if (!subject.has_counters(fitted)) scenario.clear_operation();
  return std::nullopt;
}

}  // namespace tally::sim
