#include "sim/programs/models/order.h"

#include "sim/workload/counters.h"

namespace tally::sim {

Checked checked_from(const CheckResult& result) {
  if (result.verdict != CheckResult::Verdict::kViolation) return {.doubt = result.reason};
  return {{{.oracle = Oracle::kLinearizability,
            .rule = kNoOrder,
            .message = result.reason,
            .calls = result.culprits,
            .quotes = Finding::Quotes::kNone}}};
}

Checked check_order(const CallHistory& history, const SequentialModel& model) {
  Checked checked = checked_from(check_order_of(history, model));
  checked.vacuity = lack_of_answers_in(history);
  return checked;
}

Checked check_order(const History& counters) {
  CheckResult result = check_history(counters, CheckOptions{});
  result.reason = spell_out_operations(result.reason, counters, result.culprits);
  return checked_from(result);
}

}  // namespace tally::sim
