// Turns runs and their results into bytes, for a process of the same program.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "sim/world/run.h"

namespace tally::tools {

// Neither the subject travels, nor what is traced.
struct RunOrder {
  sim::RunSpec spec;
  std::optional<uint64_t> stage;  // see SharedRuns::run(); without it, the run shares nothing
};

std::string packed(RunOrder order);
RunOrder unpack_order(std::string_view bytes, const sim::Subject& subject);

// The history does not travel, so the violation gets all its involved_requests().
std::string packed(sim::RunResult result);
sim::RunResult unpack_result(std::string_view bytes);

}  // namespace tally::tools
