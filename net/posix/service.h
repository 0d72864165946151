// How a server process talks to whoever has started it: signals come in, and its state goes out.
#pragma once

#include <functional>
#include <string_view>

#include "net/posix/loop.h"

namespace tally {

// Passes signals to the event loop, so that they do not end the process.
class Signals final : private Watcher {
 public:
  enum class Kind : uint8_t {
    kStop,      // SIGTERM, SIGINT
    kReload,    // SIGHUP
    kDescribe,  // SIGUSR2
  };

  // REQUIRES: the process has only one thread. Later threads inherit that the signals are blocked.
  Signals(Loop& loop, std::function<void(Kind)> on_signal);
  Signals(const Signals&) = delete;
  Signals& operator=(const Signals&) = delete;
  ~Signals() override;

 private:
  void on_ready(uint32_t events) override;

  Loop& loop_;
  const std::function<void(Kind)> on_signal_;
  int fd_ = -1;
};

// Sends `state`, such as "READY=1", to the socket that a service manager such as systemd names in
// NOTIFY_SOCKET. Never waits. Returns false if there is such a name, but the message was not sent.
bool notify_service_manager(std::string_view state);

}  // namespace tally
