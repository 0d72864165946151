// Some client requests contain a log index, such as "write if the record was last changed by entry
// 10". If we remove an earlier command from a run, the 10 must become 9. These helpers find and
// update such numbers.
#pragma once

#include <cctype>
#include <cstdint>
#include <string>
#include <vector>

#include "core/integers.h"
#include "sim/plan/scenario.pb.h"

namespace tally::sim {

// The position and the value of a number within the text of a client's request.
struct NumberInText {
  size_t offset = 0;
  size_t length = 0;
  int64_t value = 0;
};

// Returns the numbers in `text`. Digits at the end of a name, as in "h2", do not count.
inline std::vector<NumberInText> numbers_in(const std::string& text) {
  std::vector<NumberInText> numbers;
  for (size_t offset = 0; offset < text.size(); ++offset) {
    const auto previous = static_cast<unsigned char>(offset == 0 ? ' ' : text[offset - 1]);
    if (text[offset] < '1' || text[offset] > '9' || std::isalnum(previous) != 0) continue;
    std::string_view rest = std::string_view(text).substr(offset);
    // A larger number cannot be a log index of a simulated run.
    if (const auto value = take_integer<int32_t>(rest))
      numbers.push_back({offset, text.size() - offset - rest.size(), *value});
  }
  return numbers;
}

// Adds `amount` to a number in the operation's request.
inline void add_to_number(ClientOperation& operation, const NumberInText& number, int64_t amount) {
  operation.mutable_request()->replace(number.offset, number.length,
                                       std::to_string(number.value + amount));
}

}  // namespace tally::sim
