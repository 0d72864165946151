// Where the text for people differs between linked code and the programs of a cluster file.
#pragma once

#include <cstdint>
#include <string>

#include "sim/world/run.h"

namespace tally::tools {

// The functions return whole lines, or "". `flags` come from run_flags().
struct Wording {
  std::string (*checked)(const sim::RunResult& result);
  std::string (*after_run)(const sim::RunResult& result, const std::string& flags);
  std::string (*after_violation)(const sim::Violation& violation);
  bool counts_events;        // to say how much was done; otherwise simulated seconds
  bool expects_unsupported;  // so their number is worth printing even if it is 0
};

extern const Wording kWordingForCode;
extern const Wording kWordingForPrograms;

inline const Wording& wording_of(const sim::Subject& subject) {
  return subject.source.empty() ? kWordingForCode : kWordingForPrograms;
}

}  // namespace tally::tools
