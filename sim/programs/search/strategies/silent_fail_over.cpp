// A leader takes requests that it cannot commit, and is replaced. Steady load would soon overtake
// these entries. So the clients are silent, and it returns with a longer log than its successor's.
#include "sim/programs/search/strategy.h"

namespace tally::sim {
namespace {

bool fail_over_fits(const SeedDraw& draw) {
  return draw.setup.server_count() >= 3 && !draw.setup.has_free_clients && !draw.setup.test &&
         draw.first_allowed({KILL, PARTITION});
}

void tune_fail_over(const SeedDraw& draw, Params& params) {
  draw.set_window(9, params);
  params.mutable_workload()->set_get_percent(10);
  params.mutable_workload()->set_think_us_max(draw.timeout_ms * 200);
}

void aim_at_role(Role role, Fault& fault) {
  fault.clear_target();
  fault.add_target()->set_role(role);
}

// Without `leads_when`, the first node is taken for the leader, and the second for its successor.
void aim_at_numbers(int64_t replaced_ms, PlanDraft& plan) {
  for (Fault& fault : plan.faults) {
    const int64_t leader = fault.trigger().at_ms() > replaced_ms ? 2 : 1;
    for (Target& target : *fault.mutable_target()) {
      const int64_t node = target.role() == LEADER ? leader : leader + 1 + target.pick();
      target.Clear();
      target.set_node(node);
    }
  }
}

void plan_fail_over(PlanDraft& plan) {
  const SeedDraw& draw = plan.draw;
  const int64_t timeout_ms = draw.timeout_ms;
  const bool kills = draw.allows(KILL) && (!draw.allows(PARTITION) || draw.chance("kills", 70));
  const FaultKind absence = kills ? KILL : PARTITION;
  const int64_t alone_ms = plan.begin_ms + draw.between("alone", 0, timeout_ms / 2);
  const int64_t gone_ms = alone_ms + timeout_ms / 3;
  const int64_t back_ms = gone_ms + 7 * timeout_ms / 2;
  if (kills) {
    Fault& followers = plan.add(KILL, alone_ms, gone_ms + 1 - alone_ms);
    for (int64_t pick = 0; followers.target_size() + 1 < plan.params.nodes(); ++pick) {
      Target& target = *followers.add_target();
      target.set_role(RANDOM_FOLLOWER);
      target.set_pick(pick);
    }
  }
  const int64_t away_ms = kills ? gone_ms : alone_ms;
  // On a slow disk, it shows if the node confirms its new entries too early.
  if (draw.allows(SLOW_DISK) && draw.chance("slow disk", 40)) {
    aim_at_role(LEADER, plan.add(SLOW_DISK, away_ms, 8 * timeout_ms));
    plan.faults.back().set_factor(16);
  }
  aim_at_role(LEADER, plan.add(absence, away_ms, back_ms - away_ms));
  plan.add(IDLE, gone_ms, back_ms - gone_ms + timeout_ms * draw.one_of("silence", {0, 1, 3}));
  for (int64_t i = 0; draw.allows(ACTION) && i < draw.between("actions", 1, 3); ++i) {
    aim_at_role(LEADER, plan.add_drawn(ACTION, alone_ms + (i + 1) * timeout_ms / 12));
    aim_at_role(i == 1 ? LEADER : RANDOM_FOLLOWER,
                plan.add_drawn(ACTION, back_ms - (i + 2) * timeout_ms / 8));
  }
  // Now the cluster needs it.
  if (draw.chance("another", 75))
    aim_at_role(draw.chance("successor", 60) ? LEADER : RANDOM_FOLLOWER,
                plan.add(absence, back_ms - 1, 3 * timeout_ms));
  if (!draw.knows_leader()) aim_at_numbers(gone_ms, plan);
}

}  // namespace

const Strategy kSilentFailOver = {fail_over_fits, tune_fail_over, plan_fail_over};

}  // namespace tally::sim
