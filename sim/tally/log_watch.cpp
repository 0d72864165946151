#include "sim/tally/log_watch.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <optional>
#include <utility>

#include "sim/tally/tally_oracles.h"

namespace tally::sim {

namespace {

bool is_cut_short(std::string_view segment) {
  RecordView record;
  size_t consumed = 0;
  SegmentHeader header;
  return read_record(segment, record, consumed) == RecordStatus::kOk &&
         record.type == RecordType::kSegment && to_segment_header(record, header) &&
         segment.size() < header.file_bytes;
}

int bit_count(std::string_view bytes) {
  int bits = 0;
  for (const char byte : bytes) bits += std::popcount(static_cast<uint8_t>(byte));
  return bits;
}

// Returns the lowest number of set bits that the range [begin, end) of `file` has in one sector.
int fewest_bits_in_a_sector(std::string_view file, uint64_t begin, uint64_t end) {
  int fewest = INT32_MAX;
  for (uint64_t next = 0; begin < end; begin = next) {
    next = std::min(end, (begin / kSectorBytes + 1) * kSectorBytes);
    fewest = std::min(fewest, bit_count(file.substr(begin, next - begin)));
  }
  return fewest;
}

// Returns true if a crash during the write of `batch` could have left what `file` has in its place.
// A header that is blank but for one bit counts, because that bit may have flipped later.
bool looks_torn(std::string_view file, const ScannedBatch& batch) {
  const uint64_t header_at = batch.header.position.offset;
  return fewest_bits_in_a_sector(file, header_at, batch.end().offset) == 0 ||
         bit_count(file.substr(header_at, kBatchRecordBytes)) <= 1 ||
         (batch.begins_segment() && bit_count(file.substr(0, header_at)) <= 1);
}

}  // namespace

std::string LogWatch::name() const { return fmt::format("n{}", host_ + 1); }

uint64_t LogWatch::on_synced(std::string_view bytes) {
  std::optional<Marker> marker;
  bool has_copy = false;
  bool has_vote = false;
  BatchHeader batch;
  uint64_t batch_end = UINT64_MAX;
  for_each_record(bytes, [&](size_t offset, const RecordView& record) {
    if (Marker found; to_marker(record, found)) marker = found;
    if (to_batch_header(record, batch)) batch_end = offset + kBatchRecordBytes + batch.body_bytes;
    has_copy |= record.type == RecordType::kCopy;
    has_vote |= record.type == RecordType::kHardState;
    return record.type == RecordType::kSegment || record.type == RecordType::kBatch || marker;
  });
  if (marker) on_slot_synced(*marker, has_copy);
  // A full disk may have taken only a part of the batch.
  if (batch_end > bytes.size() || std::ranges::count(restorable_, batch.position) > 0) return 0;
  synced_batch_ = batch;
  has_synced_vote_ = has_vote;
  awaited_slot_count_ = has_vote || confirms_syncs_ ? 2 : 1;
  awaits_bookmark_ |= batch.position.offset == kSegmentRecordBytes;
  unconfirmed_ += bytes;
  return batch.number;
}

void LogWatch::on_slot_synced(const Marker& marker, bool has_copy) {
  if (has_copy) {
    // A torn write of this slot must leave the batch before with a marker or a copy.
    const bool replaces_needed_copy = marker.position == copied_at_ &&
                                      marked_batch_ < copied_batch_ &&
                                      copied_batch_ != synced_batch_.number;
    if (marker.end() < synced_batch_.position || replaces_needed_copy) {
      oracles_.violate(Oracle::kDurability, "a batch has no marker after the next sync",
                       fmt::format("{} has copied batch {}, but a power loss could have left the "
                                   "batch before it without a marker and without a copy",
                                   name(), synced_batch_.number));
    }
    copied_batch_ = synced_batch_.number;
    copied_at_ = marker.position;
  }
  marked_batch_ = std::max(marked_batch_, marker.batch);
  has_unmarked_start_ = false;
  const bool protects_batch =
      marker.batch >= synced_batch_.number || (!confirms_syncs_ && (has_copy || has_synced_vote_));
  if (awaited_slot_count_ == 0 || !protects_batch) return;
  if (marker.hard_state != synced_batch_.hard_state) return;
  --awaited_slot_count_;
  maybe_confirm();
}

void LogWatch::on_directory_changed() {
  if (!awaits_bookmark_ || unconfirmed_.empty()) return;
  if (!disk_.media(bookmark_name(synced_batch_.number))) return;
  awaits_bookmark_ = has_lost_end_ = has_lost_bookmark_ = false;
  lost_segment_ = 0;
  maybe_confirm();
}

void LogWatch::maybe_confirm() {
  if (awaited_slot_count_ > 0 || awaits_bookmark_) return;
  oracles_.on_disk_synced(host_, unconfirmed_);
  unconfirmed_.clear();
}

void LogWatch::on_send(const Message& message) {
  if (!has_unmarked_start_) return;
  const auto* append = std::get_if<AppendReply>(&message);
  const auto* vote = std::get_if<VoteReply>(&message);
  if ((append != nullptr && append->success && append->repair == 0) ||
      (vote != nullptr && vote->granted && !vote->pre_vote)) {
    oracles_.violate(Oracle::kDurability, "a restarted node relies on a batch without a marker",
                     fmt::format("{} votes or acknowledges entries, but no marker names the last "
                                 "batch that it found at its start",
                                 name()));
  }
}

void LogWatch::on_new_disk() {
  marked_batch_ = 0;
  copied_batch_ = 0;
  lost_index_ = LogIndex(0);
}

// If `is_undamaged` is true, the batches are those that the disk had before any damage.
LogWatch::LogEnd LogWatch::find_log_end(bool is_undamaged) const {
  LogEnd end;
  const std::vector<std::string> files = disk_.durable_file_names();
  for (auto file = files.rbegin(); file != files.rend(); ++file) {
    const std::optional<uint64_t> number = segment_number(*file);
    if (!number) continue;
    end.segment = scan_segment(*number, *disk_.media(*file));
    end.proven = std::max(end.proven, end.segment.proven);
    if (is_undamaged && disk_.damage_end(*file) > 0) {
      end.segment.batches = scan_segment(*number, disk_.undamaged(*file)).batches;
    }
    if (end.segment.batches.empty()) continue;
    end.file = *file;
    break;
  }
  return end;
}

void LogWatch::before_start() {
  // The node will do the same first. It makes the media equal to what the node reads.
  disk_.lock();
  unconfirmed_.clear();
  awaited_slot_count_ = 0;
  copied_at_ = {};
  awaits_bookmark_ = true;
  while (disk_.was_ever_damaged() && settle_unnoticeable_damage()) {
  }
  const LogEnd end = find_log_end(/*is_undamaged=*/false);
  LogPosition marked_end;
  for (const Marker& marker : end.segment.markers) {
    marked_end = std::max(marked_end, marker.end());
    marked_batch_ = std::max(marked_batch_, marker.batch);
  }
  has_unmarked_start_ = !end.file.empty() && marked_end < end.segment.batches.back().end();
  restorable_.clear();
  for (const ScannedBatch& batch : end.segment.batches) {
    if (batch.copy_offset != 0) restorable_.push_back(batch.header.position);
  }
}

// Deals with damaged batches that look torn, and of which neither a copy nor a proof of their sync
// is left. Returns true if it has left one of them lost, which may expose the batch before it.
bool LogWatch::settle_unnoticeable_damage() {
  LogEnd end = find_log_end(/*is_undamaged=*/true);
  if (end.file.empty()) return false;
  const std::string_view media = *disk_.media(end.file);
  const std::vector<ScannedBatch> left = scan_segment(*segment_number(end.file), media).batches;
  std::vector<ScannedBatch>& batches = end.segment.batches;
  const auto is_gone = [&](const ScannedBatch& batch) {
    const bool lacks_header =
        batch.begins_segment() && disk_.undamaged(end.file).compare(0, kSegmentRecordBytes, media,
                                                                    0, kSegmentRecordBytes) != 0;
    return batch.end() > end.proven &&
           (lacks_header || std::ranges::count(left, batch.end(), &ScannedBatch::end) == 0);
  };
  batches.erase(batches.begin(), std::ranges::find_if(batches, is_gone));
  if (std::ranges::none_of(batches, [&](const auto& batch) { return looks_torn(media, batch); })) {
    return false;
  }
  const ScannedBatch& batch = batches.front();
  const uint64_t number = batch.header.number;
  // A vote has markers of its own, from which the node recovers it.
  const auto has_vote = [&](const Marker& marker) {
    return batch.has_hard_state && marker.hard_state == batch.header.hard_state;
  };
  const bool is_copy_erased =
      number == copied_batch_ && std::ranges::none_of(end.segment.markers, has_vote);
  if (number <= marked_batch_ || is_copy_erased || batches.size() > 1) {
    oracles_.excuse(
        excuse::kBatchAndMarkersGivenBack,
        fmt::format("batch {} of {}, in {} at offset {}, is erased, and so are its slots: the "
                    "simulator undoes this",
                    number, name(), end.file, batch.header.position.offset));
    disk_.undo_damage(end.file, batch.begin());
    return false;
  }
  // No sync has covered a copy or a marker of the batch, so no correct node has acknowledged it.
  const bool has_entries = !batch.entries.empty();
  oracles_.forget_unacknowledged(host_, batch.has_reset ? LogIndex(1)
                                        : has_entries   ? batch.entries.front().index
                                                        : LogIndex(0));
  disk_.accept_damage(end.file, batch.begin(), batch.end().offset);
  if (batch.copy_offset != 0) disk_.lose_range(end.file, batch.copy_offset, kRecordHeaderBytes);
  return true;
}

// Tells the oracles that the entries of `batch` are gone, unless that could break Raft's
// guarantees. Neither the node nor its leader can detect the loss before the node has answered.
bool LogWatch::try_lose(const ScannedBatch& batch) {
  if (batch.entries.empty() || !batch.has_only_entries() || batch.begins_segment()) return false;
  if (!oracles_.try_lose_entries(host_, batch.entries)) return false;
  lost_index_ = batch.entries.back().index;
  marked_batch_ = std::min(marked_batch_, batch.header.number - 1);
  copied_batch_ = std::min(copied_batch_, batch.header.number - 1);
  return true;
}

std::string LogWatch::lose_newest_batch() {
  disk_.lock();
  const LogEnd end = find_log_end(/*is_undamaged=*/true);
  if (end.file.empty()) return {};
  const ScannedBatch& batch = end.segment.batches.back();
  if (batch.header.body_bytes == 0) return {};
  if (!try_lose(batch)) {
    oracles_.excuse(excuse::kLostWriteDeclined,
                    fmt::format("{} keeps its newest write, because no quorum of other nodes can "
                                "replace it",
                                name()));
    return {};
  }
  disk_.lose_range(end.file, batch.begin(), batch.end().offset - batch.begin());
  if (batch.copy_offset != 0) disk_.lose_range(end.file, batch.copy_offset, kRecordHeaderBytes);
  const uint64_t segment = batch.header.position.segment;
  for (const Marker& marker : scan_segment(segment, disk_.undamaged(end.file)).markers) {
    if (marker.batch < batch.header.number) continue;
    disk_.lose_range(end.file, marker.position.offset, kMarkerRecordBytes);
  }
  return fmt::format("{} loses its newest write, with entries {} to {}", end.file,
                     batch.entries.front().index.value(), lost_index_.value());
}

std::string LogWatch::lose_file(const std::string& file) {
  if (file.empty()) return {};
  const bool loses_end = has_lost_end_ || file == find_log_end(/*is_undamaged=*/true).file;
  const bool loses_bookmark = has_lost_bookmark_ || bookmarked_batch(file) != 0;
  if (loses_end && loses_bookmark) {
    oracles_.excuse(excuse::kLastTraceKept,
                    fmt::format("{} keeps {}, the last trace of its log's end", name(), file));
    return {};
  }
  has_lost_end_ = loses_end;
  has_lost_bookmark_ = loses_bookmark;
  lost_segment_ = std::max(lost_segment_, segment_number(file).value_or(0));
  disk_.lose_file(file);
  return fmt::format("file {} is deleted", file);
}

// A vote is durable in both slots before it is sent. So it is not lost while one readable marker is
// left in the newest segment, whatever has happened to the batches, unless the file's end is gone.
void LogWatch::on_vote_lost(uint64_t known_batch) {
  const std::vector<std::string> files = disk_.durable_file_names();
  for (auto file = files.rbegin(); file != files.rend(); ++file) {
    const std::optional<uint64_t> number = segment_number(*file);
    if (!number) continue;
    const std::string_view media = *disk_.media(*file);
    if (is_cut_short(media) || *number < lost_segment_) return;
    const ScannedSegment segment = scan_segment(*number, media);
    if (segment.markers.empty()) {
      const bool is_spare = media.find_first_not_of('\0') == std::string_view::npos;
      if (is_spare && disk_.damage_end(*file) == 0) continue;
      return;
    }
    std::string bytes;
    const auto has_vote = [&](const Marker& marker) {
      return marker.batch >= known_batch && marker.hard_state.voted_for != kForgottenVote &&
             disk_.read(*file, marker.position.offset, 1, bytes) == DiskStatus::kOk;
    };
    if (!std::ranges::all_of(segment.markers, has_vote)) return;
    return oracles_.violate(
        Oracle::kDurability, "recovery reports an intact term and vote as lost",
        fmt::format("{} has forgotten its vote, but a marker in {} has it", name(), *file));
  }
}

}  // namespace tally::sim
