// Runs every short sequence of operations on the real log, and lets EveryLoss judge its disk after
// each call. In a sequence, one operation can also meet trouble at any of its disk calls.
//
// TALLY_SMALL_WORLDS_DEPTH makes the sequences longer by this many operations.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <optional>
#include <string>
#include <vector>

#include "tests/storage/every_loss.h"
#include "tests/support/effort.h"

namespace tally::sim {
namespace {

enum class Trouble : uint8_t { kNone, kKill, kPowerLoss, kTornWrite, kFailedSync, kFullDisk };
constexpr const char* kTroubleNames[] = {"",           "kill",        "power loss",
                                         "torn write", "failed sync", "full disk"};

// Uses a log as a node does, and notes what a node would have acknowledged.
class SmallWorld final : private StorageClient {
 public:
  struct Operation {
    const char* name;
    bool (SmallWorld::*run)();  // returns false if the operation is not possible now
  };
  struct Move {
    Operation operation;
    Trouble trouble = Trouble::kNone;
    uint64_t calls_before = 0;
  };

  explicit SmallWorld(EveryLoss& judge) : judge_(judge) {}

  // Returns false if the move is not possible, or ends before its trouble.
  bool make(const Move& move, bool is_judged) {
    story_ += fmt::format("{}{}", story_.empty() ? "" : ", ", move.operation.name);
    if (move.trouble != Trouble::kNone) {
      story_ += fmt::format(" ({} after {} calls)",
                            kTroubleNames[static_cast<size_t>(move.trouble)], move.calls_before);
    }
    copies_.push_back(world_.disk.copy());
    move_ = move;
    is_judged_ = is_judged;
    if (!(this->*move.operation.run)() || move_.trouble != Trouble::kNone) return false;
    world_.disk.fail_next_sync(false);
    return !is_down_ || restart();
  }

  bool found() { return restart() && (is_down_ || append()); }
  bool append() { return write({.hard_state = {}, .entries = add_entries(1)}); }
  bool append_many() { return write({.hard_state = {}, .entries = add_entries(5)}); }
  bool vote() {
    vote_ = {vote_.term + 1, is_repairing() ? vote_.voted_for : NodeId(2)};
    return write({.hard_state = vote_, .entries = {}});
  }
  bool replace_last_entry() {
    if (terms_.size() == covered_count()) return false;
    give_up_last_entry();
    vote_.term = vote_.term + 1;
    return write({.hard_state = vote_, .entries = add_entries(1)});
  }
  bool take_snapshot() {
    if (terms_.size() == covered_count()) return false;
    if (write_snapshot()) compact();
    return true;
  }
  // The leader's snapshot replaces the last entry if it can, and otherwise lies beyond it.
  bool install_snapshot() {
    const std::string before = terms_;
    const bool replaces = terms_.size() > covered_count() && last().term < vote_.term;
    if (replaces) give_up_last_entry();
    add_entries(replaces ? 1 : 2);
    if (!write_snapshot()) {
      terms_ = before;
      return true;
    }
    write({.hard_state = {}, .entries = {}, .reset = last()});
    compact();
    return true;
  }
  bool complete_repair() {
    if (!is_repairing()) return false;
    promises_.repair = Repair::kBeginsOrEnds;
    next_repair_ = Repair::kNone;
    return write({.hard_state = {}, .entries = {}, .completes_repair = true});
  }
  bool restart() {
    world_.disk.detach_client();
    is_down_ = false;
    WalConfig config = judge_.config();
    config.known_batch = std::min<uint64_t>(promises_.batch, 1);
    const Recovered found = wal_.emplace(world_.disk, config).recover(kSmallWorldOwner, this);
    judge();
    // Compacted entries keep their terms, because leftover files may bring them back.
    terms_.resize(found.base.index.value(), static_cast<char>(found.base.term.value()));
    if (!terms_.empty()) terms_.back() = static_cast<char>(found.base.term.value());
    for (const Entry& entry : found.entries) terms_ += static_cast<char>(entry.term.value());
    vote_ = {std::max(vote_.term, found.hard_state.term), found.hard_state.voted_for};
    next_repair_ = found.outcome == Recovered::Outcome::kDamaged ? Repair::kGoesOn : Repair::kNone;
    wal_->write({.hard_state = vote_, .entries = {}});
    compact();  // as a node does whose disk is short of room
    return true;
  }
  bool lose_all_files() { return lose(""); }
  bool lose_newest_segment() { return lose(segment_name(wal_->end().segment)); }
  bool lose_snapshot() { return lose("snapshot-"); }
  bool lose_bookmark() { return lose("bookmark-"); }
  bool flip_bit() {
    world_.flip(segment_name(wal_->end().segment), kSegmentRecordBytes + 50, 4);
    promises_.has_loss = true;
    return restart();
  }

 private:
  using Repair = Promises::Repair;

  bool is_repairing() const { return next_repair_ != Repair::kNone; }
  size_t covered_count() const {
    return wal_->snapshot() ? wal_->snapshot()->last.index.value() : 0;
  }
  EntryMark last() const {
    return {LogIndex(terms_.size()), Term(static_cast<uint8_t>(terms_.back())), {}};
  }
  // Two or three of them fill a segment.
  std::vector<Entry> add_entries(size_t count) {
    std::vector<Entry> entries(count);
    for (Entry& entry : entries) {
      terms_ += static_cast<char>(vote_.term.value());
      entry = {last().index, vote_.term, {}, EntryType::kCommand, Bytes(std::string(120, 'x'))};
    }
    return entries;
  }
  void give_up_last_entry() {
    terms_.pop_back();
    promises_.terms = terms_;
  }
  bool lose(const std::string& prefix) {
    copies_.clear();  // the files that they have are lost, and not left over
    world_.disk.lock();
    for (const std::string& file : world_.disk.list()) {
      if (!file.starts_with(prefix)) continue;
      world_.disk.lose_file(file);
      promises_.has_loss = true;
    }
    return promises_.has_loss && restart();
  }
  bool write(const StorageWrite& write) {
    wal_->write(write);
    run();
    return true;
  }
  bool write_snapshot() {
    wal_->begin_snapshot(last());
    wal_->write_piece("state");
    run();
    if (is_down_ || !is_snapshot_written_) return false;
    wal_->finish_snapshot();
    run();
    return !is_down_ && is_snapshot_written_;
  }
  void compact() {
    if (!is_down_) wal_->compact(LogIndex(covered_count()));
    run();
  }

  // Completes the disk calls. A full disk gets room when the log can do nothing more.
  void run() {
    while (!is_down_) {
      if (move_.trouble != Trouble::kNone && move_.calls_before-- == 0) begin_trouble();
      if (world_.step()) {
        judge();
        continue;
      }
      world_.disk.set_capacity(UINT64_MAX);
      if (is_down_ || !wal_->is_full()) return;
      wal_->retry_if_room();
    }
  }
  void begin_trouble() {
    const Trouble trouble = std::exchange(move_.trouble, Trouble::kNone);
    SimDisk& disk = world_.disk;
    if (trouble == Trouble::kFullDisk) {
      disk.set_copy_on_write(true);
      return disk.set_capacity(disk.used_bytes());
    }
    world_.choose =
        Survivors{trouble == Trouble::kTornWrite ? Survivors::kEvenSectors : Survivors::kNoSectors};
    if (trouble == Trouble::kFailedSync) return disk.fail_next_sync(true);
    trouble == Trouble::kKill ? disk.detach_client() : disk.crash();
    is_down_ = true;
  }
  // The same move without trouble has shown all disks before the trouble.
  void judge() {
    if (is_judged_ && move_.trouble == Trouble::kNone)
      judge_.judge(world_, promises_, story_, copies_);
  }

  void on_storage_done(bool durable, const std::string& /*error*/) override {
    if (!durable) {
      is_down_ = true;
      return;
    }
    promises_ = {
        .terms = terms_, .vote = vote_, .batch = wal_->durable_batch(), .repair = next_repair_};
  }
  void on_snapshot_written(bool ok, const std::string& /*error*/) override {
    is_snapshot_written_ = ok;
  }
  void on_snapshot_read(const SnapshotId& /*id*/, uint64_t /*piece*/,
                        std::string /*data*/) override {}

  EveryLoss& judge_;
  DiskWorld world_{0};
  std::optional<Wal> wal_;
  std::vector<SimDisk::Files> copies_;  // from before each move
  Promises promises_;
  // These three become promises when the write under way is durable.
  std::string terms_;
  HardState vote_{Term(1), kNoNode};
  Repair next_repair_ = Repair::kNone;
  Move move_{};  // its trouble is kNone once that has begun
  std::string story_;
  bool is_judged_ = false;
  bool is_down_ = false;
  bool is_snapshot_written_ = false;
};

constexpr SmallWorld::Operation kFounding{"found", &SmallWorld::found};
constexpr SmallWorld::Operation kSmallOperations[] = {
    {"append", &SmallWorld::append},
    {"append many", &SmallWorld::append_many},
    {"vote", &SmallWorld::vote},
    {"replace the last entry", &SmallWorld::replace_last_entry},
    {"take a snapshot", &SmallWorld::take_snapshot},
    {"install a snapshot", &SmallWorld::install_snapshot},
    {"complete the repair", &SmallWorld::complete_repair},
    {"restart", &SmallWorld::restart},
    {"lose all files", &SmallWorld::lose_all_files},
    {"lose the newest segment", &SmallWorld::lose_newest_segment},
    {"lose the snapshot", &SmallWorld::lose_snapshot},
    {"lose the bookmark", &SmallWorld::lose_bookmark},
    {"flip a bit", &SmallWorld::flip_bit}};

// The parameter is --confirm-syncs. It changes little, and so gets shorter sequences.
class SmallWorlds : public testing::TestWithParam<bool> {
 protected:
  void check(size_t depth, bool has_trouble) {
    const char* more = std::getenv("TALLY_SMALL_WORLDS_DEPTH");
    depth_ = depth + (more != nullptr ? std::stoul(more) : 0) - (kSanitized || GetParam() ? 1 : 0);
    explore(kFounding, has_trouble);
    for (const auto& [what, story] : judge_.findings())
      ADD_FAILURE() << what << ", after: " << story;
    fmt::print("{} sequences, {} recoveries\n", sequence_count_, judge_.recovery_count());
    EXPECT_GT(judge_.recovery_count(), sequence_count_);
  }

 private:
  void explore(const SmallWorld::Operation& operation, bool may_meet_trouble) {
    if (!explore({operation, Trouble::kNone, 0}, may_meet_trouble) || !may_meet_trouble) return;
    for (size_t kind = 1; kind < std::size(kTroubleNames); ++kind) {
      for (uint64_t calls = 0; explore({operation, static_cast<Trouble>(kind), calls}, false);) {
        ++calls;
      }
    }
  }
  // A log cannot be copied, so each sequence begins with an empty disk.
  bool explore(const SmallWorld::Move& move, bool may_meet_trouble) {
    SmallWorld world(judge_);
    for (const SmallWorld::Move& earlier : moves_) world.make(earlier, /*is_judged=*/false);
    if (!world.make(move, /*is_judged=*/true)) return false;
    ++sequence_count_;
    if (moves_.size() == depth_) return true;
    moves_.push_back(move);
    for (const SmallWorld::Operation& next : kSmallOperations) explore(next, may_meet_trouble);
    moves_.pop_back();
    return true;
  }

  EveryLoss judge_{{.segment_bytes = kSegmentBytesMin, .confirms_syncs = GetParam()}};
  std::vector<SmallWorld::Move> moves_;
  size_t depth_ = 0;  // how many operations follow the founding
  uint64_t sequence_count_ = 0;
};

TEST_P(SmallWorlds, NoSingleLossGoesUnnoticed) { check(3, /*has_trouble=*/false); }

TEST_P(SmallWorlds, NorDoesOneAfterTroubleAtAnyDiskCall) { check(1, /*has_trouble=*/true); }

INSTANTIATE_TEST_SUITE_P(ConfirmsSyncs, SmallWorlds, testing::Bool());

TEST(LongerWorlds, AMissingSegmentDoesNotPassForAConflictWithTheSnapshot) {
  EveryLoss judge({.segment_bytes = kSegmentBytesMin});
  SmallWorld world(judge);
  ASSERT_TRUE(world.found() && world.take_snapshot() && world.append() && world.vote());
  ASSERT_TRUE(world.make({{"", &SmallWorld::replace_last_entry}}, true));
  for (const auto& [what, story] : judge.findings()) ADD_FAILURE() << what << story;
}

TEST(LongerWorlds, CompactionKeepsTheLastBatchIfTheNextSegmentHasOnlyAHeader) {
  EveryLoss judge({.segment_bytes = kSegmentBytesMin});
  SmallWorld world(judge);
  ASSERT_TRUE(world.found() && world.take_snapshot());
  ASSERT_TRUE(world.make({{"", &SmallWorld::append_many}, Trouble::kTornWrite}, true));
  for (const auto& [what, story] : judge.findings()) ADD_FAILURE() << what << story;
}

}  // namespace
}  // namespace tally::sim
