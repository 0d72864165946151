// Finds out what a Jepsen history does not say: its keys and its model. Where a guess is not safe,
// these functions set an error in `read` that asks for the option. This header is internal.
#pragma once

#include "sim/checker/formats/jepsen_events.h"

namespace tally::sim::checker {

// Gives each operation its key, and takes the keys out of values of the form [key value]. Adds what
// it has assumed to `history`.
void separate_keys(JepsenOps& read, const ReadOptions& options, JepsenHistory& history);

// REQUIRES: separate_keys() has been called.
ModelKind guess_model(JepsenOps& read, const ReadOptions& options);

}  // namespace tally::sim::checker
