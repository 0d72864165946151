// Reads integers from text, with neither white space nor '+' before them.
#pragma once

#include <charconv>
#include <optional>
#include <string_view>

namespace tally {

// Removes the integer with which `text` begins. Returns nullopt if there is none, or if it does not
// fit, and then removes nothing.
template <class Integer>
std::optional<Integer> take_integer(std::string_view& text, int base = 10) {
  Integer number{};
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number, base);
  if (error != std::errc()) return std::nullopt;
  text.remove_prefix(static_cast<size_t>(end - text.data()));
  return number;
}

template <class Integer>
std::optional<Integer> leading_integer(std::string_view text, int base = 10) {
  return take_integer<Integer>(text, base);
}

// Returns nullopt unless all of `text` is an integer that fits.
template <class Integer>
std::optional<Integer> whole_integer(std::string_view text, int base = 10) {
  const std::optional<Integer> number = take_integer<Integer>(text, base);
  return text.empty() ? number : std::nullopt;
}

// The same, for a caller that has a variable. Returns false, and leaves it, if there is none.
template <class Integer>
bool read_integer(std::string_view text, Integer& number, int base = 10) {
  const std::optional<Integer> found = whole_integer<Integer>(text, base);
  number = found.value_or(number);
  return found.has_value();
}

}  // namespace tally
