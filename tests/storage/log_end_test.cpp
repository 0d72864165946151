// Tests damage at the end of a log: what recovery cuts off as a torn write, and what it reports.

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "storage/marker.h"
#include "storage/recovery.h"
#include "storage/wal.h"
#include "tests/storage/disk_world.h"
#include "tests/storage/every_loss.h"

namespace tally {
namespace {

using Outcome = Recovered::Outcome;

constexpr Identity kIdentity{11, 12, NodeId(3), 0x1234567890abcdef};
constexpr uint64_t kSegmentBytes = 32 << 10;
constexpr uint64_t kBlockBytes = 4096;
constexpr uint64_t kSlotsAt = kSegmentBytes - 2 * kBlockBytes;
constexpr HardState kVote{Term(7), NodeId(2)};

// A log of one segment, in which node 3 has voted and then acknowledged 30 entries.
class LogEnd : public testing::Test, private StorageClient {
 protected:
  void SetUp() override {
    start();
    write({kVote, {}});
    while (count_ < 30) append();
  }

  Recovered start() {
    world_.disk.detach_client();
    wal_ = std::make_unique<Wal>(world_.disk, config_);
    return wal_->recover(kIdentity, this);
  }
  void write(const StorageWrite& write) {
    is_durable_ = false;
    progress_count_ = 0;
    last_begin_ = wal_->end().offset;
    wal_->write(write);
    while (!is_durable_) ASSERT_TRUE(world_.step());
    // What a power loss at the moment of the acknowledgement is sure to leave.
    at_acknowledgement_ = world_.disk.copy();
    world_.run();
  }
  void append(const std::string& data = std::string(60, 'x')) {
    ++count_;
    write(
        {{}, {{LogIndex(count_), kVote.term, LogTime(count_), EntryType::kCommand, Bytes(data)}}});
  }
  void take_snapshot(const EntryMark& last) {
    wal_->begin_snapshot(last);
    wal_->write_piece("state");
    world_.run();
    wal_->finish_snapshot();
    world_.run();
  }
  void lose_power() { world_.disk.restore(at_acknowledgement_); }
  void fill(uint64_t offset, uint64_t bytes, char byte) {
    world_.poke(segment_name(1), offset, std::string(bytes, byte));
  }
  void fill_last_block(char byte) {
    fill((wal_->end().offset - 1) / kBlockBytes * kBlockBytes, kBlockBytes, byte);
  }
  void fill_last_batch(char byte) { fill(last_begin_, wal_->end().offset - last_begin_, byte); }
  void expect_damage(const HardState& hard_state = kVote) {
    const Recovered recovered = start();
    EXPECT_EQ(recovered.outcome, Outcome::kDamaged) << recovered.message;
    EXPECT_EQ(recovered.hard_state, hard_state) << recovered.message;
  }
  // Returns what the restarted node reports.
  std::string expect_everything(const HardState& hard_state = kVote) {
    const Recovered recovered = start();
    EXPECT_EQ(recovered.outcome, Outcome::kIntact) << recovered.message;
    EXPECT_EQ(recovered.hard_state, hard_state) << recovered.message;
    EXPECT_EQ(recovered.entries.size(), count_) << recovered.message;
    return recovered.message;
  }
  // The slot with the copy of the last batch.
  uint64_t copy_slot_at() const { return kSlotsAt + wal_->durable_batch() % 2 * kBlockBytes; }
  void expect_every_flip_is_reported() {
    const uint64_t end = wal_->end().offset;
    for (uint64_t at = last_begin_; at < end && !HasFailure(); at += 1 + (end - at) / 64) {
      lose_power();
      world_.flip(segment_name(1), at, 1);
      EXPECT_TRUE(expect_everything().ends_with("from its copy"));
    }
  }

  WalConfig config_{.segment_bytes = kSegmentBytes};
  sim::DiskWorld world_{1};
  std::unique_ptr<Wal> wal_;
  uint64_t count_ = 0;
  uint64_t last_begin_ = 0;
  bool is_durable_ = false;
  uint64_t progress_count_ = 0;  // the syncs of the last write, apart from its last

 private:
  void on_storage_done(bool durable, const std::string& /*error*/) override {
    is_durable_ = durable;
  }
  void on_storage_progress() override { ++progress_count_; }
  void on_snapshot_written(bool /*ok*/, const std::string& /*error*/) override {}
  void on_snapshot_read(const SnapshotId& /*id*/, uint64_t /*piece*/,
                        std::string /*data*/) override {}

  sim::SimDisk::Files at_acknowledgement_;
};

TEST_F(LogEnd, AFlippedBitInTheLastBatchIsReportedAndCostsNothing) {
  expect_every_flip_is_reported();
  EXPECT_NE(wal_->damage(), "");
}

TEST_F(LogEnd, SoIsOneInACommandOfZeros) {
  append(std::string(1500, '\0'));
  expect_every_flip_is_reported();
}

TEST_F(LogEnd, AFlippedBitIsDamageIfTheCopyIsLostToo) {
  world_.flip(segment_name(1), last_begin_ + 100, 1);
  fill(copy_slot_at(), kBlockBytes, '\0');
  expect_damage();
}

TEST_F(LogEnd, GarbageInTheLastBlockIsDamage) {
  lose_power();
  fill_last_block('g');
  expect_damage();
}

TEST_F(LogEnd, ZerosInTheLastBlockAreDamage) {
  lose_power();
  fill_last_block('\0');
  expect_damage();
}

TEST_F(LogEnd, AZeroedLastBatchIsTakenFromItsCopyAfterAPowerLoss) {
  lose_power();
  fill_last_batch('\0');
  EXPECT_EQ(expect_everything(),
            fmt::format("took the batch at {} offset {}, after index 29, from its copy",
                        segment_name(1), last_begin_));
  EXPECT_EQ(wal_->damage(), "") << "an unfinished write looks the same";
}

TEST_F(LogEnd, TheFirstWritePutsThatBatchBackBeforeItsCopyGoes) {
  fill_last_batch('\0');
  start();
  wal_->write({kVote, {}});
  while (world_.step()) {
    sim::DiskWorld copy{1};
    copy.disk.restore(world_.disk.copy());
    EXPECT_EQ(Wal(copy.disk, config_).recover(kIdentity, nullptr).entries.size(), count_);
  }
  fill(kSlotsAt, 2 * kBlockBytes, '\0');
  EXPECT_EQ(expect_everything(), "");
}

TEST_F(LogEnd, ABatchWithACopyTakesOneSyncAndALargerOneTwo) {
  const uint64_t data_bytes_max =
      SegmentLayout(kSegmentBytes).copy_bytes_max() - kBatchRecordBytes - kRecordHeaderBytes;
  append(std::string(data_bytes_max, 'x'));
  EXPECT_EQ(progress_count_, 0u);
  lose_power();
  fill_last_batch('\0');
  expect_everything();
  write({kVote, {}});
  append(std::string(data_bytes_max + 1, 'x'));
  EXPECT_EQ(progress_count_, 1u);
  lose_power();
  fill_last_batch('\0');
  expect_damage();
}

// The slots of this log have several blocks. A power loss interrupts each write after each call,
// and keeps the even or the odd sectors. Then one block is lost.
TEST_F(LogEnd, NoBlockTakesAnAcknowledgedBatchUnnoticed) {
  constexpr uint64_t kBytes = 128 << 10;
  config_.segment_bytes = kBytes;
  world_.disk.wipe();
  count_ = 0;
  start();
  write({kVote, {}});
  uint64_t restored_count = 0;
  for (const size_t bytes : {3000u, 100u, 7000u, 7000u, 9000u, 500u, 5000u}) {
    const Entry entry{
        LogIndex(count_ + 1), kVote.term, {}, EntryType::kCommand, Bytes(std::string(bytes, 'x'))};
    is_durable_ = false;
    wal_->write({{}, {entry}});
    while (!is_durable_ && world_.step()) {
      if (is_durable_) ++count_;
      for (const auto sectors : {sim::Survivors::kEvenSectors, sim::Survivors::kOddSectors}) {
        const auto usual = std::exchange(world_.choose, sim::Survivors{sectors});
        sim::SimDisk crashed = world_.disk;
        crashed.crash();
        world_.choose = usual;
        for (uint64_t block = 0; block < kBytes; block += kBlockBytes) {
          sim::DiskWorld copy{1};
          copy.disk.restore(crashed.copy());
          copy.poke(segment_name(1), block, std::string(kBlockBytes, '\0'));
          const Recovered found = Wal(copy.disk, config_).recover(kIdentity, nullptr);
          ASSERT_TRUE(found.outcome == Outcome::kDamaged || found.entries.size() >= count_)
              << "block " << block << " during entry " << entry.index.value();
          restored_count += found.message.ends_with("from its copy");
        }
      }
    }
    world_.run();
  }
  EXPECT_GT(restored_count, 0u);
}

// Each record of this mixture is valid.
TEST_F(LogEnd, ATornCopyIsNotCompletedByAnEarlierOne) {
  const auto two_entries = [&](char byte) {
    std::vector<Entry> entries;
    for (const size_t bytes : {144u, 200u}) {  // the second begins a sector of the slot
      entries.push_back({LogIndex(31 + entries.size()),
                         kVote.term,
                         {},
                         EntryType::kCommand,
                         Bytes(std::string(bytes, byte))});
    }
    return entries;
  };
  write({{}, two_entries('a')});
  const uint64_t second_sector = copy_slot_at() + 512;
  const std::string earlier(world_.disk.media(segment_name(1))->substr(second_sector, 512));
  write({{}, two_entries('b')});
  write({{}, two_entries('c')});
  fill_last_batch('\0');
  world_.poke(segment_name(1), second_sector, earlier);
  const Recovered recovered = start();
  ASSERT_EQ(recovered.entries.size(), 32u);
  EXPECT_EQ(recovered.entries.back().data.view(), std::string(200, 'b'));
}

TEST_F(LogEnd, AZeroedLastBatchIsDamageIfSyncsAreConfirmed) {
  config_.confirms_syncs = true;
  start();
  append();
  lose_power();
  fill_last_batch('\0');
  expect_damage();
}

TEST_F(LogEnd, AVoteSurvivesTheLossOfItsBatchAndOfEitherSlot) {
  constexpr HardState kNewVote{Term(8), NodeId(1)};
  write({kNewVote, {}});
  const uint64_t end = wal_->end().offset;
  for (const uint64_t slot_at : {kSlotsAt, kSlotsAt + kBlockBytes}) {
    lose_power();
    fill(last_begin_, end - last_begin_, '\0');
    fill(slot_at, kBlockBytes, 'g');
    EXPECT_EQ(start().hard_state, kNewVote);
  }
  // The next write puts the vote into the log again, before any marker replaces it.
  write({});
  fill(kSlotsAt, 2 * kBlockBytes, '\0');
  const Recovered recovered = start();
  EXPECT_EQ(recovered.outcome, Outcome::kIntact) << recovered.message;
  EXPECT_EQ(recovered.hard_state, kNewVote);
}

TEST_F(LogEnd, AVoteNeedsNoSecondSync) {
  constexpr HardState kNewVote{Term(8), NodeId(1)};
  write({kNewVote, {}});
  EXPECT_EQ(progress_count_, 0u);
  lose_power();
  fill_last_block('g');
  expect_damage(kNewVote);
}

TEST_F(LogEnd, AGarbledEndWithoutAnyMarkerLosesTheVote) {
  fill_last_batch('g');
  fill(kSlotsAt, 2 * kBlockBytes, '\0');
  expect_damage({kVote.term, kForgottenVote});
}

TEST_F(LogEnd, GarbledSlotsAloneAreReportedButNeedNoRepair) {
  fill(kSlotsAt, 2 * kBlockBytes, 'g');
  const Recovered recovered = start();
  EXPECT_EQ(recovered.outcome, Outcome::kIntact);
  EXPECT_TRUE(wal_->damage().starts_with("ignored an invalid marker at wal-")) << wal_->damage();
  EXPECT_EQ(recovered.entries.size(), count_);
}

TEST_F(LogEnd, TheFirstWriteOfARestartedNodeConfirmsTheLastBatch) {
  lose_power();
  start();
  const uint64_t begin = last_begin_;
  write({kVote, {}});
  lose_power();
  fill(begin, wal_->end().offset - begin, '\0');
  expect_damage();
}

TEST_F(LogEnd, ATornBatchWithATornCopyIsCutOffWhicheverSectorIsMissing) {
  append(std::string(1500, 'x'));
  const uint64_t begin = last_begin_;
  const uint64_t end = wal_->end().offset;
  const uint64_t copy_at = copy_slot_at();
  for (uint64_t sector = begin / 512 * 512; sector < end; sector += 512) {
    lose_power();
    fill(std::max(begin, sector), sector + 512 - std::max(begin, sector), '\0');
    fill(copy_at + 512, 512, '\0');
    const Recovered recovered = start();
    EXPECT_EQ(recovered.outcome, Outcome::kIntact) << recovered.message;
    EXPECT_EQ(recovered.entries.size(), count_ - 1);
    EXPECT_GT(recovered.torn_bytes, 0u);
    // Peers remember this number, and the log must still reach it at the next start.
    EXPECT_EQ(wal_->durable_batch(), count_);
  }
}

TEST_F(LogEnd, TheFirstBlockOfANewSegmentIsNeverLostUnnoticed) {
  while (wal_->end().segment == 1) append(std::string(900, 'x'));
  for (const char byte : {'\0', 'g'}) {
    lose_power();
    world_.poke(segment_name(2), 0, std::string(kBlockBytes, byte));
    expect_damage();
  }
}

TEST_F(LogEnd, ABatchThatMakesItsFileGrowHasMarkersBehindIt) {
  append(std::string(kSegmentBytes + 100, 'x'));
  lose_power();
  EXPECT_EQ(start().outcome, Outcome::kIntact);
  world_.poke(segment_name(2), kSegmentBytes, std::string(512, '\0'));
  expect_damage();
}

TEST_F(LogEnd, AForcedRecoveryFindsTheEntriesBeforeTheDamageEvenDuringARepair) {
  world_.flip(segment_name(1), last_begin_ + 100, 1);
  EXPECT_EQ(undamaged_entries(world_.disk, kIdentity, {}).size(), count_) << "from the copy";
  fill(copy_slot_at(), kBlockBytes, '\0');
  expect_damage();
  const uint64_t undamaged_count = count_ - 1;
  EXPECT_EQ(undamaged_entries(world_.disk, kIdentity, {}).size(), undamaged_count);
  // The repair begins a new log, and fetches two entries.
  for (count_ = 0; count_ < 2;) append();
  EXPECT_EQ(undamaged_entries(world_.disk, kIdentity, {}).size(), undamaged_count);
  const std::vector<Entry> rest =
      undamaged_entries(world_.disk, kIdentity, {LogIndex(10), kVote.term, LogTime(10)});
  ASSERT_EQ(rest.size(), undamaged_count - 10);
  EXPECT_EQ(rest.front().index, LogIndex(11));
  EXPECT_TRUE(undamaged_entries(world_.disk, kIdentity, {LogIndex(10), Term(9), {}}).empty());
}

TEST_F(LogEnd, ASnapshotThatRotsWhileTheNodeRunsIsReported) {
  take_snapshot({LogIndex(count_), kVote.term, LogTime(count_)});
  start();
  wal_->read_piece(*wal_->snapshot(), 0);
  world_.run();
  EXPECT_EQ(wal_->snapshot_damage(), "");
  world_.disk.lose_range(snapshot_name(LogIndex(count_)), 80, 8);
  world_.disk.lock();
  wal_->read_piece(*wal_->snapshot(), 0);
  world_.run();
  EXPECT_TRUE(wal_->snapshot_damage().ends_with("offset 80: the piece is invalid"));
}

TEST_F(LogEnd, AForcedRecoveryIgnoresDamageInSegmentsThatTheSnapshotCovers) {
  while (wal_->end().segment < 3) append();
  const EntryMark covered{LogIndex(count_), kVote.term, LogTime(count_)};
  for (int i = 0; i < 5; ++i) append();
  world_.flip(segment_name(3), last_begin_ + 100, 1);
  world_.poke(segment_name(3), copy_slot_at(), std::string(kBlockBytes, '\0'));
  world_.flip(segment_name(1), 1000, 1);
  EXPECT_EQ(undamaged_entries(world_.disk, kIdentity, covered).size(), 4u);
  world_.disk.lose_file(segment_name(2));
  EXPECT_EQ(undamaged_entries(world_.disk, kIdentity, covered).size(), 4u);
}

TEST_F(LogEnd, AForcedRecoveryIgnoresCoveredDamageWithinASegment) {
  const EntryMark covered{LogIndex(28), kVote.term, LogTime(28)};
  const uint64_t batch_bytes = wal_->end().offset - last_begin_;
  fill(0, kBlockBytes, '\0');
  world_.flip(segment_name(1), last_begin_ - 3 * batch_bytes + 100, 1);  // entry 27
  EXPECT_EQ(undamaged_entries(world_.disk, kIdentity, covered).size(), 2u);
  // Without entry 28, nothing shows that the later entries continue this snapshot.
  world_.flip(segment_name(1), last_begin_ - 2 * batch_bytes + 100, 1);
  EXPECT_TRUE(undamaged_entries(world_.disk, kIdentity, covered).empty());
}

TEST_F(LogEnd, DamageToCoveredEntriesCostsNothingIfALaterBatchContinuesTheSnapshot) {
  const uint64_t batch_bytes = wal_->end().offset - last_begin_;
  const uint64_t entry_28_at = last_begin_ - 2 * batch_bytes;
  take_snapshot({LogIndex(28), kVote.term, LogTime(28)});
  fill(kBlockBytes, kLogSectorBytes, 'g');
  world_.flip(segment_name(1), entry_28_at - batch_bytes + 100, 1);
  for (const uint64_t last : {30u, 31u}) {
    const Recovered recovered = start();
    ASSERT_EQ(recovered.outcome, Outcome::kIntact) << recovered.message;
    EXPECT_EQ(recovered.hard_state, kVote);
    EXPECT_EQ(recovered.base.index + recovered.entries.size(), LogIndex(last));
    EXPECT_NE(wal_->damage().find("ignored damaged bytes"), std::string::npos) << wal_->damage();
    append();
  }
  // Without entry 28, nothing shows that the later entries continue this snapshot.
  world_.flip(segment_name(1), entry_28_at + 100, 1);
  expect_damage();
}

TEST_F(LogEnd, ADamagedSpareIsReplacedIfTheBookmarkProvesThatItWasUnused) {
  while (!world_.disk.size(segment_name(2))) append();
  world_.poke(segment_name(2), 0, "garbage");
  const sim::SimDisk::Files damaged = world_.disk.copy();
  ASSERT_EQ(start().outcome, Outcome::kIntact);
  EXPECT_NE(wal_->damage().find(segment_name(2)), std::string::npos) << wal_->damage();
  while (wal_->end().segment < 2) append();
  const Recovered recovered = start();
  EXPECT_EQ(recovered.entries.size(), count_) << recovered.message;
  EXPECT_EQ(wal_->damage(), "");
  world_.poke(segment_name(2), 0, std::string(kSegmentBytes, 'g'));
  EXPECT_EQ(start().outcome, Outcome::kDamaged) << "the segment was in use";
  world_.disk.restore(damaged);
  world_.disk.lose_file(bookmark_name(find_bookmark(world_.disk)));
  EXPECT_EQ(start().outcome, Outcome::kDamaged);
}

TEST_F(LogEnd, LeftoversOfALostLogDoNotReplaceTheNewLog) {
  while (wal_->end().segment < 3) append();
  const sim::SimDisk::Files old_files = world_.disk.copy();
  const EntryMark covered{LogIndex(count_), kVote.term, LogTime(count_)};
  const uint64_t old_batch = wal_->durable_batch();
  for (const std::string& file : world_.disk.list()) world_.disk.lose_file(file);
  config_.known_batch = old_batch;
  start();
  take_snapshot(covered);
  write({.hard_state = kVote, .entries = {}, .reset = covered, .completes_repair = true});
  append();
  world_.disk.lose_file(bookmark_name(find_bookmark(world_.disk)));
  for (const auto& [name, bytes] : old_files) {
    if (name == segment_name(3)) world_.poke_new(name, bytes);
  }
  EXPECT_EQ(start().outcome, Outcome::kDamaged);
}

}  // namespace
}  // namespace tally
