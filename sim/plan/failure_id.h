// Every kind of failure has an id that never changes, such as "hang/the-run-has-too-many-events".
// Capsules and scenarios name a failure by its clause, which is a text for people and may be
// reworded. So they are compared by id.
//
// A clause can end with a symptom, which tells failures of one kind apart, such as the error with
// which a server ends. The symptom is no part of the id.
#pragma once

#include <string>
#include <string_view>

namespace tally::sim {

// Returns the id of a failure. `clause` is the wording of any release, or the id itself.
std::string failure_id(std::string_view oracle, std::string_view clause);

// Returns the clause with which `oracle` reports this failure today. Returns `clause` itself if the
// oracle has no such clause.
std::string current_clause(std::string_view oracle, std::string_view clause);

// REQUIRES: `clause` is in the list of its oracle.
std::string with_symptom(std::string_view clause, std::string_view symptom);
std::string_view without_symptom(std::string_view oracle, std::string_view clause);

// Returns true if `found` is the failure that a capsule or scenario expects. If that names no
// symptom, any will do, and if it names only the first parts of one, any others may follow.
bool is_expected_failure(std::string_view oracle, std::string_view expected,
                         std::string_view found);
// The same for two fingerprints, which have the form "oracle: clause", or are a verdict.
bool is_expected_failure(std::string_view expected, std::string_view found);
// Stored results have only the fingerprint of a failure. The parts of a verdict's name are empty.
struct FingerprintParts {
  std::string_view oracle, rule, symptom;
};
FingerprintParts parts_of_fingerprint(std::string_view fingerprint);
// Returns the clause of a fingerprint of Oracle::kTest, or "" for any other.
std::string test_in(std::string_view fingerprint);

}  // namespace tally::sim
