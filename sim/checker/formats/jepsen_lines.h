// Tells the syntaxes of Jepsen's histories apart, and finds the events among the lines of a log.
// This header is internal to sim/checker.
#pragma once

#include <cstdint>
#include <string_view>

namespace tally::sim::checker {

enum class JepsenFormat : uint8_t { kOther, kEdn, kJson, kLog };
JepsenFormat format_of(std::string_view text);

struct LogLine {
  enum class Kind : uint8_t {
    kOther,
    kSimilar,  // it is no event, but has the words of one
    kHeading,  // Jepsen's analysis begins or ends here
    kColumns,  // "3  :ok  :read  4"
    kEdn,
    kJson,
  };
  Kind kind = Kind::kOther;
  std::string_view event = {};  // the end of the line; empty if it has no event
  bool has_prefix = false;      // a logger has written something before the event
};
LogLine classify_line(std::string_view line);

// Removes the first line from `rest`, and returns it without its end.
std::string_view take_line(std::string_view& rest);

}  // namespace tally::sim::checker
