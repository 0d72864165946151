// RESP, the protocol between Redis clients and servers, in versions 2 and 3: parses commands and
// creates replies.
//
// These functions work on bytes in memory. They do not use sockets, and they do not know the
// meaning of commands. A client can send a command in two formats: as an array of binary strings,
// or as a line of text (an "inline command"). The parser checks the size of a command before it
// allocates memory for it. Its error messages are those of Redis, if Redis has a message for the
// same error.
//
// The protocol is described at https://redis.io/docs/latest/develop/reference/protocol-spec
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace tally {

// The maximum size of a command. The parser rejects larger commands.
struct RespLimits {
  size_t argument_count_max = 16'384;            // including the name of the command
  size_t argument_bytes_max = size_t{16} << 10;  // maximum size of one argument
  size_t command_bytes_max = size_t{1} << 20;  // maximum size of a whole command, as it is received
  // Maximum size of a command that is sent as a line of text.
  size_t inline_bytes_max = size_t{4} << 10;
};

// The result of parse_command(). To avoid memory allocations, use the same object for many calls.
struct RespCommand {
  // The command's name, followed by its arguments. The strings point into the parsed bytes or into
  // `unquoted`. The vector is empty if the client has sent an empty line or an empty array. The
  // server does not reply to such input.
  std::vector<std::string_view> arguments;
  size_t consumed = 0;   // after kOk: the length of the command in bytes
  std::string error;     // after kError: a message that begins with "Protocol error: "
  std::string unquoted;  // storage for the words of an inline command, without their quotes
};

// kNeedMore means that a part of the command has not been received yet. After kError, the
// connection must be closed, because the parser cannot find the beginning of the next command.
enum class RespStatus : uint8_t { kOk, kNeedMore, kError };

// What the parser knows about an incomplete command. It continues there when more bytes have
// arrived, so its time grows only with the command's length.
struct RespProgress {
  uint32_t bytes_needed = 0;   // the command has at least so many bytes
  uint32_t checked_bytes = 0;  // so many bytes are valid, and end with a whole argument
  uint32_t checked_count = 0;  // the number of arguments in these bytes
};

// Parses the command at the beginning of `bytes`. `progress` is empty at the first call for a
// command. It is updated after kNeedMore, and cleared otherwise.
// REQUIRES: `bytes` is not empty.
RespStatus parse_command(std::string_view bytes, const RespLimits& limits, RespCommand& command,
                         RespProgress& progress);

// Parses a decimal integer. Like Redis, accepts only 64-bit integers without spaces, without a plus
// sign, and without leading zeros. Returns false if `text` is not valid.
bool parse_integer(std::string_view text, int64_t& value);

// ---- Replies ----
//
// Each of these functions appends one reply to `out`. `resp3` is true if the client has chosen
// version 3 of the protocol.

void put_simple(std::string& out, std::string_view text);  // REQUIRES: `text` has no line breaks
// Appends an error. `text` has the form "CODE message". The function replaces control characters in
// `text` by spaces, because a line break would end the reply.
void put_error(std::string& out, std::string_view text);
void put_integer(std::string& out, int64_t value);
void put_bulk(std::string& out, std::string_view bytes);
// Appends the number as a string, as in the reply to GET.
void put_bulk_integer(std::string& out, int64_t value);
void put_null(std::string& out, bool resp3);
// Begins an array. The caller must then append its `count` elements.
void put_array(std::string& out, size_t count);
// Begins a map. The caller must then append `count` pairs: a key, followed by its value.
void put_map(std::string& out, size_t count, bool resp3);

// Returns the hash slot (0 to 16383) to which a Redis cluster would assign `key`. The error MOVED
// must contain this number.
uint16_t key_slot(std::string_view key);

}  // namespace tally
