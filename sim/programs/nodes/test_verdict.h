// Says what is wrong with a test's run, by what its runner has printed and how its command has
// ended. A pass needs a receipt: a passed test, and the runner's last line.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/programs/findings/finding.h"
#include "sim/programs/machines/endings.h"
#include "sim/programs/runners/test_output.h"

namespace tally::sim {

struct TestEnd {
  uint32_t node = 0;
  std::optional<ProgramExit> exit = {};  // empty if the command does not end
  Ending cause = {};                     // see Program::parting_end()
  std::vector<Ending> crashes = {};      // of all its processes
  FailureText last_words = {};
  std::string why_late = {};  // without `exit`: how long it has run, as a sentence
};

struct TestVerdict {
  std::vector<Finding> findings = {};  // none is a consequence of another
  // Takes their place if all are known, but the runner has counted more failures.
  std::optional<Finding> unread = {};
  std::string vacuity = {};  // why the run proves nothing even without findings, or ""
  std::vector<std::string> remarks = {};
  bool is_cut_short = false;  // so later tests have not run
};

TestVerdict judge_test(const TestReport& report, const TestEnd& end);

}  // namespace tally::sim
