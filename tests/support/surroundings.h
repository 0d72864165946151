// Finds what C++ tests need outside their program, whichever folder they start in.
#pragma once

#include <string>

namespace tally {

// Returns the absolute path of a file or folder of the source tree, such as "scenarios".
std::string source_path(const std::string& relative);

// If `program` is not on PATH, skips the running test, and returns true. With TALLY_SKIPS_FAIL=1,
// as in CI, the test fails instead.
bool skips_without(const std::string& program);

}  // namespace tally
