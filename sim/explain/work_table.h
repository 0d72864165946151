// Adds up, judges and prints the Work of runs.
#pragma once

#include <array>
#include <string>
#include <string_view>
#include <vector>

#include "core/json.h"
#include "sim/world/steps/work.h"

namespace tally::sim {

// One part of Work, with its words for people and in JSON.
struct WorkTable {
  std::string_view name;
  AttemptsByName Work::*rows;
  std::array<std::string_view, 3> columns;  // for kAttemptFields; the last may be empty
};
inline constexpr std::array kAttemptFields = {&Attempts::good, &Attempts::bad,
                                              &Attempts::unfinished};
inline constexpr std::array<WorkTable, 5> kWorkTables = {
    {{"requests", &Work::requests, {"answered", "failed", "unknown"}},
     {"actions", &Work::actions, {"succeeded", "failed", "interrupted"}},
     {"commands", &Work::commands, {"succeeded", "failed", "interrupted"}},
     {"faults", &Work::faults, {"fired", "idle"}},
     {"checks", &Work::checks, {"checked", "missed"}}}};

void add_work(const Work& work, Work& sum);
// Says which kinds of requests hardly ever work.
std::vector<std::string> neglected_requests(const Work& work);
// Says which actions never work, and whether no fault does. That needs all runs of a sweep.
std::vector<std::string> neglected_faults(const Work& work);

// Says what the model has never had to check. That needs all runs too.
std::vector<std::string> neglected_checks(const Work& work);

// Whole lines, or "".
std::string work_text(const Work& work);
// Says which share of the steps has met which faults, and names those that have met none.
std::string step_coverage_text(const StepTable& steps);
Json work_json(const Work& work);

}  // namespace tally::sim
