#include "core/counter/history.h"

#include <string_view>

#include "core/json.h"

namespace tally {
namespace {

std::string_view to_string(Operation::Status status) {
  switch (status) {
    case Operation::Status::kOk: return "ok";
    case Operation::Status::kUnknown: return "unknown";
    case Operation::Status::kRejected: return "rejected";
    case Operation::Status::kFailed: return "failed";
  }
  return "invalid";
}

}  // namespace

void write_history_line(const Operation& operation, std::string& out) {
  const bool is_add = operation.kind == Operation::Kind::kAdd;
  Json line = Json::object({{"client", operation.client},
                            {"seq", operation.sequence},
                            {"op", is_add ? "add" : "get"},
                            {"counter", operation.counter}});
  if (is_add) line.add("delta", operation.delta);
  if (operation.lower) line.add("lower", operation.lower);
  if (operation.upper) line.add("upper", operation.upper);
  line.add({{"invoke", operation.invoke_ns},
            {"return", operation.return_ns},
            {"status", to_string(operation.status)}});
  if (operation.status == Operation::Status::kOk && operation.has_value)
    line.add("value", operation.value);
  if (operation.reject_reason == Operation::RejectReason::kBounds) line.add("reason", "bounds");
  if (operation.reject_reason == Operation::RejectReason::kOverflow) line.add("reason", "overflow");
  out.append(line.text()).push_back('\n');
}

}  // namespace tally
