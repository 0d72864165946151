#include "sim/workload/workload.h"

#include "core/records/records.h"
#include "core/wire/message.h"
#include "sim/workload/call_workload.h"
#include "sim/workload/lifetimes.h"
#include "sim/workload/log_witness.h"
#include "sim/workload/records.h"
#include "sim/workload/string_map.h"

namespace tally::sim {
namespace {

// The arguments that were passed to set_state_machine(). Both are null until it is called.
const StateMachine* custom_machine = nullptr;
const SimpleWorkload* custom_requests = nullptr;

}  // namespace

OperationResult answer_query(const StateMachine& machine, std::string_view query, LogIndex index) {
  OperationResult result{.status = Operation::Status::kOk, .index = index};
  if (machine.read(query, result.reply) && result.reply.size() <= kReplyBytesMax) return result;
  return {.status = Operation::Status::kRejected, .index = index};
}

void set_state_machine(const StateMachine& machine, const SimpleWorkload& requests) {
  custom_machine = &machine;
  custom_requests = &requests;
}

void reset_state_machine() {
  custom_machine = nullptr;
  custom_requests = nullptr;
}

std::unique_ptr<Workload> make_workload(uint64_t seed, const Params& params) {
  if (has_model_workload()) return make_call_workload(seed, params);
  if (custom_machine != nullptr) {
    return std::make_unique<LogWitness>(seed, *custom_machine, *custom_requests);
  }
  if (has_counters(params)) return std::make_unique<LifetimeWorkload>(seed, params);
  if (params.workload().records()) {
    static const Records records{};
    static const SimpleWorkload requests = records_workload();
    return std::make_unique<LogWitness>(seed, records, requests);
  }
  static const StringMap map{};
  static const SimpleWorkload requests = string_map_workload();
  return std::make_unique<LogWitness>(seed, map, requests);
}

bool has_counters(const Params& params) {
  return custom_machine == nullptr && !has_model_workload() && !params.workload().map() &&
         !params.workload().records();
}

}  // namespace tally::sim
