// Lets a scenario give an operation on a counter in the words that a cluster file's clients get.
#pragma once

#include "sim/plan/scenario.pb.h"

namespace tally::sim {

// Replaces a request such as "add hits 1" or "get hits" with the fields `counter`, and `add` or
// `get`. Leaves all other operations as they are, also if their fields contradict their request.
void spell_out_counter_request(ClientOperation& operation);

}  // namespace tally::sim
