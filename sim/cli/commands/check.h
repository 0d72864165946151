// `tallysim check`: checks whether a history of client operations is linearizable. The history can
// come from the simulator, from a real cluster, or from any other counter service.
//
// The history has Tally's format (sim/checker/formats/history_reader.h) or one of Jepsen's
// (jepsen.h), and is read from a file or from standard input. Each counter or key is checked
// separately, and several in parallel. If a line is not valid, the command ends with an error
// message that contains the file name and the line number.
//
// The verdict is printed to standard output. During a long check, the progress is shown on standard
// error if it is a terminal.
#pragma once

#include <optional>
#include <string>

#include "sim/checker/checker.h"

namespace tally::tools {

struct CheckFlags {
  std::string file;       // "-" means standard input
  std::string model;      // one of sim::kModelNames; if empty, the operations decide
  std::string keys;       // "pairs" or "none"; if empty, the operations decide
  std::string isolation;  // one of sim::kIsolationNames, or empty
  std::string failed_cas = "stated";
  bool ignores_nil_reads = false;
  std::optional<std::string> initial;
  sim::CheckOptions options;
  uint64_t memory_mb = sim::CheckOptions{}.memory_bytes >> 20;
  unsigned job_count = 1;  // number of threads; has no influence on the verdict
  bool json = false;
  bool explain = false;
  std::string html;  // if not empty, write a diagram of the verdict to this HTML file
};

// Reads the history, checks it, and prints the verdict. Returns the exit code:
// - 0: The history is linearizable.
// - 1: The history is not linearizable.
// - 2: The file cannot be read, or contains an invalid line.
// - 3: The HTML file cannot be written, or there is not enough memory.
// - 4: The checker could not decide, or no operation got an answer.
int check_command(const CheckFlags& flags);

}  // namespace tally::tools
