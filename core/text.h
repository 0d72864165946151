// Functions for text that people or other programs will read: they recognise valid UTF-8, write
// JSON strings, format numbers, and suggest corrections for mistyped words.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace tally {

// Returns the size in bytes of the first character of `text`, or 0 if that character is not valid
// UTF-8. Overlong encodings, surrogates and values above U+10FFFF are not valid (see Table 3-7 of
// the Unicode standard).
// REQUIRES: !text.empty()
size_t utf8_sequence_bytes(std::string_view text);

// Replaces control characters and invalid UTF-8 in `text` with codes such as \x1b. Use this for
// text from others, which could otherwise add fake lines to a log, or control the user's terminal.
std::string printable(std::string_view text);

// Appends `text` to `out` as a JSON string with quotes. JSON must be valid UTF-8, but a text such
// as a file name may contain any bytes. So each byte that is not part of valid UTF-8 is replaced by
// U+FFFD.
void append_json_string(std::string_view text, std::string& out);
// Returns `text` as a JSON string with quotes (see append_json_string()).
std::string json_string(std::string_view text);

// These change only the letters A to Z, in any locale.
constexpr char lower_letter(char c) {
  return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
}
std::string lower_case(std::string_view text);

// Formats a number with a comma before every group of three digits: "12,345,678".
std::string with_commas(uint64_t number);
std::string with_commas(int64_t number);

// Returns a number and its noun, in the singular or the plural: "1 operation", "2,000 operations".
std::string counted(uint64_t count, std::string_view noun);

// Returns the candidate that somebody who wrote `word` probably meant, such as "inc" for "incr".
// Returns an empty string if no candidate is similar enough.
std::string closest_word(std::string_view word, std::span<const std::string> candidates);

}  // namespace tally
