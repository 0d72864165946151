#include "sim/checker/orders/budget.h"

#include <fmt/format.h>

#include "core/text.h"

namespace tally::sim::checker {

std::string Budget::describe_limit_reached() const {
  if (out_of_memory_) {
    return fmt::format("the search reached its memory limit ({} MB) after {}",
                       options_.memory_bytes >> 20, counted(spent_count_, "state"));
  }
  return fmt::format("the search used up its budget of {}", counted(options_.budget, "state"));
}

void Budget::report() {
  if (options_.on_progress) {
    options_.on_progress(finished_op_count_ - reported_op_count_,
                         spent_count_ - reported_state_count_);
  }
  reported_op_count_ = finished_op_count_;
  reported_state_count_ = spent_count_;
}

}  // namespace tally::sim::checker
