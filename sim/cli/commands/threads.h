// Runs tasks of tallysim in parallel on several threads. The code in sim/ never starts a thread
// itself.
#pragma once

#include <cstddef>

#include "sim/checker/checker.h"

namespace tally::tools {

// Calls task(i) for every i below `count`, on up to `thread_count` threads including the calling
// one (see sim::ForEach).
//
// If a task throws, skips the remaining tasks, waits for all threads, and rethrows the first
// exception.
// REQUIRES: thread_count is at least 1, and `task` is thread-safe.
void for_each_on_threads(unsigned thread_count, size_t count, const sim::Task& task);

}  // namespace tally::tools
