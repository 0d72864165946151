// Makes the subject of a Simulation, or of simulate(), from the user's code.
#pragma once

#include "sim/foreign/foreign_subject.h"

namespace tally {

// Learns the habits of the nodes from a run in a child process. If that fails, the real runs will
// show why.
sim::Subject observed_subject(const sim::MakeSystem& make, const sim::Requests& requests);

}  // namespace tally
