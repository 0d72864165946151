// Determines which seeds `tallysim sweep` simulates. If the seeds are divided among several jobs,
// such as CI jobs, also selects the share of the current job.
#pragma once

#include <cstdint>
#include <string>

namespace tally::tools {

struct SeedRange {
  uint64_t first = 0;
  uint64_t last = 0;  // the range includes this seed
};

// Parses the range of seeds to simulate. `text` has one of these forms:
// - "A..B": the seeds from A to B.
// - "ID+COUNT", such as "3fa9c1e+1000": COUNT seeds that are derived from a git commit id of 7 to
//   40 hexadecimal digits, so that each commit tests different seeds.
// - "commit+COUNT": the same, for the commit from which this program was built.
// - "sources+COUNT": the same, for sources_id().
//
// Returns an empty string on success, and otherwise an error message.
std::string parse_seeds(const std::string& text, SeedRange& range);

// Selects one part of a sweep that is divided among several jobs. Reduces `range` to the part that
// `text` describes, and replaces `text` with the part in the form "I/N".
//
//   "I/N"     part I of N, where I counts from 1
//   "auto/N"  part I of N, where I is read from the environment variables of a Slurm array job or a
//             Kubernetes indexed job. For Slurm, I is the ID of the task, so that a single task can
//             be submitted again.
//   "auto"    I and N are both read from the environment variables of a whole Slurm array job
//
// Returns an empty string on success, and otherwise an error message.
std::string take_shard(std::string& text, SeedRange& range);

}  // namespace tally::tools
