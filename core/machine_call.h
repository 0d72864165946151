// What the state machine of this thread is working on, so that the report of a crash can name it.
#pragma once

#include <string_view>

#include "core/types.h"

namespace tally {

struct MachineCall {
  LogIndex entry = {};  // 0 unless an entry is being applied
  std::string_view command = {};
  std::string_view query = {};
};

// Callers set this before the call, and clear it afterwards. So an exception leaves it as it is.
inline thread_local MachineCall machine_call;

}  // namespace tally
