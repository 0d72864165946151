// Runs a ModelWorkload (model_workload.h): records the calls of the clients, and judges their
// history with the general checker.
#pragma once

#include "sim/plan/subject.h"

namespace tally::sim {

struct ModelWorkload;

Requests model_requests(const ModelWorkload& workload);

// Clients and traces take an empty reply for none, so each reply travels behind this byte.
inline constexpr char kCallReplyMark = '=';

}  // namespace tally::sim
