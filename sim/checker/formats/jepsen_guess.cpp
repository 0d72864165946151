#include "sim/checker/formats/jepsen_guess.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "core/user_text.h"

namespace tally::sim::checker {
namespace {

bool has_pair_shape(const JepsenOp& op) {
  if (op.input.is_nil()) return !op.is_ok() || op.output.is_pair();
  return op.input.is_pair() && (op.function != "cas" || op.input.items[1].is_pair());
}

// Returns true if the operation makes sense only if its value is [key value].
bool shows_pair(const JepsenOp& op) {
  if (!op.input.is_pair()) return false;
  const Datum& value = op.input.items[1];
  if (op.function == "cas") return false;
  if (op.function == "append") return true;
  return value.is_nil() && op.function != "write" && op.function != "put" && op.function != "add" &&
         op.function != "enqueue";
}

// Returns true if it is more likely than not.
bool suggests_pair(const JepsenOp& op) {
  if (!op.input.is_pair()) return false;
  return op.is_read() || (op.function == "cas" && !op.input.items[0].is_pair());
}

bool guess_pairs(const JepsenOps& read, const ReadOptions& options, JepsenHistory& history) {
  const std::vector<JepsenOp>& ops = read.ops;
  if (std::ranges::any_of(ops, [](const JepsenOp& op) { return op.key.has_value(); })) return false;
  if (std::ranges::any_of(ops, shows_pair)) return true;
  const auto has_pair = [](const JepsenOp& op) { return op.input.is_pair(); };
  if (!std::ranges::all_of(ops, has_pair_shape) || std::ranges::none_of(ops, has_pair))
    return false;
  if (std::ranges::any_of(ops, suggests_pair)) return true;
  if (std::ranges::any_of(ops, [](const JepsenOp& op) { return op.function == "add"; })) {
    // A read of a set of pairs is a list of pairs.
    return std::ranges::none_of(ops, [](const JepsenOp& op) {
      return op.is_read() && op.output.is_pair() && op.output.items[0].is_pair();
    });
  }
  // One object that holds pairs is the stricter reading, so only a violation leaves a doubt.
  OtherReading& other = history.other_readings.emplace_back(OtherReading{
      .options = options,
      .advice = "every value is a pair, and the verdict depends on whether it means [key value]; "
                "give --keys pairs or --keys none",
      .is_as_likely = true});
  other.options.has_pair_keys = true;
  return false;
}

void unwrap_pairs(JepsenOps& read) {
  for (JepsenOp& op : read.ops) {
    if (!has_pair_shape(op) || op.key) {
      return read.fail(op.invoked.line,
                       fmt::format("the :value {} is not [key value]; if the values have no keys, "
                                   "give --keys none",
                                   excerpt(op.input.canonical())));
    }
    for (Datum* value : {&op.input, &op.output}) {
      if (!value->is_pair()) continue;
      const std::string key = value->items[0].canonical();
      if (op.key && op.key->canonical() != key) {
        if (!op.is_ok()) continue;  // the value of a failure can be its error
        return read.fail(op.completed->line, other_key_error(op, value->items[0]));
      }
      op.key = std::move(value->items[0]);
      Datum inner = std::move(value->items[1]);
      *value = std::move(inner);
    }
  }
}

// Both a counter and a set have add and read.
ModelKind counter_or_set(JepsenOps& read) {
  std::set<std::pair<std::string, int64_t>> amounts;
  bool has_repeats = false;
  for (const JepsenOp& op : read.ops) {
    if (!op.is_read() || !op.is_ok() || op.output.is_nil()) continue;
    return op.output.is_collection() ? ModelKind::kSet : ModelKind::kCounter;
  }
  for (const JepsenOp& op : read.ops) {
    if (op.function != "add" || op.input.is_nil()) continue;
    if (!op.input.integer()) return ModelKind::kSet;
    if (op.returns_other_number()) return ModelKind::kCounter;
    const std::string key = op.key ? op.key->canonical() : "";
    has_repeats = has_repeats || !amounts.emplace(key, *op.input.integer()).second;
  }
  if (!has_repeats && std::ranges::any_of(read.ops, &JepsenOp::is_ok)) {
    read.fail(read.ops.front().invoked.line,
              "no read shows whether the adds go to a counter or to a set; give --model");
  }
  return ModelKind::kCounter;
}

// Returns `cell`, which is a register or a map. But if single values go in and only collections
// come out, the object probably collects them.
ModelKind unless_it_collects(ModelKind cell, JepsenOps& read, const ReadOptions& options) {
  const JepsenOp* example = nullptr;
  for (const JepsenOp& op : read.ops) {
    const auto has_parts = [](const Datum& value) {
      return value.is_collection() || value.kind == Datum::Kind::kMap;
    };
    if (!op.is_read()) {
      if (has_parts(op.input) || (op.is_ok() && has_parts(op.output))) return cell;
    } else if (op.is_ok() && !op.output.is_nil()) {
      if (!has_parts(op.output)) return cell;
      if (example == nullptr) example = &op;
    }
  }
  if (example != nullptr && !options.has_first_value) {
    read.fail(
        example->completed->line,
        fmt::format("single values are written, but reads give collections such as {}; give "
                    "--model set or --model {}. For lists and banks, use Elle",
                    excerpt(example->output.canonical()), kModelNames[static_cast<size_t>(cell)]));
  }
  return cell;
}

}  // namespace

void separate_keys(JepsenOps& read, const ReadOptions& options, JepsenHistory& history) {
  const bool has_pairs =
      options.has_pair_keys ? *options.has_pair_keys : guess_pairs(read, options, history);
  if (has_pairs) unwrap_pairs(read);
  const auto keyed = std::ranges::find_if(read.ops, [](const auto& op) { return !!op.key; });
  if (keyed == read.ops.end()) return;
  history.key_origin = has_pairs ? "[key value]" : ":key";
  for (JepsenOp& op : read.ops) {
    if (op.key) continue;
    if (op.outcome != JepsenOp::Outcome::kFail && (op.is_ok() || !op.is_read())) {
      return read.fail(op.invoked.line, fmt::format("the operation has no key, but that of line {} "
                                                    "has one",
                                                    keyed->invoked.line));
    }
    op.key = keyed->key;  // it says nothing about any key
  }
}

ModelKind guess_model(JepsenOps& read, const ReadOptions& options) {
  bool has_gets = false;
  bool has_cas = false;
  for (const JepsenOp& op : read.ops) {
    const std::string& f = op.function;
    if (f == "add") return counter_or_set(read);
    if (f == "put" || f == "append") return unless_it_collects(ModelKind::kKv, read, options);
    if (f == "write") return unless_it_collects(ModelKind::kRegister, read, options);
    if (f == "acquire" || f == "release" || f == "lock" || f == "unlock") return ModelKind::kMutex;
    if (f == "enqueue" || f == "dequeue" || f == "drain") return ModelKind::kQueue;
    has_gets = has_gets || f == "get";
    has_cas = has_cas || f == "cas";
    if (op.is_read() || f == "cas") continue;
    read.fail(op.invoked.line, fmt::format("no model has the operation {}; the models are counter, "
                                           "register, kv, mutex, set and queue",
                                           excerpt(f)));
  }
  for (const JepsenOp& op : read.ops) {
    if (has_cas || !op.is_ok() || op.output.is_nil()) continue;
    const bool is_plain = op.output.items.empty() && (has_gets || options.has_first_value);
    if (is_plain) continue;
    read.fail(op.completed->line,
              fmt::format("the history has only reads, such as this one of {}, which do not show "
                          "the model; give --model and --initial{}",
                          excerpt(op.output.canonical()),
                          op.output.items.empty() ? "" : ". For a bank's transactions, use Elle"));
    break;
  }
  return has_gets ? ModelKind::kKv : ModelKind::kRegister;
}

}  // namespace tally::sim::checker
