#include "sim/checker/budget.h"

#include <fmt/format.h>

namespace tally::sim::checker {

std::string Budget::describe_limit_reached() const {
  if (out_of_memory_) {
    return fmt::format("the search reached its memory limit ({} MB) after {} state{}",
                       options_.memory_bytes >> 20, spent_count_, spent_count_ == 1 ? "" : "s");
  }
  return fmt::format("the search used up its budget of {} state{}", options_.budget,
                     options_.budget == 1 ? "" : "s");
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
