// Defines Answer, which tells a client whether its command was executed, and what the result was.
#pragma once

#include <string>

#include "core/types.h"
#include "core/wire/message.h"

namespace tally {

struct Answer {
  Outcome outcome = Outcome::kOk;
  Reason reason = Reason::kNone;
  // The log entry at which the command was executed or refused.
  LogIndex index = {};
  // What the state machine has answered. Empty if the command was refused before it reached the
  // state machine, for example because its session has expired.
  std::string reply = {};
  // True if the client has repeated a request that was already executed. The request was not
  // executed again, and this answer is a copy of the first one.
  bool duplicate = false;

  friend bool operator==(const Answer&, const Answer&) = default;
};

}  // namespace tally
