#include "sim/programs/findings/instances.h"

#include <algorithm>

namespace tally::sim {

int64_t broken_at_ns(const Finding& finding, const CallHistory& history) {
  std::optional<int64_t> last;
  for (const size_t index : finding.shown_by ? std::vector{*finding.shown_by} : finding.calls) {
    // A request without an answer shows nothing, however long its client has waited.
    if (history[index].status != Call::Status::kUnknown)
      last = std::max(last, history[index].return_time);
  }
  return last.value_or(INT64_MAX);
}

bool harms_late_write(const Finding& finding, const CallHistory& history) {
  return finding.write && history[*finding.write].follows_healing;
}

void Instances::add(Finding finding) {
  const auto alike = std::ranges::find_if(all_, [&](const Finding& one) {
    return one.rule == finding.rule && one.symptom == finding.symptom &&
           one.anomaly == finding.anomaly && one.rival == finding.rival &&
           one.former_clauses == finding.former_clauses &&
           harms_late_write(one, history_) == harms_late_write(finding, history_);
  });
  if (alike == all_.end()) return all_.push_back(std::move(finding));
  if (broken_at_ns(finding, history_) < broken_at_ns(*alike, history_)) *alike = std::move(finding);
}

}  // namespace tally::sim
