// Some transactions are so slow that several others begin and end between two of their statements.
#include <algorithm>

#include "sim/programs/search/strategy.h"

namespace tally::sim {
namespace {

// The built-in client's transactions are executed at once.
bool transactions_fit(const SeedDraw& draw) {
  const ClusterModel& model = *draw.setup.model;
  return !draw.setup.has_free_clients && !draw.setup.clients.empty() &&
         !draw.given.workload().has_slow_request_us() &&
         (model.traits().has_isolation || (draw.setup.check && !draw.setup.has_judge()));
}

void tune_transactions(const SeedDraw& draw, Params& params) {
  Params::Workload& workload = *params.mutable_workload();
  workload.set_think_us_max(draw.timeout_ms * 20);
  workload.set_slow_request_us(draw.timeout_ms * draw.one_of("transactions.pause", {5, 10, 20}));
  workload.set_names(draw.one_of("transactions.names", {2, 4, 8, 16}));
  Params::Network& network = *params.mutable_network();
  network.set_latency_us_max(std::min(network.latency_us_max(), draw.timeout_ms));
  network.set_latency_us_min(network.latency_us_max() / 4);
  draw.set_window(2, params);
}

// An earlier fault would only abort them.
void plan_transactions(PlanDraft& plan) {
  if (const auto kind = plan.draw.first_allowed({KILL, PAUSE}))
    plan.add_drawn(*kind, plan.end_ms - 1);
}

}  // namespace

const Strategy kLongTransactions = {transactions_fit, tune_transactions, plan_transactions};

}  // namespace tally::sim
