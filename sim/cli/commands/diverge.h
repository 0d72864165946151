// `tallysim diverge`: finds the first event in which two runs of the same seed or scenario differ.
// The runs come from two versions of tallysim, or from two capsules (files that describe a failing
// run).
//
// To compare two programs, the command executes the run twice with each of them. In the first
// execution, the programs print digests (hashes of the run so far) at certain checkpoints. This
// shows between which checkpoints the difference begins. In the second execution, they print a
// digest for each event between these two checkpoints. To compare two capsules, the command uses
// the digests that they contain.
#pragma once

#include <string>
#include <vector>

namespace tally::tools {

struct DivergeOptions {
  std::string a;  // the path of a tallysim program or of a capsule
  std::string b;
  // The arguments to pass to `tallysim run` in both builds that we compare, such as --seed=4.
  std::vector<std::string> run_arguments;
};

// Returns 0 if the runs are equal, 1 if they differ, 2 for a usage error, and 3 if a program could
// not be run.
int diverge_command(const DivergeOptions& options);

}  // namespace tally::tools
