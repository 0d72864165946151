// Large values cross pages, fill buffers, and make a server begin new files after few requests.
#include "sim/programs/search/strategy.h"

namespace tally::sim {
namespace {

bool large_values_fit(const SeedDraw& draw) {
  return draw.setup.value_bytes_max > 0 && !draw.given.workload().has_value_bytes_max();
}

void tune_large_values(const SeedDraw& draw, Params& params) {
  params.mutable_workload()->set_value_bytes_max(draw.setup.value_bytes_max);
}

}  // namespace

const Strategy kLargeValues = {large_values_fit, tune_large_values};

}  // namespace tally::sim
