#include "sim/checker/jepsen.h"

#include <fmt/format.h>

#include <algorithm>
#include <unordered_map>
#include <utility>

#include "core/user_text.h"
#include "sim/checker/jepsen_events.h"

namespace tally::sim {
namespace {

using checker::Datum;
using checker::JepsenOp;
using Outcome = JepsenOp::Outcome;
using Ops = std::vector<JepsenOp>;
using Error = std::optional<std::string>;

bool is_read(const JepsenOp& op) { return op.function == "read" || op.function == "get"; }

ModelKind guess_model(const Ops& ops) {
  for (const JepsenOp& op : ops) {
    if (op.function == "add") return ModelKind::kCounter;
    if (op.function == "put" || op.function == "append") return ModelKind::kKv;
    if (op.function == "write") return ModelKind::kRegister;
  }
  const bool has_gets =
      std::any_of(ops.begin(), ops.end(), [](const JepsenOp& op) { return op.function == "get"; });
  return has_gets ? ModelKind::kKv : ModelKind::kRegister;
}

// A test with independent keys wraps each value as [key value]. The invocation of a read shows
// this, because it has no value of its own.
void unwrap_keys(Ops& ops) {
  bool is_shown = false;
  for (const JepsenOp& op : ops) {
    if (op.key || !op.input.is_pair()) return;
    const bool is_cas = op.function == "cas";
    if (is_cas && !op.input.items[1].is_pair()) return;
    is_shown = is_shown || is_read(op) || op.function == "add" || op.function == "append" ||
               (is_cas && !op.input.items[0].is_pair());
  }
  if (!is_shown) return;
  for (JepsenOp& op : ops) {
    op.key = checker::key_text(op.input.items[0]);
    for (Datum* value : {&op.input, &op.output}) {
      if (!value->is_pair()) continue;
      Datum inner = std::move(value->items[1]);
      *value = std::move(inner);
    }
  }
}

// Fills in what does not depend on the model.
Call to_call(JepsenOp& op) {
  Call call{.client = op.process,
            .key = std::move(op.key).value_or(""),
            .function = op.function,
            .status = op.outcome == Outcome::kOk     ? Call::Status::kOk
                      : op.outcome == Outcome::kFail ? Call::Status::kFailed
                                                     : Call::Status::kUnknown,
            .invoke_time = op.invoked.time};
  if (op.completed) call.return_time = op.completed->time;
  return call;
}

Error add_cell_call(JepsenOp& op, bool is_map, JepsenHistory& history) {
  const auto text_of = [&](Datum& value) {
    if (!is_map) return value.canonical();
    if (value.kind == Datum::Kind::kNil) return std::string();
    return value.kind == Datum::Kind::kString ? std::move(value.text) : value.canonical();
  };
  Call& call = history.calls.emplace_back(to_call(op));
  if (is_read(op)) {
    if (op.outcome == Outcome::kOk) call.result = text_of(op.output);
  } else if (op.function == "cas") {
    if (!op.input.is_pair()) {
      return fmt::format("the :value of a cas is [old new], not {}", excerpt(op.input.canonical()));
    }
    const bool is_false = op.outcome == Outcome::kFail && !op.has_error &&
                          op.output.canonical() == op.input.canonical();
    if (is_false) call.status = Call::Status::kOk;
    if (call.status == Call::Status::kOk) call.result = is_false ? "false" : "true";
    for (Datum& item : op.input.items) call.arguments.push_back(text_of(item));
  } else if (op.function == "append" && is_map && op.input.kind != Datum::Kind::kString) {
    return fmt::format("the :value of an append is a string, not {}",
                       excerpt(op.input.canonical()));
  } else {
    call.arguments.push_back(text_of(op.input));
  }
  return call_error(call, *history.model);
}

// Turns operations into those of a counter.
class CounterAdder {
 public:
  // The :ok of an add usually repeats the amount. If one has another number, all give the new
  // value.
  explicit CounterAdder(const Ops& ops)
      : adds_return_values_(std::any_of(ops.begin(), ops.end(), [](const JepsenOp& op) {
          return op.function == "add" && op.outcome == Outcome::kOk && op.output.integer() &&
                 op.output.integer() != op.input.integer();
        })) {}

  Error add(JepsenOp& op, History& history) {
    if (op.function != "add" && !is_read(op)) {
      return fmt::format("a counter has add and read, but no {}", excerpt(op.function));
    }
    Operation& added = history.emplace_back();
    added.client = op.process;
    added.sequence = static_cast<uint64_t>(op.invoked.event);
    added.counter = std::move(op.key).value_or("counter");
    added.status = op.outcome == Outcome::kOk     ? Operation::Status::kOk
                   : op.outcome == Outcome::kFail ? Operation::Status::kFailed
                                                  : Operation::Status::kUnknown;
    added.invoke_ns = op.invoked.time;
    if (op.completed) added.return_ns = op.completed->time;
    const auto [last_return, is_first] = last_returns_.try_emplace(op.process);
    if (!is_first && added.invoke_ns < last_return->second) {
      return fmt::format("process {} invokes this operation at {}, before its last returned at {}",
                         op.process, added.invoke_ns, last_return->second);
    }
    last_return->second = added.return_ns.value_or(0);
    if (is_read(op)) {
      added.kind = Operation::Kind::kGet;
    } else if (!op.input.integer()) {
      return not_a_number("adds", op.input);
    } else {
      added.delta = *op.input.integer();
    }
    if (op.outcome != Outcome::kOk) return std::nullopt;
    // A database answers nil for a counter that it has not created yet.
    if (is_read(op) && op.output.kind != Datum::Kind::kNil && !op.output.integer()) {
      return not_a_number("reads", op.output);
    }
    added.has_value = is_read(op) || (adds_return_values_ && op.output.integer());
    if (added.has_value) added.value = op.output.integer().value_or(0);
    return std::nullopt;
  }

 private:
  static std::string not_a_number(std::string_view verb, const Datum& value) {
    return fmt::format("the operation {} {}, but a counter holds integers of 64 bits", verb,
                       excerpt(value.canonical()));
  }

  const bool adds_return_values_;
  std::unordered_map<uint64_t, int64_t> last_returns_;  // by process
};

// Calls `add` for each operation, and stops at the first error.
void convert(checker::JepsenOps& read, std::string_view file_name, JepsenHistory& history,
             const std::function<Error(JepsenOp&)>& add) {
  history.time_unit = read.unit;
  for (size_t i = 0; i < read.ops.size() && read.error.empty(); ++i) {
    read.error = add(read.ops[i]).value_or("");
    read.error_line = read.ops[i].invoked.line;
  }
  if (read.error.empty()) return;
  history.error = fmt::format("{}:{}: {}", file_name, read.error_line, read.error);
}

}  // namespace

JepsenHistory parse_jepsen(std::string_view text, std::string_view file_name,
                           std::optional<ModelKind> kind, const JepsenProgress& on_progress) {
  checker::JepsenOps read = checker::read_jepsen_ops(text, on_progress);
  if (!kind) kind = guess_model(read.ops);
  unwrap_keys(read.ops);
  JepsenHistory history;
  if (kind == ModelKind::kCounter) {
    CounterAdder adder(read.ops);
    history.counters.reserve(read.ops.size());
    convert(read, file_name, history,
            [&](JepsenOp& op) { return adder.add(op, history.counters); });
    return history;
  }
  const bool is_map = kind == ModelKind::kKv;
  history.model = is_map ? &kv_model() : &register_model();
  history.calls.reserve(read.ops.size());
  convert(read, file_name, history,
          [&](JepsenOp& op) { return add_cell_call(op, is_map, history); });
  return history;
}

JepsenHistory parse_jepsen(std::string_view text, std::string_view file_name,
                           const SequentialModel& model) {
  checker::JepsenOps read = checker::read_jepsen_ops(text, {});
  JepsenHistory history;
  history.model = &model;
  convert(read, file_name, history, [&](JepsenOp& op) {
    Call& call = history.calls.emplace_back(to_call(op));
    if (op.input.kind == Datum::Kind::kList) {
      for (const Datum& item : op.input.items) call.arguments.push_back(item.canonical());
    } else if (op.input.kind != Datum::Kind::kNil) {
      call.arguments.push_back(op.input.canonical());
    }
    if (op.outcome == Outcome::kOk) call.result = op.output.canonical();
    return call_error(call, model);
  });
  return history;
}

}  // namespace tally::sim
