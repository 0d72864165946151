#include "storage/recovery.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <functional>
#include <utility>
#include <vector>

#include "core/check.h"
#include "core/little_endian.h"
#include "storage/marker.h"
#include "storage/snapshot_store.h"

namespace tally {
namespace {

// How many bytes recovery reads from the start of a file to get the segment header. The number is
// generous, because a later version of the format may have a longer header.
constexpr size_t kHeaderReadBytes = 4096;

// Returns the size of `bytes` without the zeros at their end.
uint64_t used_bytes(std::string_view bytes) {
  size_t end = bytes.size();
  while (end >= sizeof(uint64_t)) {
    uint64_t word = 0;
    std::memcpy(&word, bytes.data() + end - sizeof(word), sizeof(word));
    if (word != 0) break;
    end -= sizeof(word);
  }
  while (end > 0 && bytes[end - 1] == 0) --end;
  return end;
}

std::string describe(const EntryMark& mark) {
  return fmt::format("index {} term {}", mark.index.value(), mark.term.value());
}

// The damage that a second recovery may pass over. Its caller checks that nothing is lacking then.
struct Leniency {
  uint64_t first_segment = 1;  // the earlier ones are ignored
  // If the snapshot ends here, and not at 0, the replay goes on behind invalid batches.
  LogIndex covered = {};
  bool skips_spare = false;
};

class LogRecovery {
 public:
  LogRecovery(Disk& disk, const Identity& expected, uint64_t segment_bytes, uint64_t known_batch,
              const Leniency& leniency = {})
      : disk_(disk),
        expected_(expected),
        segment_bytes_(segment_bytes),
        known_batch_(known_batch),
        leniency_(leniency) {}

  Recovered run(LogTail& tail);
  // Calls `visit` for each stretch of valid batches that follow each other. Behind damage, the
  // entries before a stretch are unknown, and it has entries only if they begin by `covered` + 1.
  void for_each_stretch(LogIndex covered, const std::function<void(Recovered&)>& visit);

 private:
  // What is known about one segment file.
  struct SegmentFile {
    uint64_t number = 0;
    std::string name;
    uint64_t size = 0;
    // True if the file has a valid segment header.
    bool has_valid_header = false;
    SegmentHeader header;
    // True if the file has lost its end: it is smaller than its header says, or smaller than any
    // segment can be.
    bool is_truncated = false;
    // True if the place of the header is neither blank nor a valid header.
    bool has_garbled_header = false;
    bool has_first_batch_header = false;
    // True if its first batch says that a repair goes on (see Wal::encode_batch()).
    bool continues_repair = false;
    // True if scan_sync_claims() has found a valid marker in the file.
    bool has_marker = false;
    // What is wrong with the file's header or size. Empty if nothing is.
    std::string damage;
  };
  enum class BatchStatus : uint8_t {
    kValid,
    // This batch of log records is incomplete or invalid. There are two possible causes: a crash
    // has interrupted the write, or the data was damaged later.
    kTornOrDamaged,
    // The records have correct checksums, but do not belong at this place in the log. A write that
    // a crash has interrupted cannot produce such records, so the file must have been damaged.
    kInconsistent,
  };
  // Each write to the log begins with a header that says how far the log was already synced. This
  // struct holds that statement, so that recovery can check it.
  struct SyncClaim {
    // According to the header, everything in the log before this position has been synced.
    LogPosition synced_up_to;
    // Where the header was found. Used only in error messages.
    std::string file;
    uint64_t offset = 0;
  };

  // The damage that was found first.
  struct Damage {
    std::string file;
    uint64_t offset = 0;
    std::string reason;
    // The log index at which the damage begins, if known.
    std::optional<LogIndex> index;
  };

  // The steps of recovery. If a step returns false, the outcome is already decided, and the
  // following steps are not needed.
  bool read_headers();
  void read_header(SegmentFile& file);
  void check_identity(const SegmentFile& file);
  bool check_chain();
  bool replay_segment(size_t position);
  bool check_tail(LogTail& tail);
  bool check_last_segment(SegmentFile& file, LogTail& tail);
  bool report_invalid_slots(const SegmentFile& file, const SegmentLayout& layout);

  void read_file_start(const SegmentFile& file, uint64_t length);
  std::vector<LogTail::RestoredBatch> read_segment(const SegmentFile& file);
  SegmentLayout layout_of(const SegmentFile& file) const;
  void find_first_log_file();
  void skip_damaged_spare();
  bool skip_invalid_batches(uint64_t limit);
  bool check_readable();
  bool check_reaches_known_batch();
  void set_damage_message();
  std::string damage_index_text(uint64_t segment);
  void prepare_repair(LogTail& tail);
  bool may_hide_newer_vote();
  void track_newest_header(LogPosition at, uint64_t end_offset, const HardState& hard_state,
                           uint64_t batch);
  uint64_t batch_bytes_at(uint64_t offset) const;
  bool looks_torn(uint64_t offset) const;
  BatchStatus parse_batch(LogPosition at, uint64_t limit);
  BatchStatus parse_body(std::string_view body);
  void apply_batch();
  bool read_own_record(LogPosition at, RecordView& record) const;
  void scan_sync_claims(SegmentFile& file, uint64_t from);
  void report(std::string_view text);
  void report_torn_write(const SegmentFile& file, uint64_t offset, uint64_t bytes);
  static std::string missing_segment_text(const SegmentFile& file);
  bool mark_damaged(std::string_view file, uint64_t offset, std::string_view reason);
  bool mark_refused(std::string reason);

  Disk& disk_;
  const Identity& expected_;
  const uint64_t segment_bytes_;
  const uint64_t known_batch_;
  const Leniency leniency_;

  Recovered result_;
  Damage damage_;
  // All segment files, by number.
  std::vector<SegmentFile> files_;
  // The segments of the log, oldest first, as positions in files_. Files without a valid header are
  // left out.
  std::vector<size_t> chain_;
  // The segments that have been replayed.
  std::deque<LogTail::SegmentInfo> segments_;
  // The content of the file that is being read.
  std::string content_;
  // The batches that have been replayed from their copies.
  std::vector<LogTail::RestoredBatch> restored_;
  // Everything before this position has been replayed.
  LogPosition end_;
  // The newest entry that has been replayed.
  EntryMark last_entry_;
  // How far the log is known to have been synced. If this says byte 800, but the valid data ends at
  // byte 500, the log is damaged.
  SyncClaim sync_claim_;
  // The position in files_ of the first file that belongs to the log. Earlier files belong to a
  // damaged log that was replaced.
  size_t first_log_file_ = 0;
  // True once recovery has started reading log entries. From then on, the error report can assume
  // that any damage begins right after the last entry read (`last_entry_`).
  bool replaying_ = false;
  // The positions at which the disk has reported a read error.
  std::vector<LogPosition> unreadable_;

  // True if the log was damaged earlier and its repair is unfinished: the node still needs the lost
  // entries from the leader.
  bool repairing_ = false;
  // The number of the last batch that was replayed, and its segment.
  uint64_t last_batch_ = 0;
  uint64_t last_batch_segment_ = 0;

  // A node must remember its term and vote even if its log is damaged. Every header in the log
  // repeats both. So we track the newest valid header: its position, and its term and vote.
  LogPosition newest_header_position_;
  HardState newest_hard_state_;
  Marker newest_marker_;
  // The offset at which the batch of that header ends.
  uint64_t newest_end_offset_ = 0;
  // The highest batch number in any valid header.
  uint64_t newest_batch_ = 0;

  // parse_batch() stores its results in the following members. Each call overwrites them.
  uint64_t batch_number_ = 0;
  HardState batch_hard_state_;
  std::optional<EntryMark> batch_reset_;
  bool batch_completes_repair_ = false;
  std::vector<Entry> batch_entries_;
  uint64_t batch_bytes_ = 0;
  std::string batch_error_;
};

Recovered LogRecovery::run(LogTail& tail) {
  tail = LogTail{};
  bool is_intact = read_headers() && check_chain();
  replaying_ = is_intact;
  for (size_t i = 0; is_intact && i < chain_.size(); ++i) is_intact = replay_segment(i);
  is_intact = is_intact && check_tail(tail) && check_readable() && check_reaches_known_batch();
  if (result_.outcome == Recovered::Outcome::kRefused) return std::move(result_);
  if (!is_intact) {
    set_damage_message();
    prepare_repair(tail);
    tail.has_read_error = !unreadable_.empty();
    tail.damaged_segment = segment_number(damage_.file).value_or(1);
  } else if (!repairing_) {
    result_.outcome = chain_.empty() ? Recovered::Outcome::kEmpty : Recovered::Outcome::kIntact;
    if (newest_marker_.end() == end_) tail.marked_vote = newest_marker_.hard_state;
  } else {
    result_.outcome = Recovered::Outcome::kDamaged;
    result_.message =
        fmt::format("the log was damaged earlier, and its repair is not complete yet{}{}",
                    result_.message.empty() ? "" : "; ", result_.message);
  }
  tail.last_batch = std::max({last_batch_, newest_batch_, known_batch_});
  for (size_t i = 0; i < first_log_file_; ++i) tail.obsolete.push_back(files_[i].number);
  return std::move(result_);
}

void LogRecovery::for_each_stretch(LogIndex covered, const std::function<void(Recovered&)>& visit) {
  const auto begin_stretch = [&](const EntryMark& base) {
    visit(result_);
    result_.base = last_entry_ = base;
    result_.entries.clear();
    last_batch_ = 0;
  };
  read_headers();
  for (const SegmentFile& file : files_) {
    if (file.has_valid_header) {
      if (file.header.previous_end != end_ || file.header.last != last_entry_) {
        begin_stretch(file.header.last);
      }
      end_ = {file.number, kSegmentRecordBytes};
    }
    read_segment(file);
    for (LogPosition at{file.number, kSegmentRecordBytes}; at.offset < content_.size();) {
      RecordView record;
      BatchHeader header;
      if (read_own_record(at, record) && to_batch_header(record, header)) {
        if (at != end_) begin_stretch({covered, Term(0), LogTime(0)});
        end_ = at;
        result_.hard_state = header.hard_state;
        if (parse_batch(at, content_.size()) == BatchStatus::kValid) {
          apply_batch();
          end_.offset += batch_bytes_;
        }
      }
      at = std::max(end_, LogPosition{file.number, at.offset + kRecordAlignment});
    }
  }
  visit(result_);
}

// ---- Handling a damaged log ----

// Every header in the log contains the node's term and vote. This function keeps the values from
// the header that was written last. Call it, in any order, for each valid header that could be the
// newest.
void LogRecovery::track_newest_header(LogPosition at, uint64_t end_offset,
                                      const HardState& hard_state, uint64_t batch) {
  // Also remember the highest batch number. The header at the start of a file has no such number,
  // so its `batch` is 0.
  newest_batch_ = std::max(newest_batch_, batch);
  if (at < newest_header_position_) return;
  newest_header_position_ = at;
  newest_end_offset_ = end_offset;
  newest_hard_state_ = hard_state;
}

// Returns true if there were no disk read errors in the log files that are still in use. Otherwise,
// marks the log as damaged.
bool LogRecovery::check_readable() {
  for (const LogPosition& place : unreadable_) {
    if (place.segment < files_[first_log_file_].number) continue;
    return mark_damaged(segment_name(place.segment), place.offset, "the disk cannot read it");
  }
  return true;
}

// Checks that the log has not lost its end. We know that batch number known_batch_ was written, so
// a log that stops earlier is damaged.
bool LogRecovery::check_reaches_known_batch() {
  if (last_batch_ >= known_batch_) return true;
  return mark_damaged(
      segment_name(std::max<uint64_t>(end_.segment, 1)), end_.offset,
      last_batch_ == 0
          ? "the log is gone"
          : fmt::format("the log ends here with batch {}, but batch {} had been written: "
                        "either the end of the log is damaged or missing, or this is an "
                        "older copy of the data directory",
                        last_batch_, known_batch_));
}

// Prepares a new, empty log to replace the damaged one.
void LogRecovery::prepare_repair(LogTail& tail) {
  // The node must not forget its term and vote when it discards the damaged log. Every header in
  // the log contains both. So scan all files for the newest header that is still valid.
  for (SegmentFile& file : files_) {
    if (file.has_valid_header) {
      track_newest_header({file.number, 0}, kSegmentRecordBytes, file.header.hard_state, 0);
    }
    read_segment(file);
    sync_claim_ = {};
    scan_sync_claims(file, 0);
  }
  // Set `votes_lost` if we cannot be sure how the node last voted. Votes are stored in the log's
  // headers. So we cannot be sure if we found no valid header, or if the end of the log is missing
  // or unreadable.
  bool votes_lost = newest_header_position_ == LogPosition{} || newest_batch_ < known_batch_;
  for (const SegmentFile& file : files_) {
    votes_lost =
        votes_lost || (file.is_truncated && file.number >= newest_header_position_.segment);
  }
  votes_lost = votes_lost || may_hide_newer_vote();
  for (size_t i = 1; i < files_.size(); ++i) {
    const bool gap = files_[i].number != files_[i - 1].number + 1;
    votes_lost = votes_lost || (gap && files_[i].number > newest_header_position_.segment + 1);
  }
  tail = LogTail{};
  result_.base = {};
  result_.entries.clear();
  result_.hard_state = newest_hard_state_;
  if (votes_lost) result_.hard_state.voted_for = kForgottenVote;
  result_.identity = expected_;
  tail.needs_new_log = true;
  tail.last_segment = files_.empty() ? 0 : files_.back().number;
  first_log_file_ = files_.size();
}

// Returns true if unreadable or garbled bytes after the newest valid header may have held a vote
// that the node has sent. Before a vote is sent, it is durable in both slots of its segment. So one
// valid marker rules this out for its segment.
bool LogRecovery::may_hide_newer_vote() {
  for (const SegmentFile& file : files_) {
    if (file.number < newest_header_position_.segment || file.has_marker) continue;
    for (const LogPosition& place : unreadable_) {
      if (place.segment == file.number && place > newest_header_position_) return true;
    }
    if (file.number > newest_header_position_.segment) {
      if (file.has_garbled_header) return true;
      continue;
    }
    read_file_start(file, file.size);
    if (!looks_torn(newest_end_offset_)) return true;
  }
  return false;
}

bool LogRecovery::mark_damaged(std::string_view file, uint64_t offset, std::string_view reason) {
  // Report only the first damage that is found. Further damage makes no difference, because any
  // damage makes the node discard its whole log and fetch the entries from the leader again.
  if (result_.outcome == Recovered::Outcome::kDamaged) return false;
  result_.outcome = Recovered::Outcome::kDamaged;
  result_.torn_bytes = 0;
  damage_ = {std::string(file), offset, std::string(reason), std::nullopt};
  if (replaying_) damage_.index = last_entry_.index + 1;
  return false;
}

void LogRecovery::set_damage_message() {
  const std::string index = damage_.index
                                ? fmt::format("at index {}", damage_.index->value())
                                : damage_index_text(segment_number(damage_.file).value_or(1));
  result_.message =
      fmt::format("{} offset {}, {}: {}", damage_.file, damage_.offset, index, damage_.reason);
}

// Returns a text such as "at index 42", which tells the user where in the log the damaged `segment`
// begins.
std::string LogRecovery::damage_index_text(uint64_t segment) {
  chain_.clear();
  const SegmentFile* next = nullptr;
  for (size_t i = first_log_file_; i < files_.size(); ++i) {
    if (!files_[i].has_valid_header) continue;
    if (files_[i].number < segment) chain_.push_back(i);
    if (files_[i].number > segment && next == nullptr) next = &files_[i];
  }
  // The error message should say at which log index the damage begins. To find out, read the intact
  // log files that come before the damaged one.
  for (size_t i = 0; i < chain_.size() && replay_segment(i);) ++i;
  if (!chain_.empty() || segment == 1) {
    return fmt::format("at index {}", last_entry_.index.value() + 1);
  }
  if (next == nullptr) return "at an unknown index";
  return fmt::format("at or before index {}", next->header.last.index.value());
}

bool LogRecovery::mark_refused(std::string reason) {
  result_.outcome = Recovered::Outcome::kRefused;
  result_.message = std::move(reason);
  return false;
}

// ---- Which files are the log ----

bool LogRecovery::read_headers() {
  for (const std::string& name : disk_.list()) {
    const std::optional<uint64_t> number = segment_number(name);
    if (!number || *number < leniency_.first_segment) continue;
    SegmentFile file;
    file.number = *number;
    file.name = name;
    file.size = disk_.size(name).value_or(0);
    files_.push_back(std::move(file));
  }
  std::sort(files_.begin(), files_.end(),
            [](const SegmentFile& a, const SegmentFile& b) { return a.number < b.number; });
  // Check that all files belong to this node before reporting damage. Otherwise, starting with the
  // wrong directory could be mistaken for a damaged log.
  for (SegmentFile& file : files_) {
    read_header(file);
    if (result_.outcome == Recovered::Outcome::kRefused) return false;
  }
  if (leniency_.skips_spare) skip_damaged_spare();
  find_first_log_file();
  for (size_t i = first_log_file_; i < files_.size(); ++i) {
    const SegmentFile& file = files_[i];
    if (file.damage.empty()) continue;
    return mark_damaged(file.name, file.is_truncated ? file.size : 0, file.damage);
  }
  return true;
}

// Forgets the last file if it is damaged, and has no trace of a batch. If it was more than a spare,
// the log will not reach the bookmark. Otherwise, the next spare replaces it.
void LogRecovery::skip_damaged_spare() {
  if (files_.size() < 2 || files_.back().has_valid_header) return;
  const SegmentFile& file = files_.back();
  if (file.number != files_[files_.size() - 2].number + 1) return;
  read_file_start(file, file.size);
  for (LogPosition at{file.number, 0}; at.offset < content_.size(); at.offset += kRecordAlignment) {
    if (RecordView record; read_own_record(at, record)) return;
  }
  const auto is_in_file = [&](const LogPosition& place) { return place.segment == file.number; };
  const bool is_unreadable = std::erase_if(unreadable_, is_in_file) > 0;
  if (is_unreadable || file.has_garbled_header || file.is_truncated) files_.pop_back();
}

void LogRecovery::read_header(SegmentFile& file) {
  read_file_start(file, std::min<uint64_t>(kHeaderReadBytes, file.size));
  if (file.size < kSegmentBytesMin) {
    file.is_truncated = true;
    file.damage = "the file is too short to be a segment";
    return;
  }
  file.has_garbled_header =
      !is_blank_header(std::string_view(content_).substr(0, kSegmentRecordBytes));
  RecordView record;
  size_t consumed = 0;
  if (read_record(content_, record, consumed) != RecordStatus::kOk) return;
  if (record.type != RecordType::kSegment) return;
  const uint64_t version = segment_format_version(record);
  if (version != 0 && version != kLogFormatVersion) {
    mark_refused(fmt::format(
        "{} has log format {}, but this program reads format {}: start the release that wrote it",
        file.name, version, kLogFormatVersion));
  } else if (!to_segment_header(record, file.header)) {
    file.damage = "the segment header is malformed";
  } else if (file.header.number != file.number) {
    file.damage = fmt::format("the file has the header of another segment, {}",
                              segment_name(file.header.number));
  } else if (file.size < file.header.file_bytes) {
    file.is_truncated = true;
    file.damage =
        fmt::format("the file was truncated: it should have {} bytes", file.header.file_bytes);
  } else {
    file.has_valid_header = true;
    file.has_garbled_header = false;
    const std::string_view rest = std::string_view(content_).substr(consumed);
    BatchHeader first;
    file.has_first_batch_header = read_record(rest, record, consumed) == RecordStatus::kOk &&
                                  to_batch_header(record, first) &&
                                  first.position == LogPosition{file.number, kSegmentRecordBytes};
    file.continues_repair = file.header.previous_end != LogPosition{} &&
                            file.has_first_batch_header && first.synced_up_to == LogPosition{};
    check_identity(file);
  }
}

void LogRecovery::check_identity(const SegmentFile& file) {
  const Identity& found = file.header.identity;
  const auto refuse_mismatch = [&](std::string_view what, uint64_t here, uint64_t wanted) {
    mark_refused(
        fmt::format("{} belongs to {} {:#x}, but this is {:#x}: is this the wrong data directory?",
                    file.name, what, here, wanted));
  };
  if (found.cluster_id != expected_.cluster_id) {
    return refuse_mismatch("cluster", found.cluster_id, expected_.cluster_id);
  }
  if (found.group_id != expected_.group_id) {
    return refuse_mismatch("group", found.group_id, expected_.group_id);
  }
  if (found.node_id != expected_.node_id) {
    return refuse_mismatch("node", found.node_id.value(), expected_.node_id.value());
  }
  if (found.directory_id != expected_.directory_id) {
    mark_refused(fmt::format(
        "{} belongs to the data directory with id {:016x}, but this directory has id {:016x}: "
        "files from two directories were mixed. Restore all files from one of them",
        file.name, found.directory_id, expected_.directory_id));
  }
  result_.identity = found;
}

// Checks that none of the log's files (segments) is missing, and that each one continues the
// previous one. Skips files without a valid header, because a crash can leave such a file behind.
bool LogRecovery::check_chain() {
  // The first segment of a log can have any number, because compaction removes the oldest segments.
  uint64_t expected_number = files_.empty() ? 1 : files_[first_log_file_].number;
  for (size_t i = first_log_file_; i < files_.size(); ++i) {
    const SegmentFile& file = files_[i];
    if (file.number != expected_number) {
      return mark_damaged(segment_name(expected_number), 0, missing_segment_text(file));
    }
    ++expected_number;
  }
  const bool any_has_header = std::any_of(
      files_.begin(), files_.end(), [](const SegmentFile& file) { return file.has_valid_header; });
  if (!any_has_header && !files_.empty() && files_.front().number != 1) {
    return mark_damaged(segment_name(1), 0, missing_segment_text(files_.front()));
  }
  uint64_t previous = 0;
  for (size_t i = first_log_file_; i < files_.size(); ++i) {
    const SegmentFile& file = files_[i];
    if (!file.has_valid_header) continue;
    const uint64_t claimed = file.header.previous_end.segment;
    const bool compacted = chain_.empty() && claimed < files_[first_log_file_].number;
    if (claimed != previous && !compacted) {
      if (claimed > previous && claimed < file.number) {
        return mark_damaged(
            segment_name(claimed), 0,
            fmt::format("the header is invalid, but {} continues this segment", file.name));
      }
      return mark_damaged(
          file.name, 0,
          fmt::format("the header says that the previous segment is {}, but it should be {}",
                      claimed, previous));
    }
    chain_.push_back(i);
    previous = file.number;
  }
  return true;
}

std::string LogRecovery::missing_segment_text(const SegmentFile& file) {
  return fmt::format("the segment is missing, although the later file {} exists{}", file.name,
                     file.has_valid_header ? "" : " (without a valid segment header)");
}

// When a log is damaged, the node starts a new log in a new file. The old files may still be on
// disk. This function sets first_log_file_ to the file where the newest log begins, so that
// recovery skips them. If a long repair has compacted the new log, that log begins after a gap.
void LogRecovery::find_first_log_file() {
  size_t after_gap = 0;
  for (size_t i = 0; i < files_.size(); ++i) {
    if (i > 0 && files_[i].number != files_[i - 1].number + 1) after_gap = i;
    if (files_[i].continues_repair) first_log_file_ = std::max(first_log_file_, after_gap);
    if (files_[i].has_valid_header && files_[i].header.begins_repair) first_log_file_ = i;
  }
}

// ---- Replay ----

// Reads the first `length` bytes of the file into content_. Each 512-byte piece that the disk
// cannot read is filled with zeros in content_, and its position is added to unreadable_.
void LogRecovery::read_file_start(const SegmentFile& file, uint64_t length) {
  if (disk_.read(file.name, 0, length, content_) == DiskStatus::kOk) return;
  constexpr uint64_t kPieceBytes = 512;
  std::string whole;
  for (uint64_t at = 0; at < length; at += kPieceBytes) {
    const uint64_t bytes = std::min(kPieceBytes, length - at);
    if (disk_.read(file.name, at, bytes, content_) != DiskStatus::kOk) {
      unreadable_.push_back({file.number, at});
      content_.clear();
    }
    content_.resize(bytes);
    whole += content_;
  }
  content_ = std::move(whole);
}

// REQUIRES: content_ holds the file.
SegmentLayout LogRecovery::layout_of(const SegmentFile& file) const {
  if (file.has_valid_header) return SegmentLayout::of(content_, file.header);
  SegmentHeader guessed;
  guessed.number = file.number;
  guessed.identity = expected_;
  guessed.file_bytes = file.size;
  return SegmentLayout::of(content_, guessed);
}

// Reads the whole file into content_, and puts each whole copy in the place of its batch. Returns
// the batches that this has changed.
std::vector<LogTail::RestoredBatch> LogRecovery::read_segment(const SegmentFile& file) {
  read_file_start(file, file.size);
  const SegmentLayout layout = layout_of(file);
  std::vector<LogTail::RestoredBatch> restored;
  for (uint64_t slot = 0; slot < 2; ++slot) {
    const std::optional<Marker> marker =
        marker_at(content_, {file.number, layout.marker_offset(0, slot)}, expected_.directory_id);
    if (!marker) continue;
    const std::string_view copy = copy_behind(*marker, content_);
    if (content_.compare(marker->end_offset, copy.size(), copy) == 0) continue;
    restored.push_back({marker->end(), std::string(copy), looks_torn(marker->end_offset)});
    content_.replace(marker->end_offset, copy.size(), restored.back().bytes);
  }
  return restored;
}

bool LogRecovery::replay_segment(size_t position) {
  const SegmentFile& file = files_[chain_[position]];
  const SegmentHeader& header = file.header;
  if (position == 0) {
    result_.hard_state = header.hard_state;
    result_.base = header.last;
    last_entry_ = header.last;
    last_batch_ = 0;
    repairing_ = header.begins_repair;
  } else if (header.hard_state != result_.hard_state || header.last != last_entry_) {
    return mark_damaged(file.name, 0,
                        fmt::format("the file's header has {} and last entry {}, but the files "
                                    "before it end with {} and last entry {}",
                                    hard_state_text(header.hard_state), describe(header.last),
                                    hard_state_text(result_.hard_state), describe(last_entry_)));
  }
  repairing_ = repairing_ || file.continues_repair;
  const std::vector<LogTail::RestoredBatch> restored = read_segment(file);
  end_ = {file.number, kSegmentRecordBytes};
  segments_.push_back({file.number, header.last.index});

  const bool last = position + 1 == chain_.size();
  std::string_view next_name;
  uint64_t limit = content_.size();
  if (!last) {
    const SegmentFile& next = files_[chain_[position + 1]];
    next_name = next.name;
    limit = next.header.previous_end.offset;
    if (limit < kSegmentRecordBytes || limit > content_.size()) {
      return mark_damaged(
          file.name, content_.size(),
          fmt::format("{} says that this segment ends at offset {}, which is impossible", next_name,
                      limit));
    }
  }
  while (end_.offset < limit) {
    const BatchStatus batch = parse_batch(end_, limit);
    // Without an earlier segment, only the first batch's header says whether a repair goes on.
    const bool may_hide_repair =
        position == 0 && header.previous_end != LogPosition{} && !file.has_first_batch_header;
    if (batch != BatchStatus::kValid && !may_hide_repair && skip_invalid_batches(limit)) continue;
    if (batch == BatchStatus::kInconsistent) {
      return mark_damaged(file.name, end_.offset, batch_error_);
    }
    if (batch == BatchStatus::kTornOrDamaged) {
      if (last) return true;  // check_tail() decides whether this is damage
      return mark_damaged(file.name, end_.offset,
                          fmt::format("{}; {} proves that it was synced", batch_error_, next_name));
    }
    for (const LogTail::RestoredBatch& each : restored) {
      if (each.at != end_) continue;
      restored_.push_back(each);
      report(fmt::format("took the batch at {} offset {}, after index {}, from its copy", file.name,
                         end_.offset, last_entry_.index.value()));
    }
    apply_batch();
    end_.offset += batch_bytes_;
  }
  return true;
}

// Moves end_ to the next batch header before `limit`, and returns false if there is none. All
// entries so far are dropped. The log then has a base of unknown term at the snapshot's end, which
// counts as a gap unless a later batch begins with a covered entry, or with a reset.
bool LogRecovery::skip_invalid_batches(uint64_t limit) {
  if (leniency_.covered == LogIndex(0)) return false;
  for (LogPosition at = end_; (at.offset += kRecordAlignment) < limit;) {
    RecordView record;
    BatchHeader header;
    if (!read_own_record(at, record) || !to_batch_header(record, header)) continue;
    std::erase_if(unreadable_, [&](const LogPosition& place) {
      return place.segment == at.segment && place.offset + kLogSectorBytes > end_.offset &&
             place.offset < at.offset;
    });
    end_ = at;
    result_.hard_state = header.hard_state;
    result_.base = last_entry_ = {leniency_.covered, Term(0), LogTime(0)};
    result_.entries.clear();
    return true;
  }
  return false;
}

LogRecovery::BatchStatus LogRecovery::parse_batch(LogPosition at, uint64_t limit) {
  const std::string_view rest = std::string_view(content_).substr(at.offset, limit - at.offset);
  RecordView record;
  size_t consumed = 0;
  batch_error_ = "no valid batch";
  if (read_record(rest, record, consumed) != RecordStatus::kOk) return BatchStatus::kTornOrDamaged;
  BatchHeader header;
  if (!to_batch_header(record, header)) {
    batch_error_ = fmt::format("expected a batch header, but found a record of type {}",
                               static_cast<unsigned>(record.type));
    return BatchStatus::kInconsistent;
  }
  if (header.position != at || header.directory_id != expected_.directory_id) {
    batch_error_ =
        fmt::format("this batch belongs at segment {:x} offset {} of directory {:x}",
                    header.position.segment, header.position.offset, header.directory_id);
    return BatchStatus::kInconsistent;
  }
  if (header.synced_up_to > at) {
    batch_error_ = "this batch claims that a later batch was already synced";
    return BatchStatus::kInconsistent;
  }
  if (header.number <= last_batch_) {
    batch_error_ =
        fmt::format("batch {} is out of order: it follows batch {}", header.number, last_batch_);
    return BatchStatus::kInconsistent;
  }
  batch_number_ = header.number;
  // The header may announce more bytes than the file holds. This happens if a crash interrupts a
  // large write that was growing the file.
  if (header.body_bytes > rest.size() - consumed) return BatchStatus::kTornOrDamaged;
  batch_bytes_ = consumed + header.body_bytes;
  const BatchStatus body = parse_body(rest.substr(consumed, header.body_bytes));
  if (body == BatchStatus::kValid && batch_hard_state_ != header.hard_state) {
    batch_error_ =
        fmt::format("the header of this batch says {}, but its records say {}",
                    hard_state_text(header.hard_state), hard_state_text(batch_hard_state_));
    return BatchStatus::kInconsistent;
  }
  return body;
}

LogRecovery::BatchStatus LogRecovery::parse_body(std::string_view body) {
  batch_hard_state_ = result_.hard_state;
  batch_entries_.clear();
  batch_reset_.reset();
  batch_completes_repair_ = false;
  BatchStatus status = BatchStatus::kValid;
  LogIndex next = last_entry_.index + 1;
  const size_t parsed = for_each_record(body, [&](size_t offset, const RecordView& record) {
    if (offset == 0 && to_hard_state(record, batch_hard_state_)) return true;
    EntryMark reset;
    if (batch_entries_.empty() && !batch_reset_ && to_reset(record, reset)) {
      batch_reset_ = reset;
      next = reset.index + 1;
      return true;
    }
    if (batch_entries_.empty() && is_repair_complete_record(record)) {
      batch_completes_repair_ = true;
      return true;
    }
    Entry entry;
    const bool is_entry = to_entry(record, entry);
    const bool follows = batch_entries_.empty() && !batch_reset_
                             ? entry.index >= LogIndex(1) && entry.index <= next
                             : entry.index == next;
    if (!is_entry || !follows) {
      batch_error_ = fmt::format(
          "found a record of type {} with index {}, but expected the entry with index {}",
          static_cast<unsigned>(record.type), record.index, next.value());
      status = BatchStatus::kInconsistent;
      return false;
    }
    next = entry.index + 1;
    batch_entries_.push_back(std::move(entry));
    return true;
  });
  if (status == BatchStatus::kValid && parsed != body.size()) {
    batch_error_ =
        fmt::format("this batch has an invalid record {} bytes after its header", parsed);
    return BatchStatus::kTornOrDamaged;
  }
  return status;
}

void LogRecovery::apply_batch() {
  last_batch_ = batch_number_;
  last_batch_segment_ = end_.segment;
  result_.hard_state = batch_hard_state_;
  if (batch_completes_repair_) repairing_ = false;
  if (batch_reset_) {
    result_.base = *batch_reset_;
    result_.entries.clear();
    last_entry_ = *batch_reset_;
    note_replacement(segments_, end_.segment, batch_reset_->index);
  }
  if (batch_entries_.empty()) return;
  CHECK(batch_entries_.front().index <= last_entry_.index + 1);
  const LogIndex first = batch_entries_.front().index;
  note_replacement(segments_, end_.segment, first);
  // The write that we are replaying starts at index `first`. As always in Raft, it replaces all
  // existing entries from that index onwards, so discard those.
  if (first <= result_.base.index) {
    // The entry before `first` was compacted, so its term is unknown. Use 0 for now.
    // reconcile_with_snapshot() corrects it later.
    result_.base = EntryMark{first - 1, Term(0), LogTime(0)};
    result_.entries.clear();
  } else {
    result_.entries.resize(first - result_.base.index - 1);
  }
  for (Entry& entry : batch_entries_) result_.entries.push_back(std::move(entry));
  const Entry& newest = result_.entries.back();
  last_entry_ = {newest.index, newest.term, newest.log_time};
}

// ---- What follows the last valid batch ----

// Returns the size of the batch at `offset` of content_. If its header is invalid, returns how many
// bytes show whether the header is torn: the header, and all of a second sector that it reaches.
uint64_t LogRecovery::batch_bytes_at(uint64_t offset) const {
  RecordView record;
  size_t consumed = 0;
  BatchHeader header;
  const bool has_header = offset < content_.size() &&
                          read_record(std::string_view(content_).substr(offset), record,
                                      consumed) == RecordStatus::kOk &&
                          to_batch_header(record, header);
  // No batch is this large. The limit keeps a forged size from overflowing.
  constexpr uint64_t kBodyBytesMax = uint64_t{1} << 40;
  if (has_header) return kBatchRecordBytes + std::min(header.body_bytes, kBodyBytesMax);
  const uint64_t in_sector = kLogSectorBytes - offset % kLogSectorBytes;
  return in_sector >= kBatchRecordBytes ? kBatchRecordBytes : in_sector + kLogSectorBytes;
}

// Returns true if no batch was written at `offset` of content_, or if a crash can have interrupted
// its write: a sector of it is still blank, or the file has not grown enough for it.
bool LogRecovery::looks_torn(uint64_t offset) const {
  const uint64_t bytes = batch_bytes_at(offset);
  if (offset >= content_.size() || bytes > content_.size() - offset) return true;
  const std::string_view batch = std::string_view(content_).substr(offset, bytes);
  return is_blank_header(batch.substr(0, kBatchRecordBytes)) || has_blank_sector(batch, offset);
}

// Returns true if content_ has a batch header or a marker at `at`. A search for them also passes
// over clients' commands, which could contain a forged record. So a record is accepted only if it
// contains its own position and the id of the data directory. Clients do not know this id.
inline bool LogRecovery::read_own_record(LogPosition at, RecordView& record) const {
  if (at.offset + kMarkerRecordBytes > content_.size()) return false;
  const char* bytes = content_.data() + at.offset;
  const auto type = static_cast<RecordType>(bytes[kRecordTypeAt]);
  if (type != RecordType::kBatch && type != RecordType::kMarker) return false;
  if (get_little_endian<uint64_t>(bytes + kRecordIndexAt) != at.segment) return false;
  if (get_little_endian<uint64_t>(bytes + kRecordTermAt) != at.offset) return false;
  size_t consumed = 0;
  const std::string_view rest = std::string_view(content_).substr(at.offset, kBatchRecordBytes);
  return read_record(rest, record, consumed) == RecordStatus::kOk &&
         record.log_time_ns == expected_.directory_id;
}

// Finds out how far the log is known to have been synced, and stores the result in sync_claim_.
// Batch headers and markers contain a position up to which the log had been synced. The function
// searches content_ for them from the offset `from` on, and keeps the highest position.
void LogRecovery::scan_sync_claims(SegmentFile& file, uint64_t from) {
  for (uint64_t at = from; at < content_.size(); at += kRecordAlignment) {
    RecordView record;
    if (!read_own_record({file.number, at}, record)) continue;
    LogPosition synced_up_to;
    if (BatchHeader header; to_batch_header(record, header)) {
      if (header.synced_up_to > header.position) continue;
      track_newest_header(header.position, at + batch_bytes_at(at), header.hard_state,
                          header.number);
      synced_up_to = header.synced_up_to;
    } else if (Marker marker; to_marker(record, marker)) {
      // A marker is newer than the header of the batch that it names, and older than the next one.
      track_newest_header({file.number, marker.end_offset - 1}, marker.end_offset,
                          marker.hard_state, marker.batch);
      file.has_marker = true;
      if (marker.end() > newest_marker_.end() ||
          (marker.end() == newest_marker_.end() &&
           is_later_vote(marker.hard_state, newest_marker_.hard_state))) {
        newest_marker_ = marker;
      }
      synced_up_to = marker.end();
    }
    if (synced_up_to > sync_claim_.synced_up_to) sync_claim_ = {synced_up_to, file.name, at};
  }
}

void LogRecovery::report(std::string_view text) {
  if (!result_.message.empty()) result_.message += "; ";
  result_.message += text;
}

void LogRecovery::report_torn_write(const SegmentFile& file, uint64_t offset, uint64_t bytes) {
  result_.torn_bytes += bytes;
  report(fmt::format("discarded {} bytes of an unfinished write at {} offset {}, after index {}",
                     bytes, file.name, offset, last_entry_.index.value()));
}

// Checks the bytes after the last complete write to the log. Returns false if they show that the
// log is damaged.
bool LogRecovery::check_tail(LogTail& tail) {
  // Tell the caller where the log ends, so that the node can continue writing there.
  tail.end = end_;
  tail.last = last_entry_;
  tail.last_segment = files_.empty() ? 0 : files_.back().number;
  tail.first_segment = files_.empty() ? 1 : files_[first_log_file_].number;
  tail.segments = segments_;
  tail.end_batch = last_batch_;
  tail.end_batch_segment = last_batch_segment_;
  // The file that contains the end of the log is still in memory.
  const bool is_torn_or_whole = chain_.empty() || check_last_segment(files_[chain_.back()], tail);
  const SegmentFile* garbled = nullptr;
  for (size_t i = chain_.empty() ? first_log_file_ : chain_.back() + 1; i < files_.size(); ++i) {
    SegmentFile& file = files_[i];
    if (file.has_garbled_header && garbled == nullptr) garbled = &file;
    read_file_start(file, file.size);
    const uint64_t rest_bytes = used_bytes(content_);
    if (rest_bytes > 0) {
      scan_sync_claims(file, 0);
      report_torn_write(file, 0, rest_bytes);
    } else if (i + 1 == files_.size() && file.size == segment_bytes_) {
      tail.has_spare = true;
      --tail.last_segment;
    }
  }
  // Check that all synced data is still there. If the log was synced up to byte 800, but is valid
  // only up to byte 500, it is damaged.
  if (sync_claim_.synced_up_to > end_) {
    const bool in_last = sync_claim_.synced_up_to.segment == end_.segment;
    return mark_damaged(
        segment_name(sync_claim_.synced_up_to.segment), in_last ? end_.offset : 0,
        fmt::format("this data is invalid, but {} offset {} proves that it was synced",
                    sync_claim_.file, sync_claim_.offset));
  }
  for (LogTail::RestoredBatch& batch : restored_) {
    // Only the last batch can be an unfinished write.
    const bool is_last = batch.at.segment == end_.segment &&
                         batch.at.offset + batch.bytes.size() == end_.offset &&
                         sync_claim_.synced_up_to < end_;
    tail.has_harmless_damage |= !is_last || !batch.looked_torn;
    if (batch.at.segment == end_.segment) tail.restored.push_back(std::move(batch));
  }
  constexpr std::string_view kNotTorn =
      "this data is invalid, and no unfinished write leaves such bytes";
  if (!is_torn_or_whole) return mark_damaged(segment_name(end_.segment), end_.offset, kNotTorn);
  return garbled == nullptr || mark_damaged(garbled->name, 0, kNotTorn);
}

// Examines the rest of the file in which the log ends. Returns false if an invalid batch follows
// that does not look torn.
// REQUIRES: content_ holds the file.
bool LogRecovery::check_last_segment(SegmentFile& file, LogTail& tail) {
  scan_sync_claims(file, end_.offset);
  const SegmentLayout layout = tail.layout = layout_of(file);
  const std::string_view rest = std::string_view(content_).substr(end_.offset);
  const bool has_batch = used_bytes(rest.substr(0, kBatchRecordBytes)) > 0;
  const uint64_t batches_end = end_.offset + (has_batch ? batch_bytes_at(end_.offset) : 0);
  // The slots are left out, because an invalid slot alone is neither damage nor a lost batch.
  const uint64_t rest_bytes =
      used_bytes(rest.substr(0, layout.slots_offset(batches_end) - end_.offset));
  if (rest_bytes > 0) {
    report_torn_write(file, end_.offset, rest_bytes);
  } else {
    // Only zeros follow, so the node can safely keep appending to this file.
    tail.capacity = layout.capacity();
    tail.has_harmless_damage = report_invalid_slots(file, layout);
  }
  // A log that writes markers puts no batch where the slots are.
  const bool is_full = file.has_marker && end_.offset > kSegmentRecordBytes &&
                       end_.offset + kBatchRecordBytes > layout.capacity();
  return is_full || looks_torn(end_.offset);
}

// A marker lies within one sector, so no crash can tear it. Returns true if one is invalid.
// REQUIRES: content_ holds the file.
bool LogRecovery::report_invalid_slots(const SegmentFile& file, const SegmentLayout& layout) {
  bool has_invalid = false;
  for (uint64_t slot = 0; slot < 2; ++slot) {
    const uint64_t at =
        std::min<uint64_t>(layout.marker_offset(end_.offset, slot), content_.size());
    const std::string_view bytes = std::string_view(content_).substr(at, kMarkerRecordBytes);
    RecordView record;
    size_t consumed = 0;
    if (used_bytes(bytes) == 0 || read_record(bytes, record, consumed) == RecordStatus::kOk)
      continue;
    has_invalid = true;
    report(fmt::format("ignored an invalid marker at {} offset {}, after index {}", file.name, at,
                       last_entry_.index.value()));
  }
  return has_invalid;
}

}  // namespace

uint64_t find_bookmark(Disk& disk) {
  uint64_t batch = 0;
  for (const std::string& name : disk.list()) batch = std::max(batch, bookmarked_batch(name));
  // A data directory watches that the files stay which the node has read.
  if (std::string nothing; batch != 0) disk.read(bookmark_name(batch), 0, 0, nothing);
  return batch;
}

Recovered recover_log(Disk& disk, const Identity& expected, uint64_t segment_bytes,
                      uint64_t known_batch, LogTail& tail) {
  return LogRecovery(disk, expected, segment_bytes, known_batch).run(tail);
}

std::vector<Entry> undamaged_entries(Disk& disk, const Identity& expected,
                                     const EntryMark& snapshot_last) {
  const auto end_of = [&](const std::vector<Entry>& entries) {
    return entries.empty() ? std::pair(snapshot_last.term, snapshot_last.index)
                           : std::pair(entries.back().term, entries.back().index);
  };
  std::vector<Entry> best;
  LogRecovery(disk, expected, 0, 0).for_each_stretch(snapshot_last.index, [&](Recovered& log) {
    if (log.base.index > snapshot_last.index) return;
    const uint64_t covered = snapshot_last.index - log.base.index;
    if (covered >= log.entries.size()) return;
    const Term term = covered == 0 ? log.base.term : log.entries[covered - 1].term;
    if (term != snapshot_last.term) return;
    log.entries.erase(log.entries.begin(),
                      log.entries.begin() + static_cast<std::ptrdiff_t>(covered));
    if (end_of(log.entries) > end_of(best)) best = std::move(log.entries);
  });
  return best;
}

namespace {

// Describes a new, empty log that will replace a damaged one. `tail` describes the damaged log.
LogTail tail_for_new_log(LogTail&& tail) {
  LogTail fresh;
  fresh.needs_new_log = true;
  fresh.last_segment = tail.last_segment + (tail.has_spare ? 1 : 0);
  fresh.last_batch = tail.last_batch;
  fresh.obsolete = std::move(tail.obsolete);
  // List the damaged log's files as obsolete. They are deleted later, when the repair is complete.
  for (uint64_t number = tail.first_segment; number <= fresh.last_segment; ++number) {
    fresh.obsolete.push_back(number);
  }
  return fresh;
}

// Returns true if the term of the entry before `log` is unknown.
bool lacks_base(const Recovered& log) {
  return log.base.index > LogIndex(0) && log.base.term == Term(0);
}

// Compaction leaves no base of an unknown term at the snapshot's end (see note_replacement()). So a
// file is missing then, and that must not pass for a conflict, which would drop all entries.
bool has_gap_between(LogIndex snapshot_last, const Recovered& log) {
  return snapshot_last < log.base.index + (lacks_base(log) ? 1 : 0);
}

}  // namespace

void skip_covered_damage(Disk& disk, const Identity& expected, uint64_t segment_bytes,
                         uint64_t known_batch, LogTail& tail, Recovered& result) {
  if (!tail.needs_new_log) return;
  const LogIndex covered = result.snapshot ? result.snapshot->last.index : LogIndex(0);
  const std::vector<uint64_t>& segments = tail.obsolete;
  uint64_t damaged_segment = tail.damaged_segment;
  // Returns true if the log lacks nothing without the segments before `segments[first]`, and
  // without what `leniency` passes over.
  const auto try_from = [&](size_t first, const Leniency& leniency) {
    LogTail rest_tail;
    Recovered rest =
        LogRecovery(disk, expected, segment_bytes, known_batch, leniency).run(rest_tail);
    damaged_segment = rest_tail.damaged_segment;
    // A log that was lost as a whole begins again with segment 1. So the later segments are not
    // always the newer ones.
    const bool is_newest = rest_tail.end_batch > 0 && rest_tail.last_batch >= tail.last_batch;
    if (rest_tail.needs_new_log || !is_newest || has_gap_between(covered, rest)) return false;
    const std::string ignored =
        first == 0 ? "damaged bytes" : "the segments before " + segment_name(segments[first]);
    rest.message = fmt::format("ignored {}, which the log no longer needs: {}{}{}", ignored,
                               result.message, rest.message.empty() ? "" : "; ", rest.message);
    rest_tail.has_harmless_damage = true;
    rest.snapshot = result.snapshot;
    rest.pieces = std::move(result.pieces);
    rest_tail.obsolete.insert(rest_tail.obsolete.begin(), segments.begin(),
                              segments.begin() + static_cast<std::ptrdiff_t>(first));
    result = std::move(rest);
    tail = std::move(rest_tail);
    return true;
  };
  for (size_t first = 1; first < segments.size() && damaged_segment != 0; ++first) {
    if (segments[first] >= damaged_segment && try_from(first, {segments[first]})) return;
  }
  // Only a bookmark proves that the last file was a spare.
  try_from(0, {.covered = covered, .skips_spare = find_bookmark(disk) != 0});
}

// The snapshot must cover `index` itself, because recovery cannot know the term of the entry
// before.
void note_replacement(std::deque<LogTail::SegmentInfo>& segments, uint64_t segment,
                      LogIndex index) {
  for (auto each = segments.rbegin(); each != segments.rend(); ++each) {
    if (each->number > segment) continue;
    if (each->prev_log_index <= index) return;
    each->prev_log_index = index;
  }
}

void reconcile_with_snapshot(const Identity& expected, const std::string& damage, LogTail& tail,
                             Recovered& result) {
  const EntryMark snapshot_last = result.snapshot ? result.snapshot->last : EntryMark{};
  if (tail.needs_new_log) {
    if (!damage.empty()) result.message += "; " + damage;
    result.base = snapshot_last;
    return;
  }
  if (has_gap_between(snapshot_last.index, result)) {
    // The log must continue where the snapshot ends, but here there is a gap. For example, the
    // snapshot ends at entry 100 and the log starts at entry 151, so entries 101 to 150 are lost.
    result.outcome = Recovered::Outcome::kDamaged;
    result.message = fmt::format(
        "{}: the log begins after index {}, and no snapshot covers the earlier entries{}{}",
        tail.first_segment > 1
            ? "a snapshot or " + segment_name(tail.first_segment - 1) + " is missing"
            : snapshot_name(result.base.index) + " is missing",
        result.base.index.value(), damage.empty() ? "" : ": ", damage);
    result.base = snapshot_last;
    result.entries.clear();
    result.torn_bytes = 0;
    tail = tail_for_new_log(std::move(tail));
    return;
  }
  if (!damage.empty()) {
    if (!result.message.empty()) result.message += "; ";
    if (result.snapshot) {
      result.message += fmt::format(
          "recovering from the snapshot up to entry {} and the log, because another snapshot is "
          "unusable: {}",
          snapshot_last.index.value(), damage);
    } else {
      result.message += "recovering from the log alone, because no snapshot is usable: " + damage;
    }
  }
  // Even an unusable snapshot shows that there was a log.
  if (result.outcome == Recovered::Outcome::kEmpty && (result.snapshot || !damage.empty())) {
    result.outcome = Recovered::Outcome::kDamaged;
    result.hard_state = {snapshot_last.term, kForgottenVote};
    result.message =
        fmt::format("there is a snapshot {}, but the log is missing",
                    result.snapshot ? fmt::format("up to entry {}", snapshot_last.index.value())
                                    : "that is unusable");
    result.identity = expected;
    result.base = snapshot_last;
    tail = tail_for_new_log(std::move(tail));
    return;
  }
  if (!result.snapshot) return;
  const LogIndex last = result.base.index + result.entries.size();
  const auto term_at = [&](LogIndex index) {
    return index == result.base.index ? result.base.term
                                      : result.entries[index - result.base.index - 1].term;
  };
  const bool matches_snapshot =
      snapshot_last.index <= last && term_at(snapshot_last.index) == snapshot_last.term;
  if (!matches_snapshot) {
    // The log ends before the snapshot's last entry, or has a different entry there. Drop all
    // entries, so that the next one directly follows the snapshot.
    result.base = snapshot_last;
    result.entries.clear();
    tail.needs_reset = true;
  } else if (lacks_base(result)) {
    // If the log starts at entry 51, Raft needs the term of entry 50. Here, that term is unknown.
    // But a snapshot records the term of its last entry, say entry 80. So drop the entries that the
    // snapshot covers, and start the log at entry 81.
    result.entries.erase(result.entries.begin(),
                         result.entries.begin() +
                             static_cast<std::ptrdiff_t>(snapshot_last.index - result.base.index));
    result.base = snapshot_last;
  }
}

}  // namespace tally
