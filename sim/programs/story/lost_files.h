// A power loss can cut a hundred files, of which one matters. This finds it for the story.
#pragma once

#include <vector>

#include "sim/world/program_record.h"
#include "sim/world/story.h"

namespace tally::sim {

// Reorders the lines of each power loss. First come the files that a later error of the node names,
// then whole directories, and then the files that it reads. One line counts the others. `programs`
// has one record per node.
void fold_lost_files(const std::vector<ProgramRecord>& programs, std::vector<TraceLine>& lines);

}  // namespace tally::sim
