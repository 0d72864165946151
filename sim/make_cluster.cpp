// Chooses which system the simulator tests. This file is outside of sim/world/, because the code in
// that folder must work for any system, and so must not depend on a particular one.
#include <memory>
#include <utility>

#include "core/check.h"
#include "sim/foreign/foreign_cluster.h"
#include "sim/plan/levels.h"
#include "sim/tally/tally_cluster.h"
#include "sim/world/cluster.h"

namespace tally::sim {
namespace {

// A user can call set_system() to test another system instead of Tally. This variable then holds
// the function that creates that system. Otherwise, it is null.
MakeSystem custom_system_factory;
MakeCluster server_cluster_factory = nullptr;

}  // namespace

void set_system(MakeSystem make) { custom_system_factory = std::move(make); }

bool has_own_system() { return custom_system_factory != nullptr; }

void set_server_cluster(MakeCluster make) { server_cluster_factory = make; }

bool has_server_level() { return server_cluster_factory != nullptr && !has_own_system(); }

std::unique_ptr<System> make_system(const Params& /*params*/) {
  return has_own_system() ? custom_system_factory() : nullptr;
}

std::unique_ptr<Cluster> make_cluster(const HostEnv& env, Workload& workload, bool is_traced) {
  if (is_server_level(env.params)) {
    CHECK(has_server_level());
    return server_cluster_factory(env, workload);
  }
  std::unique_ptr<System> system = make_system(env.params);
  if (system == nullptr) return std::make_unique<TallyCluster>(env, workload);
  return std::make_unique<ForeignCluster>(env, std::move(system), is_traced);
}

}  // namespace tally::sim
