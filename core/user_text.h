// Turns files and flags as people save and type them into their clean form. Every reader of such
// input uses these functions, so that all accept the same forms and give the same advice.
#pragma once

#include <chrono>
#include <cstddef>
#include <iosfwd>
#include <optional>
#include <string>
#include <string_view>

namespace tally {

// The clean form of some input, or the reason why it has none.
struct CleanText {
  std::string text;
  std::string error;  // does not name the file or the flag: the caller puts that in front

  bool ok() const { return error.empty(); }
};

// Returns `bytes` as UTF-8 without byte order marks, and with '\n' at the ends of lines. Converts
// UTF-16 and UTF-32 that have such a mark. Refuses what is no text, such as a compressed file.
// Bytes that are not valid UTF-8 stay as they are, because they do no harm in a comment.
CleanText clean_text(std::string_view bytes);

// Returns clean_text() of all that `file` contains. Stops reading as soon as there are more than
// `bytes_max` bytes. The error comes from errno, so open the file in the call:
//   read_clean_text(std::ifstream(path), kBytesMax)
CleanText read_clean_text(std::istream&& file, size_t bytes_max);

// For readers that stream: returns `start` without a UTF-8 byte order mark.
std::string_view without_byte_order_mark(std::string_view start);
// For readers that stream: returns what is wrong with a file that begins with `start`, for example
// that it is UTF-16 or compressed. Returns an empty string if it can be UTF-8.
std::string encoding_error(std::string_view start);

// Returns the size in bytes of the white space character with which `text` begins, or 0. This
// includes the no-break and zero-width spaces that come along with text from a web page.
size_t space_bytes(std::string_view text);
// Returns `text` without white space at its ends.
std::string_view trimmed(std::string_view text);

// Returns the beginning of `text` in single quotes, safe to print in a message.
std::string excerpt(std::string_view text);
// Explains why the character with which `text` begins is out of place, for example that it is a
// curly quote. REQUIRES: !text.empty()
std::string unexpected_character(std::string_view text);

// Returns the whole number in `text` as plain decimal digits, with '-' if it is negative. Leading
// zeros do not make it octal. `name` is the name of the field or flag. If it contains a unit, as
// "heartbeat_ms", "--timeout-ms" and "segment_bytes" do, `text` may have a unit of its own, and is
// converted: "1.5s", "1h30m", "64 MiB". The caller checks the range.
CleanText plain_number(std::string_view name, std::string_view text);
// Reads a positive time with a unit, in all forms of plain_number(): "500ms", "1m30s", "24H".
// Returns nullopt for anything else, such as "24", which could mean seconds or hours, and for more
// than `longest`. The default fits into nanoseconds.
std::optional<std::chrono::milliseconds> parse_time_span(
    std::string_view text, std::chrono::milliseconds longest = std::chrono::years(100));
// Returns true if plain_number() knows `word` as a unit, or has advice about it.
bool is_unit(std::string_view word);

}  // namespace tally
