// Judges `consistency: "eventual"`: reads may be old, but in the end all nodes must agree.
//
// REQUIRES, for both functions: all requests and answers have the forms of the model.
#pragma once

#include <string>
#include <vector>

#include "sim/programs/findings/finding.h"
#include "sim/programs/models/model.h"

namespace tally::sim {

// What the nodes hold for each key.
struct Replicated {
  enum class Shape : uint8_t { kCounter, kValue, kSet, kLog };

  Shape shape;
  std::string reader;
  std::string first_value = {};
};

// Finds reads that show something which was not written before.
std::vector<Finding> judge_old_reads(const Replicated& model, const CallHistory& all);

// `reads` are answered reads of one key, one at each node, oldest first. Says how they differ, and
// which acknowledged write they all have lost.
Checked judge_agreement(const Replicated& model, const CallHistory& all,
                        const std::vector<size_t>& reads);

}  // namespace tally::sim
