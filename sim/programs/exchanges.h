// What driven clients have asked and heard, and what a judge has found in it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/checker/calls.h"

namespace tally::sim {

// One request, and its answer.
struct Exchange {
  uint32_t client = 0;
  std::string request;  // the line that the client gets
  int64_t invoke_ns = 0;
  std::optional<uint32_t> node = {};  // the number of the host, if the client stays with one
  Call::Status status = Call::Status::kUnknown;
  std::string answer = {};                // or why there is none
  std::optional<int64_t> return_ns = {};  // empty while it is open

  bool is_answered() const { return status == Call::Status::kOk; }
  bool is_answered_before(const Exchange& other) const {
    return is_answered() && return_ns < other.invoke_ns;
  }
  bool can_affect(const Exchange& other) const {
    return status != Call::Status::kFailed && invoke_ns <= other.return_ns;
  }
};

// In the order in which they were sent.
using Exchanges = std::vector<Exchange>;

struct Finding {
  std::string oracle;
  std::string clause;
  std::string message;
  std::vector<size_t> exchanges = {};  // the positions of those that it is about
};

}  // namespace tally::sim
