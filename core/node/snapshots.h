// Snapshots is the part of a node that:
// - takes snapshots of the node's state, while the node continues to apply log entries
// - decides how much of the log can then be deleted, and makes room on a full disk
// - sends snapshots to followers piece by piece, and receives them from the leader
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>

#include "core/node/parts.h"
#include "core/session/snapshot.h"

namespace tally {

class Snapshots {
 public:
  // REQUIRES: `node` outlives this object.
  explicit Snapshots(NodeParts& node) : node_(node) {}

  // Loads the snapshot that the storage has found on disk, if there is one. Returns an error
  // message if it cannot be loaded, and otherwise an empty string.
  std::string load(const Recovered& recovered);
  // Schedules the next snapshot for `now` + snapshot_interval, unless it is already due earlier.
  // Call this at startup, and whenever snapshot_interval changes.
  void schedule_next(Time now);
  // Asks for a new snapshot, which the node begins as soon as possible.
  void request() { requested_ = true; }
  bool reads_state() const { return encoder_ || export_; }

  // ---- Exports. See Node::begin_export().
  bool begin_export(size_t piece_bytes);
  SnapshotEncoder* export_encoder() { return export_ ? &*export_ : nullptr; }
  void end_export() { export_.reset(); }

  // ---- Results of the storage. See StorageClient.
  void on_written(bool ok, const std::string& error);
  void on_read(const SnapshotId& id, uint64_t piece, const std::string& data);

  // ---- Before a Raft step

  // If the disk is nearly full, tries to free space by deleting old log entries.
  // Tells Raft when the disk fills up or has room again.
  void make_room(Time now);
  // Does the next step of the snapshot that is being written, or begins a new snapshot if one is
  // due. Also tells Raft when a snapshot has become durable.
  void advance(Time now);

  // ---- After a Raft step

  // Call this when Raft has installed a snapshot from the leader. Replaces the content of the state
  // machine with the content of this snapshot.
  void restore();
  // Call this when the state machine has applied a log entry. `data_bytes` is the size of the data
  // in the entry. When these sizes add up to snapshot_log_bytes, the node takes the next snapshot.
  void on_applied(size_t data_bytes) { applied_bytes_ += data_bytes; }
  // Snapshots travel between nodes in pieces. Raft does no disk I/O itself, so it only lists in
  // `output` which pieces to send and which have arrived. This function does the work: it reads and
  // sends the outgoing pieces, and writes the incoming pieces to the disk.
  void handle_pieces(Output& output);

  // Returns when make_room() and advance() must be called again.
  Time deadline(Time now) const;

  // See Node::check_invariants().
  void check_invariants() const;

 private:
  // The progress of the snapshot that is being written. There is only one at a time: either this
  // node's own, or one that is arriving from the leader.
  enum class Phase : uint8_t {
    // There is no unfinished snapshot.
    kNone,
    // The node is waiting for the next piece of the snapshot. The piece comes either from the
    // node's own state machine or from the leader.
    kCollecting,
    // The storage is writing a piece.
    kWriting,
    // The storage has all pieces, and completes the snapshot.
    kFinishing,
    // This follower has stored the leader's snapshot durably. The next call of Raft::step() will
    // install it.
    kInstalling,
  };
  // A snapshot that is arriving from the leader.
  struct Incoming {
    Incoming(const SnapshotId& wanted, const StateMachine& machine) : id(wanted), loader(machine) {}

    SnapshotId id;
    // The number of the piece that this node needs next.
    uint64_t next_piece = 0;
    // The hash of all pieces of the snapshot that have arrived so far. After the last piece, it
    // must equal `id.hash`, which is the leader's hash of the whole snapshot.
    uint64_t hash = 0;
    // These three fields are copied from the leader's latest snapshot message. Our reply echoes
    // them, so that the leader knows which message we are answering.
    Term term;
    uint64_t round = 0;
    Time sent_at;
    // Holds the content of the snapshot, as far as it has arrived from the leader.
    SnapshotLoader loader;
  };
  // A piece of a snapshot that the storage is reading, and the follower to which it will be sent.
  struct PieceRead {
    NodeId to;
    SnapshotRequest request;
  };

  // Returns true while we are waiting for the storage to complete a snapshot write.
  bool is_storage_busy() const {
    return (phase_ == Phase::kWriting || phase_ == Phase::kFinishing) && !write_result_;
  }
  void drop();

  void maybe_compact_log();
  LogIndex log_base_after(LogIndex last) const;
  LogIndex base_for_catching_up(LogIndex base) const;

  void maybe_begin(Time now);
  bool is_encoding_state() const { return phase_ == Phase::kCollecting && !incoming_; }
  void encode_state();
  void on_own_snapshot_written();

  void receive_piece(SnapshotRequest&& request);
  void reply_to_piece(const SnapshotId& id, Term term, uint64_t next_piece, uint64_t round,
                      Time sent_at);
  void on_incoming_written();

  NodeParts& node_;

  Phase phase_ = Phase::kNone;
  // The storage writes snapshots in the background. When a write finishes, its result is saved
  // here: true for success, false for failure. advance() later acts on the result and clears this
  // field.
  std::optional<bool> write_result_;
  // While the node takes a snapshot, this object turns the node's state into snapshot pieces. It is
  // reset to nullopt after the last piece.
  std::optional<SnapshotEncoder> encoder_;
  // The node writes its own snapshot one piece at a time. Allocating memory for each piece would be
  // wasteful, so all pieces use this buffer.
  std::string own_piece_;
  std::optional<Incoming> incoming_;
  // The state can have only one encoder, so this one and encoder_ exclude each other.
  std::optional<SnapshotEncoder> export_;
  std::deque<PieceRead> piece_reads_;  // oldest first; reads usually complete in this order

  // ---- When to take the next snapshot
  bool requested_ = false;
  // True: the newest snapshot cannot be read, so a new one must replace it.
  bool unreadable_ = false;
  // The total size of the data in all entries that were applied since the last snapshot began.
  uint64_t applied_bytes_ = 0;
  // How far the log had been applied when the node last tried to take a snapshot. Used to avoid
  // saving the same state twice.
  LogIndex last_attempt_index_;
  Time due_at_ = kNever;

  // ---- Handling a full disk

  // True if the disk was full when this node last checked. Whenever this value changes, the node
  // tells Raft.
  bool disk_full_ = false;
  // Used only while the disk is full: the time at which make_room() checks again whether the disk
  // has room.
  Time disk_check_due_at_;
  // Used only while the disk is full: when to take the next snapshot. A new snapshot can free disk
  // space, because the log entries that the snapshot covers can then be deleted.
  Time full_disk_snapshot_at_;
};

}  // namespace tally
