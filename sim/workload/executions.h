// Finds out which commands of a log entry have reached the state machine. Whatever executes a log
// again does so with a real ReplicatedState and these executions. Nothing wraps or imitates a state
// machine, so no function of StateMachine can get lost on the way.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "core/session/answer.h"
#include "core/session/log_command.h"
#include "core/wire/entry.h"

namespace tally::sim {

// One call of StateMachine::apply().
struct Execution {
  LogCommand request;  // points into the entry
  bool is_accepted = false;
  std::string reply;

  bool has_result_of(const Execution& other) const {
    return is_accepted == other.is_accepted && reply == other.reply;
  }
};

// `answers` are what ReplicatedState::apply() has returned for `entry`.
std::vector<Execution> executions_of(const Entry& entry, std::span<const Answer> answers);

}  // namespace tally::sim
