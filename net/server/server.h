// Server: the process of a node. One process can take part in several independent
// Raft groups (net/server/hosted_group.h). Server owns what the groups share: the port with its
// connections, the certificates and the logger.
//
// A server reaches the world only through its Platform, and never waits by itself. Its owner calls
// start(), and then turn() until the phase is kEnded. Destroying it between two turns has the
// effect of kill -9: nothing more is sent or written.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "net/http/http.h"
#include "net/server/config.h"
#include "net/server/hosted_group.h"
#include "net/system/logger.h"
#include "net/system/platform.h"
#include "net/tcp/port.h"

namespace tally {

class Server final {
 public:
  // Reads the options again from the command-line flags and the configuration file. Returns an
  // empty string on success. If the options are not valid, returns an error message.
  using Reload = std::function<std::string(ServerOptions&)>;

  // `machine` is the default state machine: each group uses it unless `options` selects another one
  // for that group. `platform` and `machine` must outlive this object.
  Server(Platform& platform, const ServerOptions& options, const StateMachine& machine,
         Reload reload);

  enum class Phase : uint8_t {
    kStarting,
    kRunning,  // the logs are read, and all ports are open; there may be no leader yet
    kStopping,
    kEnded,
  };
  Phase phase() const;
  // Why the server has ended, or is about to. Empty if there was no error.
  const std::string& failure() const { return failure_; }
  // The number of counters and records in all groups.
  uint64_t record_count() const;
  // Fails a CHECK if the counts of the ports do not add up. Call it only right after turn().
  void check_invariants() const;
  // The identities of the groups, as far as this node knows them.
  std::vector<uint64_t> group_identities() const;
  // The groups in the order of the options. They are created during the start.
  size_t group_count() const { return groups_.size(); }
  const HostedGroup& group(size_t position) const { return *groups_[position]; }
  // Returns what a request for the status would get now. REQUIRES: the group is serving.
  net::Status status(size_t position) const { return groups_[position]->metrics().status; }

  void start();
  // turn() must be called at this time, or as soon as the platform has events of poll_kind().
  Time deadline();
  Poll poll_kind();
  // Polls the platform, waiting at most until `wait_until`, and handles what has happened. Returns
  // false if the server has ended, or if another thread has taken over the event loop.
  // REQUIRES: the phase is not kEnded.
  bool turn(Time wait_until);

  // ---- What signals do. Call these between two turns, or from a callback of the platform.

  // Ends the server, as soon as it has answered the requests that it has read, and has handed over
  // leadership. A second call ends it without waiting for that.
  void stop();
  // Reads the options, the users of the Redis port and the certificates again, and applies what can
  // be changed while the node is running (see ServerOption::is_reloadable).
  void reload();
  // Writes the status of the node to the file DESCRIPTION in the data directory of each group.
  void describe();

  // Writes a line to the text log.
  void log(std::string_view level, std::string_view text) { log_.line(level, text); }

 private:
  // What the server waits for. The steps follow each other in this order.
  enum class Step : uint8_t {
    kLookingUp,    // the addresses of the ports
    kLocking,      // the data directories, which a process that was just killed may still hold
    kStoring,      // new files NODE, which peers must not hear of before they are durable
    kAskingPeers,  // whether this node's disk was wiped or restored from an old backup
    kRestoring,    // the state from a backup, if there is one
    kServing,
    kClosing,  // the last changes of the files NODE
    kEnded,
  };
  // A port that the options ask for.
  struct PortAddress {
    std::string flag;       // the option that names the address
    ListenAddress address;  // the text is empty if the port is not wanted
    std::unique_ptr<Pending> lookup;
  };

  // ---- Implemented in server_start.cpp. The functions return an error message, or "".
  void look_up(PortAddress& port, std::string flag, std::string text);
  void continue_start();
  std::string prepare();
  std::string check_loopback_names();
  std::string secure_ports();
  PortConfig port_config();
  std::string create_groups();
  std::string lock_directories();
  std::string load_backup();
  std::string listen();
  std::string ask_peers();
  std::string restore();
  std::string start_nodes();

  void enter(Step step, Time timeout);
  void close();
  void continue_close();
  bool has_connections() const { return step_ >= Step::kAskingPeers && step_ <= Step::kServing; }
  bool is_stopped() const;
  std::string failure_of_groups() const;
  std::string with_group_name(const HostedGroup& group, const std::string& error) const;
  bool serve(bool polled_clients);
  Time clients_paused_until() const;
  bool write();
  bool sync();
  void reload_certificates();
  std::string monitoring_page(std::string_view path, int& code);

  Platform& platform_;
  ServerOptions options_;
  std::vector<GroupOption> group_options_;
  const StateMachine& machine_;
  const Reload reload_;
  Logger log_;
  std::unique_ptr<TlsCredentials> credentials_;  // null: this node does not use TLS
  bool insecure_ = false;                        // other computers can connect without TLS
  Step step_ = Step::kLookingUp;
  Time step_timeout_ = kNever;  // when the step ends, even if what it waits for has not happened
  bool wants_turn_ = false;     // something has happened that the next turn must handle at once
  std::string failure_;
  PortAddress main_port_;
  PortAddress redis_port_;
  PortAddress http_port_;
  PortAddress metrics_port_;
  // The members' addresses, without flags. Looked up only if this node's own means loopback.
  std::deque<PortAddress> member_ports_;
  Time retry_lock_at_;
  size_t opened_count_ = 0;         // how many groups have opened their directories
  size_t locked_count_ = 0;         // how many have locked them, too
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
