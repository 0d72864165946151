// RedisConnections owns the connections of the Redis port. It moves their bytes, limits their
// number and their memory, and closes them. It does not know what the bytes mean.
//
// Many client libraries send a whole pipeline before they read the first reply, so replies are
// stored until the client reads them. An idle connection uses a few hundred bytes.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <set>
#include <string_view>
#include <vector>

#include "net/redis/connection.h"
#include "net/redis/parts.h"
#include "net/tcp/client_slots.h"

namespace tally {

class RedisConnections {
 public:
  // Executes what it can of a connection's input, and keeps the rest in `connection.in`.
  using OnInput = std::function<void(RedisConnection& connection, std::string_view input)>;

  RedisConnections(RedisParts& parts, OnInput on_input);

  void adopt(std::unique_ptr<Socket> socket);
  RedisConnection& at(uint32_t index) { return *connections_[index]; }
  // Gives each client its user in `fresh`, or closes its connection if that user has changed.
  void change_users(const RedisUsers& fresh);
  // Closes each connection as soon as the commands that were read from it are answered. Those with
  // subscriptions come last, because node-redis drops all its connections when it loses that one.
  // REQUIRES: RedisParts::is_stopping()
  void stop();
  // Returns true if no connection is left, not even a closed one with commands under way.
  const ClientSlots& slots() const { return slots_; }
  bool is_empty() const { return free_indexes_.size() == connections_.size(); }

  // Returns true if no fenced write waits for its answer, and at a stop no command at all.
  bool has_answered() const;
  uint64_t next_id() const { return next_id_; }

  void add_subscriber(const RedisConnection& connection) { subscribers_.insert(connection.index); }
  bool has_subscriptions() const;
  void expect_subscribers_to_move() {
    if (has_subscriptions()) parts_.subscriber_moves_until = parts_.now + kConnectTime;
  }
  // Makes all open connections orphans (see RedisParts::orphan_id).
  void orphan_all() {
    parts_.orphan_id = next_id_;
    orphan_count_ = master_client_count_;
  }
  bool has_orphans() const { return orphan_count_ > 0; }
  // Lets `put` append messages to the replies of each connection that has subscriptions.
  void publish(const std::function<void(RedisConnection&)>& put);

  void on_ready(RedisConnection& connection, Events events);
  // Call this when the node has answered the connection's writes.
  void on_answered(RedisConnection& connection);
  // Lets the next connection go on whose commands had to wait. Returns false if there is none.
  bool resume_next();
  // Call this after executing commands of the connection. It may destroy the connection.
  void after_execution(RedisConnection& connection);
  // Sends all replies. Returns how many connections had something to send.
  size_t flush();

  void handle_timeouts();
  Time deadline() const;

  void check_invariants() const;

 private:
  // A connection that is closed at the time `until`, if it still waits for the same thing.
  struct Timeout {
    uint32_t index = 0;
    uint64_t id = 0;
    Time until;
  };

  bool has_only_subscribers() const { return subscribers_.size() == parts_.counts.connections; }
  size_t input_room(const RedisConnection& connection) const;
  bool discards_input(const RedisConnection& connection) const;
  void receive(RedisConnection& connection, Events events);
  void on_bytes(RedisConnection& connection, std::string_view bytes);
  void watch(RedisConnection& connection) const;
  void mark_dirty(RedisConnection& connection);
  void resume_later(RedisConnection& connection);
  void flush_one(RedisConnection& connection);
  void update_memory_usage(RedisConnection& connection);
  RedisConnection* take_due(std::deque<Timeout>& timeouts);
  void disconnect_blocked_clients();
  void maybe_close(RedisConnection& connection);
  void close(RedisConnection& connection);

  RedisParts& parts_;
  const OnInput on_input_;
  ClientSlots slots_;  // shares the allowed connections among IP addresses
  std::vector<std::unique_ptr<RedisConnection>> connections_;  // unused elements are null
  std::vector<uint32_t> free_indexes_;
  std::set<uint32_t> subscribers_;  // open connections that have ever subscribed
  uint64_t next_id_ = 1;
  size_t master_client_count_ = 0;  // open connections that came to the master
  size_t orphan_count_ = 0;         // the orphans among them
  size_t held_bytes_ = 0;           // the total size of the buffers of all connections
  std::vector<uint32_t> dirty_;     // connections that flush() must process
  std::deque<uint32_t> resuming_;   // connections that resume_next() must process
  std::deque<Timeout> handshakes_;
  std::deque<Timeout> lingering_;
  Time check_blocked_at_ = kNever;  // when to look for clients that do not read their replies
};

}  // namespace tally
