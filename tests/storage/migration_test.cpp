// Migrates the data directories that release a6ac1cb has written (tests/data), on the simulated
// disk: with a crash, a kill or a failing disk at every step.
#include "storage/migration/migration.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <initializer_list>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "core/counter/counters.h"
#include "core/little_endian.h"
#include "core/session/snapshot.h"
#include "storage/migration/old_directory.h"
#include "storage/wal.h"
#include "tests/storage/disk_world.h"
#include "tests/support/surroundings.h"

namespace tally::sim {
namespace {

using Files = SimDisk::Files;
using Result = MigrationResult::Outcome;
using testing::HasSubstr;

std::string output_of(const std::string& command) {
  // NOLINTNEXTLINE(cert-env33-c): the command is a constant of this test
  std::FILE* pipe = popen(command.c_str(), "r");
  std::string output;
  std::array<char, 4096> buffer{};
  while (const size_t size = std::fread(buffer.data(), 1, buffer.size(), pipe)) {
    output.append(buffer.data(), size);
  }
  EXPECT_EQ(pclose(pipe), 0) << command;
  return output;
}

Files recorded_files(int node) {
  const std::string tar =
      "tar -f '" + source_path("tests/data/releases/a6ac1cb/data.tar.xz") + "' ";
  const std::string folder = "data" + std::to_string(node) + "/";
  const std::string list = output_of(tar + "-t " + folder);
  Files files;
  for (size_t at = list.find('\n') + 1; at < list.size(); at = list.find('\n', at) + 1) {
    const std::string path = list.substr(at, list.find('\n', at) - at);
    const std::string extract = tar + "-xO ";
    if (path.ends_with("LOCK")) continue;
    files.emplace_back(path.substr(folder.size()), output_of(extract + path));
  }
  return files;
}

std::string& content_of(Files& files, std::string_view name) {
  return std::ranges::find(files, name, &Files::value_type::first)->second;
}

struct Directory {
  explicit Directory(const Files& files, uint64_t seed = 1) : world(seed) {
    world.disk.restore(files);
  }

  // Gives up after `steps` disk calls, with the next one in flight.
  MigrationResult migrate(uint64_t steps = UINT64_MAX) {
    world.disk.lock();
    return migrate_data_directory(world.disk, [&] {
      if (steps-- > 0) return world.step();
      if (loses_power) world.disk.crash();
      world.disk.detach_client();
      return false;
    });
  }

  // Returns what survives a power failure.
  Files durable_files() {
    world.disk.crash();
    Files files = world.disk.copy();
    std::ranges::sort(files);
    return files;
  }

  migration::OldDirectory read_old() {
    std::string node;
    world.disk.read("NODE", 0, 4096, node);
    constexpr std::string_view kField = "directory_id: ";
    const uint64_t id = std::stoull(node.substr(node.find(kField) + kField.size()));
    return migration::read_old_directory(world.disk, id);
  }

  DiskWorld world;
  bool loses_power = true;
};

Files migrated(const Files& old) {
  Directory directory(old);
  EXPECT_EQ(directory.migrate().outcome, Result::kMigrated);
  return directory.durable_files();
}

// Migrates the files, opens them as a node does, and applies the log up to `last`.
ReplicatedState state_after(const Files& old, LogIndex last) {
  const migration::NodeData before = Directory(old).read_old().data.value();
  Directory directory(migrated(old));
  EXPECT_EQ(directory.migrate().outcome, Result::kNotNeeded);
  Wal wal(directory.world.disk, {.known_batch = 1});
  const Recovered found = wal.recover(before.identity, nullptr);
  EXPECT_EQ(found.outcome, Recovered::Outcome::kIntact) << found.message;
  EXPECT_EQ(found.hard_state, before.hard_state);
  EXPECT_EQ(found.entries.size(), before.entries.size());
  SnapshotLoader loader{Counters()};
  for (const std::string& piece : found.pieces) EXPECT_EQ(loader.add(piece), "");
  ReplicatedState state = loader.take_state();
  for (const Entry& entry : found.entries) {
    EXPECT_EQ(state.entry_error(entry), "");
    if (entry.index <= last) state.apply(entry);
  }
  return state;
}

TEST(Migration, NodesAtDifferentPositionsReachTheSameState) {
  const std::array<Files, 3> nodes = {recorded_files(1), recorded_files(2), recorded_files(3)};
  const auto snapshot_of = [](const Files& files) {
    return Directory(files).read_old().data.value().snapshot_last.index;
  };
  ASSERT_GT(snapshot_of(nodes[0]), snapshot_of(nodes[1]));
  const ReplicatedState late = state_after(nodes[2], LogIndex(UINT64_MAX));
  EXPECT_EQ(state_after(nodes[0], late.applied_index()).state_hash(), late.state_hash());
  const ReplicatedState whole = state_after(nodes[0], LogIndex(UINT64_MAX));
  ASSERT_GT(whole.applied_index(), late.applied_index());
  EXPECT_EQ(state_after(nodes[1], whole.applied_index()).state_hash(), whole.state_hash());
  const auto& counters = dynamic_cast<const Counters&>(whole.machine());
  EXPECT_EQ(counters.value("both"), 15);
  EXPECT_EQ(counters.value("snapshot-session"), 3);  // the log has a repetition of its increment
  EXPECT_EQ(whole.session_count(), 0U);
}

bool has_all(Directory& directory, const Files& files) {
  return std::ranges::all_of(files, [&](const auto& file) {
    std::string content;
    directory.world.disk.read(file.first, 0, file.second.size() + 1, content);
    return content == file.second;
  });
}

// As long as the old release accepts NODE, it must find all its files.
void expect_old_release_is_safe(Directory& directory, const Files& old) {
  std::string node;
  directory.world.disk.read("NODE", 0, 4096, node);
  EXPECT_EQ(node.starts_with("version: 3"), has_all(directory, old));
}

TEST(Migration, CrashesAndKillsAtAnyTwoStepsLoseNothing) {
  const Files old = recorded_files(2);
  const Files expected = migrated(old);
  uint64_t first = 0;
  for (; Directory(old).migrate(first).outcome == Result::kFailed; ++first) {
    for (uint64_t second = first % 4; second < 36; second += 4) {
      SCOPED_TRACE(testing::Message() << "after " << first << " and " << second << " steps");
      Directory directory(old, 100 * first + second);
      directory.loses_power = second % 3 != 0;
      directory.migrate(first);
      expect_old_release_is_safe(directory, old);
      directory.loses_power = true;
      directory.migrate(second);
      expect_old_release_is_safe(directory, old);
      ASSERT_EQ(directory.migrate().error, "");
      ASSERT_TRUE(directory.durable_files() == expected);
    }
  }
  EXPECT_GT(first, 20U);
}

TEST(Migration, AFullOrFailingDiskAtAnyCallLosesNothing) {
  const Files old = recorded_files(2);
  const Files expected = migrated(old);
  for (const DiskStatus fault : {DiskStatus::kNoSpace, DiskStatus::kIoError}) {
    for (const DiskCall call : {DiskCall::kCreate, DiskCall::kWrite, DiskCall::kSync,
                                DiskCall::kRename, DiskCall::kRemove, DiskCall::kSyncDirectory}) {
      for (uint64_t nth = 1;; ++nth) {
        SCOPED_TRACE(testing::Message() << "call " << static_cast<int>(call) << ", number " << nth);
        Directory directory(old, nth);
        directory.world.fault = fault;
        directory.world.fault_call = call;
        directory.world.fault_after = nth;
        directory.world.disk.set_faults_enabled(true);
        if (directory.migrate().outcome == Result::kMigrated) {
          EXPECT_GT(nth, 3U);
          break;
        }
        expect_old_release_is_safe(directory, old);
        ASSERT_EQ(directory.migrate().error, "");
        ASSERT_TRUE(directory.durable_files() == expected);
      }
    }
  }
}

TEST(Migration, ADiskWithoutRoomStaysAsItWas) {
  const Files old = recorded_files(1);
  uint64_t used = 0;
  for (const auto& [name, content] : old) used += content.size();
  for (const uint64_t room : {0U, 400U, 100'000U}) {
    Directory directory(old);
    directory.world.disk.set_capacity(used + room);
    EXPECT_THAT(directory.migrate().error, HasSubstr("the disk is full. Nothing was changed"));
    EXPECT_TRUE(directory.durable_files() == old);
    directory.world.disk.set_capacity(used + 300'000);
    EXPECT_EQ(directory.migrate().outcome, Result::kMigrated);
  }
}

// Prepares a log of format 5, for the rare things that the recorded directories do not contain.
class OldLog {
 public:
  explicit OldLog(bool begins_repair = false) {
    append_record({RecordType::kSegment, 1, 0, 0,
                   words({5, 0, 0, 1, kId, 0, 0, 0, 0, 0, 0, 0, 1024, begins_repair ? 1U : 0U})},
                  bytes_);
  }
  OldLog& batch(uint64_t term, std::initializer_list<RecordView> records) {
    std::string body;
    for (const RecordView& record : records) append_record(record, body);
    const uint64_t at = bytes_.size();
    append_record({RecordType::kBatch, 1, at, kId, words({body.size(), 1, at, term, 2})}, bytes_);
    bytes_ += body;
    return *this;
  }
  migration::OldDirectory read() const {
    Directory directory({{segment_name(1), bytes_ + std::string(1024, '\0')}});
    return migration::read_old_directory(directory.world.disk, kId);
  }

 private:
  static constexpr uint64_t kId = 77;
  static std::string words(std::initializer_list<uint64_t> numbers) {
    std::string bytes;
    for (const uint64_t number : numbers) {
      bytes.resize(bytes.size() + 8);
      put_little_endian(number, &bytes[bytes.size() - 8]);
    }
    return bytes;
  }

  std::string bytes_;
};

TEST(Migration, ReplacedEntriesResetsAndRepairsAreReplayed) {
  const auto noop = [](uint64_t index, uint64_t term) {
    return RecordView{RecordType::kNoop, index, term, 0, {}};
  };
  OldLog log;
  log.batch(1, {noop(1, 1), noop(2, 1), noop(3, 1)}).batch(4, {noop(2, 4)});
  const migration::NodeData data = log.read().data.value();
  ASSERT_EQ(data.entries.size(), 2U);
  EXPECT_EQ(data.entries[1].term, Term(4));
  EXPECT_EQ(data.hard_state, (HardState{Term(4), NodeId(2)}));
  EXPECT_THAT(OldLog(log).batch(4, {noop(4, 4)}).read().damage, HasSubstr("does not belong"));
  EXPECT_THAT(log.batch(4, {{RecordType::kReset, 9, 4, 0, {}}, noop(10, 4)}).read().damage,
              HasSubstr("begins after entry 9"));

  OldLog repaired(true);
  EXPECT_THAT(repaired.batch(1, {noop(1, 1)}).read().damage, HasSubstr("not been completed"));
  EXPECT_EQ(repaired.batch(1, {{RecordType::kRepairComplete, 0, 0, 0, {}}}).read().damage, "");
}

// Returns the newest segment that is in use.
std::string& last_segment(Files& files) {
  const auto is_used = [](const auto& file) {
    return file.first.starts_with("wal-") && file.second.find_first_not_of('\0') < 8;
  };
  return std::find_if(files.rbegin(), files.rend(), is_used)->second;
}

TEST(Migration, ATornLastWriteIsLeftOut) {
  Files old = recorded_files(2);
  const size_t count = Directory(old).read_old().data.value().entries.size();
  std::string& segment = last_segment(old);
  segment[segment.find_last_not_of('\0')] = '\0';
  EXPECT_LT(Directory(old).read_old().data.value().entries.size(), count);
  migrated(old);
}

TEST(Migration, DamageIsNamedAndNothingChanges) {
  const Files intact = recorded_files(2);
  const auto expect_refused = [](const Files& old, const std::string& words) {
    Directory directory(old);
    EXPECT_THAT(directory.migrate().error, HasSubstr(words));
    EXPECT_TRUE(directory.durable_files() == old);
  };
  Files old = intact;
  last_segment(old)[160] ^= 1;
  expect_refused(old, "offset 152: data that had been synced is invalid");
  old = intact;
  last_segment(old)[20] ^= 1;
  expect_refused(old, "offset 0: data that had been synced is invalid");
  old = intact;
  last_segment(old).resize(4096);
  expect_refused(old, "the file has lost its end");
  old = recorded_files(1);
  std::erase_if(old, [](const auto& file) { return file.first.starts_with("snapshot"); });
  expect_refused(old, "no intact snapshot covers that");
}

TEST(Migration, AnOldCopyOfNodeDoesNotHarmAMigratedDirectory) {
  Files old = recorded_files(1);
  const Files expected = migrated(old);
  Files mixed = expected;
  content_of(mixed, "NODE") = content_of(old, "NODE");
  EXPECT_TRUE(migrated(mixed) == expected);
}

TEST(Migration, ANodeWithoutItsLogStillKnowsThatItHadOne) {
  Files old = recorded_files(1);
  Files result = migrated({{"NODE", content_of(old, "NODE")}});
  EXPECT_THAT(content_of(result, "NODE"), HasSubstr("\nbatch: 1\n"));
}

}  // namespace
}  // namespace tally::sim
