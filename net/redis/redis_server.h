// RedisServer: the port for Redis clients (docs/counter/redis.md). It joins these classes:
//
//     RedisConnections   sockets, buffers, and their limits
//     RedisExecutor      parses commands, and keeps their order
//     ReadBarrier        makes reads linearizable
//     BundleSender       sends INCR and its relatives to the node
//     TallySender        sends TALLY.INCRBY and its relatives
//     SentinelEvents     announces each change of the master
//
// net/redis/command_table.h lists the commands, and the files *_commands.h give them their meaning.
//
// Every write has a sequence number in a session, or a key. So the cluster executes it only once,
// even if the node sends it several times. The server uses its own sessions
// (net/redis/session_pool.h), unless the client has opened one with TALLY.OPEN.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "net/redis/executor.h"
#include "net/redis/parts.h"
#include "net/redis/sentinel_commands.h"
#include "net/tcp/front_end.h"
#include "net/tcp/listener.h"

namespace tally {

class RedisServer final : public FrontEnd {
 public:
  // The Redis server talks to the Raft node like a client, so it needs client addresses
  // (endpoints). Its addresses start at this number, and end below RecordsServer::kFirstEndpoint.
  static constexpr Endpoint kFirstEndpoint{uint64_t{1} << 63};
  static constexpr uint64_t kEndpointCount = uint64_t{1} << 62;

  // `platform` and `owner` must outlive the server.
  RedisServer(Platform& platform, const RedisConfig& config, RedisOwner& owner);

  // Reads the file with the users and starts listening. Returns an empty string on success, and
  // otherwise an error message.
  std::string start();
  // Reads the file with the users again, and disconnects all clients whose user was changed or
  // removed. If the file is invalid, returns an error message and keeps the old users. Otherwise,
  // returns an empty string.
  std::string reload_users();
  // Serves the client that is connected to `socket`.
  void adopt(std::unique_ptr<Socket> socket) { connections_.adopt(std::move(socket)); }

  Time deadline() const override;
  size_t submit(Time now) override;
  bool owns(Endpoint endpoint) const override {
    return endpoint >= kFirstEndpoint && endpoint < kFirstEndpoint + kEndpointCount;
  }
  bool on_response(Endpoint to, ClientResponse&& response) override;
  // Also executes the commands that had to wait.
  size_t reply(Time now) override;
  // Commands that are already in progress keep their old timeout.
  void set_limits(const NodeLimits& limits) override;
  void stop(Time now) override;
  bool has_stopped() const override { return connections_.is_empty(); }

  // Returns true if no other master may be announced yet.
  bool is_draining() const { return events_.is_draining(); }
  // Returns true if a client listens to the events of Sentinel here, or is moving to another node.
  bool has_subscribers() const {
    return connections_.has_subscriptions() || parts_.now < parts_.subscriber_moves_until;
  }
  // Returns true if this node is or was the last master of clients that may have lost their
  // subscriptions (see RedisParts::orphan_id).
  bool serves_orphans() const { return events_.serves_orphans(); }
  const AddressProbe* probe() const { return parts_.probe.get(); }
  const ClientSlots& slots() const { return connections_.slots(); }
  const RedisCounts& counts() const { return parts_.counts; }

  // REQUIRES: reply() was the last call.
  void check_invariants() const;

 private:
  void handle_results();
  bool release_reader();

  RedisParts parts_;
  RedisConnections connections_;
  ReadBarrier reads_;
  BundleSender bundles_;
  TallySender chains_;
  RedisExecutor executor_;
  SentinelEvents events_{parts_, connections_};
  Listener listener_;
  // The node delivers its answers in the middle of its own work, so they wait here for reply().
  std::vector<std::pair<Endpoint, ClientResponse>> responses_;
};

}  // namespace tally
