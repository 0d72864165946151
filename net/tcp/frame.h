// Net frames are the wire format for messages outside of Raft, such as handshakes, status requests
// and administrator commands. See core/wire/README.md for details.
// Raft messages and client requests use core/wire/codec.h instead.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/wire/codec.h"
#include "net/identity/name_id.h"
#include "net/tcp/net.pb.h"

namespace tally {

inline constexpr uint16_t kNetVersion = 1;
// Each NetMessage on the wire starts with this 24-byte header: "TLNT" (4 bytes), version (2),
// reserved (2), payload size (4), reserved (4), checksum (8).
inline constexpr size_t kNetHeaderBytes = 24;
inline constexpr size_t kNetPayloadBytesMax = size_t{64} << 10;

// Encodes `message` as a net frame, and appends it to `out`.
// REQUIRES: the encoded message has at most kNetPayloadBytesMax bytes.
void encode_net_frame(const net::NetMessage& message, std::string& out);

// Returns true if `bytes` begins with "TLNT", the marker of a net frame (a handshake, for example).
// Also returns true for an incomplete marker such as "TL", because the rest may still arrive.
bool is_net_frame(std::string_view bytes);

// Decodes the net frame at the beginning of `bytes`. Returns:
// - kOk: `out` is the message, and `consumed` is the size of the frame.
// - kNeedMore: the frame is still incomplete.
// - Anything else: `error` says what is wrong. Close the connection, because the start of the next
//   frame cannot be found.
FrameStatus decode_net_frame(std::string_view bytes, net::NetMessage& out, size_t& consumed,
                             std::string& error);

}  // namespace tally
