// KeyWindow moves the keys of drawn requests on, as Params.workload.requests_per_key says.
#pragma once

#include <cstdint>
#include <map>

#include "sim/world/workload.h"

namespace tally::sim {

class KeyWindow {
 public:
  // The first call for each operation must come when it begins. Later ones give the same keys.
  void move(const OperationId& id, int64_t requests_per_key, ClientOperation& operation);

 private:
  std::map<OperationId, int64_t> ordinals_;
};

}  // namespace tally::sim
