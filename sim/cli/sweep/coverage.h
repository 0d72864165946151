// Counts what has happened in the runs of a sweep, so that its summary can say what was not tested.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "sim/world/run.h"

namespace tally::tools {

class Coverage {
 public:
  // `subject` must outlive this.
  explicit Coverage(const sim::Subject& subject) : subject_(subject) {}

  void add(const sim::RunResult& result);
  // Returns how often each note, fault and marked state has occurred. The count is 0 for those that
  // could have occurred but did not.
  std::map<std::string, uint64_t> counts(bool has_server_runs) const;
  // Returns the required states that no run has reached.
  std::vector<std::string> missed_states() const;
  // Says which fields no node's status has shown, if any.
  std::vector<std::string> gaps() const;

 private:
  const char* missing_field(NoteKind note) const;

  const sim::Subject& subject_;
  std::vector<uint64_t> notes_ = std::vector<uint64_t>(kNoteCount);
  std::vector<uint64_t> faults_ = std::vector<uint64_t>(sim::FaultKind_MAX + 1);
  std::map<std::string, uint64_t> others_;
  std::set<sim::FaultKind> fired_;  // also in runs that do not count for faults_
};

}  // namespace tally::tools
