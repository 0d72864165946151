// Repeats keeps the copies of commands that are under way out of a leader's log. A client that gets
// impatient sends its command again. The copy then waits for the answer to the original, so that
// retries add no load to a group that is slow already.
//
// This only saves work. A copy that does reach the log is recognised by its session or key.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "core/wire/message.h"

namespace tally {

// Equal for all attempts of one command.
struct CommandPrint {
  uint64_t session = 0;   // 0 for a command with a key
  uint64_t sequence = 0;  // or the lifetime of the key
  Bits128 secret;         // or the key
  uint64_t command_hash = 0;

  auto operator<=>(const CommandPrint&) const = default;
};

// Returns nullopt if the request opens or closes a session.
std::optional<CommandPrint> print_of(const ClientRequest& request);

class Repeats {
 public:
  struct Copy {
    Endpoint client;
    uint64_t request_id = 0;
    Time deadline;
  };

  // From now on, copies of this command wait for finish().
  void begin(const CommandPrint& print) { originals_.try_emplace(print); }
  // Returns false if no such command is under way.
  bool try_join(const CommandPrint& print, const Copy& copy);
  // The command has its answer. Returns the copies that get the same.
  std::vector<Copy> finish(const CommandPrint& print);
  // Removes the oldest copy and returns it. REQUIRES: copy_count() > 0
  Copy take_oldest();

  bool empty() const { return originals_.empty(); }
  size_t copy_count() const { return copies_.size(); }
  Time deadline() const { return copies_.empty() ? kNever : copies_.begin()->second.deadline; }

 private:
  // Copies are numbered in the order of their arrival.
  std::map<CommandPrint, std::vector<uint64_t>> originals_;
  std::map<uint64_t, Copy> copies_;
  uint64_t next_number_ = 0;
};

}  // namespace tally
