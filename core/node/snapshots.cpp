#include "core/node/snapshots.h"

#include <algorithm>
#include <utility>

#include "core/check.h"

namespace tally {
namespace {

// Roughly how many bytes of a snapshot the node reads from the state machine at a time. The number
// is small, so that the node can serve clients in between.
constexpr size_t kEncodeStepBytes = 2 << 10;
// While its disk is full, a node keeps taking snapshots so that it can delete old log entries. This
// is the pause between them, as a multiple of election_timeout_min.
constexpr int64_t kFullDiskSnapshotTimeouts = 10;

}  // namespace

// The storage has already checked the snapshot for damage. So if loading fails here, the snapshot
// must have been written by a different release of Tally.
std::string Snapshots::load(const Recovered& recovered) {
  if (!recovered.snapshot) return {};
  SnapshotLoader loader(node_.state.machine());
  for (const std::string& piece : recovered.pieces) {
    std::string error = loader.add(piece);
    if (!error.empty()) return error;
  }
  if (!loader.is_complete()) return "it is incomplete";
  if (loader.applied_index() != recovered.snapshot->last.index) {
    return fmt::format("it contains the state after entry {} instead",
                       loader.applied_index().value());
  }
  node_.state = loader.take_state();
  last_attempt_index_ = node_.state.applied_index();
  return {};
}

void Snapshots::schedule_next(Time now) {
  due_at_ = std::min(due_at_, now + node_.config.snapshot_interval);
}

void Snapshots::on_written(bool ok, const std::string& error) {
  CHECK(is_storage_busy());
  write_result_ = ok;
  if (!ok) node_.message = error;
}

void Snapshots::advance(Time now) {
  // Drop an unfinished snapshot from the leader if this node has committed all entries that the
  // snapshot covers. The snapshot is then no longer needed.
  if (incoming_ && incoming_->id.last.index <= node_.raft->commit_index() && !is_storage_busy()) {
    node_.note(NoteKind::snapshot_abandoned, kNoNode, incoming_->id.last.index.value(),
               node_.raft->commit_index().value());
    drop();
  }
  if (write_result_) {
    const bool ok = *write_result_;
    write_result_.reset();
    if (!ok) {
      // The storage could not write the snapshot, so give it up. Nothing is lost, because the log
      // and the previous snapshot are unchanged.
      node_.note(NoteKind::snapshot_failed);
      drop();
    } else if (incoming_) {
      on_incoming_written();
    } else {
      on_own_snapshot_written();
    }
  }
  if (is_encoding_state()) encode_state();
  maybe_compact_log();
  maybe_begin(now);
}

// Abandons the unfinished snapshot. The data that was already written stays in the storage until
// the node begins another snapshot.
void Snapshots::drop() {
  phase_ = Phase::kNone;
  write_result_.reset();
  encoder_.reset();
  incoming_.reset();
}

Time Snapshots::deadline(Time now) const {
  if (is_encoding_state()) return now;
  Time deadline = kNever;
  // Wake up when the next snapshot is due, but only if that time is in the future. A past deadline
  // would cause a busy loop. An overdue snapshot is waiting for another event, such as the end of
  // an earlier snapshot, and that event wakes the node.
  if (due_at_ > now) deadline = due_at_;
  if (node_.storage.is_full()) deadline = std::min(deadline, std::max(disk_check_due_at_, now));
  return deadline;
}

// ---- Deleting old log entries

// Tells Raft and the storage how much of the log they can delete, once a new snapshot is durable.
void Snapshots::maybe_compact_log() {
  const std::optional<SnapshotId>& stored = node_.storage.snapshot();
  // Do nothing if there is no snapshot on disk, or if the snapshot is ahead of the state machine.
  // The latter happens when the leader has sent us a snapshot that we have not loaded yet.
  if (!stored || stored->last.index > node_.state.applied_index()) return;
  if (node_.raft->snapshot() && node_.raft->snapshot()->last.index >= stored->last.index) return;
  const LogIndex base = log_base_after(stored->last.index);
  CHECK(base >= node_.raft->log().base_index());
  node_.inputs.emplace_back(SnapshotSaved{*stored, base});
  node_.storage.compact(base);
}

// Decides how much of the log to delete after a snapshot up to index `last`. All entries up to the
// returned index can go.
LogIndex Snapshots::log_base_after(LogIndex last) const {
  const Log& log = node_.raft->log();
  LogIndex base = std::min(last, node_.raft->durable_index());
  if (base <= log.base_index()) return log.base_index();
  // Do not delete all the entries that the snapshot replaces. Keep the newest ones, so that a
  // follower that is only slightly behind can catch up from the log instead of needing the whole
  // snapshot.
  uint64_t kept_bytes = 0;
  const LogIndex catch_up_base = base_for_catching_up(base);
  while (base > log.base_index()) {
    kept_bytes += log.at(base).data.size();
    if (kept_bytes > node_.config.kept_log_bytes) break;
    base = base - 1;
  }
  return std::min(base, catch_up_base);
}

// A follower that has got a snapshot lacks all entries that were written while it travelled. If
// they were deleted, it would need the next snapshot, and so on for ever. Returns how much of the
// log up to `base` can go without that, or `base` if too much would have to stay.
LogIndex Snapshots::base_for_catching_up(LogIndex base) const {
  const Log& log = node_.raft->log();
  const LogIndex needed = node_.raft->catch_up_index();
  if (needed >= base || needed < log.base_index()) return base;
  uint64_t bytes = 0;
  for (LogIndex i = needed + 1; i <= base; ++i) bytes += log.at(i).data.size();
  return bytes <= node_.config.catch_up_log_bytes ? needed : base;
}

// Frees space when the disk is nearly full, by deleting from disk all log entries that are in the
// snapshot. This includes the entries that are normally kept for slow followers. The node can still
// send those from memory until it restarts.
void Snapshots::make_room(Time now) {
  const bool is_full = node_.storage.is_full();
  const std::optional<SnapshotId>& stored = node_.raft->snapshot();
  if (stored && node_.storage.scarce_files_between(LogIndex(0), stored->last.index) > 0) {
    node_.storage.compact(stored->last.index);
  }
  if (!is_full && !disk_full_) return;
  if (is_full && now >= disk_check_due_at_) {
    disk_check_due_at_ = now + node_.config.raft.heartbeat_interval;
    node_.storage.retry_if_room();
  }
  if (node_.storage.is_full() == disk_full_) return;
  disk_full_ = !disk_full_;
  full_disk_snapshot_at_ = now;
  node_.note(disk_full_ ? NoteKind::disk_full : NoteKind::disk_has_room);
  node_.inputs.emplace_back(StorageFull{disk_full_});
}

// ---- Snapshots of this node's own state

void Snapshots::maybe_begin(Time now) {
  if (node_.state.is_within_entry()) return;
  const LogIndex applied = node_.state.applied_index();
  const bool frees_segment = node_.storage.scarce_files_between(last_attempt_index_, applied) > 0;
  const bool to_free_space = frees_segment || (disk_full_ && now >= full_disk_snapshot_at_);
  const bool due = to_free_space || requested_ || unreadable_ || now >= due_at_ ||
                   applied_bytes_ >= node_.config.snapshot_log_bytes;
  if (!due || phase_ != Phase::kNone || export_) return;
  // Wait until the log is on disk. If a crash left a snapshot without a log, the node would believe
  // that its log was lost.
  const bool has_log = node_.raft->durable_index() > LogIndex(0) ||
                       node_.storage.scarce_files_between(LogIndex(0), applied) > 0;
  if (!has_log) return;
  // Do not replace the current snapshot while a follower is downloading it, unless the snapshot is
  // unreadable and so of no use to the follower.
  const bool replace_unreadable = std::exchange(unreadable_, false);
  // The log grows while the node waits, so the wait has a limit.
  const bool may_wait = applied_bytes_ <= node_.config.catch_up_log_bytes;
  if (!replace_unreadable && may_wait && node_.raft->is_sending_snapshot()) return;
  requested_ = false;
  due_at_ = now + node_.config.snapshot_interval;
  full_disk_snapshot_at_ = now + kFullDiskSnapshotTimeouts * node_.config.raft.election_timeout_min;
  applied_bytes_ = 0;
  const std::optional<SnapshotId>& old = node_.storage.snapshot();
  const LogIndex old_index = old ? old->last.index : LogIndex(0);
  if (applied < old_index) return;
  if (replace_unreadable) node_.note(NoteKind::snapshot_unreadable, kNoNode, old_index.value());
  if (!replace_unreadable && applied == old_index) return;
  // Do not try twice to take a snapshot of the same state, with two exceptions. The first snapshot
  // may have become unreadable. Or it did not fit on a full disk, and may fit now.
  if (!replace_unreadable && !to_free_space && applied <= last_attempt_index_) return;
  last_attempt_index_ = applied;
  node_.note(NoteKind::snapshot_begun, kNoNode, applied.value());
  phase_ = Phase::kCollecting;
  encoder_.emplace(node_.state, node_.config.snapshot_piece_bytes);
  node_.storage.begin_snapshot(node_.raft->log().mark_at(applied));
  encode_state();
}

// Copying the whole state into a snapshot at once would block the node. So each call copies only a
// little into a buffer. When the buffer holds a full piece of the snapshot, the storage writes it.
void Snapshots::encode_state() {
  CHECK(encoder_ && phase_ == Phase::kCollecting);
  if (!encoder_->encode_some(kEncodeStepBytes)) return;
  if (encoder_->take_piece(own_piece_)) encoder_.reset();
  phase_ = Phase::kWriting;
  node_.storage.write_piece(own_piece_);
}

void Snapshots::on_own_snapshot_written() {
  if (phase_ == Phase::kFinishing) {
    phase_ = Phase::kNone;
  } else if (encoder_) {
    phase_ = Phase::kCollecting;
  } else {
    phase_ = Phase::kFinishing;
    node_.storage.finish_snapshot();
  }
}

bool Snapshots::begin_export(size_t piece_bytes) {
  if (encoder_ || export_ || node_.state.is_within_entry()) return false;
  export_.emplace(node_.state, piece_bytes);
  return true;
}

// ---- Sending pieces to a follower

void Snapshots::on_read(const SnapshotId& id, uint64_t piece, const std::string& data) {
  const auto found = std::find_if(
      piece_reads_.begin(), piece_reads_.end(),
      [&](const PieceRead& read) { return read.request.id == id && read.request.piece == piece; });
  if (found == piece_reads_.end()) return;
  // If we failed to read our latest snapshot (`data` is empty), mark it as unreadable, so that the
  // node takes a new one.
  if (data.empty() && node_.storage.snapshot() == id) unreadable_ = true;
  if (!data.empty()) {
    found->request.data = Bytes(data);
    node_.send(endpoint_of(found->to), std::move(found->request));
  }
  piece_reads_.erase(found);
}

void Snapshots::handle_pieces(Output& output) {
  if (node_.raft->is_outvoted()) output.snapshot_sends.clear();  // its state must not spread
  for (Output::SnapshotSend& send : output.snapshot_sends) {
    const SnapshotRequest& request = send.request;
    node_.storage.read_piece(request.id, request.piece);
    piece_reads_.push_back({send.to, std::move(send.request)});
  }
  for (SnapshotRequest& request : output.snapshot_pieces) receive_piece(std::move(request));
}

// ---- Receiving a snapshot from the leader

void Snapshots::receive_piece(SnapshotRequest&& request) {
  // On a full disk, the node's own snapshot comes first. But after a restart, the node may not know
  // that any of its entries are committed, and then only the leader's snapshot can make room.
  if (node_.storage.is_full() && phase_ != Phase::kNone && !incoming_) return;
  // A new node has no log until its first write is durable. If a crash left a snapshot without a
  // log, the node would believe that its log was lost.
  if (node_.raft->durable_index() == LogIndex(0) && !node_.raft->is_term_durable()) return;
  // Ignore the snapshot if this node has already committed everything in it. Raft made the same
  // check when the request arrived, but the commit index may have grown since then.
  if (request.id.last.index <= node_.raft->commit_index()) return;
  // Ignore the piece if this node is not waiting for one: either it is still storing the previous
  // piece, or it already has them all. It asks the leader for the next piece when it is ready.
  if (incoming_ && phase_ != Phase::kCollecting) return;
  // Only one snapshot is written at a time. So a new one from the leader replaces any unfinished
  // snapshot, including this node's own.
  if (request.piece == 0 && (!incoming_ || incoming_->id != request.id)) {
    drop();
    phase_ = Phase::kCollecting;
    incoming_.emplace(request.id, node_.state.machine());
    node_.storage.begin_snapshot(request.id.last);
  }
  const bool is_same_snapshot = incoming_ && incoming_->id == request.id;
  if (!is_same_snapshot || incoming_->next_piece != request.piece) {
    const uint64_t next_piece = is_same_snapshot ? incoming_->next_piece : 0;
    if (next_piece > 0) {
      node_.note(NoteKind::snapshot_resumed, kNoNode, next_piece, request.id.piece_count);
    }
    reply_to_piece(request.id, request.term, next_piece, request.round, request.sent_at);
    return;
  }
  const std::string error = incoming_->loader.add(request.data.view());
  if (!error.empty()) {
    node_.obstacle = fmt::format("the leader's snapshot up to entry {} cannot be loaded: {}",
                                 request.id.last.index.value(), error);
    drop();
    return;
  }
  incoming_->hash = snapshot_hash(incoming_->hash, request.data.view());
  incoming_->term = request.term;
  incoming_->round = request.round;
  incoming_->sent_at = request.sent_at;
  phase_ = Phase::kWriting;
  node_.storage.write_piece(request.data.view());
}

// Tells the leader which piece of its snapshot this node needs next. If this reply is lost, the
// leader sends the previous piece again.
void Snapshots::reply_to_piece(const SnapshotId& id, Term term, uint64_t next_piece, uint64_t round,
                               Time sent_at) {
  const Raft& raft = *node_.raft;
  const std::optional<SnapshotReply> reply = raft.reply_to_piece(
      {.term = term, .id = id, .next_piece = next_piece, .round = round, .sent_at = sent_at});
  if (reply) node_.send(endpoint_of(raft.leader()), *reply);
}

void Snapshots::on_incoming_written() {
  CHECK(phase_ == Phase::kWriting || phase_ == Phase::kFinishing);
  Incoming& incoming = *incoming_;
  if (phase_ == Phase::kFinishing) {
    phase_ = Phase::kInstalling;
    node_.inputs.emplace_back(SnapshotInstalled{incoming.id, incoming.loader.members()});
    return;
  }
  if (++incoming.next_piece < incoming.id.piece_count) {
    phase_ = Phase::kCollecting;
    reply_to_piece(incoming.id, incoming.term, incoming.next_piece, incoming.round,
                   incoming.sent_at);
    return;
  }
  // Guard against a forged snapshot: it must be complete, and have the hash and the last index that
  // the leader announced. (Checksums have already caught accidental damage.)
  const bool valid = incoming.loader.is_complete() && incoming.hash == incoming.id.hash &&
                     incoming.loader.applied_index() == incoming.id.last.index;
  if (!valid) {
    node_.note(NoteKind::impossible_snapshot, node_.raft->leader(), incoming.id.last.index.value());
    drop();
    return;
  }
  phase_ = Phase::kFinishing;
  node_.storage.finish_snapshot();
}

void Snapshots::restore() {
  CHECK(phase_ == Phase::kInstalling);
  export_.reset();
  node_.state = incoming_->loader.take_state();
  drop();
  last_attempt_index_ = node_.state.applied_index();
  applied_bytes_ = 0;
  node_.storage.compact(node_.raft->log().base_index());
}

}  // namespace tally
