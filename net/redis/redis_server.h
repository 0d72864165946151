// RedisServer: the server for Redis clients. It runs inside each node and listens on its own port.
//
// Order: The commands of a connection are executed and answered in the order in which the client
// has sent them. If a client sends several increments at once, they share one Raft log entry,
// together with the reads between them (net/redis/bundle.h). Later commands wait until the entry is
// applied. If many clients send increments at the same moment, the leader combines them into one
// request.
//
// Reads: Reads are linearizable, although each node answers them from its own memory. The server
// asks the leader for a read index (ReadIndexRequest), waits until this node has applied the log up
// to this index, and then answers. One request to the leader serves all reads that are waiting. If
// a client sends several reads at once, all of them see the same state.
//
// Increments: Every increment has a sequence number in a session. So the cluster executes it only
// once, even if a node sends the request several times. The server uses its own sessions
// (net/redis/session_pool.h), unless the client has opened a session with TALLY.OPEN.
//
// Errors: Many client libraries automatically repeat a command after the error codes CLUSTERDOWN,
// TRYAGAIN and MOVED. The server therefore uses these codes only if the increment was not applied
// and never will be. If the outcome is not known, the error code is UNKNOWN.
//
// Limits: There are limits for the size of a command, for the number of unfinished increments, and
// for the memory of all connections. Many client libraries send a whole pipeline before they read
// the first reply, so the server stores replies until the client reads them. If too many replies
// are unread, the server executes no more commands of this client, and replies with an error that
// says so. An idle connection uses a few hundred bytes.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/counter/counters.h"
#include "core/limits.h"
#include "core/session/replicated_state.h"
#include "core/wire/message.h"
#include "net/redis/bundle.h"
#include "net/redis/command_table.h"
#include "net/redis/resp.h"
#include "net/redis/session_pool.h"
#include "net/redis/users.h"
#include "net/system/platform.h"
#include "net/system/thresholds.h"
#include "net/tcp/client_slots.h"
#include "net/tcp/front_end.h"
#include "net/tcp/held_sessions.h"
#include "net/tcp/listener.h"
#include "net/tcp/net.pb.h"
#include "net/tcp/stream.h"

namespace tally {

struct RedisConfig {
  NodeId node;
  ListenAddress listen;
  uint64_t seed = 0;  // for the random part of the delay before a request is repeated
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
  virtual bool redis_is_leader() const = 0;
  // Returns the address of the leader's Redis port, or an empty string if it is not known.
  virtual std::string redis_leader_address() const = 0;
  // Fills in `status`, from which the server creates the reply to the command INFO.
  virtual void on_status_request(net::Status& status) = 0;
  // Writes a line to the node's text log. `text` has the form "event key=value ...".
  virtual void on_redis_event(const std::string& text) = 0;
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
};

class RedisServer final : public FrontEnd {
 public:
  // The Redis server talks to the Raft node like a client, so it needs client addresses
  // (endpoints). Its addresses start at this number, and end below RecordsServer::kFirstEndpoint.
  static constexpr Endpoint kFirstEndpoint{uint64_t{1} << 63};
  static constexpr uint64_t kEndpointCount = uint64_t{1} << 62;

  // `platform` and `owner` must outlive the server.
  RedisServer(Platform& platform, const RedisConfig& config, RedisOwner& owner);

  // Reads the file with the users and starts listening. Returns an empty string on success, and
  // otherwise an error message.
  std::string start();
  // Reads the file with the users again, and disconnects all clients whose user was changed or
  // removed. If the file is invalid, returns an error message and keeps the old users. Otherwise,
  // returns an empty string.
  std::string reload_users();
  // Serves the client that is connected to `socket`.
  void adopt(std::unique_ptr<Socket> socket);

  Time deadline() const override;
  size_t submit(Time now) override;
  bool owns(Endpoint endpoint) const override {
    return endpoint >= kFirstEndpoint && endpoint < kFirstEndpoint + kEndpointCount;
  }
  bool on_response(Endpoint to, ClientResponse&& response) override;
  // Converts the results that the Raft node has delivered into Redis replies, and sends these to
  // the clients. Also executes commands that had to wait, for example until earlier commands had
  // finished.
  size_t reply(Time now) override;

  // Changes the limits while the server is running. Commands that are already in progress keep
  // their old timeout.
  void set_limits(const NodeLimits& limits) override;

  const RedisCounts& counts() const { return counts_; }

 private:
  // A client can have several TALLY.* commands in progress, and they may finish in any order. But
  // Redis replies must be sent in order. So each command has a TallySlot, which holds its result
  // until its turn comes.
  struct TallySlot {
    RedisVerb verb;
    Bits128 secret = {};  // only for TALLY.OPEN: the secret part of the new session's id
    // The client's IP address, used to limit the sessions per address. Set only if the client opens
    // a session, and is not exempt from this limit.
    std::optional<Origin> origin = {};
    // When a client asks "was my increment number 7 of counter X applied?", this is the hash of X.
    // It is 0 for all other commands.
    uint32_t name_hash = 0;
    // The outcome of the command, or empty if it is not finished.
    std::optional<Client::Done> done = {};
  };
  // The commands that the client has sent since MULTI, which begins a transaction.
  struct Transaction {
    RedisBundle bundle;
    bool failed = false;  // a command could not be queued, so EXEC must fail
  };
  // `in` has the commands that are not executed yet, and new replies go to `out`. A closed
  // connection is kept while other data structures refer to it.
  struct Connection final : Stream, Watcher {
    Connection(RedisServer& its_server, uint32_t its_index, uint64_t its_id)
        : server(its_server), index(its_index), id(its_id) {}
    void on_ready(Events ready) override { server.on_connection_ready(*this, ready); }

    RedisServer& server;
    const uint32_t index;
    const uint64_t id;
    ClientSlots::Slot slot;
    const RedisUser* user = nullptr;  // null: the client must log in first
    bool resp3 = false;               // the client has chosen version 3 of the Redis protocol
    bool input_ended = false;         // the client has closed its sending direction
    bool closing = false;             // execute no more commands; close after sending all replies
    bool dirty = false;               // flush() must process this connection (see `dirty_`)
    bool resume_pending = false;      // reply() must process this connection (see `resuming_`)
    bool blocked = false;  // the socket's send buffer is full, because the client does not read
    bool awaits_read_index =
        false;  // waiting for a read index; in the list `readers_` or `readers_in_flight_`
    bool bundle_sent = false;    // `bundle` was sent to the node and is not answered yet
    bool bundle_closed = false;  // no further command may be added to `bundle`
    // A Redis client sends WATCH to protect its next transaction (MULTI, commands, EXEC). Tally
    // does not support WATCH and returns an error, but the client may already have sent the
    // transaction. So we set this flag, which makes EXEC fail. Making MULTI fail would not help:
    // the commands would then run without a transaction.
    bool relies_on_watch = false;
    // The index of this connection's session in the server's session pool. Valid only while the
    // connection has unfinished TALLY.* commands.
    uint32_t session_index = 0;
    // The number of the command in `tally_slots[0]`. Commands are numbered consecutively, and each
    // answer carries its command's number. So the answer to command N belongs in tally_slots[N -
    // first_tally_slot_number].
    uint32_t first_tally_slot_number = 0;
    size_t bytes_needed =
        0;  // `in` is incomplete until it has this many bytes; don't parse it before
    // Before this node answers reads, it asks the leader for the commit index. The answer is good
    // only for reads that had already arrived, which are those in the first `covered_bytes` bytes
    // of the client's input.
    size_t covered_bytes = 0;
    Time read_deadline;     // reads that have no read index by this time get an error
    Time last_active_at;    // while `blocked` is true: when the client last read or sent data
    size_t held_bytes = 0;  // the part of RedisServer::held_bytes_ that belongs to this connection
    // The client's standard Redis commands, such as INCR, that will share one log entry. Empty
    // while a TALLY.* command is in progress, because the two kinds of commands never run at the
    // same time.
    RedisBundle bundle;
    // The server can merge the commands of several connections into one Raft request. This points
    // to the connection whose commands come next in that request, or is null for the last.
    Connection* next_in_request = nullptr;
    // The client's TALLY.* commands that are still in progress, oldest first. Each is sent to the
    // cluster separately, so that it can be retried separately.
    std::vector<TallySlot> tally_slots;
    std::unique_ptr<Transaction> transaction;  // null: the client is not between MULTI and EXEC
    std::string name;  // the name that the client has chosen with CLIENT SETNAME

    bool has_replies() const { return unsent_bytes() > 0; }
    // Returns true if earlier commands have no reply yet, so that later commands must wait.
    bool is_busy() const { return !bundle.empty() || !tally_slots.empty(); }
  };
  // The result of an attempt to execute a command.
  enum class Step : uint8_t {
    kDone,  // the command was answered, or its execution has started
    kWait,  // nothing was done: the command must wait, and be tried again later
  };
  // Before answering reads such as GET, a node asks the leader whether the node's data is current.
  // This struct holds the result of that check for one client.
  struct ReadCheck {
    // Only the reads in the first `covered_bytes` bytes of the client's input may be answered.
    // Later reads may have arrived after this node checked with the leader, so they could miss
    // recent increments.
    size_t covered_bytes = 0;
    bool failed = false;  // no read index was received in time: reply with errors
  };
  using Arguments = std::vector<std::string_view>;

  // Once a connection's output buffer `out` holds this many bytes of replies, the server stops
  // executing the connection's commands. It continues only after flush() has tried to send the
  // replies.
  static constexpr size_t kReplyBlockBytes = Stream::kBlockBytes;

  void on_connection_ready(Connection& connection, Events events);
  Events wanted_events(const Connection& connection) const;
  size_t input_room(const Connection& connection) const;
  void receive(Connection& connection, Events events);
  void execute_all(Connection& connection, std::string_view bytes, ReadCheck read_check);
  void wait_for_read_index(Connection& connection, size_t bytes);
  void handle_timeouts();
  void ask_for_read_index();
  void retry_read_index(Time at);
  void serve_readers(std::vector<uint32_t>& readers, bool failed);
  void resume_connections();
  bool is_turn_time_exceeded() const;
  void fail_overdue_readers();
  void after_execution(Connection& connection);
  void handle_results();
  void on_done(const Client::Done& done);
  void resume(Connection& connection);
  void mark_dirty(Connection& connection);
  void update_watched_events(Connection& connection);
  void update_memory_usage(Connection& connection);
  Connection& largest_connection();
  size_t flush();
  void flush_one(Connection& connection);
  void expire_oldest_handshake();
  void disconnect_blocked_clients();
  void maybe_close(Connection& connection);
  void close(Connection& connection);
  void destroy_if_unreferenced(Connection& connection);
  void fail(Connection& connection, std::string_view text);

  // ---- Implemented in logged_commands.cpp and tally_commands.cpp
  Step refuse(Connection& connection, std::string_view text);
  std::string redirect_error(std::string_view name) const;
  std::string admission_error(std::string_view name);
  std::string refuse_for_overload();
  bool is_near_counter_limit(const RedisBundle& bundle) const;
  bool may_join_bundle(const Connection& connection, const RedisCommand& command) const;
  Step add_to_bundle(Connection& connection, const RedisCommand& command,
                     const Arguments& arguments);
  void send_bundle(Connection& connection);
  size_t pick_combinable();
  size_t start_requests();
  bool start_request(std::span<const uint32_t> senders, std::string_view command);
  void on_bundles_done(Connection& first, const Client::Done& done);
  void fail_bundle(Connection& connection, std::string_view error);
  void end_bundle(Connection& connection);
  Step queue_in_transaction(Connection& connection, const RedisCommand& command,
                            const Arguments& arguments);
  void execute_transaction(Connection& connection);
  Step start_tally_command(Connection& connection, const RedisCommand& command,
                           const Arguments& arguments);
  void on_tally_command_done(Connection& connection, const Client::Done& done);
  void reply_to_tally_command(Connection& connection, const TallySlot& slot);
  void reply_outcome(Connection& connection, const TallySlot& slot);

  // ---- Implemented in commands.cpp, connection_commands.cpp and info_commands.cpp
  Step execute(Connection& connection, const Arguments& arguments, bool may_read, bool failed);
  Origin origin_for_quota(const Connection& connection) const;
  std::string reserve_session(const Connection& connection, TallySlot& slot);
  const Counters& counters() const;
  bool check_counter_name(Connection& connection, std::string_view name);
  void put_value(Connection& connection, int64_t value);
  void get(Connection& connection, const Arguments& arguments);
  void mget(Connection& connection, const Arguments& arguments);
  void exists(Connection& connection, const Arguments& arguments);
  void ping(Connection& connection, const Arguments& arguments);
  void hello(Connection& connection, const Arguments& arguments);
  static Permission permission_of(const Connection& connection);
  static std::string permission_error(const Connection& connection, const RedisCommand& command);
  void log_refusal(const Connection& connection, std::string_view error);
  bool authenticate(Connection& connection, std::string_view name, std::string_view password);
  void auth(Connection& connection, const Arguments& arguments);
  void reset(Connection& connection);
  void select(Connection& connection, const Arguments& arguments);
  void info(Connection& connection, const Arguments& arguments);
  std::string info_text(std::string_view section) const;
  void command(Connection& connection, const Arguments& arguments);
  void put_command_info(Connection& connection, const RedisCommand& command);
  void config(Connection& connection, const Arguments& arguments);
  void client(Connection& connection, const Arguments& arguments);
  bool set_name(Connection& connection, std::string_view name);
  void reply_unknown_command(Connection& connection, const Arguments& arguments);

  Platform& platform_;
  RedisConfig config_;
  RedisUsers users_;
  // The deadline for a client's TLS handshake. If the handshake is not complete at the time
  // `until`, the server closes the connection. An entry stays in `handshakes_` until its deadline,
  // even if the handshake ends earlier.
  struct Handshake {
    uint32_t index = 0;
    uint64_t id = 0;
    Time until;
  };
  std::deque<Handshake> handshakes_;
  RedisOwner& owner_;
  Listener listener_;
  Time now_;
  SessionPool pool_;
  // The number of commands that are waiting for an answer from the node. It is limited by
  // waiting_count_max. A large command, such as a read of many counters, counts as several commands
  // (see RedisBundle::weight()).
  size_t in_flight_count_ = 0;
  ClientSlots client_slots_;  // shares the allowed connections among IP addresses
  // Answers from the node that are not handled yet. The node delivers them in the middle of its own
  // work, when it must not be interrupted. So they wait here until the next call of reply().
  std::vector<std::pair<Endpoint, ClientResponse>> responses_;

  // All open connections. The other data structures refer to a connection by its index in this
  // vector. Unused elements are null.
  std::vector<std::unique_ptr<Connection>> connections_;
  std::vector<uint32_t> free_indexes_;  // the indexes of the unused elements
  uint64_t next_id_ = 1;
  size_t held_bytes_ = 0;           // the total size of the buffers of all connections
  std::vector<uint32_t> outgoing_;  // connections whose bundles submit() must send
  std::vector<uint32_t> dirty_;     // connections that flush() must process
  std::vector<uint32_t> resuming_;  // connections that reply() must process
  Time check_blocked_at_ = kNever;  // when to check for clients that do not read their replies
  std::vector<uint32_t> scratch_;   // temporary list; kept here to reuse its memory
  Time turn_began_;                 // when the last reply() began to execute waiting commands

  // To answer a read, this node must first ask the leader for the commit index. It sends only one
  // such request at a time. Connections that want to read are collected in this list, and the next
  // request then serves all of them together.
  std::vector<uint32_t> readers_;
  // The connections whose reads are in progress: this node has already asked the leader for the
  // commit index, but has not answered the reads yet.
  std::vector<uint32_t> readers_in_flight_;
  // A ReadIndexRequest can get lost. So if the leader has not answered by this time, the server
  // sends a new one. kNever while the server is not waiting for an answer.
  Time read_index_deadline_ = kNever;
  // Before answering reads, this node asks the leader how far it must apply the log to be up to
  // date. This is the leader's answer. It is cleared once the reads are answered.
  std::optional<LogIndex> read_index_;
  uint64_t read_index_request_id_ = 0;  // the request id of the last ReadIndexRequest
  Time read_index_retry_at_;        // after a failed ReadIndexRequest: when to send the next one
  Time check_readers_at_ = kNever;  // when to check for reads that have waited too long

  RespCommand parsed_;  // the last parsed command; kept here to reuse its memory
  RedisCounts counts_;
};

}  // namespace tally
