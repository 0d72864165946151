// ClientMachine is the computer of one simulated client at the server level, and ByteConnection is
// a connection that a program on it has opened.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "net/identity/client_rule.h"
#include "net/system/permission.h"
#include "sim/raft/message_narrator.h"
#include "sim/raft/raft_host.h"
#include "sim/raft/raft_oracles.h"
#include "sim/server/platform/sim_platform.h"
#include "sim/world/trace_line.h"

namespace tally::sim {

class PortOracle;
struct PortRequest;

class ClientMachine {
 public:
  ClientMachine(const HostEnv& env, uint32_t client, RaftOracles& oracles, PortOracle& ports);

  const HostEnv& env() const { return env_; }
  uint32_t client() const { return client_; }
  uint32_t number() const { return static_cast<uint32_t>(env_.params.nodes()) + client_; }
  VirtualTime now() const { return env_.queue.now(); }
  RaftOracles& oracles() const { return oracles_; }
  PortOracle& ports() const { return ports_; }
  // The configuration for a process on this machine. `process` tells the processes apart.
  SimPlatform::Config platform_config(uint64_t process) const;

  // Makes sure that the machine is woken at `at` or earlier. It also wakes when its sockets are
  // ready. Each wake-up forgets the earlier requests, so they must be repeated.
  void wake_at(VirtualTime at);
  void wake_at(Time at);
  // Call this first at each wake-up.
  void on_wake();

  bool is_traced() const { return narrator_of(env_.network) != nullptr; }
  // Writes a line about this client to the trace.
  void trace(std::string text, TraceLine::Kind kind = TraceLine::kPlain) const;
  // For a verdict: a request that ends now. Its commands in the log contain `words`.
  InvolvedRequest request_since(VirtualTime sent_at, std::string words) const {
    return {client_, sent_at.time_since_epoch().count(), now().time_since_epoch().count(),
            std::move(words)};
  }

  // What the operator has told all programs on this machine about their cluster.
  const std::shared_ptr<IdentityOptions> identity_options = std::make_shared<IdentityOptions>();

 private:
  friend class ByteConnection;

  const HostEnv env_;
  const uint32_t client_;
  RaftOracles& oracles_;
  PortOracle& ports_;
  VirtualTime wake_at_ = VirtualTime::max();
  TcpPoller poller_;  // only wakes the machine; each program then looks at its own connections
  std::vector<TcpPoller::Ready> ready_;
};

class ByteConnection {
 public:
  // Begins to connect to `port` of the host. If the Redis or HTTP port needs TLS, the connection
  // shows a certificate with `permission`, or speaks no TLS if that is kNone.
  ByteConnection(ClientMachine& machine, uint32_t host, uint16_t port,
                 Permission permission = Permission::kCount);
  ByteConnection(const ByteConnection&) = delete;
  ~ByteConnection();

  uint32_t host() const { return host_; }
  TcpSocket socket() const { return socket_; }
  bool has_sent() const { return has_sent_; }
  bool is_established() const { return (tcp_.readiness(socket_) & kTcpWritable) != 0 || has_sent_; }

  // Describes a request on this connection.
  PortRequest request(VirtualTime sent_at, std::string_view text) const;

  // Says how many Redis commands wait for their replies.
  void set_waiting_count(size_t count);
  // Sends as much of `out` as the socket takes, and removes it.
  void send();
  // Appends what has arrived to `in`. Returns false if nothing more will ever arrive.
  bool receive();
  // Says why receive() has returned false.
  std::string_view end_text() const;

  std::string out;
  std::string in;

 private:
  SimTcp& tcp_;
  PortOracle& ports_;
  const uint32_t host_;
  const TcpSocket socket_;
  const VirtualTime opened_at_;
  bool has_sent_ = false;
  std::string greeting_;  // of TLS, until it goes before the first bytes
  bool awaits_greeting_ = false;
  size_t waiting_count_ = 0;
};

}  // namespace tally::sim
