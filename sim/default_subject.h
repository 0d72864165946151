// The subject of callers that name none.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/replay/scenario.h"

namespace tally::sim {

// Tally's counters, or the system of set_system(), and make_run_spec() for them.
Subject default_subject();
std::string make_run_spec(const Scenario& scenario, uint64_t seed,
                          const std::vector<std::string>& assignments, RunSpec& spec,
                          ScenarioPart* culprit = nullptr);

}  // namespace tally::sim
