#include "net/redis/redis_server.h"

#include <algorithm>
#include <optional>

#include "core/check.h"

namespace tally {
namespace {

// The answers of the node are told apart by their address: the first is that of ReadBarrier, and
// each session of the pool has one of the following.
constexpr Endpoint kReadIndexEndpoint = RedisServer::kFirstEndpoint;
constexpr uint64_t kFirstSessionEndpoint = kReadIndexEndpoint.value() + 1;

}  // namespace

RedisServer::RedisServer(Platform& platform, const RedisConfig& config, RedisOwner& owner)
    : parts_{.platform = platform,
             .config = config,
             .owner = owner,
             .pool = SessionPool({.node = config.node,
                                  .seed = config.seed,
                                  .secret = platform.random_bits(),
                                  .operation_timeout = config.limits.request_timeout,
                                  .operations_max = config.limits.waiting_count_max})},
      connections_(parts_,
                   [this](RedisConnection& connection, std::string_view input) {
                     executor_.execute_all(connection, input, {});
                   }),
      reads_(parts_, connections_, kReadIndexEndpoint),
      bundles_(parts_, connections_),
      chains_(parts_, connections_),
      executor_(parts_, reads_, bundles_, chains_),
      listener_(platform, kOfClient,
                [this](std::unique_ptr<Socket> socket) { adopt(std::move(socket)); }) {}

void RedisServer::set_limits(const NodeLimits& limits) {
  parts_.config.limits = limits;
  parts_.pool.set_limits(limits.request_timeout, limits.waiting_count_max);
}

std::string RedisServer::start() {
  std::string error = reload_users();
  if (!error.empty()) return "--redis-users: " + error;
  error = listener_.start(parts_.config.listen);
  if (error.empty() && !parts_.config.advertised.empty())
    parts_.probe = std::make_unique<AddressProbe>(parts_.platform, parts_.config.advertised);
  return error.empty() ? error : "--redis-listen: " + error;
}

std::string RedisServer::reload_users() {
  if (parts_.config.users_file.empty()) return {};
  RedisUsers fresh;
  std::string error = fresh.load(parts_.platform, parts_.config.users_file);
  if (!error.empty()) return error;
  connections_.change_users(fresh);
  parts_.users = std::move(fresh);
  return {};
}

void RedisServer::stop(Time now) {
  parts_.now = now;
  parts_.stopping_since = now;
  parts_.probe = nullptr;
  listener_.stop();
  connections_.expect_subscribers_to_move();
  connections_.stop();
}

Time RedisServer::deadline() const {
  if (bundles_.has_unsent() || parts_.pool.has_sends()) return Time::min();
  return std::min({parts_.pool.next_wake_at(), connections_.deadline(), reads_.deadline()});
}

size_t RedisServer::submit(Time now) {
  parts_.now = now;
  parts_.pool.wake(now);
  handle_results();
  connections_.handle_timeouts();
  const size_t saved_count = bundles_.submit();
  CHECK(
      parts_.pool.open_count() > 0 || !parts_.pool.results().empty() || parts_.in_flight_count == 0,
      "commands of the weight {} count as under way, but no request is", parts_.in_flight_count);
  parts_.pool.take_sends([&](uint32_t session_index, ClientRequest&& request) {
    parts_.owner.on_redis_request({Endpoint(kFirstSessionEndpoint + session_index),
                                   endpoint_of(parts_.config.node), std::move(request)});
  });
  reads_.submit();
  return saved_count;
}

bool RedisServer::on_response(Endpoint to, ClientResponse&& response) {
  responses_.emplace_back(to, std::move(response));
  return to != kReadIndexEndpoint;
}

size_t RedisServer::reply(Time now) {
  parts_.now = now;
  events_.publish();
  for (const auto& [to, response] : responses_) {
    if (to == kReadIndexEndpoint) {
      reads_.on_response(response);
    } else {
      const auto session_index = static_cast<uint32_t>(to.value() - kFirstSessionEndpoint);
      parts_.adapt_pipeline_room(response);
      parts_.pool.on_response(now, session_index, response);
    }
  }
  responses_.clear();
  handle_results();
  // Commands can pile up while they wait. Running them all at once could delay Raft's heartbeats.
  const Time until = parts_.platform.now() + parts_.config.thresholds.turn_time_max;
  for (bool goes_on = true; goes_on;) {
    const bool has_read = release_reader();
    goes_on = (connections_.resume_next() || has_read) && parts_.platform.now() <= until;
  }
  return connections_.flush();
}

// Executes the commands of the next connection whose reads may go on. Returns false if there is
// none.
bool RedisServer::release_reader() {
  const std::optional<ReadBarrier::Released> reader = reads_.release();
  if (!reader) return false;
  RedisConnection& connection = reader->connection;
  if (connection.is_open()) executor_.execute_all(connection, connection.in, reader->pass);
  connections_.after_execution(connection);
  return true;
}

void RedisServer::handle_results() {
  for (const Client::Done& done : parts_.pool.results()) {
    RedisConnection& connection = connections_.at(static_cast<uint32_t>(done.operation_id >> 32));
    if (connection.bundle.empty()) {
      chains_.on_done(connection, done);
    } else {
      bundles_.on_done(connection, done);
    }
  }
  parts_.pool.results().clear();
}

}  // namespace tally
