// Power losses take all that POSIX lets them take, which is more than on ext4.
#include "sim/programs/search/strategy.h"
#include "sim/world/stages.h"

namespace tally::sim {
namespace {

bool harsh_disk_fits(const SeedDraw& draw) {
  return draw.setup.may_draw_harsh_disk && !draw.given.disk().has_harsh() &&
         draw.first_allowed({CRASH, CRASH_ALL, CRASH_POINT});
}

void tune_harsh_disk(const SeedDraw& /*draw*/, Params& params) {
  params.mutable_disk()->set_harsh(true);
  // Otherwise, the seed could not share its boot.
  params.mutable_disk()->set_written_back(has_stages(params));
}

}  // namespace

const Strategy kHarshDisk = {harsh_disk_fits, tune_harsh_disk};

}  // namespace tally::sim
