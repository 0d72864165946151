// FrontEnds: the Redis server and the HTTP server of one group. It starts them as the options say,
// and lets the group treat them alike.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "net/records/records_server.h"
#include "net/redis/redis_server.h"
#include "net/server/config.h"
#include "net/tcp/front_end.h"

namespace tally {

class FrontEnds {
 public:
  // All arguments must outlive the front ends.
  FrontEnds(Platform& platform, const ServerOptions& options, const Port& port)
      : platform_(platform), options_(options), port_(port) {}

  // These functions return an error message, or an empty string.
  std::string start_redis(const ListenAddress& address, HeldSessions& sessions, RedisOwner& owner);
  std::string start_records(const ListenAddress& address, RecordsServer::SendToNode send_to_node,
                            RecordsServer::SeemsToCreate seems_to_create);
  // Destroys all front ends, which disconnects their clients.
  void close();

  bool is_empty() const { return all_.empty(); }
  // Each of these functions returns null if there is no such front end.
  RedisServer* redis() const { return redis_.get(); }
  const RecordsServer* records() const { return records_.get(); }
  FrontEnd* owner_of(Endpoint endpoint) const;

  // See FrontEnd.
  Time deadline() const;
  size_t submit(Time now);
  size_t reply(Time now);
  void set_limits(const NodeLimits& limits);
  void stop();
  bool has_stopped() const;

 private:
  Platform& platform_;
  const ServerOptions& options_;
  const Port& port_;
  std::unique_ptr<RedisServer> redis_;
  std::unique_ptr<RecordsServer> records_;
  std::vector<FrontEnd*> all_;  // those that have started
};

}  // namespace tally
