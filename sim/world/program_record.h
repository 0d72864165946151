// What a real program has done in a run, beyond the lines of the trace. Stories and reports use it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/world/event_queue.h"
#include "sim/world/story_place.h"

namespace tally::sim {

// A process has made, removed or renamed a file or a directory. All paths are absolute.
struct FileChange {
  // The last three are renames: to a free name, over another file, and with RENAME_EXCHANGE.
  enum Kind : uint8_t { kCreate, kRemove, kRename, kReplace, kExchange };

  Kind kind = kCreate;
  std::string program = {};  // of the process, without its folder
  std::string path = {};
  std::string target = {};                 // of a rename
  std::vector<std::string> contents = {};  // of a renamed directory, such as "/wal/1.log"
  bool is_shared = false;                  // other machines have the same volume
  StoryPlace place = {};
};

struct ProgramRecord {
  // One thing that a power loss has taken.
  struct Loss {
    VirtualTime at;
    std::vector<std::string> paths;  // a rename has two
    std::string text;                // of its line in the trace
    // When a program last tried to open one of the paths for reading, after the loss.
    std::optional<VirtualTime> read_at = {};
  };
  // The bytes that were sent to one other node, in the millisecond from `at` on.
  struct Traffic {
    VirtualTime at;
    uint32_t to = 0;  // the number of the host
    uint64_t bytes = 0;
  };

  std::vector<Loss> losses;
  std::vector<Traffic> traffic;  // oldest first
  // Oldest first. It has a creation only if the path has had another file before.
  std::vector<FileChange> file_changes;
};

// A request of a client, by which stories find its lines.
struct RequestRecord {
  uint32_t client = 0;
  int64_t invoke_ns = 0;
  std::optional<int64_t> return_ns = {};
  std::string key = {};
  bool is_unanswered_write = false;
};

}  // namespace tally::sim
