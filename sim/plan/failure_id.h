// Every kind of failure has an id that never changes, such as "hang/the-run-has-too-many-events".
// Capsules and scenarios name a failure by its clause, which is a text for people and may be
// reworded. So they are compared by id.
#pragma once

#include <string>
#include <string_view>

namespace tally::sim {

// Returns the id of a failure. `clause` is the wording of any release, or the id itself.
std::string failure_id(std::string_view oracle, std::string_view clause);

// Returns the clause with which `oracle` reports this failure today. Returns `clause` itself if the
// oracle has no such clause.
std::string current_clause(std::string_view oracle, std::string_view clause);

}  // namespace tally::sim
