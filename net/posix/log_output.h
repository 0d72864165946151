// LogOutput: writes the text log to stderr, without ever hanging.
//
// A pipe, a socket or a terminal says whether it has room. A file always claims to have room, but a
// write to it hangs while its file system is frozen. So a thread writes to a file.
#pragma once

#include <memory>
#include <string_view>

namespace tally {

class LogOutput {
 public:
  LogOutput() = default;
  LogOutput(const LogOutput&) = delete;
  LogOutput& operator=(const LogOutput&) = delete;
  ~LogOutput() { flush(); }

  // Returns false if `lines` were dropped.
  // REQUIRES: `lines` has at most PIPE_BUF bytes.
  bool write(std::string_view lines);
  // Waits up to a second until all lines are written, and ends the thread.
  void flush();

 private:
  struct Queue;
  std::shared_ptr<Queue> queue_;  // shared with the thread; null: there is no thread
};

}  // namespace tally
