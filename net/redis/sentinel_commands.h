// The commands and events with which clients of Redis Sentinel find the master
// (net/server/served_ports.h).
//
// A node names the master only after a leader has confirmed that the node is up to date. A master
// that has just died would not do, because node-redis tries a named address for ever.
#pragma once

#include <chrono>
#include <span>
#include <string_view>

#include "net/redis/call.h"

namespace tally {

// How long a question for the master waits for a leader, before the client may try another node.
inline constexpr Duration kSentinelWaitMax = std::chrono::seconds(1);

// Returns true if the command must wait for a read index, because its reply names the master.
bool asks_for_master(std::span<const std::string_view> arguments);

// Returns the address that a node without the role "master" reports as that of its master.
HostAndPort followed_address(const RedisParts& parts);

// These functions execute SENTINEL, ROLE, and SUBSCRIBE with its relatives. `read_error` is that of
// the ReadPass. REQUIRES: the number of arguments is right, and the connection is not busy.
void answer_sentinel(const RedisCall& call, std::string_view read_error);
void answer_role(const RedisCall& call);
void answer_subscription(const RedisCall& call);

// At the announcement of a master, libraries drop their connections, and repeat what had no answer.
// So a former master first answers the writes of their connections, and lets further ones wait.
// Once it has a successor, they end their connection, and are not executed.
class SentinelEvents {
 public:
  SentinelEvents(RedisParts& parts, RedisConnections& connections)
      : parts_(parts), connections_(connections) {}

  // Tells the subscribers if the master has changed, gone or come back since the last call.
  void publish();
  bool is_draining() const;
  bool serves_orphans() const;

 private:
  void move_fence();
  void publish(std::string_view channel, const std::string& text);

  RedisParts& parts_;
  RedisConnections& connections_;
  std::string address_;  // of the last master; empty: there has been none
  bool is_down_ = true;
  bool was_last_master_ = false;  // of clients that listen for the next
  Time fenced_until_ = {};
};

}  // namespace tally
