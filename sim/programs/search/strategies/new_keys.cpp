// On a few keys, nearly every write is an update. New ones bring back first inserts, and clients
// then begin their requests together, so that these collide.
#include <algorithm>

#include "sim/programs/search/strategy.h"

namespace tally::sim {
namespace {

bool new_keys_fit(const SeedDraw& draw) {
  const Params::Workload& given = draw.given.workload();
  return draw.setup.model->takes_new_keys() && !given.has_requests_per_key() && !given.has_names();
}

void tune_new_keys(const SeedDraw& draw, Params& params) {
  Params::Workload& workload = *params.mutable_workload();
  const int64_t request_count =
      2000 * params.duration_ms() * workload.clients() / workload.think_us_max();
  workload.set_requests_per_key(
      std::clamp<int64_t>(request_count / draw.one_of("keys.count", {8, 32}), 3, 256));
}

}  // namespace

const Strategy kNewKeys = {new_keys_fit, tune_new_keys};

}  // namespace tally::sim
