// To test your own state machine in the simulator, write a SimpleWorkload. It creates the requests
// that the simulated clients send. Two short functions are enough:
//
//     std::string command(uint64_t random) { return random % 2 == 0 ? "on" : "off"; }
//     std::string query(uint64_t) { return "is it on?"; }
//     const SimpleWorkload workload = {.command = command, .query = query};
//
// sim/api/simulate.h makes a complete program out of a state machine and a SimpleWorkload.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "core/state_machine.h"

namespace tally::sim {

// A second implementation of your state machine, which the simulator uses to compute the expected
// replies. Keep it simple: it may be slow, and needs no snapshots. Its functions work like those of
// StateMachine.
class Model {
 public:
  virtual ~Model() = default;
  virtual bool apply(LogTime time, std::string_view command, std::string& reply) = 0;
  virtual bool read(std::string_view query, std::string& reply) const = 0;
  // Override this if some of your data expires. Otherwise, the model cannot know of an expiry until
  // the next command, and your own state machine answers the queries in between.
  virtual void pass_time(LogTime /*from*/, LogTime /*to*/) { ignores_time_ = true; }
  bool ignores_time() const { return ignores_time_; }

 private:
  bool ignores_time_ = false;
};

// What the state machine has replied to a command or a query of a client.
struct Reply {
  std::string request;
  std::string text;
  bool is_accepted = false;
};

// Generates the commands and queries that the simulator sends to your state machine. The answers
// are checked for you (see sim/workload/log_witness.h).
struct SimpleWorkload {
  // Tip: use only a few different keys in your requests, because bugs tend to appear when several
  // clients access the same data.

  // Returns the bytes of a valid random command. The result must depend only on `random`. If you
  // need more random numbers, derive them with draw() (core/draw.h).
  std::function<std::string(uint64_t random)> command = {};
  // The same for a query.
  std::function<std::string(uint64_t random)> query = {};

  // Optional: returns a new Model in its initial state.
  //
  // If you leave this empty, your own state machine computes the expected replies. The simulator
  // then notices when nodes disagree, but not when they all make the same mistake.
  std::function<std::unique_ptr<Model>()> make_model = {};

  // Optional functions that turn a command, a query or a reply into readable text for the trace.
  // You need them only for binary formats. Without them, the trace shows unprintable bytes as
  // hexadecimal numbers.
  using Text = std::function<std::string(std::string_view bytes)>;
  Text command_text = {};
  Text query_text = {};
  Text reply_text = {};

  // Optional: returns a command that builds on the replies that this client has got, the newest
  // last. There is at least one. Return an empty string to leave the choice to `command`. The
  // result must depend only on the arguments.
  std::function<std::string(uint64_t random, std::span<const Reply> replies)> follow_up = {};

  // Optional: returns the previous version of your state machine, in its initial state. In some
  // runs, nodes then change between the two versions whenever they restart. These runs have only
  // commands that both versions accept.
  std::function<std::unique_ptr<StateMachine>()> make_previous = {};
};

}  // namespace tally::sim
