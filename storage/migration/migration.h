// Migrates a data directory of release a6ac1cb to the formats of release 1d7198a1, which every
// later version opens. Recovery knows nothing of this: it runs afterwards.
//
// The new files are written beside the old ones. Replacing NODE then decides: before it, the
// directory is unchanged and the old release can still run it. After it, every start goes on moving
// the new files into place until that is done.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "core/env.h"

namespace tally {

struct MigrationResult {
  enum class Outcome : uint8_t { kNotNeeded, kMigrated, kFailed };
  Outcome outcome = Outcome::kNotNeeded;
  std::string error;  // if it has failed: why, and what the operator can do
};

// Migrates the directory if it needs that, and blocks until it is done. `wait` is called until the
// disk has reported a result, and returns false if no result will ever come. Afterwards, `disk` has
// no client. REQUIRES: the directory is locked.
MigrationResult migrate_data_directory(Disk& disk, const std::function<bool()>& wait);

}  // namespace tally
