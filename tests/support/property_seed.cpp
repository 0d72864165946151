// Chooses the random seed for all tests that use rapidcheck. The seed is computed from Tally's
// sources. So every change of the code tests new random cases, and if a test fails, it fails again
// until the code changes. To choose another seed, set the environment variable RC_PARAMS, for
// example to "seed=7".
#include <cstdint>
#include <cstdlib>
#include <string>

#include "tally_commit.h"

namespace {

// The seed must be set before rapidcheck starts, so this is done while initialising a global
// variable.
[[maybe_unused]] const bool is_seed_set = [] {
  const uint64_t seed = std::strtoull(tally::sources_id(), nullptr, 16);
  // If the user has already set RC_PARAMS, leave it unchanged.
  return setenv("RC_PARAMS", ("seed=" + std::to_string(seed)).c_str(), /*overwrite=*/0) == 0;
}();

}  // namespace
