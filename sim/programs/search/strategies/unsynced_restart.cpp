// A restarted server may take for durable what its former life has left in the cache. Clients read
// that, and then the power fails.
#include "sim/plan/risks.h"
#include "sim/programs/search/strategy.h"

namespace tally::sim {
namespace {

bool unsynced_restart_fits(const SeedDraw& draw) {
  return draw.first_allowed({CRASH, CRASH_ALL}).has_value();
}

void plan_unsynced_restart(PlanDraft& plan) {
  const SeedDraw& draw = plan.draw;
  const int64_t reading_ms = draw.timeout_ms / draw.one_of("restart.reading", {1, 2, 2});
  Fault& loss = plan.add_at_step(draw.power_loss("restart.all"), kUnsyncedRestart, plan.begin_ms,
                                 draw.timeout_ms / 10);
  loss.set_loses(Fault::EVERYTHING);
  loss.mutable_trigger()->set_after_ms(reading_ms);
  if (!draw.setup.has_free_clients)
    plan.add_at_step(IDLE, kUnsyncedRestart, plan.begin_ms, reading_ms + draw.timeout_ms)
        .set_reads(true);
}

}  // namespace

const Strategy kAfterUnsyncedRestart = {.fits = unsynced_restart_fits,
                                        .plan = plan_unsynced_restart};

}  // namespace tally::sim
