// Node connects the parts of one node: Raft, the state machine, the storage and the network. The
// simulator and the real program tallyd use the same code.
//
// A command is processed like this:
// 1. A ClientRequest arrives, and receive() puts it into a queue.
// 2. wake() hands everything in the queue to Raft in a single step. The command becomes a proposal.
// 3. The node sends the new entry to its followers while it writes the entry to its own disk. Only
//    one write is under way at a time. All entries that arrive in the meantime share the next write
//    (group commit).
// 4. The entry is committed when a quorum has stored it.
// 5. The state machine applies the entry, and the node answers the client.
//
// Node itself only calls its parts in the right order. These classes do the work:
// - Requests (core/node/requests.h) accepts, forwards and answers the requests of clients.
// - LogWriter (core/node/log_writer.h) makes durable what Raft wants to persist.
// - Snapshots (core/node/snapshots.h) takes, sends and receives snapshots.
// - Ticks (core/node/ticks.h) appends the entries that no client asks for.
// - Comparison (core/node/comparison.h) compares the state with those of the other members.
//
// Node uses the network, the disk and the clock only through interfaces, so that the simulator can
// replace them. It does not know what commands mean.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/node/comparison.h"
#include "core/node/log_writer.h"
#include "core/node/parts.h"
#include "core/node/requests.h"
#include "core/node/snapshots.h"
#include "core/node/ticks.h"
#include "core/state_machine.h"

namespace tally {

// Implement this class to be told which node leads. A program can use it, for example, to do
// something only on the leader, or to show the current leader to people.
class LeaderListener {
 public:
  virtual ~LeaderListener() = default;

  struct Leader {
    NodeId id;  // kNoNode: this node knows no leader at the moment, or has stopped
    Term term;
    bool is_this_node = false;
  };
  // Called whenever the leader or its term changes, as far as this node knows.
  //
  // The information can already be outdated: another node may lead a newer term. So two nodes can
  // believe for a short time that they lead.
  virtual void on_leader(const Leader& leader) = 0;
};

// One member of a Raft group. The comment at the top of this file explains how it processes
// commands.
class Node final : public StorageClient {
 public:
  // `machine` is the state machine that this node replicates, in its initial state.
  // REQUIRES: `clock`, `network` and `storage` outlive the node, and config_error(config) is empty.
  Node(const NodeConfig& config, Clock& clock, Network& network, Storage& storage,
       std::unique_ptr<StateMachine> machine);
  ~Node() override;

  // Reads the stored state and starts the node. Blocks until everything is read.
  // - If the log is damaged, the node starts, but does not vote until the others have repaired it.
  // - If the data directory is unusable, running() stays false, and message() says what to do.
  // REQUIRES: this function is called only once, before all other functions.
  Recovered::Outcome start();

  // Sets the listener that is told which node is the leader. Pass null to remove the listener. It
  // is called from inside the functions of this node, so it must not call back into this node.
  // REQUIRES: `listener` outlives the node.
  void set_leader_listener(LeaderListener* listener) { leader_listener_ = listener; }

  // Puts a message into a queue. The next wake() processes it.
  void receive(Envelope&& envelope);
  void on_storage_done(bool durable, const std::string& error) override;
  void on_storage_progress() override { log_writer_.on_storage_progress(); }
  void on_snapshot_written(bool ok, const std::string& error) override;
  void on_snapshot_read(const SnapshotId& id, uint64_t piece, std::string data) override;

  // Asks for a snapshot. The node begins it in the next wake(), or as soon as no other snapshot is
  // being written or sent. Nothing happens if no entry was applied since the last snapshot.
  void request_snapshot() { snapshots_.request(); }

  // Begins a snapshot of the current state that the caller reads from export_encoder(), at its own
  // pace. The node takes no snapshot of its own until end_export(). Returns false if another
  // snapshot is being encoded, or an entry is half applied.
  bool begin_export(size_t piece_bytes) { return snapshots_.begin_export(piece_bytes); }
  // Null if there is no export, or if a snapshot from the leader has ended it. Valid until wake().
  SnapshotEncoder* export_encoder() { return snapshots_.export_encoder(); }
  void end_export() { snapshots_.end_export(); }

  // If this node is the leader, it hands leadership over to `to`, or to a follower of its choice if
  // `to` is kNoNode. The transfer starts in the next wake(), and is cancelled after one election
  // timeout.
  void request_transfer(NodeId to) { transfer_requested_ = to; }

  // Changes the priority of this node. A leader hands leadership over to a node with a higher
  // priority (see RaftConfig::priority).
  // REQUIRES: start() has succeeded.
  void set_priority(uint64_t priority) { parts_.raft->set_priority(priority); }
  // Changes the seed from which this node computes its random election timeouts.
  // REQUIRES: start() has succeeded.
  void set_seed(uint64_t seed) { parts_.raft->set_seed(seed); }

  // Reports that the process of another node has ended. If that node was the leader, this node can
  // then help to elect a new one without waiting for a timeout (see PeerGone in core/raft/raft.h).
  void report_gone(NodeId node) { gone_peers_.push_back(node); }

  // Takes what comparison().report() has returned on another member. Members should exchange these
  // reports about once a second.
  // REQUIRES: start() has succeeded.
  void report_hashes(NodeId node, HashReport report) {
    comparison_.on_report(node, std::move(report));
  }
  // Says that this node was outvoted when it stopped. It stays so until it agrees with a majority.
  // REQUIRES: start() has succeeded, and there was no step since.
  void resume_outvoted() { parts_.raft->set_outvoted(true); }

  // Asks this leader to change the members of the group from `from` to `to`.
  //
  // `from` contains the current members, as the caller knows them. If the group has other members
  // by now, the change is refused, so that two callers cannot undo each other's changes by
  // accident.
  //
  // Returns an empty string if the change begins with the next wake(). Raft::is_changing_members()
  // then says whether it is still under way. Also returns an empty string if the group already has
  // the members in `to`, so a caller that did not get an answer can safely ask again. Otherwise
  // returns a message that says why the change is refused.
  std::string change_members(const std::vector<Member>& from, std::vector<Member> to);

  // Changes the limits of the running node.
  // REQUIRES: config_error() accepts a NodeConfig with these limits.
  void set_limits(const NodeLimits& limits);

  // Processes everything that has arrived, and everything that is due at the current time. Must be
  // called after receive(), after each callback from the storage, and at the time that the node has
  // requested with Clock::set_deadline(). Additional calls do no harm. If the state machine has
  // more to do than NodeConfig::work_per_wake allows, the node asks for the next call at once.
  void wake();

  // Returns true while the node takes part in its group. Returns false before start(), after a
  // failed start, and after a failure of the storage. In all three cases, the node sends nothing
  // and answers nobody.
  bool running() const { return parts_.raft.has_value() && !log_writer_.has_failed(); }
  // Returns a message that says why the node has stopped, or what was wrong with its stored data
  // when it started. Empty if there was no problem.
  const std::string& message() const { return parts_.message; }

  // Getters for testing and monitoring. They may be called at any time after a successful start(),
  // even if the node has since failed.
  const Raft& raft() const { return *parts_.raft; }
  const ReplicatedState& state() const { return parts_.state; }
  const Comparison& comparison() const { return comparison_; }
  const NodeConfig& config() const { return parts_.config; }
  bool is_disk_full() const { return parts_.storage.is_full(); }
  bool is_out_of_reach(LogIndex index) const { return parts_.is_out_of_reach(index); }
  // The feature level that the group has reached, as far as this node has applied the log.
  FeatureLevel feature_level() const { return parts_.state.feature_level(); }
  // Returns the log time of the state, plus the time since this node applied its last entry.
  LogTime estimated_log_time() const;
  // These two functions describe the most recent call of wake(). last_output() returns the result
  // of its Raft::step(), and last_notes() returns its trace events, in order.
  const Output& last_output() const { return output_; }
  const std::vector<Note>& last_notes() const { return parts_.notes; }
  // If the most recent wake() could not use an entry or a snapshot from the leader, this message
  // says why. Otherwise it is empty.
  const std::string& last_obstacle() const { return parts_.obstacle; }
  // The call of the state machine that has taken longest in the most recent wake().
  const TimedCall& last_longest_call() const;
  // Raft numbers its write requests (see Output::persist_number). Returns the number of the newest
  // request that is on disk. All earlier requests are on disk too.
  uint64_t durable_persist_number() const { return log_writer_.durable_persist_number(); }
  // Returns how often the storage has finished a write, or a part of one.
  uint64_t synced_part_count() const { return log_writer_.synced_part_count(); }
  // Returns the number of client requests that wait for an answer.
  size_t waiting_count() const { return requests_.waiting_count(); }
  Requests::Load load() const { return requests_.load(); }
  // These two functions count commands since the start of this node. proposed_count() returns how
  // many commands this node has added to the log as the leader. applied_count() returns how many
  // commands its state machine has executed.
  uint64_t proposed_count() const { return requests_.proposed_count(); }
  uint64_t applied_count() const { return applied_count_; }
  // Fails a CHECK if the node is not as every wake() must leave it, unless messages were forged.
  // REQUIRES: running()
  void check_invariants() const;

 private:
  void process_inbox();
  bool can_apply_entries(const Envelope& envelope);
  bool should_postpone_apply(Time now, bool synced);
  void apply_committed();
  void update_deadline(Time now);
  void report_leader(NodeId leader);

  Clock& clock_;
  NodeParts parts_;
  Requests requests_;
  LogWriter log_writer_;
  Snapshots snapshots_;
  Ticks ticks_;
  Comparison comparison_{parts_};

  // The messages that have arrived since the last wake().
  std::vector<Envelope> inbox_;
  // The output of the last Raft step.
  Output output_;
  // The node to which this leader was asked to hand leadership over. Empty if nobody has asked, or
  // if the request was already passed on to Raft.
  std::optional<NodeId> transfer_requested_;
  // The new list of the group's members, if somebody has asked for a change since the last wake().
  // Otherwise there is no value.
  std::optional<std::vector<Member>> members_requested_;
  // The other nodes whose processes have ended, as reported by report_gone(). The next Raft step
  // handles them and clears the list.
  std::vector<NodeId> gone_peers_;
  uint64_t applied_count_ = 0;
  // When this node last applied an entry, or kNever.
  Time applied_at_ = kNever;
  LogTime time_before_entry_;  // the log time before the entry that is being applied
  // When this follower began to postpone applying committed entries, or kNever if it is not
  // postponing any. Used to limit the delay.
  Time apply_postponed_since_ = kNever;

  LeaderListener* leader_listener_ = nullptr;
  // The leader and the term that were last reported to the listener.
  NodeId reported_leader_;
  Term reported_term_;
};

}  // namespace tally
