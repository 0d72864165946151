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
//   quorum got wrong hints at the same time.
// - A node begins an election only if a quorum has granted it pre-votes (§9.6), or if a leader has
//   asked it to take over (§3.10).
// - A leader must step down if no quorum has answered it within the shortest election timeout
//   (§6.2), or if its disk has been busy with one write for that long. It may also step down
//   because its disk is full. Otherwise it must stay the leader.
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

#include "core/raft/entry.h"
#include "core/types.h"
#include "core/wire/message.h"

namespace tally::sim {

class TallyHost;
class Oracles;

class NeedlessElections {
 public:
  // `timeout` is the shortest possible election timeout. A node that has heard from a leader within
  // this time must not help to replace this leader.
  NeedlessElections(uint32_t node_count, Duration timeout);

  // The simulator must call the following functions to tell this class what each node does. If a
  // node breaks a rule, the violation is reported to the argument `oracles`.

  // Call this when the host's node has started.
  void on_start(const TallyHost& host);
  // Call this before a message is delivered to the node on `host`. The node does not handle the
  // message at once, but the next time that it runs.
  void on_receive(const TallyHost& host, const Envelope& envelope);
  // Call this when the node on `host` learns that the process of the node `gone` has ended. If
  // `gone` was its leader, the node may then vote for a new one without waiting for the election
  // timeout.
  void on_gone(const TallyHost& host, NodeId gone);
  // Call this before the node on `host` sends a message. If the message begins an election, checks
  // that a quorum has granted pre-votes, or that a leader has asked for the election.
  void on_send(const TallyHost& host, const Envelope& envelope, Oracles& oracles);
  // Checks that the host's node has not voted, stepped down or stayed leader when it should not
  // have. Call this each time that the node has run.
  void after_step(const TallyHost& host, Oracles& oracles);

 private:
  // A candidate and the term in which it wants to lead.
  using Candidacy = std::pair<NodeId, Term>;
  // What this class remembers about one node, so that it can check what the node does next.
  struct Watched {
    // The node's term and vote after its previous step. Comparing them with the current values
    // reveals a new vote.
    HardState hard_state;
    // The term in which the node was the leader when it last ran, or 0 if it was not a leader.
    Term leads_term;
    // The last leader that the node has heard from, that leader's term, and when the node heard
    // from it (on the node's clock). For one minimum election timeout after that, the node must not
    // vote for another candidate.
    NodeId leader;
    Term leader_term;
    Time heard_at = Time::min();
    // The sender and the term of a message from a leader that has arrived, but that the node has
    // not handled yet. If there are several, the one with the highest term counts. kNoNode and 0 if
    // there is none.
    NodeId arrived_from;
    Term arrived_term;
    // True if the node was told that the leader `arrived_from` has stopped running, after that
    // leader's message arrived but before the node handled it.
    bool is_arrived_gone = false;
    // The highest term in the messages that have arrived since the node's code last ran. If it is
    // above the node's own term, the node no longer has a leader, and is free to vote. Most vote
    // requests are not counted here, because a node that has a leader ignores them (see
    // on_receive()).
    Term told_term;
    // Used only while this node is the leader. For each follower: when the leader sent the newest
    // message that the follower has answered, by the leader's clock. The leader must step down if
    // too few of these times are recent.
    std::vector<Time> answered;
    // For a leader: the followers that have reported a full disk in their newest answer. There is
    // one bit for each node, and bit 0 stands for node 1.
    uint32_t full = 0;
    // The group's members as a bit mask, in which node N has the bit 1 << N. meet_members()
    // compares the mask with the current members to find the new ones, and then updates it. Used
    // only while the node leads.
    uint32_t members = 0;
    // The followers that were known to have a full disk after the leader's previous step (a copy of
    // `full`). The check that a leader accepts no writes without room on a quorum uses this older
    // value, because the leader makes that decision at the beginning of a step.
    uint32_t full_before = 0;
    // The followers that have reported a damaged log since this node became leader, with bit 0 for
    // node 1. The leader ignores their answers until they are repaired. This oracle cannot tell
    // when a repair ends, so it accepts both: the leader may count their answers, or ignore them.
    uint32_t damaged = 0;
    // The node's writes that are not durable yet, oldest first. Each pair holds the write's serial
    // number, and its start time on the node's clock. The list is used to check that a leader steps
    // down if a write takes too long.
    std::deque<std::pair<uint64_t, Time>> persisting;
    // The number of the node's newest write that this class has seen. The node reports the same
    // number in several steps, so only a higher number adds a write to the queue `persisting`.
    uint64_t persist_number = 0;
  };

  void check_votes(const TallyHost& host, const Watched& node, Oracles& oracles) const;
  void check_vote(const TallyHost& host, const Watched& node, Candidacy candidacy,
                  std::string_view kind, Oracles& oracles) const;
  void check_step_down(const TallyHost& host, const Watched& node, Oracles& oracles) const;
  void check_room(const TallyHost& host, const Watched& node, Oracles& oracles) const;
  void check_leads_on(const TallyHost& host, const Watched& node, Oracles& oracles) const;
  bool is_answered(const TallyHost& host, const Watched& node, uint32_t ignored) const;
  static void meet_members(const TallyHost& host, Watched& node);
  static void watch_disk(const TallyHost& host, Watched& node);
  static void on_answer(Watched& leader, NodeId from, Term term, Time sent_at, uint64_t repair,
                        bool full);

  Duration timeout_;
  // What this class remembers about each node. The index is the host's number.
  std::vector<Watched> nodes_;
  // For each candidate and term: a bit mask of the nodes that have granted a pre-vote. Bit N stands
  // for the node with id N. The candidate may begin an election only if these nodes and the
  // candidate form a quorum.
  std::map<Candidacy, uint32_t> pre_votes_;
  // The candidates that a leader has asked to take over, each with the term of its election. Such a
  // candidate needs no pre-votes, and even nodes that still hear from the leader may vote for it.
  std::set<Candidacy> asked_for_;
};

}  // namespace tally::sim
