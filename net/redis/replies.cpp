// The part of RedisServer (net/redis/redis_server.h) that sends replies, limits their memory, and
// closes connections.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "net/redis/redis_server.h"

namespace tally {
namespace {

// How often the server checks for clients that do not read their replies, and disconnects them.
constexpr Duration kBlockedCheckInterval = std::chrono::seconds(1);

}  // namespace

void RedisServer::fail(Connection& connection, std::string_view text) {
  ++counts_.errors;
  if (connection.transaction != nullptr) connection.transaction->failed = true;
  put_error(connection.out, text);
  mark_dirty(connection);
}

void RedisServer::mark_dirty(Connection& connection) {
  if (connection.dirty) return;
  connection.dirty = true;
  dirty_.push_back(connection.index);
}

// Sends all replies, with one system call for each connection if possible. Returns how many
// connections had something to send.
size_t RedisServer::flush() {
  const size_t count = dirty_.size();
  for (size_t i = 0; i < dirty_.size(); ++i) {
    Connection& connection = *connections_[dirty_[i]];
    connection.dirty = false;
    flush_one(connection);
  }
  dirty_.clear();
  return count;
}

void RedisServer::flush_one(Connection& connection) {
  const size_t unsent_before = connection.unsent_bytes();
  if (!connection.flush()) {
    close(connection);
    return destroy_if_unreferenced(connection);
  }
  if (connection.unsent_bytes() < unsent_before || !connection.blocked) {
    connection.last_active_at = now_;
  }
  if (connection.has_replies()) {
    check_blocked_at_ = std::min(check_blocked_at_, now_ + kBlockedCheckInterval);
  }
  connection.blocked = connection.has_replies();
  update_watched_events(connection);
  update_memory_usage(connection);
  // This client may have been paused because its output buffer was full. Sending may have made
  // room, so resume the client if its next command is ready.
  const bool waits = connection.awaits_read_index || connection.is_busy();
  const bool has_command =
      !connection.in.empty() && connection.in.size() >= connection.bytes_needed;
  if (!waits && has_command) resume(connection);
  maybe_close(connection);
}

// Called when the oldest TLS handshake in `handshakes_` has reached its deadline. Removes it from
// the list, and closes its connection if the client has still not completed the handshake.
void RedisServer::expire_oldest_handshake() {
  const Handshake handshake = handshakes_.front();
  handshakes_.pop_front();
  Connection* connection = connections_[handshake.index].get();
  if (connection == nullptr || connection->id != handshake.id) return;
  if (connection->is_handshaking()) close(*connection);
}

void RedisServer::disconnect_blocked_clients() {
  check_blocked_at_ = kNever;
  for (const auto& each : connections_) {
    if (each == nullptr || !each->is_open() || !each->blocked) continue;
    if (now_ - each->last_active_at < config_.thresholds.unread_timeout) {
      check_blocked_at_ = now_ + kBlockedCheckInterval;
      continue;
    }
    ++counts_.cut_off;
    owner_.on_redis_event(fmt::format(
        "redis client cut off: it does not read its replies queued_bytes={}", each->held_bytes));
    close(*each);
  }
}

// Updates the total size of all buffers after the buffers of `connection` have changed. While the
// total is above the limit, closes the connection with the largest buffers.
void RedisServer::update_memory_usage(Connection& connection) {
  size_t held = connection.in.size() + connection.out.size() + connection.block_bytes();
  if (connection.transaction != nullptr) held += connection.transaction->bundle.held_bytes();
  held_bytes_ += held - connection.held_bytes;
  connection.held_bytes = held;
  while (held_bytes_ > config_.thresholds.held_bytes_max) {
    Connection& largest = largest_connection();
    ++counts_.cut_off;
    owner_.on_redis_event(
        fmt::format("redis client cut off: the buffers of all clients together hold {} bytes, "
                    "which is over the limit, and this client uses the most queued_bytes={}",
                    held_bytes_, largest.held_bytes));
    close(largest);
  }
}

// Returns the connection with the largest buffers.
// REQUIRES: there is at least one connection.
RedisServer::Connection& RedisServer::largest_connection() {
  const auto bytes = [](const auto& each) { return each == nullptr ? 0 : each->held_bytes; };
  return **std::max_element(
      connections_.begin(), connections_.end(),
      [&](const auto& left, const auto& right) { return bytes(left) < bytes(right); });
}

// ---- The end of a connection ----

// Closes the connection if either side wants to end it and all replies have been sent.
void RedisServer::maybe_close(Connection& connection) {
  const bool ending = connection.closing || connection.input_ended;
  const bool quiet = !connection.is_busy() && !connection.awaits_read_index &&
                     !connection.resume_pending && !connection.has_replies();
  if (connection.is_open() && ending && quiet) close(connection);
  destroy_if_unreferenced(connection);
}

// Closes the socket and frees the buffers. Does not destroy the Connection object, because
// unfinished increments and some lists still refer to it. destroy_if_unreferenced() destroys it
// later.
void RedisServer::close(Connection& connection) {
  if (!connection.is_open()) return;
  connection.announce_end();
  connection.close();
  client_slots_.leave(connection.slot);
  --counts_.connections;
  connection.transaction = nullptr;
  update_memory_usage(connection);
  mark_dirty(connection);  // so that the next flush() destroys the object if nothing refers to it
}

// Destroys `connection` if its socket is closed, all its commands have finished, and it is no
// longer in any of the server's work queues.
void RedisServer::destroy_if_unreferenced(Connection& connection) {
  const bool is_referenced = connection.is_busy() || connection.awaits_read_index ||
                             connection.resume_pending || connection.dirty;
  if (connection.is_open() || is_referenced) return;
  const uint32_t index = connection.index;
  connections_[index].reset();
  free_indexes_.push_back(index);
}

}  // namespace tally
