// singlesim: simulates the single server. `singlesim --help` lists its subcommands.
#include <tally/simulate.h>

#include "single.h"

int main(int argc, char** argv) {
  return simulate(argc, argv, [] { return std::make_unique<Single>(); });
}
