#include "sim/world/world.h"

#include <algorithm>
#include <utility>

#include "core/check.h"
#include "core/draw.h"
#include "sim/plan/plan.h"
#include "sim/plan/progress.h"

namespace tally::sim {
namespace {

constexpr GroupId kGroup{.cluster_id = 1, .group_id = 1};

// Returns the ids of the nodes that the simulator heals (restarts and reconnects) at the end of the
// run. These nodes must then show that they can commit entries again.
std::vector<int64_t> nodes_to_heal(const RunSpec& spec, const Cluster& cluster) {
  if (!cluster.needs_all_nodes()) {
    return spec.healed.empty() ? draw_healed(spec.seed, spec.params) : spec.healed;
  }
  std::vector<int64_t> all;
  for (int64_t id = 1; id <= spec.params.nodes(); ++id) all.push_back(id);
  return all;
}

Tracing tracing_of(const RunSpec& spec) {
  if (spec.traces_calls) return Tracing::kCalls;
  const bool is_traced = spec.explain || spec.trace != nullptr || spec.trail != nullptr;
  return is_traced ? Tracing::kSteps : Tracing::kNone;
}

}  // namespace

std::string to_string(RunResult::Verdict verdict) {
  switch (verdict) {
    case RunResult::Verdict::kOk: return "ok";
    case RunResult::Verdict::kViolation: return "violation";
    case RunResult::Verdict::kVacuous: return "vacuous";
    case RunResult::Verdict::kUndecided: return "undecided";
    case RunResult::Verdict::kUnsupported: return "unsupported";
  }
  return "?";
}

World::World(const RunSpec& spec)
    : spec_(spec),
      network_(spec.seed, spec.params.network(), spec.params.steady_ms(),
               static_cast<uint32_t>(spec.params.nodes()),
               static_cast<uint32_t>(spec.params.workload().clients() + 1), kGroup, queue_),
      tcp_(spec.seed, spec.params, queue_, network_),
      workload_(spec_.subject.requests.make_workload(spec.seed, spec.params)),
      cluster_(
          spec_.subject.make_cluster({spec.seed, spec_.params, queue_, network_, *workload_, &tcp_},
                                     *workload_, tracing_of(spec))),
      hosts_(cluster_->hosts()),
      oracles_(cluster_->oracles()),
      clients_(spec.seed, spec.params, spec.operations, queue_, network_, oracles_, *workload_,
               cluster_->has_sessions()),
      story_(spec.explain ? std::make_unique<Story>(static_cast<uint32_t>(spec.params.nodes()),
                                                    clients_.client_count())
                          : nullptr),
      narrator_(spec.trace, story_.get(), *workload_),
      faults_({.params = spec_.params,
               .plan = spec_.plan,
               .queue = queue_,
               .network = network_,
               .tcp = tcp_,
               .clients = clients_,
               .hosts = hosts_,
               .oracles = oracles_,
               .cluster = *cluster_,
               .narrator = narrator_,
               .story = story_.get(),
               .after_step = [this](Host& host) { after_step(host); }}),
      liveness_({.params = spec_.params,
                 .queue = queue_,
                 .network = network_,
                 .clients = clients_,
                 .hosts = hosts_,
                 .cluster = *cluster_,
                 .faults = faults_,
                 .oracles = oracles_,
                 .narrator = narrator_}),
      service_(spec.params) {
  if (cluster_->promises_service()) {
    clients_.set_listener([this](const ServiceOracle::Finished& operation) {
      service_.on_finished(operation, faults_.undisturbed_since(), faults_.service_excuse());
    });
    oracles_.set_calm_source([this] { return calm_since(); });
  }
  network_.force_noise(spec.noise);
  if (narrator_.is_enabled()) network_.set_narrator(&narrator_);
  if (narrator_.is_enabled()) {
    cluster_->set_narrator(narrator_);
    oracles_.set_excuse_reader(
        [this](const std::string& text) { narrator_.write_line(queue_.now(), "excuse", text); });
  }
  clients_.set_connections(cluster_->connect_clients(clients_));
  if (story_ != nullptr) queue_.remember_origins();
  result_.seed = spec.seed;
  result_.notes.resize(kNoteCount);
}

World::~World() = default;

RunResult World::run() {
  // Schedule the faults before the nodes start. Events with the same time are handled in the order
  // in which they were scheduled, so a fault at time 0 takes effect before any node runs.
  faults_.schedule();
  for (uint32_t number = 0; number < hosts_.size(); ++number) {
    queue_.push(VirtualTime(), EventKind::kStart, number);
  }
  clients_.start();
  cluster_->start_local_reads();
  queue_.push(VirtualTime(ms(spec_.params.duration_ms())), EventKind::kPhase, 0);
  const auto limit = static_cast<uint64_t>(spec_.params.event_count_max());
  while (!is_over()) {
    CHECK(!queue_.empty());
    const Event event = queue_.pop();
    if (!dispatch(event)) continue;
    faults_.after_event();
    if (phase_ == Phase::kLiveness) {
      liveness_.after_event();
      if (liveness_.is_over()) phase_ = Phase::kDone;
    }
    if (event_count_ >= limit) {
      const std::string text = fmt::format(
          "the run has not ended after {} events; if it is just long and "
          "not stuck, raise the limit with --set event_count_max=N",
          event_count_);
      if (spec_.subject.is_emulated) oracles_.give_up(text);
      oracles_.violate("hang", "the run has too many events", text);
    }
    if (!network_.codec_error().empty()) {
      oracles_.violate("codec", "the wire codec failed", network_.codec_error());
    }
  }
  running_event_ = 0;
  judge();
  cluster_->finish(result_);
  return result();
}

// Gives the network and the hosts a new random seed in the middle of the run. From here on, the run
// has different delays, losses and election timeouts than it would have had with the old seed.
void World::redraw() {
  is_redrawn_ = true;
  network_.set_seed(spec_.redraw->seed);
  for (const auto& host : hosts_) host->set_seed(spec_.redraw->seed);
}

// Handles one event. Returns false if the event was skipped, because it belongs to a timer that has
// since been cancelled or set again. A skipped event does not increase event_count_, and does not
// change the hash that is used to compare runs.
bool World::dispatch(const Event& event) {
  if (spec_.redraw && !is_redrawn_ && event.at >= spec_.redraw->from) redraw();
  switch (event.kind) {
    case EventKind::kTimer:
      if (!hosts_[event.who]->timer_is_current(event.a)) return false;
      break;
    case EventKind::kClientTimer:
      if (!clients_.take_timer(event.who, event.a)) return false;
      break;
    default: break;
  }
  running_event_ = ++event_count_;
  oracles_.begin_event(event_count_, event.at);
  if (story_ != nullptr) {
    queue_.set_current_event(event_count_);
    story_->begin_event(event, queue_.origin_of(event));
  }
  fold(event);
  if (spec_.trail != nullptr) event_description_ = describe(event);
  switch (event.kind) {
    case EventKind::kStart:
    case EventKind::kDeliver:
    case EventKind::kTimer:
    case EventKind::kWake:
    case EventKind::kSocketsReady:
    case EventKind::kDisk: dispatch_to_host(event); break;
    case EventKind::kSegment: on_segment(event); break;
    case EventKind::kClientWake: cluster_->wake_client(event.who); break;
    case EventKind::kLocalRead: begin_local_read(*hosts_[event.who]); break;
    case EventKind::kClientReceive: on_client_receive(event); break;
    case EventKind::kClientConnectionLost:
      if (narrator_.is_enabled()) {
        narrator_.write_line(queue_.now(), fmt::format("client {}", event.who),
                             fmt::format("its connection to n{} breaks", event.a));
      }
      clients_.on_connection_lost(event.who, NodeId(event.a));
      break;
    case EventKind::kClientOperation: clients_.on_operation(event.who, event.a); break;
    case EventKind::kClientTimer: clients_.on_timer(event.who); break;
    case EventKind::kFault:
      faults_.begin(event.a);
      if (result_.first_fault_event == 0 && faults_.has_begun()) {
        result_.first_fault_event = event_count_;
      }
      break;
    case EventKind::kFaultStep: faults_.step(event.a); break;
    case EventKind::kFaultEnd: faults_.end(event.a); break;
    case EventKind::kPhase:
      if (phase_ == Phase::kSafety) {
        if (!extend_safety_phase()) begin_liveness();
      } else {
        liveness_.on_deadline();
      }
      break;
  }
  if (story_ != nullptr) {
    for (const auto& host : hosts_) story_->record_host_state(*host);
  }
  if (spec_.subject.is_emulated) digest_.fold(cluster_->digest());
  digest_.end_event(event_count_);
  print_trail();
  narrator_.end_event();
  return true;
}

// The kernel of a machine takes a segment even while the program is paused.
void World::on_segment(const Event& event) {
  if (!tcp_.on_segment(event)) return;
  const auto host_count = static_cast<uint32_t>(hosts_.size());
  if (event.who >= host_count) return cluster_->wake_client(event.who - host_count);
  dispatch_to_host({.at = event.at, .kind = EventKind::kSocketsReady, .who = event.who});
}

void World::on_client_receive(const Event& event) {
  const Duration late_by = network_.late_by(event.a);
  if (!network_.receive(event.a, arrived_packet_)) {
    if (narrator_.is_enabled()) narrator_.on_lost_in_flight(queue_.now(), arrived_packet_);
    return;
  }
  if (narrator_.is_enabled()) narrator_.on_client_receive(queue_.now(), arrived_packet_, late_by);
  clients_.on_receive(event.who, arrived_packet_);
}

void World::begin_local_read(Host& host) {
  std::optional<Envelope> read_request = cluster_->begin_local_read(host);
  if (!read_request || host.state() != Host::State::kUp) return;
  if (narrator_.is_enabled()) narrator_.add_cause(host, "read from a client on the same host");
  if (host.on_deliver({std::move(*read_request)})) after_step(host);
  faults_.handle_node_exit(host, host.take_exit_reason());
}

void World::dispatch_to_host(const Event& event) {
  Host& host = *hosts_[event.who];
  if (event.kind == EventKind::kStart) {
    // Try to start the node. start_node() does nothing if a fault is keeping the host down. The
    // node then starts later, when that fault ends.
    faults_.start_node(host);
    return;
  }
  if (host.state() == Host::State::kPaused) {
    host.defer_event(event);
    return;
  }
  if (host.state() == Host::State::kFrozen) {
    if (event.kind == EventKind::kDeliver) network_.drop(event.a);
    return;
  }
  bool stepped = false;
  switch (event.kind) {
    case EventKind::kDeliver: {
      const Endpoint from = network_.peek(event.a).from;
      const VirtualTime sent_at = network_.sent_at(event.a);
      const Duration late_by = network_.late_by(event.a);
      if (!network_.receive(event.a, arrived_packet_)) {
        if (narrator_.is_enabled()) narrator_.on_lost_in_flight(queue_.now(), arrived_packet_);
        return;
      }
      if (host.state() == Host::State::kDown) {
        // The host is down, so it refuses the client's connection.
        if (is_client(from)) {
          clients_.on_refused(static_cast<uint32_t>(from.value() - kFirstClient.value()),
                              host.id());
        }
        return;
      }
      if (!cluster_->admit(host, arrived_packet_, sent_at)) {
        if (narrator_.is_enabled()) narrator_.on_ignored(queue_.now(), arrived_packet_);
        return;
      }
      if (narrator_.is_enabled()) narrator_.add_message_cause(host, arrived_packet_, late_by);
      if (phase_ == Phase::kLiveness) liveness_.on_message(host, arrived_packet_, *workload_);
      stepped = host.on_deliver(std::move(arrived_packet_));
      break;
    }
    case EventKind::kTimer:
      if (narrator_.is_enabled()) narrator_.add_cause(host, "its timer went off");
      stepped = host.on_timer(event.a);
      break;
    case EventKind::kWake:
      if (narrator_.is_enabled()) narrator_.add_wake_cause(host);
      stepped = host.on_wake(event.a);
      break;
    case EventKind::kSocketsReady:
      if (narrator_.is_enabled()) narrator_.add_wake_cause(host, kSocketsReadyText);
      stepped = host.on_sockets_ready();
      break;
    default:
      if (narrator_.is_enabled()) narrator_.add_cause(host, "a disk call completed");
      stepped = host.on_disk(event.a);
      break;
  }
  if (stepped) after_step(host);
  faults_.handle_node_exit(host, host.take_exit_reason());
}

// Called each time that a node has run. Runs the simulator's checks on the node, counts its trace
// events, and writes a line to the trace.
void World::after_step(Host& host) {
  cluster_->after_step(host);
  for (const Note& note : host.last_notes()) {
    ++result_.notes[static_cast<size_t>(note.kind)];
    faults_.on_note(host, note.kind);
    if (phase_ == Phase::kLiveness) liveness_.on_note(host, note);
    if (note.kind == NoteKind::became_leader && result_.first_leader_ms < 0) {
      result_.first_leader_ms = queue_.now().time_since_epoch().count() / 1'000'000;
    }
  }
  if (story_ != nullptr) story_->mark_messages_handled(host.number());
  if (!narrator_.is_enabled()) return;
  narrator_.step(queue_.now(), host, /*always=*/oracles_.violation().has_value());
}

// A run proves nothing if its clients got almost no answers. This function gives such a run more
// time, without random losses and delays, and returns true if it has done so. Call it just before
// fault injection ends.
bool World::extend_safety_phase() {
  constexpr int64_t kExtraTimeouts = 100;
  if (clients_.kind() != ClientConnections::Kind::kTally) return false;  // too costly
  const Params& params = spec_.params;
  // Extend only runs that have a calm period (a time without planned faults). Their clients should
  // have got some answers, unless too many messages were lost at random.
  const bool has_calm = params.faults().calm_start_ms() > 0 || params.faults().calm_end_ms() > 0;
  const bool has_random_clients = spec_.operations.empty() && params.workload().clients() > 0;
  const bool has_answers = clients_.counts().ok + clients_.counts().rejected > 1;
  // The phase is extended at most once.
  const bool is_extended = queue_.now() > VirtualTime(ms(params.duration_ms()));
  if (!has_calm || !has_random_clients || has_answers || is_extended) return false;
  oracles_.excuse(excuse::kSafetyPhaseExtended,
                  "the clients have received almost no answers, so the safety phase is extended");
  network_.end_noise();
  queue_.push(queue_.now() + kExtraTimeouts * ms(pace_ms(params)), EventKind::kPhase, 0);
  return true;
}

// Ends the safety phase, in which faults happen, and begins the liveness phase, which checks that
// the cluster recovers.
void World::begin_liveness() {
  const Host* leader_host = leader_of(hosts_);
  result_.leader_at_safety_end = leader_host == nullptr ? kNoNode : leader_host->id();
  result_.committed_count = oracles_.committed_index().value();
  service_.judge(oracles_);
  phase_ = Phase::kLiveness;
  faults_.stop();
  network_.heal();
  tcp_.heal();
  clients_.stop();
  cluster_->stop_local_reads();
  // The faults are over. Bring at least a majority of the nodes back up, and check that the cluster
  // works again.
  liveness_.begin(nodes_to_heal(spec_, *cluster_));
}

VirtualTime World::calm_since() const {
  if (phase_ != Phase::kSafety) return liveness_.last_round_since();
  if (!faults_.service_excuse().empty()) return VirtualTime::max();
  const VirtualTime noise_at(us(network_.noise().empty() ? 0 : network_.noise().back().at_us));
  return service_.calm_after(std::max(faults_.undisturbed_since(), noise_at));
}

// Adds the event to the digest, which is a hash of everything that happens in the run. The hash
// covers the event's number, time and kind, its host or client, and the message that it delivers.
void World::fold(const Event& event) {
  digest_.fold(event_count_);
  digest_.fold(static_cast<uint64_t>(event.at.time_since_epoch().count()));
  digest_.fold(static_cast<uint64_t>(event.kind) << 32 | event.who);
  if (event.kind == EventKind::kDeliver || event.kind == EventKind::kClientReceive) {
    const Packet& packet = network_.peek(event.a);
    digest_.fold(packet.from.value());
    if (packet.foreign != nullptr) {
      digest_.fold(std::string_view(packet.foreign->bytes));
    } else {
      digest_.fold(packet.message);
    }
  } else if (event.kind != EventKind::kTimer && event.kind != EventKind::kClientTimer) {
    digest_.fold(event.a);
  }
}

RunResult World::result() {
  for (const auto& host : hosts_) {
    if (!host->has_node()) continue;
    digest_.fold(host->state_hash());
    digest_.fold(host->status().commit_index.value());
  }
  digest_.end_event(event_count_ + 1);
  result_.digest = digest_.value();
  result_.checkpoints = digest_.checkpoints();
  result_.marks = digest_.marks();
  fill_counts();
  result_.frames_corrupted = network_.corrupted_count();
  result_.member_changes = oracles_.member_changes();
  for (const auto& host : hosts_) {
    const DiskLosses& losses = host->disk().losses();
    result_.disk_losses.writes_lost += losses.writes_lost;
    result_.disk_losses.writes_torn += losses.writes_torn;
    result_.disk_losses.names_lost += losses.names_lost;
  }
  give_verdict(oracles_.violation());
  return std::move(result_);
}

// Copies the statistics of the run to the result, such as the number of events. If RunSpec::record
// is true, also copies the random choices that the run has made.
void World::fill_counts() {
  result_.event_count = event_count_;
  result_.sim_time = queue_.now().time_since_epoch();
  result_.ops = clients_.counts();
  result_.faults_fired = faults_.fired();
  result_.reached = cluster_->reached();
  result_.faults_coincided = faults_.coincided();
  result_.faults_without_effect = faults_.no_effect_count();
  result_.excuses = oracles_.excuses();
  result_.answers = oracles_.answer_counts();
  result_.liveness_excused = liveness_.is_excused();
  if (phase_ == Phase::kSafety) {
    result_.committed_count = oracles_.committed_index().value();
  }
  if (!spec_.record) return;
  RunRecord& record = result_.record;
  for (const Noise& noise : network_.noise()) *record.add_noise() = network_.noise_event(noise);
  for (const ClientOperation& operation : clients_.started_operations()) {
    *record.add_operation() = operation;
  }
  for (const int64_t begun_ns : faults_.begun_ns()) record.add_begun_ns(begun_ns);
}

RunResult World::result_of_failed_check(const std::string& message) {
  // Identify the failure by its "CHECK(...)" text alone, without the line number. That way, we
  // still recognize the failure after the source file has been edited.
  std::string clause = message;
  const size_t begin = clause.find("CHECK(");
  const size_t end = clause.find(") failed");
  if (begin != std::string::npos && end != std::string::npos) {
    clause = clause.substr(begin, end + 1 - begin);
  }
  const size_t named = message.find("CHECK(");
  narrator_.on_check_failed(queue_.now(),
                            named == std::string::npos ? message : message.substr(named));
  print_trail();
  if (spec_.subject.is_emulated) oracles_.give_up("the simulator has failed: " + message);
  give_verdict(Violation{"check", clause, message, event_count_});
  result_.digest = digest_.value();
  result_.checkpoints = digest_.checkpoints();
  Digest with_this_event = digest_;
  with_this_event.end_event(event_count_);
  result_.marks = with_this_event.marks();
  fill_counts();
  return result_;
}

RunResult run(const RunSpec& spec) { return World(spec).run(); }

}  // namespace tally::sim
