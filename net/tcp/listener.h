// Listener: accepts new TCP connections, and passes them to its owner.
#pragma once

#include <functional>
#include <string>

#include "core/types.h"
#include "net/system/loop.h"

namespace tally {

class Listener final : private Watcher {
 public:
  // Called for each accepted connection. `fd` is the connection's socket, which is non-blocking.
  // The called function becomes the owner of the socket, and must close it when it is no longer
  // needed.
  using OnAccept = std::function<void(int fd)>;

  // `loop` must outlive the listener.
  Listener(Loop& loop, OnAccept on_accept);
  ~Listener() override;

  // Starts listening on `address`, which has the form "host:port". Returns an empty string on
  // success, and otherwise an error message.
  std::string start(const std::string& address);
  // Stops accepting connections for the time `duration`. During this time, new connections wait in
  // the kernel's queue. May be called from within OnAccept.
  // REQUIRES: start() was successful.
  void pause(Duration duration);

 private:
  void on_ready(uint32_t events) override;
  void resume();

  Loop& loop_;
  const OnAccept on_accept_;
  int fd_ = -1;
  int timer_fd_ = -1;  // a timer that expires at the end of a pause
  bool paused_ = false;
};

}  // namespace tally
