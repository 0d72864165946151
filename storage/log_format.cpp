#include "storage/log_format.h"

#include <fmt/format.h>

#include "core/little_endian.h"

namespace tally {
namespace {

constexpr size_t kWordBytes = sizeof(uint64_t);
constexpr uint64_t kSegmentNumberMax = uint64_t{1} << 62;

// The payload of a record, which consists of `kCount` 64-bit integers.
template <size_t kCount>
class Words {
 public:
  static constexpr size_t kBytes = kCount * kWordBytes;

  void push(uint64_t value) {
    put_little_endian(value, bytes_ + at_);
    at_ += kWordBytes;
  }
  std::string_view view() const { return {bytes_, kBytes}; }

 private:
  char bytes_[kBytes] = {};
  size_t at_ = 0;
};

using SegmentWords = Words<14>;
using BatchWords = Words<6>;
static_assert(record_bytes(SegmentWords::kBytes) == kSegmentRecordBytes);
static_assert(record_bytes(BatchWords::kBytes) == kBatchRecordBytes);

uint64_t word(std::string_view payload, size_t position) {
  return get_little_endian<uint64_t>(payload.data() + position * kWordBytes);
}

}  // namespace

std::string name_with_number(std::string_view prefix, uint64_t number) {
  std::string name(prefix.size() + 16, '0');
  prefix.copy(name.data(), prefix.size());
  for (size_t at = name.size(); number > 0; number >>= 4) {
    name[--at] = "0123456789abcdef"[number & 0xf];
  }
  return name;
}

std::string segment_name(uint64_t number) { return name_with_number("wal-", number); }

std::string segment_temporary_name(uint64_t number) { return segment_name(number) + ".new"; }

std::optional<uint64_t> number_in_name(std::string_view name, std::string_view prefix) {
  constexpr size_t kDigitCount = 16;
  if (name.size() != prefix.size() + kDigitCount || !name.starts_with(prefix)) return std::nullopt;
  uint64_t number = 0;
  for (const char digit : name.substr(prefix.size())) {
    const bool decimal = digit >= '0' && digit <= '9';
    if (!decimal && !(digit >= 'a' && digit <= 'f')) return std::nullopt;
    number = number << 4 | static_cast<uint64_t>(decimal ? digit - '0' : digit - 'a' + 10);
  }
  return number;
}

std::optional<uint64_t> segment_number(std::string_view name) {
  const std::optional<uint64_t> number = number_in_name(name, "wal-");
  return number && *number > 0 && *number <= kSegmentNumberMax ? number : std::nullopt;
}

bool is_segment_file(std::string_view name) {
  if (name.ends_with(".new")) name = name.substr(0, name.rfind('.'));
  return segment_number(name).has_value();
}

std::string bookmark_name(uint64_t batch) { return name_with_number("bookmark-", batch); }

uint64_t bookmarked_batch(std::string_view name) {
  constexpr uint64_t kBatchMax = uint64_t{1} << 63;  // so that counting on cannot overflow
  const uint64_t batch = number_in_name(name, "bookmark-").value_or(0);
  return batch <= kBatchMax ? batch : 0;
}

void append_segment_record(const SegmentHeader& header, std::string& out) {
  SegmentWords words;
  words.push(kLogFormatVersion);
  words.push(header.identity.cluster_id);
  words.push(header.identity.group_id);
  words.push(header.identity.node_id.value());
  words.push(header.identity.directory_id);
  words.push(header.previous_end.segment);
  words.push(header.previous_end.offset);
  words.push(header.hard_state.term.value());
  words.push(header.hard_state.voted_for.value());
  words.push(header.last.index.value());
  words.push(header.last.term.value());
  words.push(header.last.log_time.value());
  words.push(header.file_bytes);
  words.push(header.begins_repair ? 1 : 0);
  RecordView record;
  record.type = RecordType::kSegment;
  record.index = header.number;
  record.payload = words.view();
  append_record(record, out);
}

void append_batch_record(const BatchHeader& header, std::string& out) {
  BatchWords words;
  words.push(header.body_bytes);
  words.push(header.synced_up_to.segment);
  words.push(header.synced_up_to.offset);
  words.push(header.hard_state.term.value());
  words.push(header.hard_state.voted_for.value());
  words.push(header.number);
  RecordView record;
  record.type = RecordType::kBatch;
  record.index = header.position.segment;
  record.term = header.position.offset;
  record.log_time_ns = header.directory_id;
  record.payload = words.view();
  append_record(record, out);
}

void append_hard_state_record(const HardState& hard_state, std::string& out) {
  RecordView record;
  record.type = RecordType::kHardState;
  record.index = hard_state.voted_for.value();
  record.term = hard_state.term.value();
  append_record(record, out);
}

void append_repair_complete_record(std::string& out) {
  RecordView record;
  record.type = RecordType::kRepairComplete;
  append_record(record, out);
}

void append_reset_record(const EntryMark& base, std::string& out) {
  RecordView record;
  record.type = RecordType::kReset;
  record.index = base.index.value();
  record.term = base.term.value();
  record.log_time_ns = base.log_time.value();
  append_record(record, out);
}

bool is_repair_complete_record(const RecordView& record) {
  return record.type == RecordType::kRepairComplete && record.index == 0 && record.term == 0 &&
         record.log_time_ns == 0 && record.payload.empty();
}

std::string hard_state_text(const HardState& hard_state) {
  const std::string vote = hard_state.voted_for == kForgottenVote ? "vote forgotten"
                           : hard_state.voted_for == kNoNode
                               ? "no vote"
                               : fmt::format("vote for {}", hard_state.voted_for.value());
  return fmt::format("term {}, {}", hard_state.term.value(), vote);
}

uint64_t segment_format_version(const RecordView& record) {
  if (record.type != RecordType::kSegment || record.payload.size() < kWordBytes) return 0;
  return word(record.payload, 0);
}

bool to_segment_header(const RecordView& record, SegmentHeader& header) {
  if (segment_format_version(record) != kLogFormatVersion) return false;
  if (record.payload.size() != SegmentWords::kBytes) return false;
  if (record.term != 0 || record.log_time_ns != 0) return false;
  header.number = record.index;
  header.identity.cluster_id = word(record.payload, 1);
  header.identity.group_id = word(record.payload, 2);
  header.identity.node_id = NodeId(word(record.payload, 3));
  header.identity.directory_id = word(record.payload, 4);
  header.previous_end.segment = word(record.payload, 5);
  header.previous_end.offset = word(record.payload, 6);
  header.hard_state.term = Term(word(record.payload, 7));
  header.hard_state.voted_for = NodeId(word(record.payload, 8));
  header.last.index = LogIndex(word(record.payload, 9));
  header.last.term = Term(word(record.payload, 10));
  header.last.log_time = LogTime(word(record.payload, 11));
  header.file_bytes = word(record.payload, 12);
  const uint64_t begins_repair = word(record.payload, 13);
  header.begins_repair = begins_repair != 0;
  return begins_repair <= 1;
}

bool to_batch_header(const RecordView& record, BatchHeader& header) {
  if (record.type != RecordType::kBatch) return false;
  if (record.payload.size() != BatchWords::kBytes) return false;
  header.position.segment = record.index;
  header.position.offset = record.term;
  header.directory_id = record.log_time_ns;
  header.body_bytes = word(record.payload, 0);
  header.synced_up_to.segment = word(record.payload, 1);
  header.synced_up_to.offset = word(record.payload, 2);
  header.hard_state.term = Term(word(record.payload, 3));
  header.hard_state.voted_for = NodeId(word(record.payload, 4));
  header.number = word(record.payload, 5);
  return true;
}

bool to_hard_state(const RecordView& record, HardState& hard_state) {
  if (record.type != RecordType::kHardState) return false;
  if (record.log_time_ns != 0 || !record.payload.empty()) return false;
  hard_state.voted_for = NodeId(record.index);
  hard_state.term = Term(record.term);
  return true;
}

bool to_reset(const RecordView& record, EntryMark& base) {
  if (record.type != RecordType::kReset || !record.payload.empty()) return false;
  base = {LogIndex(record.index), Term(record.term), LogTime(record.log_time_ns)};
  return true;
}

}  // namespace tally
