// SimClients simulates all clients of a run. The clients send requests with the class Client from
// core/client, which tallyctl uses as well. A Workload (sim/world/workload.h) decides what the
// clients ask for, and judges the answers after the run.
//
// Each client has its own session. ClientSchedule says when its lanes begin which operations.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/client/client.h"
#include "core/counter/history.h"
#include "sim/plan/scenario.pb.h"
#include "sim/raft/raft_oracles.h"
#include "sim/raft/service_oracle.h"
#include "sim/workload/service_time.h"
#include "sim/world/client_schedule.h"
#include "sim/world/event_queue.h"
#include "sim/world/sim_network.h"
#include "sim/world/workload.h"

namespace tally::sim {

// At the server level, this carries the operations of the clients to the nodes, in place of
// SimNetwork. It reports back through the functions of SimClients.
class ClientConnections {
 public:
  virtual ~ClientConnections() = default;
  // Queues a request of Tally's own protocol. flush() sends the queue.
  virtual void send(uint32_t client, NodeId to, ClientRequest&& request) = 0;
  virtual void flush(uint32_t client) = 0;
  // Called before the client handles a timeout (see ClientNetwork::give_up_handshakes()).
  virtual void give_up_handshakes(uint32_t client) = 0;
  // Executes an operation of another protocol, and calls SimClients::end_operation() later.
  virtual void begin(uint32_t client, uint64_t lane, const OperationId& id,
                     const ClientOperation& operation) = 0;
  // Calls SimClients::leave_open() for all such operations that have not ended.
  virtual void finish() = 0;
};

class SimClients {
 public:
  // Creates `params.workload.clients` clients, and one more client, the prober, which has the
  // highest number. In the liveness phase, the prober sends one command to test whether the nodes
  // can still commit entries.
  //
  // If `has_sessions` is false, the nodes cannot recognise a repeated command. The clients then
  // open no sessions, and never repeat a command that may have been executed.
  SimClients(uint64_t seed, const Params& params, ClientSchedule& schedule, EventQueue& queue,
             SimNetwork& network, RaftOracles& oracles, Workload& work, bool has_sessions);

  // Checks that the cluster works again, by sending a test command to `nodes`. Gives up if there is
  // no answer within `limit`.
  void probe(Duration limit, std::vector<NodeId> nodes);
  // Returns true once the cluster has proved that it works, by committing a request from probe().
  // The answer does not matter: even a rejection or "all sessions are in use" counts.
  bool probe_done() const { return probe_done_; }

  // Lets the prober write and then read at each of `nodes`, one after the other, and for at most
  // `limit` each. The other clients use only these nodes from now on, and their operations must
  // succeed.
  // REQUIRES: probe() was called.
  void begin_last_round(std::vector<NodeId> nodes, Duration limit);
  // The operations of that round that have not ended: their number, and one of them.
  size_t open_question_count() const { return last_round_.size() + service_.open_count(); }
  std::string open_question() const;
  void end_last_round() { service_.judge_waits(); }

  // Carries out one step of the fault ASK.
  void ask(NodeId node);
  // Lets the prober close a session that does not exist. That needs a commit as any write does, but
  // changes nothing and meets no limit.
  void nudge(NodeId node);
  static constexpr SessionId kNudgedSession{0, {1, 1}};

  // `connections` must outlive all calls of this object. Null: the clients use SimNetwork.
  void set_connections(ClientConnections* connections) { connections_ = connections; }
  // These functions are for ClientConnections. `sent_at` is empty if nothing was sent.
  void on_connection_ended(uint32_t client, NodeId node, bool maybe_arrived);
  void end_operation(uint32_t client, uint64_t lane, std::optional<VirtualTime> sent_at,
                     OperationResult result);
  void leave_open(uint32_t client, uint64_t lane, std::optional<VirtualTime> sent_at);

  void on_receive(uint32_t client, const Envelope& envelope);
  void on_connection_lost(uint32_t client, NodeId node);
  // Call this when a client has sent a request to a node that is down. After a short delay, the
  // client notices that its connection is broken.
  void on_refused(uint32_t client, NodeId node);
  // Starts the client's next operation, or resumes one that was interrupted by a simulated restart.
  // `lane` says which of the client's threads runs it.
  void on_operation(uint32_t client, uint64_t lane);
  // Call this when a client's timer fires. Returns false if the timer is out of date. If it returns
  // true, call on_timer() next.
  bool take_timer(uint32_t client, uint64_t generation);
  void on_timer(uint32_t client);

  // Call this when a node goes down. Some clients, chosen at random, soon notice that their
  // connection is broken. The others must wait until their requests time out. Pass a different
  // `crash_number` each time, so that the random choice differs, too.
  void on_node_down(NodeId node, uint64_t crash_number);

  // Call this after the run. Operations that have no answer yet are recorded with an unknown
  // outcome.
  void finish();
  // Unlike the history, these include the time for opening a connection or a session, and the
  // operations that never got so far.
  const std::vector<ClientWait>& waits() const { return waits_; }

  // The number of clients, including the prober.
  uint32_t client_count() const { return static_cast<uint32_t>(clients_.size()); }

 private:
  struct Lane : ClientSchedule::Lane {
    // The current command's idempotency key, if it has one. A retry carries the same key, so that
    // the nodes do not execute the command twice.
    Client::Execute::Keyed key;
    // The command's session and sequence number, saved so that the client can safely retry after a
    // restart. The sequence number is 0 until the command is sent.
    Client::Execute::Numbered numbered;
    // If an operation needs a second request, such as a retry, this field remembers when the first
    // was sent. The operation may have taken effect any time since then.
    std::optional<Time> originally_sent_at;
  };
  // The connection from a client to one node.
  struct Link {
    // True if the connection is broken, but the client has not noticed yet. The event in which it
    // will notice is already scheduled.
    bool is_break_pending = false;
    // Simulates a refused connection. If true, the client's next requests to this node are dropped,
    // and the client is told that it could not reach the node.
    bool refuses = false;
    uint64_t broken_count = 0;
  };
  struct SimClient {
    std::optional<Client> client;
    std::vector<Lane> lanes;
    bool retries = false;
    bool has_one_node = false;
    // True if no operation was open at some time in the last round. Otherwise the client may still
    // be busy with what the faults have left behind.
    bool is_fresh = false;
    // The newest request of an earlier session, if the client has had one.
    std::optional<ExecuteRequest> old_request;
    // A copy of the newest request in the client's main session. To test the nodes, the client
    // sometimes sends this request again with a different command, which they must reject.
    ExecuteRequest newest_request;
    // True if the client has already reused its newest sequence number for a different command. It
    // makes this deliberate mistake at most once per number, to test the nodes.
    bool newest_reused = false;
    // A session that survives a simulated restart of the client. It lets the client retry its
    // command safely after the restart. `kept_session.number` is 0 if the session is not open.
    SessionId kept_session;
    // The next unused sequence number in `kept_session`. The client keeps it across restarts, so
    // that it never uses a number twice.
    uint64_t kept_next_sequence = 1;
    // The time of the scheduled timer event, or VirtualTime::max() if none is scheduled.
    VirtualTime timer_at = VirtualTime::max();
    // Incremented each time the timer is set. A timer event that carries an older value is out of
    // date, and is ignored.
    uint64_t timer_generation = 0;
    std::vector<Link> links;  // one for each node
  };

  Time now() const { return Time(queue_.now().time_since_epoch()); }
  uint64_t bits(uint64_t client, uint64_t operation, ClientAspect aspect) const {
    return schedule_.bits(client, operation, aspect);
  }
  void add_details(const OperationId& id, bool is_drawn, ClientOperation& operation) const;
  ClientOperation::Manner draw_manner(const OperationId& id) const;
  void draw_protocol(const OperationId& id, ClientOperation& operation) const;
  void send(uint32_t client, NodeId to, ClientRequest&& request);
  void flush(uint32_t client);
  void expect_service(uint32_t client, uint64_t lane);
  void begin_probe();
  void ask_in_last_round();
  void begin_command(uint32_t client, uint64_t lane);
  Bytes command_of(const Lane& lane) const;
  Client::Execute build_request(SimClient& client, Lane& lane);
  void send_forged_command(uint32_t client, const Lane& lane);
  // To test a restart, a client opens a session, sends a command, restarts, and resumes the
  // session. Returns true if `lane` is at the first of these steps.
  static bool opens_session(const Lane& lane) {
    return lane.operation.manner() == ClientOperation::RESUMED && lane.numbered.sequence == 0;
  }
  Bits128 session_secret(const Lane& lane) const;
  void send_and_restart(uint32_t client, uint64_t lane);
  void resume(uint32_t client, uint64_t lane);
  void check_expired(SimClient& client, const SessionId& own_session, LogIndex index);
  bool ask_outcome(const Client::Done& done, SimClient& client, Lane& lane);
  static Operation::Status status_of(const Client::Done& done);
  Operation::Status record(Client::Done& done, Lane& lane);
  void note_wait(const Lane& lane, Operation::Status status);
  Endpoint endpoint(uint32_t client) const { return kFirstClient + client; }

  // ---- sim_clients_stray.cpp
  using Stray = decltype(ClientRequest::operation);
  void send_once(uint32_t client, const Lane& lane, Stray operation);
  void send_command_once(uint32_t client, const Lane& lane, Stray operation);
  void send_stray(uint32_t client, NodeId node, Stray operation);
  ExecuteOnceRequest harmless_write(uint64_t random) const;
  void use_again(uint32_t client, const Lane& lane);

  const uint64_t seed_;
  const Params params_;
  ClientSchedule& schedule_;
  EventQueue& queue_;
  SimNetwork& network_;
  RaftOracles& oracles_;
  Workload& workload_;
  const bool has_sessions_;
  ClientConnections* connections_ = nullptr;
  std::vector<SimClient> clients_;
  bool probe_done_ = false;
  // The prober asks these in a lane of their own, from the back.
  struct Question {
    NodeId node;
    bool is_read = false;
  };
  static constexpr uint64_t kLastRoundLane = 1;
  std::vector<Question> last_round_;
  bool is_service_due_ = false;
  ServiceOracle service_;
  std::vector<ClientWait> waits_;
  uint64_t ask_count_ = 0;
};

}  // namespace tally::sim
