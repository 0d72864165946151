#include "sim/programs/search/shrink_suspects.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>

#include "sim/explain/explain.h"
#include "sim/plan/plan.h"
#include "sim/shrink/shrink_cuts.h"
#include "sim/workload/model_workload.h"
#include "sim/world/stages.h"

namespace tally::sim {
namespace {

std::string key_of_operation(const ClientOperation& operation) {
  const std::optional<Call> call = decode_call(operation.request());
  return call ? call->key : operation.counter();
}

}  // namespace

int64_t failed_at_ms(const RunResult& result) {
  if (result.violates(Oracle::kTest) && result.scene)
    return (result.scene->at.time_since_epoch() - result.test_begin) / ms(1) + 1;
  const std::optional<Period> period = culprits_period(result);
  return period ? period->end_ms : (result.sim_time - result.test_begin) / ms(1) + 1;
}

// A listed operation begins late if its client is busy, so only the record has the true times.
std::vector<ClientOperation> named_operations(const RunSpec& spec, const RunResult& result) {
  std::set<std::pair<int64_t, ptrdiff_t>> ranks;  // among the operations of a client
  for (const InvolvedRequest& culprit : involved_requests(result)) {
    const auto has_begun = [&](const ClientOperation& one) {
      return one.client() == culprit.client &&
             one.at_us() * 1000 + one.plus_ns() <= culprit.invoke_ns - result.test_begin.count();
    };
    ranks.emplace(culprit.client, std::ranges::count_if(result.record.operation(), has_begun));
  }
  std::vector<ClientOperation> named;
  std::map<int64_t, ptrdiff_t> counts;
  for (const ClientOperation& one : spec.operations) {
    if (ranks.contains({one.client(), ++counts[one.client()]})) named.push_back(one);
  }
  return named;
}

std::vector<std::vector<ClientOperation>> suspect_operations(const RunSpec& spec,
                                                             const RunResult& result) {
  if (spec.operations.empty()) return {};
  const std::vector<ClientOperation> named = named_operations(spec, result);
  if (named.empty()) return {{spec.operations.front()}, {spec.operations.back()}};
  std::set<std::string> keys;
  for (const ClientOperation& one : named) keys.insert(key_of_operation(one));
  std::vector<ClientOperation> later;
  std::vector<ClientOperation> all;
  for (const ClientOperation& one : spec.operations) {
    if (!keys.contains(key_of_operation(one))) continue;
    all.push_back(one);
    if (one.at_us() >= named.front().at_us()) later.push_back(one);
  }
  return {named, later, all};
}

std::vector<std::vector<Fault>> suspect_faults(const RunSpec& spec, const RunResult& result) {
  const int64_t end_ms = std::min(failed_at_ms(result), spec.params.duration_ms());
  int64_t begin_ms = end_ms - spec.params.raft().election_timeout_ms();
  if (const auto period = culprits_period(result)) begin_ms = std::min(begin_ms, period->begin_ms);
  std::vector<Fault> last;
  std::vector<Fault> acting;
  for (const Fault& fault : spec.plan) {
    const bool stops_node = takes_down(fault) || fault.kind() == CRASH_POINT;
    if (stops_node && (last.empty() || earliest_ms(last[0]) < earliest_ms(fault))) last = {fault};
    if (!fault.has_duration_ms() || earliest_ms(fault) + fault.duration_ms() >= begin_ms)
      acting.push_back(fault);
  }
  if (last.empty()) return {acting};
  return {last, acting};
}

}  // namespace tally::sim
