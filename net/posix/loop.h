// Loop: an event loop based on epoll. This file also provides the monotonic clock.
//
// One thread calls turn() repeatedly, and watchers get the events of epoll.
// On this thread, a node executes its steps, uses its sockets,
// and is notified of completed disk operations.
#pragma once

#include <sys/epoll.h>

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/types.h"
#include "net/system/socket.h"

namespace tally {

// Returns the current time of CLOCK_MONOTONIC.
Time monotonic_now();

// Returns an error message that consists of `what` and the description of errno, such as "bind:
// Address already in use".
std::string errno_text(std::string_view what);

class Loop final : private Watcher {
 public:
  // Throws std::system_error if the process has no descriptor or no memory left.
  Loop();
  ~Loop() override;
  Loop(const Loop&) = delete;
  Loop& operator=(const Loop&) = delete;

  // Starts watching `fd`. Whenever `fd` is ready for one of the `events`, turn() notifies
  // `watcher`. The `events` are those of epoll_ctl(). Before `fd` is closed, unwatch() must be
  // called. If Linux has no room for the watch, turn() tries again, and `fd` waits until then.
  // REQUIRES: `fd` is not being watched.
  void watch(int fd, uint32_t events, Watcher& watcher);
  // Changes the events for which `fd` is watched. If `fd` is already ready, the next turn() reports
  // it, even in edge-triggered mode.
  // REQUIRES: `fd` is being watched.
  void rewatch(int fd, uint32_t events, Watcher& watcher);
  // Stops watching `fd`. Afterwards, `watcher` is not notified any more, not even of events that
  // the current call of turn() has already received from epoll.
  // REQUIRES: `fd` is being watched.
  void unwatch(int fd, const Watcher& watcher);

  // Waits until a file descriptor is ready or `deadline` is reached, and notifies the watchers of
  // all ready file descriptors. Returns false if none was ready.
  //
  // The loop has no timers, so pass the earliest time at which any part of the node has work to do.
  bool turn(Time deadline);
  // Returns true if events are waiting for the next turn(). Does not handle them.
  bool has_pending_events() const;

  // Adds `inner` to this loop, so that this loop handles the events of both. `inner` must outlive
  // this loop.
  void nest(Loop& inner) {
    inner_ = &inner;
    watch(inner.epoll_, EPOLLIN, inner);
  }
  // Calls `warn` whenever descriptors begin to wait for their watches.
  void on_shortage(std::function<void(const std::string&)> warn) { warn_ = std::move(warn); }

 private:
  // Called by the outer loop when this nested loop has events. Handles them without waiting.
  void on_ready(uint32_t /*events*/) override { turn(Time::min()); }

  int wait(Duration time);
  bool try_control(int operation, int fd, epoll_event event);
  bool retry_refused();

  int epoll_ = -1;
  bool has_pwait2_ = true;
  Loop* inner_ = nullptr;
  std::map<int, epoll_event> refused_;  // the watches for which Linux has had no room
  std::function<void(const std::string&)> warn_;
  std::vector<epoll_event> events_;  // buffer for the events that epoll reports
  size_t ready_count_ = 0;           // how many elements of events_ are valid; 0 outside of turn()
};

}  // namespace tally
