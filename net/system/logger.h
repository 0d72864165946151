// Logger: writes the text log of a node through its Platform.
//
// A node must keep running if its log cannot be written, for example because the disk is full, or
// because the program that reads the log has stopped. So the logger never blocks. It drops lines
// that the platform does not accept, and reports their number later.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "core/types.h"
#include "net/system/platform.h"

namespace tally {

class Logger {
 public:
  Logger(Platform& platform, NodeId id) : platform_(platform), id_(id) {}

  // Writes a line such as "2026-01-31T12:00:00.000Z info node=1 text". Lines of more than 4 KiB are
  // truncated.
  void line(std::string_view level, std::string_view text);
  // Writes an "info" line, but drops it if there have been more than about five per second. Use
  // this for events that clients can cause at will, such as failed connections.
  void event(std::string_view text);

 private:
  std::string format(std::string_view level, std::string_view text) const;

  Platform& platform_;
  const NodeId id_;
  uint64_t lost_count_ = 0;        // lost lines that were not reported yet
  uint64_t suppressed_count_ = 0;  // events above the rate limit that were not reported yet
  // Each event moves this time on. An event is dropped if the time is too far in the future.
  Time events_paid_at_;
};

}  // namespace tally
