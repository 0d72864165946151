// Draws a whole run as a web page: a row for each node and client, with messages, faults and the
// states of the nodes. People can zoom in, search, and look at the state of a node at any moment.
//
// The C++ code only writes the data of the run into the page. The scripts sim/page/report_*.js draw
// the run in the browser.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "sim/world/story.h"
#include "sim/world/world.h"

namespace tally::sim {

// Returns an HTML report about one run.
// - `title`: the page's heading. It will be escaped.
// - `replay`: the shell command that repeats the run. It will be escaped.
// - `debugger`: optional JSON data for the interactive debugger (sim/cli/commands/play.h).
// REQUIRES: `world` has run with RunSpec::explain, and has ended with `result`.
std::string report_html(const World& world, const RunResult& result, std::string_view title,
                        std::string_view replay, std::string_view debugger = {});

}  // namespace tally::sim
