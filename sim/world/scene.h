// Where and when real programs have failed, and what their threads were doing.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "sim/world/event_queue.h"

namespace tally::sim {

// What is unknown is empty.
struct StackFrame {
  std::string function = {};
  std::string line = {};   // such as "server.c:25"
  std::string place = {};  // such as "server+0x11f3"
  // The function or the place, as the program's file alone tells it. An inlined call has none.
  std::string symbol = {};
  bool is_library = false;      // it belongs to the language, and not to the program
  bool is_interrupted = false;  // by the signal that the frames above it handle

  bool operator==(const StackFrame&) const = default;
};

struct Stack {
  std::string thread = {};  // such as "thread 102 (bio_aof)"
  std::string state = {};   // such as "in futex"
  std::vector<StackFrame> frames = {};
  std::string machine = {};  // such as "n1"
};

struct Scene {
  VirtualTime at{};
  std::optional<uint32_t> node = {};  // the number of its host, if one stands out
  int crashed_pid = 0;
  int signal = 0;
  std::vector<Stack> stacks = {};
};

// A thread that a single delay holds, or the one that runs last before that delay ends.
struct RaceSide {
  bool is_held = false;
  std::string thread = {};  // as in Stack
  std::string where = {};  // such as "add (server.c:25)"; "" if that thread is still in its runtime
  std::string call = {};   // after which it is held, unless that is at a site
  VirtualTime at{};
  Duration length{0};        // of the delay
  std::string callers = {};  // the frames of a held thread, which tell two uses of one place apart
  bool is_in_own_code = true;
};

struct CoreFile {
  std::string title;
  std::vector<std::string> command = {};  // that opens it
  std::string error = {};
};

// A run for the debugger, which makes it many times, each in a process of its own.
struct DebuggedRun {
  struct End {
    std::string verdict;
    std::optional<Scene> scene;  // where gdb begins. Without one, `verdict` says why.
  };
  std::function<End()> run;
  std::function<VirtualTime()> now;  // during run()
  uint32_t node_count = 0;
  std::vector<std::string> gdb_arguments;
};

struct DebuggerExit {
  int code = 0;  // of gdb
  std::string error = {};
  bool is_environment = false;
};

// Such as "add (server.c:25)".
std::string to_string(const StackFrame& frame);
// The innermost frame of the program itself, or else the innermost. REQUIRES: there is one.
const StackFrame& own_frame(const Stack& stack);
// Tells one crash from others, such as "in add < serve". May be empty.
std::string top_frames_text(const Stack& stack);
// Whole lines, with equal stacks joined. Unless `is_whole`, it fits on about two screens.
std::string stacks_text(const std::vector<Stack>& stacks, bool is_whole = false);

}  // namespace tally::sim
