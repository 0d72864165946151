// An encoded message consists of a header, a body, and any log entries or snapshot data. This file
// encodes and decodes the body, which holds the message's fields as protobuf. Other code should use
// core/wire/codec.h instead.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/wire/message.h"

namespace tally {

// Returns the number that stands for the type of `message` in a frame's header. These numbers are
// part of the format, so never give an old number a new meaning.
uint8_t wire_type(const Message& message);

// Appends the body of `message` to `out`, in the version `version` of the format. Returns the size
// of the body, which is at most kFrameBodyBytesMax.
size_t encode_body(const Message& message, std::string& out, uint16_t version);

// Decodes `body` into `message`. Returns an empty string on success, and otherwise a string literal
// that says what is wrong. Log entries and snapshot data are not part of the body, so they are not
// set.
std::string_view decode_body(uint8_t type, std::string_view body, Message& message);

}  // namespace tally
