// What `tallysim sweep` and `tallysim merge` print for people. All functions return whole lines.
#pragma once

#include <string>
#include <vector>

#include "sim/cli/sweep/sweep_summary.h"

namespace tally::tools {

// Tells the first run of each failure from its repetitions.
class Novelties {
 public:
  bool is_new(const sim::FailedRun& run);

 private:
  std::map<std::string, std::set<std::string>> reasons_;  // by FailedRun::kind
};

// The story, and the command that tells more if it was shrunk.
std::string told_story(const std::string& kind, const sim::FailureStory& story);

// What a record does not know.
struct Closing {
  std::vector<std::string> gaps = {};
  std::string directory = {};  // of the page, if there is one
  bool is_written = true;      // the page and JUnit's file, if they were asked for
  bool has_stopped_early = false;
  bool is_verbose = false;
};

// The last block: what has failed, what was tested, what was not, and the verdict.
std::string closing_text(const sim::SweepRecord& record, const SweepVerdict& verdict,
                         const Closing& closing);

}  // namespace tally::tools
