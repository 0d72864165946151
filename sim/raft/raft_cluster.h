// RaftCluster runs nodes that have leaders and logs: Tally's, and those of other systems. It
// carries their messages and those of their clients, aims faults at roles and log entries, acts as
// their administrator, and ends each run with a LivenessPhase.
//
// A run has two phases. In the safety phase, all faults of the plan happen, and the oracles check
// that no rule of Raft is broken. In the liveness phase, the simulator heals all nodes or a
// majority of them, and stops the others. The healed nodes must then make progress.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/raft/message_narrator.h"
#include "sim/raft/raft_chronicler.h"
#include "sim/raft/raft_host.h"
#include "sim/raft/raft_oracles.h"
#include "sim/raft/sim_clients.h"
#include "sim/world/cluster.h"

namespace tally::sim {

class LivenessPhase;

class RaftCluster : public Cluster {
 public:
  explicit RaftCluster(const RunEnv& run);
  ~RaftCluster() override;

  // The class Cluster explains the following functions.
  void start() final;
  bool take_timer(const Event& event) final { return sim_clients_->take_timer(event.who, event.a); }
  void on_event(const Event& event) final;
  void after_step(Host& stepped) final;
  void record(Digest& digest) final;
  void after_event() final;
  void finish(Digest& digest) final;
  void fill_counts() final;
  std::string text_of(const Packet& packet) const final;
  const Host* leader() const final { return leader_of(raft_hosts()); }
  Side leaders_side() const final;
  bool is_met(const Condition& condition, std::optional<uint32_t>& subject) final;
  bool begin_fault(const Fault& fault, Host& host) final;
  void step_fault(const Fault& fault, const std::vector<uint32_t>& targets,
                  const std::vector<uint32_t>& peers, uint64_t step) final;
  void end_fault(const Fault& fault, Host& host) final;
  bool may_damage(const Host& host) final;
  void on_node_down(const Host& host, bool is_killed) final;

  // Returns when the host has replaced its dead and mute connections, or VirtualTime::max() while
  // it keeps one.
  VirtualTime silent_until(const Host& host) const;

  // ---- What the system provides

  virtual const RaftHosts& raft_hosts() const = 0;
  RaftOracles& oracles() override = 0;
  // Returns true if the nodes recognise a command that a client has sent twice. If they do not, a
  // client never repeats a command that may have been executed.
  virtual bool has_sessions() const = 0;
  // Returns true if the nodes report their roles and their logs to the simulator. If they do not,
  // the simulator can check only the answers that the clients get.
  virtual bool has_status() const = 0;
  // Returns true if the ordinary clients must be served (see sim/raft/service_oracle.h).
  virtual bool promises_service() const { return false; }
  // Called between two events of the safety phase.
  virtual void watch_service(SimClients& /*clients*/) {}
  // From now on, these members must serve their clients (see liveness.h). At the server level, this
  // also asks their ports and further groups what ordinary clients ask.
  virtual void begin_last_round(const std::vector<NodeId>& /*nodes*/) {}
  // The fields of NodeStatus that some node has set in this run. The others are unknown, not zero.
  struct Reported {
    bool durable_index = true;
    bool commit_index = true;
    bool applied_index = true;
    bool leader = true;
  };
  virtual Reported reported() const { return {}; }
  // Returns true if a new leader need not append an entry. Until it does, it cannot commit the
  // entries of earlier terms, and followers may keep entries that it lacks.
  virtual bool may_lead_without_entry() const { return false; }
  // How often the nodes have reached the states and branches that their system has marked.
  virtual std::map<std::string, uint64_t> reached() const { return {}; }
  // Returns true if the system works only while all its nodes are running, and not just a majority.
  virtual bool needs_all_nodes() const { return false; }
  // Returns false while a group has never had a leader, if its first members must all meet first.
  virtual bool is_founded() const { return true; }

  // Returns true if `host` should receive this packet. Returns false if a real node would refuse
  // the connection, for example because the sender's disk was wiped.
  virtual bool admit(const RaftHost& /*host*/, const Packet& /*packet*/, VirtualTime /*sent_at*/) {
    return true;
  }
  // Called each time that the host's node has run, to check that the node has broken no rule.
  virtual void check_step(RaftHost& host) = 0;

  // ---- Membership changes
  //
  // Two kinds of injected fault cause them: CHANGE_MEMBERS picks a new set of voters, and NEW_DISK
  // replaces a node with a new, empty one.

  // Returns the list of members that `leader` should switch to next, or nullopt if the membership
  // change is complete. A change takes several steps, so this is called repeatedly. `fault`
  // describes the change, and `targets` are the hosts that should become voters.
  virtual std::optional<std::vector<Member>> next_members(
      const RaftHost& leader, const Fault& fault, const std::vector<uint32_t>& targets) const = 0;
  // Returns true if `host` must get an empty disk before `leader` can add it to the group. For
  // example, a system may require a removed node to discard its old data before it rejoins.
  virtual bool needs_new_disk(const RaftHost& /*leader*/, const RaftHost& /*host*/) const {
    return false;
  }
  // A node can never rejoin the group if all the members that it knows were replaced while it was
  // away. Returns the hosts in `running` that are in this situation.
  virtual std::vector<uint32_t> stranded_hosts(const std::vector<uint32_t>& /*running*/) const {
    return {};
  }
  // Called when the host gets an empty disk. The old node has stopped, and no new one runs yet.
  virtual void on_new_disk(const RaftHost& /*host*/) {}

  // ---- The server level

  // Returns an empty string if the running servers agree in all groups but the first, and otherwise
  // a sentence about a node that does not.
  virtual std::string other_groups_lag() const { return {}; }
  // Returns why no correct system could end that lag (sim/world/excuses.h), or an empty text.
  virtual std::string_view other_groups_excuse() const { return {}; }
  // The questions of the last round that still have no answer: their number, and one of them.
  virtual size_t open_question_count() const { return 0; }
  virtual std::string open_question() const { return {}; }

  // Returns what carries the requests of the clients, or null if SimNetwork does. Called once.
  virtual ClientConnections* connect_clients(SimClients& /*clients*/) { return nullptr; }
  // Called when the client's machine has sockets that are ready, and for events kClientWake.
  virtual void wake_client(uint32_t /*client*/) {}
  // These functions carry out a fault of the group kServer on a target. begin_server_fault()
  // returns false if it has no effect. If the fault has a period, step_server_fault() is then
  // called for one target after the other. `step` says how often it was this target's turn before.
  virtual bool begin_server_fault(const Fault& /*fault*/, Host& /*host*/) { return false; }
  virtual void step_server_fault(const Fault& /*fault*/, Host& /*host*/, uint64_t /*step*/) {}
  virtual void end_server_fault(const Fault& /*fault*/, Host& /*host*/) {}

  // ---- Local reads
  //
  // Some simulated clients run inside a node's process, and read from that node without using the
  // network.

  // Starts these clients when the run begins.
  virtual void start_local_reads() {}
  // Stops these clients when the simulator stops injecting faults.
  virtual void stop_local_reads() {}
  // Call this at the end of the run. It reports the results of all local (in-process) reads to the
  // checker, which verifies them.
  virtual void finish_local_reads() {}
  // Returns a new read request for the node on `host`, from a client in the same process. Returns
  // nullopt if such reads are not supported, or have been turned off.
  virtual std::optional<Envelope> begin_local_read(const RaftHost& /*host*/) {
    return std::nullopt;
  }

 private:
  VirtualTime now() const { return run_.hosts.queue.now(); }
  RaftHost& raft_host(uint32_t number) const { return static_cast<RaftHost&>(*all_hosts_[number]); }

  // ---- raft_cluster.cpp
  void deliver(RaftHost& host, uint64_t slot);
  void deliver_to_client(uint32_t client, uint64_t slot);
  void read_locally(RaftHost& host);
  void tell_disk_errors(const Host& host);
  bool extend_safety_phase();
  void begin_liveness();
  std::vector<int64_t> nodes_to_heal() const;
  void judge();

  // ---- raft_faults.cpp
  void add_cause(const Host& host, std::string_view text);
  void after_call(RaftHost& host, bool has_stepped);
  void tell_peers_node_gone(const Host& gone, const std::vector<uint32_t>& peers);
  bool transfer(const Fault& fault, const Host& to);
  bool snapshot(RaftHost& host);
  bool replace_disk(const Fault& fault, RaftHost& host);
  void change_members(const Fault& fault, const std::vector<uint32_t>& targets);

  MessageNarrator messages_;
  // These two exist from start() on.
  std::unique_ptr<SimClients> sim_clients_;
  std::unique_ptr<LivenessPhase> liveness_;
  std::optional<RaftChronicler> chronicler_;  // if the run keeps a chronicle
  bool is_healed_ = false;                    // the liveness phase has begun
  uint64_t down_count_ = 0;
  // By host: the errors of its disk that triggers have seen, and those that the trace has.
  std::vector<uint64_t> io_error_counts_;
  std::vector<uint64_t> told_error_counts_;
  // The message that is being delivered. This is a member, and not a local variable, so that its
  // memory is used again for the next message.
  Packet arrived_packet_;
};

}  // namespace tally::sim
