// Fits parameters and random plans to a Subject. They are drawn for Tally's nodes, which have the
// most settings, faults and notes.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/plan/subject.h"

namespace tally::sim {

Params calm_params_for(const Subject& subject);
Params draw_params_for(const Subject& subject, uint64_t seed, Params::Level level, int64_t groups);
// Removes the parameters that mean nothing to the subject, and lets it adjust the others.
void fit_params(const Subject& subject, Params& params);
// Returns `params` without those that mean nothing to the subject and have their calm values.
Params shown_params(const Subject& subject, Params params);

bool can_be_drawn(const Subject& subject, const Params& params, FaultKind kind);
// Returns a random plan with only such faults as can happen to the subject.
std::vector<Fault> draw_plan_for(const Subject& subject, uint64_t seed, const Params& params);

}  // namespace tally::sim
