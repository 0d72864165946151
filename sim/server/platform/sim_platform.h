// SimPlatform is one process on a simulated machine: the Platform of net/system/platform.h, made of
// SimTcp and SimDisk. Without Config::wait, it never waits. Its owner calls poll() when the
// machine's sockets are ready, when a disk call has completed, and at deadline().
//
// The standby thread and the disk's workers of a real process are not simulated: every disk call
// runs in the background.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "net/system/platform.h"
#include "sim/server/platform/sim_directory.h"
#include "sim/world/sim_tcp.h"

namespace tally::sim {

class SimPlatform final : public Platform {
 public:
  struct Config {
    SimTcp& tcp;
    uint32_t machine = 0;
    uint64_t seed = 0;  // must differ from process to process
    std::function<Time()> clock;
    SimDisk* disk = nullptr;  // null: the process uses no files
    // The directory whose files have their plain names on the disk (see SimDirectories).
    std::string main_directory = {};
    // Files outside the disk, by their paths. May be null.
    const std::map<std::string, std::string>* files = nullptr;
    int64_t failed_lookup_percent = 5;
    // Every name has a first address that does not answer.
    bool has_dead_addresses = false;
    bool is_ipv6 = false;
    std::function<void(std::string_view lines)> on_log = nullptr;
    // Called when the process closes a socket, with the first two bytes that it has read there.
    std::function<void(const SocketAddress& remote, std::string_view head)> on_close = nullptr;
    // For a process on a Fiber: returns at this time, or when something else is due.
    std::function<void(Time until)> wait = nullptr;
  };

  explicit SimPlatform(Config config);

  // When the next timer is due, or Time::min() if poll() has something to do now.
  Time deadline(Poll which);
  // Has a disk call of this process failed with `status`?
  bool has_met(DiskStatus status) const { return directories_.has_met(status); }

  Time now() override { return config_.clock(); }
  Duration wall_time() override { return now().time_since_epoch(); }
  uint64_t random_word() override;
  bool poll(Time deadline, Poll which) override;
  bool has_pending_events(Poll which) override;
  bool may_block() override { return false; }
  std::unique_ptr<Pending> call_at(Time time, std::function<void()> callback) override;
  std::unique_ptr<Pending> resolve(const HostAndPort& name,
                                   std::function<void(Resolved)> callback) override;
  Opened<ListeningSocket> listen(const SocketAddress& address) override;
  Opened<Socket> connect(const SocketAddress& address) override;
  std::unique_ptr<TlsCredentials> make_credentials(const std::string& directory,
                                                   const std::string& cluster,
                                                   NodeId self) override;
  FileContent read_file(const std::string& path) override;
  Listing list_directories(const std::string& path) override { return {directories_.list(path)}; }
  OpenedDirectory open_directory(const std::string& path) override {
    return {directories_.open(path)};
  }
  bool write_log(std::string_view lines) override;
  ProcessInfo process_info() override { return {1, "Simulated"}; }

 private:
  class Descriptor;
  class SimSocket;
  class SimListener;
  class Timer;
  // When a timer is due, and a number that orders timers with the same time.
  using TimerKey = std::pair<Time, uint64_t>;

  const Config config_;
  uint64_t random_count_ = 0;
  uint64_t lookup_count_ = 0;
  TcpPoller poller_;
  TcpPoller clients_poller_;
  std::map<TcpSocket, Watcher*> watchers_;  // of all open sockets; null until one is watched
  std::vector<TcpPoller::Ready> ready_;
  std::string received_;
  std::map<TimerKey, std::function<void()>> timers_;
  uint64_t timer_count_ = 0;
  SimDirectories directories_;
};

}  // namespace tally::sim
