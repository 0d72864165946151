// Tells a long run by its outages: what has happened just before each, and just before its end.
// These are facts about the order of events. No experiment has shown them to be causes.
#pragma once

#include <string>

#include "sim/world/chronicle.h"
#include "sim/world/run.h"

namespace tally::sim {

// Returns a sentence such as "writes wait for 1.2 s from 900 ms, after the fault at 895 ms: n2
// loses power for 300 ms (n2 has led), until n1 leads term 2 at 2095 ms".
std::string outage_text(const Outage& outage, const Chronicle& chronicle);

// Returns whole lines about the longest outages of random clients, oldest first. Those that are
// shorter than an election timeout are left out.
std::string outages_text(const RunSpec& spec, const Chronicle& chronicle);

}  // namespace tally::sim
