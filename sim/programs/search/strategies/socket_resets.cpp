// Single connections between nodes are reset right before a call, most often during a handshake.
#include "sim/plan/step_faults.h"
#include "sim/programs/search/strategy.h"

namespace tally::sim {
namespace {

bool socket_resets_fit(const SeedDraw& draw) {
  const Params::Faults& given = draw.given.faults();
  return draw.allows(RESET_LINKS) && (!given.has_rare_paths() || given.rare_paths() > 0);
}

void plan_socket_resets(PlanDraft& plan) {
  constexpr int kResetCountMax = 16;
  // This one starts the handshakes.
  const int64_t from_ms =
      plan.draw.between("resets.from", plan.begin_ms, (plan.begin_ms + plan.end_ms) / 2);
  plan.add_drawn(RESET_LINKS, from_ms);
  for (int i = 0; i < kResetCountMax; ++i) {
    Fault& fault = plan.add(RESET_LINKS, from_ms, 0);
    fault.add_target();
    fault.set_one_connection(true);
    aim_at_rare_step(plan.draw.seed, plan.end_ms, fault);
  }
}

}  // namespace

const Strategy kSocketResets = {.fits = socket_resets_fit, .plan = plan_socket_resets};

}  // namespace tally::sim
