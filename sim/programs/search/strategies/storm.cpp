// Short faults of one to three kinds come so fast that each meets the aftermath of the last. All
// leave the processes running, because a restart would forget that.
#include <vector>

#include "sim/plan/plan.h"
#include "sim/programs/search/strategy.h"

namespace tally::sim {
namespace {

std::vector<FaultKind> storm_kinds(const SeedDraw& draw) {
  std::vector<FaultKind> kinds = {RESET_LINKS,   RESET_LINKS, PAUSE,
                                  STALL_THREADS, SLOW_LINK,   PARTITION};
  std::erase_if(kinds, [&](FaultKind kind) { return !draw.allows(kind); });
  return kinds;
}

bool storm_fits(const SeedDraw& draw) {
  return !draw.given.faults().has_interval_ms() &&
         (draw.allows(ACTION) || !storm_kinds(draw).empty());
}

void tune_storm(const SeedDraw& draw, Params& params) {
  Params::Faults& faults = *params.mutable_faults();
  for (const FaultKind kind : draw.setup.faults) set_weight(faults, kind, 0);
  const std::vector<FaultKind> kinds = storm_kinds(draw);
  for (const char* which : {"storm.first", "storm.second"}) {
    if (!kinds.empty()) set_weight(faults, kinds[scale(draw.bits(which), kinds.size())], 1);
  }
  if (draw.allows(ACTION) && (kinds.empty() || draw.chance("storm.actions", 75)))
    faults.set_action(2);
  faults.set_interval_ms(1 + draw.timeout_ms * draw.one_of("storm.interval", {3, 3, 5, 10}) / 100);
  faults.set_length_ms_max(draw.timeout_ms / 5);
  faults.set_aimed_percent(0);
  draw.set_window(4, params);
}

// A test may last for an hour.
void plan_storm(PlanDraft& plan) {
  constexpr int64_t kFaultCountMax = 200;
  plan.add_at_random_times(plan.begin_ms);
  // Maintenance commands mostly exclude each other.
  for (Fault& fault : plan.faults) {
    if (fault.kind() == ACTION) fault.set_alone(true);
  }
  const int64_t surplus = std::ssize(plan.faults) - kFaultCountMax;
  if (surplus <= 0) return;
  plan.faults.erase(plan.faults.begin(),
                    plan.faults.begin() + plan.draw.between("storm.at", 0, surplus));
  plan.faults.resize(kFaultCountMax);
}

}  // namespace

const Strategy kStorm = {storm_fits, tune_storm, plan_storm};

}  // namespace tally::sim
