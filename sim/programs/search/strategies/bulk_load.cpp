// Some code runs only with much data: page splits, further log files, snapshots, and the catching
// up of those who have missed it. The seeds of a boot share the cost of writing it.
#include "sim/programs/models/model.h"
#include "sim/programs/search/strategy.h"
#include "sim/world/stages.h"

namespace tally::sim {
namespace {

// A large load costs as much as several whole boots, so the first seeds of a sweep have none.
int64_t write_count_for(const SeedDraw& draw) {
  constexpr uint64_t kBootsPerRound = 16;
  const uint64_t boot = draw.given.has_boot_seed() ? static_cast<uint64_t>(draw.given.boot_seed())
                                                   : draw.seed / kSeedsPerBoot + 1;
  // With equal loads, all boots would leave their pages and files equally full.
  const int64_t more = ParamDrawer(boot).between("bulk", 0, 700);
  if (boot % kBootsPerRound == 3) return 1100 + more;
  if (boot % kBootsPerRound != 6) return 0;
  const std::optional<FaultKind> absence = draw.setup.absence();
  const bool must_all_stay = draw.setup.has_replicas() && absence && !draw.allows(*absence);
  return must_all_stay ? kFarBehind : kFarBehind + 200 + more;
}

bool bulk_load_fits(const SeedDraw& draw) {
  return draw.subject.parameters.contains("workload.bulk_writes") &&
         !draw.given.workload().has_bulk_writes() && write_count_for(draw) > 0;
}

void tune_bulk_load(const SeedDraw& draw, Params& params) {
  params.mutable_workload()->set_bulk_writes(write_count_for(draw));
  params.set_event_count_max(params.event_count_max() + 2'000'000);
}

}  // namespace

const Strategy kBulkLoad = {bulk_load_fits, tune_bulk_load};

}  // namespace tally::sim
