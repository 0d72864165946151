#include "sim/tally/file_beliefs.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "sim/tally/log_scan.h"

// Each rule returns what is wrong, as the rest of a sentence about the node, or "".

namespace tally::sim {
namespace {

std::optional<std::string_view> segment_on_disk(const NodeFiles& files, uint64_t number) {
  return files.host.disk().media(files.path(segment_name(number)));
}

bool has_met_fault(const NodeFiles& files, const std::string& file) {
  return files.host.disk().damage_end(files.path(file)) > 0;
}

bool is_zero(std::string_view bytes) {
  return bytes.empty() ||
         (bytes[0] == '\0' && bytes.substr(1) == bytes.substr(0, bytes.size() - 1));
}

template <class Value>
std::optional<Value> record_at(std::string_view file, uint64_t offset,
                               bool (*decode)(const RecordView&, Value&)) {
  RecordView record;
  size_t consumed = 0;
  Value value;
  const bool is_valid = offset < file.size() &&
                        read_record(file.substr(offset), record, consumed) == RecordStatus::kOk;
  return is_valid && decode(record, value) ? std::optional(value) : std::nullopt;
}

// The batch that the node counts as durable is on the disk, where its write was to `end`. A marker
// names it, or the batch before it. Receipts promise this number to the peers.
std::string log_end_error(const NodeFiles& files, LogPosition end, const SegmentLayout& layout) {
  const uint64_t number = files.wal.durable_batch();
  const std::string_view segment = segment_on_disk(files, end.segment).value_or("");
  for (const uint64_t slot : {number % 2, 1 - number % 2}) {
    const auto marker = record_at(segment, layout.marker_offset(end.offset, slot), to_marker);
    if (!marker) continue;
    if (marker->batch == number && marker->end() == end) return {};
    const auto next = record_at(segment, marker->end_offset, to_batch_header);
    if (next && next->number == number && marker->batch < number &&
        marker->end_offset + kBatchRecordBytes + next->body_bytes == end.offset) {
      return {};
    }
  }
  if (has_met_fault(files, segment_name(end.segment))) return {};
  return fmt::format("counts batch {} as durable up to offset {} of {}, but no slot there says so",
                     number, end.offset, segment_name(end.segment));
}

// Batches go only where the disk durably has zeros. Otherwise, a torn write would not look torn,
// and old bytes could become entries.
std::string blank_error(const NodeFiles& files, LogPosition from, uint64_t end) {
  const std::string_view segment = segment_on_disk(files, from.segment).value_or("");
  end = std::min<uint64_t>(end, std::max<uint64_t>(segment.size(), kSegmentBytesMin));
  if (from.offset >= end || has_met_fault(files, segment_name(from.segment)) ||
      (end <= segment.size() && is_zero(segment.substr(from.offset, end - from.offset)))) {
    return {};
  }
  return fmt::format(
      "would write batches to {} from offset {}, where its disk has no durable zeros",
      segment_name(from.segment), from.offset);
}

// The snapshot that the node calls its newest is durable, up to its last record.
std::string snapshot_error(const NodeFiles& files) {
  const std::optional<SnapshotId>& id = files.wal.snapshot();
  if (!id) return {};
  const std::string name = snapshot_name(id->last.index);
  const std::string_view bytes = files.host.disk().media(files.path(name)).value_or("");
  RecordView end;
  size_t consumed = 0;
  const bool is_whole = bytes.size() > record_bytes(0) &&
                        read_record(bytes.substr(bytes.size() - record_bytes(0)), end, consumed) ==
                            RecordStatus::kOk &&
                        end.type == RecordType::kSnapshotEnd;
  if (is_whole || has_met_fault(files, name)) return {};
  return fmt::format("relies on {}, which a loss of power would not leave whole", name);
}

// Returns true if the segments from `oldest` on have all entries after the snapshot.
bool continues_snapshot(const NodeFiles& files, uint64_t oldest) {
  const LogIndex covered = files.wal.snapshot().value_or(SnapshotId()).last.index;
  const auto header = record_at(*segment_on_disk(files, oldest), 0, to_segment_header);
  if (!header || header->last.index <= covered) return true;
  for (uint64_t number = oldest; const auto segment = segment_on_disk(files, number); ++number) {
    if (has_met_fault(files, segment_name(number))) return true;
    for (const ScannedBatch& batch : scan_segment(number, *segment).batches) {
      if (batch.has_reset || (!batch.entries.empty() && batch.entries[0].index <= covered)) {
        return true;
      }
    }
  }
  return false;
}

// A node reports damage only if a fault has caused some.
std::string false_damage_error(const NodeFiles& files, const std::string& text) {
  if (text.empty() || files.host.disk().was_ever_damaged() || files.host.is_damaged() ||
      files.host.has_lost_write()) {
    return {};
  }
  return "reports damage that no fault has caused: " + text;
}

// A node that starts never passes silently over a damaged batch of its log.
std::string silent_damage_error(const NodeFiles& files) {
  if (!files.host.disk().was_ever_damaged() || !files.node.message().empty()) return {};
  const SegmentFiles& segments = files.wal.segments();
  for (uint64_t number = segments.first_number(); number <= segments.current_number(); ++number) {
    if (!has_met_fault(files, segment_name(number))) continue;
    const std::string whole = files.host.disk().undamaged(files.path(segment_name(number)));
    const std::vector<ScannedBatch> batches = scan_segment(number, whole).batches;
    const uint64_t end = batches.empty() ? 0 : batches.back().end().offset;
    if (whole.compare(0, end, *segment_on_disk(files, number), 0, end) == 0) continue;
    return fmt::format("starts without a word about the damage in {}", segment_name(number));
  }
  return {};
}

}  // namespace

// The disk has the segment with the end of the log, and every entry after the snapshot. A damaged
// log stays until its repair ends.
std::string FileBeliefs::needed_files_error(const NodeFiles& files) {
  if (!damaged_segment_.empty() && files.node.raft().is_repairing() &&
      !files.host.disk().media(files.path(damaged_segment_))) {
    return fmt::format("has removed {} before the end of its repair", damaged_segment_);
  }
  const uint64_t current = files.wal.segments().current_number();
  if (current == 0) return {};
  while (oldest_segment_ <= current && !segment_on_disk(files, oldest_segment_)) ++oldest_segment_;
  if (!segment_on_disk(files, current)) {
    return fmt::format("writes to {}, whose name is not durable", segment_name(current));
  }
  if (continues_snapshot(files, oldest_segment_)) return {};
  return fmt::format("has removed entries before {} that no snapshot covers",
                     segment_name(oldest_segment_));
}

// A node that calls its disk full tries again as soon as it has the room that it asks for.
std::string FileBeliefs::full_disk_error(const NodeFiles& files) {
  const SimDisk& disk = files.host.disk();
  if (!files.wal.is_full() || disk.room_bytes() < files.wal.room_needed_bytes() ||
      !disk.is_idle()) {
    idle_since_ = kNever;
    return {};
  }
  idle_since_ = std::min(idle_since_, files.host.clock());
  if (files.host.clock() - idle_since_ <= 2 * files.node.config().raft.heartbeat_interval)
    return {};
  return fmt::format("asks for {} free bytes, but does not use them",
                     files.wal.room_needed_bytes());
}

void FileBeliefs::check(const NodeFiles& files, Oracles& oracles) {
  const auto report = [&](std::string_view clause, const std::string& error) {
    if (error.empty()) return;
    oracles.violate(Oracle::kDurability, clause,
                    fmt::format("n{} {}{}{}", files.host.id().value(), error,
                                files.prefix.empty() ? "" : ", in ", files.prefix));
  };
  const auto changes = [](auto& known, const auto& now) {
    return std::exchange(known, now) != now;
  };
  const Wal& wal = files.wal;
  const SegmentFiles& segments = wal.segments();
  const bool is_start = start_count_ != files.host.start_count();
  if (is_start) {
    *this = {};
    start_count_ = files.host.start_count();
    durable_batch_ = wal.durable_batch();
    oldest_segment_ = segments.first_number();
    if (files.node.raft().is_repairing() && segment_on_disk(files, oldest_segment_ - 1)) {
      damaged_segment_ = segment_name(oldest_segment_ - 1);
    }
    report("a report of damage is wrong or missing", silent_damage_error(files));
    report("a report of damage is wrong or missing", false_damage_error(files, wal.damage()));
    if (wal.end().segment == segments.current_number()) {
      report("a node would write over old bytes", blank_error(files, wal.end(), wal.capacity()));
    }
  }
  if (changes(durable_batch_, wal.durable_batch())) {
    report("the log is not on the disk as its node believes", log_end_error(files, end_, layout_));
  }
  end_ = wal.end();
  layout_ = wal.layout();
  if (changes(ready_segment_, segments.ready_number()) && ready_segment_ != 0) {
    report("a node would write over old bytes",
           blank_error(files, {ready_segment_, 0}, UINT64_MAX));
  }
  const bool has_new_snapshot = changes(snapshot_, wal.snapshot());
  if (changes(name_change_count_, files.host.disk().durable_name_change_count()) ||
      has_new_snapshot || is_start) {
    report("a file that a node needs is not on its disk", snapshot_error(files));
    report("a file that a node needs is not on its disk", needed_files_error(files));
    report("a report of damage is wrong or missing",
           false_damage_error(files, wal.snapshot_damage()));
  }
  if (wal.is_full() || idle_since_ != kNever) {
    report("a disk with room counts as full", full_disk_error(files));
  }
}

}  // namespace tally::sim
