// The class Raft runs the Raft consensus algorithm for one node. It does no I/O of its own. Each
// call of step() takes a batch of inputs, such as messages and proposals, and returns everything
// that the caller must do as a result: messages to send, data to make durable, and the time of the
// next call.
//
// The algorithm is the one of Ongaro's thesis, "Consensus: Bridging Theory and Practice" (2014).
// Comments in core/raft cite its sections with the sign §. Implemented are:
// - elections with pre-vote (§9.6), check-quorum (§6.2), and voters that ignore candidates while
//   they hear from a leader (§4.2.3);
// - leadership transfer (§3.10);
// - log replication with probing and pipelining (§3.5, §10.2.1);
// - a leader that writes to its disk while it sends the entries to its followers (§10.2.1);
// - the rule that a leader commits only by counting entries of its own term (§3.6.2);
// - linearizable reads without log entries (ReadIndex, §6.4), and leases for them (see
//   RaftConfig::lease);
// - changes of the members by joint consensus, and learners (§4.2, §4.3).
//
// Beyond the thesis, eight rules say who leads when. None of them affects safety. Each fails the
// scenario in brackets if it is left out.
// 1. Patience. A wait for answers or for the disk lasts four times as long as these have lately
//    taken, if that is more than an election timeout (split-votes-far-away, groups-jam-one-disk).
// 2. An election is not over while a vote is being written (votes-take-several-timeouts).
// 3. Turns. A voter whose candidate or leader has failed asks for pre-votes itself before it grants
//    that node another (candidates-crash-in-each-election).
// 4. A leader that cannot commit releases its followers (leader-loses-its-entries).
// 5. A follower whose requests get no answer tests its leader, and then doubts it
//    (leader-loses-forwarded-writes). A quorum of released or doubting followers elects another.
// 6. A leader steps down if the others commit without its failing disk (hung-disk-on-leader).
// 7. A leader that was replaced by rules 4 to 6 loses its priority for a while
//    (preferred-node-loses-large-messages).
// 8. Followers elect at once if the leader's process has ended (quick-failover).
//
// Raft never reads a clock, and uses no network, disk or thread. Even its random election timeouts
// are computed from a seed (core/draw.h). So the same state and the same inputs always give the
// same outputs, and every run can be repeated.
//
// Raft does not know what a command means, who the clients are, or how data is sent and stored. All
// this is the task of its caller, the class Node (core/node/node.h).
//
// How Raft ensures durability: Output::persist tells the caller what to make durable. Every such
// request has a number, and the caller reports its completion with the input Synced. A new term or
// a vote must be durable before any other node learns about it, so Raft returns the messages that
// contain it in Output::send_when_durable. An entry must be durable before this node acknowledges
// it, so Raft creates the acknowledgement only when Synced arrives.
//
// Deviation from figure 3.1: a leader sends new entries to its followers at once, while its own
// disk is still writing them. This is safe because the leader counts its own copy of an entry
// towards the quorum only after its disk has synced the entry (§10.2.1).
//
// Any message may be forged, for example by somebody who has taken over another node's computer.
// Raft cannot recognise every forged message, and cannot keep forged entries out of the log. But no
// forged message makes a CHECK fail, and no number of them prevents the honest nodes from electing
// a leader afterwards. Raft ignores each message that no honest node can have sent, and reports it
// as a trace event (see is_impossible() in core/note.h).
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <string>
#include <variant>
#include <vector>

#include "core/note.h"
#include "core/raft/leadership.h"
#include "core/raft/log.h"
#include "core/raft/members.h"
#include "core/raft/patience.h"
#include "core/types.h"
#include "core/wire/message.h"

namespace tally {

// The options of one Raft node.
struct RaftConfig {
  NodeId id;
  // The voters with which the group was founded. The node uses this list until its log or snapshot
  // contains a newer one. For a node that joins the group later, the list is empty.
  std::vector<NodeId> voters;
  // The id of this node's data directory, or 0 if unknown (see Member::directory_id). A node that
  // replaces a lost node may have the same node id, but it has a new directory. This id tells the
  // two nodes apart.
  uint64_t directory_id = 0;
  // Each election timeout is a random time from election_timeout_min to twice that. A node that has
  // a full disk waits 2 * election_timeout_min longer, so that others are elected first. On slow
  // disks and links, the waits for votes, answers and syncs grow beyond this time (see Patience).
  Duration election_timeout_min = std::chrono::milliseconds(1000);
  Duration heartbeat_interval = std::chrono::milliseconds(100);
  // If true, the leader sends heartbeats whenever the clock reaches a multiple of
  // heartbeat_interval. A process that leads several groups can then send the heartbeats of all
  // groups together.
  bool aligns_heartbeats = false;
  // The seed from which the election timeouts are computed.
  uint64_t seed = 0;
  // The priority of this node when it starts. set_priority() can change it later. A leader hands
  // leadership over to a voter with a higher priority, as soon as this voter has caught up.
  uint64_t priority = 1;
  // The largest number of entries in one append message.
  uint64_t append_entry_count_max = 256;
  // The largest number of data bytes in one append message. As an exception, an entry that is
  // larger than this is sent in a message of its own.
  uint64_t append_bytes_max = 256 << 10;
  // The leader sends at most this many append messages to a follower before it waits for an answer.
  uint64_t inflight_append_count_max = 16;
  // How long the leader may hold back new entries from followers that it does not need for a
  // quorum. These followers then get larger batches, and sync their disks less often.
  //
  // The drawback: if a needed follower fails or becomes slow, a commit can be delayed by this time.
  //
  // 0: no delay. Must not be above heartbeat_interval.
  Duration deferral = Duration(0);
  // With a lease, the leader answers reads without asking its followers. Each entry that it commits
  // gives it a lease. The lease ends when half of this time has passed since the leader appended
  // the entry. 0: the leader always asks its followers. Must not be above election_timeout_min.
  //
  // The price: a new leader commits nothing until the leases of all earlier leaders have ended,
  // which can take this whole time. It need not wait if the old leader has handed leadership over
  // to it.
  //
  // A lease trusts the clocks. If a clock stands still, jumps, or runs more than twice as fast as
  // the clock of another node, clients can read old values. has_lease() in leader.cpp explains why.
  Duration lease = Duration(0);
  // The newest feature level that this node reports to know. Lower it to act as an older release.
  FeatureLevel feature_level = kNewestFeatureLevel;
};

// Returns an empty string if the options are valid. Otherwise returns a message that says what is
// wrong.
std::string config_error(const RaftConfig& config);

// Returns the members that the group had at its beginning. Returns an empty list if this node was
// added to the group later, because such a node does not know the first members.
Members initial_members(const RaftConfig& config);

// ---- The inputs of Raft::step()

// A message from another node has arrived.
struct Received {
  NodeId from;
  // REQUIRES: this is a Raft message, not a ClientRequest or ClientResponse.
  Message message;
};
// Asks the leader to append a log entry that contains `data`.
struct Propose {
  // A number that the caller chooses to recognise its proposal. Raft returns the number in
  // Output::accepted or Output::refused.
  uint64_t context;
  Bytes data;
};
// Asks Raft, "Are we still the leader, so that we can answer a read?" (thesis §6.4). If yes,
// `context` comes back in Output::reads_ready. If no, it comes back in Output::reads_refused.
// Several reads can share one request.
struct ReadRequest {
  uint64_t context;
};
// Tells a follower that the entry with this index and term is committed, so that a waiting read
// need not wait for the leader's next heartbeat.
struct Committed {
  LogIndex index;
  Term term;
};
// Reports that the storage has made data durable. Raft numbers its requests to store data (see
// Output::persist), and all requests up to and including `persist_number` are now complete.
struct Synced {
  uint64_t persist_number;
};
// Reports that a part of a long write has become durable. So the disk is busy, but does not hang.
struct PartlySynced {};
// This node has taken a snapshot, and it is now safely on disk. Raft can therefore delete the log
// up to the index `base`.
// REQUIRES: all entries in the snapshot are committed.
// REQUIRES: all entries up to `base` are in the snapshot, and are durable in the log.
struct SnapshotSaved {
  SnapshotId id;
  // The last log entry to delete, both from memory and from disk. It need not be the snapshot's
  // last entry. For example, with a snapshot up to index 1000, this may be 900, so that a slightly
  // lagging follower can still catch up from the log.
  LogIndex base;
};
// Tells Raft that this node has received the leader's snapshot, saved it to disk and loaded it into
// memory.
struct SnapshotInstalled {
  SnapshotId id;
  // Who was in the group when the snapshot was taken. Empty means the original members.
  Members members = {};
};
// Reports that the disk has become full (`full` is true), or that it has room for new entries again
// (`full` is false).
struct StorageFull {
  bool full;
};
// Asks this leader to hand leadership over to a follower (thesis §3.10). Ignored if this node does
// not lead, or if another transfer is under way.
//
// During the transfer, the leader refuses proposals. It gives up after election_timeout_min, or
// later if disks or links are slow.
struct Transfer {
  // The node to which the leader should hand over its leadership. It must be a voter with an
  // undamaged log, or nothing happens. Pass kNoNode to let the leader choose its own successor.
  NodeId to;
};
// Reports that the process of the node `node` has ended: all connections to and from it are broken,
// and its address refuses new ones. If this node follows the node that has ended, it does not wait
// for an election timeout. It asks for pre-votes after a short delay, which is different on each
// node, and grants pre-votes to others at once. If another message from the old leader arrives, the
// report was wrong, and this node follows the leader again.
//
// If this node is the leader, it treats the other node as down until that node answers again. For
// example, it refuses a change of the members after which too many voters would be down.
struct PeerGone {
  NodeId node;
};
// Asks this leader to change the members of the group to `members`. The request is ignored if this
// node does not lead, or if Raft::members_change_error() returns an error.
struct ChangeMembers {
  std::vector<Member> members;
};
// Reports that this follower has forwarded a request to its leader.
struct Forwarded {
  uint64_t bytes = 0;  // about those of its message
};
// Reports an answer to a test (see Output::must_test_leader), or else to a forwarded request.
struct LeaderAnswered {};
// An event for Raft::step() to handle. Timeouts need no event: just call step() at
// Output::deadline, even if there are no inputs.
using Input = std::variant<Received, Propose, ReadRequest, Committed, Synced, SnapshotSaved,
                           SnapshotInstalled, StorageFull, Transfer, PeerGone, ChangeMembers,
                           PartlySynced, Forwarded, LeaderAnswered>;

// ---- The output of Raft::step()

// Everything that the caller of Raft::step() must do after the step.
struct Output {
  // Messages that the caller must send at once.
  std::vector<Envelope> send_now;
  // Messages that reveal this node's new term or vote. The caller must hold them back until the
  // term and the vote are on disk. `persist_number` identifies the disk write to wait for.
  std::vector<Envelope> send_when_durable;

  // What the caller must make durable after this step. The hard state (term and vote) must be
  // written before the entries.
  struct Persist {
    // True if the caller must write the term and the vote (Raft::hard_state()) to disk.
    bool hard_state = false;
    // True: delete the stored log, because a snapshot from the leader has replaced it. The new log
    // begins right after the last entry that the snapshot covers (see Raft::log().base()).
    bool reset = false;
    // The caller must copy the entries in Raft::log() to disk, starting at this index and replacing
    // anything stored from there on. 0 if there is nothing to copy.
    LogIndex first_index = {};
    // True if this node has just finished repairing its damaged log. The caller must write to disk
    // that the log is whole again. Until that write is durable, the node does not vote and does not
    // count towards a quorum.
    bool completes_repair = false;

    bool empty() const {
      return !hard_state && !reset && !completes_repair && first_index == LogIndex(0);
    }
    // Combines this request with a later one, so that the storage needs only one write for both.
    void merge(const Persist& later);
  } persist;
  // Each time Raft asks the caller to write something to disk, this number goes up by one. The
  // caller uses it to report back: for example, once write number 7 is durable, it passes Synced{7}
  // to Raft::step().
  uint64_t persist_number = 0;

  // A proposal that is now in the log of this leader. It is not committed yet.
  struct Accepted {
    uint64_t context;
    LogIndex index;
  };
  // The proposals that this call of Raft::step() has appended to the log, in log order.
  std::vector<Accepted> accepted;
  // The proposals that this node has refused, because it is not the leader or is handing leadership
  // over. They will never enter the log. Each is identified by the number in Propose::context.
  std::vector<uint64_t> refused;

  // A read that is safe to answer, because this node has confirmed that it was still the leader
  // after the read arrived.
  struct ReadReady {
    uint64_t context;
    // The read may be answered as soon as the state machine has applied the log up to this index.
    LogIndex index;
    bool by_lease = false;  // this node has a lease, and has not waited for a quorum
  };
  // The reads that may be answered, in the order in which they were requested.
  std::vector<ReadReady> reads_ready;
  // The reads that cannot be answered, because this node does not lead or no longer leads. Each is
  // identified by the number in ReadRequest::context.
  std::vector<uint64_t> reads_refused;

  // Asks the caller to send one piece of this node's newest snapshot to the follower `to`. The
  // caller must first read the piece from the disk.
  struct SnapshotSend {
    NodeId to;
    // The message to send. It is complete except for the bytes of the snapshot piece, which the
    // caller must fill in.
    SnapshotRequest request;
  };
  std::vector<SnapshotSend> snapshot_sends;
  // Pieces of a snapshot that this node has received from the leader. The caller must store them.
  std::vector<SnapshotRequest> snapshot_pieces;
  // True: a snapshot from the leader was installed. Before the caller applies any further log
  // entry, it must replace the content of the state machine with the content of this snapshot.
  bool must_restore_snapshot = false;

  // True: the caller must send the leader a request of `test_bytes`, which it can answer at once.
  bool must_test_leader = false;
  uint64_t test_bytes = 0;
  // True: this node was the leader and lost its leadership in this step.
  bool lost_leadership = false;
  // The caller must call step() again at this time at the latest, even if there is no input.
  Time deadline = kNever;
  // The trace events from this call of Raft::step(), such as "became leader". The metrics are also
  // computed from these events.
  std::vector<Note> notes;

  void clear();
};

// Runs the Raft algorithm for one node. The comment at the top of this file explains how it is
// used.
class Raft {
 public:
  using Role = NodeRole;

  // Starts as a follower, with the state that the storage has recovered. The first step asks the
  // caller to write the term and the vote to disk again, and to sync them. Only this sync proves
  // that the recovered state is durable. So before it has completed, the node shows nothing of this
  // state to other nodes.
  //
  // `snapshot` is the newest snapshot, if there is one. It covers at least everything up to the
  // log's base. `members` are the members of the group according to this snapshot, like
  // SnapshotInstalled::members.
  //
  // `repair_id` is 0 if the log is complete. Any other value means that the log is damaged: it
  // lacks entries that this node once held durably, and may have acknowledged. The value identifies
  // this repair, so it must be different at each such start. A node under repair does not vote,
  // acknowledge entries, or ask for votes. Its repair ends when it durably holds the leader's log
  // up to an index that the leader chooses. Everything that was committed when the node reported
  // the damage lies at or before this index. Before the leader sends the index, a quorum of
  // undamaged nodes must confirm that it still leads. This method is called protocol-aware recovery
  // (Alagappan et al., FAST'18).
  //
  // If the vote in `hard_state` is kForgottenVote, the node has also forgotten its term and its
  // vote. In this case, a quorum is not enough: all other voters must confirm the leader, and the
  // node must restore the leader's whole log.
  //
  // REQUIRES: config_error(config) is empty.
  Raft(const RaftConfig& config, HardState hard_state, Log log, std::optional<SnapshotId> snapshot,
       Time now, uint64_t repair_id = 0, const Members& members = {});

  // Makes a damaged node write nothing, and act as if it were down, until the others show that they
  // can have a leader without it. The first write gives up the damaged log, and if the damage was
  // a passing read error, that log may be the one that a majority needs.
  // REQUIRES: is_repairing(), and step() has not been called.
  void postpone_repair() { postponed_repair_.emplace(); }
  bool is_repair_postponed() const { return postponed_repair_.has_value(); }

  // Processes `inputs` at the time `now`, and overwrites `out` with what the caller must do next.
  // The inputs are moved from, so do not reuse them.
  // ChangeMembers inputs are handled after the other inputs and the timeouts. Proposals come last.
  // REQUIRES: `now` never goes backwards.
  void step(Time now, std::span<Input> inputs, Output& out);
  // Fails a CHECK if the state is not as every step must leave it, unless messages were forged.
  // REQUIRES: step() has been called.
  void check_invariants() const;

  // Changes the priority of this node, which says how much it is preferred as the leader.
  void set_priority(uint64_t priority) { priority_ = priority; }
  // Says whether the caller's state differs from that of a majority (core/node/comparison.h). The
  // log is still right, so such a node votes and acknowledges. It campaigns only if its log keeps
  // another node from winning. As the leader, it takes no proposals, and hands over at once.
  void set_outvoted(bool is_outvoted) { is_outvoted_ = is_outvoted; }
  bool is_outvoted() const { return is_outvoted_; }
  // Changes the seed from which the next election timeouts are computed. A timeout that has already
  // begun keeps its length. The simulator uses this to repeat a run with other random numbers.
  void set_seed(uint64_t seed) { config_.seed = seed; }
  // Nodes with a higher priority are preferred as leader. A node that has just given way should not
  // get leadership straight back. So its priority is 0 for a while, and for as long as its
  // requests do not reach the next leader.
  uint64_t priority() const {
    if (is_outvoted_) return 0;
    return now_ < stands_back_until_ || must_prove_links_ || doubts_leader() ? 0 : priority_;
  }

  const RaftConfig& config() const { return config_; }
  NodeId id() const { return config_.id; }
  Role role() const { return role_; }
  // True for a pre-candidate, for a candidate whose election has outlasted its timeout, and for a
  // follower that would replace its leader.
  bool asks_for_pre_votes() const { return !pre_votes_.empty(); }
  bool is_leader() const { return role_ == Role::kLeader; }
  Term term() const { return hard_state_.term; }
  const HardState& hard_state() const { return hard_state_; }
  // Returns the leader of the current term. kNoNode: this node does not know the leader.
  NodeId leader() const { return leader_; }
  const Log& log() const { return log_; }
  LogIndex commit_index() const { return commit_index_; }
  // Returns the leader that this node is temporarily ignoring because it sent data that contradicts
  // committed entries. Returns kNoNode if there is none.
  NodeId distrusted() const { return now_ < distrusted_until_ ? distrusted_ : kNoNode; }
  // Returns true if the leader has long answered no request of this follower. The node keeps
  // following it, but helps to replace it. That succeeds only if a quorum agrees.
  bool doubts_leader() const;
  // True if this follower has tested its leader, and has had no answer since.
  bool awaits_test() const { return test_count_ > 0; }
  // Returns true if this leader has entries to commit, and has committed none for as long as it
  // waits for an answer.
  bool is_commit_overdue() const;
  // Returns the follower to which this leader is handing leadership over. kNoNode: no transfer is
  // under way, or this node does not lead.
  NodeId transfer_to() const { return leadership_ ? leadership_->transfer_to : kNoNode; }
  // False from the first step of its removal on.
  bool is_listed() const { return std::ranges::count(members().list(), id(), &Member::id) > 0; }
  // A leader that is being removed takes none, because it might never learn their outcome.
  bool takes_proposals() const {
    return is_leader() && transfer_to() == kNoNode && is_listed() && !is_outvoted_;
  }
  // Returns the members of the group according to this node's log. A change of the members applies
  // as soon as it is in the log, even if it is not committed yet (thesis §4.1).
  const Members& members() const { return members_history_.back().members; }
  // Returns the nodes that this node may need to contact: the current members, plus any whose
  // removal is not committed yet.
  std::vector<Member> reachable_members() const;
  // Returns the index of the newest log entry that has changed the group's membership, or 0 if the
  // membership has never changed.
  LogIndex members_index() const { return members_history_.back().index; }
  // Returns true if this node knows the members of its group, and false if it is still waiting to
  // be added. A founding member knows them from the start. Other nodes learn them from a committed
  // log entry.
  bool has_joined() const { return !members_history_.front().members.list().empty(); }
  // Returns true while a change of the members is under way. A change can take several log entries,
  // and ends when the last of them is committed.
  bool is_changing_members() const {
    return members().is_changing() || members_history_.back().index > commit_index_;
  }
  // Returns an empty string if this leader can change the members to `next` now. Otherwise, returns
  // a message that says why this is not possible.
  // REQUIRES: is_leader()
  std::string members_change_error(const std::vector<Member>& next) const;
  // Returns the newest durable snapshot on this node. It was taken by this node or came from a
  // leader.
  const std::optional<SnapshotId>& snapshot() const { return snapshot_; }
  // Returns true if the current term is durable. Until it is, this node must not send the term to
  // another node, because a crash could still take this node back to an older term.
  bool is_term_durable() const { return durable_hard_state_.term == hard_state_.term; }
  // Returns true if this node is the leader and is sending its snapshot to a follower. A follower
  // counts only if it has answered within the last few election timeouts.
  bool is_sending_snapshot() const;
  // Returns the index after which the followers that have got a snapshot from this leader still
  // need the log. They count as in is_sending_snapshot(). Without such a follower, returns the last
  // index.
  LogIndex catch_up_index() const;
  // Returns the newest feature level that all members have reported to this leader. A member that
  // seems to be down may have gone back to an older release, so it counts as k1.
  // REQUIRES: is_leader()
  FeatureLevel common_level() const;
  // Returns true if a member has not reported its level to this leader, and does not seem to be
  // down. REQUIRES: is_leader()
  bool awaits_level() const;
  // Returns true if a member seems to be down, or has reported a level below `level`.
  // REQUIRES: is_leader()
  bool has_member_without(FeatureLevel level) const;
  // Returns the time of this leader's clock at which its entries get the log time `time`.
  // REQUIRES: is_leader(), and `time` is not before that of its first entry.
  Time time_at(LogTime time) const;
  // Returns true if this node has lost log entries through disk damage, and has not finished
  // getting them back from the leader.
  bool is_repairing() const { return repair_id_ != 0; }
  // Returns true if this node has lost its stored term and vote through disk damage, and has not
  // finished its repair yet.
  bool votes_lost() const { return is_repairing() && hard_state_.voted_for == kForgottenVote; }
  // Returns the index up to which this node must copy the leader's log in order to repair its own
  // damaged log. Returns 0 if the log is not damaged, or if the leader has not sent that index yet.
  LogIndex repair_index() const { return is_repairing() ? repair_index_ : LogIndex(0); }
  // Returns true if this leader cannot take new commands because too many voters have a full disk.
  // Reads and no-op entries still work.
  bool is_quorum_disk_full() const;
  // A shortcut that lets the follower `from` answer a read without waiting for a round of
  // heartbeats. Returns the index up to which the follower must first apply the log. Returns 0 if
  // the shortcut is not possible. The caller must then pass a ReadRequest to step() instead.
  //
  // Heartbeats would prove that a quorum is still in this leader's term. The request proves the
  // same for `from`, if its term, `follower_term`, is the leader's term. That is enough only if
  // these two nodes are a quorum, as in a group of three voters.
  LogIndex read_index_for(NodeId from, Term follower_term) const;
  // Returns what the caller may tell the leader about a piece of its snapshot, if anything.
  // `reply` repeats the term and the stamps of the piece.
  std::optional<SnapshotReply> reply_to_piece(SnapshotReply reply) const;
  // Returns the highest log index that a quorum holds. This leader counts itself as holding an
  // entry as soon as it has appended it. It counts a follower only once the follower has synced the
  // entry to disk.
  // REQUIRES: is_leader()
  LogIndex replicated_index() const;
  // What this leader knows about one of its followers, for status reports.
  struct Follower {
    NodeId id;
    // What the leader is doing for this follower:
    // - "probe": finding out how far the follower's log matches the leader's log.
    // - "pipeline": sending new entries without waiting for answers.
    // - "snapshot": sending a snapshot.
    // - "repair": replacing entries that the follower has lost.
    // - "stalled": sending entries or a snapshot that do not arrive.
    std::string_view state;
    // The follower durably holds this leader's log up to this index. 0: the leader does not know
    // yet.
    LogIndex match_index;
    // The send time of the newest message that this follower has answered, on the leader's clock.
    Time contact_at;
    // True if the follower seems to be down: it has not answered for an election timeout, or its
    // process has ended.
    bool is_silent = false;
    // While the leader sends a snapshot to the follower: how many pieces the snapshot has, and how
    // many of them the follower has received. Otherwise 0.
    uint64_t piece_count = 0;
    uint64_t received_piece_count = 0;
  };
  // Returns all followers in the order of their ids. Returns an empty list if this node does not
  // lead.
  std::vector<Follower> followers() const;
  // Returns the index up to which the log is durable on this node. The index decreases when entries
  // that conflict with the leader's log are removed.
  LogIndex durable_index() const { return durable_index_; }
  // Returns how long the disk took for the last step of a write, which is usually one sync.
  Duration disk_time() const { return disk_patience_.newest(); }

  // What this node believes. The fields below explain these, and sim/tally/lemmas says what must
  // then be true.
  const HardState& durable_hard_state() const { return durable_hard_state_; }
  LogIndex verified_index() const { return verified_index_; }
  uint64_t repair_id() const { return repair_id_; }
  Time election_deadline() const { return election_deadline_; }
  Time leases_end_at() const { return leases_end_at_; }
  const std::vector<NodeId>& votes() const { return votes_; }
  const std::vector<NodeId>& pre_votes() const { return pre_votes_; }
  const std::optional<Leadership>& leadership() const { return leadership_; }
  // How long this leader waits for an answer that needs a disk. REQUIRES: is_leader()
  Duration round_timeout() const;
  // These two say how a read would be answered now: at which index, and whether at once.
  // REQUIRES: is_leader()
  LogIndex read_index() const;
  bool has_lease() const;

 private:
  using Progress = Leadership::Progress;

  // A list of the group's members, and the log index from which the list applies.
  struct MembersAt {
    LogIndex index;
    Members members;
  };
  // A disk write that Raft has requested and that is not complete yet.
  struct PendingWrite {
    uint64_t number;
    // The last log entry that will be on disk once this write completes. If the log is truncated in
    // the meantime, this index is lowered to match.
    LogIndex last_index;
    HardState hard_state;
    // True if this storage request completes the repair of the node's damaged log.
    bool completes_repair;
    // True if this write deletes the whole log on disk, because a snapshot from the leader replaces
    // it.
    bool reset;
  };
  // The leader puts a heartbeat number and a send time into each request. The follower repeats both
  // in its reply, so that the leader knows how recent the reply is.
  struct RequestStamp {
    uint64_t round = 0;
    Time sent_at = Time::min();

    // Requests can overtake each other, so keep the highest values.
    void advance(uint64_t new_round, Time new_sent_at) {
      round = std::max(round, new_round);
      sent_at = std::max(sent_at, new_sent_at);
    }
  };

  // The largest of some recent sizes. A smaller one replaces it after half of its lifetime.
  struct RecentSize {
    uint64_t bytes = 0;
    Time until = Time::min();

    uint64_t at(Time now) const { return now < until ? bytes : 0; }
    void raise(uint64_t to, Time now, Duration lifetime) {
      if (to >= at(now + lifetime / 2)) *this = {to, now + lifetime};
    }
  };

  // ---- Functions for all roles, defined in raft.cpp
  void on_received(Received& received);
  void on_synced(uint64_t persist_number);
  void on_disk_progress();
  void on_snapshot_saved(const SnapshotSaved& saved);
  void on_storage_full(bool full);
  void handle_timeouts();
  void finish_step();
  void become_follower(Term term, NodeId leader);
  void note_higher_term(NodeId from, Term term);
  bool check_term_jump(NodeId from, Term term);
  bool contradicts_committed(LogIndex index, Term term) const;
  void set_hard_state(Term term, NodeId voted_for);
  // The timeout is at least `least`, and at least the usual one.
  void reset_election_deadline(Duration least = {});
  Time next_deadline() const;
  // Sends `message` at once.
  void send(NodeId to, Message&& message);
  // Sends `message` as soon as the current term and vote are durable.
  void send_when_state_durable(NodeId to, Message&& message);
  void note(NoteKind kind, NodeId peer = kNoNode, uint64_t a = 0, uint64_t b = 0) {
    out_->notes.push_back(Note{kind, peer, a, b});
  }
  bool is_listed_in(const Members& members) const;
  bool may_campaign() const;
  bool blocks_election() const;
  void adopt_members_from(const Entry& entry);
  void forget_members_after(LogIndex last);
  void record_leader_lease(Duration lease);

  // ---- Elections, defined in election.cpp
  void start_pre_vote();
  bool is_writing_vote() const {
    return hard_state_.voted_for != kNoNode && durable_hard_state_ != hard_state_;
  }
  void count_turn(NodeId node);
  bool has_had_its_turn(NodeId candidate) const;
  void start_election(bool transfer);
  void request_votes(bool pre_vote, bool transfer);
  void maybe_become_leader();
  void on_vote_request(NodeId from, const VoteRequest& request);
  void abstain(NodeId candidate, const VoteRequest& request);
  void on_vote_reply(NodeId from, const VoteReply& reply);
  bool is_up_to_date(const VoteRequest& request) const;
  bool hears_leader() const;
  bool has_other_live_leader(NodeId candidate) const;
  void become_leader();
  void on_timeout_now(NodeId from, const TimeoutNow& timeout_now);
  void on_peer_gone(NodeId node);

  // ---- Replacing a leader that cannot serve, defined in giving_way.cpp
  bool can_others_lead() const;
  void check_service();
  bool releases(const Progress& progress) const;
  bool is_starved(const Progress& progress) const;
  Time disk_deadline() const;
  void give_way(NoteKind why);
  void stand_back();
  bool would_replace_leader() const;
  // True if this node gets its priority back with the leader's next answer.
  bool proves_links() const { return must_prove_links_ && now_ >= stands_back_until_; }
  void on_forwarded(uint64_t bytes);
  void await_answer();
  void trust_leader();
  void test_leader();
  void on_challenge(const VoteRequest& request);
  bool is_voted_out() const;

  // ---- What a follower does, defined in follower.cpp
  void on_append_request(NodeId from, AppendRequest& request);
  bool can_accept_leader(NodeId from, Term term);
  void distrust(NodeId from);
  bool is_plausible(const AppendRequest& request) const;
  bool has_valid_member_changes(const AppendRequest& request) const;
  void follow(NodeId leader, Term term, bool is_released);
  void skip_compacted(AppendRequest& request) const;
  void drop_new_entries(NodeId from, AppendRequest& request);
  bool append_entries(AppendRequest& request);
  void refuse_append(NodeId from, const AppendRequest& request);
  void refuse_stale_term(NodeId from, Term stale);
  void acknowledge(const AppendRequest& request, LogIndex verified);
  void send_success(LogIndex match, LogIndex prev, uint64_t round, Time sent_at);
  void on_snapshot_request(NodeId from, SnapshotRequest& request);
  void on_snapshot_installed(const SnapshotInstalled& installed);
  bool may_acknowledge() const;
  void maybe_acknowledge_synced();
  bool ends_postponement(const Received& received);
  void update_repair_index(NodeId from, const AppendRequest& request);
  void maybe_complete_repair();
  void on_committed(const Committed& committed);
  void advance_commit(LogIndex index);

  // ---- What a leader does, defined in leader.cpp
  void on_propose(Propose& propose);
  void on_transfer(const Transfer& transfer);
  void maybe_hand_over();
  void advance_transfer();
  bool is_nearly_caught_up(const Progress& progress) const;
  bool is_silent(const Progress& progress) const;
  bool is_catching_up(const Progress& progress) const;
  const Progress* best_successor() const;
  void on_change_members(const ChangeMembers& change);
  void append_members(const Members& members);
  void advance_members_change();
  void update_followers(Time loss_known_at);
  void on_read_request(const ReadRequest& request);
  void on_append_reply(NodeId from, const AppendReply& reply);
  void on_snapshot_reply(NodeId from, const SnapshotReply& reply);
  Progress* record_reply(NodeId from, Term term, uint64_t round, Time sent_at);
  void on_append_success(Progress& progress, const AppendReply& reply);
  void on_append_refusal(Progress& progress, const AppendReply& reply);
  void pause_for_full_disk(Progress& progress);
  bool is_plausible(const AppendReply& reply) const;
  bool is_from_before_loss(Progress& progress, const AppendReply& reply);
  bool detect_lost_entries(Progress& progress, const AppendReply& reply);
  void on_repair_changed(Progress& progress, const AppendReply& reply);
  void confirm_repairs();
  void append_to_log(EntryType type, Bytes data);
  void replicate();
  void replicate_to(Progress& progress, bool heartbeat_due);
  void send_heartbeat(Progress& progress);
  bool should_defer_entries(Progress& progress, bool heartbeat_due);
  void send_append(Progress& progress, LogIndex prev, bool with_entries);
  void send_snapshot_piece(Progress& progress);
  void maybe_commit();
  void choose_deferred_followers();
  void confirm_reads();
  void fail_reads();
  Duration longest_lease() const;
  void check_quorum_contact();
  uint64_t round_confirmed() const;
  uint64_t round_confirmed_by_all_except(const Progress& progress) const;
  Time quorum_contact_at() const;
  LogTime log_time_now() const;
  // Returns the highest value that a quorum has reached. For example, if three nodes have the log
  // indexes 9, 7 and 4, the result is 7.
  // - `own`: the leader's value.
  // - `least`: the lowest possible value, used for followers that must not count because their log
  //   is damaged.
  // - `get`: returns a follower's value.
  template <class Value, class Get>
  Value quorum_value(Value own, Value least, Get get) const;

  RaftConfig config_;  // only set_seed() changes it
  Time now_;
  // Points to the `out` argument of step() while that function runs. Null at all other times.
  Output* out_ = nullptr;

  // ---- State that every role has
  HardState hard_state_;
  Log log_;
  // The highest index that this node knows to be committed. It never decreases.
  LogIndex commit_index_;
  std::optional<SnapshotId> snapshot_;
  // The newest committed list of members, followed by any lists that are not committed yet, in log
  // order. The vector is never empty. This node uses the last list.
  std::vector<MembersAt> members_history_;
  Role role_ = Role::kFollower;
  // The leader of the current term. kNoNode: this node does not know it.
  NodeId leader_;
  // The time at which we last received an AppendRequest or a SnapshotRequest from the current
  // leader. Has no meaning if leader_ is kNoNode.
  Time leader_heard_at_;
  Time election_deadline_;
  // Times the answers that complete a quorum: those to requests for votes, and to a leader.
  Patience answers_{config_.election_timeout_min};
  // An attacker could send huge terms to make the term counter overflow. So after one very large
  // increase of its term, the node refuses another for an election timeout. This is when that pause
  // ends.
  Time next_term_jump_at_ = Time::min();
  // Counts how often this node has restarted its election timer in the current term. The count goes
  // into the pseudo-random length of the timeout, so that the length differs each time.
  uint64_t election_attempt_ = 0;
  // When this node learns that the leader has crashed, there is no point in waiting a full election
  // timeout. So its next few election attempts use a much shorter timeout. This counts the
  // remaining attempts.
  int quick_elections_left_ = 0;
  // The candidates and leaders that have had their turn, and whether they still wait for this node
  // to ask for pre-votes.
  std::vector<NodeId> tried_nodes_;
  bool do_tried_nodes_wait_ = false;
  // True if it has refused a candidate for its log since it last knew a leader, or campaigned.
  bool has_refused_older_log_ = false;
  // True: the storage has no room for new entries (see StorageFull).
  bool disk_full_ = false;
  bool is_outvoted_ = false;
  uint64_t priority_;
  // Until this time, this node has the lowest priority. See also proves_links().
  Time stands_back_until_ = Time::min();
  bool must_prove_links_ = false;

  // The changes that Raft has not yet asked the caller to write to disk. `hard_state` starts as
  // true, to save the term and vote again at startup. The previous process may have written them
  // but crashed before syncing them to disk.
  Output::Persist next_persist_{.hard_state = true};
  // The number of the newest persist request (see Output::persist).
  uint64_t persist_number_ = 0;
  // The disk writes that are still in progress, oldest first.
  std::deque<PendingWrite> pending_writes_;
  // Since when the pending writes have made no progress, and how long that may last.
  Time disk_busy_since_;
  Patience disk_patience_{config_.election_timeout_min};
  // Disk writes take time, so the disk can be behind the state in memory. These fields say what is
  // safely on disk: the last log index, and the term and vote.
  LogIndex durable_index_;
  HardState durable_hard_state_;

  // While this node repairs its damaged log: an id that distinguishes this repair from earlier
  // ones. 0 if the log needs no repair.
  uint64_t repair_id_;
  // This node's damaged log counts as repaired once all entries up to this index are on disk. 0
  // until the current leader tells us the index. Used only during a repair.
  LogIndex repair_index_;
  // Set while the repair is postponed: the newest term whose leader this node has heard, and when
  // that leader has sent the first of these messages, by its own clock.
  struct PostponedRepair {
    Term term;
    Time first_sent_at;
  };
  std::optional<PostponedRepair> postponed_repair_;

  // An old leader may keep answering reads until this time, without noticing that it was replaced.
  // A new leader must commit nothing until then, or those reads would be stale.
  Time leases_end_at_ = Time::min();

  // ---- State of a follower

  // This node's log is known to match the current leader's log up to this index. 0: not known.
  LogIndex verified_index_;
  // Set while this follower owes the leader an acknowledgement for entries that are not on disk
  // yet. Holds the heartbeat number and the send time that the acknowledgement must repeat.
  std::optional<RequestStamp> pending_ack_;
  // The last leader that sent us data contradicting our committed entries. We ignore its messages
  // until distrusted_until_.
  NodeId distrusted_;
  Time distrusted_until_ = Time::min();
  // When this follower tests its leader, unless an answer arrives. kNever if it awaits none.
  Time test_due_at_ = kNever;
  // The tests since the last answer in this term.
  uint64_t test_count_ = 0;
  // What this node, and what others that ask for pre-votes, have forwarded at once.
  RecentSize forwarded_;
  RecentSize forwarded_by_others_;
  // See AppendRequest::releases.
  bool is_released_ = false;
  // The heartbeat number and the send time of the leader's newest SnapshotRequest. The reply must
  // repeat them, so we keep them until the snapshot is installed.
  RequestStamp snapshot_stamp_;

  // For candidates: the nodes that have granted their vote. A candidate adds itself as soon as its
  // own vote is durable.
  std::vector<NodeId> votes_;
  // The nodes that would vote for this node in the next term. Empty unless it is asking them.
  std::vector<NodeId> pre_votes_;
  // Since when it has been asking. An older answer may be from before the voter had a leader.
  Time asks_since_;

  // ---- State of a leader

  // What this node needs to remember only as the leader. Empty while it does not lead.
  std::optional<Leadership> leadership_;
  // A leader tries to hand leadership over to a follower with a higher priority. Each attempt
  // blocks writes, so the leader waits between attempts. These two fields say when the wait ends
  // and how long it is. They keep their values when this node steps down.
  Time next_handover_at_;
  Duration handover_backoff_{};
};

// Sees each step of a Raft, before its caller acts on the output.
class RaftObserver {
 public:
  virtual ~RaftObserver() = default;
  virtual void before_raft_step(const Raft& raft, Time now, std::span<const Input> inputs) = 0;
  virtual void after_raft_step(const Raft& raft, const Output& output) = 0;
};

}  // namespace tally
