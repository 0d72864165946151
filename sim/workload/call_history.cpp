#include "sim/workload/call_history.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/text.h"
#include "sim/checker/cell.h"
#include "sim/world/run.h"

namespace tally::sim {
namespace {

// Commands such as `put` answer the same in every state, so only queries show a lost write.
void check_for_answered_query(const CallHistory& history, RunResult& result) {
  constexpr size_t kQueryCountMin = 5;  // fewer may all fail by chance
  size_t query_count = 0;
  for (const ClientCall& call : history) {
    if (call.is_read && call.result) return;
    if (call.is_read) ++query_count;
  }
  if (query_count < kQueryCountMin) return;
  result.set_verdict(RunResult::Verdict::kVacuous,
                     fmt::format("none of the clients' {} queries got a value", query_count));
}

}  // namespace

Operation::Status ClientCall::outcome() const {
  if (is_refused) return Operation::Status::kRejected;
  if (status == Status::kFailed) return Operation::Status::kFailed;
  return is_answered() ? Operation::Status::kOk : Operation::Status::kUnknown;
}

void judge_calls(const CallHistory& history, const SequentialModel& model, Oracles& oracles,
                 RunResult& result) {
  std::vector<Call> calls;
  for (const ClientCall& call : history) {
    calls.push_back(call);
    if (call.is_read && !call.is_answered()) calls.back().status = Call::Status::kFailed;
  }
  CheckOptions options;
  options.budget = 5'000'000;  // a sweep stops a run that takes too long, and a verdict is better
  CheckResult checked = check_calls(calls, model, options);
  if (checked.verdict == CheckResult::Verdict::kOk)
    return check_for_answered_query(history, result);
  std::ranges::stable_sort(checked.culprits, {}, [&](size_t i) { return calls[i].invoke_time; });
  std::string text = checked.reason.substr(0, checked.reason.find('\n'));
  std::vector<InvolvedRequest> involved;
  for (const size_t index : checked.culprits) {
    const Call& call = calls[index];
    text += fmt::format("{} client {}'s {} ({} to {} ms)", involved.empty() ? "" : ";", call.client,
                        model.describe(call), ms_text(call.invoke_time),
                        ms_text(call.return_time.value_or(0)));
    involved.push_back({static_cast<uint32_t>(call.client), call.invoke_time, call.return_time,
                        history[index].request});
  }
  if (checked.verdict != CheckResult::Verdict::kViolation)
    return result.set_verdict(RunResult::Verdict::kUndecided, printable(text));
  oracles.violate(Oracle::kLinearizability, "no order explains what clients saw", printable(text),
                  {}, std::move(involved));
}

void add_calls_to(Story& story, CallHistory history) {
  std::ranges::stable_sort(history, {}, &Call::invoke_time);
  for (const ClientCall& call : history) {
    story.add_request({.lane = call.id.lane,
                       .is_read = call.is_read,
                       .status = call.outcome(),
                       .begin_ns = call.invoke_time,
                       .end_ns = call.return_time,
                       .text = call.request,
                       .answer = call.result ? answer_text(*call.result) : ""});
  }
}

std::string answer_text(std::string_view answer) { return '"' + checker::abridged(answer) + '"'; }

}  // namespace tally::sim
