#include "sim/foreign/fit_plan.h"

#include <algorithm>
#include <string>

#include "sim/foreign/foreign_host.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/params.h"
#include "sim/plan/plan.h"

namespace tally::sim {

bool is_allowed(const System& system, FaultKind kind) {
  // Three faults work only with Tally, our own Raft library, so never inject them into another
  // system:
  // - LOST_WRITE and NEW_DISK depend on Tally's file format.
  // - FALSE_ALARM (a false report that a node has died) depends on how Tally watches connections.
  const bool needs_tally = kind == LOST_WRITE || kind == NEW_DISK || kind == FALSE_ALARM ||
                           traits_of(kind).group == FaultGroup::kServer;
  return !needs_tally && system.survives(kind);
}

void fit_params(const System& system, Params& params) {
  if (!is_allowed(system, CHANGE_MEMBERS)) {
    params.set_nodes(params.nodes() - params.spares());
    params.set_spares(0);
  }
  // Turn off the clients that always talk to the same node. They rely on this node to forward their
  // requests to the leader, which many systems do not do.
  params.mutable_workload()->set_one_node_percent(0);
  // Lifetimes need log time.
  params.mutable_workload()->set_lifetime_percent(0);
  if (has_own_system() && params.faults().interval_ms() > 0) {
    params.mutable_workload()->set_rare_branch_percent(25);
  }
  system.adjust(params);
  for (int number = FaultKind_MIN; number <= kLastRandomFaultKind; ++number) {
    const auto kind = static_cast<FaultKind>(number);
    const bool fits = is_allowed(system, kind) && params.nodes() >= traits_of(kind).nodes_min;
    if (!fits) set_weight(*params.mutable_faults(), kind, 0);
  }
}

Params calm_params_for(const Params& run) {
  Params calm = calm_params();
  if (const std::unique_ptr<System> system = make_system(run)) fit_params(*system, calm);
  return calm;
}

void fit_plan(const System& system, std::vector<Fault>& plan) {
  std::erase_if(plan, [&](const Fault& fault) { return !is_allowed(system, fault.kind()); });
  for (Fault& fault : plan) {
    // These fields need Tally's file format, or a node that copes with them.
    fault.clear_aim();
    fault.clear_damage();
    fault.clear_block_bytes();
    fault.clear_copy_on_write();
    fault.clear_permanent();
    if (!fault.trigger().when().has_note()) continue;
    NoteSeen& note = *fault.mutable_trigger()->mutable_when()->mutable_note();
    const NoteKind drawn = *parse_note_kind(note.name());
    if (std::count(kGeneralNotes.begin(), kGeneralNotes.end(), drawn) > 0) continue;
    // This fault waits for a note (a reported event) that only Tally has. Let it wait for one that
    // every Raft implementation has, such as a node becoming leader.
    const NoteKind general = kGeneralNotes[static_cast<size_t>(drawn) % kGeneralNotes.size()];
    note.set_name(std::string(kNoteNames[static_cast<size_t>(general)]));
  }
}

}  // namespace tally::sim
