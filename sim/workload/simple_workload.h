// To test your own state machine in the simulator, write a SimpleWorkload. It creates the requests
// that the simulated clients send. Two short functions are enough:
//
//     std::string command(uint64_t random) { return random % 2 == 0 ? "on" : "off"; }
//     std::string query(uint64_t) { return "is it on?"; }
//     const SimpleWorkload workload = {.command = command, .query = query};
//
// LogWitness (sim/workload/log_witness.h) passes these requests to the clients, and checks the
// answers. tools/simulate.h makes a complete program out of a state machine and a SimpleWorkload.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "core/state_machine.h"

namespace tally::sim {

struct SimpleWorkload {
  // These functions return the bytes of a random command or query, which must be valid. The result
  // must depend only on `random`. If you need several random numbers, compute them with draw()
  // (core/draw.h).
  //
  // Let your requests use only a few different keys or names. The clients then conflict more often,
  // which reveals more bugs.
  std::function<std::string(uint64_t random)> command = {};
  std::function<std::string(uint64_t random)> query = {};

  // Optional: a second, simpler version of your state machine, written independently. The simulator
  // checks that the clients got the same replies as this model gives. Only the model's make_new(),
  // apply() and read() are called.
  //
  // Without a model, a second instance of your state machine computes the expected replies. The
  // simulator then still notices if nodes disagree, but not if they all give the same wrong answer.
  std::unique_ptr<StateMachine> model = {};

  // Optional functions that turn a command, a query or a reply into readable text for the trace.
  // You need them only for binary formats. Without them, the trace shows unprintable bytes as
  // hexadecimal numbers.
  using Text = std::function<std::string(std::string_view bytes)>;
  Text command_text = {};
  Text query_text = {};
  Text reply_text = {};
};

}  // namespace tally::sim
