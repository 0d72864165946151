// The commands of Redis that read or change counters: how each becomes a part of a log entry, and
// how a read is answered from this node's memory. The kind of a command in the table
// (net/redis/command_table.h) decides which of these functions gets it.
#pragma once

#include <string>

#include "net/redis/bundle.h"
#include "net/redis/call.h"

namespace tally {

// Returns true if the command can be part of a bundle or a transaction. A log entry must name every
// counter that it uses, so DBSIZE and SCAN cannot.
bool fits_into_log_entry(const RedisCommand& command);

// Adds a write or a read to `bundle`. If an argument is not valid, adds nothing and returns the
// error for the client. Otherwise returns an empty string.
// REQUIRES: fits_into_log_entry(), and the number of arguments is right.
std::string add_counter_command(const RedisCall& call, RedisBundle& bundle);

// Says what is wrong with a write whose arguments are not valid.
RedisRefusal argument_refusal(const RedisCall& call);

// Replies to a command of the kind kRead.
// REQUIRES: this node's counters are up to date for it.
void answer_read(const RedisCall& call);

}  // namespace tally
