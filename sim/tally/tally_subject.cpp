#include "sim/tally/tally_subject.h"

#include <utility>

#include "sim/plan/levels.h"
#include "sim/tally/adversary/raft_level.h"
#include "sim/tally/plan/tally_planner.h"
#include "sim/tally/tally_cluster.h"

namespace tally::sim {
namespace {

MakeCluster server_cluster_factory = nullptr;

}  // namespace

void set_server_cluster(MakeCluster make) { server_cluster_factory = make; }

Subject tally_subject(Requests requests) {
  Subject subject{.requests = std::move(requests)};
  subject.make_cluster =
      [make_servers = server_cluster_factory](const RunEnv& run) -> std::unique_ptr<Cluster> {
    if (is_server_level(run.hosts.params)) return make_servers(run);
    return std::make_unique<TallyCluster>(run);
  };
  subject.raft_level = std::make_shared<Subject>(raft_level_subject());
  plan_for_tally(subject, server_cluster_factory != nullptr);
  return subject;
}

}  // namespace tally::sim
