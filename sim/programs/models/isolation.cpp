#include "sim/programs/models/isolation.h"

#include <fmt/format.h>

namespace tally::sim {
namespace {

Finding finding_of(const Anomaly& anomaly, const TransactionHistory& history,
                   const CallHistory& calls) {
  Finding finding{.oracle = Oracle::kIsolation,
                  .rule = anomaly.name,
                  .message = anomaly.summary,
                  .calls = anomaly.transactions,
                  .quotes = Finding::Quotes::kNone,
                  .cycle = anomaly.cycle};
  for (size_t number = 0; const size_t index : anomaly.transactions) {
    const ClientCall& call = calls[index];
    const std::string begin = ms_text(call.invoke_time);
    finding.message += fmt::format(
        ". T{} is client {}'s {} ({} ms)", ++number, call.client, history.text_of(index),
        call.return_time ? begin + " to " + ms_text(*call.return_time) : "from " + begin);
  }
  for (const CycleLink& link : anomaly.cycle) finding.message += ". " + link.reason;
  return finding;
}

}  // namespace

Checked check_transactions(const TransactionHistory& history, const CallHistory& calls,
                           const ModelOptions& options) {
  const IsolationResult found = check_isolation(history, {.isolation = options.isolation});
  if (found.repeater)
    return {.limit = "each item of a list must be unique, but this repeats one: " +
                     calls[*found.repeater].request};
  Checked checked;
  if (!found.doubt.empty()) checked.doubt = "the appends that no read shows have too many orders";
  for (const Anomaly& anomaly : found.anomalies)
    checked.findings.push_back(finding_of(anomaly, history, calls));
  return checked;
}

}  // namespace tally::sim
