// SessionPool: the sessions that a front end, such as the Redis server, uses to execute the
// commands of thousands of client connections.
//
// A session allows only kSessionWindow unanswered requests at a time, so the pool opens as many
// sessions as it needs. Each session has its own Client (core/client/client.h). The Client gives
// each increment a sequence number, and repeats the request with the same number until the outcome
// is known. It sends all requests to the node in which the pool runs. If this node is a follower,
// it forwards them to the leader.
//
// A session is opened when it is first needed. Unused sessions expire.
//
// The pool does not read the clock and does not use the network. Its caller passes in the current
// time and the answers, and sends the requests that the pool creates.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "core/client/client.h"

namespace tally {

struct SessionPoolConfig {
  NodeId node;
  uint64_t seed = 0;
  Bits128 secret;  // the secret part of the session ids; see ClientConfig::secret
  // An operation ends after this time at the latest. If no answer has arrived, its outcome is
  // unknown.
  Duration operation_timeout = std::chrono::seconds(5);
  size_t operations_max = 10'000;  // approximate maximum number of unfinished operations
};

class SessionPool {
 public:
  explicit SessionPool(const SessionPoolConfig& config);

  // The most operations that start_chain() takes at once.
  static constexpr size_t kChainLengthMax = kSessionWindow / 2;

  // Chooses a session with room for `count` operations, and returns its index in the pool. Returns
  // nullopt if there is none, and the pool may not open another.
  // REQUIRES: count <= kChainLengthMax.
  std::optional<uint32_t> choose(size_t count = 1);
  // Starts `operation` in the given session. Its result later appears in results(), labelled with
  // `operation_id`.
  // REQUIRES: the session was picked by choose(), and has room for another operation.
  void start(Time now, uint32_t session_index, uint64_t operation_id, Client::Operation operation);
  // Like start(), for operations that must keep their order (see Client::start_chain()).
  void start_chain(Time now, uint32_t session_index, uint64_t first_operation_id,
                   std::span<Client::Operation> operations);
  void on_response(Time now, uint32_t session_index, const ClientResponse& response);
  // Handles all timeouts and retries that are due. Must be called at the time next_wake_at() or
  // soon after.
  void wake(Time now);
  Time next_wake_at() const { return next_wake_at_; }

  // Calls take(session_index, ClientRequest&&) for every request that must be sent. Within each
  // session, the oldest request comes first.
  template <class Take>
  void take_sends(Take take) {
    for (const uint32_t session_index : sessions_with_sends_) {
      sessions_[session_index].has_unsent_requests = false;
      auto& sends = sessions_[session_index].client->sends();
      for (Client::Send& send : sends) take(session_index, std::move(send.request));
      sends.clear();
    }
    sessions_with_sends_.clear();
  }
  bool has_sends() const { return !sessions_with_sends_.empty(); }
  // The results of operations that have ended. The caller must clear this list after processing it.
  std::vector<Client::Done>& results() { return results_; }

  // Sets the timeout for operations, and the maximum number of operations in flight. Lowering the
  // maximum does not close any sessions that are already open.
  void set_limits(Duration operation_timeout, size_t operations_max);

  // The number of unfinished operations.
  size_t open_count() const { return open_count_; }

 private:
  // One session of the pool. Its Client keeps track of sequence numbers and retries.
  struct Session {
    std::unique_ptr<Client> client;
    // True if this session is in sessions_with_sends_, the list of sessions that have requests to
    // send.
    bool has_unsent_requests = false;
  };
  bool is_at_most_half_full(uint32_t session_index) const;
  size_t session_count_max() const;
  // Must be called after every change to the given session, so that the pool learns of the
  // session's new results, requests to send, and next timeout.
  void collect_changes(uint32_t session_index);

  SessionPoolConfig config_;
  std::vector<Session> sessions_;
  uint32_t current_ = 0;  // the session that choose() tries first
  std::vector<uint32_t> sessions_with_sends_;
  std::vector<Client::Done> results_;
  size_t open_count_ = 0;
  Time next_wake_at_ = kNever;
};

}  // namespace tally
