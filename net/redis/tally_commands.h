// Tally's own commands, such as TALLY.INCRBY, with which a client can safely repeat an increment or
// ask for its outcome: their arguments and their replies. TallySender sends them.
#pragma once

#include <string>

#include "net/redis/call.h"

namespace tally {

// Fills in `slot` for a command of the kind kTally. Returns the error for the client if the
// arguments are not valid, and otherwise an empty string.
std::string read_tally_command(const RedisCall& call, TallySlot& slot);

// Returns the client's IP address, for the limits on sessions and keys per address. Returns 0 for a
// client that has logged in as an administrator, who is exempt from these limits.
Origin origin_for_quota(const RedisCall& call);

// REQUIRES: the command has finished.
void reply_to_tally_command(RedisParts& parts, RedisConnection& connection, const TallySlot& slot);

}  // namespace tally
