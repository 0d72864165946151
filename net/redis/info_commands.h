// The commands that give information about the server.
#pragma once

#include "net/redis/call.h"

namespace tally {

// These functions execute INFO, COMMAND and CONFIG.
// REQUIRES: the number of arguments is right, and the connection is not busy.
void answer_info(const RedisCall& call);
void answer_command(const RedisCall& call);
void answer_config(const RedisCall& call);

}  // namespace tally
