// Docker may give a container another address at each start. Many proxies and clients resolve a
// name only once.
#include "sim/plan/plan.h"
#include "sim/programs/search/strategy.h"

namespace tally::sim {

namespace {

std::vector<int64_t> movable_ids(const ClusterSetup& setup) {
  std::vector<int64_t> ids;
  for (size_t number = 0; number < setup.nodes.size(); ++number) {
    if (setup.can_move(number)) ids.push_back(static_cast<int64_t>(number + 1));
  }
  return ids;
}

bool can_restart_and_move(const SeedDraw& draw) {
  return draw.allows(MOVE_ADDRESS) && draw.first_allowed({KILL, STOP, CRASH}) &&
         !movable_ids(draw.setup).empty();
}

void switch_moves_on(const SeedDraw& /*draw*/, Params& params) {
  set_weight(*params.mutable_faults(), MOVE_ADDRESS, 1);
}

// Many seeds would otherwise restart nothing.
void restart_one_service(PlanDraft& plan) {
  const SeedDraw& draw = plan.draw;
  const std::vector<int64_t> ids = movable_ids(draw.setup);
  const int64_t which = draw.between("move.service", 0, std::ssize(ids) - 1);
  plan.add(*draw.first_allowed({KILL, STOP, CRASH}),
           draw.between("move.at", plan.begin_ms, plan.end_ms - 1),
           draw.between("move.length", 1, draw.timeout_ms))
      .add_target()
      ->set_node(ids[static_cast<size_t>(which)]);
}

}  // namespace

const Strategy kNewAddresses = {can_restart_and_move, switch_moves_on, restart_one_service};

void add_new_addresses(const ClusterSetup& setup, const Params& params, std::vector<Fault>& plan) {
  Fault fault;
  fault.set_id(std::ssize(plan) + 1);
  fault.set_kind(MOVE_ADDRESS);
  fault.mutable_trigger()->set_at_ms(0);
  for (const int64_t id : movable_ids(setup)) fault.add_target()->set_node(id);
  const auto restarts = [](const Fault& one) { return takes_down(one); };
  if (params.faults().move_address() > 0 && fault.target_size() > 0 &&
      std::ranges::any_of(plan, restarts))
    plan.push_back(fault);
}

}  // namespace tally::sim
