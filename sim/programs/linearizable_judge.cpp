#include "sim/programs/linearizable_judge.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "sim/workload/counters.h"
#include "sim/world/run.h"

namespace tally::sim {
namespace {

// The faster checker of counters takes numbers.
Operation counter_operation_of(const ClientCall& call) {
  Operation operation;
  operation.client = call.id.lane;
  operation.sequence = call.id.sequence;
  operation.kind = call.is_read ? Operation::Kind::kGet : Operation::Kind::kAdd;
  operation.status = call.outcome();
  operation.counter = call.key;
  if (!call.is_read) operation.delta = whole_number_in(call.arguments[0]).value_or(0);
  operation.invoke_ns = call.invoke_time;
  operation.return_ns = call.return_time;
  if (call.result) operation.value = whole_number_in(*call.result).value_or(0);
  return operation;
}

}  // namespace

void judge_linearizable(const ClientModel& model, CallHistory history, Oracles& oracles,
                        RunResult& result) {
  std::ranges::stable_sort(history, {},
                           [](const Call& call) { return call.return_time.value_or(INT64_MAX); });
  for (ClientCall& call : history) {
    if (model.shape == ClientModel::Shape::kCounter)
      result.history.push_back(counter_operation_of(call));
    if (model.shape != ClientModel::Shape::kSet || !call.result) continue;
    std::vector<std::string> words = words_in(*call.result);
    std::ranges::sort(words);
    call.result = fmt::to_string(fmt::join(words, " "));
  }
  if (oracles.has_new_violation()) return;
  if (model.sequential != nullptr) return judge_calls(history, *model.sequential, oracles, result);
  if (auto found = disorder_in(result.history, result))
    oracles.violate(found->oracle, found->clause, found->message, found->operations);
}

}  // namespace tally::sim
