// Converts messages into bytes for the network, and back. A message with its sender and receiver
// becomes one frame. core/wire/README.md describes a frame byte by byte.
//
// decode_frame() is the only place where bytes from outside become messages. It can be given any
// bytes. It never crashes, and never allocates more memory than the size of the frame justifies.
// Two checksums (XXH3) cover the whole frame, so a frame in which any byte has changed is refused.
//
// The codec does not check whether the content of a message makes sense. Node and Raft do this. The
// transport checks whether the sender that a frame names is really the node at the other end of the
// connection.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/wire/message.h"

namespace tally {

// The newest version of the format that this program understands. core/wire/README.md says
// how to change the format.
inline constexpr uint16_t kWireVersion = 15;
// The oldest version that this program understands. Old versions are supported so that the nodes of
// a running cluster can be updated one after the other.
inline constexpr uint16_t kWireVersionMin = 14;

// Returns the version to use on a connection: the newest that both ends know. `own` and `other` are
// the newest versions of the two ends.
// REQUIRES: the two ends know a common version.
constexpr uint16_t common_version(uint16_t own, uint32_t other) {
  return other < own ? static_cast<uint16_t>(other) : own;
}

// A frame is an encoded message. These are the size of its header, and the largest size of the body
// that follows the header.
inline constexpr size_t kFrameHeaderBytes = 72;
inline constexpr size_t kFrameBodyBytesMax = kReplyBytesMax + 4096;
// One message can carry up to 8 MiB of log entries or snapshot data. This is more than the largest
// possible log entry.
inline constexpr size_t kFrameEntriesBytesMax = size_t{8} << 20;
inline constexpr size_t kFrameBytesMax =
    kFrameHeaderBytes + kFrameBodyBytesMax + kFrameEntriesBytesMax;
// Error messages that are longer than this are cut off when they are encoded.
inline constexpr size_t kFrameTextBytesMax = 1024;

// The cluster and the group for which a frame is meant.
struct GroupId {
  uint64_t cluster_id = 0;
  uint64_t group_id = 0;

  friend bool operator==(const GroupId&, const GroupId&) = default;
};

// Encodes `envelope` as one frame in the format version `version`, and appends the frame to `out`.
// REQUIRES: if the message is an AppendRequest:
// - Its entries have consecutive indexes, starting at prev_log_index + 1.
// - Each entry has at most kRecordPayloadBytesMax bytes of data.
// - All entries together take at most kFrameEntriesBytesMax bytes when encoded.
void encode_frame(const Envelope& envelope, GroupId group, std::string& out,
                  uint16_t version = kWireVersion);

// The result of decode_frame().
enum class FrameStatus : uint8_t {
  kOk,
  // The bytes can be the beginning of a valid frame. Call again with more bytes.
  kNeedMore,
  // The bytes are not a frame, or they are damaged, or the message in the frame is not valid in
  // this version of the protocol.
  kCorrupt,
  // The frame's format version is too old or too new for this connection.
  kWrongVersion,
  // The header is valid, but the frame is meant for another cluster or group.
  kWrongGroup,
  // The header is valid, but it announces a larger frame than the limits allow.
  kTooLarge,
};
std::string_view to_string(FrameStatus status);

// Returns the group id from the header of the first frame in `bytes`, or 0 if the header is
// incomplete. Do not trust the id until decode_frame() has accepted the frame.
uint64_t peek_group_id(std::string_view bytes);

// Reads the frame at the beginning of `bytes`. Its version may be from kWireVersionMin to `newest`.
//
// If the result is kOk, `out` is the message and `consumed` is the size of the frame. `out` does
// not refer to `bytes`. The memory that `out` already has is used again where possible.
//
// For every other result, `consumed` is 0, and the content of `out` is undefined. kNeedMore only
// means that more bytes are needed. In all other cases, `error` says what was found and what to do,
// and nothing more can be read from this connection.
FrameStatus decode_frame(std::string_view bytes, GroupId expected, Envelope& out, size_t& consumed,
                         std::string& error, uint16_t newest = kWireVersion);

}  // namespace tally
