#include "net/redis/redis_server.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace tally {
namespace {

constexpr RespLimits kLimits{};
// Limits for the commands of clients that have not logged in yet. They are low, so that an unknown
// client cannot make the server use much memory.
constexpr RespLimits kLimitsBeforeLogin{.argument_count_max = 16, .command_bytes_max = 16 << 10};
// The delay before a failed ReadIndexRequest is retried.
constexpr Duration kReadIndexRetryDelay = std::chrono::milliseconds(10);
// If the leader does not answer a ReadIndexRequest within this time, the server sends a new one.
// The first request was probably lost, for example because the connection to the leader broke.
constexpr Duration kReadIndexTimeout = std::chrono::seconds(1);
// A client must complete its TLS handshake within this time, because a connection needs much more
// memory during the handshake than after it.
constexpr Duration kTlsHandshakeTimeout = std::chrono::seconds(5);
constexpr size_t kReadBytes = size_t{64} << 10;

// The Redis server sends its ReadIndexRequests under this client id, so that it can recognize the
// responses.
constexpr Endpoint kReadIndexEndpoint = RedisServer::kFirstEndpoint;

}  // namespace

RedisServer::RedisServer(Platform& platform, const RedisConfig& config, RedisOwner& owner)
    : platform_(platform),
      config_(config),
      owner_(owner),
      listener_(platform, kOfClient,
                [this](std::unique_ptr<Socket> socket) { adopt(std::move(socket)); }),
      pool_({.node = config.node,
             .seed = config.seed,
             .secret = platform.random_bits(),
             .operation_timeout = config.limits.request_timeout,
             .operations_max = config.limits.waiting_count_max}),
      client_slots_(config.connection_count_max, config.address_connection_count_max) {}

void RedisServer::set_limits(const NodeLimits& limits) {
  config_.limits = limits;
  pool_.set_limits(limits.request_timeout, limits.waiting_count_max);
}

std::string RedisServer::start() {
  std::string error = config_.users_file.empty() ? "" : users_.load(platform_, config_.users_file);
  if (!error.empty()) return "--redis-users: " + error;
  error = listener_.start(config_.listen);
  return error.empty() ? error : "--redis-listen: " + error;
}

std::string RedisServer::reload_users() {
  RedisUsers fresh;
  const std::string error =
      config_.users_file.empty() ? "" : fresh.load(platform_, config_.users_file);
  if (!error.empty()) return error;
  for (const auto& each : connections_) {
    if (each == nullptr || each->user == nullptr) continue;
    each->user = fresh.find_identical(*each->user);
    if (each->user == nullptr) close(*each);
  }
  users_ = std::move(fresh);
  return {};
}

void RedisServer::adopt(std::unique_ptr<Socket> socket) {
  const Origin origin = socket->remote_address().origin();
  const ClientSlots::Room room = client_slots_.find_room(origin);
  if (!room.found) {
    ++counts_.refused_connections;
    constexpr std::string_view kTooMany = "-ERR max number of clients reached\r\n";
    socket->send(kTooMany);
    return;
  }
  if (room.displaced) {
    owner_.on_redis_event(
        "redis client closed: the connection limit is reached, and this client's address has the "
        "most connections");
    close(*connections_[*room.displaced]);
  }
  ++counts_.accepted;
  ++counts_.connections;
  uint32_t index = 0;
  if (free_indexes_.empty()) {
    index = static_cast<uint32_t>(connections_.size());
    connections_.emplace_back();
  } else {
    index = free_indexes_.back();
    free_indexes_.pop_back();
  }
  connections_[index] = std::make_unique<Connection>(*this, index, next_id_++);
  connections_[index]->open(std::move(socket));
  connections_[index]->user = users_.user_without_password();
  if (config_.credentials != nullptr) {
    const bool needs_certificate = config_.users_file.empty();
    connections_[index]->accept_tls(*config_.credentials, needs_certificate);
  }
  client_slots_.enter(index, origin, connections_[index]->slot);
  update_watched_events(*connections_[index]);
}

// ---- Reading ----

void RedisServer::on_connection_ready(Connection& connection, Events events) {
  now_ = platform_.now();
  if ((events & kBroken) != 0) return close(connection);
  if ((events & kWritable) != 0) mark_dirty(connection);
  if ((events & kReadable) != 0) receive(connection, events);
}

// Returns how many more bytes the server may read from the connection now.
size_t RedisServer::input_room(const Connection& connection) const {
  // Ignore the buffer limit while the next command is only partly received, or a very large command
  // could never arrive. The parser enforces a maximum command size.
  if (connection.in.size() < connection.bytes_needed) return kReadBytes;
  const size_t held_max = config_.thresholds.held_input_bytes_max;
  return held_max - std::min(held_max, connection.in.size());
}

void RedisServer::receive(Connection& connection, Events events) {
  const size_t room = input_room(connection);
  if (room == 0) return;
  const size_t share = std::max(config_.thresholds.client_read_bytes_min,
                                config_.thresholds.all_clients_read_bytes / counts_.connections);
  const size_t wanted = std::min({kReadBytes, share, room});
  Stream& stream = connection;
  const bool had_tls = stream.has_tls();
  // Most commands arrive complete. To avoid copying them, execute them directly in the receive
  // buffer of the stream.
  const auto [status, bytes] = stream.receive(wanted);
  // In edge-triggered mode, epoll does not remind us of input that we have left in the socket. So
  // if there may be more to read, ask epoll to check the socket again.
  if (status == SocketStatus::kOk && (bytes.size() == wanted || (events & kReadAgain) != 0)) {
    stream.watch_again();
  }
  if (status == SocketStatus::kWouldBlock) {
    if (!had_tls && stream.is_handshaking()) {
      handshakes_.push_back({connection.index, connection.id, now_ + kTlsHandshakeTimeout});
    }
    return;
  }
  if (status != SocketStatus::kOk && status != SocketStatus::kEnded) {
    if (stream.tls_failure() != TlsFailure::kNone) {
      owner_.on_redis_event(fmt::format("redis client refused address={} error=\"{}\"",
                                        connection.remote_address().text(), stream.close_reason()));
    }
    return close(connection);
  }
  if (status == SocketStatus::kEnded) {
    // The client has closed its sending direction, but may still read. So answer the commands that
    // it has already sent, and close the connection afterwards.
    connection.input_ended = true;
    update_watched_events(connection);
    return maybe_close(connection);
  }
  client_slots_.touch(connection.slot);
  // Discard the data, because this connection is about to be closed. Reading the data was still
  // necessary: closing a socket with unread data makes TCP reset the connection, and the client
  // could then lose its last replies.
  if (connection.closing) return;
  if (config_.credentials != nullptr && !config_.allows_plain && !stream.has_tls()) {
    fail(connection,
         "ERR only connections with TLS are accepted here. Use the TLS option of your client");
    connection.closing = true;
    return;
  }
  connection.last_active_at = now_;
  const bool waits = connection.awaits_read_index || connection.resume_pending ||
                     connection.in.size() + bytes.size() < connection.bytes_needed;
  if (waits || !connection.in.empty()) {
    connection.in.append(bytes);
    if (!waits) execute_all(connection, connection.in, {});
  } else {
    execute_all(connection, bytes, {});
  }
  update_watched_events(connection);
  update_memory_usage(connection);
}

// Executes the Redis commands in `bytes` in order. Stops at the first command that is incomplete or
// has to wait, for example for the leader, and saves the rest in `connection.in`.
// REQUIRES: either `connection.in` is empty, or `bytes` is a view of all of `connection.in`.
void RedisServer::execute_all(Connection& connection, std::string_view bytes,
                              ReadCheck read_check) {
  const size_t total_bytes = bytes.size();
  const bool too_much_unread = connection.block_bytes() > config_.thresholds.unread_bytes_max;
  if (too_much_unread && !connection.is_busy()) {
    fail(connection, fmt::format("ERR NOT_APPLIED more than {} MiB of replies are unread: this "
                                 "command and all that follow it on this connection were not "
                                 "executed. Read replies while sending, or send fewer commands "
                                 "at once",
                                 config_.thresholds.unread_bytes_max >> 20));
    connection.closing = true;
  }
  connection.bytes_needed = 0;
  while (!bytes.empty() && !connection.closing && !too_much_unread &&
         connection.out.size() < kReplyBlockBytes) {
    const RespLimits& limits = connection.user == nullptr ? kLimitsBeforeLogin : kLimits;
    const RespStatus status = parse_command(bytes, limits, parsed_);
    if (status == RespStatus::kNeedMore) {
      connection.bytes_needed = parsed_.bytes_needed;
      break;
    }
    if (status == RespStatus::kError) {
      if (connection.is_busy()) break;
      fail(connection, "ERR " + parsed_.error);
      connection.closing = true;
      break;
    }
    const size_t end = total_bytes - bytes.size() + parsed_.consumed;
    const bool may_read = end <= read_check.covered_bytes;
    if (!parsed_.arguments.empty() &&
        execute(connection, parsed_.arguments, may_read, read_check.failed) == Step::kWait) {
      if (!connection.is_busy()) wait_for_read_index(connection, bytes.size());
      break;
    }
    bytes.remove_prefix(parsed_.consumed);
  }
  if (!connection.bundle.empty() && !connection.bundle_sent) send_bundle(connection);
  if (connection.closing || !connection.is_open()) bytes = {};
  connection.keep_input(bytes);
}

// This node might have outdated data, so it must check with the leader before it answers a GET.
// This function puts the connection on the waiting list for that check. `bytes` is the size of the
// commands that are waiting.
void RedisServer::wait_for_read_index(Connection& connection, size_t bytes) {
  connection.awaits_read_index = true;
  // Remember how much input the client has sent so far. The leader's answer will prove that we are
  // up to date for these reads, but not for reads that arrive later.
  connection.covered_bytes = bytes;
  connection.read_deadline = now_ + config_.limits.request_timeout;
  check_readers_at_ = std::min(check_readers_at_, connection.read_deadline);
  readers_.push_back(connection.index);
}

// Returns the events that the event loop should report for the connection's socket. The server
// stops watching for input while the connection's buffer of waiting commands is full.
Events RedisServer::wanted_events(const Connection& connection) const {
  // Edge-triggered epoll works only if we can tell when a read has emptied the socket. With TLS, we
  // cannot tell.
  const bool can_use_edge_trigger = config_.credentials == nullptr;
  // Edge-triggered mode is faster, because epoll checks a socket only when new data has
  // arrived.
  Events events = kOfClient | (can_use_edge_trigger ? kEdgeTriggered | kReadAgain : 0);
  if (!connection.input_ended && input_room(connection) > 0) events |= kReadable;
  if (connection.blocked) events |= kWritable;
  return events;
}

void RedisServer::update_watched_events(Connection& connection) {
  connection.watch(wanted_events(connection), connection);
}

// ---- Sending requests to the node, and handling its answers ----

void RedisServer::handle_timeouts() {
  pool_.wake(now_);
  handle_results();
  if (now_ >= read_index_deadline_) retry_read_index(now_);
  if (now_ >= check_readers_at_) fail_overdue_readers();
  if (now_ >= check_blocked_at_) disconnect_blocked_clients();
  while (!handshakes_.empty() && handshakes_.front().until <= now_) expire_oldest_handshake();
}

Time RedisServer::deadline() const {
  const bool serves = read_index_ && owner_.redis_state().applied_index() >= *read_index_;
  if (serves || !resuming_.empty() || !outgoing_.empty() || pool_.has_sends()) return Time::min();
  Time deadline =
      std::min({pool_.next_wake_at(), check_blocked_at_, check_readers_at_, read_index_deadline_});
  if (!handshakes_.empty()) deadline = std::min(deadline, handshakes_.front().until);
  const bool asks = read_index_deadline_ == kNever && !read_index_ && !readers_.empty();
  if (asks) deadline = std::min(deadline, read_index_retry_at_);
  return deadline;
}

size_t RedisServer::submit(Time now) {
  now_ = now;
  handle_timeouts();
  const size_t saved_count = start_requests();
  pool_.take_sends([&](uint32_t session_index, ClientRequest&& request) {
    // Give each session its own sender address. The Raft node replies to that address, so we can
    // tell which session an answer belongs to.
    const Endpoint sender(kReadIndexEndpoint.value() + 1 + session_index);
    owner_.on_redis_request({sender, endpoint_of(config_.node), std::move(request)});
  });
  ask_for_read_index();
  return saved_count;
}

void RedisServer::ask_for_read_index() {
  const bool asked = read_index_deadline_ != kNever;
  if (asked || read_index_ || readers_.empty() || now_ < read_index_retry_at_) return;
  read_index_deadline_ = now_ + kReadIndexTimeout;
  readers_in_flight_.swap(readers_);
  // Send every ReadIndexRequest from the address kReadIndexEndpoint, so that its answer is easy to
  // tell apart from other answers.
  owner_.on_redis_request(
      {kReadIndexEndpoint, endpoint_of(config_.node),
       ClientRequest{.request_id = ++read_index_request_id_, .operation = ReadIndexRequest{}}});
}

// The node calls this function in the middle of a step. So only store the answer here. reply()
// processes it after the step.
bool RedisServer::on_response(Endpoint to, ClientResponse&& response) {
  responses_.emplace_back(to, std::move(response));
  return to != kReadIndexEndpoint;
}

size_t RedisServer::reply(Time now) {
  now_ = now;
  for (auto& [to, response] : responses_) {
    if (to != kReadIndexEndpoint) {
      const uint64_t session_index = to.value() - kReadIndexEndpoint.value() - 1;
      pool_.on_response(now, static_cast<uint32_t>(session_index), response);
    } else if (read_index_deadline_ != kNever && response.request_id == read_index_request_id_) {
      if (response.outcome == Outcome::kOk) {
        read_index_deadline_ = kNever;
        read_index_ = response.index;
      } else if (response.reason == Reason::kNoMajority) {
        // There has been no leader for longer than an election takes, so a majority of the voters
        // is probably unreachable. Waiting is unlikely to help, so fail the reads at once.
        read_index_deadline_ = kNever;
        serve_readers(readers_in_flight_, /*failed=*/true);
      } else {
        retry_read_index(now + kReadIndexRetryDelay);
      }
    }
  }
  responses_.clear();
  handle_results();
  turn_began_ = platform_.now();
  if (read_index_ && owner_.redis_state().applied_index() >= *read_index_) {
    serve_readers(readers_in_flight_, /*failed=*/false);
    if (readers_in_flight_.empty()) read_index_.reset();
  }
  resume_connections();
  return flush();
}

// Schedules another ReadIndexRequest for the waiting reads, to be sent at the time `at` or later.
// REQUIRES: the previous request has failed, or is considered lost.
void RedisServer::retry_read_index(Time at) {
  read_index_deadline_ = kNever;
  read_index_retry_at_ = at;
  readers_.insert(readers_.begin(), readers_in_flight_.begin(), readers_in_flight_.end());
  readers_in_flight_.clear();
}

// Returns true if the Redis server has already used too much time in this iteration of the event
// loop. The remaining clients must then wait for the next iteration, so that they do not delay
// Raft's heartbeats.
bool RedisServer::is_turn_time_exceeded() const {
  return platform_.now() - turn_began_ > config_.thresholds.turn_time_max;
}

// Executes the waiting commands of the connections in `resuming_`. If this takes too long, leaves
// the remaining connections in `resuming_` for the next iteration of the event loop.
void RedisServer::resume_connections() {
  scratch_.swap(resuming_);
  size_t count = 0;
  while (count < scratch_.size() && !is_turn_time_exceeded()) {
    Connection& connection = *connections_[scratch_[count++]];
    connection.resume_pending = false;
    if (connection.is_open() && !connection.awaits_read_index && !connection.in.empty()) {
      execute_all(connection, connection.in, {});
    }
    after_execution(connection);
  }
  resuming_.insert(resuming_.begin(), scratch_.begin() + static_cast<ptrdiff_t>(count),
                   scratch_.end());
  scratch_.clear();
}

void RedisServer::after_execution(Connection& connection) {
  update_watched_events(connection);
  update_memory_usage(connection);
  maybe_close(connection);
}

// Answers the waiting reads of the connections in `readers`, and removes each served connection
// from that list. `failed` is true if this node could not confirm that its data is up to date. The
// reads then get an error.
void RedisServer::serve_readers(std::vector<uint32_t>& readers, bool failed) {
  size_t count = 0;
  // If answering takes too long, leave the rest for the next iteration of the event loop.
  while (count < readers.size() && (failed || !is_turn_time_exceeded())) {
    Connection& connection = *connections_[readers[count++]];
    connection.awaits_read_index = false;
    if (connection.is_open()) {
      execute_all(connection, connection.in,
                  {.covered_bytes = connection.covered_bytes, .failed = failed});
    }
    after_execution(connection);
  }
  readers.erase(readers.begin(), readers.begin() + static_cast<ptrdiff_t>(count));
}

void RedisServer::fail_overdue_readers() {
  check_readers_at_ = kNever;
  for (std::vector<uint32_t>* list : {&readers_, &readers_in_flight_}) {
    std::erase_if(*list, [&](uint32_t index) {
      const Time read_deadline = connections_[index]->read_deadline;
      if (read_deadline <= now_) {
        scratch_.push_back(index);
        return true;
      }
      check_readers_at_ = std::min(check_readers_at_, read_deadline);
      return false;
    });
  }
  serve_readers(scratch_, /*failed=*/true);
}

void RedisServer::handle_results() {
  for (const Client::Done& done : pool_.results()) on_done(done);
  pool_.results().clear();
}

void RedisServer::on_done(const Client::Done& done) {
  Connection& connection = *connections_[done.operation_id >> 32];
  if (connection.bundle_sent) {
    on_bundles_done(connection, done);
  } else {
    on_tally_command_done(connection, done);
  }
}

// Schedules the connection to be handled later, if it still has commands to execute or needs to be
// closed.
void RedisServer::resume(Connection& connection) {
  const bool has_more = !connection.in.empty() || connection.input_ended || !connection.is_open();
  if (!has_more || connection.resume_pending) return;
  connection.resume_pending = true;
  resuming_.push_back(connection.index);
}

}  // namespace tally
