// Reads the replies of a Redis server. It shares no code with net/redis, whose output it checks.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tally::sim {

struct RespReply {
  // The first byte: '+', '-', ':', '$' or '*', which also stands for a map and a push. '_' stands
  // for a null, and '?' for bytes that are no reply.
  char type = '?';
  std::string text;
  std::vector<RespReply> items;

  std::optional<int64_t> number() const;
  // The errors that a fault or a limit can cause for any command (docs/counter/redis.md).
  bool is_unknown() const { return type == '-' && text.starts_with("UNKNOWN"); }
  bool is_not_applied() const;
  // Such as "5", "(nil)" or "[5, 5]".
  std::string describe() const;
  // With all types, such as "+OK", ":5", "nil" or "[$5, -ERR]". Of an error, only its code and
  // NOT_APPLIED are left.
  std::string notation() const;
};

// Removes the first reply from `bytes`, and returns it. Returns nullopt if it is incomplete.
std::optional<RespReply> take_reply(std::string_view& bytes);

// Returns the bytes of a command.
std::string resp_command(const std::vector<std::string>& words);

}  // namespace tally::sim
