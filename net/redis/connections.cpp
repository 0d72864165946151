#include "net/redis/connections.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/text.h"
#include "net/redis/call.h"

namespace tally {
namespace {

constexpr size_t kReadBytes = size_t{64} << 10;
// A connection needs much more memory during its TLS handshake than after it.
constexpr Duration kTlsHandshakeTimeout = std::chrono::seconds(5);
// How often the server checks for clients that do not read their replies.
constexpr Duration kBlockedCheckInterval = std::chrono::seconds(1);

}  // namespace

void RedisConnection::on_ready(Events ready) { owner.on_ready(*this, ready); }

RedisConnections::RedisConnections(RedisParts& parts, OnInput on_input)
    : parts_(parts),
      on_input_(std::move(on_input)),
      slots_(parts.config.connection_count_max, parts.config.address_connection_count_max) {}

void RedisConnections::adopt(std::unique_ptr<Socket> socket) {
  const Origin origin = socket->remote_address().origin();
  const ClientSlots::Room room = slots_.find_room(origin);
  if (!room.found) {
    ++parts_.counts.refused_connections;
    parts_.owner.on_redis_event(
        fmt::format("redis client refused address={} error=\"too many connections\"",
                    socket->remote_address().text()));
    if (parts_.config.credentials == nullptr)
      socket->send("-ERR max number of clients reached\r\n");
    return;
  }
  if (room.displaced) {
    parts_.owner.on_redis_event(
        "redis client closed: the connection limit is reached, and this client's address has the "
        "most connections");
    close(*connections_[*room.displaced]);
  }
  ++parts_.counts.accepted;
  ++parts_.counts.connections;
  if (free_indexes_.empty()) {
    free_indexes_.push_back(static_cast<uint32_t>(connections_.size()));
    connections_.emplace_back();
  }
  const uint32_t index = free_indexes_.back();
  free_indexes_.pop_back();
  connections_[index] = std::make_unique<RedisConnection>(*this, index, next_id_++);
  RedisConnection& connection = at(index);
  connection.open(std::move(socket));
  connection.user = parts_.users.user_without_password();
  connection.came_to_master = parts_.is_master() || parts_.platform.now() < parts_.named_until;
  if (connection.came_to_master) ++master_client_count_;
  if (parts_.config.credentials != nullptr) {
    const bool needs_certificate = parts_.config.users_file.empty();
    connection.accept_tls(*parts_.config.credentials, needs_certificate);
  }
  slots_.enter(index, origin, connection.slot);
  watch(connection);
}

void RedisConnections::change_users(const RedisUsers& fresh) {
  for (const auto& each : connections_) {
    if (each == nullptr || each->user == nullptr) continue;
    each->user = fresh.find_identical(*each->user);
    if (each->user == nullptr) close(*each);
  }
}

void RedisConnections::stop() {
  for (const auto& each : connections_) {
    if (each == nullptr) continue;
    each->must_linger = each->waits_for_node() || each->has_replies() ||
                        each->last_active_at + parts_.config.thresholds.linger > parts_.now;
    mark_dirty(*each);
  }
}

bool RedisConnections::has_answered() const {
  return std::ranges::none_of(connections_, [&](const auto& each) {
    if (each == nullptr) return false;
    return parts_.is_stopping() ? each->waits_for_node() || each->resume_pending
                                : each->came_to_master && parts_.may_follow_master(each->id) &&
                                      !each->bundle.empty() && !each->bundle.only_reads() &&
                                      !each->is_bundle_safe_to_repeat;
  });
}

bool RedisConnections::has_subscriptions() const {
  return std::ranges::any_of(subscribers_, [&](uint32_t index) {
    return connections_[index]->subscriptions != nullptr && !connections_[index]->input_ended;
  });
}

void RedisConnections::publish(const std::function<void(RedisConnection&)>& put) {
  for (const uint32_t index : subscribers_) {
    RedisConnection& connection = at(index);
    if (connection.subscriptions == nullptr || connection.is_ending() || connection.lingers)
      continue;
    put(connection);
    mark_dirty(connection);
  }
}

// ---- Reading ----

void RedisConnections::on_ready(RedisConnection& connection, Events events) {
  parts_.now = parts_.platform.now();
  if ((events & kBroken) != 0) return close(connection);
  if ((events & kWritable) != 0) mark_dirty(connection);
  if ((events & kReadable) != 0) receive(connection, events);
}

// Input that will never be executed must still be read. If a socket is closed with unread input,
// TCP resets the connection, and the client can lose its last replies.
bool RedisConnections::discards_input(const RedisConnection& connection) const {
  return connection.is_ending() || parts_.is_stopping();
}

// Returns how many more bytes the server may read from the connection now.
size_t RedisConnections::input_room(const RedisConnection& connection) const {
  // A very large command must be able to arrive. The parser limits its size.
  if (discards_input(connection) || connection.in.size() < connection.progress.bytes_needed) {
    return kReadBytes;
  }
  const size_t held_max = parts_.config.thresholds.held_input_bytes_max;
  return held_max - std::min(held_max, connection.in.size());
}

void RedisConnections::receive(RedisConnection& connection, Events events) {
  const size_t room = input_room(connection);
  if (room == 0) return;
  const Thresholds& thresholds = parts_.config.thresholds;
  const size_t share = std::max(thresholds.client_read_bytes_min,
                                thresholds.all_clients_read_bytes / parts_.counts.connections);
  const size_t wanted = std::min({kReadBytes, share, room});
  const bool had_tls = connection.has_tls();
  const auto [status, bytes] = connection.receive(wanted);
  switch (status) {
    case SocketStatus::kOk:
      // An edge-triggered socket is not reported again for input that is left in it.
      if (bytes.size() == wanted || (events & kReadAgain) != 0) connection.watch_again();
      return on_bytes(connection, bytes);
    case SocketStatus::kWouldBlock:
      if (!had_tls && connection.is_handshaking()) {
        handshakes_.push_back({connection.index, connection.id, parts_.now + kTlsHandshakeTimeout});
      }
      return;
    case SocketStatus::kEnded:
      // The client may still read, so answer the commands that it has sent.
      connection.input_ended = true;
      watch(connection);
      return maybe_close(connection);
    default:
      if (connection.tls_failure() != TlsFailure::kNone) {
        parts_.owner.on_redis_event(fmt::format("redis client refused address={} error={}",
                                                connection.remote_address().text(),
                                                json_string(connection.close_reason())));
      }
      return close(connection);
  }
}

void RedisConnections::on_bytes(RedisConnection& connection, std::string_view bytes) {
  slots_.touch(connection.slot);
  if (discards_input(connection)) return;
  connection.last_active_at = parts_.now;
  const RedisConfig& config = parts_.config;
  if (bytes.starts_with(AddressProbe::kPingHead)) {
    connection.out += AddressProbe::answer(bytes, parts_.probe.get());
  } else if (config.credentials != nullptr && !config.allows_plain && !connection.has_tls()) {
    put_failure(
        parts_, connection,
        "ERR only connections with TLS are accepted here. Use the TLS option of your client");
    connection.closing = true;
  } else if (connection.waits_for_node() || connection.resume_pending ||
             connection.in.size() + bytes.size() < connection.progress.bytes_needed) {
    connection.in.append(bytes);
  } else {
    // Most commands arrive complete, and are executed where the socket has left them.
    on_input_(connection, connection.input_with(bytes));
  }
  after_execution(connection);
}

void RedisConnections::watch(RedisConnection& connection) const {
  // Edge-triggered mode is faster, but with TLS nobody can tell when a read has emptied the socket.
  const bool is_edge_triggered = parts_.config.credentials == nullptr;
  Events events = kOfClient | (is_edge_triggered ? kEdgeTriggered | kReadAgain : 0);
  if (!connection.input_ended && input_room(connection) > 0) events |= kReadable;
  if (connection.blocked) events |= kWritable;
  connection.watch(events, connection);
}

// ---- Commands that had to wait ----

void RedisConnections::on_answered(RedisConnection& connection) {
  if (!connection.is_open()) std::string().swap(connection.out);
  if (connection.has_replies() || connection.in.empty()) mark_dirty(connection);
  if (!connection.in.empty()) resume_later(connection);
}

void RedisConnections::resume_later(RedisConnection& connection) {
  if (!std::exchange(connection.resume_pending, true)) resuming_.push_back(connection.index);
}

bool RedisConnections::resume_next() {
  if (resuming_.empty()) return false;
  RedisConnection& connection = at(resuming_.front());
  resuming_.pop_front();
  connection.resume_pending = false;
  if (!connection.waits_for_node() && !connection.in.empty()) on_input_(connection, connection.in);
  after_execution(connection);
  return true;
}

void RedisConnections::after_execution(RedisConnection& connection) {
  if (connection.has_replies()) mark_dirty(connection);
  watch(connection);
  update_memory_usage(connection);
  maybe_close(connection);
}

// ---- Sending ----

void RedisConnections::mark_dirty(RedisConnection& connection) {
  if (!std::exchange(connection.dirty, true)) dirty_.push_back(connection.index);
}

size_t RedisConnections::flush() {
  const size_t count = dirty_.size();
  size_t next = 0;
  // The list grows if a connection is closed meanwhile.
  while (next < dirty_.size()) {
    RedisConnection& connection = at(dirty_[next++]);
    connection.dirty = false;
    flush_one(connection);
  }
  dirty_.clear();
  return count;
}

void RedisConnections::flush_one(RedisConnection& connection) {
  const size_t unsent_before = connection.unsent_bytes();
  if (!connection.flush()) return close(connection);
  if (connection.unsent_bytes() < unsent_before || !connection.blocked) {
    connection.last_active_at = parts_.now;
  }
  connection.blocked = connection.has_replies();
  if (connection.blocked) {
    check_blocked_at_ = std::min(check_blocked_at_, parts_.now + kBlockedCheckInterval);
  }
  watch(connection);
  update_memory_usage(connection);
  // The client's commands may have been paused because its replies had filled a block.
  const bool has_command =
      !connection.in.empty() && connection.in.size() >= connection.progress.bytes_needed;
  if (has_command && !connection.waits_for_node()) resume_later(connection);
  maybe_close(connection);
}

// Updates the total size of all buffers after those of `connection` have changed. While the total
// is above the limit, closes the connection with the largest buffers.
void RedisConnections::update_memory_usage(RedisConnection& connection) {
  size_t held = connection.in.size() + connection.out.size() + connection.block_bytes() +
                connection.bundle_input.size();
  if (connection.transaction != nullptr) {
    held += connection.transaction->bundle.held_bytes() + connection.transaction->reads.size();
  }
  held_bytes_ += held - connection.held_bytes;
  connection.held_bytes = held;
  const auto bytes = [](const auto& each) { return each == nullptr ? 0 : each->held_bytes; };
  while (held_bytes_ > parts_.config.thresholds.held_bytes_max) {
    RedisConnection& largest = **std::max_element(
        connections_.begin(), connections_.end(),
        [&](const auto& left, const auto& right) { return bytes(left) < bytes(right); });
    ++parts_.counts.cut_off;
    parts_.owner.on_redis_event(
        fmt::format("redis client cut off: the buffers of all clients together hold {} bytes, "
                    "which is over the limit, and this client uses the most queued_bytes={}",
                    held_bytes_, largest.held_bytes));
    close(largest);
  }
}

// ---- The end of a connection ----

Time RedisConnections::deadline() const {
  if (!resuming_.empty() || (parts_.is_stopping() && !dirty_.empty())) return Time::min();
  return std::min({check_blocked_at_, handshakes_.empty() ? kNever : handshakes_.front().until,
                   lingering_.empty() ? kNever : lingering_.front().until});
}

void RedisConnections::handle_timeouts() {
  if (parts_.now >= check_blocked_at_) disconnect_blocked_clients();
  while (RedisConnection* connection = take_due(handshakes_)) {
    if (connection->is_handshaking()) close(*connection);
  }
  while (RedisConnection* connection = take_due(lingering_)) close(*connection);
}

// Returns the next connection whose time is up, or null if there is none.
RedisConnection* RedisConnections::take_due(std::deque<Timeout>& timeouts) {
  while (!timeouts.empty() && timeouts.front().until <= parts_.now) {
    const Timeout due = timeouts.front();
    timeouts.pop_front();
    RedisConnection* connection = connections_[due.index].get();
    if (connection != nullptr && connection->id == due.id) return connection;
  }
  return nullptr;
}

void RedisConnections::disconnect_blocked_clients() {
  check_blocked_at_ = kNever;
  for (const auto& each : connections_) {
    if (each == nullptr || !each->is_open() || !each->blocked) continue;
    // A socket is reported as writable only when much of its buffer is free. A client that reads
    // slowly needs longer than the timeout for that, so find out by sending.
    flush_one(*each);
    if (!each->is_open() ||
        parts_.now - each->last_active_at < parts_.config.thresholds.unread_timeout) {
      continue;
    }
    ++parts_.counts.cut_off;
    parts_.owner.on_redis_event(fmt::format(
        "redis client cut off: it does not read its replies queued_bytes={}", each->held_bytes));
    close(*each);
  }
}

// Closes the connection if either side wants to end it and all replies have been sent. Destroys it
// if it is closed, and nothing refers to it.
void RedisConnections::maybe_close(RedisConnection& connection) {
  if (connection.waits_for_node() || connection.resume_pending) return;
  if (!connection.is_open()) {
    if (connection.dirty) return;
    free_indexes_.push_back(connection.index);
    connections_[connection.index].reset();
    return;
  }
  if (connection.has_replies() || !(connection.input_ended || discards_input(connection))) return;
  const bool is_idle_subscriber =
      subscribers_.contains(connection.index) && !connection.input_ended && !connection.is_ending();
  if (is_idle_subscriber && !has_only_subscribers()) return;
  if (connection.input_ended || !connection.must_linger) return close(connection);
  if (std::exchange(connection.lingers, true)) return;
  connection.end_sending();
  lingering_.push_back(
      {connection.index, connection.id, parts_.now + parts_.config.thresholds.linger});
}

// Closes the socket and frees the buffers. The next flush() destroys the object, or a later one if
// its commands are still under way.
void RedisConnections::close(RedisConnection& connection) {
  if (!connection.is_open()) return;
  if (!connection.lingers) connection.announce_end();
  connection.close();
  slots_.leave(connection.slot);
  --parts_.counts.connections;
  if (connection.came_to_master) --master_client_count_;
  if (connection.came_to_master && connection.id < parts_.orphan_id) --orphan_count_;
  connection.transaction = nullptr;
  const bool has_subscribed = subscribers_.erase(connection.index) > 0;
  std::string().swap(connection.bundle_input);
  held_bytes_ -= std::exchange(connection.held_bytes, 0);
  mark_dirty(connection);
  if (!parts_.is_stopping() || has_subscribed || !has_only_subscribers()) return;
  for (const uint32_t index : subscribers_) mark_dirty(at(index));
}

}  // namespace tally
