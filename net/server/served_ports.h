// ServedPorts: what the members of a group serve at their ports for Redis and HTTP, and which of
// them is the master for clients of Sentinel (docs/counter/redis.md).
//
// The leader chooses the master, and the others repeat its choice, so all name the same one. It
// chooses itself, unless it has no Redis port for the group, or its address has a problem. The
// nodes exchange net::Ports for this.
#pragma once

#include <map>
#include <set>
#include <string>

#include "core/raft/raft.h"
#include "net/redis/redis_server.h"
#include "net/server/config.h"
#include "net/tcp/peer_links.h"

namespace tally {

class ServedPorts {
 public:
  ServedPorts(const ServerOptions& options, std::string group);

  // Returns true if step() must be called.
  bool on_progress(Time now, NodeId peer, const net::LogProgress& progress);
  void on_master_named() { master_.has_clients = true; }
  // A removed follower hears no more answers. So if the command removes one that is the master,
  // this begins to name another, and returns true until that is done, but for at most a second.
  bool must_move_master(Time now, const Raft& raft, const net::MembersCommand& command);
  // Call this after each step. Returns true if own() has changed. `redis` may be null.
  bool step(Time now, const Raft& raft, const PeerLinks& links, net::Ports::State state,
            const RedisServer* redis);
  Time deadline() const { return names_at_; }

  const net::Ports& own() const { return own_; }
  const RedisMaster& master() const { return master_; }
  // Says why clients should avoid a port that serves this group here. Empty if there is no reason.
  const std::string& problem() const { return problem_; }
  // Returns problem(), or that of the address, once after it has changed.
  std::string take_warning();

 private:
  void count_groups(const Raft& raft);
  NodeId choose(const Raft& raft, const PeerLinks& links) const;

  const std::string group_;
  const Duration reading_time_;  // for the clients of a former master, to take its last answers
  Time names_at_ = kNever;
  NodeId leaving_;
  Time leaving_since_;
  net::Ports own_;
  std::map<NodeId, net::Ports> reports_;  // peers before release 0.5.0 send none
  std::set<NodeId> subscribed_peers_;
  // Until this time, the subscribers of a peer that is gone may be moving to another node.
  Time subscribers_move_until_ = Time::min();
  bool has_new_report_ = true;
  LogIndex members_index_;  // of the members that count_groups() has seen
  std::string problem_;
  std::string warned_;
  RedisMaster master_;
};

}  // namespace tally
