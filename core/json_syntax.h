// Tells people where a text stops being JSON. simdjson reports no position, and its words and error
// codes differ between its versions, so they must not reach a simulated run.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace tally {

// Returns the first violation of RFC 8259 in `text`, such as "line 1, column 7: expected ':'...",
// or an empty string. Columns count characters. Arrays and objects may be nested `depth_max` deep.
// Does not judge the size of numbers.
std::string json_syntax_error(std::string_view text, size_t depth_max);

}  // namespace tally
