#include "sim/programs/findings/instances.h"

#include <algorithm>

namespace tally::sim {

int64_t broken_at_ns(const Finding& finding, const CallHistory& history) {
  // A request without an answer shows nothing, so its end counts only if there is no other.
  std::optional<std::pair<bool, int64_t>> last;
  for (const size_t index : finding.shown_by ? std::vector{*finding.shown_by} : finding.calls) {
    const ClientCall& call = history[index];
    last = std::max(last, std::optional(std::pair(call.status != Call::Status::kUnknown,
                                                  call.return_time.value_or(INT64_MAX))));
  }
  return last ? last->second : INT64_MAX;
}

bool harms_late_write(const Finding& finding, const CallHistory& history) {
  return finding.write && history[*finding.write].follows_healing;
}

void Instances::add(Finding finding) {
  const auto alike = std::ranges::find_if(all_, [&](const Finding& one) {
    return one.rule == finding.rule && one.symptom == finding.symptom &&
           one.anomaly == finding.anomaly && one.rival == finding.rival &&
           harms_late_write(one, history_) == harms_late_write(finding, history_);
  });
  if (alike == all_.end()) return all_.push_back(std::move(finding));
  if (broken_at_ns(finding, history_) < broken_at_ns(*alike, history_)) *alike = std::move(finding);
}

}  // namespace tally::sim
