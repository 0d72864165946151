// Judges and prints the record of a sweep, for `tallysim sweep` and `tallysim merge`.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/replay/json.h"
#include "sim/replay/sweep_report.h"

namespace tally::tools {

// The failed runs that have one FailedRun::kind, the shortest first.
using FailureKind = std::vector<const sim::FailedRun*>;
// The most frequent kind comes first. The pointers lead into `record`.
std::vector<FailureKind> kinds_of(const sim::SweepRecord& record);
// Returns the run whose story `record` has, or else the shortest.
const sim::FailedRun& shown_run(const sim::SweepRecord& record, const FailureKind& runs);

// One shard is not to blame for what other shards may do.
enum class SweepScope : uint8_t { kShard, kWhole };

// Returns texts such as "3/8 of seeds 1..1000".
std::vector<std::string> missing_shards(const sim::SweepRecord& record);
// Returns why the sweep is no success even if all its runs are ok, such as a missing shard.
std::vector<std::string> shortfalls_of(const sim::SweepRecord& record, SweepScope scope);
int exit_code(const sim::SweepRecord& record, SweepScope scope);

// Adds the fields that the summaries of a sweep and of a merge share.
void add_totals(const sim::SweepRecord& record, sim::Json& summary);

// The parts of a summary for people, in their order. All but the first may be empty.
std::string verdicts_text(const sim::SweepRecord& record, bool always_shows_unsupported);
std::string checks_text(const sim::SweepRecord& record);
std::string untested_text(const sim::SweepRecord& record);
std::string story_text(const std::string& kind, const sim::FailureStory& story);

}  // namespace tally::tools
