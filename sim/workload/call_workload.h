// Runs a ModelWorkload (model_workload.h): records the calls of the clients, and judges their
// history with the general checker.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "sim/world/workload.h"

namespace tally::sim {

struct ModelWorkload;

// Makes all later runs use `workload`, which must outlive them. Null brings the counters back.
// REQUIRES: these runs have a system of their own (set_system()).
void set_model_workload(const ModelWorkload* workload);
bool has_model_workload();

// REQUIRES: has_model_workload()
std::unique_ptr<Workload> make_call_workload(uint64_t seed, const Params& params);
// Returns why the model cannot take the request of a scenario's operation, or nullopt if it can.
std::optional<std::string> call_request_error(const ClientOperation& operation);

// Clients and traces take an empty reply for none, so each reply travels behind this byte.
inline constexpr char kCallReplyMark = '=';

}  // namespace tally::sim
