// The layout of text for people, which the terminal, stories and pages share.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "sim/plan/failure_text.h"

namespace tally::sim {

// Only commands and paths are wider, so that they can be copied.
inline constexpr size_t kColumnCountMax = 100;

// Returns whole lines that begin with `prefix`. `text` becomes printable(), and breaks between
// words. Further lines are indented as far as the prefix, or by two columns without one.
std::string wrapped(std::string_view prefix, std::string_view text);
// The same for each line of `text`, whose indentation stays.
std::string wrapped_lines(std::string_view text);

size_t line_count(std::string_view text);

// The codes of a terminal.
enum class Colour : uint8_t { kNone = 0, kRed = 31, kGreen, kYellow, kBlue, kMagenta, kCyan };
// Call this only for a terminal, and after wrapped(), which would spell the codes out.
std::string coloured(std::string_view text, Colour colour);

// The lines of a message, indented to stand below the name of the failure.
std::string message_text(const FailureText& message);

}  // namespace tally::sim
