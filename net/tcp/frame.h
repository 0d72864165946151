// Net frames carry the messages that are not part of Raft, such as the handshake, status requests
// and administrator commands. Raft messages and client requests use another kind of frame
// (core/wire/codec.h). Both kinds are sent on the same connections.
//
// A net frame consists of a header of 24 bytes and a NetMessage (net/tcp/net.proto). The header
// contains the magic bytes "TLNT", a version, the payload size, some reserved bytes and a checksum.
// The receiver recognises the kind of a frame by the magic bytes. net/README.md describes the
// format in detail.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/wire/codec.h"
#include "net/tcp/net.pb.h"

namespace tally {

inline constexpr uint16_t kNetVersion = 1;
inline constexpr size_t kNetHeaderBytes = 24;
inline constexpr size_t kNetPayloadBytesMax = size_t{64} << 10;

// Encodes `message` as a net frame, and appends it to `out`.
// REQUIRES: the encoded message has at most kNetPayloadBytesMax bytes.
void encode_net_frame(const net::NetMessage& message, std::string& out);

// Returns true if `bytes` begins with "TLNT", the marker of a net frame (a handshake, for example).
// Also returns true for an incomplete marker such as "TL", because the rest may still arrive.
bool is_net_frame(std::string_view bytes);

// Decodes the net frame at the beginning of `bytes`. If it returns kOk, `out` is the message, and
// `consumed` is the size of the frame. If it returns kNeedMore, a part of the frame has not been
// received yet. Any other result is an error, and `error` is set to a message. The connection must
// then be closed, because the beginning of the next frame cannot be found.
FrameStatus decode_net_frame(std::string_view bytes, net::NetMessage& out, size_t& consumed,
                             std::string& error);

// Returns a hash of `name`, which serves as the id of the cluster or group with this name.
uint64_t name_id(std::string_view name);

}  // namespace tally
