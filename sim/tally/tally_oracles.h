// These oracles check each of Tally's nodes after each time that it runs, and report a violation if
// a rule of Raft or of durable storage is broken.
//
// The oracles see what no node can see: the logs and disks of all nodes, and all messages. They
// look only at what a node has just changed. They compare logs by hash chains, in which the hash of
// an entry also covers all entries before it, so they need not read a whole log again. The first
// violation is stored and ends the run. The oracles do not check the answers that clients received:
// sim/checker/checker.h does that at the end of the run.
//
// Each oracle checks these rules:
//
// - election safety: A term has at most one leader. A node votes for at most one candidate per
//   term, even across restarts. If the members of the group have changed, each new leader must have
//   the votes of a quorum of the current voters.
// - members: Each node uses the newest members in its log (§4.1). A change of the members begins
//   only after the previous change is committed. The old and the new voters can never make
//   decisions without each other. Only voters ask for votes. If a node has lost its disk, a vote or
//   a log entry of the old node never counts for the new one, or the other way round.
// - log matching: If two logs have an entry with the same index and term, then the logs are equal
//   up to that entry.
// - leader completeness: A new leader has every entry that was committed in an earlier term.
// - leader append-only: A leader never replaces an entry of its own log.
// - state machine safety: All nodes commit the same entries in the same order. After the same
//   entry, all nodes have the same state, no matter whether they applied the entries or installed a
//   snapshot.
// - monotone: A node's term, commit index and applied index never decrease, and its vote never
//   changes within a term.
// - durability: A committed entry is durable on a quorum of nodes. A node sends a message that
//   reveals a term, a vote or an entry only after it is durable on the node's own disk. After a
//   restart, a node still has its term, its vote and every committed entry that was durable on its
//   disk.
// - durability of a damaged node: While a node is under repair, it neither votes nor acknowledges
//   entries. The repair ends only when the node has every entry that was committed when the repair
//   began. A node may report its term and vote as lost only if the damage can have destroyed them.
// - log time: The leader writes a time into each log entry, which is called log time. From one
//   entry to the next, it advances by as much as the leader's clock. Client sessions expire by log
//   time.
// - answers: see sim/tally/answer_oracle.h.
// - sessions: see sim/tally/session_oracle.h.
// - leadership: see sim/tally/needless_elections.h.
// - reads: see sim/tally/local_reads.h, read_oracle.h and lease_oracle.h.
//
// In this file, "media" means the durable content of a disk: what would still be there after a
// power loss. If a fault of the plan has damaged the media, losing that data is not a violation.
// But when the node starts again, it must either find all its data or report that something is
// missing.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/node/storage.h"
#include "core/raft/members.h"
#include "core/types.h"
#include "core/wire/entry.h"
#include "core/wire/message.h"
#include "sim/plan/scenario.pb.h"
#include "sim/raft/raft_oracles.h"
#include "sim/tally/answer_oracle.h"
#include "sim/tally/catch_up_oracle.h"
#include "sim/tally/idle_time_oracle.h"
#include "sim/tally/lease_oracle.h"
#include "sim/tally/needless_elections.h"
#include "sim/tally/read_oracle.h"

namespace tally::sim {

class TallyHost;

class TallyOracles final : public RaftOracles {
 public:
  explicit TallyOracles(const Params& params);

  // Call this before any node starts, if an earlier cluster has committed the log up to here.
  // If n1 has survived from it, `founders` are its first members. Otherwise they are empty, and the
  // members in these entries mean nothing.
  void inherit(const std::vector<Entry>& log, const std::vector<Member>& founders);
  // Call this when the host's node has started.
  void on_start(const TallyHost& host);
  // Asks whether the simulator is allowed to delete `entries` from the host's disk, to simulate a
  // lost write. Returns true only if each entry is also durable on a quorum of other nodes. In that
  // case, this function records the entries as lost, and the caller must delete them.
  bool try_lose_entries(uint32_t host, const std::vector<Entry>& entries);
  // Call this if the host's disk has lost a batch that the node has never acknowledged. The batch
  // changed the log from `first` on. 0: it did not change the log.
  void forget_unacknowledged(uint32_t host, LogIndex first);
  // Judges what recovery has `found` on a copy of the host's disk (see sim/tally/crash_copies.h).
  void check_crash_copy(const TallyHost& host, const Recovered& found);
  // Call this when the host has lost its data directory, before it starts a new node with an empty
  // one.
  void on_new_disk(const TallyHost& host);
  // Call this when the node on `host` has refused to start from its data directory. This must never
  // happen, so the function always reports a bug.
  void on_start_refused(const TallyHost& host);
  // Call this before a message is delivered to the host's node.
  void on_receive(const TallyHost& host, const Envelope& envelope) {
    needless_elections_.on_receive(host, envelope);
    reads_.on_receive(host, envelope);
  }
  // Call this when the node on `host` is told that the process of another node, `gone`, has ended.
  void on_gone(const TallyHost& host, NodeId gone) { needless_elections_.on_gone(host, gone); }
  // Call this before a message from the host's node is sent.
  void on_send(const TallyHost& host, const Envelope& envelope);
  // Call this whenever data is synced to the host's disk, in the order of the writes. The log
  // records in `bytes` tell us what the node has stored.
  void on_disk_synced(uint32_t host, std::string_view bytes);
  // Call this each time that the host's node has handled an event, such as a message or a timer.
  void after_step(const TallyHost& host);

  // Hosts tell it what their nodes receive and send. The steps of the first group reach it here.
  AnswerOracle& answers(size_t group = 0) { return answers_[group]; }
  // Call this after each step in another group. is_quorum() needs its members.
  void on_other_members(const RaftHost& host, size_t group, const Members& members);
  // Returns true if `node` has led in the term that committed the entry `index`, or later.
  bool has_led_since(NodeId node, LogIndex index) const;
  // The sum of all jumps of all clocks so far.
  Duration clock_jump_total() const { return clock_jump_total_; }

  // These functions implement the interface Oracles.
  LogIndex committed_index() const override { return LogIndex(committed_entries_.size()); }
  bool is_quorum(const std::vector<NodeId>& ids) const override;
  MemberChanges member_changes() const override;
  std::vector<NodeId> changed_members() const override;
  // Call this when the simulator sets a host's clock forward, so that the resulting jump in the
  // log's timestamps is not reported as a bug.
  void on_clock_jump(Duration by) { clock_jump_total_ += by; }
  void on_session_expired(const SessionId& session, LogIndex index) override;

 private:
  bool is_quorum_of_first_group(const std::vector<NodeId>& ids) const;
  // What we remember about each entry that has appeared in any node's log, so that we can compare
  // other nodes' copies with it.
  struct SeenEntry {
    Term term;
    // A hash over this entry and all entries before it. Two logs with the same hash here are equal
    // up to this entry.
    uint64_t prefix_hash;
    LogTime log_time;
    // The virtual time at which the entry was first seen in a log.
    VirtualTime seen_at;
    // The sum of all forward clock jumps that the simulator had injected before this entry was
    // created. Log timestamps may be ahead by this much.
    Duration clock_jump_total;
  };
  struct Committed {
    Term term;
    // A hash over this entry and all entries before it.
    uint64_t prefix_hash;
    // The term in which this entry was first committed. It can be later than the entry's own term,
    // because a new leader also commits older entries.
    Term committed_in;
  };
  // The data that a host has synced to its disk, and that must therefore survive a crash.
  struct DurableState {
    HardState hard_state;
    // The terms of the log entries. The first element is the term of the entry at index 1.
    std::vector<Term> terms;
  };
  // A write that replaces the log from `index` on, where it begins with an entry of `term`. If that
  // is 0, the log ends there.
  struct Replacement {
    LogIndex index;
    Term term;
    uint64_t persist_number;
  };
  // A list of the group's members, and the index of the log entry that introduced it.
  struct MembersAt {
    LogIndex index;
    Members members;
  };
  // A membership change that a leader has begun.
  struct Change {
    LogIndex index;
    Term term;
    bool is_committed = false;
    bool is_rolled_back = false;
  };
  // The state of one node after the last event that it handled. After the node's next event, this
  // class compares the new state with this one to find out what has changed.
  struct ObservedNode {
    // The id of the node's data directory.
    uint64_t directory_id = 0;
    HardState hard_state;
    LogIndex commit_index;
    LogIndex applied_index;
    // The node's term if it was the leader after its most recent step, and otherwise 0.
    Term leading_term;
    // For each entry of the node's log, from index 1: a hash over this entry and all entries before
    // it.
    std::vector<uint64_t> prefix_hashes;
    // The term of each entry in the node's log, beginning with index 1. The terms are kept even
    // after a snapshot has replaced the entries.
    std::vector<Term> terms;
    // Every list of members that the node knows, oldest first: its initial list, and then one list
    // for each log entry that changes the members.
    std::vector<MembersAt> member_lists;
    DurableState on_disk;
    std::vector<Replacement> replacements;  // that are not durable yet
    LogIndex durable_index;                 // as far as the node knew after its last step
    // It has refused a candidate with an older log, and has followed no leader since.
    bool blocks_election = false;
    // Entries that a node finds at its start are no promise until its first write. Until then,
    // this many are.
    size_t promised_count = SIZE_MAX;
    // The last log index that the node's snapshot on disk covers. Entries up to here count as
    // durable, even if the log on disk lacks them, because a node stores a snapshot before it
    // updates its log.
    LogIndex snapshot_index;
    // For each term, the candidate that the node has voted for, as seen in the messages that it
    // sent. The map is kept across restarts, because even a restarted node must not vote twice in
    // one term.
    std::map<Term, NodeId> votes;
    // True while the node is under repair.
    bool repairing = false;
    std::vector<Term> abstained_terms;  // in which it has answered a candidate during a repair
    // How many entries were committed when the node began to repair its damaged log. The node must
    // have all of them when the repair ends.
    uint64_t committed_at_repair_start = 0;
    // The log, term and vote that the node had on disk before the disk was damaged.
    DurableState before_damage;
    // True if damage to the node's disk has destroyed its stored term and vote. The node must not
    // vote until it has repaired its log with the leader's help.
    bool votes_lost = false;
    // True if the host's disk has ever silently lost a write. The simulator then does not count it
    // as a bug if the node lacks entries that it has acknowledged.
    bool lost_write = false;
    // The last state of each node that used to run on this host, oldest first.
    //
    // A host that loses its disk comes back as a new node. We still need the old node's state,
    // because it stays a member until the group removes it.
    std::vector<ObservedNode> earlier;
  };

  uint64_t unreplaced_count(const ObservedNode& observed) const;
  FailureText crash_copy_error(const ObservedNode& observed, const Recovered& found) const;
  void report_false_damage(const TallyHost& host, const std::string& message);
  void check_vote_really_lost(const TallyHost& host);
  void forget_candidacy(const TallyHost& host, ObservedNode& observed);
  void check_entries_recovered(const TallyHost& host, const DurableState& before);
  static bool has_entries(const TallyHost& host, const std::vector<Term>& terms);
  void check_repair(const TallyHost& host, ObservedNode& observed);
  void check_term_and_vote(const TallyHost& host, ObservedNode& observed);
  void reset_log_to_snapshot(const TallyHost& host, ObservedNode& observed);
  void check_log(const TallyHost& host, ObservedNode& observed, LogIndex first);
  void on_members_entry(const TallyHost& host, ObservedNode& observed, const Entry& entry);
  void check_members(const TallyHost& host, const ObservedNode& observed);
  void check_log_time(const TallyHost& host, LogIndex index, const SeenEntry& entry);
  void check_elected(const TallyHost& host, const ObservedNode& observed);
  static bool may_campaign(const TallyHost& host, const ObservedNode& observed);
  const ObservedNode& observed_node_of(const Member& member) const;
  Change* find_change(LogIndex index, Term term);
  void check_leader(const TallyHost& host, ObservedNode& observed);
  void check_commit(const TallyHost& host, ObservedNode& observed);
  void check_applied(const TallyHost& host, ObservedNode& observed);
  void check_sent_during_repair(const TallyHost& host, const Message& message);
  void check_sent_vote(const TallyHost& host, ObservedNode& observed, Term term, NodeId candidate);
  void check_transfer(const TallyHost& host, NodeId to);
  void check_acknowledged(const TallyHost& host, const ObservedNode& observed,
                          const AppendReply& reply);
  static bool stores_entry(const ObservedNode& observed, LogIndex index, Term term);
  std::vector<NodeId> nodes_storing_entry(LogIndex index, Term term) const;
  bool is_durable_on_quorum(const ObservedNode& observed, LogIndex index, Term term) const;
  std::vector<Term> committed_terms(LogIndex last) const;
  static std::string name_of(const TallyHost& host);

  Duration clock_jump_total_{0};
  // How much faster or slower than virtual time a host's clock may run, in parts per million.
  int64_t clock_rate_ppm_max_;
  NeedlessElections needless_elections_;
  std::vector<AnswerOracle> answers_;  // by group
  ReadOracle reads_;
  LeaseOracle leases_;
  IdleTimeOracle idle_time_;
  CatchUpOracle catch_up_;
  // What we have observed about each node, indexed by host number.
  std::vector<ObservedNode> nodes_;
  // For each term, the first node that was seen as its leader. There must never be a second one.
  std::map<Term, NodeId> leaders_;
  // In Raft, two entries with the same index and term must be identical. To check this,
  // seen_entries_[i - 1] keeps every entry that any node has ever had at index i.
  std::vector<std::vector<SeenEntry>> seen_entries_;
  // All entries that were committed by any node, in order. All other nodes must commit the same
  // entries. The first element is the entry at index 1.
  std::vector<Committed> committed_entries_;
  // All committed member lists, oldest first. We keep our own copy because the nodes delete old log
  // entries after a snapshot.
  std::vector<MembersAt> committed_members_;
  // Every membership change that a leader has begun, oldest first.
  std::vector<Change> changes_;
  // A summary of a node's state after it has applied a log entry. All nodes must have the same
  // state after the same entry.
  struct StateAfterEntry {
    NodeId node;  // kNoNode if this class has never seen a node in exactly this state
    uint64_t state_hash = 0;
    uint64_t history_hash = 0;
    LogTime log_time;
    size_t session_count = 0;
    size_t key_count = 0;
  };
  static std::string difference_text(const TallyHost& host, const StateAfterEntry& known);
  // For each log entry, the state that a node must have once it has applied that entry. states_[0]
  // is for entry 1.
  std::vector<StateAfterEntry> states_;
  std::map<std::pair<uint32_t, size_t>, Members> other_members_;  // by host and group
};

}  // namespace tally::sim
