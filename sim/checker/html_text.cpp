#include "sim/checker/html_text.h"

#include <fmt/format.h>

namespace tally::sim::checker_html {

std::string label_of(const Operation& op) {
  std::string text =
      op.kind == Operation::Kind::kGet ? std::string("get") : fmt::format("{:+}", op.delta);
  switch (op.status) {
    case Operation::Status::kOk: return text + fmt::format(" → {}", op.value);
    case Operation::Status::kUnknown: return text + " ?";
    case Operation::Status::kRejected: return text + " refused";
    case Operation::Status::kFailed: return text + " failed";
  }
  return text;
}

const char* class_of(const Operation& op) {
  switch (op.status) {
    case Operation::Status::kOk: return op.kind == Operation::Kind::kGet ? "get" : "add";
    case Operation::Status::kUnknown: return "maybe";
    case Operation::Status::kRejected: return "refused";
    case Operation::Status::kFailed: return "failed";
  }
  return "";
}

int64_t label_width(const Operation& op) {
  const auto length = static_cast<int64_t>(label_of(op).size());
  // The width depends on the number of characters, but `length` counts bytes. A successful
  // operation has a label such as "+1 → 5", and the arrow takes three bytes in UTF-8. So subtract
  // the 2 extra bytes.
  const int64_t columns = op.status == Operation::Status::kOk ? length - 2 : length;
  return columns * 73 / 10 + 14;
}

}  // namespace tally::sim::checker_html
