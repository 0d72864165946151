// Docker may give a container another address at each start. Many proxies and clients resolve a
// name only once.
#include "sim/plan/plan.h"
#include "sim/programs/search/strategy.h"

namespace tally::sim {

const Strategy kNewAddresses = {[](const SeedDraw& draw) { return draw.allows(MOVE_ADDRESS); },
                                [](const SeedDraw& /*draw*/, Params& params) {
                                  set_weight(*params.mutable_faults(), MOVE_ADDRESS, 1);
                                }};

void add_new_addresses(const ClusterSetup& setup, const Params& params, std::vector<Fault>& plan) {
  Fault fault;
  fault.set_id(std::ssize(plan) + 1);
  fault.set_kind(MOVE_ADDRESS);
  fault.mutable_trigger()->set_at_ms(0);
  for (size_t number = 0; number < setup.nodes.size(); ++number) {
    if (setup.can_move(number)) fault.add_target()->set_node(static_cast<int64_t>(number + 1));
  }
  const auto restarts = [](const Fault& one) { return takes_down(one); };
  if (params.faults().move_address() > 0 && fault.target_size() > 0 &&
      std::ranges::any_of(plan, restarts))
    plan.push_back(fault);
}

}  // namespace tally::sim
