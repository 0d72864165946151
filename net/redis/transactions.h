// Transactions: the commands between MULTI and EXEC become one bundle, and so one log entry.
#pragma once

#include "net/redis/call.h"

namespace tally {

// Handles a command that arrives after MULTI. After EXEC, the connection has a bundle to send,
// unless EXEC was answered at once.
// REQUIRES: the number of arguments is right, and the connection is not busy.
void continue_transaction(const RedisCall& call);

}  // namespace tally
