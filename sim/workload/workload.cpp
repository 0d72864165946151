#include "sim/workload/workload.h"

#include "core/machine_call.h"
#include "core/records/records.h"
#include "core/wire/message.h"
#include "sim/workload/lifetimes.h"
#include "sim/workload/log_witness.h"
#include "sim/workload/records.h"
#include "sim/workload/string_map.h"

namespace tally::sim {
namespace {

std::unique_ptr<Workload> make_built_in_workload(uint64_t seed, const Params& params) {
  if (params.workload().records()) {
    static const Records records{};
    static const SimpleWorkload requests = records_workload();
    return std::make_unique<LogWitness>(seed, params, records, requests);
  }
  if (!params.workload().map()) return std::make_unique<LifetimeWorkload>(seed, params);
  static const StringMap map{};
  static const SimpleWorkload requests = string_map_workload();
  return std::make_unique<LogWitness>(seed, params, map, requests);
}

}  // namespace

OperationResult answer_query(const StateMachine& machine, std::string_view query, LogIndex index) {
  OperationResult result{.status = Operation::Status::kOk, .index = index};
  machine_call = {.query = query};
  const bool is_valid = machine.read(query, result.reply);
  machine_call = {};
  if (is_valid && result.reply.size() <= kReplyBytesMax) return result;
  return {.status = Operation::Status::kRejected, .index = index};
}

Requests built_in_requests() {
  return {.make_workload = make_built_in_workload, .has_counters = true};
}

std::string workload_error(const StateMachine& machine, const SimpleWorkload& requests) {
  if (!requests.command || !requests.query)
    return "the workload must set both of the functions 'command' and 'query'";
  if (!requests.make_previous) return {};
  const std::unique_ptr<StateMachine> previous = requests.make_previous();
  if (previous != nullptr && previous->name() == machine.name()) return {};
  return "'make_previous' must return a state machine with the name '" + machine.name() +
         "', because a node refuses the data and the peers of any other";
}

Requests machine_requests(const StateMachine& machine, const SimpleWorkload& requests) {
  const std::shared_ptr<const StateMachine> own_machine = machine.make_new();
  const auto own_requests = std::make_shared<const SimpleWorkload>(requests);
  return {.make_workload = [=](uint64_t seed, const Params& params) {
    return std::make_unique<LogWitness>(seed, params, *own_machine, *own_requests);
  }};
}

}  // namespace tally::sim
