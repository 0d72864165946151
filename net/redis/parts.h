// What the classes of the Redis port (net/redis/redis_server.h) share.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/counter/counters.h"
#include "core/limits.h"
#include "core/session/replicated_state.h"
#include "core/wire/message.h"
#include "net/redis/address_probe.h"
#include "net/redis/command_table.h"
#include "net/redis/refusal.h"
#include "net/redis/session_pool.h"
#include "net/redis/users.h"
#include "net/system/platform.h"
#include "net/system/thresholds.h"
#include "net/tcp/held_sessions.h"
#include "net/tcp/net.pb.h"
#include "net/tls/credentials.h"

namespace tally {

struct RedisConfig {
  NodeId node;
  ListenAddress listen;
  std::string advertised;  // empty: clients are sent to `listen`
  uint64_t seed = 0;       // for the random part of the delay before a request is repeated
  // What a follower does with increments. True: it forwards them to the leader. False: it replies
  // with the error MOVED, which tells the client to connect to the leader.
  bool forward = true;
  // The file with the users and the hashes of their passwords (net/redis/users.h). If empty, every
  // client may use all commands without a password.
  std::string users_file;
  // Set this to enable TLS. The object must outlive the server.
  //
  // If no `users_file` is given, there are no passwords, so each TLS client must identify itself
  // with a certificate.
  TlsCredentials* credentials = nullptr;
  bool allows_plain = false;  // if `credentials` is set: also accept connections without TLS
  // Limits how many sessions the clients of one IP address can open with TALLY.OPEN. If null, there
  // is no limit. Otherwise, `*sessions` must outlive the server.
  HeldSessions* sessions = nullptr;
  // Limits that protect the node from overload. For example, a client is told to try again if too
  // many increments are already in progress.
  NodeLimits limits;
  size_t connection_count_max = 20'000;
  // Maximum number of connections from one IP address; 0: no limit.
  size_t address_connection_count_max = 0;
  Thresholds thresholds;
};

// A client of Sentinel connects within this time after it was given an address, or was sent away.
inline constexpr Duration kConnectTime = std::chrono::seconds(10);

// The member to which clients of Sentinel are sent.
struct RedisMaster {
  NodeId id;  // kNoNode: there is none, as far as this node knows
  std::string address;
  bool is_disputed = false;           // there is none, because the members serve different groups
  bool has_clients = false;           // some member has named a master to a client
  bool has_subscribers = false;       // see RedisServer::has_subscribers(), at any member
  bool has_lost_subscribers = false;  // a member with subscribers has just stopped, or is cut off
  bool has_leader = false;
  NodeId last_id = kNoNode;  // stays while there is no master
};

// The functions that RedisServer needs from the node in which it runs.
class RedisOwner {
 public:
  virtual ~RedisOwner() = default;
  // Passes a request to the node. The node must answer by calling RedisServer::on_response() later,
  // never from inside this function.
  virtual void on_redis_request(Envelope&& envelope) = 0;
  // Several clients may share one request, which the node answers only once. So that the metrics
  // count every client, the server calls this function for each client except the first.
  virtual void on_redis_shared_answer(Outcome outcome) = 0;
  // Returns this node's copy of the replicated state. Its state machine must be a Counters object.
  virtual const ReplicatedState& redis_state() const = 0;
  // Returns the log time as it is now, which in an idle group is later than that of the state.
  virtual LogTime redis_log_time() const { return redis_state().log_time(); }
  virtual bool redis_is_leader() const = 0;
  // Returns true if the node cannot answer from its own state after the entry `index`.
  virtual bool redis_is_out_of_reach(LogIndex /*index*/) const { return false; }
  // Returns the address of the leader's Redis port, or an empty string if it is not known.
  virtual std::string redis_leader_address() const = 0;
  // The same for any member, also for this node.
  virtual std::string redis_address_of(NodeId /*node*/) const { return {}; }
  virtual const RedisMaster& redis_master() const = 0;
  virtual void on_master_named() {}
  virtual void on_subscribed() {}
  // Fills in `status`, from which the server creates the reply to the command INFO.
  virtual void on_status_request(net::Status& status) = 0;
  // Writes a line to the node's text log. `text` has the form "event key=value ...".
  virtual void on_redis_event(const std::string& text) = 0;
  // The same, but the line is a warning, and is never left out.
  virtual void on_redis_warning(const std::string& text) { on_redis_event(text); }
};

// Statistics about the Redis port, which the metrics contain.
struct RedisCounts {
  size_t connections = 0;            // currently open connections
  uint64_t accepted = 0;             // accepted connections
  uint64_t refused_connections = 0;  // connections refused because there were too many
  uint64_t cut_off = 0;              // clients disconnected for unread replies or too much memory
  // The number of commands that the server has begun to execute, for each RedisCommandKind.
  std::array<uint64_t, static_cast<size_t>(RedisCommandKind::kCount)> commands{};
  uint64_t errors = 0;   // all error replies, including those counted in `shed` and `unknown`
  uint64_t shed = 0;     // increments refused because too many were unfinished
  uint64_t unknown = 0;  // increments whose outcome could not be determined
  std::array<uint64_t, kRedisRefusalNames.size()> refused{};  // writes, for each RedisRefusal
};

struct RedisParts {
  Platform& platform;
  RedisConfig config;
  RedisOwner& owner;
  SessionPool pool;
  RedisUsers users = {};
  RedisCounts counts = {};
  // For each RedisRefusal, the earliest time for its next warning.
  std::array<Time, kRedisRefusalNames.size()> warn_at = {};
  // Until this time, a new client may come because Sentinel has named this node.
  Time named_until = {};
  // Until this time, a subscriber that this node has sent away may be looking for another node.
  Time subscriber_moves_until = {};
  // Connections with lower ids that came to this node as the master begin no more plain writes.
  uint64_t fence_id = 0;
  // Connections with lower ids that came to this node as the master are orphans: their client may
  // have lost its subscription. It then hears of no new master until it next connects, whenever
  // that is, and drops its old connections at that moment.
  uint64_t orphan_id = 0;
  // Like `fence_id`, for the orphans at the last change of the master. This fence never ends.
  uint64_t orphan_fence_id = 0;
  // While no successor is known, the plain writes of the other such connections wait.
  bool awaits_successor = false;
  std::unique_ptr<AddressProbe> probe = {};
  Time now = {};
  // When the node was asked to stop, or kNever.
  Time stopping_since = kNever;
  // The number of commands that are waiting for an answer from the node. It is limited by
  // waiting_count_max. A large command counts as several (see RedisBundle::weight()).
  size_t in_flight_count = 0;
  // Pipelines may fill `in_flight_count` only up to this. The rest of them waits unread.
  size_t pipeline_room = SIZE_MAX / 2;

  const Counters& counters() const {
    return static_cast<const Counters&>(owner.redis_state().machine());
  }
  // A follower has this role only while clients cannot be sent to the leader.
  bool is_master() const {
    const NodeId named = owner.redis_master().id;
    return named == kNoNode ? owner.redis_is_leader() : named == config.node;
  }
  std::string followed_address() const {
    const RedisMaster& master = owner.redis_master();
    return master.id != kNoNode ? master.address : owner.redis_leader_address();
  }
  // Returns true if the library behind a connection that came to the master may drop it.
  bool may_follow_master(uint64_t connection_id) const {
    return owner.redis_master().has_subscribers || connection_id < orphan_id;
  }
  bool is_stopping() const { return stopping_since != kNever; }
  // Returns true if the node is so close to its exit that a new command might lose its answer.
  bool is_too_late_to_begin() const {
    return is_stopping() && now - stopping_since >= config.thresholds.stop_begins_commands_for;
  }
  // Returns true if a pipeline may add `weight` to what it has under way. Pipelines get only half
  // of the room, so that a few long ones cannot make the node refuse the commands of everybody
  // else.
  bool has_room_for_pipeline(size_t weight) const {
    return 2 * (in_flight_count + weight) < config.limits.waiting_count_max &&
           in_flight_count + weight < pipeline_room;
  }
  // The room for pipelines shrinks quickly when the leader is overloaded, and grows back slowly.
  void adapt_pipeline_room(const ClientResponse& response) {
    constexpr size_t kRoomMin = 256;
    if (response.outcome == Outcome::kOk) ++pipeline_room;
    if (response.reason != Reason::kBusy || in_flight_count <= kRoomMin) return;
    pipeline_room = std::clamp(in_flight_count / 2, kRoomMin, pipeline_room);
  }
};

}  // namespace tally
