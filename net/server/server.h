// Server: the process of a node in a real cluster. One process can take part in several independent
// Raft groups (net/server/hosted_group.h). Server owns what the groups share: the event loop, the
// port with its connections, the certificates and the logger.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "net/server/config.h"
#include "net/server/hosted_group.h"
#include "net/server/http.h"
#include "net/system/logger.h"
#include "net/system/loop.h"
#include "net/system/loop_threads.h"
#include "net/tcp/port.h"

namespace tally {

class Server final : private Watcher {
 public:
  // Reads the options again from the command-line flags and the configuration file. Returns an
  // empty string on success. If the options are not valid, returns an error message.
  using Reload = std::function<std::string(ServerOptions&)>;

  // `machine` is the default state machine: each group uses it unless `options` selects another one
  // for that group. `machine` must outlive this object.
  Server(const ServerOptions& options, const StateMachine& machine, Reload reload);
  ~Server() override;

  // Runs the node until it is stopped by a signal or by an error in any group. Returns an empty
  // string if it was stopped by a signal, and otherwise an error message.
  //
  // The node handles four signals. The caller must block them in all threads of the process:
  // - SIGTERM and SIGINT stop the node. If it is the leader, it first hands over leadership, which
  //   takes at most one election timeout. A second signal stops the node immediately.
  // - SIGHUP calls `reload` and applies the new values of all options that can be changed while the
  //   node is running (see ServerOption::is_reloadable). It also reads the users of the Redis port
  //   and the TLS certificates again.
  // - SIGUSR2 writes the status of the node to the file DESCRIPTION in the data directory of each
  // group.
  std::string run();

 private:
  void on_ready(uint32_t events) override;  // called when the process has received a signal
  void reload();
  void reload_certificates();

  std::string start();
  std::string secure_ports();
  PortConfig port_config() const;
  std::string create_groups();
  std::string open_directories();
  std::string listen();
  std::string check_disk_with_peers();
  std::string start_nodes();
  bool is_stopped() const;
  std::string failure() const;
  std::string with_group_name(const HostedGroup& group, const std::string& error) const;
  bool turn();
  Time clients_paused_until() const;
  Loop& active_loop();
  bool sync();
  void log(std::string_view level, std::string_view text) { log_.line(level, text); }
  std::string monitoring_page(std::string_view path, int& code);

  ServerOptions options_;
  std::vector<GroupOption> group_options_;
  const StateMachine& machine_;
  const Reload reload_;
  Logger log_;
  std::unique_ptr<TlsCredentials> credentials_;  // null: this node does not use TLS
  bool insecure_ = false;                        // other computers can connect without TLS
  Loop loop_;          // watches peers, disk, signals and metrics, but not clients
  Loop clients_loop_;  // watches clients, and also everything that loop_ watches
  LoopThreads loop_threads_;
  int signal_fd_ = -1;
  uint64_t stop_signal_count_ = 0;  // how many signals have asked the process to stop
  // Until this time, all disk syncs run on worker threads. It is set after a slow sync, so that a
  // slow disk cannot block the event loop.
  Time offload_syncs_until_;
  std::unique_ptr<Port> port_;
  std::vector<std::unique_ptr<HostedGroup>> groups_;
  HostedGroup* redis_group_ = nullptr;      // the group that serves Redis clients, or null
  HostedGroup* http_group_ = nullptr;       // the group that serves records over HTTP, or null
  std::unique_ptr<HttpServer> monitoring_;  // null: there is no port for monitoring
};

}  // namespace tally
