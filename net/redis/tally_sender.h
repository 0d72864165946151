// TallySender sends Tally's own commands (net/redis/tally_commands.h) to the node.
//
// Each command has its own key or sequence number, and so needs a request of its own. The commands
// that a client sends together are started as one chain (see Client::start_chain()), which keeps
// their order through retries. The client's next commands wait until the whole chain has ended.
#pragma once

#include "net/redis/call.h"
#include "net/redis/connections.h"

namespace tally {

class TallySender {
 public:
  TallySender(RedisParts& parts, RedisConnections& connections)
      : parts_(parts), connections_(connections) {}

  // Adds a command of the kind kTally to those that the connection is collecting.
  RedisStep add(const RedisCall& call);
  // Starts the commands that the connection has collected.
  void send(RedisConnection& connection);
  // Handles the result of one of the connection's commands.
  void on_done(RedisConnection& connection, const Client::Done& done);

 private:
  size_t chain_length_max() const;

  RedisParts& parts_;
  RedisConnections& connections_;
};

}  // namespace tally
