// Fits the random runs of a cluster with a test to what the test does without faults.
#pragma once

#include <chrono>
#include <cstdint>
#include <vector>

#include "sim/plan/param_drawer.h"
#include "sim/plan/subject.h"
#include "sim/programs/config/cluster_file.h"

namespace tally::sim {

// For a test without faults.
inline constexpr Duration kTestTimeMax = std::chrono::hours(1);

// Sets how long faults go on, and how often they come.
void fit_to_test(const Subject& subject, const ClusterSetup& setup, Params& params);
// Sets the wall clock of a test without servers, before it starts. The fault has no id yet.
Fault wall_clock_fault(int64_t by_ms);
// Switches on the faults of a test without servers.
void draw_lone_test(const Subject& subject, uint64_t seed, Params& params);
// Lets the faults meet the test, but spares it those that only servers must survive.
void fit_to_test(const Subject& subject, uint64_t seed, const ClusterSetup& setup,
                 const Params& params, std::vector<Fault>& plan);

}  // namespace tally::sim
