// The subject of callers that name none. Only they link this file, and with it Tally's nodes.
#include "sim/default_subject.h"

#include "sim/foreign/foreign_subject.h"
#include "sim/tally/tally_subject.h"
#include "sim/workload/counters.h"
#include "sim/workload/workload.h"

namespace tally::sim {

Subject default_subject() {
  if (!has_own_system()) return tally_subject(built_in_requests());
  return foreign_subject([] { return make_system({}); }, counter_requests());
}

std::string make_run_spec(const Scenario& scenario, uint64_t seed,
                          const std::vector<std::string>& assignments, RunSpec& spec,
                          ScenarioPart* culprit) {
  return make_run_spec(default_subject(), scenario, seed, assignments, spec, culprit);
}

}  // namespace tally::sim
