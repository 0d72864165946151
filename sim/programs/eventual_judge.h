// Judges `consistency: "eventual"`: reads may be old, but in the end all nodes must agree.
//
// REQUIRES, for both functions: all requests and answers have the forms of the model.
#pragma once

#include <string>
#include <vector>

#include "sim/programs/client_models.h"
#include "sim/programs/finding.h"

namespace tally::sim {

// Finds reads that show something which was not written before.
std::vector<Finding> judge_old_reads(const ClientModel& model, const CallHistory& all);

struct Agreement {
  std::vector<Finding> findings = {};
  std::string doubt = {};  // why there may be a further one
};

// `reads` are answered reads of one key, one at each node, oldest first. Says how they differ, and
// which acknowledged write they all have lost.
Agreement judge_agreement(const ClientModel& model, const CallHistory& all,
                          const std::vector<size_t>& reads);

}  // namespace tally::sim
