#include "sim/foreign/general_scenario.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/foreign/fit_plan.h"
#include "sim/foreign/foreign_host.h"
#include "sim/plan/params.h"
#include "sim/plan/plan.h"
#include "sim/workload/workload.h"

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

std::optional<std::string> misfit_of(const System& system, const Fault& fault) {
  if (!is_allowed(system, fault.kind())) {
    return fmt::format(
        "it has a fault of the kind {}, which this system does not promise to survive",
        FaultKind_Name(fault.kind()));
  }
  if (!fault.message().empty() && !system.names_messages_like_tally()) {
    return "it selects messages by Tally's names (see System::names_messages_like_tally())";
  }
  Params unruly = calm_params();
  unruly.mutable_network()->set_fifo(false);
  unruly.mutable_network()->set_duplicate_ppm(1);
  system.adjust(unruly);
  if ((fault.effect() == NoiseEvent::DUPLICATE && unruly.network().duplicate_ppm() == 0) ||
      (fault.effect() == NoiseEvent::DELAY && unruly.network().fifo())) {
    return "it duplicates or reorders messages, which System::adjust() has switched off";
  }
  if (!fault.trigger().when().has_note()) return std::nullopt;
  const std::string& name = fault.trigger().when().note().name();
  const std::optional<NoteKind> note = parse_note_kind(name);
  const bool is_snapshot = note == NoteKind::snapshot_saved || note == NoteKind::snapshot_installed;
  if (std::ranges::find(kGeneralNotes, note) == kGeneralNotes.end() ||
      (is_snapshot && !system.survives(TAKE_SNAPSHOT))) {
    return fmt::format("it waits for the event {}, which this system need not have", name);
  }
  return std::nullopt;
}

std::optional<std::string> generalize(const System& system, Scenario& scenario) {
  if (needs_tally(scenario)) return "it is about a feature of Tally";
  for (const Fault& fault : scenario.fault()) {
    if (std::optional<std::string> misfit = misfit_of(system, fault)) return misfit;
  }
  Params wanted = calm_params();
  wanted.MergeFrom(scenario.params());
  Params fitted = wanted;
  fit_params(system, fitted);
  if (fitted.nodes() != wanted.nodes() || fitted.spares() != wanted.spares()) {
    return fmt::format("it needs {} nodes, and this system has {}", wanted.nodes(), fitted.nodes());
  }
  *scenario.mutable_params() = fitted;
  scenario.clear_expect();
  scenario.clear_catches();
  if (!has_counters(fitted)) scenario.clear_operation();
  return std::nullopt;
}

}  // namespace tally::sim
