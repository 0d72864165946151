// Helpers for the tests of the wire codec. They encode messages into frames, and also build frames
// with invalid content.
#pragma once

#include <gtest/gtest.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <string>
#include <string_view>
#include <utility>

#include "core/little_endian.h"
#include "core/wire/codec.h"

namespace tally {

inline constexpr GroupId kGroup{.cluster_id = 0x1122334455667788, .group_id = 9};

// Encodes a message into a frame.
inline std::string frame_of(const Envelope& envelope, GroupId group = kGroup) {
  std::string bytes;
  encode_frame(envelope, group, bytes);
  return bytes;
}

inline std::string frame_of(Message message) {
  return frame_of(Envelope{Endpoint(1), Endpoint(2), std::move(message)});
}

// Decodes a frame and returns the status. Also checks that the other results of decode_frame()
// agree with this status.
inline FrameStatus status_of(std::string_view bytes, GroupId group = kGroup) {
  Envelope out;
  size_t consumed = 0;
  std::string error;
  const FrameStatus status = decode_frame(bytes, group, out, consumed, error);
  EXPECT_EQ(error.empty(), status == FrameStatus::kOk || status == FrameStatus::kNeedMore);
  EXPECT_EQ(consumed != 0, status == FrameStatus::kOk);
  return status;
}

// The parts of a frame. A test can set each part to any value, even to an invalid one.
struct RawFrame {
  uint8_t type = 6;
  std::string body = {};
  std::string entries = {};
  uint32_t entry_count = 0;
  // This number is added to the length field, so that the frame announces a longer body than it
  // has.
  uint32_t body_bytes_added = 0;
};

// Builds a frame from the parts in `raw`. Its checksums are always correct, so that the decoder
// goes on to check the content, which may be invalid.
inline std::string raw_frame(const RawFrame& raw) {
  std::string bytes = frame_of(VoteReply{});  // only the header of this frame is used
  bytes.resize(kFrameHeaderBytes);
  const std::string rest = raw.body + raw.entries;
  char* at = bytes.data();
  put_little_endian(uint64_t{XXH3_64bits(rest.data(), rest.size())}, at + 16);
  put_little_endian(static_cast<uint32_t>(raw.body.size()) + raw.body_bytes_added, at + 24);
  put_little_endian(static_cast<uint32_t>(raw.entries.size()), at + 28);
  put_little_endian(raw.entry_count, at + 32);
  at[36] = static_cast<char>(raw.type);
  const uint64_t seed = get_little_endian<uint64_t>(at);
  put_little_endian(uint64_t{XXH3_64bits_withSeed(at + 16, kFrameHeaderBytes - 16, seed)}, at + 8);
  return bytes + rest;
}

}  // namespace tally
