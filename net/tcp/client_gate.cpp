#include "net/tcp/client_gate.h"

#include <fmt/format.h>

#include <utility>
#include <variant>

#include "core/text.h"

namespace tally {

void ClientGate::on_request(const Sender& sender, Envelope& envelope) {
  envelope.from = Endpoint(sender.connection->tag());
  auto& client_request = std::get<ClientRequest>(envelope.message);
  client_request.forwarded = false;
  if (auto* once = std::get_if<ExecuteOnceRequest>(&client_request.operation)) {
    once->origin = origin_for_quota(sender);
  } else if (auto* open = std::get_if<OpenSessionRequest>(&client_request.operation)) {
    open->for_node = false;
  }
  Reason reason = Reason::kBadRequest;
  std::string error = permission_error(
      sender, is_read(client_request) ? NativeCommand::kQuery : NativeCommand::kChange);
  if (error.empty() && std::holds_alternative<OpenSessionRequest>(client_request.operation)) {
    reason = Reason::kSessionsFull;
    error = begin_opening_session(sender, envelope);
  }
  if (!error.empty()) {
    ClientResponse refusal;
    refusal.request_id = client_request.request_id;
    refusal.outcome = Outcome::kRejected;
    refusal.reason = reason;
    refusal.error_msg = std::move(error);
    return send({envelope.to, envelope.from, std::move(refusal)});
  }
  owner_.on_envelope(std::move(envelope));
}

bool ClientGate::answer(const Sender& sender, const net::NetMessage& message,
                        net::NetMessage& reply) {
  // Executes an administrator's command by calling `function`, and writes the result into `reply`.
  // `function` returns an error message, or an empty string on success. It is not called if the
  // client lacks the permission for the command.
  const auto execute = [&](NativeCommand command, const auto& function) {
    net::CommandReply& result = *reply.mutable_command_reply();
    std::string error = permission_error(sender, command);
    result.set_forbidden(!error.empty());
    if (error.empty()) error = function();
    result.set_accepted(error.empty());
    result.set_error(error);
  };
  if (message.has_status_request()) {
    if (!permission_error(sender, NativeCommand::kStatus).empty()) return false;
    owner_.on_status_request(*reply.mutable_status());
  } else if (message.has_snapshot()) {
    execute(NativeCommand::kSnapshot, [&] { return owner_.on_snapshot_command(); });
  } else if (message.has_backup_request()) {
    net::BackupPart& part = *reply.mutable_backup_part();
    part.set_error(permission_error(sender, NativeCommand::kBackup));
    part.set_forbidden(!part.error().empty());
    if (part.forbidden()) return true;
    part = owner_.on_backup_request(Endpoint(sender.connection->tag()), message.backup_request());
  } else if (message.has_transfer()) {
    execute(NativeCommand::kTransfer,
            [&] { return owner_.on_transfer_command(NodeId(message.transfer().to())); });
  } else if (message.has_members()) {
    execute(NativeCommand::kMembers, [&] { return owner_.on_members_command(message.members()); });
  } else {
    return false;
  }
  return true;
}

void ClientGate::send(Envelope&& envelope) {
  if (!pending_sessions_.empty()) finish_opening_session(envelope);
  port_.send_to_client(config_.identity.group_id, envelope);
}

// Returns an empty string if the client has the permission to use `command`, and otherwise an error
// message.
std::string ClientGate::permission_error(const Sender& sender, NativeCommand command) {
  const Permission needed = row_of(command).needs;
  if (sender.permission >= needed) return {};
  std::string error = fmt::format("this needs a certificate with the permission '{}', not '{}'",
                                  to_string(needed), to_string(sender.permission));
  owner_.on_transport_event(fmt::format("request refused address={} error={}",
                                        sender.connection->address(), json_string(error)));
  return error;
}

// Each IP address has a quota of sessions and idempotency keys. Returns the sender's address, or 0
// ("no quota") for an administrator with a certificate.
Origin ClientGate::origin_for_quota(const Sender& sender) {
  const Connection& connection = *sender.connection;
  const bool exempt = connection.stream().has_tls() && sender.permission == Permission::kAdminister;
  return exempt ? Origin(0) : connection.origin();
}

// Called when a client wants to open a session. Returns an empty string if the client may do so,
// and otherwise an error message. The number of sessions for each IP address is limited.
std::string ClientGate::begin_opening_session(const Sender& sender, Envelope& envelope) {
  const Connection& connection = *sender.connection;
  const Origin origin = origin_for_quota(sender);
  if (config_.sessions == nullptr || origin == Origin(0)) return {};
  std::string error = config_.sessions->try_reserve(origin, port_.platform().now());
  if (error.empty()) {
    // Give the request a unique id, so that we can recognise its answer later. The client's own
    // request id may clash with another client's.
    const Endpoint endpoint = port_.new_endpoint();
    pending_sessions_[endpoint.value()] = {envelope.from, origin};
    envelope.from = endpoint;
  } else {
    owner_.on_transport_event(fmt::format("session refused address={} error={}",
                                          connection.address(), json_string(error)));
  }
  return error;
}

// If `answer` responds to an "open session" request, updates the session count of the client's IP
// address, and addresses `answer` to that client.
void ClientGate::finish_opening_session(Envelope& answer) {
  // `pending_sessions_` holds the unanswered requests to open a session.
  const auto pending = pending_sessions_.find(answer.to.value());
  const auto* response = std::get_if<ClientResponse>(&answer.message);
  if (pending == pending_sessions_.end() || response == nullptr) return;
  // Each IP address may have only a limited number of sessions. If this request has opened one,
  // count it.
  const bool opened = response->outcome == Outcome::kOk;
  config_.sessions->finish_reservation(pending->second.origin,
                                       opened ? response->index : LogIndex(0));
  // begin_opening_session() gave the request a temporary sender address, so that we could recognize
  // the answer. Send the answer to the real client instead.
  answer.to = pending->second.client;
  pending_sessions_.erase(pending);
}

}  // namespace tally
