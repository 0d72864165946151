// Some seeds of a cluster file have a theme: faults at steps, heavy load, races, or a harsh disk. A
// theme only sets parameters, so `--set` can give it to any seed, or take it away.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/plan/draw_plan.h"
#include "sim/plan/param_drawer.h"
#include "sim/programs/config/cluster_file.h"

namespace tally::sim {

// Changes the parameters of some ordinary random runs.
void draw_themes(const Subject& subject, const ClusterSetup& setup, const ParamDrawer& drawer,
                 Params& params);

// Returns true if the clients ask so fast that a run has thousands of requests.
bool has_heavy_load(const Params& params);

// Like draw_plan(), but obeys the themes. With `hits_first_start`, the nodes start with the test.
std::vector<Fault> draw_themed_plan(uint64_t seed, Params params, const PlanStyle& style,
                                    bool hits_first_start);

}  // namespace tally::sim
