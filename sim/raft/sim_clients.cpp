#include "sim/raft/sim_clients.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "core/check.h"
#include "core/draw.h"
#include "sim/plan/progress.h"
#include "sim/plan/streams.h"

namespace tally::sim {
namespace {

// Returns true if `request` is newer than `other`: it belongs to a later session, or has a higher
// sequence number in the same session. Both requests must come from the same client.
bool is_later(const ExecuteRequest& request, const ExecuteRequest& other) {
  return std::pair(request.session.number, request.sequence) >
         std::pair(other.session.number, other.sequence);
}

}  // namespace

SimClients::SimClients(uint64_t seed, const Params& params, ClientSchedule& schedule,
                       EventQueue& queue, SimNetwork& network, RaftOracles& oracles, Workload& work,
                       bool has_sessions)
    : seed_(seed),
      params_(params),
      schedule_(schedule),
      queue_(queue),
      network_(network),
      oracles_(oracles),
      workload_(work),
      has_sessions_(has_sessions),
      service_(params, oracles) {
  const auto& workload = params_.workload();
  clients_.resize(static_cast<size_t>(workload.clients()) + 1);
  for (uint32_t number = 0; number < clients_.size(); ++number) {
    const bool prober = number + 1 == clients_.size();
    SimClient& client = clients_[number];
    ClientConfig config;
    for (int64_t node = 1; node <= params_.nodes(); ++node) {
      config.nodes.push_back(NodeId(static_cast<uint64_t>(node)));
    }
    config.seed = bits(number, 0, ClientAspect::kSeed);
    config.secret = {bits(number, 0, ClientAspect::kSecret),
                     bits(number, 1, ClientAspect::kSecret)};
    config.attempt_timeout = ms(workload.attempt_timeout_ms());
    config.operation_timeout = ms(workload.operation_timeout_ms());
    config.backoff = ms(std::max<int64_t>(1, params_.raft().election_timeout_ms() / 10));
    config.session_idle_max = ms(workload.session_idle_ms());
    config.forward =
        !percent_chance(bits(number, 0, ClientAspect::kRedirect), workload.redirect_percent());
    config.operations_max = kLanesPerClient;
    config.retry =
        !percent_chance(bits(number, 0, ClientAspect::kNoRetry), workload.no_retry_percent());
    if (percent_chance(bits(number, 0, ClientAspect::kOneNode), workload.one_node_percent())) {
      config.nodes = {config.nodes[number % config.nodes.size()]};
      config.forward = true;
      config.is_in_node = true;
    }
    config.retry_if_maybe_applied = has_sessions_;
    client.retries = config.retry;
    client.has_one_node = config.is_in_node;
    client.client.emplace(config);
    client.links.resize(static_cast<size_t>(params_.nodes()));
    const auto lanes = prober ? kLastRoundLane + 1 : static_cast<uint64_t>(workload.pipeline());
    for (uint64_t lane = 0; lane < lanes; ++lane) {
      client.lanes.emplace_back().id.lane = number * kLanesPerClient + lane + 1;
    }
  }
  schedule_.set_details([this](const OperationId& id, bool is_drawn, ClientOperation& operation) {
    add_details(id, is_drawn, operation);
  });
}

void SimClients::add_details(const OperationId& id, bool is_drawn,
                             ClientOperation& operation) const {
  if (!is_drawn) {
    if (operation.get() || !has_sessions_) operation.clear_manner();
    return;
  }
  if (has_sessions_ && !operation.get()) operation.set_manner(draw_manner(id));
  if (connections_ != nullptr && operation.has_counter()) draw_protocol(id, operation);
}

// Each client keeps to one protocol.
void SimClients::draw_protocol(const OperationId& id, ClientOperation& operation) const {
  const Params::Server& server = params_.server();
  const uint32_t client = client_of_lane(id.lane);
  if (!percent_chance(bits(client, 0, ClientAspect::kRedis), server.redis_percent())) {
    if (params_.groups() > 1 &&
        percent_chance(bits(client, 0, ClientAspect::kHttp), server.http_percent())) {
      operation.set_via(ClientOperation::HTTP);
      operation.clear_manner();
    }
    return;
  }
  operation.set_via(ClientOperation::REDIS);
  if (operation.get()) return;
  constexpr ClientOperation::Manner kManners[2][4] = {
      {ClientOperation::NUMBERED, ClientOperation::NUMBERED, ClientOperation::NUMBERED,
       ClientOperation::PIPELINED},
      {ClientOperation::KEYED, ClientOperation::KEYED, ClientOperation::RESUMED,
       ClientOperation::ASKED}};
  const bool has_key =
      percent_chance(bits(id.lane, id.sequence, ClientAspect::kRedisKey), server.keyed_percent());
  operation.set_manner(
      kManners[has_key][scale(bits(id.lane, id.sequence, ClientAspect::kRedisManner), 4)]);
  // On a counter that all clients use, the increments with unknown outcomes could hide a wrong one.
  if (percent_chance(bits(id.lane, id.sequence, ClientAspect::kOwnCounter),
                     server.own_counter_percent())) {
    operation.set_counter(fmt::format("{}.{}.{}", operation.counter(), client, id.sequence / 16));
  }
}

ClientOperation::Manner SimClients::draw_manner(const OperationId& id) const {
  const auto& workload = params_.workload();
  const auto is_chosen = [&](uint64_t what, int64_t share) {
    return percent_chance(draw(bits(id.lane, id.sequence, ClientAspect::kHowToSend), what), share);
  };
  if (is_chosen(ClientOperation::KEYED, workload.keyed_percent())) return ClientOperation::KEYED;
  if (is_chosen(ClientOperation::ASKED, workload.asked_percent())) return ClientOperation::ASKED;
  if (is_chosen(ClientOperation::REUSED, workload.reuse_percent())) return ClientOperation::REUSED;
  if (is_chosen(ClientOperation::GUESSED, workload.stranger_percent())) {
    return ClientOperation::GUESSED;
  }
  if (is_chosen(ClientOperation::RESUMED, workload.resumed_percent())) {
    return ClientOperation::RESUMED;
  }
  if (is_chosen(ClientOperation::PIPELINED, workload.pipelined_percent())) {
    return ClientOperation::PIPELINED;
  }
  return ClientOperation::NUMBERED;
}

void SimClients::on_operation(uint32_t number, uint64_t lane_number) {
  SimClient& client = clients_[number];
  Lane& lane = client.lanes[lane_number];
  if (lane.is_in_flight) return resume(number, lane_number);
  if (!schedule_.take_turn(lane)) return;
  const bool leaves =
      percent_chance(bits(lane.id.lane, lane.id.sequence, ClientAspect::kCloseSession),
                     params_.workload().leave_percent());
  if (leaves && client.client->open_count() == 0) client.client->close_session();
  if (params_.raft().limits_ms() > 0) {
    // A real server can change the operation timeout at runtime. To test this, halve the timeout
    // for 25 % of the operations.
    const int halves =
        percent_chance(bits(lane.id.lane, lane.id.sequence, ClientAspect::kHalveTimeout), 25) ? 1
                                                                                              : 2;
    client.client->set_timeouts(ms(params_.workload().attempt_timeout_ms()),
                                ms(params_.workload().operation_timeout_ms()) * halves / 2);
  }
  // Any running node tells a real client the members.
  if (std::vector<NodeId> members = oracles_.changed_members();
      client.retries && !client.has_one_node && !is_service_due_ && !members.empty()) {
    client.client->set_nodes(std::move(members));
  }
  lane.numbered = {};
  schedule_.begin_next(lane);
  if (lane.operation.via() == ClientOperation::TALLY) {
    // A client that restarts begins to wait in resume().
    if (lane.operation.manner() != ClientOperation::RESUMED) expect_service(number, lane_number);
    use_again(number, lane);
  }
  if (lane.operation.via() != ClientOperation::TALLY) {
    connections_->begin(number, lane_number, lane.id, lane.operation);
  } else if (lane.operation.get()) {
    client.client->start(now(), lane_number,
                         Client::Query{workload_.request(lane.id, lane.operation)});
  } else {
    begin_command(number, lane_number);
  }
  flush(number);
}

void SimClients::expect_service(uint32_t number, uint64_t lane) {
  SimClient& client = clients_[number];
  if (!is_service_due_ || !client.retries) return;
  client.is_fresh |= client.client->open_count() == 0;
  // Over TCP, an address or a connection that is dead can take longer than an operation may.
  service_.on_begin(number, lane, client.lanes[lane].operation.get(),
                    /*may_fail=*/!client.is_fresh || connections_ != nullptr);
}

void SimClients::begin_command(uint32_t number, uint64_t lane_number) {
  SimClient& client = clients_[number];
  Lane& lane = client.lanes[lane_number];
  // A RESUMED operation tests that a client can send a command, restart, and then continue in the
  // same session.
  if (lane.operation.manner() == ClientOperation::RESUMED) {
    if (client.kept_session.number != 0) return send_and_restart(number, lane_number);
    // The client needs a session before it can send its command, so open one first.
    client.client->start(now(), lane_number, Client::OpenSession{session_secret(lane)});
    return;
  }
  const bool wants_key = lane.operation.manner() == ClientOperation::KEYED ||
                         lane.operation.manner() == ClientOperation::ASKED;
  if (wants_key && command_of(lane).size() > kKeyedCommandBytesMax) lane.operation.clear_manner();
  if (lane.operation.manner() == ClientOperation::GUESSED) send_forged_command(number, lane);
  Client::Execute request = build_request(client, lane);
  if (lane.operation.manner() == ClientOperation::ASKED) {
    send_command_once(
        number, lane,
        ExecuteOnceRequest{lane.key.key, lane.key.lifetime, request.command, lane.key.origin});
    request.command = {};
    lane.originally_sent_at = now();
  }
  client.client->start(now(), lane_number, std::move(request));
}

// Returns the bytes of the command that the client must send for its current operation,
// `lane.operation`.
Bytes SimClients::command_of(const Lane& lane) const {
  return Bytes::short_lived(workload_.request(lane.id, lane.operation));
}

// Builds the request that the client sends to execute `lane.operation`.
// REQUIRES: the operation is a command, not a read.
Client::Execute SimClients::build_request(SimClient& client, Lane& lane) {
  Client::Execute execute{command_of(lane)};
  // These requests do not use a session, so they have no sequence number by which to recognise a
  // retry. Give them a random idempotency key instead.
  if (!has_sessions_ || lane.operation.manner() == ClientOperation::KEYED ||
      lane.operation.manner() == ClientOperation::ASKED) {
    const uint64_t key = bits(lane.id.lane, lane.id.sequence, ClientAspect::kKey);
    // Once an idempotency key has expired, the nodes may execute its command a second time. So use
    // a short-lived key only for an increment by 0, which does no harm if executed twice.
    const bool is_harmless = lane.operation.has_add() && lane.operation.add() == 0;
    const Duration lifetime =
        is_harmless ? ms(params_.workload().attempt_timeout_ms()) : kKeyLifetimeMax;
    const uint32_t number = client_of_lane(lane.id.lane);
    // A node limits the number of idempotency keys per IP address. Exempt every second client, to
    // test both with and without this limit.
    const bool is_exempt = number % 2 == 0;
    // An Origin is an IP address stored as a number. The special value 0 means that no per-address
    // limit applies.
    const Origin origin(is_exempt ? 0 : number);
    lane.key = {{key, draw(key, 0)}, lifetime, origin};
    execute.identity = lane.key;
  }
  // A REUSED operation makes a deliberate mistake: it sends a new command with the sequence number
  // of an earlier one.
  const ExecuteRequest& newest_request = client.newest_request;
  // We want to test that the nodes reject a new command with an already used sequence number. For
  // that, the command must differ from the one last sent with this number. Otherwise, it would just
  // be a valid retry.
  const bool differs =
      !client.newest_reused && newest_request.command.view() != execute.command.view();
  if (lane.operation.manner() == ClientOperation::REUSED && newest_request.sequence != 0 &&
      differs) {
    client.newest_reused = true;
    execute.identity = Client::Execute::Numbered{newest_request.session, newest_request.sequence,
                                                 newest_request.first_outstanding};
  }
  return execute;
}

// Simulates an attacker who sends a command in the client's session, with the right session number
// and sequence number but a wrong secret. The nodes must reject it.
void SimClients::send_forged_command(uint32_t number, const Lane& lane) {
  const ExecuteRequest& newest_request = clients_[number].newest_request;
  ExecuteRequest guess = newest_request;
  guess.session.secret.low ^= 1;
  ++guess.sequence;
  // The nodes must reject this forged request. Give it a command that changes the state, so that
  // the simulator notices if a buggy node executes it anyway.
  guess.command = Bytes::short_lived(workload_.forged_command(lane.operation));
  send_once(number, lane, std::move(guess));
}

// Returns the secret for a new session, which keeps other clients from using that session.
Bits128 SimClients::session_secret(const Lane& lane) const {
  // Derive the secret from the seed and the operation's id. It then looks random, but a second call
  // for the same operation returns the same secret.
  const uint64_t secret = bits(lane.id.lane, lane.id.sequence, ClientAspect::kSecret);
  return {secret, draw(secret, 0)};
}

// Simulates a client that sends a command to a random node, and restarts before the answer arrives.
// The operation then continues in resume().
void SimClients::send_and_restart(uint32_t number, uint64_t lane_number) {
  SimClient& client = clients_[number];
  Lane& lane = client.lanes[lane_number];
  const uint64_t sequence = client.kept_next_sequence++;
  uint64_t first_outstanding = sequence;
  for (const Lane& other : client.lanes) {
    if (!other.is_in_flight || other.numbered.session != client.kept_session) continue;
    first_outstanding = std::min(first_outstanding, other.numbered.sequence);
  }
  lane.numbered = {client.kept_session, sequence, first_outstanding};
  send_command_once(
      number, lane,
      ExecuteRequest{client.kept_session, sequence, first_outstanding, command_of(lane)});
  lane.originally_sent_at = now();
  const Duration restart_max = ms(params_.workload().attempt_timeout_ms());
  const Duration drawn(
      static_cast<int64_t>(scale(bits(lane.id.lane, lane.id.sequence, ClientAspect::kRestart),
                                 static_cast<uint64_t>(2 * restart_max.count()))));
  // The simulated client crashes while it waits for an answer. In half of the cases, it is back at
  // once, and retries while its original request is still in flight. Otherwise, it is back after a
  // random delay.
  queue_.push(queue_.now() + std::max(Duration(0), drawn - restart_max),
              EventKind::kClientOperation, number, lane_number);
}

// Called when a client has restarted while a command was unfinished. The client chooses at random
// whether to send the command again with the same sequence number, or only to ask for its outcome.
void SimClients::resume(uint32_t number, uint64_t lane_number) {
  SimClient& client = clients_[number];
  const Lane& lane = client.lanes[lane_number];
  expect_service(number, lane_number);
  const bool asks =
      percent_chance(bits(lane.id.lane, lane.id.sequence, ClientAspect::kAskOutcome), 50);
  client.client->start(now(), lane_number,
                       Client::Execute{asks ? Bytes() : command_of(lane), lane.numbered});
  flush(number);
}

void SimClients::send(uint32_t client, NodeId to, ClientRequest&& request) {
  if (connections_ != nullptr) return connections_->send(client, to, std::move(request));
  network_.send({{endpoint(client), endpoint_of(to), std::move(request)}});
}

void SimClients::on_connection_ended(uint32_t client, NodeId node, bool maybe_arrived) {
  Client& own = *clients_[client].client;
  maybe_arrived ? own.on_connection_lost(now(), node) : own.on_connect_failed(now(), node);
  flush(client);
}

void SimClients::end_operation(uint32_t client, uint64_t lane, std::optional<VirtualTime> sent_at,
                               OperationResult result) {
  note_wait(clients_[client].lanes[lane], result.status);
  schedule_.end(clients_[client].lanes[lane], sent_at, std::move(result));
}

void SimClients::leave_open(uint32_t client, uint64_t lane, std::optional<VirtualTime> sent_at) {
  note_wait(clients_[client].lanes[lane], Operation::Status::kUnknown);
  schedule_.leave_open(clients_[client].lanes[lane], sent_at);
}

void SimClients::note_wait(const Lane& lane, Operation::Status status) {
  waits_.push_back({.is_read = lane.operation.get(),
                    .status = status,
                    .begin = lane.began_at,
                    .end = queue_.now()});
}

void SimClients::probe(Duration limit, std::vector<NodeId> nodes) {
  const auto number = static_cast<uint32_t>(clients_.size() - 1);
  SimClient& client = clients_[number];
  ClientConfig config;
  config.nodes = std::move(nodes);
  config.seed = bits(number, 1, ClientAspect::kSeed);
  config.attempt_timeout = std::max(2 * ms(pace_ms(params_)), us(attempt_us_min(params_)));
  config.operation_timeout = limit;
  config.backoff = ms(std::max<int64_t>(1, params_.raft().election_timeout_ms() / 10));
  config.retry_if_maybe_applied = has_sessions_;
  client.client.emplace(config);
  begin_probe();
  flush(number);
}

void SimClients::begin_probe() {
  SimClient& client = clients_.back();
  Lane& lane = client.lanes[0];
  ++lane.id.sequence;
  lane.operation.Clear();
  workload_.choose_probe(lane.operation);
  lane.is_in_flight = true;
  lane.began_at = queue_.now();
  client.client->start(now(), 0, build_request(client, lane));
}

void SimClients::begin_last_round(std::vector<NodeId> nodes, Duration limit) {
  is_service_due_ = true;
  for (uint32_t number = 0; number + 1 < client_count(); ++number) {
    SimClient& client = clients_[number];
    client.client->set_nodes(client.has_one_node ? std::vector{nodes[number % nodes.size()]}
                                                 : nodes);
    // It would otherwise go on waiting for a frozen node.
    for (uint64_t id = 1; id <= client.links.size(); ++id) {
      client.links[id - 1].refuses = false;
      if (std::ranges::count(nodes, NodeId(id)) == 0) {
        client.client->on_connection_lost(now(), NodeId(id));
      }
    }
    flush(number);
  }
  for (; !nodes.empty(); nodes.pop_back()) {
    last_round_.insert(last_round_.end(), {{nodes.back(), true}, {nodes.back(), false}});
  }
  clients_.back().client->set_timeouts(2 * ms(params_.raft().election_timeout_ms()), limit);
  ask_in_last_round();
  flush(client_count() - 1);
}

void SimClients::ask_in_last_round() {
  if (last_round_.empty()) return;
  SimClient& client = clients_.back();
  Lane& lane = client.lanes[kLastRoundLane];
  client.client->set_nodes({last_round_.back().node});
  ++lane.id.sequence;
  lane.operation.Clear();
  lane.is_in_flight = true;
  lane.began_at = queue_.now();
  service_.on_begin(client_count() - 1, kLastRoundLane, last_round_.back().is_read,
                    /*may_fail=*/false);
  if (last_round_.back().is_read) {
    workload_.draw_query(bits(lane.id.lane, lane.id.sequence, ClientAspect::kQuery),
                         lane.operation);
    return client.client->start(now(), kLastRoundLane,
                                Client::Query{workload_.request(lane.id, lane.operation)});
  }
  workload_.choose_probe(lane.operation);
  // With a key, a write needs no room in the table of sessions.
  if (command_of(lane).size() <= kKeyedCommandBytesMax) {
    lane.operation.set_manner(ClientOperation::KEYED);
  }
  client.client->start(now(), kLastRoundLane, build_request(client, lane));
}

std::string SimClients::open_question() const {
  if (last_round_.empty()) return "an operation of an ordinary client has had no result";
  return fmt::format("n{} has not served a {} in Tally's own protocol",
                     last_round_.back().node.value(),
                     last_round_.back().is_read ? "read" : "write");
}

void SimClients::on_receive(uint32_t number, const Envelope& envelope) {
  SimClient& client = clients_[number];
  const auto& response = std::get<ClientResponse>(envelope.message);
  // The last client in the list is the prober: it sends a test command at the end of a run, to find
  // out whether the nodes can still commit entries.
  const bool prober = number + 1 == clients_.size();
  // The final test command has one purpose: to prove that the nodes can commit. A rejection such as
  // "all sessions are in use" proves this too, because the nodes decide it only when they apply the
  // committed request.
  if (prober && response.request_id != 0 && response.outcome == Outcome::kRejected) {
    probe_done_ = true;
  }
  service_.on_answer(number, response.reason);
  // Copy the session id first, because on_response() clears it if the session has expired.
  const SessionId session = client.client->session();
  client.client->on_response(now(), node_of(envelope.from), response);
  if (response.reason == Reason::kExpired) check_expired(client, session, response.index);
  flush(number);
}

// A node has answered "session expired", and `client` has already handled this answer. This
// function checks that the node told the truth. `index` is the log entry at which the node made its
// decision.
void SimClients::check_expired(SimClient& client, const SessionId& own_session, LogIndex index) {
  const auto& sends = client.client->sends();
  const bool is_closing_session =
      std::any_of(sends.begin(), sends.end(), [](const Client::Send& send) {
        return std::holds_alternative<CloseSessionRequest>(send.request.operation);
      });
  // A client gives up its session in two cases: it closes the session itself
  // (`is_closing_session`), or a node says that the session has expired.
  const bool was_told_expired = !is_closing_session && client.client->session() != own_session;
  // A node has told the client that its session has expired. Report a bug if the session is in fact
  // still open.
  if (was_told_expired) oracles_.on_session_expired(own_session, index);
  // The client may also have a second session, which it keeps when it restarts. Make the same check
  // for that session: if a node has called it expired, it must really have expired.
  for (const Client::Done& done : client.client->results()) {
    if (done.reason != Reason::kExpired) continue;
    const SessionId& session = client.lanes[done.operation_id].numbered.session;
    oracles_.on_session_expired(session, index);
    if (session == client.kept_session) client.kept_session = {};
  }
}

void SimClients::on_refused(uint32_t client, NodeId node) {
  if (std::exchange(clients_[client].links[node.value() - 1].is_break_pending, true)) return;
  queue_.push(queue_.now() + network_.normal_latency_max(), EventKind::kClientConnectionLost,
              client, node.value());
}

void SimClients::on_connection_lost(uint32_t client, NodeId node) {
  Link& link = clients_[client].links[node.value() - 1];
  link.is_break_pending = false;
  link.refuses = percent_chance(
      draw(bits(client, ++link.broken_count, ClientAspect::kUnreached), node.value()),
      params_.workload().unreached_percent());
  clients_[client].client->on_connection_lost(now(), node);
  flush(client);
}

bool SimClients::take_timer(uint32_t number, uint64_t generation) {
  SimClient& client = clients_[number];
  // Only the most recently scheduled timer event counts. Ignore older ones.
  if (generation != client.timer_generation) return false;
  client.timer_at = VirtualTime::max();
  if (now() >= client.client->deadline()) return true;
  // The timer fired too early, because the deadline has moved since it was set. flush() sets the
  // timer again, for the new deadline.
  flush(number);
  return false;
}

void SimClients::on_timer(uint32_t number) {
  if (connections_ != nullptr) connections_->give_up_handshakes(number);
  clients_[number].client->wake(now());
  flush(number);
}

void SimClients::on_node_down(NodeId node, uint64_t crash_number) {
  if (connections_ != nullptr) return;  // their sockets tell them
  for (uint32_t client = 0; client < clients_.size(); ++client) {
    const uint64_t notices =
        draw(seed_, static_cast<uint64_t>(Stream::kCrash), node.value(), crash_number, client);
    // Tell only about half of the clients that their connection is broken. The others find out when
    // their requests time out.
    if (notices % 2 == 0) continue;
    on_refused(client, node);
  }
}

// Sends the client's queued requests, records its finished operations, and schedules its timer. A
// Client does no I/O itself, so call this after every call of a Client method.
void SimClients::flush(uint32_t number) {
  SimClient& client = clients_[number];
  while (!client.client->sends().empty() || !client.client->results().empty()) {
    std::set<NodeId> unreached;
    for (Client::Send& send : client.client->sends()) {
      const auto* execute = std::get_if<ExecuteRequest>(&send.request.operation);
      const bool is_own = execute != nullptr && execute->session == client.client->session();
      if (is_own && is_later(*execute, client.newest_request)) {
        const SessionId& before = client.newest_request.session;
        if (before.number != 0 && before != execute->session) {
          client.old_request = client.newest_request;
        }
        client.newest_request = *execute;
        client.newest_reused = false;
      }
      if (command_in(send.request) != nullptr)
        workload_.on_send(client.lanes[send.operation_id].id, send.request);
      if (client.links[send.to.value() - 1].refuses) {
        unreached.insert(send.to);
        continue;
      }
      this->send(number, send.to, std::move(send.request));
    }
    client.client->sends().clear();
    for (const NodeId node : unreached) {
      client.links[node.value() - 1].refuses = false;
      client.client->on_connect_failed(now(), node);
    }
    for (Client::Done& done : std::exchange(client.client->results(), {})) {
      Lane& lane = client.lanes[done.operation_id];
      if (opens_session(lane)) {
        if (done.outcome == Outcome::kOk) {
          client.kept_session = SessionId(done.index.value(), session_secret(lane));
          client.kept_next_sequence = 1;
          send_and_restart(number, done.operation_id);
          continue;
        }
        // The client needed a new session for its command, but got none. So it has never sent the
        // command.
        done.outcome = Outcome::kNotApplied;
      }
      if (ask_outcome(done, client, lane)) continue;
      service_.on_end(number, done.operation_id, done.outcome, done.reason);
      const Operation::Status status = record(done, lane);
      note_wait(lane, status);
      if (number + 1 == clients_.size() && done.operation_id == kLastRoundLane) {
        // These answers do not count, because they say nothing about the faults.
        last_round_.pop_back();
        ask_in_last_round();
        continue;
      }
      schedule_.count(status);
      if (number + 1 < clients_.size()) {
        schedule_.schedule_next(lane);
      } else if (done.outcome == Outcome::kOk || done.reason == Reason::kBadRequest) {
        // The test command was committed, so the cluster works, even if its reply was too long to
        // send. A refusal for lack of disk space proves nothing. Merely opening a session would
        // prove too little, because a broken leader might still drop all commands.
        probe_done_ = true;
      } else if (!probe_done_) {
        // The test command did not get through, so try again with a new command. Do not resend the
        // old one: nodes without sessions might execute it twice, and the simulator would report
        // that as a bug.
        begin_probe();
      }
    }
  }
  if (connections_ != nullptr) connections_->flush(number);
  const Time deadline = client.client->deadline();
  if (deadline == kNever) return;
  const VirtualTime at = std::max(VirtualTime(deadline.time_since_epoch()), queue_.now());
  if (at >= client.timer_at) return;
  client.timer_at = at;
  queue_.push(at, EventKind::kClientTimer, number, ++client.timer_generation);
}

// Asks the nodes whether a command with an unknown outcome was executed. Returns false, without
// asking, if the client has asked before. Only KEYED operations, which have an idempotency key, are
// asked about here.
bool SimClients::ask_outcome(const Client::Done& done, SimClient& client, Lane& lane) {
  const bool is_keyed = lane.operation.manner() == ClientOperation::KEYED;
  const bool has_asked_before = lane.originally_sent_at.has_value();
  if (!is_keyed || has_asked_before || done.outcome != Outcome::kUnknown) return false;
  lane.originally_sent_at = done.first_sent_at;
  client.client->start(now(), done.operation_id,
                       Client::Execute{.command = {}, .identity = lane.key});
  return true;
}

// Returns whether the operation succeeded, was rejected, failed, or has an unknown outcome. The
// content of the state machine's reply is not examined.
Operation::Status SimClients::status_of(const Client::Done& done) {
  switch (done.outcome) {
    case Outcome::kOk: return Operation::Status::kOk;
    case Outcome::kRejected:
      // There are two kinds of rejection, and the simulator records them differently:
      // - kRejected: the state machine saw the command and said no, for example because a counter
      //   would exceed its limit.
      // - kFailed: the command never got that far, for example because the session had expired.
      return done.reason == Reason::kRefused ? Operation::Status::kRejected
                                             : Operation::Status::kFailed;
    case Outcome::kUnknown: return Operation::Status::kUnknown;
    case Outcome::kNotApplied:
      return done.is_refused_query() ? Operation::Status::kRejected : Operation::Status::kFailed;
  }
  return Operation::Status::kUnknown;
}

Operation::Status SimClients::record(Client::Done& done, Lane& lane) {
  lane.is_in_flight = false;
  const std::optional<Time> originally_sent_at = std::exchange(lane.originally_sent_at, {});
  const std::optional<Time> first_sent_at =
      originally_sent_at ? originally_sent_at : done.first_sent_at;
  // An operation that was never sent cannot have had any effect. Count it as failed, and leave it
  // out of the history.
  if (!first_sent_at) return Operation::Status::kFailed;
  // A failed retry does not prove that the command was never executed, because the original request
  // may have succeeded. So the outcome is unknown.
  const bool undecided = originally_sent_at &&
                         (done.outcome == Outcome::kNotApplied || done.reason == Reason::kExpired);
  return workload_.record(lane.id, lane.operation,
                          {.status = undecided ? Operation::Status::kUnknown : status_of(done),
                           .invoke_ns = first_sent_at->time_since_epoch().count(),
                           .return_ns = queue_.now().time_since_epoch().count(),
                           .index = done.index,
                           .reply = std::move(done.reply)});
}

void SimClients::finish() {
  if (connections_ != nullptr) connections_->finish();
  for (SimClient& client : clients_) {
    for (Lane& lane : client.lanes) {
      if (!lane.is_in_flight) continue;
      const uint64_t operation_id = static_cast<uint64_t>(&lane - client.lanes.data());
      const std::optional<Time> sent_at = lane.originally_sent_at
                                              ? lane.originally_sent_at
                                              : client.client->first_sent_at(operation_id);
      lane.is_in_flight = false;
      note_wait(lane, Operation::Status::kUnknown);
      // If the client never sent a request for this operation, the operation cannot have had an
      // effect, and need not be recorded.
      if (!sent_at || opens_session(lane)) continue;
      schedule_.count(workload_.record(lane.id, lane.operation,
                                       {.invoke_ns = sent_at->time_since_epoch().count()}));
    }
  }
}

}  // namespace tally::sim
