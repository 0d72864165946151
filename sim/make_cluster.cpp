// Chooses which system the simulator tests. This file is outside of sim/world/, because the code in
// that folder must work for any system, and so must not depend on a particular one.
#include <memory>
#include <utility>

#include "sim/foreign/foreign_cluster.h"
#include "sim/tally/tally_cluster.h"
#include "sim/world/cluster.h"

namespace tally::sim {

std::unique_ptr<Cluster> make_cluster(const HostEnv& env, Workload& workload, bool is_traced) {
  std::unique_ptr<System> system = make_system(env.params);
  if (system == nullptr) return std::make_unique<TallyCluster>(env, workload);
  return std::make_unique<ForeignCluster>(env, std::move(system), is_traced);
}

}  // namespace tally::sim
