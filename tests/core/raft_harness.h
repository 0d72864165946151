// RaftCluster is a small group of Raft nodes for tests. The transcript tests and the tests of the
// Raft thesis use it.
//
// The test controls everything outside the nodes: which message arrives and when, which disk write
// completes, how far each clock advances, which node crashes, and what remains on its disk. There
// is one exception: if a node has `sync_at_once` set, its writes complete without the test's help.
//
// Each node has its own clock, and the clocks show very different times. So a bug that compares the
// times of two nodes becomes visible. After every step, the harness checks the invariants in
// tests/core/raft_harness_invariants.h. It also encodes and decodes every message on its way.
//
// This is not the simulator: it has no random faults, no scheduler, no state machine and no
// clients.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/raft/raft.h"
#include "sim/tally/adversary/raft_words.h"
#include "tests/core/raft_harness_invariants.h"

namespace tally {

// Tests refer to a node by a plain number: 1 means NodeId(1). In texts, this node is called n1.
using NodeNumber = uint64_t;

// A message that was sent and has not arrived yet.
struct InFlightMessage {
  uint64_t number;  // the Nth message that was sent, counted from 1
  Envelope envelope;
};

class RaftCluster {
 public:
  struct Options {
    uint64_t node_count = 3;
    // The nodes 1 to voter_count are the voters with which the group begins, and the other nodes
    // can join later. If voter_count is 0, all nodes are voters from the beginning.
    uint64_t voter_count = 0;
    uint64_t seed = 1;
    bool sync_at_once = true;  // each write becomes durable right after the step that requested it
    uint64_t append_entry_count_max = 256;
    uint64_t append_bytes_max = 256 << 10;
    uint64_t inflight_append_count_max = 16;
    Duration deferral = Duration(0);
    Duration lease = Duration(0);
  };
  // Which writes survive a crash: only the durable ones (kDurable), or also those that were still
  // in progress (kAll).
  enum class Keep : uint8_t { kDurable, kAll };

  explicit RaftCluster(const Options& options);
  RaftCluster() : RaftCluster(Options{}) {}

  // ---- Nodes and disks

  // Restarts `node` with a new disk that contains `hard_state` and a log. `terms` lists the terms
  // of the log entries: {1, 1, 2} gives two entries of term 1 and one of term 2.
  void boot(NodeNumber node, HardState hard_state, const std::vector<uint64_t>& terms);
  // Restarts `node` with a new disk that contains `disk`.
  void boot(NodeNumber node, DiskContents disk);
  // Crashes `node`. Its incomplete writes are lost, except for the oldest ones: `writes_kept` says
  // how many of them survive on the disk.
  void crash(NodeNumber node, size_t writes_kept = 0);
  // Starts a stopped node. It recovers the data on its disk.
  void start(NodeNumber node);
  // Crashes `node` and starts it again.
  void restart(NodeNumber node, Keep keep = Keep::kDurable);
  // Removes the newest `count` log entries from the disk of `node`, although they were durable.
  // This simulates a damaged disk.
  // REQUIRES: the node is down.
  void lose_entries(NodeNumber node, size_t count);
  bool is_up(NodeNumber node) const { return find(node).raft != nullptr; }

  // From now on, writes of `node` become durable only when the test calls sync().
  void hold_syncs(NodeNumber node) { find(node).sync_at_once = false; }
  // Completes all pending writes of `node`. From now on, each of its writes becomes durable
  // immediately, so the test need not call sync().
  void sync_at_once(NodeNumber node);
  // Makes the oldest `count` pending writes of `node` durable, and tells the node about all of them
  // in one step.
  void sync(NodeNumber node, size_t count = SIZE_MAX);
  size_t pending_write_count(NodeNumber node) const { return find(node).writes.size(); }

  // ---- Time. Each node has its own clock.

  // Advances the node's clock. The node is woken whenever the clock reaches the deadline that the
  // node has set.
  void advance(NodeNumber node, Duration duration);
  // Advances the clocks of all nodes. Each node is woken whenever its clock reaches its deadline.
  void advance_all(Duration duration);
  // Advances the clock to the node's next deadline, and wakes the node. For a follower or
  // candidate, this deadline is its election timeout.
  void timeout(NodeNumber node);
  // A node refuses to vote shortly after hearing from its leader. This function advances its clock
  // past that period, but not so far that it starts an election.
  void expire_leader_contact(NodeNumber node);
  // Lets time pass on all nodes. Every message arrives immediately, in the order of sending.
  void run(Duration duration);

  // ---- Messages. In these functions, 0 for `from` or `to` means any node.

  // Delivers all messages that are in flight, then the messages that the nodes send because of
  // them, and so on until no messages are left.
  void deliver_all();
  // Delivers the messages that are in flight from `from` to `to`. New messages that the nodes send
  // because of them stay in flight. 0 means any node.
  void deliver(NodeNumber from, NodeNumber to);
  // Drops the messages that are in flight from `from` to `to`. 0 means any node.
  void drop(NodeNumber from, NodeNumber to);
  // Cuts the link from `from` to `to`: messages that are in flight or sent later are lost. 0 means
  // any node.
  void cut(NodeNumber from, NodeNumber to) { set_cut(from, to, true); }
  // Cuts all links to and from `node`.
  void isolate(NodeNumber node);
  // Restores all links.
  void heal() { cuts_.clear(); }
  // Returns the messages that are in flight from `from` to `to`, oldest first. 0 means any node.
  std::vector<Envelope> in_flight(NodeNumber from, NodeNumber to) const;
  std::deque<InFlightMessage>& pending_messages() { return pending_messages_; }
  // Delivers `envelope` directly, without taking it from the simulated network. Tests use this for
  // duplicates, very late messages and forged messages.
  void inject(const Envelope& envelope) { deliver_envelope(envelope); }
  // Returns the messages that were sent so far, newest last. Only the last few thousand messages
  // are kept.
  const std::deque<Envelope>& history() const { return history_; }
  // Switches off the checks of the Raft invariants. Call this before a test forges messages,
  // because these can break the invariants. A failed CHECK in the code under test still counts as a
  // violation.
  void expect_forgery() { invariants_.expect_forgery(); }

  // ---- Requests of clients

  // Asks `node` to append an entry to the log. Returns false if the node refuses at once.
  bool propose(NodeNumber node, const std::string& data);
  // Requests a read from `node`, and returns the number of this read. To learn its result, pass the
  // number to read_ready() and read_refused().
  uint64_t read(NodeNumber node);
  // Returns the read index: the node must have applied the log up to this index before it may
  // answer the read. Returns nullopt if the node does not know the index yet.
  std::optional<LogIndex> read_ready(uint64_t context) const;
  bool read_refused(uint64_t context) const;

  // Asks `node` to change the members of the group. Returns an empty string if the change begins,
  // and otherwise the reason why the node refuses.
  std::string change_members(NodeNumber node, const std::vector<Member>& members);

  void set_priority(NodeNumber node, uint64_t priority) { find(node).raft->set_priority(priority); }

  // Passes `inputs` to `node`, which processes all of them in a single step.
  void step(NodeNumber node, std::vector<Input> inputs);

  // ---- Shortcuts

  // Makes `node` the leader, by letting time pass and delivering all messages until it has won an
  // election.
  // REQUIRES: `node` can exchange messages with a quorum, and no node in this quorum has a more
  // up-to-date log.
  void elect(NodeNumber node);

  // ---- Functions that look at the nodes

  const Raft& raft(NodeNumber node) const { return *find(node).raft; }
  const DiskContents& disk(NodeNumber node) const { return find(node).disk; }
  Time clock(NodeNumber node) const { return find(node).clock; }
  uint64_t node_count() const { return nodes_.size(); }
  const RaftConfig& config() const { return base_config_; }
  // Returns the leader with the highest term, or 0 if there is no leader.
  NodeNumber leader() const;
  Raft::Role role(NodeNumber node) const { return raft(node).role(); }
  uint64_t term(NodeNumber node) const { return raft(node).term().value(); }
  uint64_t commit_index(NodeNumber node) const { return raft(node).commit_index().value(); }
  // Returns the terms of the entries in the node's log, in order.
  std::vector<uint64_t> log_terms(NodeNumber node) const;
  std::string data_at(NodeNumber node, uint64_t index) const;
  // Returns how often the node has reported an event of this kind since the last call of
  // forget_notes().
  size_t note_count(NodeNumber node, NoteKind kind) const;
  void forget_notes();
  // Returns a description of everything that has happened since the last call, with one line for
  // each event.
  std::vector<std::string> take_narration();
  // Returns a description of the first broken invariant, or "" if no invariant was broken.
  std::string violation() const { return invariants_.violation(); }
  const RaftInvariants& invariants() const { return invariants_; }

 private:
  // A write that the node has requested, and that is not durable yet.
  struct Write {
    uint64_t number;
    bool hard_state_changed;
    HardState hard_state;
    LogIndex first_index;  // 0 if the write contains no entries
    std::vector<Entry> entries;
  };
  // An outgoing message that is held back until write number `persist_number` is durable.
  struct HeldMessage {
    uint64_t persist_number;
    Envelope envelope;
  };
  struct Node {
    NodeId id;
    std::unique_ptr<Raft> raft;  // null while the node is down
    Time clock;
    Time deadline = kNever;
    DiskContents disk;
    std::deque<Write> writes;      // not durable yet, oldest first
    std::deque<HeldMessage> held;  // must wait for a durable write
    bool sync_at_once = true;
    std::vector<Note> notes;
  };

  Node& find(NodeNumber node);
  const Node& find(NodeNumber node) const;
  void deliver_envelope(Envelope envelope);
  void step_once(Node& node, std::vector<Input> inputs);
  void take_output(Node& node);
  void take_persist(Node& node);
  uint64_t finish_writes(Node& node, size_t count);
  void apply_to_disk(Node& node, const Write& write);
  void transmit(Node& node, const Envelope& envelope);
  void set_cut(NodeNumber from, NodeNumber to, bool cut);
  bool is_cut(NodeId from, NodeId to) const;
  std::vector<const DiskContents*> all_disks() const;
  void narrate_sends(const Node& node, const std::vector<Envelope>& envelopes,
                     const std::string& verb);
  void narrate(std::string line) { narration_.push_back(std::move(line)); }

  RaftConfig base_config_;
  std::vector<Node> nodes_;  // nodes_[i] is node i + 1
  std::deque<InFlightMessage> pending_messages_;
  uint64_t message_count_ = 0;
  std::deque<Envelope> history_;
  struct Link {
    NodeNumber from, to;
  };
  std::vector<Link> cuts_;
  Output output_;
  uint64_t context_count_ = 0;
  std::vector<Output::ReadReady> reads_ready_;
  std::vector<uint64_t> reads_refused_;
  RaftInvariants invariants_;
  std::vector<std::string> narration_;
};

}  // namespace tally
