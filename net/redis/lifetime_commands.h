// The commands of Redis that set, delete and expire counters. Each is translated into Changes
// (core/counter/change.h), with the syntax and the errors that Redis has for it.
#pragma once

#include <string>

#include "net/redis/bundle.h"
#include "net/redis/call.h"

namespace tally {

// Adds the command to `bundle`. If an argument is not valid, adds nothing and returns the error for
// the client. Otherwise returns an empty string.
// REQUIRES: it is one of these commands, the number of arguments is right, and its names are valid.
std::string add_lifetime_command(const RedisCall& call, RedisBundle& bundle);

}  // namespace tally
