// LogOutput: writes the text log to stderr, without ever hanging.
//
// Any write can hang: to a file while its file system is frozen, and to a terminal even after
// poll() has reported room. O_NONBLOCK would also change the descriptors of the shell. So a thread
// writes.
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
  bool write(std::string_view lines);
  bool has_thread() const { return queue_ != nullptr; }
  // Waits up to a second until all lines are written, and ends the thread.
  void flush();

 private:
  struct Queue;
  std::shared_ptr<Queue> queue_;  // shared with the thread; null: there is no thread
};

}  // namespace tally
