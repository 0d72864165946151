// Listener: accepts new TCP connections, and passes them to its owner.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "net/system/platform.h"

namespace tally {

class Listener final : private Watcher {
 public:
  using OnAccept = std::function<void(std::unique_ptr<Socket> socket)>;

  // `kind` is kOfClient if only clients connect here, and otherwise 0.
  Listener(Platform& platform, Events kind, OnAccept on_accept);

  // Starts listening. Returns an empty string on success, and otherwise an error message.
  std::string start(const ListenAddress& address);
  // Stops listening, so that new connections are refused. Not for use within OnAccept.
  void stop();
  // Stops accepting connections for the time `duration`. During this time, new connections wait in
  // the kernel's queue. May be called from within OnAccept.
  // REQUIRES: start() was successful.
  void pause(Duration duration);

 private:
  void on_ready(Events events) override;

  Platform& platform_;
  const Events kind_;
  const OnAccept on_accept_;
  std::unique_ptr<ListeningSocket> socket_;
  std::unique_ptr<Pending> resume_;  // null: not paused
};

}  // namespace tally
