#include "sim/tally/adversary/bare_node.h"

#include <algorithm>

#include "core/check.h"
#include "core/draw.h"

namespace tally::sim {

void BareNode::start(const RaftConfig& actual, Time now, bool postpones_repair) {
  CHECK(!is_up());
  Log log(disk.base, disk.entries);
  const LogIndex covered = disk.snapshot ? disk.snapshot->last.index : LogIndex(0);
  // The leader's snapshot has reached the disk, but the write that replaces the log has not.
  if (disk.snapshot && !log.contains(disk.snapshot->last)) {
    log.reset(disk.snapshot->last);
    disk.base = log.base();
    disk.entries.clear();
  }
  RaftConfig own = actual;
  own.seed = draw(config.seed, config.directory_id, ++start_count_);
  const uint64_t repair_id = disk.is_damaged ? start_count_ : 0;
  process_.emplace(Process{Raft(own, disk.hard_state, std::move(log), disk.snapshot, now, repair_id,
                                lemmas_.committed_members(covered))});
  if (postpones_repair && disk.is_damaged) raft().postpone_repair();
  raft().step(now, {}, output_);
  lemmas_.on_raft_start(raft());
  act_on_output();
}

void BareNode::crash(uint64_t part_count) {
  if (is_writing() && part_count > 0) make_durable(*process_->write, part_count - 1);
  process_.reset();
}

void BareNode::add(Input input) {
  if (const auto* storage = std::get_if<StorageFull>(&input)) process_->is_full = storage->full;
  process_->inputs.push_back(std::move(input));
}

void BareNode::step(Time now, const std::function<void(const Output&)>& on_output) {
  lemmas_.before_raft_step(raft(), now, process_->inputs);
  raft().step(now, process_->inputs, output_);
  process_->inputs.clear();
  if (on_output) on_output(output_);
  lemmas_.after_raft_step(raft(), output_);
  if (lemmas_.violation()) return;
  act_on_output();
  // The lemmas explain a violation better, so they come first.
  if (!lemmas_.violation()) raft().check_invariants();
}

void BareNode::act_on_output() {
  for (Envelope& envelope : output_.send_now) send(std::move(envelope));
  for (Envelope& envelope : output_.send_when_durable) {
    process_->held.emplace_back(output_.persist_number, std::move(envelope));
  }
  for (Output::SnapshotSend& piece : output_.snapshot_sends) {
    send({endpoint_of(config.id), endpoint_of(piece.to), std::move(piece.request)});
  }
  for (const SnapshotRequest& piece : output_.snapshot_pieces) receive_piece(piece);
  process_->next_write.merge(output_.persist);
  if (!is_writing() && !process_->next_write.empty()) begin_write();
  // The write for which a message waits may have ended just before this step.
  for (auto& held = process_->held; !held.empty() && !is_writing(); held.pop_front()) {
    CHECK(raft().durable_hard_state() == raft().hard_state());
    send(std::move(held.front().second));
  }
}

void BareNode::send(Envelope envelope) {
  lemmas_.check_promises(raft(), envelope);
  sent_.push_back(std::move(envelope));
}

void BareNode::begin_write() {
  const Output::Persist next = std::exchange(process_->next_write, {});
  const Log& log = raft().log();
  Write write{.number = output_.persist_number, .completes_repair = next.completes_repair};
  if (next.hard_state) write.hard_state = raft().hard_state();
  if (next.reset) write.reset = log.base();
  for (LogIndex i = next.first_index; i != LogIndex(0) && i <= log.last_index(); ++i) {
    write.entries.push_back(log.at(i));
  }
  process_->write = std::move(write);
}

void BareNode::make_durable(const Write& write, uint64_t entry_count) {
  if (write.hard_state) {
    disk.hard_state = *write.hard_state;
    lemmas_.on_durable(config.id, disk.hard_state);
  }
  if (write.reset) {
    disk.base = *write.reset;
    disk.entries.clear();
    lemmas_.on_durable_reset(config.id, disk.base.index);
  }
  if (write.completes_repair) disk.is_damaged = false;
  for (size_t i = 0; i < std::min<uint64_t>(entry_count, write.entries.size()); ++i) {
    const Entry& entry = write.entries[i];
    CHECK(entry.index > disk.base.index && entry.index <= disk.last_index() + 1,
          "the write of entry {} does not fit the log on the disk", entry.index.value());
    disk.entries.resize(entry.index - disk.base.index - 1);
    disk.entries.push_back(entry);
    lemmas_.on_durable_entry(config.id, entry.index, entry.term);
  }
}

void BareNode::finish_write() {
  CHECK(is_writing());
  make_durable(*process_->write, UINT64_MAX);
  const uint64_t number = std::exchange(process_->write, std::nullopt)->number;
  for (auto& held = process_->held; !held.empty() && held.front().first <= number;
       held.pop_front()) {
    send(std::move(held.front().second));
  }
  add(Synced{number});
}

// Follows Snapshots::receive_piece() in core/node.
void BareNode::receive_piece(const SnapshotRequest& piece) {
  Process& own = *process_;
  if (has_snapshot_to_store() || piece.id.last.index <= raft().commit_index()) return;
  if (raft().durable_index() == LogIndex(0) && !raft().is_term_durable()) return;
  if (piece.piece == 0 && own.incoming != piece.id) {
    own.incoming = piece.id;
    own.received_piece_count = 0;
  }
  const bool is_same = own.incoming == piece.id;
  if (is_same && own.received_piece_count == piece.piece &&
      ++own.received_piece_count == piece.id.piece_count) {
    own.received_piece_count = kAllPieces;
    return;
  }
  const std::optional<SnapshotReply> reply = raft().reply_to_piece(
      {piece.term, piece.id, is_same ? own.received_piece_count : 0, piece.round, piece.sent_at});
  if (reply) send({endpoint_of(config.id), endpoint_of(raft().leader()), *reply});
}

bool BareNode::store_snapshot() {
  const SnapshotId id = *process_->incoming;
  const bool is_stored = disk.snapshot == id;
  if (!is_stored && id.last.index > raft().commit_index()) {
    disk.snapshot = id;
    return false;
  }
  process_->incoming.reset();
  process_->received_piece_count = 0;
  if (is_stored) add(SnapshotInstalled{id, lemmas_.committed_members(id.last.index)});
  return is_stored;
}

bool BareNode::take_snapshot(uint64_t kept_count, uint64_t piece_bytes) {
  const LogIndex last = raft().commit_index();
  const LogIndex covered = disk.snapshot ? disk.snapshot->last.index : LogIndex(0);
  if (has_snapshot_to_store() || raft().durable_index() == LogIndex(0) || last <= covered) {
    return false;
  }
  const uint64_t bytes = (1 + last.value() % 3) << 16;
  // Only some snapshots are the same on all nodes, so that a new leader can go on sending them.
  const uint64_t hash = last.value() % 4 == 0 ? 0 : config.id.value();
  disk.snapshot = SnapshotId{raft().log().mark_at(last), 1 + (bytes - 1) / piece_bytes, hash};
  const LogIndex base = std::min(last - std::min(kept_count, last.value()), raft().durable_index());
  add(SnapshotSaved{*disk.snapshot, std::max(base, raft().log().base_index())});
  return true;
}

}  // namespace tally::sim
