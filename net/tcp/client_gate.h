// ClientGate: what the clients of one group may do in Tally's own protocol. It checks the
// permission and the quotas for each request and command, and passes on those that are allowed.
#pragma once

#include <cstdint>
#include <string>
#include <unordered_map>

#include "net/tcp/transport_owner.h"

namespace tally {

class ClientGate {
 public:
  using Sender = PortUser::Sender;

  // All arguments must outlive this object.
  ClientGate(Port& port, const TransportConfig& config, TransportOwner& owner)
      : port_(port), config_(config), owner_(owner) {}

  // REQUIRES: `envelope` has a ClientRequest.
  void on_request(const Sender& sender, Envelope& envelope);
  // Answers a status request or a command. Returns false if the connection must be closed.
  bool answer(const Sender& sender, const net::NetMessage& message, net::NetMessage& reply);
  // Sends the answer to a request.
  void send(Envelope&& envelope);

 private:
  std::string permission_error(const Sender& sender, NativeCommand command);
  static Origin origin_for_quota(const Sender& sender);
  std::string begin_opening_session(const Sender& sender, Envelope& envelope);
  void finish_opening_session(Envelope& answer);

  Port& port_;
  const TransportConfig& config_;
  TransportOwner& owner_;
  // A client's request to open a session, which has not been answered yet.
  struct PendingSession {
    Endpoint client;
    Origin origin;
  };
  // The "open session" requests that have not been answered yet. The key is a unique id that
  // appears in both the request and its answer.
  std::unordered_map<uint64_t, PendingSession> pending_sessions_;
};

}  // namespace tally
