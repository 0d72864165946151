#include "sim/tally/tally_subject.h"

#include <utility>

#include "sim/plan/levels.h"
#include "sim/tally/tally_cluster.h"

namespace tally::sim {
namespace {

MakeCluster server_cluster_factory = nullptr;

}  // namespace

void set_server_cluster(MakeCluster make) { server_cluster_factory = make; }

Subject tally_subject(Requests requests) {
  Subject subject{.requests = std::move(requests),
                  .has_server_level = server_cluster_factory != nullptr,
                  .is_native = true,
                  .names_messages_like_tally = true};
  subject.make_cluster = [make_servers = server_cluster_factory](
                             const HostEnv& env, Workload& workload,
                             Tracing) -> std::unique_ptr<Cluster> {
    if (is_server_level(env.params)) return make_servers(env, workload);
    return std::make_unique<TallyCluster>(env, workload);
  };
  for (int kind = FaultKind_MIN; kind <= FaultKind_MAX; ++kind) {
    if (kind != STALL_THREADS) subject.faults.insert(static_cast<FaultKind>(kind));
  }
  return subject;
}

}  // namespace tally::sim
