// Keeps a limit on a program's memory from looking like a crash.
#pragma once

#include <string>

namespace tally::tools {

// The exit code of a forked process that has reached the limit.
inline constexpr int kExitOutOfMemory = 98;

// If this process has such a limit, a failed allocation from now on ends it with a message that
// names the limit. Without one, only an absurd request fails, which is a bug of whoever makes it.
void exit_at_memory_limit(const std::string& program, int exit_code);

}  // namespace tally::tools
