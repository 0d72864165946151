// BareNode is a Raft with just what the class Node and the storage do for it: one write at a time,
// messages that wait for that write, and snapshots that arrive piece by piece. Its disk is a list
// of entries, and it has neither bytes nor clients. Nothing happens until the adversary calls it.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "core/raft/raft.h"
#include "sim/tally/lemmas/lemmas.h"

namespace tally::sim {

class BareNode {
 public:
  // What survives a crash.
  struct Disk {
    HardState hard_state;
    EntryMark base;
    std::vector<Entry> entries;  // after `base`
    std::optional<SnapshotId> snapshot;
    bool is_damaged = false;

    LogIndex last_index() const { return base.index + entries.size(); }
  };

  // The node adds its messages to `sent`.
  BareNode(RaftConfig first_config, RaftLemmas& lemmas, std::vector<Envelope>& sent)
      : config(std::move(first_config)), lemmas_(lemmas), sent_(sent) {}

  bool is_up() const { return process_.has_value(); }
  // `actual` is `config`, with what is special about this start.
  void start(const RaftConfig& actual, Time now, bool postpones_repair);
  // Of the write that is under way, `part_count` parts survive: the term and vote, then the
  // entries.
  void crash(uint64_t part_count);

  // The rest REQUIRES: is_up()

  Raft& raft() { return process_->raft; }
  const Raft& raft() const { return process_->raft; }
  const Output& output() const { return output_; }  // of the last step, without its messages
  // When the node wants its next step. Time::min() if it has inputs.
  Time deadline() const { return process_->inputs.empty() ? output_.deadline : Time::min(); }
  bool is_writing() const { return process_->write.has_value(); }
  bool has_snapshot_to_store() const { return process_->received_piece_count == kAllPieces; }
  bool is_full() const { return process_->is_full; }

  // These add an input for the next step. Those that return a value may find nothing to do.
  void add(Input input);
  void finish_write();
  bool store_snapshot();
  bool take_snapshot(uint64_t kept_count, uint64_t piece_bytes);
  // `on_output` may look at the whole output, before the node acts on it.
  void step(Time now, const std::function<void(const Output&)>& on_output);

  RaftConfig config;
  Disk disk;

 private:
  static constexpr uint64_t kAllPieces = UINT64_MAX;

  struct Write {
    uint64_t number = 0;
    std::optional<HardState> hard_state = {};
    std::optional<EntryMark> reset = {};
    std::vector<Entry> entries = {};
    bool completes_repair = false;
  };
  struct Process {
    Raft raft;
    std::vector<Input> inputs = {};
    std::optional<Write> write = {};
    Output::Persist next_write = {};
    std::deque<std::pair<uint64_t, Envelope>> held = {};  // with the write that each waits for
    std::optional<SnapshotId> incoming = {};
    uint64_t received_piece_count = 0;
    bool is_full = false;
  };

  void act_on_output();
  void begin_write();
  void make_durable(const Write& write, uint64_t entry_count);
  void receive_piece(const SnapshotRequest& piece);
  void send(Envelope envelope);

  RaftLemmas& lemmas_;
  std::vector<Envelope>& sent_;
  std::optional<Process> process_;
  Output output_;
  uint64_t start_count_ = 0;
};

}  // namespace tally::sim
