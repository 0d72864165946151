// Judges and prints the record of a sweep, for `tallysim sweep` and `tallysim merge`.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/json.h"
#include "sim/report/sweep_record.h"

namespace tally::tools {

using sim::FailureKind;

// Returns the run whose story `record` has, or else the shortest.
const sim::FailedRun& shown_run(const sim::SweepRecord& record, const FailureKind& runs);

// One shard is not to blame for what other shards may do.
enum class SweepScope : uint8_t { kShard, kWhole };

// Returns texts such as "3/8 of seeds 1..1000".
std::vector<std::string> missing_shards(const sim::SweepRecord& record);

// The exit code is 0 exactly if there are neither shortfalls nor SweepRecord::failures.
struct SweepVerdict {
  int exit_code = 0;
  // Why the sweep is no success even without a failed run, such as a missing shard.
  std::vector<std::string> shortfalls = {};
};
SweepVerdict verdict_of(const sim::SweepRecord& record, SweepScope scope);
// Those of its shortfalls which say that the sweep has not done what its cluster file asks for.
std::vector<std::string> undone_work(const sim::SweepRecord& record, SweepScope scope);

// Adds the fields that the summaries of a sweep and of a merge share.
void add_totals(const sim::SweepRecord& record, const SweepVerdict& judged, Json& summary);

// By their names in SweepRecord::seen.
struct Untested {
  std::vector<std::string> never_seen;
  sim::AttemptsByName cut_short;  // faults after which nearly every run ends with a known failure
};
Untested untested_in(const sim::SweepRecord& record);

// The tables and lists for --verbose and JUnit, in their order. All but the first may be empty.
std::string verdicts_text(const sim::SweepRecord& record, bool always_shows_unsupported);
std::string checks_text(const sim::SweepRecord& record);
std::string untested_text(const sim::SweepRecord& record);
std::string story_text(const std::string& kind, const sim::FailureStory& story);

}  // namespace tally::tools
