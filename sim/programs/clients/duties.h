// What has worked in a run, and so must work again after healing.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "sim/programs/machines/program.h"

namespace tally::sim {

// Returns true if the run has shown that this node must not turn requests away once it is healed.
bool must_serve(const Programs& programs, const CallHistory& history, uint32_t node);

// Asks again for each kind of request and each node that has worked, but not for the last
// client. What has failed even before the first fault has no duty, and gets a remark, unless that
// was only while it warmed up.
std::unique_ptr<FinalRequests> make_duties(const Programs& programs, const Healed& healed);

}  // namespace tally::sim
