// Transactions: the commands between MULTI and EXEC become one bundle, and so one log entry. If
// none of them writes, they are answered like other reads, all from the same state.
#pragma once

#include <optional>
#include <string_view>

#include "net/redis/call.h"

namespace tally {

// A transaction that has arrived in one piece, and so can share a log entry with its neighbours.
struct WholeTransaction {
  RedisBundle bundle = RedisBundle::for_transaction();
  size_t input_bytes = 0;  // after MULTI, up to the end of EXEC
  decltype(RedisCounts::commands) commands{};
};

// Reads the transaction that begins with the call `multi`, and goes on in `input`. Changes nothing.
// Returns nullopt unless it is complete, has only valid commands for counters, and fits into
// `bytes_max` bytes of the log.
std::optional<WholeTransaction> read_whole_transaction(const RedisCall& multi,
                                                       std::string_view input, size_t bytes_max);

// Returns true if the call is the EXEC of a transaction that reads counters and changes none.
bool executes_reads(const RedisCall& call);

// Handles a command that arrives after MULTI. After EXEC, the connection has a bundle to send,
// unless EXEC was answered at once.
// If executes_reads(), `read_error` and `asks_leader` are those of the ReadPass.
// REQUIRES: the number of arguments is right, and the connection is not busy.
void continue_transaction(const RedisCall& call, std::string_view read_error, bool asks_leader);

}  // namespace tally
