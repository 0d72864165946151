// How the ready-made mutex, set and queue of calls.h are judged. Operations are numbered as in
// `calls`, which must outlive the results. This header is internal to sim/checker.
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>

#include "sim/checker/calls.h"
#include "sim/checker/orders/decide.h"

namespace tally::sim::checker {

std::unique_ptr<Machine> make_mutex_machine(std::span<const Call* const> calls);

// Both may find an order that breaks a chain (client_order.h). They return kNotApplicable for a
// history that only the general search can judge.
Decision decide_set(std::span<const Call* const> calls, const Problem& problem);
Decision decide_queue(std::span<const Call* const> calls, const Problem& problem, Budget& budget);

// Returns what is wrong with the arguments of a call that takes one element, or else nothing.
inline std::optional<std::string> element_refusal(const Call& call, bool takes_element) {
  if (call.arguments.size() != (takes_element ? 1 : 0)) {
    return "`" + call.function + (takes_element ? "` takes 1 argument" : "` takes no arguments");
  }
  if (!takes_element) return std::nullopt;
  const std::string& element = call.arguments[0];
  if (!element.empty() && element.find(' ') == std::string::npos) return std::nullopt;
  return "an element is one word, without spaces";
}

}  // namespace tally::sim::checker
