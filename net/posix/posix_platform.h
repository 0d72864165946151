// PosixPlatform: the Platform (net/system/platform.h) of a real process on Linux.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "net/posix/log_output.h"
#include "net/posix/loop_threads.h"
#include "net/posix/posix_socket.h"
#include "net/system/platform.h"

namespace tally {

// Returns unpredictable bits from the operating system.
uint64_t random_word();

class PosixPlatform final : public Platform {
 public:
  PosixPlatform();

  Time now() override { return monotonic_now(); }
  Duration wall_time() override;
  uint64_t random_word() override { return tally::random_word(); }

  bool poll(Time deadline, Poll which) override;
  bool has_pending_events(Poll which) override;
  bool may_block() override { return threads_.may_block(); }
  std::unique_ptr<Pending> call_at(Time time, std::function<void()> callback) override;

  std::unique_ptr<Pending> resolve(const HostAndPort& name,
                                   std::function<void(Resolved)> callback) override;
  Opened<ListeningSocket> listen(const SocketAddress& address) override {
    return listen_socket(sockets_, address);
  }
  Opened<Socket> connect(const SocketAddress& address) override {
    return connect_socket(sockets_, address);
  }
  std::unique_ptr<TlsCredentials> make_credentials(const std::string& directory,
                                                   const std::string& cluster,
                                                   NodeId self) override;

  FileContent read_file(const std::string& path) override;
  FileContent read_file_part(const std::string& path, uint64_t offset, size_t length) override;
  Listing list_directories(const std::string& path) override;
  OpenedDirectory open_directory(const std::string& path) override;

  bool write_log(std::string_view lines) override { return log_.write(lines); }
  ProcessInfo process_info() override;

  // ---- Only for the program that owns the platform

  // Calls `turn` until it returns false. If it hangs in DataDirectory::run_held(), a second thread
  // goes on calling it. May be called once.
  void run(const std::function<bool()>& turn, const std::function<void()>& on_end = {}) {
    threads_.run(turn, on_end);
  }
  // Takes over `fd`, a connected stream socket that does not block.
  std::unique_ptr<Socket> adopt(int fd) { return adopt_socket(sockets_, fd); }
  // Every poll() also handles the descriptors of this loop.
  Loop& loop() { return sockets_.loop; }
  // See Loop::on_shortage().
  void on_shortage(const std::function<void(const std::string&)>& warn) {
    sockets_.loop.on_shortage(warn);
    sockets_.clients_loop.on_shortage(warn);
  }
  bool has_log_thread() const { return log_.has_thread(); }
  void flush_log() { log_.flush(); }

 private:
  class Timer;
  using TimerKey = std::pair<Time, uint64_t>;
  Loop& loop_for(Poll which);

  SocketContext sockets_;
  LoopThreads threads_;
  LogOutput log_;
  std::map<TimerKey, std::function<void()>> timers_;
  uint64_t timer_count_ = 0;
};

}  // namespace tally
