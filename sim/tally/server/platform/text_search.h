// Finds things in what servers and tallyctl say.
#pragma once

#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "core/text.h"

namespace tally::sim {

inline bool contains(std::string_view text, std::string_view part) {
  return text.find(part) != std::string_view::npos;
}

// Returns the number that follows the first `label` in `text`, or nullopt.
inline std::optional<int64_t> number_after(std::string_view text, std::string_view label) {
  const size_t at = text.find(label);
  if (at == std::string_view::npos) return std::nullopt;
  int64_t value = 0;
  const char* end = text.data() + text.size();
  const bool is_valid =
      std::from_chars(text.data() + at + label.size(), end, value).ec == std::errc();
  return is_valid ? std::optional(value) : std::nullopt;
}

// Makes `text` printable, and leaves out the middle of a long one. Long names have their number at
// the end.
inline std::string shortened(std::string_view text) {
  constexpr size_t kEndBytes = 150;
  if (text.size() <= 2 * kEndBytes) return printable(text);
  return printable(text.substr(0, kEndBytes)) + "..." +
         printable(text.substr(text.size() - kEndBytes));
}

// In `pattern`, each '*' stands for any text.
inline bool matches(std::string_view text, std::string_view pattern) {
  const size_t star = pattern.find('*');
  if (star == std::string_view::npos) return text == pattern;
  if (!text.starts_with(pattern.substr(0, star))) return false;
  for (size_t end = star; end <= text.size(); ++end) {
    if (matches(text.substr(end), pattern.substr(star + 1))) return true;
  }
  return false;
}

}  // namespace tally::sim
