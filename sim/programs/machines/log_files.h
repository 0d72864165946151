// LogFiles tells a server's log files from its data files, which may be text too, and be named
// "log". sim/programs/findings/README.md has the rules.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "sim/programs/process/base/machine_observer.h"
#include "sim/programs/process/machine.h"

namespace tally::sim {

class LogFiles {
 public:
  struct Line {
    std::string path;
    std::string text;
    OutputWrites writes;
  };

  // Returns the lines of logs that are complete now. `observer` dates their writes.
  std::vector<Line> take(const TextUse& use, MachineObserver& observer);
  // Returns those that have no end yet.
  std::vector<Line> flush();
  // A file may turn out to be data after its first lines.
  bool is_log(const std::string& path) const;

 private:
  struct File {
    enum class Style : uint8_t { kEmpty, kBinary, kPlain, kLevels, kTimes, kStderr };

    Style style = Style::kEmpty;
    bool is_synced = false;
    std::string writer;
    std::set<std::string, std::less<>> readers;  // programs, like the writer
    std::string rest;                            // has no end yet
    OutputWrites writes;                         // of `rest`
  };

  std::map<std::string, File> files_;
};

}  // namespace tally::sim
