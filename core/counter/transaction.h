// The marks of a transaction in a command for counters. They need feature level 3.
//
// A counter at 0 without a lifetime is absent. But "SETNX k 0, EXPIRE k 60" must find it, so the
// writes of a transaction hold such a counter until the transaction ends. Marks have no answers.
#pragma once

#include <string>
#include <string_view>

namespace tally {

// These numbers are stored on disk. They follow those of Change::Kind.
enum class TransactionMark : char {
  // Precedes an operation. If that is applied and leaves its counter at 0, the counter is held.
  // A change without this mark, or one that ends the lifetime at once, lets go of its counter.
  kHold = 11,
  // Follows an operation, and lets go of all counters. So does the end of the command.
  kEnd = 12,
};

inline void append_mark(TransactionMark mark, std::string& command) {
  command.push_back(static_cast<char>(mark));
}

// If `command` begins with `mark`, removes it and returns true.
inline bool take_mark(TransactionMark mark, std::string_view& command) {
  if (!command.starts_with(static_cast<char>(mark))) return false;
  command.remove_prefix(1);
  return true;
}

// Returns the same operations for a group below feature level 3. REQUIRES: `command` is valid.
std::string without_marks(std::string_view command);

}  // namespace tally
