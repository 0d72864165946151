#include "sim/workload/calls/call_history.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/text.h"
#include "sim/checker/objects/cell.h"
#include "sim/world/run.h"

namespace tally::sim {

// Commands such as `put` answer the same in every state, so only queries show a lost write.
std::string lack_of_answers_in(const CallHistory& history) {
  constexpr size_t kQueryCountMin = 5;  // fewer may all fail by chance
  size_t query_count = 0;
  for (const ClientCall& call : history) {
    if (call.is_read && call.result) return {};
    if (call.is_read) ++query_count;
  }
  if (query_count < kQueryCountMin) return {};
  return fmt::format("none of the clients' {} queries got a value", query_count);
}

Operation::Status ClientCall::outcome() const {
  if (is_refused) return Operation::Status::kRejected;
  if (status == Status::kFailed) return Operation::Status::kFailed;
  return is_answered() ? Operation::Status::kOk : Operation::Status::kUnknown;
}

CheckResult check_order_of(const CallHistory& history, const SequentialModel& model) {
  std::vector<Call> calls;
  for (const ClientCall& call : history) {
    calls.push_back(call);
    if (call.is_read && !call.is_answered()) calls.back().status = Call::Status::kFailed;
  }
  CheckOptions options;
  options.budget = 5'000'000;  // a sweep stops a run that takes too long, and a verdict is better
  CheckResult checked = check_calls(calls, model, options);
  if (checked.verdict == CheckResult::Verdict::kOk) return checked;
  std::ranges::stable_sort(checked.culprits, {}, [&](size_t i) { return calls[i].invoke_time; });
  std::string text = checked.reason.substr(0, checked.reason.find('\n'));
  for (const size_t index : checked.culprits) {
    const Call& call = calls[index];
    text +=
        fmt::format("{} client {}'s {} ({} to {} ms)", index == checked.culprits.front() ? "" : ";",
                    call.client, model.describe(call), ms_text(call.invoke_time),
                    ms_text(call.return_time.value_or(0)));
  }
  checked.reason = printable(text);
  return checked;
}

void judge_calls(const CallHistory& history, const SequentialModel& model, Oracles& oracles,
                 RunResult& result) {
  const CheckResult checked = check_order_of(history, model);
  if (checked.verdict == CheckResult::Verdict::kUnknown)
    return result.set_verdict(RunResult::Verdict::kUndecided, checked.reason);
  if (checked.verdict == CheckResult::Verdict::kOk) {
    if (const std::string lack = lack_of_answers_in(history); !lack.empty())
      result.set_verdict(RunResult::Verdict::kVacuous, lack);
    return;
  }
  std::vector<InvolvedRequest> involved;
  for (const size_t index : checked.culprits) {
    const ClientCall& call = history[index];
    involved.push_back(
        {static_cast<uint32_t>(call.client), call.invoke_time, call.return_time, call.request});
  }
  oracles.violate(Oracle::kLinearizability, "no order explains what clients saw", checked.reason,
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
