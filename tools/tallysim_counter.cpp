// tallysim without sim/programs, which ./dev uses until a cluster file or a command needs the rest.
// Such a run goes to tallysim, before anything is printed.
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <optional>

#include "sim/cli/output/output.h"
#include "sim/cli/program.h"
#include "sim/cli/runner/load.h"
#include "sim/server/server_level.h"

int main(int argc, char** argv) {
  using namespace tally;
  if (argc < 2) return tools::usage_error("usage: tallysim_counter TALLYSIM [ARGUMENT...]");
  static char** const arguments = argv + 1;
  sim::enable_server_level();
  return tools::simulate_tally(
      argc - 1, arguments,
      [](const sim::ClusterSource&, sim::Subject&) -> std::optional<sim::ClusterError> {
        execv(arguments[0], arguments);
        std::perror(arguments[0]);
        std::exit(tools::kExitEnvironment);
      });
}
