// Leadership holds everything that a node remembers only while it leads. Raft destroys this object
// when the node steps down, so nothing is left over when it leads again.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "core/feature_level.h"
#include "core/types.h"
#include "core/wire/entry.h"

namespace tally {

struct Leadership {
  // What a leader knows about one follower (thesis §3.5, §10.2.1).
  struct Progress {
    NodeId id;
    enum class State : uint8_t {
      // The leader does not know yet up to which entry the follower's log is equal to its own. To
      // find out, it sends one append at a time, and waits for the answer.
      kProbe,
      // The normal state: the leader has found the point up to which the follower's log matches its
      // own. It sends the entries after this point without waiting for the answers to earlier ones.
      kPipeline,
      // The follower needs entries that compaction has removed from the leader's log. The leader
      // sends its snapshot instead, one piece at a time.
      kSnapshot,
    } state = State::kProbe;
    // The follower durably holds the leader's log up to this index. Within a term, the index never
    // decreases, with one exception: if the follower has lost entries, it is reset to 0.
    LogIndex match_index;
    // The next entry to send. Always above match_index.
    LogIndex next_index;
    // True if the leader has sent a probe to find where the follower's log matches its own, and has
    // no answer yet. Meanwhile, it sends only heartbeats.
    bool probe_outstanding = false;
    // For each append that the follower has not acknowledged yet: the index of its last entry. Used
    // only in the state kPipeline, in which the leader sends appends without waiting for answers.
    std::deque<LogIndex> inflight;
    // When the leader last sent log entries to this follower. Used only in the state kPipeline.
    Time appended_at;
    // When match_index last increased. If the follower rejects a message that we sent before this
    // time, the rejection may just be outdated, and does not prove data loss.
    Time match_advanced_at;
    // When an answer last showed that the follower has all entries, or that entries arrive there,
    // even if its disk has not synced them yet.
    Time fed_at;
    // The time at which normal replication (kPipeline) began for this follower. It lets the leader
    // ignore late rejections of messages that were sent before then.
    Time pipeline_since;
    // True if the leader did not need this follower for the last commit. The follower then gets new
    // entries in slightly delayed batches, so it syncs its disk less often.
    bool deferred = false;
    // The leader sometimes collects new entries for a follower, to send them together. They must
    // not wait too long, so it sends them by this time at the latest. kNever if no entries are
    // waiting.
    Time entries_due_at = kNever;
    // Used only in the state kSnapshot: the snapshot that the leader is sending to this follower.
    SnapshotId snapshot_id;
    // Used only in the state kSnapshot. The snapshot is sent in numbered pieces, and this is the
    // piece that the follower needs next.
    uint64_t next_piece = 0;
    // When the leader most recently sent a piece of its snapshot to this follower, or kNever if no
    // piece is waiting for an answer. Used only in the state kSnapshot.
    Time piece_sent_at = kNever;
    // When the leader began to send the piece `next_piece`.
    Time piece_begun_at;
    // True once this follower has needed a snapshot from this leader.
    bool needed_snapshot = false;
    // Before it serves a read, the leader checks that it still leads by sending a numbered
    // heartbeat. Each follower repeats the number in its answer. This is the highest number that
    // this follower has sent back.
    uint64_t round_acknowledged = 0;
    // The send time of the newest message that the follower has answered, by the leader's clock.
    // For example, if a heartbeat is sent at 10 ms and its answer arrives at 12 ms, this is 10 ms.
    Time contact_at;
    // When the answer to that message arrived. For a distant follower, this is much later.
    Time heard_at;
    // True once the follower has answered this leader at least once. Before that, the time of the
    // last contact (contact_at) is only a placeholder.
    bool has_answered = false;
    // When the leader last learned that this follower had crashed or exited. Time::min() if that
    // has never happened.
    Time gone_at = Time::min();
    // True if the follower's latest reply said that its disk is full, so it cannot accept new
    // entries.
    bool full = false;
    // The priority of the follower, according to its newest answer. If it is higher than the
    // leader's own priority, the leader hands leadership over.
    uint64_t priority = 0;
    // The newest feature level that the follower knows, according to its newest AppendReply. Empty
    // before the first.
    std::optional<FeatureLevel> feature_level;
    // While the follower repairs its damaged log: the id that distinguishes this repair from
    // earlier ones. Otherwise 0. A follower under repair does not count towards any quorum.
    uint64_t repair = 0;
    // True if the follower's log is damaged, and the follower has also forgotten its term and its
    // vote.
    bool votes_lost = false;
    // The time when the leader last noticed that this follower had lost entries, for example
    // through disk damage. Replies to messages sent before then are ignored, because they may
    // acknowledge lost entries.
    Time loss_known_at = Time::min();
    // Before we tell a damaged follower which entries it needs, a quorum must answer the heartbeat
    // with this number. This proves that we are still the leader, and so know all committed
    // entries.
    uint64_t repair_round = 0;
    // The damaged follower must get back all entries up to this index. The index is at least as
    // high as our commit index was when we learned of the damage. We send it only after a quorum
    // has confirmed that we still lead, because a newer leader might have committed more.
    LogIndex unconfirmed_repair_index;
    // To repair its damaged log, the follower must fetch and save all entries up to this index. 0
    // means that the index is not known yet.
    LogIndex repair_index;
  };
  // A read that waits until a quorum has confirmed that this node still leads.
  struct PendingRead {
    uint64_t context;
    // The state machine must apply the log up to this index before the read is answered.
    LogIndex index;
    // The heartbeat number that this read is waiting for. The read can proceed once a quorum has
    // answered a heartbeat with this number.
    uint64_t round;
  };

  // Returns the follower with this id, or null if there is none.
  const Progress* find(NodeId id) const {
    for (const Progress& progress : followers) {
      if (progress.id == id) return &progress;
    }
    return nullptr;
  }
  Progress* find(NodeId id) { return const_cast<Progress*>(std::as_const(*this).find(id)); }

  // To check that it still leads, the leader sends a numbered round of heartbeats. This function
  // schedules a round and returns its number. If a round is already waiting to be sent, no second
  // one is needed.
  uint64_t begin_read_round() {
    if (!read_round_unsent) ++read_round;
    read_round_unsent = true;
    return read_round;
  }

  std::vector<Progress> followers;
  // The send time of the newest message whose answers this leader has timed.
  Time measured_contact_at;
  // The followers have committed `outrun_index` at the time `outrun_at`, without the leader's disk.
  // Without meaning once that entry is durable on the leader.
  LogIndex outrun_index;
  Time outrun_at;
  // When this leader last committed an entry, or had none to commit.
  Time commit_awaited_since;
  // True while that is so long ago that it releases its followers.
  bool is_stalled = false;
  // When another node last asked this leader for a pre-vote.
  Time challenged_at = Time::min();
  // When the next heartbeat must be sent to all followers.
  Time heartbeat_due_at;
  // The index of the no-op entry that this leader appended at the beginning of its term. Until this
  // entry is committed, the leader does not know which older entries are committed.
  LogIndex term_start_index;
  // With leases, the old leader may keep answering reads for a while after it was replaced. If the
  // new leader committed a write now, those reads would miss it. So the new leader commits nothing
  // before this time (Time::min(): no wait).
  Time no_commit_before = Time::min();

  // The number of the newest round of heartbeats. Followers copy the number into their answers.
  //
  // Before the leader answers a read, it begins a new round and waits for a quorum to answer it.
  // This proves that no other leader has replaced it (thesis §6.4).
  uint64_t read_round = 0;
  // True if the leader has just begun a new round of heartbeats (see read_round) to check that it
  // still leads. The leader must then send a heartbeat to every follower at once.
  bool read_round_unsent = false;
  std::deque<PendingRead> pending_reads;

  // The follower to which leadership is being handed over. kNoNode: no transfer is under way.
  NodeId transfer_to;
  // The deadline for a transfer of leadership. If the follower `transfer_to` has not taken over by
  // then, the leader cancels the transfer and accepts proposals again.
  Time transfer_deadline;
  // True once the leader has asked the chosen follower (`transfer_to`) to start an election.
  bool transfer_sent = false;
  // True once this leader has asked a follower to take over. It must then stop using its lease,
  // because the new leader may commit at once.
  bool lease_given_up = false;

  // The leader computes the timestamps of new entries from these two values. log_time_base is the
  // timestamp of the last log entry when this node was elected. elected_at is the time of the
  // election on this node's clock. For example, an entry that is appended 5 seconds after the
  // election gets the timestamp log_time_base + 5 seconds.
  LogTime log_time_base;
  Time elected_at;
};

}  // namespace tally
