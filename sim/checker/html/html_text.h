// Formats the text on the HTML page that shows a verdict of the checker.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "core/counter/history.h"

namespace tally::sim::checker_html {

// Returns a short label for an operation, such as "+5 → 17". The HTML page draws each operation as
// a bar on a timeline, with this label inside.
std::string label_of(const Operation& op);
// Returns the minimum width of an operation's bar, in pixels. The bar must be wide enough for its
// label.
int64_t label_width(std::string_view label);

// Returns the CSS class of an operation's bar, which determines the colour of the bar.
const char* class_of(const Operation& op);

}  // namespace tally::sim::checker_html
