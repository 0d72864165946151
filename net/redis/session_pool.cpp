#include "net/redis/session_pool.h"

#include <algorithm>
#include <utility>

#include "core/draw.h"

namespace tally {
namespace {

constexpr uint64_t kOperationsPerSession = kSessionWindow - 1;
// A session can run only a limited number of operations at once. In a nearly full session, a client
// would soon have to wait. So the pool prefers sessions that are at most half full.
constexpr uint64_t kHalfFullCount = kOperationsPerSession / 2;
static_assert(kHalfFullCount + SessionPool::kChainLengthMax <= kOperationsPerSession);

// If the leader does not answer a request within this time, the request is sent again. The request
// or its answer may have been lost.
constexpr Duration kAttemptTimeout = std::chrono::seconds(1);

}  // namespace

SessionPool::SessionPool(const SessionPoolConfig& config) : config_(config) {}

size_t SessionPool::session_count_max() const {
  return 1 + (std::max<size_t>(1, config_.operations_max) - 1) / kOperationsPerSession;
}

void SessionPool::set_limits(Duration operation_timeout, size_t operations_max) {
  config_.operation_timeout = operation_timeout;
  config_.operations_max = operations_max;
  for (Session& session : sessions_) {
    session.client->set_timeouts(kAttemptTimeout, operation_timeout);
  }
}

bool SessionPool::is_at_most_half_full(uint32_t session_index) const {
  const Client& client = *sessions_[session_index].client;
  return client.open_count() <= kHalfFullCount && client.has_room();
}

std::optional<uint32_t> SessionPool::choose(size_t count) {
  if (current_ < sessions_.size() && is_at_most_half_full(current_)) return current_;
  const auto session_count = static_cast<uint32_t>(sessions_.size());
  // Prefer the first sessions in the pool. Under low load, the others then stay unused and expire.
  // This makes room for other clients, because the cluster limits the number of sessions.
  for (uint32_t i = 0; i < session_count; ++i) {
    if (is_at_most_half_full(i)) return current_ = i;
  }
  if (sessions_.size() < session_count_max()) {
    ClientConfig config;
    config.nodes = {config_.node};
    config.seed = draw(config_.seed, sessions_.size());
    config.secret = config_.secret;
    config.operation_timeout = config_.operation_timeout;
    config.attempt_timeout = kAttemptTimeout;
    config.backoff = std::chrono::milliseconds(10);
    config.is_in_node = true;
    config.operations_max = kOperationsPerSession;
    sessions_.push_back({std::make_unique<Client>(config)});
    return current_ = session_count;
  }
  for (uint32_t i = 0; i < session_count; ++i) {
    const Client& client = *sessions_[i].client;
    if (client.has_room() && client.open_count() + count <= kOperationsPerSession) return i;
  }
  return {};
}

void SessionPool::start(Time now, uint32_t session_index, uint64_t operation_id,
                        Client::Operation operation) {
  ++open_count_;
  sessions_[session_index].client->start(now, operation_id, std::move(operation));
  collect_changes(session_index);
}

void SessionPool::start_chain(Time now, uint32_t session_index, uint64_t first_operation_id,
                              std::span<Client::Operation> operations) {
  open_count_ += operations.size();
  sessions_[session_index].client->start_chain(now, first_operation_id, operations);
  collect_changes(session_index);
}

void SessionPool::on_response(Time now, uint32_t session_index, const ClientResponse& response) {
  sessions_[session_index].client->on_response(now, config_.node, response);
  collect_changes(session_index);
}

void SessionPool::wake(Time now) {
  if (now < next_wake_at_) return;
  next_wake_at_ = kNever;
  for (uint32_t i = 0; i < sessions_.size(); ++i) {
    if (now >= sessions_[i].client->next_wake_at()) sessions_[i].client->wake(now);
    collect_changes(i);
  }
}

void SessionPool::collect_changes(uint32_t session_index) {
  Client& client = *sessions_[session_index].client;
  next_wake_at_ = std::min(next_wake_at_, client.next_wake_at());
  if (!client.sends().empty() &&
      !std::exchange(sessions_[session_index].has_unsent_requests, true)) {
    sessions_with_sends_.push_back(session_index);
  }
  open_count_ -= client.results().size();
  results_.insert(results_.end(), client.results().begin(), client.results().end());
  client.results().clear();
}

}  // namespace tally
