#include "sim/checker/formats/first_value.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/user_text.h"
#include "sim/checker/formats/edn.h"
#include "sim/checker/orders/model.h"

namespace tally::sim {
namespace {

constexpr size_t kFirstValuesMax = 8;

void propose_value(std::string value, std::vector<std::string>& values) {
  if (values.size() == kFirstValuesMax || std::ranges::count(values, value) > 0) return;
  values.push_back(std::move(value));
}

std::string edn_string(std::string text) {
  return checker::Datum{.kind = checker::Datum::Kind::kString, .text = std::move(text)}.canonical();
}

// Only a call that begins before any other has shown or set the value can see the first one.
std::vector<std::string> first_cell_values(const JepsenHistory& history, std::string_view key) {
  int64_t end = checker::kTimeMax;
  for (const Call& call : history.calls) {
    if (call.key != key || call.status != Call::Status::kOk || call.function == "append") continue;
    if (call.function != "cas" || call.result == "true") end = std::min(end, *call.return_time);
  }
  const bool is_map = history.kind == ModelKind::kKv;
  std::vector<std::string> seen;
  std::vector<std::string_view> appended;
  for (const Call& call : history.calls) {
    if (call.key != key || call.invoke_time > end || call.status == Call::Status::kFailed) continue;
    if (call.function == "append") appended.emplace_back(call.arguments[0]);
    if (call.function == "cas") propose_value(call.arguments[0], seen);
    if (call.arguments.empty() && call.result) propose_value(*call.result, seen);
  }
  std::vector<std::string> values;
  for (const std::string& value : seen) {
    size_t length = value.size();
    for (const std::string_view text : appended) length = std::min(length, value.find(text));
    propose_value(is_map ? edn_string(value.substr(0, length)) : value, values);
    propose_value(is_map ? edn_string(value) : value, values);
  }
  return values;
}

// Each early answer, less the adds that must or may have come before it, bounds the first value.
std::vector<std::string> first_counter_values(const History& history, std::string_view key) {
  constexpr size_t kAnswersMax = 200;
  using Status = Operation::Status;
  std::vector<const Operation*> ops;
  for (const Operation& op : history) {
    const bool counts = op.status == Status::kOk || op.status == Status::kUnknown;
    if (op.counter == key && counts) ops.push_back(&op);
  }
  std::ranges::stable_sort(ops, {}, &Operation::invoke_ns);
  __int128 low = checker::kValueMin;
  __int128 high = checker::kValueMax;
  std::vector<__int128> starts;
  for (const Operation* op : ops) {
    if (op->status != Status::kOk || !op->has_value || starts.size() == kAnswersMax) continue;
    __int128 start = __int128{op->value} - op->delta;
    __int128 up = 0;
    __int128 down = 0;
    for (const Operation* other : ops) {
      if (other->invoke_ns > *op->return_ns) break;
      if (other->status == Status::kOk && *other->return_ns < op->invoke_ns) {
        start -= other->delta;
      } else if (other != op) {
        (other->delta < 0 ? down : up) += other->delta;
      }
    }
    low = std::max(low, start - up);
    high = std::min(high, start - down);
    starts.push_back(start);
  }
  if (starts.empty()) return {};
  for (const __int128 edge : {high, low, high - 1, low + 1}) starts.push_back(edge);
  std::vector<std::string> values;
  for (const __int128 start : starts) {
    if (low <= start && start <= high) propose_value(fmt::format("{}", start), values);
  }
  return values;
}

}  // namespace

std::optional<std::string> set_first_value(ModelKind kind, std::string_view value,
                                           CheckOptions& options) {
  using checker::Datum;
  checker::DatumReader reader(value, checker::DatumReader::Syntax::kEdn);
  Datum datum;
  const bool is_edn = reader.read(datum) && !reader.peek();
  if (kind == ModelKind::kCounter) {
    if (!is_edn || !datum.integer() || std::to_string(*datum.integer()) != value) {
      return fmt::format("{}: give a decimal number from {} to {}", excerpt(value),
                         checker::kValueMin, checker::kValueMax);
    }
    options.initial = *datum.integer();
  } else if (kind == ModelKind::kRegister) {
    if (!is_edn) return fmt::format("{}: give one value, as the history writes it", excerpt(value));
    options.initial_state = value == "null" ? "nil" : datum.canonical();
  } else if (kind == ModelKind::kKv) {
    const bool is_text = is_edn && (datum.is_nil() || datum.kind == Datum::Kind::kString);
    options.initial_state = is_text ? datum.text : std::string(value);
  } else {
    return "it is for counters, registers and maps; a mutex starts free, and a set or queue empty";
  }
  return std::nullopt;
}

std::string describe_first_value(ModelKind kind, const CheckOptions& options) {
  switch (kind) {
    case ModelKind::kCounter: return std::to_string(options.initial);
    case ModelKind::kRegister: return options.initial_state.value_or("nil");
    case ModelKind::kKv: return edn_string(options.initial_state.value_or(""));
    case ModelKind::kMutex: return options.initial_state.value_or("free");
    default: return options.initial_state.value_or("empty");
  }
}

std::vector<std::string> likely_first_values(const JepsenHistory& history, std::string_view key) {
  switch (history.kind) {
    case ModelKind::kCounter: return first_counter_values(history.counters, key);
    case ModelKind::kRegister:
    case ModelKind::kKv: return first_cell_values(history, key);
    default: return {};
  }
}

}  // namespace tally::sim
