// The commands with which clients of Redis Sentinel find a node that works.
//
// A node names only itself as the master, and only after a leader has confirmed that it is up to
// date. Otherwise the client asks the next node. Naming the leader would not do: it may have no
// Redis port, or may just have stopped, and node-redis tries a named address for ever.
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

// Returns true if the node has the role "master" for this client: it leads, or has just named
// itself to the client's address. Libraries check the role on their new connection.
bool is_master_for(const RedisCall& call);

// These functions execute SENTINEL, ROLE, and SUBSCRIBE with its relatives. `read_error` is that of
// the ReadPass. REQUIRES: the number of arguments is right, and the connection is not busy.
void answer_sentinel(const RedisCall& call, std::string_view read_error);
void answer_role(const RedisCall& call);
void answer_subscription(const RedisCall& call);

}  // namespace tally
