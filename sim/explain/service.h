// What the clients of a run have got, for any workload.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/world/chronicle.h"
#include "sim/world/run.h"

namespace tally::sim {

// Returns the requests in one form, whether the history or the chronicle has them.
std::vector<Story::Request> requests_of(const RunResult& result, const Chronicle& chronicle);

// See longest_outages().
std::vector<Outage> outages_of(const RunResult& result, const Chronicle& chronicle);

// Returns a text such as "250 ms" or "1.6 s".
std::string span_text(Duration span);

// Returns whole lines, such as "clients: 3 operations ok, linearizable; hits = 11; longest time
// without service 1.6 s". Empty if no client has sent a request.
std::string service_text(const RunSpec& spec, const RunResult& result, const Chronicle& chronicle);

}  // namespace tally::sim
