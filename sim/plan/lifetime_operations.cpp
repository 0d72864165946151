#include "sim/plan/lifetime_operations.h"

#include "core/counter/change.h"
#include "core/counter/counters.h"
#include "core/counter/operations.h"
#include "core/packed.h"

namespace tally::sim {

bool is_for_window(std::string_view command) {
  return take_operation_name(command).value_or("").starts_with(kWindowPrefix);
}

std::string lifetime_operation_error(const ClientOperation& operation) {
  const std::string& request = operation.request();
  std::string_view rest = request;
  bool is_valid = false;
  if (!operation.get()) {
    is_valid = Counters().command_error(request).empty() && is_for_window(request) &&
               take_operation_name(rest) && rest.empty();
  } else if (request == lifetimes_query(kWindowPrefix, {})) {
    is_valid = true;
  } else {
    PackedReader reader(request);
    const std::string_view name = reader.text();
    is_valid =
        reader.is_complete() && name.starts_with(kWindowPrefix) && counter_name_error(name).empty();
  }
  return is_valid
             ? ""
             : "has a wrong request: workload.map is false, so the run has counters, which take "
               "only 'add NAME NUMBER' and 'get NAME'";
}

}  // namespace tally::sim
