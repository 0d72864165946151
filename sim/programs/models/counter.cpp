// The model "counter": `add KEY NUMBER` and `get KEY` both answer with the value.
#include <algorithm>

#include "core/integers.h"
#include "sim/programs/models/order.h"
#include "sim/workload/counters.h"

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
  if (!call.is_read) operation.delta = whole_integer<int64_t>(call.arguments[0]).value_or(0);
  operation.invoke_ns = call.invoke_time;
  operation.return_ns = call.return_time;
  if (call.result) operation.value = whole_integer<int64_t>(*call.result).value_or(0);
  return operation;
}

History operations_of(const CallHistory& history) {
  History all;
  for (const ClientCall& call : history) all.push_back(counter_operation_of(call));
  return all;
}

class CounterModel final : public ClusterModel {
 public:
  explicit CounterModel(const ModelOptions& chosen)
      : ClusterModel(chosen, {{Oracle::kLinearizability}}) {}

  Requests requests() const override { return counter_requests(); }
  std::string template_error(const std::string& /*sample*/) const override {
    return "the linearizable counter takes no `request`";
  }

  std::optional<std::string> expected_instead(const ClientCall& call, const std::string& answer,
                                              const std::string* /*letters*/) const override {
    const bool needs_no_value = options().is_eventual && call.function == "add" && answer == "ok";
    if (whole_integer<int64_t>(answer) || needs_no_value) return std::nullopt;
    return "the value of the counter";
  }

  JepsenForm jepsen_form(const ClientCall& call) const override {
    JepsenForm form = ClusterModel::jepsen_form(call);
    if (!only_reads(call)) form.ended = form.invoked;
    return form;
  }

  History counter_history(const CallHistory& history) const override {
    History all = operations_of(history);
    std::ranges::stable_sort(
        all, {}, [](const Operation& one) { return one.return_ns.value_or(INT64_MAX); });
    return all;
  }

  std::vector<RedisCommand> redis_commands(const ClientCall& call) const override {
    return {only_reads(call) ? RedisCommand{"GET", call.key}
                             : RedisCommand{"INCRBY", call.key, call.arguments[0]}};
  }
  std::string redis_answer(const ClientCall& /*call*/, const RespReply& reply) const override {
    return reply.type == '_' ? "0" : reply.text;
  }

  Checked check(const CallHistory& history, const Circumstances& /*circumstances*/) const override {
    const History counters = operations_of(history);
    CheckResult result = check_history(counters, CheckOptions{});
    const FailureText text = spell_out_operations(result, counters);
    result.reason = text.text();
    Checked checked = name_disorder(result, counters, history);
    for (Finding& finding : checked.findings) {
      if (finding.message == result.reason) finding.message = text;
    }
    return checked;
  }
};

}  // namespace

std::unique_ptr<ClusterModel> make_counter(const ModelOptions& options) {
  return std::make_unique<CounterModel>(options);
}

}  // namespace tally::sim
