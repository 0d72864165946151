// FrontEnd: the part of a node that communicates with the clients of one protocol, such as the
// protocol of Redis.
//
// In each iteration of the event loop, Server (net/server/server.h) first waits for events, such as
// new data from a client. Then it calls submit(), lets the node execute a step, and calls reply().
// If the node has nothing to do, Server calls only reply().
//
// To support another protocol, write a class that implements this interface, and start it
// the way FrontEnds::start_records() does. Its port also needs an option in
// net/server/config.cpp, and a share of the file descriptors in net/api/serve.cpp.
//
// Tally's own protocol has no front end, because the class Transport (net/tcp/transport.h) serves
// its clients and the connections to the other nodes on the same port.
#pragma once

#include <cstddef>

#include "core/limits.h"
#include "core/types.h"
#include "core/wire/message.h"

namespace tally {

class FrontEnd {
 public:
  virtual ~FrontEnd() = default;

  // The event loop sleeps while nothing happens. This function returns the time by which the loop
  // must wake up and run the node again, for example because a client's request times out.
  virtual Time deadline() const = 0;
  // Passes the waiting client requests to the node, and checks for timeouts. `now` is the current
  // time. A front end may combine the requests of several clients into one. Returns the number of
  // requests saved by combining. For example, combining three requests into one saves 2.
  virtual size_t submit(Time now) = 0;
  // Each front end talks to the node like a client, with client ids (endpoints) of its own. Returns
  // true if `endpoint` belongs to this front end.
  virtual bool owns(Endpoint endpoint) const = 0;
  // Stores the node's response to one of this front end's requests, until reply() handles it.
  // Returns true if the request was a client's, and false if the front end made it for itself.
  // REQUIRES: owns(to)
  virtual bool on_response(Endpoint to, ClientResponse&& response) = 0;
  // Sends the node's new answers to the clients. Returns the number of connections that had
  // something to send.
  virtual size_t reply(Time now) = 0;
  // Called when the operator has changed the limits of the running node.
  virtual void set_limits(const NodeLimits& limits) = 0;
  // Called once, when the node is asked to stop. The front end takes no more requests, but answers
  // those that it has, so the node must keep running until has_stopped().
  virtual void stop(Time now) = 0;
  // REQUIRES: stop() was called.
  virtual bool has_stopped() const = 0;
};

}  // namespace tally
