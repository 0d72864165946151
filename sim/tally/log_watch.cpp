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

}  // namespace
namespace {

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
  bool needs_marker = confirms_syncs_;
  BatchHeader batch;
  uint64_t batch_end = UINT64_MAX;
  for_each_record(bytes, [&](size_t offset, const RecordView& record) {
    if (Marker marker; to_marker(record, marker)) on_marker_synced(marker);
    if (to_batch_header(record, batch)) batch_end = offset + kBatchRecordBytes + batch.body_bytes;
    needs_marker |= record.type == RecordType::kHardState;
    return record.type == RecordType::kSegment || record.type == RecordType::kBatch;
  });
  // A full disk may have taken only a part of the batch.
  if (batch_end > bytes.size()) return 0;
  // The first batch after a start is confirmed, and its marker covers the batch before it, too.
  const bool follows_marker = batch.position.offset > kSegmentRecordBytes && !has_unmarked_start_;
  if (follows_marker && marked_end_ < batch.position) {
    oracles_.violate(Oracle::kDurability, "a batch has no marker after the next sync",
                     fmt::format("{} has synced batch {}, but no marker names the batch before it",
                                 name(), batch.number));
  }
  synced_batch_ = batch;
  awaits_marker_ |= needs_marker;
  awaits_bookmark_ |= batch.position.offset == kSegmentRecordBytes;
  if (awaits_marker_ || awaits_bookmark_) {
    unconfirmed_ += bytes;
  } else {
    oracles_.on_disk_synced(host_, bytes);
  }
  return batch.number;
}

void LogWatch::on_marker_synced(const Marker& marker) {
  marked_end_ = std::max(marked_end_, marker.end());
  marked_batch_ = std::max(marked_batch_, marker.batch);
  has_unmarked_start_ = false;
  if (!awaits_marker_ || marker.hard_state != synced_batch_.hard_state) return;
  marked_vote_batch_ = synced_batch_.number;
  awaits_marker_ = false;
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
  if (awaits_marker_ || awaits_bookmark_) return;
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
  marked_vote_batch_ = 0;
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
  awaits_marker_ = false;
  awaits_bookmark_ = true;
  while (disk_.was_ever_damaged() && settle_unnoticeable_damage()) {
  }
  const LogEnd end = find_log_end(/*is_undamaged=*/false);
  marked_end_ = {};
  for (const Marker& marker : end.segment.markers) {
    marked_end_ = std::max(marked_end_, marker.end());
    marked_batch_ = std::max(marked_batch_, marker.batch);
  }
  has_unmarked_start_ = !end.file.empty() && marked_end_ < end.segment.batches.back().end();
}

// Deals with damaged batches that look torn, and of whose sync no proof is left. Returns true if it
// has left some of them lost, which may expose the batch before them.
bool LogWatch::settle_unnoticeable_damage() {
  LogEnd end = find_log_end(/*is_undamaged=*/true);
  if (end.file.empty()) return false;
  const std::string written = disk_.undamaged(end.file);
  const std::string_view media = *disk_.media(end.file);
  std::vector<ScannedBatch>& batches = end.segment.batches;
  batches.erase(batches.begin(), std::ranges::find_if(batches, [&](const ScannedBatch& batch) {
                  const uint64_t bytes = batch.end().offset - batch.begin();
                  return batch.end() > end.proven &&
                         written.compare(batch.begin(), bytes, media, batch.begin(), bytes) != 0;
                }));
  if (std::ranges::none_of(batches, [&](const auto& batch) { return looks_torn(media, batch); })) {
    return false;
  }
  const ScannedBatch& batch = batches.front();
  const uint64_t number = batch.header.number;
  const std::string what = fmt::format("batch {} of {}, in {} at offset {},", number, name(),
                                       end.file, batch.header.position.offset);
  const auto has_vote = [&](const Marker& marker) {
    return marker.hard_state == batch.header.hard_state;
  };
  const bool is_vote_erased =
      number == marked_vote_batch_ && std::ranges::none_of(end.segment.markers, has_vote);
  if (number <= marked_batch_ || is_vote_erased || batches.size() > 1) {
    oracles_.excuse(excuse::kBatchAndMarkersGivenBack,
                    what + " is erased, and so are its markers: the simulator undoes this");
  } else if (was_never_acknowledged(batch, written)) {
    const bool has_entries = !batch.entries.empty();
    oracles_.forget_unacknowledged(host_, batch.has_reset ? LogIndex(1)
                                          : has_entries   ? batch.entries.front().index
                                                          : LogIndex(0));
    disk_.accept_damage(end.file, batch.begin(), batch.end().offset);
    return true;
  } else if (try_lose(batch)) {
    oracles_.excuse(excuse::kLastBatchLost, what + " has no marker and looks torn, so it is lost");
    disk_.accept_damage(end.file, batch.begin(), batch.end().offset);
    return true;
  } else {
    oracles_.excuse(
        excuse::kLastBatchGivenBack,
        what + " has no marker and looks torn, but is needed: the simulator undoes this");
  }
  disk_.undo_damage(end.file, batch.begin());
  return false;
}

// Returns true if losing `batch` breaks no promise, because it is empty, or because a correct node
// would have waited for its marker. A vote has markers of its own, from which the node recovers it.
// REQUIRES: no marker of the batch was ever durable.
bool LogWatch::was_never_acknowledged(const ScannedBatch& batch, std::string_view written) const {
  return confirms_syncs_ || batch.has_hard_state || batch.begins_segment() ||
         batch.header.body_bytes == 0 ||
         fewest_bits_in_a_sector(written, batch.begin(), batch.end().offset) <= 1;
}

// Tells the oracles that the entries of `batch` are gone, unless that could break Raft's
// guarantees. Neither the node nor its leader can detect the loss before the node has answered.
bool LogWatch::try_lose(const ScannedBatch& batch) {
  if (batch.entries.empty() || !batch.has_only_entries() || batch.begins_segment()) return false;
  if (!oracles_.try_lose_entries(host_, batch.entries)) return false;
  lost_index_ = batch.entries.back().index;
  marked_batch_ = std::min(marked_batch_, batch.header.number - 1);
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
