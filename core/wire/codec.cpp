#include "core/wire/codec.h"

#include <algorithm>
#include <limits>
#include <type_traits>
#include <utility>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "core/check.h"
#include "core/little_endian.h"
#include "core/wire/codec_body.h"
#include "core/wire/record.h"

namespace tally {
namespace {

// Every frame begins with these four bytes: "TLLY".
constexpr uint32_t kMagic = 0x594C4C54;

// The offsets of the fields in a frame's header. core/wire/README.md explains the fields.
constexpr size_t kVersionAt = 4;
constexpr size_t kHeaderBytesAt = 6;
constexpr size_t kHeaderChecksumAt = 8;
// The offset of the checksum that covers everything after the header. The header itself is covered
// by a separate checksum (see header_checksum()).
constexpr size_t kRestChecksumAt = 16;
constexpr size_t kBodyBytesAt = 24;
constexpr size_t kEntriesBytesAt = 28;
constexpr size_t kEntryCountAt = 32;
constexpr size_t kTypeAt = 36;
// Three reserved bytes that must be 0.
constexpr size_t kReservedAt = 37;
constexpr size_t kClusterAt = 40;
constexpr size_t kGroupAt = 48;
constexpr size_t kFromAt = 56;
constexpr size_t kToAt = 64;

// The fields of a frame's header, except for those that are the same in every frame.
struct Header {
  // The checksum of everything that follows the header.
  uint64_t rest_checksum = 0;
  size_t body_bytes = 0;
  size_t entries_bytes = 0;
  size_t entry_count = 0;
  uint8_t type = 0;
  uint16_t version = kWireVersion;
  GroupId group;
  Endpoint from;
  Endpoint to;
};

// Returns the checksum of a frame's whole header, except for the checksum field itself.
uint64_t header_checksum(const char* header) {
  // We need to hash the bytes before and after the checksum field, but XXH3 takes only one buffer.
  // So the bytes after the field are the buffer, and the eight bytes before it are passed as the
  // 64-bit seed.
  return XXH3_64bits_withSeed(header + kRestChecksumAt, kFrameHeaderBytes - kRestChecksumAt,
                              get_little_endian<uint64_t>(header));
}

void write_header(const Header& header, char* out) {
  // For speed, combine the small fields and write eight bytes at a time. The checksum code reads
  // these bytes right afterwards, also eight at a time. The CPU would stall if one read had to
  // collect its bytes from several smaller writes.
  const uint64_t sizes = header.body_bytes | header.entries_bytes << 32;
  const uint64_t count_and_type = header.entry_count | uint64_t{header.type} << 32;
  put_little_endian(kMagic | uint64_t{header.version} << 32 | kFrameHeaderBytes << 48, out);
  put_little_endian(header.rest_checksum, out + kRestChecksumAt);
  put_little_endian(sizes, out + kBodyBytesAt);
  put_little_endian(count_and_type, out + kEntryCountAt);
  put_little_endian(header.group.cluster_id, out + kClusterAt);
  put_little_endian(header.group.group_id, out + kGroupAt);
  put_little_endian(header.from.value(), out + kFromAt);
  put_little_endian(header.to.value(), out + kToAt);
  put_little_endian(header_checksum(out), out + kHeaderChecksumAt);
}

FrameStatus corrupt(std::string& error, std::string_view what) {
  error = fmt::format("corrupt frame: {}", what);
  return FrameStatus::kCorrupt;
}

// Checks the magic number, the version and the header size at the beginning of a frame. The header
// need not be complete yet, so a program that speaks another protocol is refused after its first
// few bytes.
FrameStatus check_start(std::string_view bytes, uint16_t newest, std::string& error) {
  char magic[4];
  put_little_endian(kMagic, magic);
  const size_t magic_bytes = std::min(bytes.size(), sizeof(magic));
  if (bytes.substr(0, magic_bytes) != std::string_view(magic, magic_bytes)) {
    return corrupt(error, "it does not start with TLLY; is the other end a Tally program?");
  }
  if (bytes.size() < kRestChecksumAt) return FrameStatus::kNeedMore;
  const uint16_t version = get_little_endian<uint16_t>(bytes.data() + kVersionAt);
  if (version < kWireVersionMin || version > newest) {
    error = fmt::format("a frame has protocol version {}, but this connection allows only {} to {}",
                        version, kWireVersionMin, newest);
    return FrameStatus::kWrongVersion;
  }
  const uint16_t header_bytes = get_little_endian<uint16_t>(bytes.data() + kHeaderBytesAt);
  if (header_bytes != kFrameHeaderBytes) return corrupt(error, "unexpected header size");
  return bytes.size() < kFrameHeaderBytes ? FrameStatus::kNeedMore : FrameStatus::kOk;
}

// Reads a frame's header. If the result is kOk, the header is undamaged and within the limits, and
// the size of the frame is known.
FrameStatus read_header(std::string_view bytes, uint16_t newest, Header& header,
                        std::string& error) {
  const FrameStatus start = check_start(bytes, newest, error);
  if (start != FrameStatus::kOk) return start;
  const char* at = bytes.data();
  if (get_little_endian<uint64_t>(at + kHeaderChecksumAt) != header_checksum(at)) {
    return corrupt(error, "header checksum mismatch");
  }
  header.rest_checksum = get_little_endian<uint64_t>(at + kRestChecksumAt);
  header.body_bytes = get_little_endian<uint32_t>(at + kBodyBytesAt);
  header.entries_bytes = get_little_endian<uint32_t>(at + kEntriesBytesAt);
  header.entry_count = get_little_endian<uint32_t>(at + kEntryCountAt);
  header.type = static_cast<uint8_t>(at[kTypeAt]);
  header.group.cluster_id = get_little_endian<uint64_t>(at + kClusterAt);
  header.group.group_id = get_little_endian<uint64_t>(at + kGroupAt);
  header.from = Endpoint(get_little_endian<uint64_t>(at + kFromAt));
  header.to = Endpoint(get_little_endian<uint64_t>(at + kToAt));

  if (header.body_bytes > kFrameBodyBytesMax || header.entries_bytes > kFrameEntriesBytesMax) {
    error = fmt::format(
        "a frame is too large: it has a body of {} bytes and {} bytes of entries, but the limits "
        "are {} and {}",
        header.body_bytes, header.entries_bytes, kFrameBodyBytesMax, kFrameEntriesBytesMax);
    return FrameStatus::kTooLarge;
  }
  if (at[kReservedAt] != 0 || at[kReservedAt + 1] != 0 || at[kReservedAt + 2] != 0) {
    return corrupt(error, "reserved header bytes are not zero");
  }
  if (header.entry_count > header.entries_bytes / kRecordHeaderBytes) {
    return corrupt(error, "its header announces more entries than fit into the frame");
  }
  return FrameStatus::kOk;
}

// Reads `count` entries from `block`. Returns false unless `block` contains exactly these entries
// and they follow `prev_log_index` without a gap.
bool read_entries(std::string_view block, size_t count, LogIndex prev_log_index,
                  std::vector<Entry>& entries) {
  if (count > std::numeric_limits<uint64_t>::max() - prev_log_index.value()) return false;
  entries.resize(count);
  LogIndex index = prev_log_index;
  for (Entry& entry : entries) {
    RecordView record;
    size_t consumed = 0;
    if (read_record(block, record, consumed) != RecordStatus::kOk) return false;
    if (!to_entry(record, entry) || entry.index != ++index) return false;
    block.remove_prefix(consumed);
  }
  return block.empty();
}

// Encodes each log entry of the request as a record, and adds it to the end of `out`. Returns the
// number of bytes added.
size_t append_entries(const AppendRequest& append, std::string& out) {
  const size_t start = out.size();
  LogIndex index = append.prev_log_index;
  for (const Entry& entry : append.entries) {
    CHECK(entry.index == ++index, "sending entry {} in the place of entry {}", entry.index.value(),
          index.value());
    append_entry_record(entry, out);
  }
  const size_t entries_bytes = out.size() - start;
  CHECK(entries_bytes <= kFrameEntriesBytesMax, "an append with {} bytes of entries",
        entries_bytes);
  return entries_bytes;
}

}  // namespace

std::string_view to_string(FrameStatus status) {
  switch (status) {
    case FrameStatus::kOk: return "ok";
    case FrameStatus::kNeedMore: return "need_more";
    case FrameStatus::kCorrupt: return "corrupt";
    case FrameStatus::kWrongVersion: return "wrong_version";
    case FrameStatus::kWrongGroup: return "wrong_group";
    case FrameStatus::kTooLarge: return "too_large";
  }
  return "invalid";
}

void encode_frame(const Envelope& envelope, GroupId group, std::string& out, uint16_t version) {
  const size_t start = out.size();
  out.append(kFrameHeaderBytes, '\0');
  Header header{.version = version, .group = group, .from = envelope.from, .to = envelope.to};
  header.type = wire_type(envelope.message);
  header.body_bytes = encode_body(envelope.message, out, version);
  if (const auto* append = std::get_if<AppendRequest>(&envelope.message)) {
    header.entry_count = append->entries.size();
    header.entries_bytes = append_entries(*append, out);
  } else if (const auto* snapshot = std::get_if<SnapshotRequest>(&envelope.message)) {
    CHECK(snapshot->data.size() <= kFrameEntriesBytesMax, "a piece of {} bytes",
          snapshot->data.size());
    header.entries_bytes = snapshot->data.size();
    out.append(snapshot->data.view());
  }
  const std::string_view rest = std::string_view(out).substr(start + kFrameHeaderBytes);
  header.rest_checksum = XXH3_64bits(rest.data(), rest.size());
  write_header(header, out.data() + start);
}

uint64_t peek_group_id(std::string_view bytes) {
  if (bytes.size() < kFrameHeaderBytes) return 0;
  return get_little_endian<uint64_t>(bytes.data() + kGroupAt);
}

FrameStatus decode_frame(std::string_view bytes, GroupId expected, Envelope& out, size_t& consumed,
                         std::string& error, uint16_t newest) {
  consumed = 0;
  Header header;
  const FrameStatus status = read_header(bytes, newest, header, error);
  if (status != FrameStatus::kOk) return status;
  // Refuse a frame that is meant for another cluster or Raft group. The header is enough to see
  // this, so do not wait for the rest of the frame to arrive.
  if (header.group != expected) {
    error = fmt::format(
        "received a frame for cluster {:016x} group {:016x}, but this is cluster {:016x} group "
        "{:016x}; check the addresses in --peers and the name in --cluster",
        header.group.cluster_id, header.group.group_id, expected.cluster_id, expected.group_id);
    return FrameStatus::kWrongGroup;
  }
  const size_t rest_bytes = header.body_bytes + header.entries_bytes;
  if (bytes.size() - kFrameHeaderBytes < rest_bytes) return FrameStatus::kNeedMore;
  const std::string_view rest = bytes.substr(kFrameHeaderBytes, rest_bytes);
  if (XXH3_64bits(rest.data(), rest.size()) != header.rest_checksum) {
    return corrupt(error, "checksum mismatch in the data after the header");
  }

  out.from = header.from;
  out.to = header.to;
  const std::string_view body_error =
      decode_body(header.type, rest.substr(0, header.body_bytes), out.message);
  if (!body_error.empty()) return corrupt(error, body_error);
  if (auto* append = std::get_if<AppendRequest>(&out.message)) {
    if (!read_entries(rest.substr(header.body_bytes), header.entry_count, append->prev_log_index,
                      append->entries)) {
      return corrupt(error,
                     "its entries are invalid, are not consecutive, or do not match its header");
    }
  } else if (auto* snapshot = std::get_if<SnapshotRequest>(&out.message)) {
    if (header.entry_count != 0) {
      return corrupt(error, "it contains both a snapshot piece and log entries");
    }
    snapshot->data = Bytes(rest.substr(header.body_bytes));
  } else if (header.entries_bytes != 0) {
    return corrupt(error, "it contains log entries, but this type of message cannot have any");
  }
  consumed = kFrameHeaderBytes + rest_bytes;
  return FrameStatus::kOk;
}

}  // namespace tally
