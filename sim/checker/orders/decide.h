// Decides a Problem with the general search, and reduces a violation to a few operations.
//
// To refute a long history, a search would have to try every order of all that precedes the error.
// But an operation such as a read reveals the state. So when the search is stuck, it is repeated on
// a short window that begins with such an operation. The operations that overlap the edges of the
// window count as unanswered. This only allows more orders, so a refuted window refutes the
// history. The same argument shrinks the witness: answers are discarded while the violation stays.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/checker/orders/budget.h"
#include "sim/checker/orders/machine.h"
#include "sim/checker/orders/model.h"

namespace tally::sim::checker {

struct Decision {
  Answer answer = Answer::kOk;
  // - kOk: the operations that take effect, in their order.
  // - kViolation: the witness, in the order of the invocations.
  // - kUndecided: the operation at which the search was stuck.
  std::vector<uint32_t> ops;
  // True if the answers of the witness alone prove the violation. Otherwise no small witness was
  // found, and `ops` shows where the search was stuck.
  bool is_contradiction = false;
  std::string remark = {};  // a sentence that helps to read the witness
};

Decision decide(Machine& machine, const Problem& problem, Budget& budget);

// Explains a decision other than kOk. `named` describes its operations, and `limit` says which
// limit was reached.
std::string describe_decision(const Decision& decision, const std::vector<std::string>& named,
                              const std::string& limit);

}  // namespace tally::sim::checker
