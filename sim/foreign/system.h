// With the interfaces in this file, the simulator can test any replicated system, and not only
// Tally. You write an adapter with two classes:
//
// - SystemNode is one running process of your system. It uses the clock, the disk and the network
//   only through NodeEnv.
// - System starts these nodes, and says which faults your system promises to survive.
//
// The simulated clients increment and read counters, or make the calls of a ModelWorkload
// (sim/workload/model_workload.h). A checker judges the answers that they get.
// examples/single/README.md explains how to write an adapter.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/counter/counters.h"
#include "core/env.h"
#include "sim/plan/scenario.pb.h"
#include "sim/world/node_status.h"
#include "sim/world/sim_tcp.h"

namespace tally::sim {

// A message from one node to another node.
struct SystemMessage {
  std::string bytes;
  // The kind of the message, such as "Prepare". A scenario can use this name to drop or delay only
  // messages of this kind. If you use one of Tally's own message names, such as "HEARTBEAT",
  // diagrams of the run draw your message in the same style as Tally's.
  std::string name = "message";
  // A description of the message for the trace. If it is empty, the trace shows the field `name`
  // instead.
  std::string text = {};
};

// A client's request. Your system need not detect duplicates, because clients never repeat
// a command that may have been executed.
struct SystemRequest {
  // Identifies the request. The node must copy this number into SystemAnswer::number.
  uint64_t number = 0;
  bool is_read = false;
  // The encoded request. Pass it to Counters::read() if it is a read, or to Counters::apply() if it
  // is an increment. To look inside it, use the decoders in core/counter/operations.h. With
  // a ModelWorkload, use a ModelStore or decode_call().
  std::string bytes;
};

// The answer of a node to a SystemRequest.
struct SystemAnswer {
  enum class Result : uint8_t {
    kDone,        // the request was executed
    kRefused,     // Counters::apply() has returned false, for example because of an overflow
    kNotApplied,  // the request was not executed and never will be, so the client may repeat it
    kUnknown,     // the node does not know whether the request will be executed
  };
  uint64_t number = 0;
  Result result = Result::kDone;
  // The reply for the client, as written by Counters::apply() or Counters::read(). Ignored unless
  // `result` is kDone or kRefused.
  std::string reply = {};
  // The node that the client should ask next, if this node knows one. Used only if `result` is
  // kNotApplied or kUnknown.
  NodeId leader = {};
};

// The simulated computer on which a node runs. A run can be repeated from its seed only if the node
// gets its time, its random numbers, its files and its messages from this interface.
class NodeEnv {
 public:
  virtual ~NodeEnv() = default;

  // Returns the id of this node, from 1 to params().nodes().
  virtual NodeId node_id() const = 0;
  // Returns the parameters of the run, such as the number of nodes and the election timeout.
  virtual const Params& params() const = 0;
  // Returns the nodes that form the group when the run begins. All other nodes wait to be added.
  std::vector<NodeId> first_voters() const;

  // The node reads the time from this clock, and calls Clock::set_deadline() to be woken later.
  virtual Clock& node_clock() = 0;
  // The files on this disk survive a crash, but data that was not synced may be lost.
  virtual Disk& node_disk() = 0;
  // Returns 64 random bits. They are computed from the seed of the run.
  virtual uint64_t random_bits() = 0;
  // Sends a message to another node. The network may lose, delay, duplicate and reorder messages.
  virtual void send(NodeId to, SystemMessage message) = 0;
  // Sockets, for a system that sends bytes instead of messages. The node with the id N runs on the
  // machine N - 1, and has this IP address. A TcpPoller wakes the node when a socket is ready.
  virtual SimTcp& tcp();

  // Answers a request that this node has received. A node need not answer every request.
  virtual void answer(SystemAnswer answer) = 0;
  // Ends the process of this node, for example after a disk error. The simulator starts it again.
  virtual void stop() = 0;

  // Returns true if this run records a trace. If it does not, the node can save time by not
  // formatting any texts for the trace. Apart from this, the node must behave the same in both
  // cases.
  virtual bool is_traced() const = 0;
  // Adds a few words to the trace, such as "votes for n2".
  virtual void trace(std::string_view text) = 0;
  // Reports that the system has broken one of its own rules, and ends the run. Two failures with
  // the same `rule` are treated as the same bug, so `rule` must be a fixed text. Put names and
  // numbers in `details`.
  virtual void violate(std::string_view rule, std::string details) = 0;

  // Marks a rare branch, such as "the send buffer is full". Returns true if the node should take it
  // although it need not. Each random run switches about half of the names on, and only until the
  // faults end.
  virtual bool rare_branch(std::string_view /*name*/) { return false; }
  // Counts that the node has reached a state, for the summary of a sweep. System::required_states()
  // names those that a sweep must reach.
  virtual void reach(std::string_view /*state*/) {}
};

// One running process of the system. To simulate a crash, the simulator destroys this object. So
// the destructor must not write to the disk or send messages.
class SystemNode {
 public:
  virtual ~SystemNode() = default;

  // These two functions give the node a message from another node, or a request from a client. The
  // node may handle it at once, or in the next call of wake().
  virtual void receive(NodeId from, std::string_view bytes) = 0;
  virtual void request(SystemRequest request) = 0;
  // Lets the node do its work. The simulator calls this when the node's timer expires, or after a
  // message, request or disk result arrives. The simulator checks the node after each call.
  virtual void wake() = 0;

  // ---- The following functions are optional. They let the simulator look inside the node, so that
  // it can find more bugs.

  // Returns the role, the term and the log indexes of the node. Implementing this function is
  // optional. If it returns nullopt, the simulator checks only the answers that the clients get,
  // and does not look at the node's log or counters.
  // Fields that are never set count as unknown (see examples/single/README.md).
  virtual std::optional<NodeStatus> status() const { return std::nullopt; }
  // Return true while the status shows what a crash would undo, and the node holds back all that
  // depends on it: for example a new term that is not synced yet. The simulator then checks
  // nothing.
  virtual bool is_status_tentative() const { return false; }
  // Return true if a `base_index` of 0 means that the log is whole. The simulator can then compare
  // all committed entries, and not only those that it has seen before their commit.
  virtual bool reports_base_index() const { return false; }
  struct LogEntry {
    Term term;
    // The content of the entry, in any format. The simulator compares these bytes between nodes, to
    // check that they have committed the same entry.
    std::string_view bytes;
  };
  // entry() returns the log entry at this index, and entry_text() returns a readable description of
  // it. The simulator passes only indexes that status() has reported as being in the log.
  virtual LogEntry entry(LogIndex /*index*/) const { return {}; }
  virtual std::string entry_text(LogIndex /*index*/) const { return "an entry"; }
  // Returns this node's state machine, so that the simulator can inspect it. It must reflect all
  // entries applied so far. Returns null if the state machine is not a Counters object.
  virtual const Counters* counters() const { return nullptr; }
  // Returns a hash of the state after the applied entries, for a state machine other than Counters.
  virtual std::optional<uint64_t> state_hash() const;
  // Returns the voters of the group, as far as this node knows them. The result nullopt means that
  // the voters never change.
  virtual std::optional<std::vector<NodeId>> voters() const { return std::nullopt; }

  // ---- Optional: administrator commands, which the simulator sends at random times. Implement
  // those that your system supports, and declare them in System::survives().

  // Asks this node, which is the leader, to hand leadership over to the node `to`. Used by the
  // fault TRANSFER.
  virtual void transfer_leadership(NodeId /*to*/) {}
  // TAKE_SNAPSHOT: this node should take a snapshot now.
  virtual void take_snapshot() {}
  // Called on the leader to change the group's voters to exactly `voters`. The change need not be
  // done in one call, because the simulator keeps calling. Used by the fault CHANGE_MEMBERS.
  // For example, to get from {1, 2} to {1, 3}, you can add node 3 now and remove node 2 later.
  virtual void change_voters(const std::vector<NodeId>& /*voters*/) {}
};

// The system under test. Each run has one System object, which outlives all nodes, so it can hold
// the data for checks that compare several nodes.
class System {
 public:
  virtual ~System() = default;

  // Starts a node, which must recover from the files on its disk. At the first start, the disk is
  // empty. `env` outlives the node.
  virtual std::unique_ptr<SystemNode> start_node(NodeEnv& env) = 0;

  // Returns true if the system promises to survive this kind of fault, so the simulator may inject
  // it. The default is true only for network faults, crashes, pauses, clock jumps and slow disks.
  virtual bool survives(FaultKind kind) const;
  // At the end of each run, the simulator checks that the system can still serve clients. In about
  // half of the runs, it does so with only a majority of the nodes running, such as 3 of 5. Return
  // true here if your system needs all nodes to be running.
  virtual bool needs_all_nodes() const { return false; }
  // Changes the parameters that the simulator has chosen for a run. For example, a system that uses
  // TCP can switch off duplicated messages. Scenarios and `--set` can override these changes.
  virtual void adjust(Params& /*params*/) const {}
  // The states that a sweep must reach at least once (see NodeEnv::reach()), or it has not passed.
  virtual std::vector<std::string> required_states() const { return {}; }
  // Return true if SystemMessage::name is "APPEND", "VOTE_REQUEST" and so on (see MessageType in
  // scenario.proto). The system can then run Tally's scenarios that lose certain messages.
  virtual bool names_messages_like_tally() const { return false; }
};

using MakeSystem = std::function<std::unique_ptr<System>()>;

// Makes simulate(argc, argv) test the system that `make` creates, or Tally again if it is null.
// Passing `make` to simulate() is simpler, and links less.
void set_system(MakeSystem make);
// Returns true if set_system() or simulate() has been given a system.
bool has_own_system();
// Creates that system, or returns null if there is none.
std::unique_ptr<System> make_system(const Params& params);

}  // namespace tally::sim
