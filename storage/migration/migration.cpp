#include "storage/migration/migration.h"

#include <fmt/format.h>

#include <initializer_list>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "core/integers.h"
#include "core/little_endian.h"
#include "core/text.h"
#include "core/wire/record.h"
#include "storage/log_format.h"
#include "storage/migration/old_directory.h"
#include "storage/migration/translation.h"
#include "storage/snapshot_store.h"

namespace tally::migration {
namespace {

constexpr std::string_view kNode = "NODE";
// The new files, until they are moved into place.
constexpr std::string_view kStagedNode = "migrated-NODE";
constexpr std::string_view kStagedSnapshot = "migrated-snapshot";
constexpr std::string_view kStagedLog = "migrated-log";

// ---- The new files. Their formats are written out here, so that they never follow today's.

std::string words(std::initializer_list<uint64_t> numbers) {
  std::string bytes(numbers.size() * sizeof(uint64_t), '\0');
  char* at = bytes.data();
  for (const uint64_t number : numbers) {
    put_little_endian(number, at);
    at += sizeof(uint64_t);
  }
  return bytes;
}

std::string identity_words(const Identity& identity) {
  return words(
      {identity.cluster_id, identity.group_id, identity.node_id.value(), identity.directory_id});
}

std::string new_snapshot(const NodeData& data) {
  constexpr uint64_t kFormat = 1;
  const EntryMark& last = data.snapshot_last;
  std::string bytes;
  append_record({RecordType::kSnapshot, last.index.value(), last.term.value(),
                 last.log_time.value(), words({kFormat}) + identity_words(data.identity)},
                bytes);
  uint64_t count = 0;
  uint64_t hash = 0;
  for (const std::string& piece : data.pieces) {
    hash = snapshot_hash(hash, piece);
    append_record({RecordType::kPiece, count++, hash, 0, piece}, bytes);
  }
  append_record({RecordType::kSnapshotEnd, count, hash, 0, {}}, bytes);
  return bytes;
}

// Returns segment 1, which has the whole log.
std::string new_log(const NodeData& data) {
  constexpr uint64_t kFormat = 10;
  constexpr size_t kHeaderBytes = record_bytes(112);
  constexpr size_t kRoomBytes = size_t{128} << 10;  // lets the node vote even if its disk is full
  const uint64_t term = data.hard_state.term.value();
  const uint64_t vote = data.hard_state.voted_for.value();
  std::string bytes(kHeaderBytes, '\0');
  uint64_t number = 0;
  const auto append_batch = [&](std::string_view body) {
    // All before it counts as synced, because the file gets its name only after a sync.
    const uint64_t offset = bytes.size();
    const uint64_t synced_segment = number == 0 ? 0 : 1;
    const uint64_t synced_offset = number == 0 ? 0 : offset;
    append_record({RecordType::kBatch, 1, offset, data.identity.directory_id,
                   words({body.size(), synced_segment, synced_offset, term, vote, ++number})},
                  bytes);
    bytes += body;
  };
  std::string hard_state;
  append_record({RecordType::kHardState, vote, term, 0, {}}, hard_state);
  std::string body = hard_state;
  for (const Entry& entry : data.entries) append_entry_record(entry, body);
  append_batch(body);
  append_batch(hard_state);  // so that damage to the entries cannot look like a torn write
  bytes.append(kRoomBytes, '\0');

  const EntryMark& base = data.snapshot_last;
  std::string header;
  append_record({RecordType::kSegment, 1, 0, 0,
                 words({kFormat}) + identity_words(data.identity) +
                     words({0, 0, term, vote, base.index.value(), base.term.value(),
                            base.log_time.value(), bytes.size(), 0})},
                header);
  return bytes.replace(0, kHeaderBytes, header);
}

std::string with_checksum(const std::string& text) {
  return fmt::format("{}# checksum {:016x}\n", text, XXH3_64bits(text.data(), text.size()));
}

struct NewNodeFile {
  std::string text;
  uint64_t directory_id = 0;
};

// Returns nullopt unless `old` is an intact file NODE of format 3.
std::optional<NewNodeFile> new_node_file(std::string_view old) {
  constexpr std::string_view kVersion = "version: 3\n";
  constexpr std::string_view kDirectoryId = "\ndirectory_id: ";
  constexpr std::string_view kLogBegan = "\nlog_began: true\n";
  if (!old.starts_with(kVersion)) return {};
  std::string text(old.substr(0, old.rfind("# checksum ")));
  const size_t id_at = text.find(kDirectoryId);
  if (with_checksum(text) != old || id_at == std::string::npos) return {};
  NewNodeFile file;
  file.directory_id =
      leading_integer<uint64_t>(text.substr(id_at + kDirectoryId.size())).value_or(0);
  if (const size_t at = text.find(kLogBegan); at != std::string::npos) {
    text.replace(at, kLogBegan.size(), "\nbatch: 1\n");
  }
  file.text =
      with_checksum(text.replace(0, kVersion.size(), "version: 4\n") + "kind: \"counters\"\n");
  return file;
}

// ---- The steps

// The functions that return bool return false after a failure, which error_ then describes.
class Migration final : private DiskClient {
 public:
  Migration(Disk& disk, const std::function<bool()>& wait) : disk_(disk), wait_(wait) {}

  MigrationResult run() {
    constexpr size_t kNodeBytesMax = size_t{64} << 10;
    std::string old_node;
    const DiskStatus status = disk_.read(kNode, 0, kNodeBytesMax, old_node);
    const bool has_node = status == DiskStatus::kOk;
    if (status == DiskStatus::kIoError && exists(kStagedLog)) {
      return {.outcome = MigrationResult::Outcome::kFailed,
              .error = "NODE cannot be read. Check the disk"};
    }
    const std::optional<NewNodeFile> node = has_node ? new_node_file(old_node) : std::nullopt;
    // While the staged NODE exists, nothing is decided, whatever has happened to the old one.
    const bool is_decided = has_node && !old_node.starts_with("version: 3\n") &&
                            !exists(kStagedNode) && exists(kStagedLog);
    if (!node && !is_decided) return {};
    disk_.set_client(this);
    const bool done = (is_decided || stage_and_decide(*node)) && move_into_place();
    disk_.set_client(nullptr);
    if (done) return {.outcome = MigrationResult::Outcome::kMigrated, .error = {}};
    return {.outcome = MigrationResult::Outcome::kFailed,
            .error = "cannot migrate the data of release 0.1.0: " + error_};
  }

 private:
  bool stage_and_decide(const NewNodeFile& node) {
    OldDirectory old = read_old_directory(disk_, node.directory_id);
    if (old.data && !translate(*old.data)) old.damage = "its log or snapshot cannot be decoded";
    if (!old.damage.empty()) {
      error_ = fmt::format(
          "{}. Nothing was changed. If a majority of the nodes is intact, move the files wal-* and "
          "snapshot-* away, keep NODE, and start this node again: the others then repair it",
          old.damage);
      return false;
    }
    files_.emplace_back(kStagedNode, node.text);
    if (old.data) {
      if (!old.data->pieces.empty()) files_.emplace_back(kStagedSnapshot, new_snapshot(*old.data));
      files_.emplace_back(kStagedLog, new_log(*old.data));
    }
    if (!remove_staged()) return false;
    uint64_t bytes = 0;
    for (const auto& [name, content] : files_) bytes += content.size();
    for (const auto& [name, content] : files_) {
      if (stage(name, content)) continue;
      if (status_ != DiskStatus::kNoSpace) return false;
      remove_staged();
      error_ = fmt::format(
          "the disk is full. Nothing was changed. Free {} bytes, and start the node again",
          with_commas(bytes));
      return false;
    }
    return rename(kStagedNode, kNode);
  }

  // NODE is staged first and removed last (see run()).
  bool remove_staged() {
    for (const std::string_view name : {kStagedLog, kStagedSnapshot, kStagedNode}) {
      if (exists(name) && !(remove(name) && sync_directory())) return false;
    }
    return true;
  }

  bool stage(std::string_view name, const std::string& content) {
    disk_.create(name, 0);
    if (!finish("create", name)) return false;
    disk_.write(name, 0, std::as_bytes(std::span(content)), 0);
    if (!finish("write", name)) return false;
    disk_.sync(name, 0);
    if (!finish("sync", name) || !sync_directory()) return false;
    std::string stored;
    if (disk_.read(name, 0, content.size(), stored) == DiskStatus::kOk && stored == content) {
      return true;
    }
    error_ = fmt::format("{} does not contain what was written to it. Check the disk", name);
    return false;
  }

  // The log comes last, because its staged file is what tells a later start to go on.
  bool move_into_place() {
    if (exists(kStagedSnapshot)) {
      std::string start;
      RecordView header;
      size_t size = 0;
      if (disk_.read(kStagedSnapshot, 0, kSegmentBytesMin, start) != DiskStatus::kOk ||
          read_record(start, header, size) != RecordStatus::kOk) {
        error_ = fmt::format("{} cannot be read. Check the disk", kStagedSnapshot);
        return false;
      }
      if (!replace(is_snapshot_file, kStagedSnapshot, snapshot_name(LogIndex(header.index))))
        return false;
    }
    return !exists(kStagedLog) || replace(is_segment_file, kStagedLog, segment_name(1));
  }

  bool replace(bool (*is_old)(std::string_view), std::string_view staged, std::string_view name) {
    for (const std::string& each : disk_.list()) {
      if (is_old(each) && !remove(each)) return false;
    }
    return sync_directory() && rename(staged, name);
  }

  bool exists(std::string_view name) { return disk_.size(name).has_value(); }
  bool remove(std::string_view name) {
    disk_.remove(name, 0);
    return finish("remove", name);
  }
  bool rename(std::string_view from, std::string_view to) {
    disk_.rename(from, to, 0);
    return finish("rename", from) && sync_directory();
  }
  bool sync_directory() {
    disk_.sync_directory(0);
    return finish("sync", "the directory");
  }

  // Waits for the disk call that was just made.
  bool finish(std::string_view verb, std::string_view name) {
    status_.reset();
    while (!status_ && wait_()) {
    }
    if (status_ == DiskStatus::kOk) return true;
    error_ = fmt::format("cannot {} {} ({}). Nothing is lost: the next start goes on", verb, name,
                         status_ ? to_string(*status_) : "interrupted");
    return false;
  }

  void on_disk_done(DiskToken /*token*/, DiskStatus status) override { status_ = status; }

  Disk& disk_;
  const std::function<bool()>& wait_;
  std::vector<std::pair<std::string_view, std::string>> files_;  // to be staged, with their content
  std::optional<DiskStatus> status_;                             // of the last disk call
  std::string error_;
};

}  // namespace
}  // namespace tally::migration

tally::MigrationResult tally::migrate_data_directory(Disk& disk,
                                                     const std::function<bool()>& wait) {
  return migration::Migration(disk, wait).run();
}
