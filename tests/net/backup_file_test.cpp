// Tests that a backup is read as it was written, and that every other file is refused.
#include "net/backup/backup_file.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace tally {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

constexpr EntryMark kLast{LogIndex(300), Term(2), LogTime(5'000)};

std::vector<std::string> blocks() {
  BackupWriter writer;
  return {writer.start("tally", 1'700'000'000),
          writer.group({"counter", "counters", 7, kLast}),
          writer.data("first"),
          writer.data("again"),
          writer.group({"metadata", "records", 8, kLast}),
          writer.data("third"),
          writer.end()};
}

std::string joined(const std::vector<std::string>& parts) {
  std::string file;
  for (const std::string& part : parts) file += part;
  return file;
}

TEST(BackupFile, IsReadAsItWasWritten) {
  const std::string file = joined(blocks());
  std::vector<std::string> data[2];
  const Backup backup = read_backup(
      file, [&](size_t group, std::string_view part) { data[group].emplace_back(part); });
  ASSERT_EQ(backup.error, "");
  EXPECT_EQ(backup.bytes, file.size());
  EXPECT_EQ(backup.cluster, "tally");
  EXPECT_EQ(backup.seconds_since_1970, 1'700'000'000U);
  ASSERT_EQ(backup.groups.size(), 2U);
  EXPECT_EQ(backup.groups[0].last, kLast);
  EXPECT_THAT(data[0], ElementsAre("first", "again"));
  EXPECT_THAT(data[1], ElementsAre("third"));
  EXPECT_EQ(backup.groups[1].name, "metadata");
  EXPECT_EQ(backup.groups[1].kind, "records");
  EXPECT_EQ(backup.groups[1].identity, 8U);
}

TEST(BackupFile, NothingIsReadBehindADamagedBlock) {
  const std::vector<std::string> parts = blocks();
  const std::string beginning = parts[0] + parts[1] + parts[2];
  uint64_t furthest = 0;
  const auto read_endless_file = [&](uint64_t offset, size_t length) {
    furthest = std::max(furthest, offset + length);
    std::string part = beginning.substr(std::min<size_t>(offset, beginning.size()), length);
    part.resize(length);
    return part;
  };
  EXPECT_THAT(read_backup(read_endless_file).error, HasSubstr("checksum"));
  EXPECT_EQ(furthest, beginning.size() + 16);
}

TEST(BackupFile, EveryCutIsRefusedWithItsPlace) {
  const std::string file = joined(blocks());
  EXPECT_EQ(read_backup("").error, "the file is empty");
  for (size_t size = 1; size < file.size(); ++size) {
    EXPECT_THAT(read_backup(file.substr(0, size)).error,
                HasSubstr("cut off after " + std::to_string(size) + " bytes"));
  }
  EXPECT_THAT(read_backup(file + "\n").error,
              HasSubstr("ends at offset " + std::to_string(file.size())));
}

TEST(BackupFile, EveryFlippedBitIsRefusedWithTheOffsetOfItsBlock) {
  std::string file = joined(blocks());
  size_t begin = 0;
  for (const std::string& block : blocks()) {
    for (size_t bit = 8 * begin; bit < 8 * (begin + block.size()); ++bit) {
      std::string damaged = file;
      damaged[bit / 8] = static_cast<char>(damaged[bit / 8] ^ (1 << bit % 8));
      const std::string place = "offset " + std::to_string(begin == 0 ? 8 : begin) + " ";
      EXPECT_THAT(read_backup(damaged).error, HasSubstr(bit < 64 ? "first 8 bytes" : place));
    }
    begin += block.size();
  }
}

TEST(BackupFile, NoBlockCanBeLeftOutOrMoved) {
  for (size_t i = 1; i + 1 < blocks().size(); ++i) {
    std::vector<std::string> parts = blocks();
    std::swap(parts[i], parts[i + 1]);
    EXPECT_THAT(read_backup(joined(parts)).error, HasSubstr("checksum"));
    parts[i + 1].clear();
    EXPECT_THAT(read_backup(joined(parts)).error, HasSubstr("checksum"));
  }
}

}  // namespace
}  // namespace tally
