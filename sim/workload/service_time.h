// For how long the clients of a run have had no service, for any workload.
#pragma once

#include <vector>

#include "core/counter/history.h"
#include "sim/world/chronicle.h"
#include "sim/world/story.h"

namespace tally::sim {

std::vector<Story::Request> requests_in(const History& history);

// The time from the beginning of an operation to its end, or to that of the run.
struct ClientWait {
  bool is_read = false;
  Operation::Status status = Operation::Status::kUnknown;
  VirtualTime begin;
  VirtualTime end;
};

// Returns the few longest times for which writes have waited between two answers to writes, or
// reads between two answers to reads. An error is no answer, but a refusal by the state machine is.
// The longest comes first, and none overlaps a longer one.
std::vector<Outage> longest_outages(const std::vector<ClientWait>& waits);
std::vector<Outage> longest_outages(const std::vector<Story::Request>& requests, VirtualTime end);

}  // namespace tally::sim
