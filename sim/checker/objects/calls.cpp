#include "sim/checker/calls.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <memory>
#include <unordered_map>
#include <utility>

#include "core/check.h"
#include "core/text.h"
#include "sim/checker/counters/explain.h"
#include "sim/checker/html/html.h"
#include "sim/checker/objects/cell.h"
#include "sim/checker/objects/objects.h"
#include "sim/checker/orders/client_order.h"
#include "sim/checker/orders/decide.h"

namespace tally::sim {
namespace {

using checker::Answer;
using checker::Budget;
using checker::Machine;
using Verdict = CheckResult::Verdict;

// Runs a user's model for the search, and gives each state a number.
class ModelMachine final : public Machine {
 public:
  ModelMachine(const SequentialModel& model, std::span<const Call* const> calls,
               const std::string& first_state, Budget& budget)
      : model_(model), calls_(calls), budget_(budget) {
    initial = number_of(first_state);
    std::map<std::pair<std::string_view, std::vector<std::string>>, uint32_t> kinds;
    for (const Call* call : calls) {
      const auto next_kind = static_cast<uint32_t>(kinds.size());
      const auto kind = kinds.try_emplace({call->function, call->arguments}, next_kind).first;
      const bool is_read = model.is_read(*call);
      traits.push_back(
          {.kind = kind->second, .is_read = is_read, .is_blind = !is_read && !call->result});
    }
  }

  std::optional<State> step(State state, uint32_t op, bool is_answered) override {
    if (is_full) return std::nullopt;
    const Call& call = *calls_[op];
    std::string next = *states_[state];
    const std::string result = model_.execute(next, call);
    if (is_answered && call.result && result != *call.result) return std::nullopt;
    if (next == *states_[state]) return state;
    CHECK(!traits[op].is_read, "the model says that `{}` is a read, but it changes the state",
          model_.describe(call));
    return number_of(std::move(next));
  }

 private:
  State number_of(std::string state) {
    constexpr size_t kOverheadBytes = 112;  // of the two containers
    const auto found = numbers_.find(state);
    if (found != numbers_.end()) return found->second;
    if (!budget_.charge_memory(state.capacity() + kOverheadBytes)) {
      is_full = true;
      return 0;
    }
    states_.push_back(&numbers_.emplace(std::move(state), states_.size()).first->first);
    return states_.size() - 1;
  }

  const SequentialModel& model_;
  const std::span<const Call* const> calls_;
  Budget& budget_;
  std::unordered_map<std::string, State> numbers_;
  std::vector<const std::string*> states_;
};

// The calls with one key, without the failed ones, and the verdict on them.
struct Object {
  std::vector<const Call*> calls;
  checker::Decision decision;
  std::string limit;  // the limit that left it undecided
  uint64_t step_count = 0;
};

std::vector<Object> split_by_key(std::span<const Call> calls) {
  std::vector<Object> objects;
  std::unordered_map<std::string_view, size_t> object_of_key;
  for (const Call& call : calls) {
    if (call.status == Call::Status::kFailed) continue;
    const size_t number = object_of_key.try_emplace(call.key, objects.size()).first->second;
    if (number == objects.size()) objects.emplace_back();
    objects[number].calls.push_back(&call);
  }
  return objects;
}

// Executes the order that the search has found. Shares no code with the search.
void verify(const Object& object, const SequentialModel& model, std::string state,
            int64_t clock_error) {
  std::vector<bool> is_taken(object.calls.size());
  __int128 invoke_max = checker::kTimeMin;
  for (const uint32_t op : object.decision.ops) {
    const Call& call = *object.calls[op];
    CHECK(!is_taken[op], "the checker's own order has a call twice");
    is_taken[op] = true;
    const std::string result = model.execute(state, call);
    if (call.status == Call::Status::kOk) {
      CHECK(!call.result || result == *call.result, "the checker's own order gives another answer");
      CHECK(__int128{*call.return_time} + clock_error >= invoke_max,
            "the checker's own order contradicts the times");
    }
    invoke_max = std::max(invoke_max, __int128{call.invoke_time} - clock_error);
  }
  for (size_t op = 0; op < is_taken.size(); ++op) {
    CHECK(is_taken[op] || object.calls[op]->status != Call::Status::kOk,
          "the checker's own order lacks a call");
  }
}

checker::Decision decide_object(std::span<const Call* const> calls, const SequentialModel& model,
                                const std::string& first_state, const CheckOptions& options,
                                Budget& budget) {
  std::vector<checker::ClientOp> ops;
  ops.reserve(calls.size());
  for (const Call* call : calls) {
    ops.push_back({.client = call->client,
                   .invoke = call->invoke_time,
                   .ret = call->return_time.value_or(checker::kTimeMax),
                   .is_answered = call->status == Call::Status::kOk,
                   .is_continuation = call->is_continuation});
  }
  checker::Problem problem = to_problem(ops, options);
  const auto is_valid = [&](const checker::Decision& decision) {
    return decision.answer == Answer::kOk && keeps_chains(problem, decision.ops);
  };
  if (first_state.empty() && (&model == &set_model() || &model == &queue_model())) {
    const auto decide_quickly = [&](const checker::Problem& times) {
      return &model == &set_model() ? decide_set(calls, times) : decide_queue(calls, times, budget);
    };
    checker::Decision quick = decide_quickly(problem);
    if (quick.answer == Answer::kViolation || is_valid(quick)) return quick;
    if (quick.answer == Answer::kUndecided) return quick;
    quick = decide_quickly(to_problem(with_ties_broken(ops), {}));
    if (is_valid(quick)) return quick;
  }
  std::unique_ptr<Machine> machine;
  if (&model == &register_model() || &model == &kv_model()) {
    machine = make_cell_machine(calls, first_state, problem);
  } else if (&model == &mutex_model() && first_state == model.initial_state()) {
    machine = checker::make_mutex_machine(calls);
  } else {
    machine = std::make_unique<ModelMachine>(model, calls, first_state, budget);
  }
  problem.initial = machine->initial;
  checker::Decision decision = decide(*machine, problem, budget);
  CHECK(decision.answer != Answer::kOk || is_valid(decision),
        "the checker's own order swaps two calls of a client");
  return decision;
}

void judge(Object& object, const SequentialModel& model, const CheckOptions& options) {
  Budget budget(options);
  const std::string first_state = options.initial_state.value_or(model.initial_state());
  object.decision = decide_object(object.calls, model, first_state, options, budget);
  object.step_count = budget.spent_count();
  if (object.decision.answer == Answer::kUndecided) object.limit = budget.describe_limit_reached();
  if (object.decision.answer == Answer::kOk) {
    verify(object, model, first_state, options.max_clock_error_ns);
  }
  if (options.on_progress) options.on_progress(object.calls.size() - budget.reported_op_count(), 0);
}

void blame(const Object& object, std::span<const Call> calls, const SequentialModel& model,
           const CheckOptions& options, CheckResult& result) {
  std::vector<std::string> named;
  result.culprits.clear();
  for (const uint32_t op : object.decision.ops) {
    result.culprits.push_back(static_cast<size_t>(object.calls[op] - calls.data()));
    named.push_back(describe_call(calls, result.culprits.back(), model, options));
  }
  std::sort(result.culprits.begin(), result.culprits.end());
  const std::string& key = object.calls.front()->key;
  result.reason = (key.empty() ? "" : "Key " + checker::quoted(key) + ": ") +
                  describe_decision(object.decision, named, object.limit);
  result.verdict =
      object.decision.answer == Answer::kViolation ? Verdict::kViolation : Verdict::kUnknown;
  result.culprits_contradict = object.decision.is_contradiction;
}

}  // namespace

std::string SequentialModel::describe(const Call& call) const {
  std::string text = checker::abridged(call.function);
  for (const std::string& argument : call.arguments) text += " " + checker::abridged(argument);
  if (call.status != Call::Status::kOk || !call.result) return text;
  return text + " → " + checker::abridged(*call.result);
}

std::optional<std::string> call_error(const Call& call, const SequentialModel& model) {
  if (call.status == Call::Status::kOk && !call.return_time) {
    return "the call has an answer, but no return time";
  }
  if (call.status != Call::Status::kOk && call.result) {
    return "the call has a result, but its status is not ok";
  }
  if (call.return_time && *call.return_time < call.invoke_time) {
    return fmt::format("the call returns at {}, before it is invoked at {}", *call.return_time,
                       call.invoke_time);
  }
  return model.refusal(call);
}

CheckResult check_calls(std::span<const Call> calls, const SequentialModel& model,
                        const CheckOptions& options, const ForEach& for_each) {
  CHECK(calls.size() < ~uint32_t{0}, "{} calls", calls.size());
  CheckResult result;
  for (size_t i = 0; i < calls.size(); ++i) {
    const std::optional<std::string> error = call_error(calls[i], model);
    CHECK(!error, "call {}: {}", i, *error);
    if (calls[i].status != Call::Status::kFailed) ++result.op_count;
    if (calls[i].status == Call::Status::kUnknown && !model.is_read(calls[i])) {
      ++result.unknown_unused_count;
    }
  }
  std::vector<Object> objects = split_by_key(calls);
  for_each(objects.size(), [&](size_t number) {
    judge(objects[number], model, options);
    return options.judges_all_keys || objects[number].decision.answer != Answer::kViolation;
  });
  for (const Object& object : objects) {
    result.states_visited += object.step_count;
    const Answer answer = object.decision.answer;
    if (answer == Answer::kOk) continue;
    const bool is_bad = answer == Answer::kViolation;
    if (is_bad ? result.bad_keys.empty() : result.verdict == Verdict::kOk) {
      blame(object, calls, model, options, result);
    }
    (is_bad ? result.bad_keys : result.undecided_keys).push_back(object.calls.front()->key);
    if (is_bad && !options.judges_all_keys) break;  // the later keys may have been skipped
  }
  if (result.verdict != Verdict::kOk) return result;
  for (const Object& object : objects) {
    for (const uint32_t op : object.decision.ops) {
      result.linearization.push_back(static_cast<uint32_t>(object.calls[op] - calls.data()));
      if (object.calls[op]->status == Call::Status::kUnknown) ++result.unknown_used_count;
    }
  }
  result.unknown_unused_count -= result.unknown_used_count;
  return result;
}

std::string describe_call(const Call& call, const SequentialModel& model, TimeUnit unit) {
  return describe_call({&call, 1}, 0, model, {.time_unit = unit});
}

std::string describe_call(std::span<const Call> calls, size_t index, const SequentialModel& model,
                          const CheckOptions& options) {
  const Call& call = calls[index];
  const TimeUnit unit = options.time_unit;
  const bool is_unknown = call.status == Call::Status::kUnknown;
  return fmt::format(
      "client {}: {}{}, {}{}", checker::client_name(call.client, options),
      printable(model.describe(call)),
      is_unknown                             ? " (outcome unknown)"
      : call.status == Call::Status::kFailed ? " (failed)"
                                             : "",
      checker::describe_times(call.invoke_time, is_unknown ? std::nullopt : call.return_time, unit),
      checker::lines_after_times(index, options));
}

std::string calls_html(std::span<const Call> calls, const SequentialModel& model,
                       const CheckResult& result, const CheckOptions& options,
                       std::string_view title) {
  // The page takes the rows, the times and the colours from a History, and the words from Captions.
  History outline(calls.size());
  for (size_t i = 0; i < calls.size(); ++i) {
    const Call& call = calls[i];
    Operation& op = outline[i];
    op.client = call.client;
    op.counter = call.key;
    op.kind = model.is_read(call) ? Operation::Kind::kGet : Operation::Kind::kAdd;
    if (call.status == Call::Status::kUnknown) op.status = Operation::Status::kUnknown;
    if (call.status == Call::Status::kFailed) op.status = Operation::Status::kFailed;
    op.invoke_ns = call.invoke_time;
    op.return_ns = call.return_time;
  }
  const Captions captions{
      .label = [&](size_t i) { return printable(model.describe(calls[i])); },
      .details = [&](size_t i) { return describe_call(calls, i, model, options); }};
  return check_html(outline, result, options, title, &captions);
}

}  // namespace tally::sim
