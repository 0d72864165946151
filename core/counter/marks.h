// The marks in a command for counters, which say what becomes of a counter at 0. They have no
// answers.
//
// A counter at 0 without a lifetime is absent, unless it is kept. To Redis clients 0 is a value
// like any other, so their writes keep a counter until it is deleted or its lifetime ends.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace tally {

// These numbers are stored on disk. They follow those of Change::Kind.
enum class CounterMark : char {
  // Precedes an operation, and needs feature level 3. From level 4 on, it keeps the counter if the
  // operation is applied. At level 3, it only holds the counter until the next kEnd. So a sender
  // need not know the level.
  kHold = 11,
  // Follows an operation, and lets go of all held counters. So does the end of the command.
  kEnd = 12,
  // Precedes an operation, keeps its counter, and needs feature level 4. It is for commands whose
  // clients repeat them, perhaps through an older node: with and without this mark, they are the
  // same command (see StateMachine::essence_of()).
  kKeep = 13,
};

inline void append_mark(CounterMark mark, std::string& command) {
  command.push_back(static_cast<char>(mark));
}

// If `command` begins with `mark`, removes it and returns true.
inline bool take_mark(CounterMark mark, std::string_view& command) {
  if (!command.starts_with(static_cast<char>(mark))) return false;
  command.remove_prefix(1);
  return true;
}

// Removes the mark that precedes the first operation of `command`, if there is one, and returns it.
inline std::optional<CounterMark> take_leading_mark(std::string_view& command) {
  if (take_mark(CounterMark::kHold, command)) return CounterMark::kHold;
  if (take_mark(CounterMark::kKeep, command)) return CounterMark::kKeep;
  return std::nullopt;
}

// Returns the same operations for a group below feature level 3. REQUIRES: `command` is valid.
std::string without_marks(std::string_view command);

}  // namespace tally
