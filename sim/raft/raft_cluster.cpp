#include "sim/raft/raft_cluster.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/check.h"
#include "sim/plan/plan.h"
#include "sim/plan/progress.h"
#include "sim/raft/liveness.h"
#include "sim/workload/service_time.h"
#include "sim/world/fault_runner.h"
#include "sim/world/sim_tcp.h"

namespace tally::sim {
namespace {

// Returns the requests of a workload that keeps no history.
std::vector<Story::Request> requests_of(const Workload& workload) {
  Story only_requests(0, 0);
  workload.add_requests_to(only_requests);
  return only_requests.requests();
}

}  // namespace

RaftCluster::RaftCluster(const RunEnv& run)
    : Cluster(run), messages_(run.narrator, run.story, run.workload) {
  if (run.narrator.is_enabled()) run.hosts.network.set_observer(&messages_);
}

RaftCluster::~RaftCluster() = default;

void RaftCluster::start() {
  const Params& params = run_.spec.params;
  EventQueue& queue = run_.hosts.queue;
  for (const auto& host : raft_hosts()) all_hosts_.push_back(host.get());
  io_error_counts_.resize(all_hosts_.size());
  told_error_counts_.resize(all_hosts_.size());
  if (Chronicle* chronicle = run_.narrator.chronicle())
    chronicler_.emplace(*chronicle, raft_hosts(), run_.hosts.network);
  sim_clients_ =
      std::make_unique<SimClients>(run_.spec.seed, params, run_.clients, queue, run_.hosts.network,
                                   oracles(), run_.workload, has_sessions());
  liveness_ = std::make_unique<LivenessPhase>(LivenessPhase::Env{.params = params,
                                                                 .queue = queue,
                                                                 .network = run_.hosts.network,
                                                                 .clients = *sim_clients_,
                                                                 .schedule = run_.clients,
                                                                 .hosts = raft_hosts(),
                                                                 .cluster = *this,
                                                                 .faults = run_.faults,
                                                                 .oracles = oracles(),
                                                                 .narrator = run_.narrator});
  sim_clients_->set_connections(connect_clients(*sim_clients_));
  // Schedule the faults before the nodes start. Events with the same time are handled in the order
  // in which they were scheduled, so a fault at time 0 takes effect before any node runs.
  run_.faults.schedule();
  power_on();
  run_.clients.start();
  start_local_reads();
  queue.push(VirtualTime(ms(params.duration_ms())), EventKind::kPhase, 0);
}

// ---- Events

void RaftCluster::on_event(const Event& event) {
  switch (event.kind) {
    case EventKind::kDeliver: return deliver(raft_host(event.who), event.a);
    case EventKind::kClientWake: return wake_client(event.who);
    case EventKind::kLocalRead: return read_locally(raft_host(event.who));
    case EventKind::kClientReceive: return deliver_to_client(event.who, event.a);
    case EventKind::kClientConnectionLost:
      if (run_.narrator.is_enabled()) {
        run_.narrator.write_line({now(), Who::client(event.who),
                                  fmt::format("its connection to n{} breaks", event.a),
                                  TraceLine::kConnectionEnd});
      }
      return sim_clients_->on_connection_lost(event.who, NodeId(event.a));
    case EventKind::kClientOperation: return sim_clients_->on_operation(event.who, event.a);
    case EventKind::kClientTimer: return sim_clients_->on_timer(event.who);
    case EventKind::kPhase:
      if (is_healed_) return liveness_->on_deadline();
      if (!extend_safety_phase()) begin_liveness();
      return;
    default: CHECK(false, "the world handles events of the kind {}", static_cast<int>(event.kind));
  }
}

void RaftCluster::deliver(RaftHost& host, uint64_t slot) {
  SimNetwork& network = run_.hosts.network;
  const bool is_traced = run_.narrator.is_enabled();
  const Endpoint from = network.peek(slot).from;
  const VirtualTime sent_at = network.sent_at(slot);
  const Duration late_by = network.late_by(slot);
  if (!network.receive(slot, arrived_packet_)) {
    if (is_traced) messages_.on_lost_in_flight(now(), arrived_packet_);
    return;
  }
  if (host.state() == Host::State::kDown) {
    // The host is down, so it refuses the client's connection.
    if (is_client(from)) {
      sim_clients_->on_refused(static_cast<uint32_t>(from.value() - kFirstClient.value()),
                               host.id());
    }
    return;
  }
  if (!admit(host, arrived_packet_, sent_at)) {
    if (is_traced) messages_.on_ignored(now(), arrived_packet_);
    return;
  }
  if (is_traced) messages_.add_message_cause(host, arrived_packet_, late_by);
  if (is_healed_) liveness_->on_message(host, arrived_packet_, run_.workload);
  after_call(host, host.on_deliver(std::move(arrived_packet_)));
}

void RaftCluster::deliver_to_client(uint32_t client, uint64_t slot) {
  const Duration late_by = run_.hosts.network.late_by(slot);
  if (!run_.hosts.network.receive(slot, arrived_packet_)) {
    if (run_.narrator.is_enabled()) messages_.on_lost_in_flight(now(), arrived_packet_);
    return;
  }
  if (run_.narrator.is_enabled()) messages_.on_client_receive(now(), arrived_packet_, late_by);
  sim_clients_->on_receive(client, arrived_packet_);
}

void RaftCluster::read_locally(RaftHost& host) {
  std::optional<Envelope> read_request = begin_local_read(host);
  if (!read_request || host.state() != Host::State::kUp) return;
  add_cause(host, "read from a client on the same host");
  after_call(host, host.on_deliver({std::move(*read_request)}));
}

// Runs the simulator's checks on the node, counts its trace events, and writes a line to the trace.
void RaftCluster::after_step(Host& stepped) {
  auto& host = static_cast<RaftHost&>(stepped);
  check_step(host);
  for (const Note& note : host.last_notes()) {
    count_note(host, note.kind, note.peer);
    run_.faults.on_step(host, {.name = kNoteNames[static_cast<size_t>(note.kind)],
                               .peers = {&note.peer, note.peer == kNoNode ? 0U : 1U}});
    if (is_healed_) liveness_->on_note(host, note);
  }
  tell_disk_errors(host);
  if (chronicler_) chronicler_->after_step(now(), host);
  // The disk reports this, because a node with a bug might not.
  const uint64_t error_count = host.disk().io_error_count();
  if (std::exchange(io_error_counts_[host.number()], error_count) != error_count)
    count_note(host, NoteKind::disk_error);
  // A node that shows its status stops after a failed sync, which FaultRunner then counts.
  if (error_count > 0 && !has_status()) run_.faults.count_failed_sync(host);
  if (run_.story != nullptr) run_.story->mark_messages_handled(host.number());
  if (!run_.narrator.is_enabled()) return;
  messages_.step(now(), host, /*always=*/oracles().violation().has_value());
}

// Call this before anything is told that may follow from the error.
void RaftCluster::tell_disk_errors(const Host& host) {
  if (!chronicler_ && !run_.narrator.is_enabled()) return;
  const uint64_t count = host.disk().io_error_count();
  if (std::exchange(told_error_counts_[host.number()], count) == count) return;
  const Note note{.kind = NoteKind::disk_error, .peer = kNoNode};
  if (chronicler_) run_.narrator.chronicle()->record_note(now(), host.number(), note);
  run_.narrator.write_line({.at = now(),
                            .who = Who::node(host.id().value()),
                            .words = note_text(note),
                            .notes = {note.kind}});
}

void RaftCluster::record(Digest& /*digest*/) {
  if (!chronicler_ && !run_.narrator.is_enabled()) return;
  for (const Host* host : all_hosts_) tell_disk_errors(*host);
  if (chronicler_) chronicler_->after_event(now(), has_status() && reported().commit_index);
  if (run_.story == nullptr) return;
  Story& story = *run_.story;
  for (const auto& host : raft_hosts()) {
    Story::NodeState node;
    if (host->has_node()) {
      static_cast<NodeStatus&>(node) = host->status();
      node.votes = host->members().is_voter(host->id());
      node.is_member = host->members().find(host->id()) != nullptr;
      story.record_log_entries(
          host->number(), node, [&](LogIndex index) { return host->term_at(index); },
          [&](LogIndex index) { return host->entry_text(index); });
      story.record_detail(host->number(), Story::Topic::kMembers, members_text(host->members()));
      story.record_detail(host->number(), Story::Topic::kFollowers, host->followers_text());
      story.record_detail(host->number(), Story::Topic::kSessions, host->sessions_text());
    }
    story.record_host_state(*host, node);
  }
}

std::string RaftCluster::text_of(const Packet& packet) const {
  return message_text(packet, run_.workload);
}

// ---- Phases

void RaftCluster::after_event() {
  if (!is_healed_) return watch_service(*sim_clients_);
  liveness_->after_event();
  is_over_ = liveness_->is_over();
}

// A run proves nothing if its clients got almost no answers. This function gives such a run more
// time, without random losses and delays, and returns true if it has done so. Call it just before
// fault injection ends.
bool RaftCluster::extend_safety_phase() {
  constexpr int64_t kExtraTimeouts = 100;
  const Params& params = run_.spec.params;
  // Extend only runs that have a calm period (a time without planned faults). Their clients should
  // have got some answers, unless too many messages were lost at random.
  const bool has_calm = params.faults().calm_start_ms() > 0 || params.faults().calm_end_ms() > 0;
  const bool has_random_clients = run_.spec.operations.empty() && params.workload().clients() > 0;
  const bool has_answers = run_.clients.counts().ok + run_.clients.counts().rejected > 1;
  // The phase is extended at most once.
  const bool is_extended = now() > VirtualTime(ms(params.duration_ms()));
  if (!has_calm || !has_random_clients || has_answers || is_extended) return false;
  oracles().excuse(excuse::kSafetyPhaseExtended,
                   "the clients have received almost no answers, so healing is put off");
  run_.hosts.network.end_noise();
  run_.hosts.queue.push(now() + kExtraTimeouts * ms(pace_ms(params)), EventKind::kPhase, 0);
  return true;
}

// Ends the safety phase, in which faults happen, and begins the liveness phase, which checks that
// the cluster recovers.
void RaftCluster::begin_liveness() {
  const Host* leader_host = leader();
  run_.result.leader_at_safety_end = leader_host == nullptr ? kNoNode : leader_host->id();
  run_.result.committed_count = oracles().committed_index().value();
  is_healed_ = true;
  end_faults();
  stop_local_reads();
  // The faults are over. Bring at least a majority of the nodes back up, and check that the cluster
  // works again.
  liveness_->begin(nodes_to_heal());
}

// Returns the ids of the nodes that the simulator heals (restarts and reconnects) at the end of the
// run. These nodes must then show that they can commit entries again.
std::vector<int64_t> RaftCluster::nodes_to_heal() const {
  const RunSpec& spec = run_.spec;
  if (needs_all_nodes() || !is_founded()) return all_nodes(spec.params);
  return spec.healed.empty() ? draw_healed(spec.seed, spec.params) : spec.healed;
}

VirtualTime RaftCluster::silent_until(const Host& host) const {
  // A new connection may first try an address that does not answer.
  constexpr Duration kReconnectTimeMax = ms(3000);
  const VirtualTime closed_at = run_.hosts.tcp->silent_until(host.number());
  return closed_at == VirtualTime::max() ? closed_at : closed_at + kReconnectTimeMax;
}

// ---- The verdict

void RaftCluster::finish(Digest& digest) {
  judge();
  for (const auto& host : raft_hosts()) {
    if (!host->has_node()) continue;
    digest.fold(host->state_hash());
    digest.fold(host->status().commit_index.value());
  }
  run_.result.member_changes = oracles().member_changes();
  if (!promises_service()) return;
  const std::vector<Outage> outages = longest_outages(sim_clients_->waits());
  if (!outages.empty()) run_.result.longest_without_service = outages.front().length;
  if (chronicler_) run_.narrator.chronicle()->outages = outages;
}

// Decides whether the run has passed. The clients must have received correct answers, and the run
// must not be trivial, for example one that committed nothing.
void RaftCluster::judge() {
  RunResult& result = run_.result;
  sim_clients_->finish();
  finish_local_reads();
  for (const OperationId& id : ids_of(run_.spec.operations))
    result.replies.push_back(run_.workload.reply_to(id));
  if (run_.story != nullptr) run_.workload.add_requests_to(*run_.story);
  if (Chronicle* chronicle = run_.narrator.chronicle())
    chronicle->requests = requests_of(run_.workload);
  // If the run has already failed, the workload skips its checks. We still call it because it also
  // saves the clients' operations in `result`, which helps to debug the failure.
  if (oracles().violation() || oracles().limit()) {
    return run_.workload.judge(nullptr, oracles(), result);
  }
  const RaftHost& host = liveness_->most_applied_host();
  const bool recovered = host.has_node() && !liveness_->is_excused() && has_status();
  run_.workload.judge(recovered ? host.machine() : nullptr, oracles(), result);
  if (oracles().violation() || result.verdict != RunResult::Verdict::kOk) return;
  // A scenario that lists its requests may be written to show that they get no answer. Then only
  // the recovery must have been tested.
  const Params& params = run_.spec.params;
  const bool is_written = params.faults().interval_ms() == 0 &&
                          (!run_.spec.operations.empty() || params.workload().clients() == 0);
  const bool needs_work = !is_written || liveness_->is_excused();
  if (needs_work && result.committed_count == 0 && has_status() && reported().commit_index) {
    result.verdict = RunResult::Verdict::kVacuous;
    result.reason = "nothing was committed before healing";
  }
  check_if_vacuous(needs_work);
}

void RaftCluster::fill_counts() {
  run_.result.reached = reached();
  run_.workload.add_counts(run_.result.reached);
  run_.result.liveness_excused = liveness_ != nullptr && liveness_->is_excused();
  if (!is_healed_) run_.result.committed_count = oracles().committed_index().value();
}

}  // namespace tally::sim
