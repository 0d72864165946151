// Transactions: the commands between MULTI and EXEC become one bundle, and so one log entry. If
// none of them writes, they are answered like other reads, all from the same state.
#pragma once

#include <string_view>

#include "net/redis/call.h"

namespace tally {

// Returns true if the call is the EXEC of a transaction that reads counters and changes none.
bool executes_reads(const RedisCall& call);

// Handles a command that arrives after MULTI. After EXEC, the connection has a bundle to send,
// unless EXEC was answered at once.
// If executes_reads(), `read_error` and `asks_leader` are those of the ReadPass.
// REQUIRES: the number of arguments is right, and the connection is not busy.
void continue_transaction(const RedisCall& call, std::string_view read_error, bool asks_leader);

}  // namespace tally
