// Tests Wal, the log on disk, with a simulated disk. Everything that was written must be readable
// again, everything that was acknowledged as durable must survive any crash, and damage must be
// reported.

#include "storage/wal.h"

#include <fmt/format.h>
#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <fstream>
#include <functional>
#include <memory>
#include <sstream>

#include "tests/storage/disk_world.h"
#include "tests/support/effort.h"
#include "tests/support/surroundings.h"

namespace tally {
namespace {

using Outcome = Recovered::Outcome;
using sim::DiskCall;
using sim::DiskPoint;
using sim::DiskWorld;

constexpr Identity kIdentity{11, 12, NodeId(3), 0x1234567890abcdef};

Entry entry(uint64_t index, uint64_t term, std::string_view data) {
  Entry result;
  result.index = LogIndex(index);
  result.term = Term(term);
  result.log_time = LogTime(index * 1000);
  result.type = data.empty() ? EntryType::kNoop : EntryType::kCommand;
  result.data = Bytes(data);
  return result;
}

// The entries that the log is expected to contain, and the hard state, which is the term and the
// vote.
struct State {
  HardState hard_state;
  std::vector<Entry> entries;

  // Applies `write` to this state, but only the first `entry_count` of its entries. The term and
  // the vote are always applied.
  void apply(const StorageWrite& write, size_t entry_count) {
    if (write.hard_state) hard_state = *write.hard_state;
    if (entry_count == 0) return;
    entries.resize(write.entries[0].index.value() - 1);
    entries.insert(entries.end(), write.entries.begin(),
                   write.entries.begin() + static_cast<std::ptrdiff_t>(entry_count));
  }
  bool operator==(const State&) const = default;
};

// The storage of one node. It can be restarted any number of times on the same disk.
class Node : public StorageClient {
 public:
  explicit Node(uint64_t seed, WalConfig wal_config = {1024, 4096})
      : config(wal_config), world(seed) {}

  Recovered start(const Identity& identity = kIdentity) {
    world.disk.detach_client();
    wal = std::make_unique<Wal>(world.disk, config);
    return wal->recover(identity, this);
  }
  // Simulates a power loss, and starts the storage again.
  Recovered restart() {
    world.disk.crash();
    return start();
  }
  // Makes a write and waits for it. Returns true if it was acknowledged as durable. If
  // `wait_for_background` is true, also waits for background work, such as the preparation of the
  // next log file.
  bool write(const StorageWrite& write, bool wait_for_background = true) {
    answered_ = false;
    wal->write(write);
    EXPECT_FALSE(answered_) << "answered inside the call";
    while (!answered_ && world.step()) {
    }
    if (wait_for_background) world.run();
    return answered_ && durable;
  }
  bool write(std::vector<Entry> entries) { return write({std::nullopt, std::move(entries)}); }
  bool write(HardState hard_state) { return write({hard_state, {}}); }
  void on_storage_done(bool is_durable, const std::string& message) override {
    answered_ = true;
    durable = is_durable;
    error = message;
  }
  void on_snapshot_written(bool ok, const std::string& message) override {
    snapshot_answered_ = true;
    snapshot_ok = ok;
    error = message;
  }
  void on_snapshot_read(const SnapshotId&, uint64_t piece, std::string data) override {
    pieces_read.emplace_back(piece, std::move(data));
  }
  // Writes a complete snapshot. Returns false if the write failed, or if a simulated crash stopped
  // the disk before the snapshot was complete.
  bool write_snapshot(const EntryMark& last, const std::vector<std::string>& pieces) {
    wal->begin_snapshot(last);
    for (const std::string& piece : pieces) {
      if (!snapshot_call([&] { wal->write_piece(piece); })) return false;
    }
    return snapshot_call([&] { wal->finish_snapshot(); });
  }
  std::string segment_content(uint64_t segment) {
    return std::string(world.disk.media(segment_name(segment)).value_or(std::string_view{}));
  }

  WalConfig config;  // used by the next start()
  DiskWorld world;
  std::unique_ptr<Wal> wal;
  bool durable = false;
  std::string error;
  bool snapshot_ok = false;
  std::vector<std::pair<uint64_t, std::string>> pieces_read;

 private:
  template <class Call>
  bool snapshot_call(Call call) {
    snapshot_answered_ = false;
    call();
    EXPECT_FALSE(snapshot_answered_) << "answered inside the call";
    while (!snapshot_answered_ && world.step()) {
    }
    return snapshot_answered_ && snapshot_ok;
  }

  bool answered_ = false;
  bool snapshot_answered_ = false;
};

State state_of(const Recovered& recovered) { return {recovered.hard_state, recovered.entries}; }

bool has_lost_votes(const Recovered& recovered) {
  return recovered.outcome == Outcome::kDamaged && recovered.hard_state.voted_for == kForgottenVote;
}

std::string random_data(uint64_t seed, uint64_t key, size_t bytes_max) {
  std::string data(scale(draw(seed, 1, key), bytes_max + 1), '\0');
  // Some entries consist only of zeros. They are a hard case for recovery, because unused parts of
  // the log are filled with zeros, too.
  if (draw(seed, 2, key) % 4 == 0) return data;
  for (size_t i = 0; i < data.size(); ++i) data[i] = static_cast<char>(draw(seed, 3, key, i));
  return data;
}

// Returns a random write that is valid for the log in `state`. It may change the term and vote,
// append entries, or overwrite the newest entries.
StorageWrite random_write(uint64_t seed, uint64_t key, const State& state, size_t data_bytes_max) {
  StorageWrite write;
  const uint64_t kind = draw(seed, 10, key) % 8;
  if (kind == 0 || kind == 1) {
    write.hard_state = HardState{state.hard_state.term + draw(seed, 11, key) % 2, NodeId(key % 4)};
    if (kind == 0) return write;
  }
  uint64_t next = state.entries.size() + 1;
  if (kind == 2) {
    next -= scale(draw(seed, 12, key), std::min<uint64_t>(state.entries.size(), 5) + 1);
  }
  const uint64_t count = 1 + draw(seed, 13, key) % (kind == 3 ? 20 : 3);
  for (uint64_t i = 0; i < count; ++i) {
    write.entries.push_back(
        entry(next + i, key + 1, random_data(seed, key * 100 + i, data_bytes_max)));
  }
  return write;
}

// ---- Everything that was written can be read again ----

TEST(Wal, EmptyDirectoryIsAFirstStart) {
  Node node(1);
  const Recovered recovered = node.start();
  EXPECT_EQ(recovered.outcome, Outcome::kEmpty);
  EXPECT_EQ(recovered.message, "");
  EXPECT_TRUE(node.world.disk.list().empty()) << "reading changed the directory";
}

TEST(Wal, TheFirstWriteMakesTheIdentityDurable) {
  Node node(1);
  node.start();
  ASSERT_TRUE(node.write(HardState{Term(1), NodeId(3)}));
  node.world.disk.crash();
  const Recovered recovered = node.start();
  EXPECT_EQ(recovered.outcome, Outcome::kIntact);
  EXPECT_EQ(recovered.identity, kIdentity);
  EXPECT_EQ(recovered.hard_state, (HardState{Term(1), NodeId(3)}));
}

TEST(Wal, HardStateAndEntriesSurviveARestart) {
  Node node(1);
  node.start();
  State state;
  const StorageWrite write{HardState{Term(2), NodeId(1)},
                           {entry(1, 1, ""), entry(2, 2, "two"), entry(3, 2, "three")}};
  ASSERT_TRUE(node.write(write));
  state.apply(write, 3);
  const Recovered recovered = node.restart();
  EXPECT_EQ(recovered.outcome, Outcome::kIntact);
  EXPECT_EQ(recovered.torn_bytes, 0u);
  EXPECT_EQ(state_of(recovered), state);
}

TEST(Wal, OverwritingAnEntryDiscardsAllLaterEntries) {
  Node node(1);
  node.start();
  ASSERT_TRUE(node.write({entry(1, 1, "a"), entry(2, 1, "b"), entry(3, 1, "c")}));
  ASSERT_TRUE(node.write({entry(2, 2, "B")}));
  EXPECT_EQ(node.restart().entries, (std::vector{entry(1, 1, "a"), entry(2, 2, "B")}));
  ASSERT_TRUE(node.write({entry(3, 2, "C")}));
  EXPECT_EQ(node.restart().entries,
            (std::vector{entry(1, 1, "a"), entry(2, 2, "B"), entry(3, 2, "C")}));
}

TEST(Wal, TheLogSurvivesManyRotationsAndRestarts) {
  Node node(1);
  node.start();
  State state;
  for (uint64_t i = 1; i <= 100; ++i) {
    const StorageWrite write{HardState{Term(i), NodeId(i % 3)}, {entry(i, i, "some command")}};
    ASSERT_TRUE(node.write(write));
    state.apply(write, 1);
    if (i % 7 != 0) continue;
    const Recovered recovered = node.restart();
    ASSERT_EQ(recovered.outcome, Outcome::kIntact) << recovered.message;
    ASSERT_EQ(state_of(recovered), state);
  }
  EXPECT_GT(node.world.disk.list().size(), 10u);
}

TEST(Wal, AHugeWriteIsAcknowledgedOnlyWhenFullyDurable) {
  Node node(1, {1024, 512});
  node.start();
  StorageWrite write;
  for (uint64_t i = 1; i <= 40; ++i) write.entries.push_back(entry(i, 1, std::string(100, 'x')));
  write.entries.push_back(entry(41, 1, std::string(5000, 'y')));  // larger than a segment
  write.entries.push_back(entry(42, 1, "z"));
  ASSERT_TRUE(node.write(write, false));
  EXPECT_EQ(node.restart().entries, write.entries);
  ASSERT_TRUE(node.write({entry(43, 1, "on it goes")}));
  EXPECT_EQ(node.restart().entries.size(), 43u);
}

TEST(Wal, SteadyStateIsOneSyncAfterTheBatchAndItsCopy) {
  Node node(1, {1 << 16, 4096});
  node.start();
  ASSERT_TRUE(node.write({entry(1, 1, "x")}));
  for (uint64_t i = 2; i < 50; ++i) {
    node.world.points.clear();
    ASSERT_TRUE(node.write({entry(i, 1, "x")}));
    const std::vector<std::pair<DiskPoint, std::string>> wanted = {
        {DiskPoint::kBeforeWrite, segment_name(1)}, {DiskPoint::kAfterWrite, segment_name(1)},
        {DiskPoint::kBeforeWrite, segment_name(1)}, {DiskPoint::kAfterWrite, segment_name(1)},
        {DiskPoint::kBeforeSync, segment_name(1)},  {DiskPoint::kAfterSync, segment_name(1)}};
    ASSERT_EQ(node.world.points, wanted);
  }
}

TEST(Wal, TheSegmentSizeMayChangeBetweenStarts) {
  Node node(1);
  node.start();
  uint64_t index = 1;
  for (const uint64_t segment_bytes : {8192u, 1024u, 4096u, 2048u, 16384u, 1024u}) {
    node.config.segment_bytes = segment_bytes;
    const Recovered recovered = node.restart();
    ASSERT_EQ(recovered.message, "");
    ASSERT_EQ(recovered.entries.size(), index - 1);
    for (int i = 0; i < 30; ++i, ++index) {
      ASSERT_TRUE(node.write({entry(index, 1, std::string(100, 'x'))}));
    }
  }
  EXPECT_EQ(node.restart().entries.size(), index - 1);
}

TEST(Wal, ALeftoverTemporaryFileIsIgnored) {
  Node node(1);
  node.world.poke_new(segment_temporary_name(1), std::string(3000, 'x'));
  EXPECT_EQ(node.start().message, "");
  ASSERT_TRUE(node.write({entry(1, 1, "first")}));
  const Recovered recovered = node.restart();
  EXPECT_EQ(recovered.message, "");
  EXPECT_EQ(recovered.entries.size(), 1u);
  EXPECT_EQ(node.segment_content(1).size(), segment_file_bytes(1024));
}

RC_GTEST_PROP(WalProperty, RandomWritesSurviveARestart, ()) {
  const uint64_t seed = *rc::gen::arbitrary<uint64_t>();
  const auto write_count = *rc::gen::inRange<uint64_t>(0, 40);
  const auto data_bytes_max = *rc::gen::element<size_t>(0, 10, 200, 3000);
  const auto segment_bytes = *rc::gen::element<uint64_t>(1024, 1536, 4096, 65536);
  const auto batch_bytes_max = *rc::gen::element<uint64_t>(0, 300, 1024, 1 << 20);
  Node node(seed, {segment_bytes, batch_bytes_max});
  node.start();
  State state;
  for (uint64_t i = 0; i < write_count; ++i) {
    const StorageWrite write = random_write(seed, i, state, data_bytes_max);
    RC_ASSERT(node.write(write));
    state.apply(write, write.entries.size());
  }
  const Recovered recovered = node.restart();
  RC_ASSERT(recovered.outcome == (write_count > 0 ? Outcome::kIntact : Outcome::kEmpty));
  RC_ASSERT(recovered.message == "");
  RC_ASSERT(state_of(recovered) == state);
}

TEST(Wal, TheSameSeedWritesTheSameBytes) {
  const auto run = [] {
    Node node(5);
    node.world.disk.set_latency({Duration(1), Duration(50), Duration(1), Duration(900)});
    node.start();
    State state;
    for (uint64_t i = 0; i < 30; ++i) {
      const StorageWrite write = random_write(5, i, state, 100);
      if (node.write(write, false)) state.apply(write, write.entries.size());
      if (i % 10 == 9) node.restart();
    }
    std::string all;
    for (const std::string& name : node.world.disk.list()) {
      std::string bytes;
      node.world.disk.read(name, 0, 1 << 20, bytes);
      all += name + bytes;
    }
    return all;
  };
  EXPECT_EQ(run(), run());
}

// ---- Crashes ----

// Lets one node make random writes, crashes it, and checks the state that recovery returns. The
// test chooses the moment of the crash: just before or just after any disk call.
class CrashRun {
 public:
  CrashRun(uint64_t seed, const WalConfig& config, size_t data_bytes_max)
      : node(seed, config), seed_(seed), config_(config), data_bytes_max_(data_bytes_max) {
    if (seed % 3 != 0) {
      node.world.disk.set_latency({Duration(1), Duration(100), Duration(1), Duration(1000)});
    }
    node.start();
  }

  // Makes `count` random writes, but stops early at a simulated crash. `freeze_at` chooses the time
  // of the crash (see DiskWorld::freeze_at). 0 means no crash.
  void write_some(uint64_t count, uint64_t freeze_at) {
    node.world.points.clear();
    node.world.freeze_at = freeze_at;
    in_flight.reset();
    for (uint64_t i = 0; i < count; ++i) {
      in_flight = random_write(seed_, ++key_, acknowledged, data_bytes_max_);
      if (!node.write(*in_flight, draw(seed_, 20, key_) % 2 == 0)) break;
      acknowledged.apply(*in_flight, in_flight->entries.size());
      in_flight.reset();
      if (node.world.disk.frozen()) break;
    }
    node.world.freeze_at = 0;
  }

  // Simulates a power loss, or only the crash of the process. A power loss also loses data that was
  // not synced. Then restarts the node and checks the state that recovery returns.
  void crash_and_check(bool power_loss) {
    if (power_loss) node.world.disk.crash();
    const Recovered recovered = node.start();
    const bool empty = acknowledged == State{} && recovered.outcome == Outcome::kEmpty;
    ASSERT_TRUE(empty || recovered.outcome == Outcome::kIntact) << recovered.message;
    const bool has_used_copy = recovered.message.find("from its copy") != std::string::npos;
    ASSERT_EQ(recovered.torn_bytes > 0 || has_used_copy, !recovered.message.empty());
    ASSERT_TRUE(is_valid_recovery(state_of(recovered))) << recovered.message;
    // Recovery may have kept a write that was never acknowledged. The node may now rely on that
    // write. So from now on, losing it counts as an error.
    acknowledged = state_of(recovered);
  }

  Node node;
  State acknowledged;
  std::optional<StorageWrite> in_flight;

 private:
  // Returns true if `found` is a correct result of recovery. It must contain all acknowledged
  // writes.
  bool is_valid_recovery(const State& found) const {
    // Only acknowledged writes have to survive a crash, so the unfinished last write may be lost.
    if (found == acknowledged) return true;
    if (!in_flight) return false;
    uint64_t bytes = kBatchRecordBytes + kHardStateRecordBytes;
    for (const Entry& each : in_flight->entries) bytes += record_bytes(each.data.size());
    const uint64_t segment_bytes =
        SegmentLayout(segment_file_bytes(config_.segment_bytes)).capacity() - kSegmentRecordBytes -
        segment_reserve_bytes(config_.segment_bytes);
    // A small write is atomic: a crash keeps all of its entries or none. A large write needs
    // several syncs, so a crash may keep only the first entries.
    const bool atomic = bytes <= std::min(config_.batch_bytes_max, segment_bytes);
    for (size_t i = atomic ? in_flight->entries.size() : 0; i <= in_flight->entries.size(); ++i) {
      State state = acknowledged;
      state.apply(*in_flight, i);
      if (found == state) return true;
    }
    return false;
  }

  const uint64_t seed_;
  const WalConfig config_;
  const size_t data_bytes_max_;
  uint64_t key_ = 0;
};

WalConfig random_config(uint64_t seed) {
  return {.segment_bytes = 1536 + 512 * (draw(seed, 30) % 6),
          .batch_bytes_max = 256 + 256 * (draw(seed, 31) % 8),
          .confirms_syncs = seed % 4 == 3};
}

// Checks that the log preallocates its next file a little at a time, so that appends are not
// delayed by one large write.
TEST(Wal, TheNextSegmentIsPreparedAsTheLogGrows) {
  constexpr uint64_t kSegmentBytes = 64 << 10;
  constexpr uint64_t kChunkBytes = kSegmentBytes / 4;
  Node node(1, {kSegmentBytes, 4096});
  const auto prepared = [&] { return node.world.disk.size(segment_temporary_name(2)); };
  node.start();
  uint64_t index = 0;
  const auto write = [&] {
    ++index;
    return node.write({entry(index, 1, std::string(1000, 'x'))});
  };
  ASSERT_TRUE(write());
  EXPECT_EQ(prepared(), kChunkBytes);
  while (node.wal->end().offset < kSegmentBytes / 4) ASSERT_TRUE(write());
  // For each byte written to the current log file, about two bytes of the next file must be
  // preallocated. That way, the next file is ready early.
  EXPECT_GE(*prepared(), 2 * node.wal->end().offset);
  EXPECT_LT(*prepared(), 2 * node.wal->end().offset + kChunkBytes);

  // Even after a restart, the node must prepare its next log file a little at a time, and finish
  // before the current file is full.
  ASSERT_EQ(node.restart().entries.size(), index);
  ASSERT_TRUE(write());
  EXPECT_EQ(prepared(), kChunkBytes) << "not at once, either, when it begins anew";
  while (prepared() || !node.world.disk.size(segment_name(2))) ASSERT_TRUE(write());
  EXPECT_EQ(node.wal->end().segment, 1u);
  EXPECT_LT(node.wal->end().offset, kSegmentBytes - kSegmentBytes / 8);
  EXPECT_EQ(node.segment_content(2), std::string(kSegmentBytes, '\0'));
  while (node.wal->end().segment == 1) ASSERT_TRUE(write());
  EXPECT_EQ(node.restart().entries.size(), index);
}

TEST(Wal, TheNextSegmentKeepsUpWithLargeBatchesThatLeaveNoPause) {
  constexpr uint64_t kSegmentBytes = 16 << 20;
  Node node(1, {kSegmentBytes, 4 << 20});
  node.start();
  for (uint64_t index = 1; index <= 12; ++index) {
    ASSERT_TRUE(node.write({std::nullopt, {entry(index, 1, std::string(1 << 20, 'x'))}},
                           /*wait_for_background=*/false));
  }
  EXPECT_EQ(node.world.disk.size(segment_name(2)), kSegmentBytes);
}

// Crashes and restarts the same node many times. The crashes leave behind half-finished writes and
// unused segment files. Recovery must still put the segments in the right order each time.
TEST(WalCrash, AcknowledgedWritesSurviveManyCrashesInARow) {
  for (uint64_t seed = 1000; seed < 1000 + effort(40); ++seed) {
    CrashRun run(seed, random_config(seed), 150);
    for (uint64_t life = 0; life < 60; ++life) {
      SCOPED_TRACE(testing::Message() << "seed " << seed << " life " << life);
      run.write_some(10, 1 + draw(seed, 50, life) % 60);
      run.crash_and_check(draw(seed, 51, life) % 4 != 0);
      if (testing::Test::HasFatalFailure()) return;
    }
  }
}

// ---- Damage ----

// Each test starts with an intact log and then damages it. The log consists of three segment files,
// and the third still has free space at its end.
struct WalDamage : testing::Test {
  void SetUp() override {
    node.start();
    for (uint64_t i = 1; i <= kEntryCount; ++i) {
      ASSERT_TRUE(
          node.write({HardState{Term(i), kNoNode}, {entry(i, i, "a command of some length")}}));
      ends.push_back(node.wal->end());
    }
    ASSERT_EQ(ends.back().segment, 3u);
    ASSERT_EQ(ends[ends.size() - 3].segment, 3u) << "want proven batches in the last segment";
  }
  void reset_log() {
    node.world.disk.wipe();
    ends.clear();
    SetUp();
  }
  // A segment file contains several batches, one for each write. This function returns the end
  // offset of every batch in the given file.
  std::vector<uint64_t> batch_ends_in(uint64_t segment) const {
    std::vector<uint64_t> result;
    for (const LogPosition& end : ends) {
      if (end.segment == segment) result.push_back(end.offset);
    }
    return result;
  }

  static constexpr uint64_t kEntryCount = 9;
  Node node{1};
  std::vector<LogPosition> ends;
};

TEST_F(WalDamage, AnyFlippedByteOfABatchIsReported) {
  for (uint64_t segment = 1; segment <= 3; ++segment) {
    const std::vector<uint64_t> batch_ends = batch_ends_in(segment);
    const std::string name = segment_name(segment);
    for (uint64_t offset = 0; offset < batch_ends.back(); ++offset) {
      const uint8_t mask = static_cast<uint8_t>(1u << draw(1, segment, offset) % 8);
      node.world.flip(name, offset, mask);
      const Recovered recovered = node.start();
      ASSERT_TRUE(recovered.outcome == Outcome::kDamaged || recovered.outcome == Outcome::kRefused)
          << name << " offset " << offset;
      ASSERT_NE(recovered.message.find(name), std::string::npos) << recovered.message;
      ASSERT_FALSE(has_lost_votes(recovered));
      ASSERT_EQ(recovered.hard_state, (HardState{Term(kEntryCount), kNoNode}));
      node.world.flip(name, offset, mask);
    }
  }
  EXPECT_EQ(node.start().outcome, Outcome::kIntact);
}

TEST_F(WalDamage, TheMessageNamesFileOffsetAndIndex) {
  const uint64_t offset = batch_ends_in(1)[1];  // where the third batch begins
  node.world.flip(segment_name(1), offset + 20, 1);
  const Recovered recovered = node.start();
  EXPECT_EQ(recovered.outcome, Outcome::kDamaged);
  EXPECT_EQ(recovered.message,
            fmt::format("wal-0000000000000001 offset {}, at index 3: no valid batch; "
                        "wal-0000000000000002 proves that it was synced; the node will be "
                        "repaired as soon as a quorum of the other nodes answers. Leave its files "
                        "as they are",
                        offset));
  EXPECT_TRUE(recovered.entries.empty());
}

// The error message for a damaged log must say at which log index the damage begins, even if there
// is no readable entry before the damage.
TEST_F(WalDamage, TheMessageNamesTheIndexEvenIfAHeaderIsDamaged) {
  const auto message_with = [&](uint64_t segment, uint64_t gone) {
    if (gone != 0) node.world.disk.rename(segment_name(gone), "elsewhere", 0);
    node.world.flip(segment_name(segment), 8, 1);
    const Recovered recovered = node.start();
    node.world.flip(segment_name(segment), 8, 1);
    if (gone != 0) node.world.disk.rename("elsewhere", segment_name(gone), 0);
    EXPECT_EQ(recovered.outcome, Outcome::kDamaged);
    return recovered.message;
  };
  const uint64_t in_first = batch_ends_in(1).size();
  const uint64_t last_index_of_second = in_first + batch_ends_in(2).size();
  EXPECT_TRUE(message_with(1, 0).starts_with("wal-0000000000000001 offset 0, at index 1: "));
  EXPECT_TRUE(message_with(2, 0).starts_with(
      fmt::format("wal-0000000000000002 offset 0, at index {}: ", in_first + 1)))
      << message_with(2, 0);
  // Damage the header of the second log file and remove the first file. Recovery then cannot tell
  // at which log index the damage begins.
  constexpr uint64_t kDamagedFile = 2;
  constexpr uint64_t kRemovedFile = 1;
  // When the exact index of the damage is unknown, the error message must give an upper bound: the
  // last index in the damaged file.
  const std::string expected_start =
      fmt::format("wal-0000000000000002 offset 0, at or before index {}: ", last_index_of_second);
  EXPECT_TRUE(message_with(kDamagedFile, kRemovedFile).starts_with(expected_start))
      << message_with(kDamagedFile, kRemovedFile);
}

// Recovery must not ignore a garbage file that is named like a log segment. It could be a destroyed
// part of the log that held the latest vote.
TEST_F(WalDamage, AGarbageFileNamedLikeASegmentIsReportedAsDamage) {
  const std::string stray = "wal-00000000000000ff";
  node.world.poke_new(stray, std::string(1024, 'x'));
  Recovered recovered = node.start();
  EXPECT_EQ(recovered.outcome, Outcome::kDamaged);
  EXPECT_TRUE(has_lost_votes(recovered)) << "there may have been a newer term";
  EXPECT_NE(recovered.message.find("is missing, although the later file wal-00000000000000ff "
                                   "exists (without a valid segment header); the term and the "
                                   "vote are also lost"),
            std::string::npos)
      << recovered.message;
  EXPECT_NE(recovered.message.find(fmt::format("at index {}", kEntryCount + 1)), std::string::npos)
      << recovered.message;
  ASSERT_TRUE(node.write(HardState{Term(99), kForgottenVote}));
  recovered = node.restart();
  EXPECT_TRUE(has_lost_votes(recovered)) << "until it is whole";
  StorageWrite completes_repair;
  completes_repair.completes_repair = true;
  ASSERT_TRUE(node.write(completes_repair));
  EXPECT_FALSE(has_lost_votes(node.restart()));
  EXPECT_EQ(node.world.disk.size(stray), std::nullopt) << "removed with the damaged log";
}

TEST_F(WalDamage, AFileWithAnImpossibleSegmentNumberIsIgnored) {
  node.world.poke_new("wal-ffffffffffffffff", std::string(1024, 'x'));
  EXPECT_EQ(node.start().outcome, Outcome::kIntact);
}

// ---- An undamaged, but outdated data directory

// A log restored from an old backup looks valid, but is too short. Recovery must report damage if
// the log ends before a batch that is known to have been written.
TEST_F(WalDamage, ALogThatEndsBeforeAKnownBatchIsDamaged) {
  const uint64_t known = node.wal->durable_batch();
  EXPECT_EQ(known, kEntryCount);
  node.config.known_batch = known;
  EXPECT_EQ(node.start().outcome, Outcome::kIntact);
  for (const uint64_t segment : {3u, 4u}) node.world.disk.remove(segment_name(segment), 0);
  node.config.known_batch = 0;
  EXPECT_EQ(node.start().outcome, Outcome::kDamaged) << "the bookmark knows";
  node.world.disk.remove(bookmark_name(find_bookmark(node.world.disk)), 0);
  EXPECT_EQ(node.start().outcome, Outcome::kIntact) << "nobody knows";
  node.config.known_batch = known;
  const Recovered recovered = node.start();
  EXPECT_EQ(recovered.outcome, Outcome::kDamaged);
  EXPECT_TRUE(has_lost_votes(recovered));
  EXPECT_EQ(recovered.hard_state.voted_for, kForgottenVote);
  EXPECT_TRUE(recovered.entries.empty());
  EXPECT_NE(
      recovered.message.find("either the end of the log is damaged or missing, or this is an older "
                             "copy of the data directory"),
      std::string::npos)
      << recovered.message;
  ASSERT_TRUE(node.write(recovered.hard_state));
  EXPECT_GT(node.wal->durable_batch(), known) << "no number is used twice";
  EXPECT_TRUE(has_lost_votes(node.restart()));
}

// A node that has lost its log has also forgotten its vote, so it must not vote until a leader has
// restored the log.
TEST(WalRepair, AForgottenVoteStaysForgottenIfTheNewLogIsDamaged) {
  Node node(1);
  node.config.known_batch = 1;
  const HardState forgotten = node.start().hard_state;
  ASSERT_EQ(forgotten.voted_for, kForgottenVote);
  for (uint64_t i = 1; i <= 5; ++i) ASSERT_TRUE(node.write({entry(i, 1, "fetched")}));
  EXPECT_TRUE(has_lost_votes(node.restart()));
  // An earlier disk failure has erased the node's vote. Now simulate a second failure by flipping a
  // bit in the log. Recovery must still warn that the vote is lost, or the node might vote twice.
  node.world.flip(segment_name(1), 400, 1);
  const Recovered recovered = node.start();
  EXPECT_EQ(recovered.message.find("damaged earlier"), std::string::npos) << recovered.message;
  EXPECT_TRUE(has_lost_votes(recovered)) << recovered.message;
}

TEST(WalRepair, AMissingLogIsReportedAsDamage) {
  Node node(1);
  node.config.known_batch = 1;
  const Recovered recovered = node.start();
  EXPECT_EQ(recovered.outcome, Outcome::kDamaged);
  EXPECT_TRUE(has_lost_votes(recovered));
  EXPECT_NE(recovered.message.find("the log is gone"), std::string::npos) << recovered.message;
  ASSERT_TRUE(node.write(recovered.hard_state));
  EXPECT_TRUE(has_lost_votes(node.restart()));
}

// ---- Repair

// A node whose log is damaged near its beginning starts an empty log, and gets the entries from the
// leader again. When it has them all, it writes a "repair complete" mark to the log. Until then,
// recovery must report the log as damaged at every restart.
TEST_F(WalDamage, ALogCountsAsDamagedUntilItsRepairIsMarkedComplete) {
  node.world.flip(segment_name(1), batch_ends_in(1)[1] + 20, 1);
  ASSERT_EQ(node.start().outcome, Outcome::kDamaged);
  const HardState last{Term(kEntryCount), kNoNode};
  ASSERT_TRUE(node.write(last));
  for (uint64_t i = 1; i <= 20; ++i) ASSERT_TRUE(node.write({entry(i, 20, "fetched")}));
  Recovered recovered = node.restart();
  EXPECT_EQ(recovered.outcome, Outcome::kDamaged);
  // The node still knows its term and vote. Every write to the log repeats them, so recovery found
  // them in the last write, which was not damaged.
  EXPECT_FALSE(has_lost_votes(recovered));
  EXPECT_EQ(recovered.hard_state, last);
  EXPECT_EQ(recovered.entries.size(), 20u);
  EXPECT_TRUE(
      recovered.message.starts_with("the log was damaged earlier, and its repair is not complete "
                                    "yet; the node will be repaired as"))
      << recovered.message;
  EXPECT_NE(node.segment_content(1), "") << "what is left of the old log stays until then";

  // Mark the repair as complete, as a node does once the leader has resent all lost entries.
  StorageWrite completes_repair;
  completes_repair.completes_repair = true;
  ASSERT_TRUE(node.write(completes_repair));
  EXPECT_EQ(node.segment_content(1), "");
  EXPECT_EQ(node.segment_content(4), "");
  recovered = node.restart();
  EXPECT_EQ(recovered.outcome, Outcome::kIntact) << recovered.message;
  EXPECT_EQ(recovered.entries.size(), 20u);
  EXPECT_EQ(recovered.hard_state, last);
  ASSERT_TRUE(node.write({entry(21, 20, "next")}));
  EXPECT_EQ(node.restart().entries.size(), 21u);
}

// The files of a damaged log may still exist after a new log has replaced it. Recovery must ignore
// them.
TEST_F(WalDamage, RecoveryIgnoresFilesOfAReplacedLog) {
  // Damage two log files: overwrite the header of file 1 with that of file 2, and truncate file 2.
  // The node must notice this and start a new log. The damaged files stay on disk for a while, but
  // later restarts must not complain about them again.
  const std::string other = node.segment_content(2).substr(0, kSegmentRecordBytes);
  node.world.poke(segment_name(1), 0, other);
  node.world.disk.truncate(segment_name(2), 0, 0);
  Recovered recovered = node.start();
  ASSERT_EQ(recovered.outcome, Outcome::kDamaged) << recovered.message;
  EXPECT_TRUE(
      recovered.message.starts_with("wal-0000000000000001 offset 0, at index 1: the file has the "
                                    "header of another segment, wal-0000000000000002"))
      << recovered.message;
  ASSERT_TRUE(node.write(HardState{Term(20), NodeId(2)}));
  ASSERT_TRUE(node.write({entry(1, 20, "fetched")}));
  recovered = node.restart();
  EXPECT_TRUE(recovered.message.starts_with(
      "the log was damaged earlier, and its repair is not complete yet"))
      << recovered.message;
  EXPECT_EQ(recovered.entries.size(), 1u);

  StorageWrite completes_repair;
  completes_repair.completes_repair = true;
  ASSERT_TRUE(node.write(completes_repair));
  EXPECT_EQ(node.segment_content(1), "");
  EXPECT_EQ(node.restart().outcome, Outcome::kIntact);
}

TEST_F(WalDamage, DamageDuringARepairRestartsTheRepair) {
  node.world.flip(segment_name(1), batch_ends_in(1)[1] + 20, 1);
  ASSERT_EQ(node.start().outcome, Outcome::kDamaged);
  ASSERT_TRUE(node.write(HardState{Term(20), NodeId(2)}));
  ASSERT_TRUE(node.write({entry(1, 20, "fetched")}));
  ASSERT_TRUE(node.write({entry(2, 20, "fetched")}));
  node.world.flip(segment_name(5), kSegmentRecordBytes + 100, 1);
  const Recovered recovered = node.restart();
  EXPECT_EQ(recovered.outcome, Outcome::kDamaged);
  EXPECT_TRUE(recovered.entries.empty());
  EXPECT_EQ(recovered.hard_state, (HardState{Term(20), NodeId(2)}));
  ASSERT_TRUE(node.write(HardState{Term(21), NodeId(2)}));
  EXPECT_EQ(node.restart().hard_state.term, Term(21));
}

TEST_F(WalDamage, TermAndVoteAreLostWithTheEndOfTheLog) {
  node.world.disk.truncate(segment_name(3), 300, 0);
  Recovered recovered = node.start();
  EXPECT_EQ(recovered.outcome, Outcome::kDamaged);
  EXPECT_TRUE(has_lost_votes(recovered));
  EXPECT_NE(recovered.message.find("the term and the vote are also lost"), std::string::npos);
  reset_log();
  node.world.disk.rename(segment_name(3), "elsewhere", 0);
  EXPECT_TRUE(has_lost_votes(node.start()));
}

// Recovery must report an unreadable sector as damage, because the sector may have held durable
// entries or a vote. It must not simply cut the log off there, as it does after an interrupted
// write.
TEST_F(WalDamage, AnUnreadableSectorIsDamage) {
  ASSERT_NE(node.world.disk.make_unreadable(600, "wal-0000000000000001"), "");
  const Recovered recovered = node.start();
  EXPECT_EQ(recovered.outcome, Outcome::kDamaged);
  EXPECT_FALSE(has_lost_votes(recovered));
  EXPECT_EQ(recovered.hard_state, (HardState{Term(kEntryCount), kNoNode}));
  EXPECT_NE(recovered.message.find("wal-0000000000000001 offset"), std::string::npos);
}

// Tests that the repair of a damaged log survives a power loss at any disk call.
void crash_at_every_point_of_a_repair(const std::function<void(Node& node)>& damage) {
  uint64_t points = 0;
  for (uint64_t freeze_at = 1;; ++freeze_at) {
    Node node(freeze_at);
    node.start();
    for (uint64_t i = 1; i <= 9; ++i) {
      ASSERT_TRUE(node.write({HardState{Term(i), kNoNode}, {entry(i, i, "some command")}}));
    }
    damage(node);
    ASSERT_EQ(node.restart().outcome, Outcome::kDamaged);
    const size_t before = node.world.points.size();
    node.world.freeze_at = before + freeze_at;
    HardState hard_state{Term(9), kNoNode};
    uint64_t entries = 0;
    bool repair_completed = false;
    const auto run_repair = [&] {
      if (!node.write(HardState{Term(11), NodeId(2)})) return;
      hard_state = {Term(11), NodeId(2)};
      for (uint64_t i = 1; i <= 8; ++i) {
        if (!node.write({entry(i, 11, "fetched")})) return;
        entries = i;
      }
      StorageWrite mark;
      mark.completes_repair = true;
      if (!node.write(mark)) return;
      repair_completed = true;
      if (node.write({entry(9, 11, "new")})) entries = 9;
    };
    run_repair();
    points = node.world.points.size() - before;
    const bool ended = points < freeze_at;
    node.world.freeze_at = 0;
    const Recovered recovered = node.restart();
    const bool damaged = recovered.outcome == Outcome::kDamaged;
    // After a crash during a repair, recovery must report the log as either fully repaired
    // (kIntact) or still damaged.
    ASSERT_TRUE(recovered.outcome == Outcome::kIntact || damaged)
        << freeze_at << ": " << recovered.message;
    // The node must know its term and vote.
    ASSERT_FALSE(has_lost_votes(recovered)) << freeze_at << ": " << recovered.message;
    // All acknowledged writes must still be there.
    ASSERT_TRUE(!repair_completed || recovered.outcome == Outcome::kIntact) << freeze_at;
    ASSERT_GE(recovered.hard_state.term, hard_state.term) << freeze_at;
    ASSERT_GE(recovered.entries.size(), entries) << freeze_at;
    ASSERT_TRUE(!damaged || node.write(HardState{Term(12), NodeId(2)}));
    if (ended) break;
  }
  EXPECT_GT(points, 60u);
}

// If the power fails while the node replaces a damaged log, some of the old files may remain.
// Recovery must cope with them.
TEST(WalRepair, CrashAtEveryDiskPointWithAStrayHeader) {
  crash_at_every_point_of_a_repair([](Node& node) {
    // Damage the log by copying the header of its first file into its second file.
    node.world.poke(segment_name(2), 0, node.segment_content(1).substr(0, kSegmentRecordBytes));
  });
}

TEST(WalRepair, CrashAtEveryDiskPointWithAShortFile) {
  crash_at_every_point_of_a_repair([](Node& node) {
    node.world.disk.truncate(segment_name(1), 300, 0);
    node.world.poke(segment_name(1), 0, "x");
  });
}

TEST_F(WalDamage, StrayBytesAfterASegmentsLastBatchLoseNoEntries) {
  const std::vector<uint64_t> all[] = {batch_ends_in(1), batch_ends_in(2), batch_ends_in(3), {0}};
  for (uint64_t segment = 1; segment <= 4; ++segment) {
    for (uint64_t offset = all[segment - 1].back(); offset < 1024; offset += 3) {
      node.world.flip(segment_name(segment), offset, 8);
      const Recovered recovered = node.start();
      ASSERT_EQ(recovered.outcome, Outcome::kIntact) << recovered.message;
      ASSERT_EQ(recovered.entries.size(), kEntryCount);
      ASSERT_EQ(recovered.torn_bytes > 0, segment >= 3);
      node.world.flip(segment_name(segment), offset, 8);
    }
  }
}

// The file of segment 3 contains damaged bytes after its last valid batch of entries. The log must
// not write new batches after these bytes, but must continue in a new segment.
TEST_F(WalDamage, WritesContinueInANewSegmentAfterATornTail) {
  const std::string before = node.segment_content(3);
  node.world.flip(segment_name(3), 1000, 8);
  node.world.flip(segment_name(4), 700, 8);
  ASSERT_EQ(node.start().outcome, Outcome::kIntact);
  const std::string torn = node.segment_content(3);
  ASSERT_TRUE(node.write({entry(kEntryCount + 1, 99, "next")}));
  EXPECT_EQ(node.segment_content(3), torn);
  EXPECT_EQ(node.wal->end().segment, 5u);
  const Recovered recovered = node.restart();
  EXPECT_EQ(recovered.outcome, Outcome::kIntact);
  EXPECT_EQ(recovered.message, "") << "the cut was said once; now it is part of the log";
  EXPECT_EQ(recovered.entries.size(), kEntryCount + 1);
}

TEST_F(WalDamage, AMissingSegmentIsReportedAsDamage) {
  for (uint64_t segment = 1; segment <= 3; ++segment) {
    node.world.disk.rename(segment_name(segment), "elsewhere", 0);
    const Recovered recovered = node.start();
    EXPECT_EQ(recovered.outcome, Outcome::kDamaged);
    EXPECT_NE(recovered.message.find(segment_name(segment)), std::string::npos);
    node.world.disk.rename("elsewhere", segment_name(segment), 0);
  }
}

TEST_F(WalDamage, ATruncatedSegmentIsReportedAsDamage) {
  for (const uint64_t bytes : {0u, 300u, 1023u}) {
    for (uint64_t segment = 1; segment <= 3; ++segment) {
      const std::string original = node.segment_content(segment);
      node.world.disk.truncate(segment_name(segment), bytes, 0);
      EXPECT_EQ(node.start().outcome, Outcome::kDamaged) << segment << " to " << bytes;
      node.world.poke(segment_name(segment), 0, original);
    }
  }
}

TEST(WalDamageOfLargeSegments, ATruncatedLargeSegmentIsReportedAsDamage) {
  Node node(1, {8192, 8192});
  node.start();
  for (uint64_t i = 1; i <= 20; ++i) ASSERT_TRUE(node.write({entry(i, 1, "a command")}));
  ASSERT_GT(node.wal->end().offset, 2048u);
  node.world.disk.truncate(segment_name(1), 2048, 0);
  const Recovered recovered = node.start();
  EXPECT_EQ(recovered.outcome, Outcome::kDamaged);
  EXPECT_NE(recovered.message.find("was truncated"), std::string::npos) << recovered.message;
}

TEST_F(WalDamage, AHeaderThatContradictsTheLogIsReportedAsDamage) {
  const auto poke_header = [&](auto change) {
    SegmentHeader header;
    for_each_record(node.segment_content(2), [&](size_t, const RecordView& record) {
      return to_segment_header(record, header);
    });
    change(header);
    std::string bytes;
    append_segment_record(header, bytes);
    node.world.poke(segment_name(2), 0, bytes);
    return node.start().outcome;
  };
  const std::string header = node.segment_content(2).substr(0, kSegmentRecordBytes);
  const auto is_reported_as_damage = [&](auto change) {
    const Outcome outcome = poke_header(change);
    node.world.poke(segment_name(2), 0, header);
    return outcome == Outcome::kDamaged;
  };
  EXPECT_TRUE(is_reported_as_damage([](SegmentHeader& h) { ++h.hard_state.term; }));
  EXPECT_TRUE(is_reported_as_damage([](SegmentHeader& h) { h.hard_state.voted_for = NodeId(2); }));
  EXPECT_TRUE(is_reported_as_damage([](SegmentHeader& h) { ++h.last.index; }));
  EXPECT_TRUE(is_reported_as_damage([](SegmentHeader& h) { h.previous_end.offset -= 8; }));
  EXPECT_TRUE(is_reported_as_damage([](SegmentHeader& h) { h.previous_end.offset += 8; }));
  EXPECT_TRUE(is_reported_as_damage([](SegmentHeader& h) { h.previous_end.offset = 0; }));
  EXPECT_TRUE(is_reported_as_damage([](SegmentHeader& h) { h.previous_end.offset = 1 << 20; }));
  EXPECT_TRUE(is_reported_as_damage([](SegmentHeader& h) { h.previous_end.segment = 2; }));
  EXPECT_TRUE(is_reported_as_damage([](SegmentHeader& h) { h.previous_end.segment = 0; }));
  EXPECT_FALSE(is_reported_as_damage([](SegmentHeader&) {}));
}

TEST_F(WalDamage, AMisplacedBatchOrSegmentIsReportedAsDamage) {
  const std::string first = node.segment_content(1);
  const uint64_t end = batch_ends_in(3).back();
  const std::string batch =
      first.substr(batch_ends_in(1)[0], batch_ends_in(1)[1] - batch_ends_in(1)[0]);
  node.world.poke(segment_name(3), end, batch);
  Recovered recovered = node.start();
  EXPECT_EQ(recovered.outcome, Outcome::kDamaged);
  EXPECT_NE(recovered.message.find("this batch belongs at segment 1"), std::string::npos)
      << recovered.message;

  node.world.poke(segment_name(3), 0, first);
  recovered = node.start();
  EXPECT_EQ(recovered.outcome, Outcome::kDamaged);
  EXPECT_NE(recovered.message.find("the header of another segment, wal-0000000000000001"),
            std::string::npos)
      << recovered.message;
}

TEST_F(WalDamage, ABatchThatRepeatsANumberIsReportedAsDamage) {
  BatchHeader header;
  header.position = header.synced_up_to = ends.back();
  header.directory_id = kIdentity.directory_id;
  header.hard_state = {Term(kEntryCount), kNoNode};
  header.number = node.wal->durable_batch();
  std::string batch;
  append_batch_record(header, batch);
  node.world.poke(segment_name(3), ends.back().offset, batch);
  const Recovered recovered = node.start();
  EXPECT_EQ(recovered.outcome, Outcome::kDamaged);
  EXPECT_NE(recovered.message.find("is out of order"), std::string::npos) << recovered.message;
}

TEST_F(WalDamage, ASegmentFromAnotherDataDirectoryIsRefused) {
  Node other(2);
  Identity identity = kIdentity;
  identity.directory_id = 7;
  other.start(identity);
  for (uint64_t i = 1; i <= kEntryCount; ++i) {
    ASSERT_TRUE(
        other.write({HardState{Term(i), kNoNode}, {entry(i, i, "a command of some length")}}));
  }
  node.world.poke(segment_name(2), 0, other.segment_content(2));
  const Recovered recovered = node.start();
  EXPECT_EQ(recovered.outcome, Outcome::kRefused);
  EXPECT_NE(recovered.message.find(
                "wal-0000000000000002 belongs to the data directory with id 0000000000000007, but "
                "this directory has id 1234567890abcdef"),
            std::string::npos)
      << recovered.message;
}

// Each write to the log begins with a header. A client can send a command that contains bytes that
// look like such a header. Recovery must not be fooled by them.
TEST(WalCrash, RecoveryIgnoresBatchHeadersForgedInACommand) {
  Node node(1, {8192, 8192});
  node.start();
  ASSERT_TRUE(node.write({entry(1, 1, "first")}));
  const uint64_t batch = node.wal->end().offset;
  std::string forged;
  while (forged.size() < 3000) {
    BatchHeader header;
    header.position = {1, batch + kBatchRecordBytes + kRecordHeaderBytes + forged.size()};
    header.synced_up_to = header.position;
    // A malicious client hides this fake header in a command, hoping that recovery takes it for a
    // real write when it scans the log. The client can guess every field except the data
    // directory's id.
    header.directory_id = 0;
    append_batch_record(header, forged);
  }
  ASSERT_TRUE(node.write({entry(2, 1, forged)}));
  // Blank a sector of the last entry and the slots, as if a crash had interrupted its write.
  // Recovery should simply discard the entry.
  node.world.poke(segment_name(1), 512, std::string(512, '\0'));
  node.world.poke(segment_name(1), SegmentLayout(8192).capacity(), std::string(1024, '\0'));
  const Recovered recovered = node.start();
  // Recovery must not report a damaged log. It would do so if it mistook the forged headers in the
  // client's data for real, later writes.
  EXPECT_EQ(recovered.outcome, Outcome::kIntact) << recovered.message;
  EXPECT_EQ(recovered.entries.size(), 1u);
}

// ---- Refusal ----

TEST(WalRefusal, AnotherNodesDirectory) {
  Node node(1);
  node.start();
  ASSERT_TRUE(node.write(HardState{Term(1), kNoNode}));
  const auto refused = [&](Identity identity) {
    const Recovered recovered = node.start(identity);
    EXPECT_NE(recovered.message, "");
    return recovered.outcome == Outcome::kRefused;
  };
  EXPECT_TRUE(refused({99, 12, NodeId(3), kIdentity.directory_id}));
  EXPECT_TRUE(refused({11, 99, NodeId(3), kIdentity.directory_id}));
  EXPECT_TRUE(refused({11, 12, NodeId(99), kIdentity.directory_id}));
  EXPECT_TRUE(refused({11, 12, NodeId(3), kIdentity.directory_id + 1}));
  EXPECT_EQ(node.start(kIdentity).outcome, Outcome::kIntact);
}

class WalFormat : public ::testing::TestWithParam<uint64_t> {};

TEST_P(WalFormat, AnUnsupportedLogFormatIsRefused) {
  Node node(1);
  std::string payload(200, '\0');
  payload[0] = static_cast<char>(GetParam());
  RecordView record;
  record.type = RecordType::kSegment;
  record.index = 1;
  record.payload = payload;
  std::string segment;
  append_record(record, segment);
  segment.resize(1024);
  node.world.poke_new(segment_name(1), segment);
  const Recovered recovered = node.start();
  EXPECT_EQ(recovered.outcome, Outcome::kRefused);
  EXPECT_NE(recovered.message.find(fmt::format("log format {}, but this program reads format {}",
                                               GetParam(), kLogFormatVersion)),
            std::string::npos)
      << recovered.message;
}

INSTANTIATE_TEST_SUITE_P(OlderAndNewer, WalFormat,
                         ::testing::Values(kLogFormatVersion - 1, kLogFormatVersion + 1));

// Returns a snapshot file with the format version `format`, as an older or newer release might
// write it. Apart from the version, the header holds only dummy data.
std::string snapshot_of_format(uint64_t format) {
  std::string payload(200, '\0');
  payload[0] = static_cast<char>(format);
  std::string bytes;
  append_record({.type = RecordType::kSnapshot,
                 .index = 50,
                 .term = 1,
                 .log_time_ns = 1000,
                 .payload = payload},
                bytes);
  return bytes + "what only the other release can read";
}

// After a downgrade, a node may find a snapshot in a format that is too new. It must refuse to
// start, rather than delete the snapshot as corrupt.
TEST(WalRefusal, ASnapshotOfAnotherFormat) {
  constexpr uint64_t kFormat = kSnapshotFormatVersion + 8;
  const std::string name = snapshot_name(LogIndex(50));
  for (const bool log_damaged : {false, true}) {
    Node node(1);
    node.start();
    for (uint64_t i = 1; i <= 60; ++i) {
      ASSERT_TRUE(node.write(std::vector<Entry>{entry(i, 1, "some command")}));
    }
    ASSERT_TRUE(node.write_snapshot(EntryMark{LogIndex(50), Term(1), LogTime(50'000)}, {"state"}));
    node.wal->compact(LogIndex(50));
    node.world.run();
    node.world.poke(name, 0, snapshot_of_format(kFormat));
    if (log_damaged) node.world.flip(segment_name(node.wal->end().segment - 1), 200, 1);
    const std::vector<std::string> files = node.world.disk.list();
    const Recovered recovered = node.start();
    EXPECT_EQ(recovered.outcome, Outcome::kRefused);
    EXPECT_EQ(recovered.message,
              fmt::format("{} has snapshot format {}, this program reads {}: start the release "
                          "that wrote it",
                          name, kFormat, kSnapshotFormatVersion));
    node.world.run();
    EXPECT_EQ(node.world.disk.list(), files) << "nothing was repaired";
  }
}

// ---- Snapshots and compaction ----

std::vector<Entry> make_entries(uint64_t first, uint64_t last, uint64_t term = 1) {
  std::vector<Entry> entries;
  for (uint64_t i = first; i <= last; ++i) entries.push_back(entry(i, term, "some command"));
  return entries;
}

EntryMark mark(uint64_t index, uint64_t term = 1) {
  return {LogIndex(index), Term(term), LogTime(index * 1000)};
}

size_t segment_count(Node& node) {
  size_t count = 0;
  for (const std::string& name : node.world.disk.list()) count += segment_number(name).has_value();
  return count;
}

TEST(WalSnapshot, ASnapshotAndItsPiecesSurviveARestart) {
  Node node(1);
  node.start();
  node.write(make_entries(1, 5));
  ASSERT_TRUE(node.write_snapshot(mark(3), {"one", "two", std::string(3000, 'x')}));
  const Recovered recovered = node.restart();
  ASSERT_EQ(recovered.outcome, Outcome::kIntact);
  ASSERT_TRUE(recovered.snapshot);
  EXPECT_EQ(recovered.snapshot->last, mark(3));
  EXPECT_EQ(recovered.pieces, (std::vector<std::string>{"one", "two", std::string(3000, 'x')}));
  EXPECT_EQ(recovered.entries, make_entries(1, 5)) << "nothing was compacted";
  EXPECT_EQ(recovered.base, EntryMark{});
  node.wal->read_piece(*recovered.snapshot, 1);
  node.wal->read_piece(SnapshotId{mark(4), 1, 1}, 0);
  node.world.run();
  EXPECT_EQ(node.pieces_read, (std::vector<std::pair<uint64_t, std::string>>{{1, "two"}, {0, ""}}));
}

TEST(WalSnapshot, WithoutASnapshotNoPieceIsRead) {
  Node node(1);
  node.start();
  node.wal->read_piece(SnapshotId{mark(4), 2, 1}, 1);
  node.world.run();
  EXPECT_EQ(node.pieces_read, (std::vector<std::pair<uint64_t, std::string>>{{1, ""}}));
}

TEST(WalSnapshot, ASnapshotThatLacksItsLastPieceIsInvalid) {
  Node node(1);
  node.start();
  node.write(make_entries(1, 5));
  ASSERT_TRUE(node.write_snapshot(mark(3), {"one", "two"}));
  std::string bytes(node.world.disk.media(snapshot_name(LogIndex(3))).value());
  SnapshotContent content;
  ASSERT_EQ(parse_snapshot(bytes, content), "");
  bytes.erase(content.offsets[1], content.offsets[2] - content.offsets[1]);
  EXPECT_NE(parse_snapshot(bytes, content).find("no valid end record"), std::string::npos);
}

TEST(WalSnapshot, APieceOfAnotherSnapshotIsUnreadable) {
  Node node(1);
  node.start();
  node.write(make_entries(1, 5));
  ASSERT_TRUE(node.write_snapshot(mark(3), {"old"}));
  const std::string old_file(node.world.disk.media(snapshot_name(LogIndex(3))).value());
  ASSERT_TRUE(node.write_snapshot(mark(4), {"new"}));
  node.wal->read_piece(*node.wal->snapshot(), 0);
  node.world.run();
  // This test makes its own disk write, and the snapshot store is told when that write completes.
  // The store never uses this token, so it ignores the report.
  constexpr DiskToken kUnusedToken = SnapshotStore::kFirstToken;
  // Simulate a faulty disk: overwrite the new snapshot's file with the old snapshot. The next read
  // must detect this.
  node.world.disk.write(snapshot_name(LogIndex(4)), 0, std::as_bytes(std::span(old_file)),
                        kUnusedToken);
  node.world.run();
  node.wal->read_piece(*node.wal->snapshot(), 0);
  node.world.run();
  EXPECT_EQ(node.pieces_read, (std::vector<std::pair<uint64_t, std::string>>{{0, "new"}, {0, ""}}));
}

TEST(WalSnapshot, CompactionRemovesWholeSegmentsAndKeepsTheRest) {
  Node node(1);
  node.start();
  for (uint64_t i = 1; i <= 60; ++i) node.write(make_entries(i, i));
  const size_t before = segment_count(node);
  ASSERT_TRUE(node.write_snapshot(mark(50), {"state"}));
  node.wal->compact(LogIndex(40));
  node.world.run();
  EXPECT_LT(segment_count(node) + 3, before);
  const Recovered recovered = node.restart();
  ASSERT_EQ(recovered.outcome, Outcome::kIntact) << recovered.message;
  EXPECT_GT(recovered.base.index, LogIndex(20));
  EXPECT_LE(recovered.base.index, LogIndex(40));
  EXPECT_EQ(recovered.base, mark(recovered.base.index.value()));
  EXPECT_EQ(recovered.entries, make_entries(recovered.base.index.value() + 1, 60));
}

TEST(WalSnapshot, ALogThatEndsBeforeTheSnapshotIsReset) {
  Node node(1);
  node.start();
  node.write({HardState{Term(2), NodeId(1)}, make_entries(1, 5)});
  // This snapshot covers more entries than the log contains, as if it had just come from the
  // leader.
  ASSERT_TRUE(node.write_snapshot(mark(9, 2), {"state"}));
  Recovered recovered = node.restart();
  ASSERT_EQ(recovered.outcome, Outcome::kIntact);
  EXPECT_EQ(recovered.base, mark(9, 2));
  EXPECT_TRUE(recovered.entries.empty());
  EXPECT_EQ(recovered.hard_state, (HardState{Term(2), NodeId(1)}));
  ASSERT_TRUE(node.write(make_entries(10, 12, 3)));
  recovered = node.restart();
  ASSERT_EQ(recovered.outcome, Outcome::kIntact) << recovered.message;
  EXPECT_EQ(recovered.base, mark(9, 2));
  EXPECT_EQ(recovered.entries, make_entries(10, 12, 3));
}

TEST(WalSnapshot, ALogThatConflictsWithTheSnapshotIsDiscarded) {
  Node node(1);
  node.start();
  node.write(make_entries(1, 9, 1));
  ASSERT_TRUE(node.write_snapshot(mark(5, 2), {"state"}));
  ASSERT_TRUE(node.write({std::nullopt, make_entries(6, 7, 2), mark(5, 2)}));
  const Recovered recovered = node.restart();
  ASSERT_EQ(recovered.outcome, Outcome::kIntact);
  EXPECT_EQ(recovered.base, mark(5, 2));
  EXPECT_EQ(recovered.entries, make_entries(6, 7, 2));
}

TEST(WalSnapshot, ACorruptSnapshotIsReportedAndTheLogIsUsedInstead) {
  Node node(1);
  node.start();
  node.write(make_entries(1, 5));
  ASSERT_TRUE(node.write_snapshot(mark(3), {"state"}));
  const std::string name = snapshot_name(LogIndex(3));
  std::string bytes(*node.world.disk.media(name));
  for (size_t at = 0; at < bytes.size(); ++at) {
    std::string rotten = bytes;
    rotten[at] = static_cast<char>(rotten[at] ^ 0x10);
    node.world.poke(name, 0, rotten);
    const Recovered recovered = node.start();
    ASSERT_EQ(recovered.outcome, Outcome::kIntact);
    EXPECT_FALSE(recovered.snapshot) << at;
    EXPECT_NE(recovered.message.find(name), std::string::npos);
    EXPECT_EQ(recovered.entries, make_entries(1, 5));
  }
}

TEST(WalSnapshot, ACorruptSnapshotIsDamageIfTheLogWasCompacted) {
  Node node(1);
  node.start();
  for (uint64_t i = 1; i <= 60; ++i) node.write(make_entries(i, i));
  ASSERT_TRUE(node.write_snapshot(mark(50), {"state"}));
  node.wal->compact(LogIndex(50));
  node.world.run();
  const std::string name = snapshot_name(LogIndex(50));
  node.world.poke(name, 85, "rot");
  const Recovered recovered = node.start();
  EXPECT_EQ(recovered.outcome, Outcome::kDamaged);
  EXPECT_NE(recovered.message.find(name), std::string::npos) << recovered.message;
}

// One piece of a new snapshot file is replaced by a piece of a different snapshot. This imitates a
// disk that loses a write and keeps its old data. The node must notice this before it uses the
// snapshot.
TEST(WalSnapshot, AnOldPieceInANewSnapshotIsNoticed) {
  Node node(1);
  node.start();
  node.write(make_entries(1, 5));
  node.wal->begin_snapshot(mark(3));
  for (const std::string_view piece : {"first", "new", "last"}) {
    node.wal->write_piece(piece);
    node.world.run();
  }
  node.wal->finish_snapshot();
  const std::string name = snapshot_name(LogIndex(3));
  while (!node.world.disk.size(name)) ASSERT_TRUE(node.world.step());
  std::string bytes;
  node.world.disk.read(name, 0, *node.world.disk.size(name), bytes);
  SnapshotContent content;
  ASSERT_EQ(parse_snapshot(bytes, content), "");
  std::string old;
  append_record({.type = RecordType::kPiece,
                 .index = 1,
                 .term = snapshot_hash(snapshot_hash(0, "first"), "old"),
                 .log_time_ns = 0,
                 .payload = "old"},
                old);
  // The disk reports every completed write to the snapshot store, even this test's own. Give our
  // write an id (token) that the store is not using, so that the store ignores the report.
  constexpr DiskToken kUnusedToken = SnapshotStore::kFirstToken;
  // Simulate a faulty disk: overwrite one piece of the snapshot file with old data. The snapshot
  // store must detect this.
  node.world.disk.write(name, content.offsets[1], std::as_bytes(std::span(old)), kUnusedToken);
  node.world.run();
  EXPECT_FALSE(node.snapshot_ok);
  EXPECT_NE(node.error.find("differs from what was written"), std::string::npos) << node.error;
}

TEST(WalSnapshot, AnAbandonedSnapshotDoesNotAffectTheNextSnapshot) {
  Node node(1);
  node.start();
  node.write(make_entries(1, 5));
  node.wal->begin_snapshot(mark(2));
  node.wal->write_piece("of the first");
  // Begin the second snapshot while a disk call for the first snapshot is still in flight.
  node.wal->begin_snapshot(mark(4));
  node.wal->write_piece("of the second");
  node.world.run();
  node.wal->finish_snapshot();
  node.world.run();
  const Recovered recovered = node.restart();
  ASSERT_TRUE(recovered.snapshot);
  EXPECT_EQ(recovered.snapshot->last, mark(4));
  EXPECT_EQ(recovered.pieces, (std::vector<std::string>{"of the second"}));
}

// The node abandons several snapshots while the disk is still working on them. The disk calls
// complete later, in any order. So each call's buffer must stay valid even after its snapshot is
// abandoned.
TEST(WalSnapshot, DiskCallsOfAbandonedSnapshotsMayFinishOutOfOrder) {
  Node node(1);
  node.start();
  node.write(make_entries(1, 9));
  node.wal->begin_snapshot(mark(2));
  node.wal->write_piece(std::string(200, 'a'));
  node.world.run();
  node.world.disk.set_latency({Duration(10), Duration(10), Duration(10), Duration(10)});
  node.wal->finish_snapshot();
  const std::string name = snapshot_name(LogIndex(2));
  // Wait until the snapshot file has its final name. Next, the store will read the file back to
  // verify it.
  while (!node.world.disk.size(name)) ASSERT_TRUE(node.world.step());
  // Make the read so slow that it is still running while the later snapshots are written.
  node.world.disk.set_slowdown(1000);
  ASSERT_TRUE(node.world.step());
  ASSERT_TRUE(node.world.step());
  node.world.disk.set_slowdown(1);
  for (uint64_t last = 4; last <= 8; last += 2) {
    node.wal->begin_snapshot(mark(last));
    node.wal->write_piece("piece");
    ASSERT_TRUE(node.world.step());
  }
  node.world.run();
  node.wal->finish_snapshot();
  node.world.run();
  const Recovered recovered = node.restart();
  ASSERT_TRUE(recovered.snapshot);
  EXPECT_EQ(recovered.snapshot->last, mark(8));
}

// ---- Failing disks ----

// Makes a different disk call fail in each run. After the failure, the log must neither acknowledge
// nor write anything more.
TEST(WalFailure, AnyFailedCallStopsTheLog) {
  for (const DiskCall call : {DiskCall::kWrite, DiskCall::kSync, DiskCall::kCreate,
                              DiskCall::kRename, DiskCall::kSyncDirectory}) {
    // Make the 1st call of this kind fail, then the 2nd, and so on up to the 16th. We need that
    // many to reach the writes of log entries, because the first few writes only fill new files
    // with zeros.
    for (uint64_t after = 1; after <= 16; ++after) {
      Node node(after);
      node.start();
      node.world.disk.set_faults_enabled(true);
      node.world.fault_call = call;
      node.world.fault_after = after;
      State state;
      uint64_t index = 1;
      for (; index < 100; ++index) {
        const StorageWrite write{std::nullopt, {entry(index, 1, "a command of some length")}};
        if (!node.write(write)) break;
        state.apply(write, 1);
      }
      ASSERT_LT(index, 100u);
      EXPECT_NE(node.error.find("io_error"), std::string::npos);
      const size_t synced = node.world.synced.size();
      EXPECT_FALSE(node.write({entry(index + 1, 1, "x")}));
      EXPECT_FALSE(node.write(HardState{Term(9), kNoNode}));
      EXPECT_EQ(node.world.synced.size(), synced);

      const Recovered recovered = node.restart();
      ASSERT_NE(recovered.outcome, Outcome::kDamaged) << recovered.message;
      ASSERT_GE(recovered.entries.size(), state.entries.size());
    }
  }
}

// Any failed disk sync must stop the log at once, even a background sync of a snapshot or of the
// next log file.
TEST(WalFailure, AFailedSyncInTheBackgroundStopsTheLog) {
  Node spare(1);
  spare.start();
  // Write an entry that is large enough to make the log start preparing its next file in the
  // background.
  ASSERT_TRUE(spare.write({std::nullopt, {entry(1, 1, std::string(500, 'a'))}}, false));
  spare.world.disk.fail_next_sync(true);
  spare.world.run();
  EXPECT_FALSE(spare.durable);
  EXPECT_NE(spare.error.find("sync of wal-0000000000000002.new failed: io_error"),
            std::string::npos)
      << spare.error;

  Node snapshot(1);
  snapshot.start();
  ASSERT_TRUE(snapshot.write({entry(1, 1, "a")}));
  snapshot.wal->begin_snapshot(mark(1));
  snapshot.wal->write_piece("piece");
  snapshot.world.run();
  snapshot.world.disk.fail_next_sync(true);
  snapshot.wal->finish_snapshot();
  snapshot.world.run();
  EXPECT_FALSE(snapshot.durable);
  EXPECT_EQ(snapshot.error, "sync of a snapshot failed: io_error");
  EXPECT_FALSE(snapshot.write({entry(2, 1, "b")}));
}

TEST(WalFailure, AFailedRemovalNamesTheFile) {
  Node node(1);
  node.start();
  for (uint64_t i = 1; i <= 60; ++i) node.write(make_entries(i, i));
  ASSERT_TRUE(node.write_snapshot(mark(50), {"state"}));
  node.world.disk.set_faults_enabled(true);
  node.world.fault_call = DiskCall::kRemove;
  node.world.fault_after = 1;
  node.wal->compact(LogIndex(40));
  node.world.run();
  EXPECT_EQ(node.error, "removal of wal-0000000000000001 failed: io_error");
}

// ---- A full disk ----

// When the disk is full, new entries have to wait, but votes can still be written, because the log
// reserves space for them. When there is free space again, the log must continue without a restart
// and without losing data.
TEST(WalFullDisk, EntriesWaitForFreeSpaceButVotesAreStillWritten) {
  Node node(3);
  node.start();
  State state;
  uint64_t index = 0;
  const auto next = [&] {
    ++index;
    return StorageWrite{std::nullopt, {entry(index, 1, "a command of some length")}};
  };
  for (int i = 0; i < 3; ++i) {
    const StorageWrite write = next();
    ASSERT_TRUE(node.write(write));
    state.apply(write, 1);
  }
  node.world.disk.set_capacity(node.world.disk.used_bytes() + 300);
  while (!node.wal->is_full()) {
    const StorageWrite write = next();
    ASSERT_TRUE(node.write(write));
    state.apply(write, 1);
  }
  // The disk is too full for more entries. Votes must still succeed, because the log reserves space
  // for them.
  for (uint64_t term = 2; term <= 3; ++term) {
    ASSERT_TRUE(node.write(HardState{Term(term), NodeId(1)}));
  }
  const std::string before = node.error;
  StorageWrite waiting = next();
  waiting.entries[0].data = Bytes(std::string(500, 'x'));
  ASSERT_FALSE(node.write(waiting)) << "there is no room";
  node.wal->retry_if_room();
  node.world.run();
  EXPECT_EQ(node.error, before) << "waits; fails not";
  EXPECT_TRUE(node.wal->is_full());

  node.world.disk.set_capacity(UINT64_MAX);
  node.durable = false;
  node.wal->retry_if_room();
  node.world.run();
  EXPECT_TRUE(node.durable);
  EXPECT_FALSE(node.wal->is_full());
  const Recovered recovered = node.restart();
  EXPECT_EQ(recovered.outcome, Outcome::kIntact) << recovered.message;
  EXPECT_EQ(recovered.entries.size(), index);
  EXPECT_EQ(recovered.hard_state, (HardState{Term(3), NodeId(1)}));
}

TEST(WalFullDisk, TheFirstWriteWaitsForFreeSpace) {
  Node node(1);
  node.world.disk.set_capacity(500);
  node.start();
  ASSERT_FALSE(node.write(HardState{Term(1), NodeId(1)}));
  EXPECT_TRUE(node.wal->is_full());
  node.world.disk.set_capacity(10'000);
  node.wal->retry_if_room();
  node.world.run();
  EXPECT_TRUE(node.durable);
  EXPECT_FALSE(node.wal->is_full());
  EXPECT_EQ(node.restart().hard_state, (HardState{Term(1), NodeId(1)}));
}

TEST(WalFullDisk, ASnapshotThatDoesNotFitFailsAndFreesItsSpace) {
  Node node(1);
  node.start();
  ASSERT_TRUE(node.write({entry(1, 1, "a")}));
  const uint64_t used = node.world.disk.used_bytes();
  node.world.disk.set_capacity(used + 600);
  EXPECT_FALSE(node.write_snapshot(mark(1), {std::string(400, 'a'), std::string(400, 'b')}));
  node.world.run();
  EXPECT_NE(node.error.find("no_space"), std::string::npos);
  EXPECT_EQ(node.world.disk.used_bytes(), used);
  EXPECT_TRUE(node.write({entry(2, 1, "b")})) << "the log is not touched";
  node.world.disk.set_capacity(UINT64_MAX);
  EXPECT_TRUE(node.write_snapshot(mark(1), {std::string(400, 'a'), std::string(400, 'b')}));
}

// A write that waits for disk space must complete once compaction has freed some.
TEST(WalFullDisk, CompactionFreesSpaceForAWaitingWrite) {
  Node node(1);
  node.start();
  uint64_t index = 0;
  const auto next = [&] {
    ++index;
    return StorageWrite{std::nullopt, {entry(index, 1, "a command of some length")}};
  };
  while (segment_count(node) < 4) ASSERT_TRUE(node.write(next()));
  const uint64_t used = node.world.disk.used_bytes();
  // The disk fills up while the next segment file is being created. The unfinished file must give
  // its space back.
  node.world.disk.set_capacity(used + segment_file_bytes(1024) - 100);
  while (!node.wal->is_full()) ASSERT_TRUE(node.write(next()));
  EXPECT_EQ(node.world.disk.used_bytes(), used) << "what the next segment had taken is given back";
  EXPECT_EQ(node.wal->room_needed_bytes(), segment_file_bytes(1024) * 3 / 2) << "and a snapshot";
  const uint64_t held = index;
  // Write until the log blocks because the disk has no room for its next file.
  while (node.write(next())) {
  }
  ASSERT_TRUE(node.write_snapshot(mark(held), {std::string(500, 's')}));
  node.wal->retry_if_room();
  node.world.run();
  EXPECT_TRUE(node.wal->is_full()) << "the log has what it had";

  node.durable = false;
  // The snapshot has made the old segments unnecessary. Deleting them frees space.
  node.wal->compact(LogIndex(held));
  node.world.run();
  node.wal->retry_if_room();
  node.world.run();
  EXPECT_TRUE(node.durable) << "the write that waited";
  EXPECT_FALSE(node.wal->is_full());
  EXPECT_EQ(node.wal->room_needed_bytes(), 0u);
  const Recovered recovered = node.restart();
  EXPECT_EQ(recovered.outcome, Outcome::kIntact) << recovered.message;
  EXPECT_EQ(recovered.base.index + recovered.entries.size(), LogIndex(index));
}

TEST(WalFullDisk, SegmentsAreScarceBeforeTheDiskIsFull) {
  for (const bool is_small : {false, true}) {
    Node node(1);
    if (is_small) node.world.disk.set_capacity(5 * segment_file_bytes(1024));
    node.start();
    uint64_t index = 0;
    while (node.wal->end().segment < 3) ASSERT_TRUE(node.write({entry(++index, 1, "a command")}));
    EXPECT_FALSE(node.wal->is_full());
    EXPECT_EQ(node.wal->scarce_files_between(LogIndex(0), LogIndex(index)), is_small ? 2u : 0u);
  }
}

TEST(WalFullDisk, SegmentsWithOnlyReplacedEntriesCanGo) {
  for (const bool restarts : {false, true}) {
    Node node(1);
    node.start();
    uint64_t index = 0;
    while (node.wal->end().segment < 4) ASSERT_TRUE(node.write({entry(++index, 1, "a command")}));
    ASSERT_TRUE(node.write({entry(2, 2, "from the next leader"), entry(3, 2, "kept")}));
    if (restarts) node.restart();
    ASSERT_TRUE(node.write_snapshot(mark(2, 2), {"state"}));
    node.wal->compact(LogIndex(2));
    node.world.run();
    EXPECT_EQ(node.segment_content(3), "") << restarts;
    const Recovered recovered = node.restart();
    EXPECT_EQ(recovered.outcome, Outcome::kIntact) << recovered.message;
    EXPECT_EQ(recovered.base.index + recovered.entries.size(), LogIndex(3));
  }
}

// Compaction must not delete the old log file while the first write to the next file is still in
// progress.
TEST(WalFullDisk, CompactionKeepsASegmentUntilTheNextOneIsDurable) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    Node node(seed);
    node.start();
    uint64_t index = 0;
    while (node.wal->end().segment < 2) {
      node.world.run();
      ASSERT_TRUE(index == 0 || node.write_snapshot(mark(index), {"state"}));
      ++index;
      node.durable = false;
      node.wal->write({std::nullopt, {entry(index, 1, "a command of some length")}});
    }
    // The snapshot covers all entries in segment 1, so compaction may remove that segment.
    node.wal->compact(LogIndex(index - 1));
    while (!node.durable && node.world.step()) {
      // Until the write to segment 2 is durable, segment 1 must exist. Otherwise, a crash could
      // leave the log without any valid data.
      ASSERT_TRUE(node.durable || node.world.disk.size(segment_name(1))) << seed;
    }
    node.world.run();
    EXPECT_EQ(node.segment_content(1), "") << "now it goes";
    EXPECT_EQ(node.restart().outcome, Outcome::kIntact);
  }
}

// ---- Arbitrary bytes ----

// For any content of the files, recovery must finish, and must not return an entry that was never
// written.
RC_GTEST_PROP(WalProperty, RecoveryFromRandomDamageNeverInventsEntries, ()) {
  const uint64_t seed = *rc::gen::arbitrary<uint64_t>();
  Node node(seed, random_config(seed));
  node.start();
  State state;
  std::vector<Entry> written;
  for (uint64_t i = 0; i < 12; ++i) {
    const StorageWrite write = random_write(seed, i, state, 200);
    RC_ASSERT(node.write(write));
    state.apply(write, write.entries.size());
    written.insert(written.end(), write.entries.begin(), write.entries.end());
  }
  const std::vector<std::string> files = node.world.disk.list();
  const auto damage_count = *rc::gen::inRange<uint64_t>(1, 6);
  for (uint64_t i = 0; i < damage_count; ++i) {
    const std::string& file = files[draw(seed, 60, i) % files.size()];
    const std::string& source = files[draw(seed, 61, i) % files.size()];
    std::string bytes;
    node.world.disk.read(source, draw(seed, 62, i) % 200 * 8, draw(seed, 63, i) % 600, bytes);
    const std::string noise = random_data(seed, i + 10000, 600);
    const uint64_t at = draw(seed, 64, i) % 200 * 8;
    switch (draw(seed, 65, i) % 5) {
      case 0: node.world.poke(file, at, noise); break;
      case 1: node.world.poke(file, at, bytes); break;
      case 2: node.world.disk.truncate(file, at, 0); break;
      case 3: node.world.disk.rename(file, source, 0); break;
      default: node.world.poke_new(segment_name(1 + draw(seed, 66, i) % 12), noise); break;
    }
  }
  const Recovered recovered = node.restart();
  for (const Entry& each : recovered.entries) {
    RC_ASSERT(std::find(written.begin(), written.end(), each) != written.end());
  }
  const bool is_undamaged =
      recovered.outcome == Outcome::kIntact || recovered.outcome == Outcome::kEmpty;
  RC_ASSERT(is_undamaged || !recovered.message.empty());
  if (recovered.outcome == Outcome::kRefused) return;
  RC_ASSERT(node.write(HardState{Term(100), kNoNode}));
  const Recovered again = node.restart();
  RC_ASSERT(again.outcome == (is_undamaged ? Outcome::kIntact : Outcome::kDamaged));
  RC_ASSERT(again.hard_state.term == Term(100));
}

RC_GTEST_PROP(WalProperty, RecoveryFindsNoEntriesInFilesOfRandomBytes,
              (const std::vector<std::string>& contents)) {
  Node node(1);
  for (size_t i = 0; i < contents.size(); ++i) {
    std::string bytes;
    while (!contents[i].empty() && bytes.size() < 1500) bytes += contents[i];
    node.world.poke_new(segment_name(i + 1), bytes);
  }
  RC_ASSERT(node.start().entries.empty());
}

TEST(WalRefusal, MalformedFileNamesAreNotSegments) {
  EXPECT_EQ(segment_number(segment_name(255)), 255u);
  for (const char* name :
       {"", "wal-", "wal-0000000000000000", "wal-00000000000000AB", "wal-ffffffffffffffff",
        "wal-0000000000000001.new", "wal-000000000000001", "snapshot-1"}) {
    EXPECT_EQ(segment_number(name), std::nullopt) << name;
  }
}

// ---- The format ----

// storage/FORMAT.md shows example files as hex dumps, each in a labelled code block. This
// function finds the block with the label `block`, and returns its bytes.
std::string readme_example(const std::string& block) {
  std::ifstream readme(source_path("storage/FORMAT.md"));
  EXPECT_TRUE(readme.is_open());
  std::string line;
  while (std::getline(readme, line) && line != "```" + block) {
  }
  std::string bytes;
  while (std::getline(readme, line) && line != "```") {
    std::istringstream words(line.substr(0, line.find('#')));
    std::string word;
    words >> word;
    EXPECT_EQ(std::stoul(word, nullptr, 16), bytes.size()) << line;
    while (words >> word) bytes += static_cast<char>(std::stoul(word, nullptr, 16));
  }
  return bytes;
}

TEST(WalFormat, ASegmentMatchesTheHexDumpInTheReadme) {
  Node node(1);
  node.start({0x1111, 0x22, NodeId(3), 0x0123456789abcdef});
  ASSERT_TRUE(node.write({HardState{Term(5), NodeId(3)}, {entry(1, 5, "hi")}}));
  const std::string wanted = readme_example("hex");
  const std::string segment_content = node.segment_content(1);
  EXPECT_EQ(segment_content.substr(0, wanted.size()), wanted);
  const SegmentLayout layout(segment_content.size());
  EXPECT_EQ(segment_content.find_first_not_of('\0', wanted.size()), layout.marker_offset(0, 0));
}

TEST(WalFormat, ASnapshotMatchesTheHexDumpInTheReadme) {
  Node node(1);
  node.start({0x1111, 0x22, NodeId(3), 0x0123456789abcdef});
  ASSERT_TRUE(node.write({HardState{Term(5), NodeId(3)}, {entry(1, 5, "hi")}}));
  ASSERT_TRUE(node.write_snapshot({LogIndex(1), Term(5), LogTime(1000)}, {"state"}));
  EXPECT_EQ(node.world.disk.media(snapshot_name(LogIndex(1))), readme_example("hex snapshot"));
}

TEST(WalFormat, SyncedBytesParseBackIntoTheWrittenRecords) {
  Node node(1);
  node.start();
  std::vector<Entry> found;
  HardState hard_state;
  for (uint64_t i = 1; i <= 50; ++i) {
    ASSERT_TRUE(node.write({HardState{Term(i), kNoNode}, {entry(i, i, "data")}}));
  }
  for (const DiskWorld::Synced& synced : node.world.synced) {
    const size_t parsed = for_each_record(synced.bytes, [&](size_t, const RecordView& record) {
      Entry each;
      if (to_entry(record, each)) found.push_back(each);
      to_hard_state(record, hard_state);
      return true;
    });
    const bool is_marker = parsed == kMarkerRecordBytes;
    EXPECT_TRUE(parsed == synced.bytes.size() || is_marker || synced.file.ends_with(".new"));
  }
  EXPECT_EQ(found.size(), 50u);
  EXPECT_EQ(hard_state.term, Term(50));
  EXPECT_EQ(found, node.restart().entries);
}

}  // namespace
}  // namespace tally
