#include "net/redis/redis_server.h"

#include <fmt/format.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "net/system/random.h"
#include "net/tcp/connection.h"

namespace tally {
namespace {

constexpr RespLimits kLimits{};
// Limits for the commands of clients that have not logged in yet. They are low, so that an unknown
// client cannot make the server use much memory.
constexpr RespLimits kStrangerLimits{.argument_count_max = 16, .command_bytes_max = 16 << 10};
// The delay before a failed ReadIndexRequest is retried.
constexpr Duration kAskAgainAfter = std::chrono::milliseconds(10);
// If the leader does not answer a ReadIndexRequest within this time, the server sends a new one.
// The first request was probably lost, for example because the connection to the leader broke.
constexpr Duration kAnswerMax = std::chrono::seconds(1);
// A client must complete its TLS handshake within this time, because a connection needs much more
// memory during the handshake than after it.
constexpr Duration kHandshakeMax = std::chrono::seconds(5);
constexpr size_t kReadBytes = size_t{64} << 10;
// In one iteration of the event loop, the server reads about this many bytes from all Redis clients
// together. Each client gets an equal share. Without this limit, many busy clients could delay
// Raft's heartbeats.
constexpr size_t kReadBytesOfAll = size_t{1} << 20;
// In each iteration of the event loop, the server divides kReadBytesOfAll among its clients. With
// very many clients, the shares would be tiny, so each client gets at least this many bytes.
constexpr size_t kReadBytesMin = size_t{4} << 10;
// The server stops reading from a client when this many bytes of its commands are waiting to be
// executed (back-pressure). If the first waiting command alone is larger than this, the server
// still reads it to its end.
constexpr size_t kHeldInputBytesMax = size_t{80} << 10;
// Commands can pile up while they wait for the leader or for earlier commands. Running them all at
// once could delay Raft's heartbeats. So the server spends at most this long on them in each
// iteration of the event loop.
constexpr Duration kTurnMax = std::chrono::milliseconds(10);

// The Redis server sends its ReadIndexRequests under this client id, so that it can recognize the
// responses.
constexpr Endpoint kReadsEndpoint = RedisServer::kFirstEndpoint;

// Normally, a short read means that the socket is empty. After these epoll events, we must read
// again anyway:
// - EPOLLRDHUP: the peer has closed its side, and only the next read will report that.
// - EPOLLPRI: the peer has sent TCP out-of-band data, which makes a read stop early.
constexpr uint32_t kStopsReadEarly = EPOLLRDHUP | EPOLLPRI;

}  // namespace

RedisServer::RedisServer(Loop& loop, const RedisConfig& config, RedisOwner& owner)
    : loop_(loop),
      config_(config),
      owner_(owner),
      listener_(loop,
                [this](int fd) {
                  set_stream_options(fd, /*unacknowledged_ms=*/0);
                  adopt(fd);
                }),
      pool_({.node = config.node,
             .seed = config.seed,
             .secret = random_bits(),
             .operation_timeout = config.limits.request_timeout,
             .operations_max = config.limits.waiting_count_max}),
      slots_(config.connection_count_max, config.address_connection_count_max) {}

RedisServer::~RedisServer() {
  for (const auto& connection : connections_) {
    if (connection == nullptr || connection->fd < 0) continue;
    loop_.forget(connection->fd, *connection);
    ::close(connection->fd);
  }
}

void RedisServer::set_limits(const NodeLimits& limits) {
  config_.limits = limits;
  pool_.set_limits(limits.request_timeout, limits.waiting_count_max);
}

std::string RedisServer::start() {
  std::string error = config_.users_file.empty() ? "" : users_.load(config_.users_file);
  if (!error.empty()) return "--redis-users: " + error;
  error = listener_.start(config_.listen);
  return error.empty() ? error : "--redis-listen: " + error;
}

std::string RedisServer::reload_users() {
  RedisUsers fresh;
  const std::string error = config_.users_file.empty() ? "" : fresh.load(config_.users_file);
  if (!error.empty()) return error;
  for (const auto& each : connections_) {
    if (each == nullptr || each->user == nullptr) continue;
    each->user = fresh.same(*each->user);
    if (each->user == nullptr) close(*each);
  }
  users_ = std::move(fresh);
  return {};
}

void RedisServer::adopt(int fd) {
  const Origin origin = origin_of(fd);
  const ClientSlots::Room room = slots_.find_room(origin);
  if (!room.found) {
    ++counts_.refused_connections;
    constexpr std::string_view kTooMany = "-ERR max number of clients reached\r\n";
    static_cast<void>(send(fd, kTooMany.data(), kTooMany.size(), MSG_NOSIGNAL));
    ::close(fd);
    return;
  }
  if (room.displaced) {
    owner_.on_redis_event(
        "redis client closed: its address has most connections, and others need one");
    close(*connections_[*room.displaced]);
  }
  ++counts_.accepted;
  ++counts_.connections;
  uint32_t index = 0;
  if (free_.empty()) {
    index = static_cast<uint32_t>(connections_.size());
    connections_.emplace_back();
  } else {
    index = free_.back();
    free_.pop_back();
  }
  connections_[index] = std::make_unique<Connection>(*this, index, next_id_++, fd);
  connections_[index]->origin = origin;
  connections_[index]->user = users_.user_without_password();
  if (config_.credentials != nullptr) {
    const bool needs_certificate = config_.users_file.empty();
    connections_[index]->stream.accept_tls(*config_.credentials, origin, needs_certificate);
  }
  slots_.enter(index, origin, connections_[index]->slot);
  connections_[index]->events = wanted_events(*connections_[index]);
  loop_.watch(fd, connections_[index]->events, *connections_[index]);
}

// ---- Reading ----

void RedisServer::on_connection_ready(Connection& connection, uint32_t events) {
  now_ = monotonic_now();
  if ((events & (EPOLLERR | EPOLLHUP)) != 0) return close(connection);
  if ((events & EPOLLOUT) != 0) mark_dirty(connection);
  if ((events & EPOLLIN) != 0) receive(connection, events);
}

// Returns how many more bytes the server may read from the connection now.
size_t RedisServer::input_room(const Connection& connection) {
  // Ignore the buffer limit while the next command is only partly received, or a very large command
  // could never arrive. The parser enforces a maximum command size.
  if (connection.in.size() < connection.need) return kReadBytes;
  return kHeldInputBytesMax - std::min(kHeldInputBytesMax, connection.in.size());
}

void RedisServer::receive(Connection& connection, uint32_t events) {
  const size_t room = input_room(connection);
  if (room == 0) return;
  const size_t share = std::max(kReadBytesMin, kReadBytesOfAll / counts_.connections);
  const size_t wanted = std::min({kReadBytes, share, room});
  Stream& stream = connection.stream;
  const bool had_tls = stream.has_tls();
  // Most commands arrive complete. To avoid copying them, execute them directly in the receive
  // buffer of the stream.
  std::string_view bytes;
  const ssize_t received = stream.receive(connection.fd, wanted, bytes);
  // In edge-triggered mode, epoll does not remind us of input that we have left in the socket. So
  // if there may be more to read, ask epoll to check the socket again.
  if (received > 0 && (bytes.size() == wanted || (events & kStopsReadEarly) != 0)) {
    loop_.rewatch(connection.fd, connection.events, connection);
  }
  if (received < 0 && (errno == EINTR || errno == EAGAIN)) {
    if (!had_tls && stream.is_shaking_hands()) {
      handshakes_.push_back({connection.index, connection.id, now_ + kHandshakeMax});
    }
    return;
  }
  if (received < 0) {
    if (stream.trouble() != TlsTrouble::kNone) {
      owner_.on_redis_event(fmt::format("redis client refused address={} error=\"{}\"",
                                        remote_address(connection.fd),
                                        stream.why_ended(received, "recv")));
    }
    return close(connection);
  }
  if (received == 0) {
    // The client has closed its sending direction, but may still read. So answer the commands that
    // it has already sent, and close the connection afterwards.
    connection.ended = true;
    update_watch(connection);
    return maybe_end(connection);
  }
  slots_.touch(connection.slot);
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
  connection.moved_at = now_;
  const bool waits = connection.reads || connection.resumes ||
                     connection.in.size() + bytes.size() < connection.need;
  if (waits || !connection.in.empty()) {
    connection.in.append(bytes);
    if (!waits) execute_all(connection, connection.in, {});
  } else {
    execute_all(connection, bytes, {});
  }
  update_watch(connection);
  settle_memory(connection);
}

// Executes the Redis commands in `bytes` in order. Stops at the first command that is incomplete or
// has to wait, for example for the leader, and saves the rest in `connection.in`.
// REQUIRES: either `connection.in` is empty, or `bytes` is a view of all of `connection.in`.
void RedisServer::execute_all(Connection& connection, std::string_view bytes, Allowance allowance) {
  const bool in_place = connection.in.empty();
  const size_t whole = bytes.size();
  const bool unread = connection.unread_bytes > config_.unread_bytes_max;
  if (unread && !connection.is_busy()) {
    fail(connection, fmt::format("ERR NOT_APPLIED more than {} MiB of replies are unread: this "
                                 "command and all that follow it on this connection were not "
                                 "executed. Read replies while sending, or send fewer commands "
                                 "at once",
                                 config_.unread_bytes_max >> 20));
    connection.closing = true;
  }
  connection.need = 0;
  while (!bytes.empty() && !connection.closing && !unread &&
         connection.out.size() < kReplyBlockBytes) {
    const RespLimits& limits = connection.user == nullptr ? kStrangerLimits : kLimits;
    const RespStatus status = parse_command(bytes, limits, parsed_);
    if (status == RespStatus::kNeedMore) {
      connection.need = parsed_.need;
      break;
    }
    if (status == RespStatus::kError) {
      if (connection.is_busy()) break;
      fail(connection, "ERR " + parsed_.error);
      connection.closing = true;
      break;
    }
    const size_t end = whole - bytes.size() + parsed_.consumed;
    const bool may_read = end <= allowance.read_bytes;
    if (!parsed_.arguments.empty() &&
        execute(connection, parsed_.arguments, may_read, allowance.failed) == Step::kWait) {
      if (!connection.is_busy()) wait_for_index(connection, bytes.size());
      break;
    }
    bytes.remove_prefix(parsed_.consumed);
  }
  if (!connection.bundle.empty() && !connection.bundle_sent) send_bundle(connection);
  if (connection.closing) bytes = {};
  if (!in_place) {
    connection.in.erase(0, whole - bytes.size());
    if (bytes.empty()) give_back(connection.in);
  } else if (!bytes.empty()) {
    connection.in.assign(bytes);
  }
}

// This node might have outdated data, so it must check with the leader before it answers a GET.
// This function puts the connection on the waiting list for that check. `bytes` is the size of the
// commands that are waiting.
void RedisServer::wait_for_index(Connection& connection, size_t bytes) {
  connection.reads = true;
  // Mark the current end of the client's input. Once this node has caught up with the leader, it
  // answers only the GETs before this mark. Later GETs may need newer data.
  connection.read_bytes = bytes;
  connection.read_by = now_ + config_.limits.request_timeout;
  readers_look_at_ = std::min(readers_look_at_, connection.read_by);
  readers_.push_back(connection.index);
}

// Returns the events that the event loop should report for the connection's socket. The server
// stops watching for input while the connection's buffer of waiting commands is full.
uint32_t RedisServer::wanted_events(const Connection& connection) const {
  // Edge-triggered epoll works only if we can tell when a read has emptied the socket. With TLS, we
  // cannot tell.
  const bool can_use_edge_trigger = config_.credentials == nullptr;
  // Edge-triggered mode (EPOLLET) is faster, because epoll checks a socket only when new data has
  // arrived.
  uint32_t events = can_use_edge_trigger ? EPOLLET | kStopsReadEarly : 0;
  if (!connection.ended && input_room(connection) > 0) events |= EPOLLIN;
  if (connection.blocked) events |= EPOLLOUT;
  return events;
}

void RedisServer::update_watch(Connection& connection) {
  if (connection.fd < 0) return;
  const uint32_t events = wanted_events(connection);
  if (events == connection.events) return;
  connection.events = events;
  loop_.rewatch(connection.fd, events, connection);
}

// ---- Sending requests to the node, and handling its answers ----

void RedisServer::handle_timeouts() {
  pool_.wake(now_);
  take_dones();
  if (now_ >= answer_by_) ask_again(now_);
  if (now_ >= readers_look_at_) fail_overdue_readers();
  if (now_ >= blocked_look_at_) cut_off_blocked();
  while (!handshakes_.empty() && handshakes_.front().until <= now_) end_handshake();
}

Time RedisServer::deadline() const {
  const bool serves = read_index_ && owner_.redis_state().applied_index() >= *read_index_;
  if (serves || !resuming_.empty() || !outgoing_.empty() || pool_.has_sends()) return Time::min();
  Time deadline = std::min({pool_.due(), blocked_look_at_, readers_look_at_, answer_by_});
  if (!handshakes_.empty()) deadline = std::min(deadline, handshakes_.front().until);
  const bool asks = answer_by_ == kNever && !read_index_ && !readers_.empty();
  if (asks) deadline = std::min(deadline, ask_again_at_);
  return deadline;
}

size_t RedisServer::submit(Time now) {
  now_ = now;
  handle_timeouts();
  const size_t saved_count = start_requests();
  pool_.take_sends([&](uint32_t session_index, ClientRequest&& request) {
    // Give each session its own sender address. The Raft node replies to that address, so we can
    // tell which session an answer belongs to.
    const Endpoint sender(kReadsEndpoint.value() + 1 + session_index);
    owner_.on_redis_request({sender, endpoint_of(config_.node), std::move(request)});
  });
  ask_for_read_index();
  return saved_count;
}

void RedisServer::ask_for_read_index() {
  const bool asked = answer_by_ != kNever;
  if (asked || read_index_ || readers_.empty() || now_ < ask_again_at_) return;
  answer_by_ = now_ + kAnswerMax;
  asking_.swap(readers_);
  // Send every ReadIndexRequest from the address kReadsEndpoint, so that its answer is easy to tell
  // apart from other answers.
  owner_.on_redis_request(
      {kReadsEndpoint, endpoint_of(config_.node),
       ClientRequest{.request_id = ++question_, .operation = ReadIndexRequest{}}});
}

// The node calls this function in the middle of a step. So only store the answer here. reply()
// processes it after the step.
void RedisServer::on_response(Endpoint to, ClientResponse&& response) {
  responses_.emplace_back(to, std::move(response));
}

size_t RedisServer::reply(Time now) {
  now_ = now;
  for (auto& [to, response] : responses_) {
    if (to != kReadsEndpoint) {
      const uint64_t session_index = to.value() - kReadsEndpoint.value() - 1;
      pool_.on_response(now, static_cast<uint32_t>(session_index), response);
    } else if (answer_by_ != kNever && response.request_id == question_) {
      if (response.outcome == Outcome::kOk) {
        answer_by_ = kNever;
        read_index_ = response.index;
      } else if (response.reason == Reason::kNoMajority) {
        // There has been no leader for longer than an election takes, so a majority of the voters
        // is probably unreachable. Waiting is unlikely to help, so fail the reads at once.
        answer_by_ = kNever;
        serve_readers(asking_, /*failed=*/true);
      } else {
        ask_again(now + kAskAgainAfter);
      }
    }
  }
  responses_.clear();
  take_dones();
  turn_began_ = monotonic_now();
  if (read_index_ && owner_.redis_state().applied_index() >= *read_index_) {
    serve_readers(asking_, /*failed=*/false);
    if (asking_.empty()) read_index_.reset();
  }
  resume_some();
  return flush();
}

// Schedules another ReadIndexRequest for the waiting reads, to be sent at the time `at` or later.
// REQUIRES: the previous request has failed, or is considered lost.
void RedisServer::ask_again(Time at) {
  answer_by_ = kNever;
  ask_again_at_ = at;
  readers_.insert(readers_.begin(), asking_.begin(), asking_.end());
  asking_.clear();
}

// Returns true if the Redis server has already used too much time in this iteration of the event
// loop. The remaining clients must then wait for the next iteration, so that they do not delay
// Raft's heartbeats.
bool RedisServer::turn_is_long() const { return monotonic_now() - turn_began_ > kTurnMax; }

// Executes the waiting commands of the connections in `resuming_`. If this takes too long, leaves
// the remaining connections in `resuming_` for the next iteration of the event loop.
void RedisServer::resume_some() {
  scratch_.swap(resuming_);
  size_t count = 0;
  while (count < scratch_.size() && !turn_is_long()) {
    Connection& connection = *connections_[scratch_[count++]];
    connection.resumes = false;
    if (connection.fd >= 0 && !connection.reads && !connection.in.empty()) {
      execute_all(connection, connection.in, {});
    }
    after_execution(connection);
  }
  resuming_.insert(resuming_.begin(), scratch_.begin() + static_cast<ptrdiff_t>(count),
                   scratch_.end());
  scratch_.clear();
}

void RedisServer::after_execution(Connection& connection) {
  update_watch(connection);
  settle_memory(connection);
  maybe_end(connection);
}

// Answers the waiting reads of the connections in `readers`, and removes each served connection
// from that list. `failed` is true if this node could not confirm that its data is up to date. The
// reads then get an error.
void RedisServer::serve_readers(std::vector<uint32_t>& readers, bool failed) {
  size_t count = 0;
  // If answering takes too long, leave the rest for the next iteration of the event loop.
  while (count < readers.size() && (failed || !turn_is_long())) {
    Connection& connection = *connections_[readers[count++]];
    connection.reads = false;
    if (connection.fd >= 0) {
      execute_all(connection, connection.in,
                  {.read_bytes = connection.read_bytes, .failed = failed});
    }
    after_execution(connection);
  }
  readers.erase(readers.begin(), readers.begin() + static_cast<ptrdiff_t>(count));
}

void RedisServer::fail_overdue_readers() {
  readers_look_at_ = kNever;
  for (std::vector<uint32_t>* list : {&readers_, &asking_}) {
    std::erase_if(*list, [&](uint32_t index) {
      const Time read_by = connections_[index]->read_by;
      if (read_by <= now_) {
        scratch_.push_back(index);
        return true;
      }
      readers_look_at_ = std::min(readers_look_at_, read_by);
      return false;
    });
  }
  serve_readers(scratch_, /*failed=*/true);
}

void RedisServer::take_dones() {
  for (const Client::Done& done : pool_.dones()) on_done(done);
  pool_.dones().clear();
}

void RedisServer::on_done(const Client::Done& done) {
  Connection& connection = *connections_[done.operation_id >> 32];
  if (connection.bundle_sent) {
    on_bundles_done(connection, done);
  } else {
    on_slot_done(connection, done);
  }
}

// Schedules the connection to be handled later, if it still has commands to execute or needs to be
// closed.
void RedisServer::resume(Connection& connection) {
  const bool has_more = !connection.in.empty() || connection.ended || connection.fd < 0;
  if (!has_more || connection.resumes) return;
  connection.resumes = true;
  resuming_.push_back(connection.index);
}

}  // namespace tally
