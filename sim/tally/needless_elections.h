// NeedlessElections reports a violation when a healthy leader is replaced, and when a leader does
// not step down although it cannot commit anything. Neither of these mistakes loses data, but both
// make clients wait without need.
//
// In Raft, a leader is only replaced after some node has begun an election. So it is enough to
// check the steps that lead to an election. All times are measured with the clock of the node that
// takes the step:
//
// - A node grants a vote or a pre-vote only if it has not heard from another leader within the
//   shortest election timeout (thesis §4.2.3), or if it was told that the leader's process has
//   ended. Such a hint can be wrong. So it counts only for the node that got it, and only until
//   this node hears from the leader again. A healthy leader can therefore be replaced only if a
//   quorum got wrong hints at the same time. A node may also vote against a leader that has
//   answered none of the requests that it has forwarded over three timeouts.
// - A node begins an election only if a quorum has granted it pre-votes (§9.6), or if a leader has
//   asked it to take over (§3.10).
// - A leader must step down if no quorum has answered it within the shortest election timeout
//   (§6.2), or if its disk has been busy with one write for that long. It may also step down
//   because its disk is full, or after three timeouts without a commit, unless the disks of its
//   followers are the reason. Otherwise it must stay the leader.
//
// A leader must also refuse writes while the disks of so many nodes are full that no quorum could
// store them. Otherwise clients would wait for nothing, and would not know the outcome.
//
// A delayed message from an old election can still replace a healthy leader. Raft allows this,
// because the network may delay a message by any time, so the oracle does not report it.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/raft/members.h"
#include "core/types.h"
#include "core/wire/entry.h"
#include "core/wire/message.h"

namespace tally::sim {

class TallyHost;
class RaftOracles;

class NeedlessElections {
 public:
  // `timeout` is the minimum election timeout. For this long after hearing from a leader, a node
  // must not vote for anyone else.
  NeedlessElections(uint32_t node_count, Duration timeout);

  // This class does not watch the nodes by itself. The simulator must tell it about each event by
  // calling the functions below. Some of them also check the node's behavior, and call
  // `oracles.violate()` if the node has broken a rule.

  // Call this when the host's node has started.
  void on_start(const TallyHost& host);
  // Call this before a message is delivered to the node on `host`. The node handles the message
  // only in its next step, so this function just records the message for after_step().
  void on_receive(const TallyHost& host, const Envelope& envelope);
  // Call this when the node on `host` learns that the process of the node `gone` has ended. If
  // `gone` was its leader, the node may then vote for a new one without waiting for the election
  // timeout.
  void on_gone(const TallyHost& host, NodeId gone);
  // A node may start an election only if it has won a pre-vote, or if the leader has asked it to
  // take over. This function checks that rule. Call it before each message that `host` sends.
  void on_send(const TallyHost& host, const Envelope& envelope, RaftOracles& oracles);
  // Call this each time the node has handled an event. Reports a bug if the node:
  // - voted to replace a healthy leader,
  // - gave up its leadership for no reason, or
  // - remained leader although it can no longer commit entries.
  void after_step(const TallyHost& host, RaftOracles& oracles);

 private:
  // A candidate and the term in which it wants to lead.
  using Candidacy = std::pair<NodeId, Term>;
  // The requests that a node has forwarded to one leader since this last answered one.
  struct Unanswered {
    Time since;
    std::vector<uint64_t> ids;
    bool has_answer = false;               // which the node handles in its next step
    std::vector<uint64_t> later_ids = {};  // those that it forwards in that step
  };
  // What a follower has told its leader about its log.
  struct FollowerLog {
    LogIndex match_index;
    Time unsynced_at = Time::min();  // when it last had entries that waited for its disk
  };
  // The recent history of one node, such as when it last heard from a leader. We need this history
  // to judge the node's actions. For example, a node must not vote for a new leader just after
  // hearing from the current one.
  struct ObservedNode {
    // The node's last known term and vote. We keep this copy so that we can tell when they change.
    HardState hard_state;
    // If the node was the leader at the end of its previous step: its term. Otherwise 0.
    Term leading_term;
    // The last leader that the node has heard from, that leader's term, and when the node heard
    // from it (on the node's clock). For one minimum election timeout after that, the node must not
    // vote for another candidate.
    NodeId leader;
    Term leader_term;
    Time heard_at = Time::min();
    // The sender and term of a leader's message that has arrived, but that the node has not handled
    // yet. kNoNode and 0 if there is no such message. If there are several, the one with the
    // highest term is kept.
    NodeId pending_leader;
    Term pending_leader_term;
    // True if the node was told that `pending_leader` has died, after that leader's message had
    // arrived.
    bool is_pending_leader_gone = false;
    // The highest term in the messages that this node has just received, except for messages that
    // Raft requires it to ignore.
    Term received_term_max;
    // For each follower: the send time of the newest message that it has answered, by the leader's
    // clock. We use these times to check that a leader steps down when it loses contact with a
    // quorum.
    std::vector<Time> answered_sent_at;
    // A bit mask of this leader's followers that currently report a full disk. Bit 0 stands for
    // node 1, bit 1 for node 2, and so on.
    uint32_t full = 0;
    // We need to notice when a leader adds a member. So we keep its previous list of members here,
    // as a bit mask. Bit N stands for node N.
    uint32_t member_mask = 0;
    // A bit mask of the followers whose disks the leader knew to be full before it handled the
    // current event. Bit 0 is node 1.
    uint32_t full_before = 0;
    // For a leader: the followers that have reported a damaged log at any time in this term. Bit 0
    // stands for node 1.
    uint32_t damaged_mask = 0;
    // A leader must step down if a disk write takes too long. So we keep a queue of its unfinished
    // writes. Each pair is a write's sequence number and its start time by the node's clock.
    std::deque<std::pair<uint64_t, Time>> pending_writes;
    // How often the disk has finished a part of a long write, and since when it has done nothing.
    uint64_t synced_part_count = 0;
    Time disk_busy_since;
    // How long the disk took from one progress to the next: the last time, and at worst.
    Duration last_disk_step{};
    Duration slowest_disk_step{};
    // An entry that was committed at `outrun_at`, before it was durable on this leader.
    LogIndex outrun_index;
    Time outrun_at;
    // When the node last asked for votes. For a leader: the longest time that its election, or an
    // answer that came in time, has taken.
    Time asked_at;
    Duration slowest_answer{};
    std::vector<Time> new_answers;  // the send times that were answered since the last step
    // The number of the node's latest disk write. Writes are numbered 1, 2, 3 and so on, so a
    // higher number means a new write.
    uint64_t persist_number = 0;
    std::map<NodeId, Unanswered> unanswered;
    // For a leader: when it last committed an entry or had none to commit, and which that was.
    Time commit_awaited_since;
    LogIndex commit_index;
    LogIndex last_index;
    std::map<NodeId, FollowerLog> follower_logs;
  };

  void check_votes(const TallyHost& host, const ObservedNode& node, RaftOracles& oracles) const;
  void check_vote(const TallyHost& host, const ObservedNode& node, Candidacy candidacy,
                  std::string_view kind, RaftOracles& oracles) const;
  void check_step_down(const TallyHost& host, const ObservedNode& node, RaftOracles& oracles) const;
  void check_quorum_has_space(const TallyHost& host, const ObservedNode& node,
                              RaftOracles& oracles) const;
  void check_may_stay_leader(const TallyHost& host, const ObservedNode& node,
                             RaftOracles& oracles) const;
  Duration patience_after(Duration took) const;
  bool may_give_up_disk(const TallyHost& host, const ObservedNode& node) const;
  bool may_give_way(const TallyHost& host, const ObservedNode& node) const;
  bool may_doubt(const TallyHost& host, const ObservedNode& node) const;
  bool must_give_up_disk(const TallyHost& host, const ObservedNode& node) const;
  bool has_quorum_contact(const TallyHost& host, const ObservedNode& node, uint32_t ignored,
                          Duration within) const;
  static void track_new_members(const TallyHost& host, ObservedNode& node);
  static void track_disk_writes(const TallyHost& host, ObservedNode& node);
  static void track_commits(const TallyHost& host, ObservedNode& node);
  static void on_answer(ObservedNode& leader, NodeId from, Term term, Time sent_at, uint64_t repair,
                        bool full);

  Duration timeout_;
  // One record per node: nodes_[i] describes the node on host i.
  std::vector<ObservedNode> nodes_;
  // For each candidate and term: a bit mask of the nodes that have granted a pre-vote. Bit N stands
  // for the node with id N. The candidate may begin an election only if these nodes and the
  // candidate form a quorum.
  std::map<Candidacy, uint32_t> pre_votes_;
  // The members among which each candidate has asked for pre-votes. Its vote requests wait for the
  // disk, and another leader can give it other members before they leave.
  std::map<Candidacy, Members> electorates_;
  // The candidates that a leader has asked to take over. Such a candidate may skip the pre-vote,
  // and the others may vote for it even if they still hear from the leader.
  std::set<Candidacy> handover_candidacies_;
};

}  // namespace tally::sim
