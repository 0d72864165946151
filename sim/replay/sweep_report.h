// The web page of a sweep shows how many runs failed and in which ways, which faults were active at
// the same time, and how often each kind of event occurred.
#pragma once

#include <string>
#include <string_view>

#include "sim/replay/sweep_record.h"

namespace tally::sim {

// Returns an HTML page that shows `record`. The function escapes the texts in `record`, so they may
// contain any bytes. `program` is the simulator's name, for the commands on the page.
std::string sweep_html(const SweepRecord& record, std::string_view program);

}  // namespace tally::sim
