// The commands that concern the client's connection, such as AUTH, HELLO and CLIENT.
#pragma once

#include "net/redis/call.h"

namespace tally {

// Executes a command of the kind kOther, apart from those of net/redis/info_commands.h.
// REQUIRES: the number of arguments is right, and the connection is not busy.
void answer_connection_command(const RedisCall& call);

}  // namespace tally
