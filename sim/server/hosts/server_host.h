// ServerHost is a simulated computer that runs the class Server, which is all of tallyd above the
// operating system. The oracles of sim/tally watch the node of the server's first group.
//
// It also checks that no process ends without a cause.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "net/server/group_observer.h"
#include "net/server/server.h"
#include "sim/server/hosts/handover_oracle.h"
#include "sim/server/hosts/lag_watch.h"
#include "sim/server/hosts/past.h"
#include "sim/server/hosts/witnesses.h"
#include "sim/server/platform/sim_platform.h"
#include "sim/tally/tally_host.h"

namespace tally::sim {

class ServerHost;

// What a ServerHost needs from the rest of the simulated cluster.
class ServerHostOwner {
 public:
  virtual ~ServerHostOwner() = default;
  // The first call lets the past happen.
  virtual const Past& past() = 0;
  // The node of the first group has started, or has executed a step.
  virtual void on_node_step(ServerHost& host) = 0;
  // The node of another group has executed a step.
  virtual void on_other_node_step(ServerHost& host, size_t group, const Node& node) = 0;
  // The server has started, or has had a turn. Its process may have ended in that.
  virtual void on_turn(ServerHost& host) = 0;
  // Any group has made a handshake with `peer`. `position` is that of the group in the options.
  virtual void on_peer_reached(ServerHost& host, size_t position, NodeId peer) = 0;
  // The node of any group is about to get this message from a peer, or has sent it to a peer.
  virtual void on_peer_receive(ServerHost& host, size_t position, const Envelope& envelope) = 0;
  virtual void on_peer_send(ServerHost& host, size_t position, const Envelope& envelope) = 0;
  // The node of the first group is about to get this message, or has sent it.
  virtual void on_node_receive(ServerHost& host, const Envelope& envelope) = 0;
  virtual void on_node_send(ServerHost& host, const Envelope& envelope) = 0;
  // These functions let the administrator run tallyctl.
  virtual void ask_for_transfer(NodeId to) = 0;
  virtual void ask_for_snapshot(NodeId node) = 0;
};

class ServerHost final : public TallyHost, private GroupObserver {
 public:
  enum class Signal : uint8_t { kStop, kReload, kDescribe };

  ServerHost(const HostEnv& env, uint32_t number, TallyOracles& oracles, ServerHostOwner& owner);
  ~ServerHost() override;

  // The options of the newest process.
  // REQUIRES: start_count() > 0
  const ServerOptions& options() const { return options_; }
  const std::map<std::string, std::string>& files() const { return files_; }
  // Returns false if there is no process. A paused process gets the signal when it is resumed.
  bool send_signal(Signal signal);
  // Returns true if the server had this socket when it was asked to stop, and nothing has disturbed
  // the stop. The server then owes an answer to every command that it has executed.
  bool owes_answers(TcpSocket socket) const { return stopped_sockets_.contains(socket); }
  // The last time at which the server ran, and was able to serve clients.
  VirtualTime able_at() const { return able_at_; }
  // When the server last saw the leader change, after it had been the leader itself.
  VirtualTime successor_at() const { return successor_at_; }
  // When the server last closed a connection to another member.
  VirtualTime lost_peer_at() const { return lost_peer_at_; }
  // Returns true if a process of this host has had no PONG from its own Redis port three times in
  // a row.
  bool has_missed_itself() const { return has_missed_itself_; }
  // The last time at which the server had as many sockets as one port may have connections.
  VirtualTime crowded_at() const { return crowded_at_; }
  // The nodes of the groups after the first that have started, by group.
  const std::map<size_t, const Node*>& other_nodes() const { return other_nodes_; }
  // The node of any group, counted from 0, or null unless it runs.
  const Node* node_in(size_t group) const;
  const Member* find_in_group(size_t group, const Members& members) const override;
  // REQUIRES: the host is not down.
  const Server& server() const { return *server_; }
  // Returns true if the process has crashed or was withdrawn, so that its beliefs mean nothing.
  bool is_cut_off() const { return is_crashing() || is_withdrawn_; }
  // Says that `peer` has received this message from this host's node.
  void on_heard(const RaftHost& peer, const Envelope& envelope);
  // Says that a fault may make the current process end with an error.
  void expect_failure() { is_failure_expected_ = true; }
  // Says that another cluster has taken the address of a peer.
  void expect_foreign_peer() { may_meet_foreign_peer_ = true; }
  bool may_meet_foreign_peer() const { return may_meet_foreign_peer_; }
  std::vector<uint64_t> identities() const {
    return server_ == nullptr ? std::vector<uint64_t>() : server_->group_identities();
  }
  // The time since which the current process has run without a pause.
  VirtualTime running_since() const { return std::max(started_at_, resumed_at()); }

  // The class Host explains the following functions.
  bool has_node() const override { return has_process() && TallyHost::has_node(); }
  bool has_process() const override;
  bool is_starting_or_stopping() const override;
  Duration restart_delay() const override { return ms(100); }
  std::string exit_text() const override { return exit_text_; }
  std::string damage(const Fault& fault) override;
  bool request_transfer(NodeId to) override;
  bool report_gone(NodeId /*other*/) override { return false; }  // it notices this by itself
  bool request_snapshot() override;
  // NOLINTNEXTLINE(bugprone-parent-virtual-call): TallyHost would look for a node of its own.
  void set_seed(uint64_t seed) override { Host::set_seed(seed); }
  const std::vector<Note>& last_notes() const override;
  Effects step_effects(const std::string& causes) const override;

 private:
  void create_node() override;
  void destroy_node() override;
  void receive(Packet&& packet) override;
  void run_node() override;
  void disk_synced(std::string_view file, uint64_t offset, std::string_view bytes) override;

  // These functions implement GroupObserver.
  void configure(size_t position, NodeConfig& node, WalConfig& wal) override;
  void on_start(size_t position, const Node& node) override;
  void on_receive(size_t position, const Envelope& envelope) override;
  void on_reached(size_t position, NodeId peer) override;
  void on_gone(size_t position, NodeId peer) override;
  void on_send(size_t position, const Envelope& envelope) override;
  void on_step(size_t position) override;

  bool is_watched(size_t group) const {
    return group == 0 && !is_crashing() && !is_withdrawn_ && !probation_;
  }
  void check_undamaged_start(size_t group, const Node& node);
  void handle_signals();
  void after_turn();
  void note_if_able();
  void on_log(std::string_view lines);
  void follow_advice();
  void inherit(const Past& past);
  void judge_exit();

  // ---- server_host_old_copy.cpp
  void begin_probation(const Node& node);
  void on_send_in_probation(size_t group, const Message& message);
  void after_turn_in_probation();
  void watch_batches(std::string_view synced);
  void check_exposure(Witnesses::Position started);
  void withdraw();
  void end_probation();

  // ---- server_host_damage.cpp
  std::string damage_other_group(const Fault& fault);
  bool are_other_groups_intact() const override;
  std::string damage_node_file(const Fault& fault);
  bool has_damaged_node_file();
  void give_node_file_back();
  void restore_node_file();
  void replace_main_directory(const SimDisk::Files& from, const SimDisk::Files& others);

  ServerHostOwner& owner_;
  std::unique_ptr<StateMachine> machine_;
  ServerOptions options_;                     // what a reload would read now
  std::map<std::string, std::string> files_;  // what the operator has written
  bool has_missed_itself_ = false;
  std::unique_ptr<SimPlatform> platform_;
  std::unique_ptr<Server> server_;
  std::map<size_t, const Node*> other_nodes_;   // by group, without the first
  std::map<size_t, HandoverOracle> handovers_;  // by group
  std::vector<Signal> signals_;
  VirtualTime started_at_{};
  bool has_led_ = false;
  NodeId last_leader_;
  VirtualTime successor_at_ = VirtualTime::min();
  VirtualTime lost_peer_at_ = VirtualTime::min();
  VirtualTime able_at_ = VirtualTime::min();
  VirtualTime crowded_at_ = VirtualTime::min();
  bool has_stepped_ = false;  // the node has started or stepped in the last turn
  bool is_asked_to_stop_ = false;
  bool is_failure_expected_ = false;
  bool may_meet_foreign_peer_ = false;
  std::set<TcpSocket> stopped_sockets_;
  std::vector<TcpSocket> sockets_at_stop_;  // those of `stopped_sockets_` that this process had
  std::set<std::string> traced_refusals_;   // the errors for which this process has refused peers
  Effects logged_;                          // for the trace: the text log of the last turn
  std::string exit_text_;

  // The files that an old copy has replaced. Empty once the node has noticed the loss for good.
  std::optional<SimDisk::Files> files_before_loss_;
  Witnesses witnesses_;
  struct Probation {
    const Node* node;
    Witnesses::Position started;
  };
  std::optional<Probation> probation_;
  uint64_t last_batch_ = 0;    // the newest that was synced outside a probation
  bool has_copy_run_ = false;  // and has written to its disk
  bool is_withdrawn_ = false;
  bool has_promised_ = false;  // a peer has got a vote or an acknowledgement from the node

  // Of the groups after the first: the ids of their directories, and those that have applied an
  // entry.
  std::map<size_t, uint64_t> other_directory_ids_;
  std::set<size_t> joined_groups_;
  // The file NODE before its last damage, and all that damage has made of it.
  std::string node_file_copy_;
  std::set<std::string> damaged_node_files_;
  bool is_node_file_lost_ = false;
  bool starts_with_damaged_node_file_ = false;
  uint64_t turn_count_ = 0;
  LagWatch lag_;
};

// Returns the running leader with the highest term in any group, or null.
const Node* leader_in(const RaftHosts& hosts, size_t group);

}  // namespace tally::sim
