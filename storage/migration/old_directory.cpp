#include "storage/migration/old_directory.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <string_view>
#include <utility>

#include "core/little_endian.h"
#include "core/wire/record.h"
#include "storage/log_format.h"
#include "storage/snapshot_store.h"

namespace tally::migration {
namespace {

constexpr uint64_t kOldLogFormat = 5;
constexpr size_t kOldSegmentPayloadBytes = 112;
constexpr size_t kOldBatchPayloadBytes = 40;
constexpr size_t kOldSegmentBytesMin = 1024;

uint64_t word(const RecordView& record, size_t position) {
  return get_little_endian<uint64_t>(record.payload.data() + position * sizeof(uint64_t));
}

std::optional<RecordView> record_at(std::string_view bytes, uint64_t offset) {
  RecordView record;
  size_t size = 0;
  if (read_record(bytes.substr(offset), record, size) != RecordStatus::kOk) return {};
  return record;
}

struct Segment {
  uint64_t number = 0;
  uint64_t size = 0;
  uint64_t format = 0;  // 0: it has no valid header, so it was never used, or its first write tore
  // From the header.
  uint64_t own_number = 0;
  Identity identity = {};
  LogPosition previous_end = {};
  HardState hard_state = {};
  EntryMark last = {};
  uint64_t full_size = kOldSegmentBytesMin;
  bool begins_repair = false;
};

// The functions that return bool return false when they have found damage.
class Reader {
 public:
  Reader(Disk& disk, uint64_t directory_id) : disk_(disk), directory_id_(directory_id) {}

  OldDirectory run() && {
    if (!read_headers()) return {.data = {}, .damage = damage_};
    // This happens if NODE was restored from a copy that is older than the migration.
    const auto is_newer = [](const Segment& segment) { return segment.format > kOldLogFormat; };
    if (std::ranges::any_of(segments_, is_newer)) return {};
    if (!find_chain() || !replay() || !check_rest() || !join_snapshot()) {
      return {.data = {}, .damage = damage_};
    }
    if (chain_.empty()) return {};
    return {.data = std::move(data_), .damage = {}};
  }

 private:
  bool damaged(uint64_t segment, uint64_t offset, std::string_view what) {
    damage_ = fmt::format("{} offset {}: {}", segment_name(segment), offset, what);
    return false;
  }

  bool load(const Segment& segment, uint64_t size) {
    return disk_.read(segment_name(segment.number), 0, size, bytes_) == DiskStatus::kOk ||
           damaged(segment.number, 0, "the disk cannot read this file");
  }

  bool read_headers() {
    for (const std::string& name : disk_.list()) {
      const std::optional<uint64_t> number = segment_number(name);
      if (!number) continue;
      Segment segment{.number = *number, .size = disk_.size(name).value_or(0)};
      if (!load(segment, kOldSegmentBytesMin)) return false;
      const auto header = record_at(bytes_, 0);
      if (header && header->type == RecordType::kSegment &&
          header->payload.size() >= kOldSegmentPayloadBytes) {
        const auto at = [&](size_t position) { return word(*header, position); };
        segment.format = at(0);
        segment.own_number = header->index;
        segment.identity = {at(1), at(2), NodeId(at(3)), at(4)};
        segment.previous_end = {at(5), at(6)};
        segment.hard_state = {Term(at(7)), NodeId(at(8))};
        segment.last = {LogIndex(at(9)), Term(at(10)), LogTime(at(11))};
        segment.full_size = at(12);
        segment.begins_repair = at(13) == 1;
      }
      if (segment.begins_repair) segments_.clear();  // they belong to a log that was given up
      segments_.push_back(segment);
    }
    return true;
  }

  // Finds the segments that are in use, and checks that each continues the one before it.
  bool find_chain() {
    const uint64_t first = segments_.empty() ? 1 : segments_.front().number;
    uint64_t next = first;
    for (const Segment& segment : segments_) {
      if (segment.number != next) return damaged(next, 0, "this file is missing");
      ++next;
      if (segment.size < segment.full_size) {
        return damaged(segment.number, segment.size, "the file has lost its end");
      }
      if (segment.format == 0) continue;
      if (segment.format != kOldLogFormat || segment.own_number != segment.number ||
          segment.identity.directory_id != directory_id_) {
        return damaged(segment.number, 0, "the header belongs to another file or directory");
      }
      const uint64_t previous = segment.previous_end.segment;
      if (chain_.empty() ? previous >= first : previous != chain_.back()->number) {
        return damaged(previous, 0, "a later file continues this one, but its header is invalid");
      }
      chain_.push_back(&segment);
    }
    return !chain_.empty() || first == 1 || damaged(1, 0, "this file is missing");
  }

  bool replay() {
    if (chain_.empty()) return true;
    data_.identity = chain_.front()->identity;
    data_.hard_state = chain_.front()->hard_state;
    base_ = chain_.front()->last;
    is_repairing_ = chain_.front()->begins_repair;
    for (size_t i = 0; i < chain_.size(); ++i) {
      const Segment& segment = *chain_[i];
      if (segment.hard_state != data_.hard_state || segment.last.index != last_index()) {
        return damaged(segment.number, 0, "the header contradicts the log before it");
      }
      if (!load(segment, segment.size)) return false;
      const bool is_last = i + 1 == chain_.size();
      const uint64_t limit = is_last ? bytes_.size() : chain_[i + 1]->previous_end.offset;
      bytes_.resize(std::min<uint64_t>(limit, bytes_.size()));
      end_ = {segment.number, record_bytes(kOldSegmentPayloadBytes)};
      while (end_.offset < bytes_.size() && replay_batch()) {
      }
      if (!damage_.empty()) return false;
      if (!is_last && end_.offset != limit) return damaged(end_.segment, end_.offset, kSynced);
    }
    return !is_repairing_ || damaged(chain_.front()->number, 0, "a repair has not been completed");
  }

  bool is_batch_header(const RecordView& record, LogPosition at) const {
    return record.type == RecordType::kBatch && record.payload.size() == kOldBatchPayloadBytes &&
           LogPosition{record.index, record.term} == at && record.log_time_ns == directory_id_;
  }

  // Applies the batch at end_. Also returns false, without damage, if there is no complete batch.
  bool replay_batch() {
    const auto header = record_at(bytes_, end_.offset);
    if (!header) return false;
    if (!is_batch_header(*header, end_)) return damaged(end_.segment, end_.offset, kMisplaced);
    const uint64_t begin = end_.offset + record_bytes(kOldBatchPayloadBytes);
    const std::string_view body = std::string_view(bytes_).substr(begin, word(*header, 0));
    std::vector<RecordView> records;
    const size_t valid_bytes = for_each_record(body, [&](size_t, const RecordView& record) {
      records.push_back(record);
      return true;
    });
    if (valid_bytes != word(*header, 0)) return false;
    for (const RecordView& record : records) {
      if (!apply(record)) return damaged(end_.segment, end_.offset, kMisplaced);
    }
    data_.hard_state = {Term(word(*header, 3)), NodeId(word(*header, 4))};
    end_.offset = begin + valid_bytes;
    return true;
  }

  bool apply(const RecordView& record) {
    if (record.type == RecordType::kHardState) return true;  // the batch's header repeats it
    if (record.type == RecordType::kRepairComplete) {
      is_repairing_ = false;
      return true;
    }
    if (to_reset(record, base_)) {
      data_.entries.clear();
      return true;
    }
    Entry entry;
    if (!to_entry(record, entry) || record.index == 0 || entry.index > last_index() + 1) {
      return false;
    }
    // If it replaces an entry that was compacted, the term before it is unknown.
    if (entry.index <= base_.index) base_ = {entry.index - 1, Term(0), LogTime(0)};
    data_.entries.resize(entry.index - base_.index - 1);
    data_.entries.push_back(std::move(entry));
    return true;
  }

  // Searches all that follows the last valid batch for a header that proves a longer log.
  bool check_rest() {
    for (const Segment& segment : segments_) {
      if (segment.number < end_.segment) continue;
      if (!load(segment, segment.size)) return false;
      LogPosition at = std::max(end_, LogPosition{segment.number, 0});
      for (; at.offset + kRecordHeaderBytes < bytes_.size(); at.offset += kRecordAlignment) {
        if (bytes_[at.offset + kRecordTypeAt] != static_cast<char>(RecordType::kBatch)) continue;
        const auto header = record_at(bytes_, at.offset);
        if (!header || !is_batch_header(*header, at)) continue;
        const LogPosition synced{word(*header, 1), word(*header, 2)};
        if (synced > end_) {
          return damaged(synced.segment, synced.segment == end_.segment ? end_.offset : 0, kSynced);
        }
      }
    }
    return true;
  }

  void read_newest_snapshot() {
    const std::vector<std::string> names = disk_.list();
    for (auto name = names.rbegin(); name != names.rend(); ++name) {
      const std::optional<LogIndex> index = snapshot_index(*name);
      SnapshotContent content;
      if (!index ||
          disk_.read(*name, 0, disk_.size(*name).value_or(0), bytes_) != DiskStatus::kOk ||
          !parse_snapshot(bytes_, content).empty() || content.id.last.index != *index ||
          content.identity.directory_id != directory_id_) {
        continue;
      }
      data_.snapshot_last = content.id.last;
      data_.pieces = std::move(content.pieces);
      return;
    }
  }

  // Keeps only the entries that continue the snapshot.
  bool join_snapshot() {
    read_newest_snapshot();
    const EntryMark& covered = data_.snapshot_last;
    if (chain_.empty() && !data_.pieces.empty()) return damaged(1, 0, "there is no log");
    if (covered.index < base_.index) {
      damage_ = fmt::format("the log begins after entry {}, and no intact snapshot covers that",
                            base_.index.value());
      return false;
    }
    std::vector<Entry>& entries = data_.entries;
    const uint64_t count = covered.index - base_.index;
    const bool continues = count <= entries.size() &&
                           covered.term == (count == 0 ? base_.term : entries[count - 1].term);
    entries.erase(entries.begin(),
                  continues ? entries.begin() + static_cast<std::ptrdiff_t>(count) : entries.end());
    return true;
  }

  LogIndex last_index() const { return base_.index + data_.entries.size(); }

  static constexpr std::string_view kSynced = "data that had been synced is invalid";
  static constexpr std::string_view kMisplaced = "there is a record that does not belong here";

  Disk& disk_;
  uint64_t directory_id_;
  std::vector<Segment> segments_;
  std::vector<const Segment*> chain_;
  std::string bytes_;  // of the file that is being read
  LogPosition end_;    // the log has been replayed up to here
  EntryMark base_;     // data_.entries follow this entry
  bool is_repairing_ = false;
  NodeData data_;
  std::string damage_;
};

}  // namespace

OldDirectory read_old_directory(Disk& disk, uint64_t directory_id) {
  return Reader(disk, directory_id).run();
}

}  // namespace tally::migration
