// RaftTheorems keeps the record of what no node can see: all logs, disks, votes and leaders. It
// checks what Raft promises (thesis, figure 3.2, §3.8 and §4), at all three levels:
//
// - election safety: A term has at most one leader, whom a quorum has elected. A node votes at most
//   once per term, even across restarts.
// - log matching: If two logs have an entry with the same index and term, then the logs are equal
//   up to that entry.
// - leader append-only: A leader never replaces an entry of its own log.
// - leader completeness: A new leader has every entry that was committed in an earlier term.
// - state machine safety: All nodes commit the same entries in the same order.
// - monotone: A node's term and commit index never decrease, and its vote never changes within a
//   term.
// - members: Each node uses the newest members in its log. A change begins only after the previous
//   change is committed. The old and the new voters can never decide without each other. Only
//   voters ask for votes. A vote or an entry of a lost disk never counts for its replacement.
// - durability: A committed entry is durable on a quorum. A message that reveals a term, a vote or
//   an entry leaves only after that is durable. A node under repair neither votes nor acknowledges,
//   and ends its repair with every entry that was committed when the repair began.
// - log time: From one entry to the next, the time in the log advances as the leader's clock does.
//
// The rules look only at what a step has changed. They compare logs by hash chains, in which the
// hash of an entry also covers all entries before it.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "core/raft/raft.h"
#include "sim/plan/scenario.pb.h"
#include "sim/raft/raft_oracles.h"

namespace tally::sim {

// The terms of the entries of a log, from index 1 on, even if a snapshot has replaced them.
using Terms = std::vector<Term>;
inline bool has_entry(const Terms& terms, LogIndex index, Term term) {
  return index == LogIndex(0) ||
         (index.value() <= terms.size() && terms[index.value() - 1] == term);
}

class RaftTheorems : public RaftOracles {
 public:
  explicit RaftTheorems(const Params& params);

  // Call this before any node starts, if an earlier cluster has committed the log up to here.
  // If n1 has survived from it, `founders` are its first members. Otherwise they are empty, and the
  // members in these entries mean nothing.
  void inherit(const std::vector<Entry>& log, const std::vector<Member>& founders);
  // Call this after the first step of a node, and check_theorems() after each further step.
  void record_start(const Raft& raft);
  void check_theorems(const Raft& raft, const Output& output);
  // Call this when a message leaves the node.
  void check_promises(const Raft& raft, const Envelope& envelope);

  // Call these when data has become durable, in the order of the writes. An entry replaces all
  // entries from its index on. The last function returns false if the entry would leave a gap.
  void on_durable(NodeId node, const HardState& hard_state) {
    observed(node).on_disk.hard_state = hard_state;
  }
  void on_durable_reset(NodeId node, LogIndex base) {
    observed(node).on_disk.terms = committed_terms(base);
  }
  bool on_durable_entry(NodeId node, LogIndex index, Term term);
  // Returns true if each of these entries, with which the node's durable log ends, is also durable
  // on a quorum of other nodes. They then count as lost, and the caller must delete them.
  bool try_lose_entries(uint32_t host, const std::vector<Entry>& entries);
  // Call this when the node has lost its data directory, before a new node starts in its place.
  void on_disk_replaced(NodeId node);
  // Call this when the simulator sets a clock forward.
  void on_clock_jump(Duration by) { clock_jump_total_ += by; }

  // The sum of all jumps of all clocks so far.
  Duration clock_jump_total() const { return clock_jump_total_; }
  // Returns true if `node` has led in the term that committed the entry `index`, or later.
  bool has_led_since(NodeId node, LogIndex index) const;
  // REQUIRES: the entry is committed.
  Term committed_term(LogIndex index) const { return committed_entries_[index.value() - 1].term; }
  // Returns the last committed members up to `index`, or empty ones if they have never changed.
  Members committed_members(LogIndex index) const;

  LogIndex committed_index() const override { return LogIndex(committed_entries_.size()); }
  bool is_quorum(const std::vector<NodeId>& ids) const override;
  MemberChanges member_changes() const override;
  std::vector<NodeId> changed_members() const override;

 protected:
  // An entry that has appeared in any node's log.
  struct SeenEntry {
    Term term;
    uint64_t prefix_hash;
    LogTime log_time;
    VirtualTime seen_at;
    // The value of clock_jump_total() at that time. Log times may be ahead by this much.
    Duration clock_jump_total;
  };
  struct Committed {
    Term term;
    uint64_t prefix_hash;
    // It can be later than the entry's own term, because a new leader also commits older entries.
    Term committed_in;
  };
  // The leader of a term.
  struct Reign {
    NodeId leader;
    Terms terms;  // of its log, when it last led
    Duration lease;
  };
  // What a node has synced to its disk, and must therefore survive a crash.
  struct DurableState {
    HardState hard_state;
    Terms terms;
  };
  // A list of the group's members, and the index of the log entry that introduced it.
  struct MembersAt {
    LogIndex index;
    Members members;
  };
  // One data directory, and its node after the last step.
  struct ObservedNode {
    uint64_t directory_id = 0;
    HardState hard_state;
    LogIndex commit_index;
    Term leading_term;  // 0 unless it leads
    Terms terms;
    std::vector<uint64_t> prefix_hashes;
    // Its initial members, and then one list for each entry that changes them.
    std::vector<MembersAt> member_lists;
    // It has refused a candidate with an older log, and has followed no leader since.
    bool blocks_election = false;
    DurableState on_disk;
    // Entries up to here count as durable, even if the log on disk lacks them, because a node
    // stores a snapshot before it updates its log.
    LogIndex snapshot_index;
    // The votes that it has sent, also before restarts.
    std::map<Term, NodeId> votes;
    // True from a start with a damaged log until the repair has ended.
    bool repairing = false;
    bool votes_lost = false;
    std::vector<Term> abstained_terms;  // in which it has answered a candidate during a repair
    uint64_t committed_at_repair_start = 0;
    DurableState before_damage;
    // True if the disk has ever silently lost a write, and so may lack acknowledged entries.
    bool lost_write = false;
    // The nodes with this id whose disks are lost, oldest first. Each stays a member until the
    // group removes it.
    std::vector<ObservedNode> earlier;
  };

  ObservedNode& observed(NodeId id) { return nodes_[id.value() - 1]; }
  const ObservedNode& observed(NodeId id) const { return nodes_[id.value() - 1]; }
  const ObservedNode& observed(const Member& member) const;
  // Return null if there is none.
  const SeenEntry* seen_entry(LogIndex index, Term term) const;
  const Reign* reign_of(Term term) const;
  // Returns the terms of the committed entries up to `last`, or of all if there are fewer.
  Terms committed_terms(LogIndex last) const;

  // How much faster or slower than virtual time a clock may run, in parts per million.
  int64_t clock_rate_ppm_max_;
  std::vector<ObservedNode> nodes_;  // by host
  std::map<Term, Reign> reigns_;
  std::vector<Committed> committed_entries_;  // from index 1 on

 private:
  // A change of the members that a leader has begun.
  struct Change {
    LogIndex index;
    Term term;
    bool is_committed = false;
    bool is_rolled_back = false;
  };

  // ---- theorems.cpp: logs, leaders and commits
  void check_state(const Raft& raft, ObservedNode& node);
  void check_term_and_vote(const Raft& raft, ObservedNode& node);
  void reset_log_to_snapshot(const Raft& raft, ObservedNode& node);
  void check_log(const Raft& raft, ObservedNode& node, LogIndex first);
  void check_log_time(const Raft& raft, LogIndex index, const SeenEntry& entry);
  void check_leader(const Raft& raft, ObservedNode& node);
  void check_elected(const Raft& raft);
  void check_commit(const Raft& raft, ObservedNode& node);

  // ---- theorems_members.cpp
  void on_members_entry(const Raft& raft, ObservedNode& node, const Entry& entry);
  void check_members(const Raft& raft, const ObservedNode& node);
  static bool may_campaign(const Raft& raft, const ObservedNode& node);
  Change* find_change(LogIndex index, Term term);

  // ---- theorems_durability.cpp
  void record_recovery(const Raft& raft, ObservedNode& node);
  void forget_candidacy(NodeId id, ObservedNode& node);
  void check_repair(const Raft& raft, ObservedNode& node);
  void check_sent_during_repair(NodeId id, const Message& message);
  void check_sent_vote(NodeId id, Term term, NodeId candidate);
  void check_acknowledged(const Raft& raft, const AppendReply& reply);
  void check_transfer(const Raft& raft, NodeId to);
  static bool stores_entry(const ObservedNode& node, LogIndex index, Term term);
  std::vector<NodeId> nodes_storing_entry(LogIndex index, Term term) const;
  bool is_durable_on_quorum(const ObservedNode& node, LogIndex index, Term term) const;

  Duration clock_jump_total_{0};
  std::vector<std::vector<SeenEntry>> seen_entries_;  // by index, from 1 on
  std::vector<MembersAt> committed_members_;          // oldest first
  std::vector<Change> changes_;
};

}  // namespace tally::sim
