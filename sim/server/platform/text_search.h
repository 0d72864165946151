// Finds things in what servers and tallyctl say.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "core/integers.h"
#include "core/text.h"

namespace tally::sim {

inline bool contains(std::string_view text, std::string_view part) {
  return text.find(part) != std::string_view::npos;
}

// Returns the number that follows the first `label` in `text`, or nullopt.
inline std::optional<int64_t> number_after(std::string_view text, std::string_view label) {
  const size_t at = text.find(label);
  if (at == std::string_view::npos) return std::nullopt;
  return leading_integer<int64_t>(text.substr(at + label.size()));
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

// Returns the field of JSON, or the line, around this position.
inline std::string field_at(std::string_view text, size_t at) {
  const size_t begin = text.substr(0, at).find_last_of(",{[\n") + 1;
  return shortened(text.substr(begin, text.find_first_of(",}]\n", at + 1) - begin));
}

// Returns "'RIGHT' instead of 'WRONG'" for the first field in which `text` leaves `pattern`.
inline std::string first_difference(std::string_view text, std::string_view pattern) {
  size_t at = 0;
  size_t size = 0;  // of the longest beginning of `pattern` with which `text` begins
  while (size < pattern.size() && matches(text, std::string(pattern.substr(0, size + 1)) + '*'))
    ++size;
  while (!matches(text.substr(0, at), pattern.substr(0, size))) ++at;
  return "'" + field_at(pattern, size) + "' instead of '" + field_at(text, at) + "'";
}

// Returns why tallyctl has failed: the first object of its JSON with an error, and its own message.
inline std::string complaint_in(std::string_view said) {
  const size_t error = said.find(R"("error":")");
  const size_t message = said.find("tallyctl: ");
  if (error == said.npos) return shortened(said.substr(message == said.npos ? 0 : message));
  const size_t begin = said.substr(0, error).rfind('{') + 1;
  const std::string object = shortened(said.substr(begin, said.find('}', error) - begin));
  return message == said.npos ? object : object + "; " + shortened(said.substr(message));
}

}  // namespace tally::sim
