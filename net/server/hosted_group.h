// HostedGroup: one Raft group in a server process, with its data directory, log and state machine.
//
// The logic is in the class Node (core/node/node.h), which also runs in the simulator. HostedGroup
// connects a Node to the clock, network and disk of a Platform. Server (net/server/server.h) runs
// all groups of the process in one event loop.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/node/node.h"
#include "net/backup/backup_source.h"
#include "net/identity/node_file.h"
#include "net/server/batching.h"
#include "net/server/config.h"
#include "net/server/front_ends.h"
#include "net/server/group_directory.h"
#include "net/server/group_log.h"
#include "net/server/metrics.h"
#include "net/server/progress_keeper.h"
#include "net/server/readiness.h"
#include "net/server/served_ports.h"
#include "net/system/logger.h"
#include "net/system/platform.h"
#include "net/tcp/held_sessions.h"
#include "net/tcp/transport.h"
#include "storage/wal.h"

namespace tally {

class HostedGroup final : private Clock,
                          private Network,
                          private TransportOwner,
                          private RedisOwner {
 public:
  // One process can host several Raft groups. These are the objects that they all share, and that
  // must outlive them.
  struct Process {
    const ServerOptions& options;
    const std::vector<GroupOption>& groups;
    Platform& platform;
    Port& port;
    Logger& log;
    bool insecure;  // other computers can connect without TLS
    const std::vector<std::unique_ptr<HostedGroup>>& hosted;
  };

  // `position` is the index of the group in `process.groups`.
  // `machine` is the state machine that the group replicates, in its initial state.
  HostedGroup(const Process& process, size_t position, std::string directory,
              std::unique_ptr<StateMachine> machine);
  ~HostedGroup() override;

  const std::string& name() const { return name_; }
  bool has_counters() const { return has_counters_; }
  bool has_records() const;
  const StateMachine& machine() const { return *machine_; }

  // To start the group, prepare its directory(), and call these functions in this order.
  // start_redis() and start_records() are optional. The functions return an empty string on
  // success, and otherwise an error message.
  // REQUIRES: node_file().is_stored().
  void start_transport(bool serves_redis);
  // Returns the time until which the peers must get the chance to speak, before the log is read.
  Time listens_until() const;
  std::string start_redis(const ListenAddress& address);
  std::string start_records(const ListenAddress& address);
  // Writes the state from the backup. Call this until it returns true, and then check failure().
  bool restore();
  std::string start_node();
  // Like close(), but deletes the identity file that a failed first start has created, so that the
  // operator can retry with other options. Keeps the file if a log or a peer may already depend on
  // it.
  void undo_first_start();

  // Returns the next time at which this group has work to do. If `polls_clients` is false, the
  // timeouts of Redis and HTTP clients are ignored. Pass false while the server has paused reading
  // from clients.
  Time deadline(bool polls_clients) const;
  // Lets the Raft node handle its new messages, finished disk operations and timeouts, if there are
  // any. `had_events` is true if any file descriptor was ready in this iteration of the event loop.
  void begin_turn(Time at, bool had_events);
  // Sends the pending replies to Redis and HTTP clients. Call this at the end of each event loop
  // iteration. `polled_clients` is true if the server read from client sockets in this iteration.
  // `answered` is the number of connections to which Port::flush() has just sent answers.
  // REQUIRES: Port::flush() was called first.
  void end_turn(Time at, bool polled_clients, size_t answered);
  Time clients_paused_until() const { return batching_.clients_paused_until(); }
  // Returns an error message if the group cannot continue, and otherwise an empty string. After an
  // error, the caller must stop without sending the messages that the group has queued.
  const std::string& failure() const { return failure_; }
  // Returns true if the next start must know of the failure, so that the disk may finish its work.
  bool stores_failure() const { return stores_failure_; }
  uint64_t record_count() const { return node_ ? node_->state().machine().record_count() : 0; }
  GroupDirectory& directory() { return directory_; }
  DataDirectory& disk() const { return directory_.disk(); }
  const NodeFile& node_file() const { return node_file_; }
  Transport& transport() { return *transport_; }
  const FrontEnds& front_ends() const { return front_ends_; }
  const HeldSessions& sessions() const { return sessions_; }
  const PeerLinks& links() const { return transport_->links(); }
  // Returns true from a successful start_node() until the group fails or is closed.
  bool is_serving() const { return started_ && transport_ != nullptr && failure_.empty(); }
  // Returns true if the node has executed a step in the last turn.
  bool has_stepped() const { return has_stepped_; }
  // Both are null before start_node().
  const Node* node() const { return node_.get(); }
  const Wal* wal() const { return wal_.get(); }

  // Takes no more requests from clients, and hands leadership over if this node leads. The group
  // must keep running until has_stopped(): by then, every request that it has taken is answered,
  // and the handover has succeeded or failed.
  void stop();
  bool has_stopped() const;
  // Disconnects the clients, and begins to save the information that the nodes need to detect lost
  // log entries after a restart. Afterwards, only node_file() may be used, and the port must go.
  void close();

  // Call this after the server has reloaded its options, so that the new values take effect in this
  // group.
  void apply_options();
  // Reloads the Redis user accounts from their file.
  void reload_redis_users();
  // Writes the status of the node to the file DESCRIPTION in the data directory.
  void write_status_file();
  Metrics::Source metrics();
  void check_invariants() const;

 private:
  // Implements the interface Clock.
  Time now() override { return process_.platform.now(); }
  void set_deadline(Time deadline) override { node_deadline_ = deadline; }
  // Implements the interface Network. Answers for Redis and HTTP clients are passed directly to
  // `front_ends_`. All other messages are sent over the network.
  void send(Envelope&& envelope) override;

  void on_envelope(Envelope&& envelope) override;
  void on_status_request(net::Status& status) override;
  std::string on_snapshot_command() override;
  std::string on_transfer_command(NodeId to) override;
  std::string on_members_command(const net::MembersCommand& command) override;
  net::BackupPart on_backup_request(Endpoint client, const net::BackupRequest& request) override;
  void on_peer_reached(NodeId peer) override;
  void on_progress(NodeId peer, const net::LogProgress& progress) override;
  void on_refused(Objection said) override;
  void on_peer_gone(NodeId peer) override;
  void on_transport_event(const std::string& text) override { log_.event(text); }
  void on_redis_request(Envelope&& envelope) override;
  void on_redis_shared_answer(Outcome outcome) override { metrics_.on_shared_answer(outcome); }
  const ReplicatedState& redis_state() const override { return node_->state(); }
  LogTime redis_log_time() const override { return node_->estimated_log_time(); }
  bool redis_is_leader() const override { return node_->raft().is_leader(); }
  bool redis_is_out_of_reach(LogIndex index) const override {
    return node_->is_out_of_reach(index);
  }
  const RedisMaster& redis_master() const override { return ports_.master(); }
  void on_master_named() override {
    ports_.on_master_named();
    has_new_input_ = true;
  }
  void on_subscribed() override { has_new_input_ = true; }
  std::string redis_leader_address() const override {
    return redis_address_of(node_->raft().leader());
  }
  std::string redis_address_of(NodeId node) const override {
    return std::string(transport_->links().redis_address(node));
  }
  void on_redis_warning(const std::string& text) override { log_.line("warning", text); }
  void on_redis_event(const std::string& text) override { log_.event(text); }

  bool is_only_group() const { return process_.groups.size() == 1; }
  bool is_stopping() const { return is_stopping_; }
  void describe(net::Status& status);
  void maybe_hand_over();
  std::string step(Time at);
  std::string after_step();
  std::string check_history();
  uint64_t binding_batch() const;
  WalConfig wal_config() const;
  void disconnect();
  void receive(Envelope&& envelope);
  void route(Envelope&& envelope);
  bool may_send_withheld() const { return !withheld_.empty() && node_file_.has_stored_batch(); }
  void refuse(const Envelope& request, Outcome outcome, Reason reason, const std::string& error);
  void submit_or_hold_request(Envelope&& envelope);

  const Process process_;
  const ServerOptions& options_;
  const size_t position_;
  const std::string name_;
  GroupLog log_;
  const std::unique_ptr<StateMachine> machine_;
  const bool has_counters_;  // machine_ consists of counters
  const Time started_at_;
  net::Ports::State port_state_ = net::Ports::OPEN;
  bool is_stopping_ = false;
  bool handing_over_ = false;
  size_t unanswered_count_ = 0;  // the requests of clients at Tally's own port
  std::string failure_;
  bool stores_failure_ = false;
  Time listening_since_;
  // The node has started as an exposed copy, with a snapshot that it may have made on its own.
  bool has_doubtful_snapshot_ = false;
  // True if the node has received a message or command that it has not processed yet. This lets the
  // event loop skip idle Raft groups.
  bool has_new_input_ = false;
  uint64_t last_delivered_count_ = 0;  // DataDirectory::delivered_count() after the last step
  bool has_stepped_ = false;  // the node has executed a step in this iteration of the event loop

  GroupDirectory directory_;
  NodeFile& node_file_ = directory_.node_file();
  ServedPorts ports_{options_, name_};
  ProgressKeeper progress_{node_file_, options_.thresholds, ports_.own()};
  bool started_ = false;  // node_ exists, and takes part in its Raft group
  // What the node has sent while the file NODE does not say durably that there is a log. Nobody may
  // rely on the log until then, because a lost log would look like one that was never written.
  std::vector<Envelope> withheld_;
  HeldSessions sessions_;  // sessions that clients have opened at this node
  std::unique_ptr<Transport> transport_;
  std::unique_ptr<Wal> wal_;
  std::unique_ptr<Node> node_;
  std::optional<BackupSource> backup_source_;  // set when the node has started
  Readiness readiness_;
  Time node_deadline_ = kNever;
  Batching batching_;
  std::vector<Envelope>
      held_requests_;  // requests that batching_ holds back, in the order of their arrival
  // How many forwarded requests this node has answered in this iteration of the event loop. It
  // helps `batching_` to estimate how many clients may soon send another request.
  size_t forwarded_answer_count_ = 0;
  FrontEnds front_ends_;
  Metrics metrics_;
};

}  // namespace tally
