// Judges the appends and the reads of logs.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/programs/findings/finding.h"

namespace tally::sim {

struct LogItem {
  int64_t position = 0;
  std::string value;
};

// Reads words of the form POSITION=VALUE. Returns nullopt if there is any other.
std::optional<std::vector<LogItem>> log_items_in(const std::string& answer);

// Returns the breaches of each rule, in the order in which the answers have shown them. With
// `allows_old_reads`, it does not matter what a read lacks, or when positions were given.
// REQUIRES: all requests and answers have the forms of the model.
std::vector<Finding> judge_log(const CallHistory& all, bool allows_old_reads);

}  // namespace tally::sim
