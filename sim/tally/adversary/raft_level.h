// The Subject of the Raft level, at which an adversary plays against the class Raft alone.
#pragma once

#include "sim/plan/subject.h"

namespace tally::sim {

Subject raft_level_subject();

}  // namespace tally::sim
