// Draws a verdict of the checker as an HTML page, so that people can see why a history is or is not
// linearizable. The page is a single, self-contained file.
//
// Each client has a row, and each of its operations is a bar that reaches from its invocation to
// its return. If the history is a violation, the operations that cause it are marked. If the
// history is linearizable, a line connects the bars in the order in which the operations took
// effect, and a chart shows the value of the counter.
//
// A picture with a million bars would be useless. The page therefore shows only one counter, and
// only a part of a long history: the operations around the violation, or the first operations if
// there is no violation. The page says what it leaves out.
//
// This code only draws what check_history has found. It does no I/O.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "core/counter/history.h"
#include "sim/checker/checker.h"

namespace tally::sim {

// The words for operations that are not those of a counter, by their index in the history.
struct Captions {
  std::function<std::string(size_t index)> label;
  std::function<std::string(size_t index)> details;
};

// Returns an HTML page that shows `history` and the checker's verdict on it. `title` appears at the
// top of the page. The function escapes it, so it may contain any bytes.
// REQUIRES: check_history returned `result` for the same `history` and `options`.
std::string check_html(const History& history, const CheckResult& result,
                       const CheckOptions& options, std::string_view title,
                       const Captions* captions = nullptr);

}  // namespace tally::sim
