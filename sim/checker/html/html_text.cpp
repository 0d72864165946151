#include "sim/checker/html/html_text.h"

#include <fmt/format.h>

#include <algorithm>

namespace tally::sim::checker_html {

std::string label_of(const Operation& op) {
  std::string text =
      op.kind == Operation::Kind::kGet ? std::string("get") : fmt::format("{:+}", op.delta);
  switch (op.status) {
    case Operation::Status::kOk: return op.has_value ? text + fmt::format(" → {}", op.value) : text;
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

int64_t label_width(std::string_view label) {
  const int64_t columns = std::count_if(label.begin(), label.end(), [](char byte) {
    return (static_cast<uint8_t>(byte) & 0xc0) != 0x80;  // the first byte of a character
  });
  return columns * 73 / 10 + 14;
}

}  // namespace tally::sim::checker_html
