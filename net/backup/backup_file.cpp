#include "net/backup/backup_file.h"

#include <fmt/format.h>

#include <algorithm>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "core/check.h"
#include "core/little_endian.h"
#include "core/packed.h"
#include "core/text.h"

namespace tally {
namespace {

constexpr std::string_view kMagic = "TALLYBAK";
constexpr uint64_t kFormat = 1;
constexpr size_t kHeadBytes = 16;
enum BlockKind : uint32_t { kStart = 1, kGroup = 2, kData = 3, kEnd = 4 };

uint64_t checksum_of(uint64_t previous, const char* head, std::string_view content) {
  return XXH3_64bits_withSeed(content.data(), content.size(),
                              previous + get_little_endian<uint64_t>(head));
}

// Adds a block to `backup`. Returns false if it is not valid here.
bool add_block(uint32_t kind, std::string_view content, const OnBackupData& on_data,
               Backup& backup) {
  if (kind == kData && !backup.groups.empty()) {
    if (on_data) on_data(backup.groups.size() - 1, content);
    return true;
  }
  if (kind != kGroup) return kind == kEnd && content.empty() && !backup.groups.empty();
  PackedReader reader(content);
  BackupGroup group;
  group.name = reader.text();
  group.kind = reader.text();
  group.identity = reader.number();
  group.last.index = LogIndex(reader.number());
  group.last.term = Term(reader.number());
  group.last.log_time = LogTime(reader.number());
  const auto is_same = [&](const BackupGroup& other) { return other.name == group.name; };
  const bool is_valid = reader.is_complete() && group.last.index > LogIndex(0) &&
                        group.last.term > Term(0) &&
                        std::none_of(backup.groups.begin(), backup.groups.end(), is_same);
  if (is_valid) backup.groups.push_back(std::move(group));
  return is_valid;
}

}  // namespace

std::string BackupWriter::block(uint32_t kind, std::string_view content) {
  CHECK(content.size() <= kBackupBlockBytesMax);
  std::string bytes(kHeadBytes, '\0');
  put_little_endian(kind, bytes.data());
  put_little_endian(static_cast<uint32_t>(content.size()), bytes.data() + 4);
  checksum_ = checksum_of(checksum_, bytes.data(), content);
  put_little_endian(checksum_, bytes.data() + 8);
  return bytes.append(content);
}

std::string BackupWriter::start(std::string_view cluster, uint64_t seconds_since_1970) {
  std::string content;
  put_number(kFormat, content);
  put_text(cluster, content);
  put_number(seconds_since_1970, content);
  return std::string(kMagic) + block(kStart, content);
}

std::string BackupWriter::group(const BackupGroup& group) {
  std::string content;
  put_text(group.name, content);
  put_text(group.kind, content);
  put_number(group.identity, content);
  put_number(group.last.index.value(), content);
  put_number(group.last.term.value(), content);
  put_number(group.last.log_time.value(), content);
  return block(kGroup, content);
}

std::string BackupWriter::data(std::string_view bytes) { return block(kData, bytes); }

std::string BackupWriter::end() { return block(kEnd, {}); }

Backup read_backup(std::string_view file, const OnBackupData& on_data) {
  const auto read = [&](uint64_t offset, size_t length) {
    return std::string(file.substr(std::min<size_t>(offset, file.size()), length));
  };
  return read_backup(read, on_data);
}

Backup read_backup(const ReadPart& read, const OnBackupData& on_data) {
  const std::string magic = read(0, kMagic.size());
  if (magic.empty()) return {.error = "the file is empty"};
  if (!kMagic.starts_with(magic)) {
    return {.error = "it is no file of 'tallyctl backup', or is damaged in its first 8 bytes"};
  }
  Backup backup;
  uint64_t offset = magic.size();
  const auto fault = [&](const std::string& what) {
    const std::string place =
        backup.groups.empty()
            ? "before the first group"
            : fmt::format("in or after the group '{}'", printable(backup.groups.back().name));
    return Backup{.error = fmt::format("{} ({})", what, place)};
  };
  const auto cut = [&](size_t left_bytes) {
    return fault(
        fmt::format("the file is cut off after {} bytes, or the block at offset {} is damaged",
                    offset + left_bytes, offset));
  };
  const auto damaged = [&](std::string_view why) {
    return fault(fmt::format("the block at offset {} is damaged: {}", offset, why));
  };
  for (uint32_t kind = 0; kind != kEnd;) {
    const std::string head_bytes = read(offset, kHeadBytes);
    if (head_bytes.size() < kHeadBytes) return cut(head_bytes.size());
    const char* head = head_bytes.data();
    kind = get_little_endian<uint32_t>(head);
    const size_t size = get_little_endian<uint32_t>(head + 4);
    if (size > kBackupBlockBytesMax) return damaged("its size is not valid");
    const std::string content = read(offset + kHeadBytes, size);
    if (content.size() < size) return cut(kHeadBytes + content.size());
    backup.checksum = checksum_of(backup.checksum, head, content);
    if (backup.checksum != get_little_endian<uint64_t>(head + 8)) {
      return damaged("its checksum does not match");
    }
    if (offset == kMagic.size()) {
      PackedReader reader(content);
      if (const uint64_t format = reader.number(); format != kFormat) {
        return {.error = fmt::format("the file has format {}, but this program reads only format "
                                     "{}; use the release that wrote it",
                                     format, kFormat)};
      }
      backup.cluster = reader.text();
      backup.seconds_since_1970 = reader.number();
      if (kind != kStart || !reader.is_complete()) return damaged("its content is not valid");
    } else if (!add_block(kind, content, on_data, backup)) {
      return damaged("its content is not valid");
    }
    offset += kHeadBytes + size;
  }
  if (!read(offset, 1).empty()) {
    return {.error = fmt::format("the backup ends at offset {}, but the file goes on", offset)};
  }
  backup.bytes = offset;
  backup.checksum |= 1;
  return backup;
}

}  // namespace tally
