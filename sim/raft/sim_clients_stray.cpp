// The part of SimClients that sends requests for whose answers nobody waits. The oracles still
// judge what the nodes do with them.
#include <utility>

#include "core/draw.h"
#include "sim/raft/sim_clients.h"

namespace tally::sim {

void SimClients::send_stray(uint32_t client, NodeId node, Stray operation) {
  ClientRequest request;
  request.operation = std::move(operation);
  send(client, node, std::move(request));
}

// Sends a request to a random node.
void SimClients::send_once(uint32_t client, const Lane& lane, Stray operation) {
  const uint64_t node = 1 + scale(bits(lane.id.lane, lane.id.sequence, ClientAspect::kNode),
                                  static_cast<uint64_t>(params_.nodes()));
  send_stray(client, NodeId(node), std::move(operation));
}

// The same for the command of the lane's own operation.
void SimClients::send_command_once(uint32_t client, const Lane& lane, Stray operation) {
  workload_.on_send(lane.id, {.operation = operation});
  send_once(client, lane, std::move(operation));
}

// Returns an increment by 0, or a question about its outcome. All clients share three short-lived
// keys for this, so a key is used while it lives, after it has expired, and after it is forgotten.
ExecuteOnceRequest SimClients::harmless_write(uint64_t random) const {
  constexpr uint64_t kKeyCount = 3;
  ExecuteOnceRequest request;
  request.key = {draw(seed_, scale(draw(random, 0), kKeyCount)), 1};
  request.lifetime = ms(params_.raft().election_timeout_ms()) *
                     static_cast<int64_t>(1 + scale(draw(random, 1), 6)) / 2;
  if (workload_.has_counters() && percent_chance(draw(random, 2), 75)) {
    ClientOperation operation;
    workload_.choose_probe(operation);
    operation.set_add(0);
    request.command = Bytes::short_lived(workload_.request({}, operation));
  }
  return request;
}

// May use something again that has ended, or soon will: a key, or an earlier session.
void SimClients::use_again(uint32_t client, const Lane& lane) {
  const uint64_t random = bits(lane.id.lane, lane.id.sequence, ClientAspect::kAgain);
  if (!percent_chance(random, params_.workload().again_percent())) return;
  const std::optional<ExecuteRequest>& old = clients_[client].old_request;
  if (!old || percent_chance(draw(random, 3), 50)) {
    return send_once(client, lane, harmless_write(random));
  }
  if (percent_chance(draw(random, 4), 50)) {
    return send_once(client, lane, CloseSessionRequest{old->session});
  }
  // Without its command, a request asks for the outcome.
  send_once(client, lane, ExecuteRequest{old->session, old->sequence, old->first_outstanding, {}});
}

void SimClients::ask(NodeId node) {
  const uint32_t prober = client_count() - 1;
  const uint64_t random = bits(prober, ++ask_count_, ClientAspect::kAgain);
  ClientOperation query;
  workload_.draw_query(random, query);
  // The oracles tell reads apart by their ids. No client counts this far.
  ClientRequest read;
  read.request_id = (uint64_t{1} << 62) + ask_count_;
  read.operation = QueryRequest{.query = workload_.request({}, query)};
  send(prober, node, std::move(read));
  send_stray(prober, node, harmless_write(random));
  flush(prober);
}

void SimClients::nudge(NodeId node) {
  send_stray(client_count() - 1, node, CloseSessionRequest{kNudgedSession});
  flush(client_count() - 1);
}

}  // namespace tally::sim
