// A follower can lose data without a sign, as long as it never leads.
#include "sim/programs/search/strategy.h"

namespace tally::sim {
namespace {

bool every_replica_fits(const SeedDraw& draw) {
  const std::optional<FaultKind> absence = draw.setup.absence();
  return draw.subject.parameters.contains("workload.read_replicas") &&
         !draw.given.workload().has_read_replicas() && (!absence || draw.allows(*absence));
}

void tune_every_replica(const SeedDraw& /*draw*/, Params& params) {
  params.mutable_workload()->set_read_replicas(true);
}

}  // namespace

const Strategy kEveryReplica = {every_replica_fits, tune_every_replica};

}  // namespace tally::sim
