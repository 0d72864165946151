// One thing that is wrong in a run of real programs.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/page/cycle.h"
#include "sim/plan/oracle_list.h"
#include "sim/workload/call_history.h"
#include "sim/world/scene.h"

namespace tally::sim {

struct Finding {
  // How the verdict lists `calls` behind the message.
  enum class Quotes : uint8_t { kPlain, kWithNodes, kNone };

  Oracle oracle;
  std::string rule;  // a clause of the oracle, or the user's name for a rule or an assertion
  std::string message;
  std::vector<size_t> calls = {};  // that show it, as positions in the history
  // What tells breaches of one rule apart, in words that other runs share.
  std::string symptom = {};
  Quotes quotes = Quotes::kPlain;
  Cycle cycle = {};
  std::optional<Scene> scene = {};
};

}  // namespace tally::sim
