// A Driver carries the requests of one client to the nodes, one at a time.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "sim/checker/calls.h"
#include "sim/programs/machines/program.h"

namespace tally::sim {

class Driver {
 public:
  struct Answer {
    Call::Status status = Call::Status::kOk;
    std::string text = {};        // the answer, or why there is none
    bool is_turned_away = false;  // see ClientCall
  };
  struct Step {
    std::optional<Answer> answer = {};
    VirtualTime next = VirtualTime::max();  // when step() is due, unless a socket is ready earlier
  };

  virtual ~Driver() = default;

  // Gets ready for the first request.
  virtual void boot() {}
  // Frees the ports that another driver on this machine will need.
  // REQUIRES: no request is open.
  virtual void make_way() {}
  // The node that has got the last request, if that is known.
  virtual std::optional<uint32_t> node() const = 0;
  // How often the client has ended, and so has forgotten all.
  virtual uint64_t end_count() const { return 0; }
  // The earliest time for send().
  virtual VirtualTime ready_at() const { return {}; }
  // REQUIRES: the last request has got its Answer.
  virtual void send(const ClientCall& call) = 0;
  virtual Step step() = 0;
  // Ends the open request, whose time is over.
  virtual Answer abandon() = 0;
};

// `reader` is the position in ClusterSetup::data_nodes of the node that a driver asks, if that is
// not the client's own.

// Runs the user's program, which reads a line for each request and prints a line for each answer.
// All of a run share `has_any_printed`.
std::unique_ptr<Driver> make_line_driver(Programs& programs, uint32_t client,
                                         std::optional<size_t> reader, bool& has_any_printed);
// Speaks the protocol of Redis.
std::unique_ptr<Driver> make_redis_driver(Programs& programs, uint32_t client,
                                          std::optional<size_t> reader);

}  // namespace tally::sim
