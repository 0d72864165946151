// Makes a Subject of a system that has an adapter (system.h).
#pragma once

#include "sim/foreign/system.h"
#include "sim/plan/subject.h"

namespace tally::sim {

// What the nodes of a system do, which only a run can show.
struct NodeHabits {
  bool has_status = true;
  bool reads_params = true;  // so any parameter may matter
};

Subject foreign_subject(const MakeSystem& make, Requests requests, NodeHabits habits = {});

// Simulates a short run without faults. The system's code may crash this process.
NodeHabits observe_habits(const MakeSystem& make, Requests requests);

}  // namespace tally::sim
