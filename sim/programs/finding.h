// What a judge of real programs has found.
#pragma once

#include <string>
#include <vector>

#include "sim/plan/oracle_list.h"
#include "sim/workload/call_history.h"

namespace tally::sim {

struct Finding {
  Oracle oracle;
  std::string clause;
  std::string message;
  std::vector<size_t> calls = {};  // that it is about, as positions in the history
  bool quotes_calls = false;       // the message does, so the verdict need not
};

}  // namespace tally::sim
