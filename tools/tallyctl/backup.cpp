#include "tools/tallyctl/backup.h"

#include <fmt/format.h>
#include <unistd.h>

#include <cstdio>

#include "core/cli/terminal.h"
#include "net/admin/backup.h"
#include "tools/tallyctl/new_file.h"

namespace tally::tools {

int backup_command(const ClusterFlags& flags, const Cluster& cluster, const std::string& path,
                   const std::vector<std::string>& only) {
  const ShowProgress on_terminal = [](std::string_view line) {
    fmt::print(stderr, "\r\x1b[K{}", line.substr(0, terminal_size(STDERR_FILENO).columns - 1));
  };
  if (!may_replace(path, "TALLYBAK", "a backup")) return kExitUsage;
  NewFile file(path);
  return take_backup(flags, cluster, file, is_ansi_terminal(STDERR_FILENO) ? on_terminal : nullptr,
                     only);
}

}  // namespace tally::tools
