// Shrinks and explains what a sweep has found, on the computer that has found it. A run of real
// programs may not repeat on another one.
#pragma once

#include <functional>
#include <string>

#include "sim/cli/sweep/sweep.h"
#include "sim/report/sweep_record.h"

namespace tally::tools {

// Is called several times a second with what is being done. Returns false to end the work.
using StoryHeartbeat = std::function<bool(const std::string& activity)>;

// Adds a story to `record` for each of the most frequent kinds of violation. With
// `options.shrink_ns`, it is that of a shrunken run, which is saved beside the capsules.
// With `options.out_directory`, the same run also gives a timeline there.
void add_stories(const SweepOptions& options, const StoryHeartbeat& heartbeat,
                 sim::SweepRecord& record);

// The name of the scenario that shrinking writes. `ordinal` counts the stories of a seed from 1.
std::string story_name(uint64_t seed, int ordinal);
// The name of the file that draws the run of `story`. It has a hash of the story, because another
// sweep in the same directory or the same merge may have the same seed.
std::string timeline_name(const sim::FailureStory& story);
// Where the capsule of a run from saved results would be.
std::string saved_capsule(const sim::FailedRun& run);

}  // namespace tally::tools
