// Checks the invariants of Raft after every step of a simulated group. They must hold whatever the
// network, the disks and the clocks do.
//
// They come from the Raft thesis: figure 3.2, and the rules about durability in §3.8 and §10.2.1.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/raft/raft.h"

namespace tally {

std::string name(NodeId node);

// The durable data on a node's disk, which survives a crash.
struct DiskContents {
  HardState hard_state;
  std::vector<Entry> entries;  // entries[i] has the index i + 1
};

// Checks that the nodes in a test never break Raft's safety rules. To do so, it watches all nodes
// and their disks at once.
class RaftInvariants {
 public:
  // Called when a node starts or restarts. The checks need to know this, because a restart resets
  // the node's role and commit index.
  void on_start(const Raft& raft, const DiskContents& disk);
  // Called before a node processes a message.
  void on_receive(NodeId node, const Received& received);
  // Called before a node processes a request to read.
  void on_read_request(uint64_t context);
  // Called after every step of a node. `disks` contains the durable data of all nodes: media[i]
  // belongs to node i + 1.
  void on_step(const Raft& raft, const Output& output, Time now,
               const std::vector<const DiskContents*>& disks);
  // Called when a node sends a message. `disk` is the durable data on the sender's disk.
  void on_send(const Envelope& envelope, const DiskContents& disk);
  // Records a violation. Does nothing if there was an earlier violation.
  void fail(std::string what);
  // From now on, no invariants are checked, because the test sends forged messages. Nodes believe
  // some of these messages, so the invariants can break.
  void expect_forgery() { expects_forgery_ = true; }

  // Returns only the first violation, because later ones are mostly its consequences.
  const std::string& violation() const { return violation_; }
  // Returns all entries that were ever committed, in the order of their indexes.
  const std::vector<Entry>& committed() const { return committed_; }
  size_t election_count() const { return leaders_.size(); }

 private:
  // The state of a node after its previous step, for comparison with its state after the next step.
  struct PreviousState {
    HardState hard_state;
    LogIndex commit_index;
    bool leader = false;
    std::vector<Entry> log;
  };
  // What we remember about each log entry, so that we can compare it with the copies on other nodes
  // (Raft's Log Matching property).
  struct KnownEntry {
    Entry entry;
    Term previous_term;
  };
  // The leader puts a heartbeat number (`round`) and a timestamp (`sent_at`) into each request, and
  // the follower sends both back. This struct holds the highest values that a follower has received
  // in one term. A higher value in a reply is a bug.
  struct HeartbeatMax {
    uint64_t round_max = 0;
    Time sent_at_max = Time::min();
  };

  // Returns true if `node` was elected in `term`.
  bool was_elected(NodeId node, Term term) const;
  void check_monotonicity(const Raft& raft, PreviousState& previous);
  void check_elections(const Raft& raft, const Output& output);
  void check_log_matching(const Raft& raft);
  void check_commitment(const Raft& raft, const PreviousState& previous,
                        const std::vector<const DiskContents*>& disks);
  void check_reads(const Output& output);
  void check_vote_given(NodeId voter, Term term, NodeId candidate);
  void check_append_reply(NodeId from, NodeId to, const AppendReply& reply,
                          const DiskContents& disk);

  bool expects_forgery_ = false;
  std::string violation_;
  std::map<NodeId, PreviousState> previous_states_;  // by node; reset when a node restarts
  std::map<Term, NodeId> leaders_;
  std::map<Term, std::vector<Entry>> leader_logs_;   // the latest known log of each term's leader
  std::map<std::pair<NodeId, Term>, NodeId> votes_;  // the votes that were sent, by voter and term
  std::map<std::pair<LogIndex, Term>, KnownEntry> entries_;
  std::vector<Entry> committed_;
  // For each pending read: the highest index that was committed on any node when the read was
  // requested.
  std::map<uint64_t, LogIndex> reads_;
  // Followers echo the number and timestamp of the leader's heartbeats. A buggy follower might make
  // these values up. To detect this, we store the highest values that each follower has received,
  // per term.
  std::map<std::pair<NodeId, Term>, HeartbeatMax> heartbeat_max_;
};

}  // namespace tally
