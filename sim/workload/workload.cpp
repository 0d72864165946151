#include "sim/workload/workload.h"

#include "core/records/records.h"
#include "sim/workload/counters.h"
#include "sim/workload/log_witness.h"
#include "sim/workload/records.h"
#include "sim/workload/string_map.h"

namespace tally::sim {
namespace {

// The arguments that were passed to set_state_machine(). Both are null until it is called.
const StateMachine* own_machine = nullptr;
const SimpleWorkload* own_requests = nullptr;

}  // namespace

void set_state_machine(const StateMachine& machine, const SimpleWorkload& requests) {
  own_machine = &machine;
  own_requests = &requests;
}

std::unique_ptr<Workload> make_workload(uint64_t seed, const Params& params) {
  if (own_machine != nullptr) {
    return std::make_unique<LogWitness>(seed, *own_machine, *own_requests);
  }
  if (has_counters(params)) return std::make_unique<CounterWorkload>(seed, params);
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
  return own_machine == nullptr && !params.workload().map() && !params.workload().records();
}

}  // namespace tally::sim
