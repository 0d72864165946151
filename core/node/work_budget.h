// WorkBudget limits how long one wake-up calls the state machine. The event loop also sends the
// heartbeats of all groups, so what is left over waits for the next wake-up.
#pragma once

#include "core/env.h"
#include "core/types.h"

namespace tally {

// A call of the state machine.
struct TimedCall {
  Duration time = {};
  LogIndex entry = {};  // 0: it was a query
};

class WorkBudget {
 public:
  // REQUIRES: `clock` outlives this object.
  WorkBudget(Clock& clock, Duration size) : clock_(clock), size_(size) {}

  void renew() {
    spent_ = {};
    longest_ = {};
    is_spent_ = false;
  }
  // Even a budget of 0 is enough for one call.
  bool is_spent() const { return is_spent_; }
  template <class Call>
  auto spend(LogIndex entry, const Call& call) {
    const Time begun = clock_.now();
    const auto result = call();
    const Duration time = clock_.now() - begun;
    if (time > longest_.time) longest_ = {time, entry};
    spent_ += time;
    is_spent_ = spent_ >= size_;
    return result;
  }
  const TimedCall& longest_call() const { return longest_; }

 private:
  Clock& clock_;
  const Duration size_;
  Duration spent_{};
  TimedCall longest_;
  bool is_spent_ = false;
};

}  // namespace tally
