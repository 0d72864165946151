// Ways to remove a large part of a run at once. The shrinker tries whether it still fails.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "sim/world/run.h"

namespace tally::sim {

// Its times count like those of faults.
struct Period {
  int64_t begin_ms = 0;
  int64_t end_ms = 0;
};
// Returns when the requests took place that the violation is about, if there are any.
std::optional<Period> culprits_period(const RunResult& result);

// Removes from `spec` the faults, operations and network errors that begin outside the interval
// [begin_ms, end_ms). Faults that wait for a condition are always kept, because it is not known
// when they begin.
void restrict_to_period(RunSpec& spec, int64_t begin_ms, int64_t end_ms);

// Keeps only the operations of this interval and the faults that act in it, and moves the interval
// to `new_begin_ms`. The run ends with it.
void keep_only_period(RunSpec& spec, int64_t begin_ms, int64_t end_ms, int64_t new_begin_ms);

// Returns a copy of the run that has only the nodes in `kept`, renumbered from 1. Faults and
// network errors that depend on a removed node are left out.
// REQUIRES: `kept` is sorted.
RunSpec restrict_to_nodes(const RunSpec& spec, const std::vector<int64_t>& kept);

// Keeps the faults that began before `end_ms` in the run that has made `record`.
void keep_begun_faults(RunSpec& spec, const RunRecord& record, int64_t end_ms);

// Shortens the faults that the end of the safety phase would cut off, so that their texts are true.
void end_faults_with_run(RunSpec& spec);

// Removes all clients, so that the run has no client operations. An empty list of operations would
// not achieve this: it tells the clients to choose their operations at random.
void leave_out_clients(RunSpec& spec);

}  // namespace tally::sim
