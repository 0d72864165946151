// The web page of a sweep: its verdict, each failure with its story, and what was tested. It has
// no script, because CI systems often show their artifacts without scripts.
#pragma once

#include <string>
#include <vector>

#include "sim/report/sweep_record.h"

namespace tally::sim {

// Rarer failures get only a line each.
inline constexpr size_t kFailureCardsMax = 40;

struct ShownFailure {
  FailureKind runs;
  const FailedRun* run = nullptr;   // stands for all `runs`
  std::string timeline = {};        // a relative URL; empty if there is no such page
  std::string replay_capsule = {};  // a command; empty if the run was not saved
};

// What the page needs beside the record.
struct SweepPageFacts {
  std::string program;  // the simulator's name, for commands
  bool has_passed = false;
  bool has_violation = false;  // a sweep with neither is inconclusive
  std::vector<std::string> shortfalls;
  std::vector<ShownFailure> failures = {};
};

// Returns a page of less than 2 MB, whatever the size of `record`. Its texts may contain any bytes.
std::string sweep_html(const SweepRecord& record, const SweepPageFacts& facts);

}  // namespace tally::sim
