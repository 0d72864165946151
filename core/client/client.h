// Client decides, for every operation of a client, to which node the request is sent, when it is
// sent again, and what the outcome is. Simulated clients, tallyctl and the Redis front end all use
// this class.
//
// The class itself reads no clock and uses no network. Its caller passes in the current time and
// the answers of the nodes, and sends the requests that the class returns in sends().
//
// Before its first command, the client opens a session, which ensures that each command is executed
// exactly once. The client numbers its commands within the session. If no answer arrives, it sends
// the command again with the same number, if necessary to another node. So the nodes recognise the
// repetition, and do not execute the command twice.
//
// The client repeats a request until an answer decides the outcome, or until the operation's time
// is up. Then it reports the outcome:
// - kOk: the operation was executed.
// - kRejected: the operation was refused for good.
// - kNotApplied: no attempt was executed, and none ever will be.
// - kUnknown: nobody knows whether the operation was executed.
//
// For the client, commands, queries and replies are just bytes. The state machine defines their
// meaning (core/state_machine.h).
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <variant>
#include <vector>

#include "core/bytes.h"
#include "core/session/sessions.h"
#include "core/types.h"
#include "core/wire/message.h"

namespace tally {

struct ClientConfig {
  // The nodes of the group. There must be at least one.
  std::vector<NodeId> nodes;
  // The seed for the client's random choices: which node it contacts first, and how long it waits
  // before a retry.
  uint64_t seed = 0;
  // The client opens a session with the cluster before it sends commands. This value becomes part
  // of the session's id, and works like a password: anybody who guesses it can use the session. So
  // take it from the operating system's random source.
  Bits128 secret;
  // The node that gets the first request. If this is kNoNode, the client picks one at random.
  NodeId first_node{};
  // If an attempt is not answered within this time, the request is sent to the next node.
  Duration attempt_timeout = std::chrono::seconds(1);
  // An operation ends after this time at the latest, even if its outcome is not known.
  Duration operation_timeout = std::chrono::seconds(10);
  // How long the client waits, on average, before it repeats a request that was refused. The wait
  // doubles with each attempt, up to 16 times this value.
  Duration backoff = std::chrono::milliseconds(50);
  // The client closes its session after this much idle time. Keep it well below
  // NodeLimits::session_timeout, so that the session does not expire during a command.
  Duration session_idle_max = std::chrono::minutes(5);
  // Says what the client does when an answer shows that an operation was not applied. True: it
  // sends the request again. False: the operation ends at once with kNotApplied.
  bool retry = true;
  // True: the client resends a command even if it may already have been executed.
  // False: the client gives up and reports kUnknown. The simulator uses false for systems that
  // would execute a resent command twice.
  bool retry_if_maybe_applied = true;
  // True: a follower that receives a request asks the leader on the client's behalf (see
  // ClientRequest::forward). False: the follower only says which node leads, and the client sends
  // the request there itself.
  bool forward = true;
  // The cluster allows only a limited number of sessions, and reserves some for clients that run
  // inside a node, such as the Redis front end. Set this to true for such a client.
  bool is_in_node = false;
  // How many operations may be under way at once. This must not be more than kSessionWindow,
  // because a session accepts no more unanswered requests than that.
  uint64_t operations_max = 8;
};

// How many low bits of a request id hold the number of the attempt, counted from 1. The higher bits
// hold the number of the request. So a request gets a new id each time that it is sent again.
inline constexpr uint64_t kAttemptBits = 24;

// Only its key keeps two copies of a command from both being executed, and a copy can be delayed,
// for example in a process that is stopped. So a Client sends a command with a key only during the
// first half of the key's lifetime. If the lifetime is below this limit, it sends no second copy
// while the first may still be executed.
inline constexpr Duration kRepeatedKeyLifetimeMin = std::chrono::minutes(1);

class Client {
 public:
  // Executes a command exactly once.
  struct Execute {
    // The encoded command. It is needed only until the request ends, so create it with
    // Bytes::short_lived(), the factory function for short-lived data.
    Bytes command;
    // Identifies a command by its session and its sequence number. Use this if you have opened the
    // session yourself.
    struct Numbered {
      SessionId session;
      // The caller gives each command in the session a new number, so that the nodes can recognise
      // a retry and do not execute it twice.
      uint64_t sequence = 0;
      uint64_t first_outstanding = 0;
    };
    // A request with a key that the caller has chosen, such as the number of an order. The nodes
    // execute a command with this key only once (see ExecuteOnceRequest).
    struct Keyed {
      Bits128 key;
      Duration lifetime{};
      // The IP address of the original client, if a node sends this request on behalf of one, such
      // as a Redis client. Otherwise empty.
      Origin origin = {};
    };
    // A unique id that keeps a retried command from running twice. Leave it unset to let the Client
    // choose one.
    //
    // To fetch the result of an earlier command, send that command's id with an empty command.
    std::variant<std::monostate, Numbered, Keyed> identity = {};
    // If not empty, this replaces `command` once a node has refused that as too new. Both have the
    // same identity, so at most one of them is executed.
    Bytes fallback = {};
  };
  // Reads from the state machine, and changes nothing.
  using Query = QueryRequest;
  // Opens a session explicitly, with `secret` as its password. When the operation finishes, the
  // `index` field of its result holds the new session's number.
  struct OpenSession {
    // Take this from the system's random source, so that nobody else can guess the session's id.
    Bits128 secret;
  };
  using Operation = std::variant<Execute, Query, OpenSession>;

  // A request that the caller of this class has to send to the node `to`.
  struct Send {
    NodeId to;
    ClientRequest request;
    uint64_t operation_id = 0;  // if the request has a command or a query
  };
  // The result of an operation that has ended.
  struct Done {
    uint64_t operation_id;
    Outcome outcome;
    Reason reason;
    // The fields from here to `reply` are copied from the node's response. They keep their default
    // values if the operation ended without a response.
    LogIndex index = {};
    Term term = {};
    Duration age = {};
    bool by_lease = false;
    std::string reply = {};
    // When the first request of this operation was sent. Empty if no request was ever sent.
    std::optional<Time> first_sent_at = {};
    // If a node has said why the request failed, this is its message. For an invalid command or
    // query, the message comes from the state machine.
    std::string error = {};

    // Returns true if this is a query that the state machine has refused, or has answered with too
    // long a reply. Unlike other bad requests, such a query has a log index.
    bool is_refused_query() const {
      return outcome == Outcome::kNotApplied && reason == Reason::kBadRequest &&
             index != LogIndex(0);
    }
  };

  explicit Client(const ClientConfig& config);
  Client(Client&&) = default;
  Client(const Client&) = delete;

  // Starts an operation. The caller chooses `operation_id`, and later uses it to find the
  // operation's result (see results()).
  // REQUIRES: the number of unfinished operations is below the configured limit, operations_max.
  void start(Time now, uint64_t operation_id, Operation operation);
  // Starts writes that must be executed in this order, with the ids `first_operation_id` and up.
  // They are sent together, and sent again together, so none overtakes an earlier one that has not
  // ended. The caller must pass them to a node in one piece (see ClientRequest::follows_previous).
  // REQUIRES: there is room for all, none is too long, and none needs the client's own session.
  void start_chain(Time now, uint64_t first_operation_id, std::span<Operation> operations);
  // Handles a response from the node `from`. Pass in late responses too, because they can still
  // tell us whether the operation succeeded.
  void on_response(Time now, NodeId from, const ClientResponse& response);
  // Handles the loss of the connection to `node`. Requests that were sent there will not be
  // answered any more, but they may have been applied.
  void on_connection_lost(Time now, NodeId node);
  // Call this when the client could not connect to `node`, or the node has refused the handshake.
  // Unlike with on_connection_lost(), the client then knows that its requests never reached this
  // node.
  void on_connect_failed(Time now, NodeId node);
  // Handles timeouts, and sends requests again if necessary. The caller must call this function at
  // the time that deadline() returns.
  void wake(Time now);

  // Changes the timeouts of all attempts and operations that begin from now on.
  void set_timeouts(Duration attempt_timeout, Duration operation_timeout) {
    config_.attempt_timeout = attempt_timeout;
    config_.operation_timeout = operation_timeout;
  }

  // Adds a node to ClientConfig::nodes, unless it is already there. This is useful if the group has
  // got new members.
  void add_node(NodeId node);
  // Replaces ClientConfig::nodes. Attempts that are under way go on.
  // REQUIRES: `nodes` is not empty.
  void set_nodes(std::vector<NodeId> nodes);

  // Closes the client's session, if one is open, so that other clients have room for their
  // sessions. The client does not wait for an answer. If the request is lost, the session expires
  // by itself.
  // REQUIRES: open_count() == 0.
  void close_session();

  // sends() returns the requests that the caller must send, and results() the operations that have
  // ended. The Client only adds to these two lists. The caller has to empty them.
  std::vector<Send>& sends() { return sends_; }
  std::vector<Done>& results() { return results_; }

  // Returns the time at which the caller must next call wake(), or kNever. Slow, because it loops
  // over all open requests.
  Time deadline() const;
  // Returns when the caller should next call wake(). deadline() computes the exact time, but is
  // slow. This function is fast, and at worst causes a harmless early wake-up.
  Time next_wake_at() const { return next_wake_at_; }
  // Returns true if another command can be started now.
  bool has_room() const {
    return open_count_ < config_.operations_max &&
           // A new command must not be too far ahead of the oldest unanswered one. While command 1
           // is unanswered, command 64 (kSessionWindow) can start, but command 65 must wait.
           (!has_session() || next_sequence_ - first_outstanding() < kSessionWindow);
  }
  // The number of operations that have begun and not ended.
  size_t open_count() const { return open_count_; }
  // The client opens a session by itself when a command needs one. Returns the id of that session,
  // or SessionId(0) if none is open.
  const SessionId& session() const { return session_; }
  // Returns the time at which the client first sent a request for this unfinished operation, or
  // nullopt if it has sent none yet.
  std::optional<Time> first_sent_at(uint64_t operation_id) const;

 private:
  // A request in progress: either an operation that the caller started, or the client's own request
  // to open a session.
  struct Request {
    uint64_t number = 0;  // never used twice by this client
    uint64_t operation_id = 0;
    // The operation that the caller has started. Empty for the internal request with which the
    // client opens its own session.
    std::optional<Operation> operation;
    // When the operation's time is up.
    Time times_out_at;
    // The command's number within the client's own session. Retries reuse it, so that the nodes can
    // detect duplicates. 0 means not assigned yet.
    uint64_t sequence = 0;
    uint64_t attempt_count = 0;
    // How many of these attempts no longer lengthen the pauses (see hurry_session()).
    uint64_t forgotten_attempt_count = 0;
    // True while the newest attempt has no answer.
    bool in_flight = false;
    // The node that the newest attempt was sent to.
    NodeId target;
    // When the client must next act on this request. While an attempt is waiting for its answer,
    // this is when the attempt times out. Between attempts, this is when the next one may be sent.
    Time wake_at;
    // True if an earlier attempt may have been applied, or may still be applied.
    bool maybe_applied = false;
    // One bit for each attempt that no node has refused with kNotApplied (see attempt_bit()).
    uint64_t unrefused_attempts = 0;
    Time attempted_at;  // when the newest attempt was sent
    // True if the request has its final outcome and is only waiting to be removed from the list of
    // requests.
    bool finished = false;
    std::optional<Time> first_sent_at;
    // True if the last answer said that the disks are full.
    bool found_disks_full = false;
    // True if any attempt was refused with kBusy.
    bool found_leader_busy = false;
    // The same number for all requests of a chain; 0 if the request is not part of one.
    uint64_t chain = 0;
    // The attempts from this one on carry Execute::fallback. 0 if there are none.
    uint64_t first_fallback_attempt = 0;
  };

  using Requests = std::deque<std::unique_ptr<Request>>;

  Request& add_request();
  Request& add_operation(Time now, uint64_t operation_id, Operation&& operation);
  Requests::iterator find(uint64_t number);
  void forget_finished();
  void process_requests(Time now);
  void send_due_requests(Time now);
  void schedule_wake(Time at) { next_wake_at_ = std::min(next_wake_at_, at); }
  bool has_session() const { return session_.number != 0; }
  bool waits_for_session(const Request& request) const {
    return needs_session(request) && !has_session();
  }
  void retry_requests_to(Time now, NodeId node, bool maybe_arrived);
  void maybe_close_idle_session(Time now);
  void maybe_open_session();
  Request& session_request();
  void hurry_session(Time now);
  void send(Time now, Request& request, bool follows_previous = false);
  bool send_again(Time now, Request& request, bool follows_previous);
  void fail_commands_without_session(Reason reason, const ClientResponse& response);
  static bool key_allows_attempt(Time now, const Request& request);
  void schedule_retry(Time now, Request& request, bool at_once);
  void set_target(NodeId node);
  bool should_give_up(const Request& request, const ClientResponse& response) const;
  bool is_too_late_to_queue(Time now, const Request& request) const;
  bool try_fall_back(Time now, Request& request, uint64_t attempt, const ClientResponse& response);
  void on_rejection(Time now, Request& request, const ClientResponse& response);
  void drop_expired_session();
  void finish(Request& request, Outcome outcome, Reason reason,
              const ClientResponse& response = {});
  void give_up(Request& request, Reason reason, const ClientResponse& response = {});
  uint64_t first_outstanding() const;
  static bool is_write(const Request& request);
  static bool needs_session(const Request& request);

  ClientConfig config_;
  // The node to which requests are sent, as a position in config_.nodes.
  size_t target_index_ = 0;
  // The session that the client has opened automatically in order to send commands.
  // `session_.number` is 0 while no such session is open.
  SessionId session_;
  // The nodes let an idle session expire. The client wants to close the session before that
  // happens, so it remembers when it last used it.
  Time session_used_at_;
  // The next unused sequence number of the session.
  uint64_t next_sequence_ = 1;
  // The number of the newest request. The client numbers its requests, beginning with 1.
  uint64_t request_count_ = 0;
  size_t open_count_ = 0;
  // The requests that are under way, oldest first.
  Requests requests_;
  // Request objects that can be used again, which saves memory allocations.
  std::vector<std::unique_ptr<Request>> free_requests_;
  // How many requests in requests_ are finished and must still be removed.
  size_t finished_count_ = 0;
  // True while the client waits for the cluster to open a session for it.
  bool is_opening_session_ = false;
  // True if the last attempt to open a session was refused because too many sessions are open.
  bool sessions_full_ = false;
  // True if a request is due, but waits for an earlier one of its chain.
  bool holds_back_request_ = false;
  // The earliest time at which a request may time out or have to be sent again. Until then, the
  // client has nothing to do.
  Time next_wake_at_ = kNever;
  // Caches the lowest sequence number that has no answer yet, because finding it is slow. The value
  // 0 means that it must be recomputed.
  mutable uint64_t first_outstanding_ = 0;
  std::vector<Send> sends_;
  std::vector<Done> results_;
};

}  // namespace tally
