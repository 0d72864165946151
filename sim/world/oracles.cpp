#include "sim/world/oracles.h"

#include <utility>

#include "core/text.h"

namespace tally::sim {

std::string fingerprint(const Violation& violation) {
  return printable(std::string(name_of(violation.oracle)) + ": " + violation.clause);
}

void Oracles::violate(Oracle oracle, std::string_view clause, const FailureText& message,
                      std::vector<size_t> operations, std::vector<InvolvedRequest> requests,
                      LogIndex entry) {
  if (violation_) return;
  violation_ = {oracle, std::string(clause),   message.cleaned(),
                event_, std::move(operations), std::move(requests),
                entry};
}

void Oracles::give_up(std::string_view reason) {
  if (!limit_) limit_ = printable(reason);
}

void Oracles::excuse(std::string_view reason, std::string_view text) {
  ++excuses_[std::string(reason)];
  if (excuse_reader_) excuse_reader_(std::string(reason) + ": " + std::string(text));
}

}  // namespace tally::sim
