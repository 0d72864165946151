// The names of a finding: its fingerprint, and what `known` and `admits` may say of it.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/programs/findings/finding.h"

namespace tally::sim {

// Appends a part to a name, unless it is empty.
std::string joined_parts(const std::string& first, const std::string& second);
// The fingerprint without the oracle.
std::string clause_of(const Finding& finding);
// See Violation::short_clause and aliases.
std::string short_clause_of(const Finding& finding);
std::vector<std::string> aliases_of(const Finding& finding);
bool is_known_as(const Finding& finding, const std::string& text);
// See Violation::offered_text.
std::string text_to_offer(const Finding& finding);
// Empty if no file can admit it.
std::vector<std::string> names_to_admit(const Finding& finding);

// If `known` with this text would hide a whole class of failures, returns words for that class.
std::optional<std::string> class_hidden_by(const std::string& text);

// A server can promise less of its answers, but it must start and keep running.
bool is_about_answers(Oracle oracle);

}  // namespace tally::sim
