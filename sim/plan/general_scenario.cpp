#include "sim/plan/general_scenario.h"

#include <fmt/format.h>

#include <algorithm>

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

}  // namespace

std::optional<std::string> general_misfit_of(const Subject& subject, const Fault& fault) {
  if (!subject.faults.contains(fault.kind())) {
    return fmt::format(
        "it has a fault of the kind {}, which this system does not promise to survive",
        FaultKind_Name(fault.kind()));
  }
  if (!fault.trigger().has_when() || fault.trigger().when().has_step()) return std::nullopt;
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
    if (auto misfit = subject.planner->misfit_of(subject, fault)) return misfit;
  }
  scenario.clear_expect();
  scenario.clear_catches();
  if (!subject.has_counters(scenario.params())) scenario.clear_operation();
  return std::nullopt;
}

std::string only_for_tally_error(const Params& params) {
  if (params.groups() == 1 && !params.workload().map() && !params.workload().records()) return {};
  return "groups, workload.map and workload.records work only with Tally, and not with this system";
}

}  // namespace tally::sim
