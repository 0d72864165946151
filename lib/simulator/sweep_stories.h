// Shrinks and explains what a sweep has found, on the computer that has found it. A run of real
// programs may not repeat on another one.
#pragma once

#include <functional>
#include <string>

#include "lib/simulator/sweep.h"
#include "sim/replay/sweep_record.h"

namespace tally::tools {

// Is called several times a second with what is being done. Returns false to end the work.
using StoryHeartbeat = std::function<bool(const std::string& activity)>;

// Adds a story to `record` for each of the most frequent kinds of violation. With
// `options.shrink_ns`, it is that of a shrunken run, which is saved beside the capsules.
void add_stories(const SweepOptions& options, const StoryHeartbeat& heartbeat,
                 sim::SweepRecord& record);

}  // namespace tally::tools
