#include "core/cli/memory_limit.h"

#include <fmt/format.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <new>
#include <string>

#include "core/cli/terminal.h"

namespace tally::tools {

void exit_at_memory_limit(const std::string& program, int exit_code) {
  rlimit space{};
  rlimit data{};
  getrlimit(RLIMIT_AS, &space);
  getrlimit(RLIMIT_DATA, &data);
  const rlim_t bytes = std::min(space.rlim_cur, data.rlim_cur);
  if (bytes == RLIM_INFINITY) return;
  static const pid_t main_process = getpid();
  static const int code = exit_code;
  static const std::string message =
      fmt::format("{}{}: out of memory: this process may use only {} MiB (ulimit -{})\n",
                  is_ansi_terminal(STDERR_FILENO) ? "\r\x1b[K" : "", program, bytes >> 20,
                  bytes == space.rlim_cur ? 'v' : 'd');
  std::set_new_handler([] {
    if (getpid() != main_process) _exit(kExitOutOfMemory);
    std::fflush(stdout);
    std::fputs(message.c_str(), stderr);
    _exit(code);
  });
}

}  // namespace tally::tools
