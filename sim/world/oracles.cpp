#include "sim/world/oracles.h"

#include <utility>

#include "core/text.h"

namespace tally::sim {

std::string fingerprint(const Violation& violation) {
  return printable(std::string(name_of(violation.oracle)) + ": " + violation.clause);
}

const std::string* known_as(const std::vector<std::string>& texts, const Violation& violation) {
  const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
  for (const std::string& text : texts) {
    const std::string whole = fingerprint(violation);
    for (size_t at = whole.find(text); at != whole.npos; at = whole.find(text, at + 1)) {
      const size_t end = at + text.size();
      if (violation.oracle == Oracle::kIsolation && whole[end] == '-')
        continue;  // G0 is no G0-realtime
      if (!is_digit(whole[end]) || !is_digit(whole[end - 1])) return &text;
    }
  }
  return nullptr;
}

void Oracles::violate(Oracle oracle, std::string_view clause, std::string message,
                      std::vector<size_t> operations, std::vector<InvolvedRequest> requests,
                      LogIndex entry) {
  if (has_new_violation()) return;
  // Many messages end with the output of a program.
  if (message.ends_with('\n')) message.pop_back();
  Violation found{oracle, std::string(clause),   printable(message),
                  event_, std::move(operations), std::move(requests),
                  entry};
  if (!violation_ || known_as(known_, found) == nullptr) violation_ = std::move(found);
}

void Oracles::give_up(std::string_view reason) {
  if (!limit_) limit_ = printable(reason);
}

void Oracles::excuse(std::string_view reason, std::string_view text) {
  ++excuses_[std::string(reason)];
  if (excuse_reader_) excuse_reader_(std::string(reason) + ": " + std::string(text));
}

}  // namespace tally::sim
