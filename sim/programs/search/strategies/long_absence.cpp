// Leases, sessions and locks often last 30 or 60 s, whatever the election timeout is. Nodes are
// paused or cut off for longer than that, and then go on with what they were doing.
#include "sim/programs/search/strategy.h"

namespace tally::sim {
namespace {

int64_t absence_ms(const SeedDraw& draw) {
  return draw.chance("absence.longer", 25) ? draw.between("absence", 65'000, 90'000)
                                           : draw.between("absence", 35'000, 45'000);
}

bool absence_fits(const SeedDraw& draw) {
  return draw.first_allowed({PAUSE, PARTITION}) && !draw.given.has_duration_ms() &&
         !draw.given.faults().has_length_ms_max() && !draw.given.faults().has_calm_end_ms();
}

// With a shorter timeout, the heartbeats of one such seed would cost as much as a whole sweep.
bool absence_fits_server(const SeedDraw& draw) {
  return absence_fits(draw) && draw.timeout_ms >= 200;
}

bool absence_fits_application(const SeedDraw& draw) {
  return absence_fits_server(draw) && !draw.knows_leader() &&
         (draw.setup.has_free_clients || draw.setup.check);
}

void tune_absence(const SeedDraw& draw, Params& params) {
  params.mutable_faults()->set_calm_end_ms(absence_ms(draw) + 2 * draw.timeout_ms);
  draw.set_window(3, params);
  params.set_event_count_max(10 * params.event_count_max());
  params.mutable_workload()->set_think_us_max(params.duration_ms() * 20);
}

void plan_absence(PlanDraft& plan) {
  const SeedDraw& draw = plan.draw;
  const bool pauses = draw.allows(PAUSE) && (!draw.allows(PARTITION) || draw.chance("pauses", 65));
  Fault& fault =
      plan.add(pauses ? PAUSE : PARTITION,
               draw.between("absence.at", plan.begin_ms, plan.end_ms - 1), absence_ms(draw));
  Target& target = *fault.add_target();
  target.set_node(draw.between("away", 1, plan.params.nodes()));
  if (draw.knows_leader() && draw.chance("leader", 50)) target.set_role(LEADER);
}

}  // namespace

const Strategy kServerLease = {absence_fits_server, tune_absence, plan_absence};
const Strategy kApplicationLease = {absence_fits_application, tune_absence, plan_absence};

}  // namespace tally::sim
