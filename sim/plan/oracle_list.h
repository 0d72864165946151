// The list of all oracles, with the rule that each one checks. Scenarios use it to name the
// violation that they expect, and `tallysim explain` prints the rule.
#pragma once

#include <span>
#include <string_view>
#include <vector>

namespace tally::sim {

struct OracleDescription {
  std::string_view name;
  // A sentence for users that says what this oracle guarantees.
  std::string_view rule;
  // The fixed texts with which the oracle reports a violation. Empty if the texts are not fixed:
  // the oracle "check", for example, reports the condition of the failed CHECK.
  std::vector<std::string_view> clauses;
};

// Returns the oracles that a scenario may name in its `expect` block. A test searches the source
// code for any that are missing here.
std::span<const OracleDescription> all_oracles();
// Returns the rule that the oracle with this name checks.
std::string_view rule_of(std::string_view oracle);

}  // namespace tally::sim
