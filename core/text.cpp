#include "core/text.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <vector>

namespace tally {
namespace {

std::string insert_commas(std::string digits) {
  const size_t first = digits[0] == '-' ? 1 : 0;
  for (size_t end = digits.size(); end > first + 3; end -= 3) digits.insert(end - 3, 1, ',');
  return digits;
}

// Returns the smallest number of typing errors that turn `a` into `b`. A typing error adds, removes
// or replaces one character, or exchanges two neighbouring characters.
size_t edit_distance(std::string_view a, std::string_view b) {
  // rows[i][j] is the edit distance between the first i characters of `a` and the first j
  // characters of `b`.
  std::vector<std::vector<size_t>> rows(a.size() + 1, std::vector<size_t>(b.size() + 1));
  for (size_t i = 0; i <= a.size(); ++i) {
    for (size_t j = 0; j <= b.size(); ++j) {
      if (i == 0 || j == 0) {
        rows[i][j] = i + j;
        continue;
      }
      rows[i][j] = std::min({rows[i - 1][j] + 1, rows[i][j - 1] + 1,
                             rows[i - 1][j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1)});
      if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1]) {
        rows[i][j] = std::min(rows[i][j], rows[i - 2][j - 2] + 1);
      }
    }
  }
  return rows[a.size()][b.size()];
}

// REQUIRES: `character` is one character of UTF-8.
bool is_control(std::string_view character) {
  const auto first = static_cast<uint8_t>(character[0]);
  // In UTF-8, the control characters U+0080 to U+009F are 0xC2 followed by a byte below 0xA0.
  return first < 0x20 || first == 0x7F ||
         (first == 0xC2 && static_cast<uint8_t>(character[1]) < 0xA0);
}

}  // namespace

size_t utf8_sequence_bytes(std::string_view text) {
  const auto byte = [&](size_t i) { return static_cast<uint8_t>(text[i]); };
  const uint8_t first = byte(0);
  if (first < 0x80) return 1;
  size_t size = 0;
  uint8_t second_min = 0x80;
  uint8_t second_max = 0xBF;
  if (first >= 0xC2 && first <= 0xDF) {
    size = 2;
  } else if (first >= 0xE0 && first <= 0xEF) {
    size = 3;
    if (first == 0xE0) second_min = 0xA0;
    if (first == 0xED) second_max = 0x9F;
  } else if (first >= 0xF0 && first <= 0xF4) {
    size = 4;
    if (first == 0xF0) second_min = 0x90;
    if (first == 0xF4) second_max = 0x8F;
  }
  if (size == 0 || text.size() < size) return 0;
  if (byte(1) < second_min || byte(1) > second_max) return 0;
  for (size_t i = 2; i < size; ++i) {
    if ((byte(i) & 0xC0) != 0x80) return 0;
  }
  return size;
}

std::string printable(std::string_view text) {
  std::string out;
  while (!text.empty()) {
    const size_t size = std::max<size_t>(utf8_sequence_bytes(text), 1);
    const auto byte = [&](size_t i) { return static_cast<uint8_t>(text[i]); };
    if ((byte(0) >= 0x80 && size == 1) || is_control(text.substr(0, size))) {
      for (size_t i = 0; i < size; ++i) out += fmt::format("\\x{:02x}", byte(i));
    } else {
      out += text.substr(0, size);
    }
    text.remove_prefix(size);
  }
  return out;
}

void append_json_string(std::string_view text, std::string& out) {
  out += '"';
  while (!text.empty()) {
    const char c = text.front();
    const size_t size = utf8_sequence_bytes(text);
    if (size == 0) {
      out += "\xEF\xBF\xBD";
    } else if (c == '"' || c == '\\') {
      out += '\\';
      out += c;
    } else if (is_control(text.substr(0, size))) {
      // The last byte of a control character is its code point.
      fmt::format_to(std::back_inserter(out), "\\u{:04x}", static_cast<uint8_t>(text[size - 1]));
    } else {
      out += text.substr(0, size);
    }
    text.remove_prefix(size == 0 ? 1 : size);
  }
  out += '"';
}

std::string lower_case(std::string_view text) {
  std::string lower(text);
  for (char& c : lower) c = lower_letter(c);
  return lower;
}

std::string json_string(std::string_view text) {
  std::string out;
  append_json_string(text, out);
  return out;
}

std::string with_commas(uint64_t number) { return insert_commas(fmt::format("{}", number)); }

std::string with_commas(int64_t number) { return insert_commas(fmt::format("{}", number)); }

std::string counted(uint64_t count, std::string_view noun) {
  return fmt::format("{} {}{}", with_commas(count), noun, count == 1 ? "" : "s");
}

std::string closest_word(std::string_view word, std::span<const std::string> candidates) {
  constexpr size_t kWordBytesMax = 64;  // a longer word is certainly no typing error
  constexpr size_t kPrefixBytesMin = 3;
  if (word.size() > kWordBytesMax) return {};
  std::string closest;
  std::pair<size_t, size_t> closest_rank;
  for (const std::string& candidate : candidates) {
    const size_t shorter = std::min(word.size(), candidate.size());
    const bool is_prefix =
        shorter >= kPrefixBytesMin &&
        word.substr(0, shorter) == std::string_view(candidate).substr(0, shorter);
    const size_t distance = is_prefix ? 1 : edit_distance(word, candidate);
    if (distance > 1 + shorter / 5) continue;
    // Of two that begin alike, the one that has more of the word.
    const std::pair rank(distance, is_prefix ? word.size() - shorter : 0);
    if (!closest.empty() && rank >= closest_rank) continue;
    closest = candidate;
    closest_rank = rank;
  }
  return closest;
}

}  // namespace tally
