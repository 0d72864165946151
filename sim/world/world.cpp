#include "sim/world/world.h"

#include <utility>

#include "core/check.h"
#include "core/draw.h"
#include "core/machine_call.h"
#include "core/text.h"
#include "sim/plan/plan.h"
#include "sim/world/stages.h"

namespace tally::sim {
namespace {

constexpr GroupId kGroup{.cluster_id = 1, .group_id = 1};

Tracing tracing_of(const RunSpec& spec) {
  if (spec.traces_calls) return Tracing::kCalls;
  const bool is_traced = spec.explain || spec.trace != nullptr || spec.trail != nullptr;
  return is_traced ? Tracing::kSteps : Tracing::kNone;
}

uint64_t first_seed_of(const RunSpec& spec) {
  return has_stages(spec.params) ? static_cast<uint64_t>(spec.params.boot_seed()) : spec.seed;
}

// Says what the state machine was working on when the run broke down, if anything.
FailureText machine_call_text(const Workload& workload) {
  const MachineCall call = std::exchange(machine_call, {});
  std::string text;
  if (!call.query.empty()) {
    text = fmt::format("This was in '{}'", workload.query_text(call.query));
  } else if (!call.command.empty()) {
    text = fmt::format("This was in the command '{}'", workload.command_text(call.command));
    if (call.entry != LogIndex(0)) text += fmt::format(" of entry {}", call.entry.value());
  } else if (call.entry != LogIndex(0)) {
    text = fmt::format("This was in entry {}, outside of any command", call.entry.value());
  }
  return FailureText::sentence(printable(text));
}

}  // namespace

World::World(const RunSpec& spec)
    : spec_(spec),
      network_(first_seed_of(spec), spec.params.network(), spec.params.steady_ms(),
               static_cast<uint32_t>(spec.params.nodes()),
               static_cast<uint32_t>(spec.params.workload().clients() + 1), kGroup, queue_),
      tcp_(first_seed_of(spec), spec.params, queue_, network_),
      workload_(spec_.subject.requests.make_workload(spec.seed, spec.params)),
      clients_(spec.seed, spec_.params, spec.operations, queue_, *workload_),
      story_(spec.explain ? std::make_unique<Story>(static_cast<uint32_t>(spec.params.nodes()),
                                                    clients_.client_count())
                          : nullptr),
      chronicle_(spec.keeps_chronicle || spec.explain
                     ? std::make_unique<Chronicle>(static_cast<uint32_t>(spec.params.nodes()))
                     : nullptr),
      narrator_(spec.trace, story_.get(), chronicle_.get()),
      cluster_(spec_.subject.make_cluster(
          {.hosts = {first_seed_of(spec), spec_.params, queue_, network_, *workload_, &tcp_},
           .spec = spec_,
           .workload = *workload_,
           .clients = clients_,
           .faults = faults_,
           .narrator = narrator_,
           .story = story_.get(),
           .result = result_,
           .tracing = tracing_of(spec)})),
      hosts_(cluster_->hosts()),
      oracles_(cluster_->oracles()),
      faults_({.params = spec_.params,
               .plan = spec_.plan,
               .queue = queue_,
               .network = network_,
               .tcp = tcp_,
               .hosts = hosts_,
               .cluster = *cluster_,
               .narrator = narrator_,
               .story = story_.get()}) {
  network_.force_noise(spec.noise);
  if (narrator_.is_enabled()) {
    oracles_.set_excuse_reader([this](const std::string& text) {
      narrator_.write_line({queue_.now(), {Who::kExcuse}, text});
    });
  }
  if (story_ != nullptr) queue_.remember_origins();
  result_.seed = spec.seed;
  result_.notes.resize(kNoteCount);
}

World::~World() = default;

RunResult World::run() {
  run_to_stage(UINT64_MAX);
  running_event_ = 0;
  cluster_->finish(digest_);
  complete_result();
  const bool goes_on = spec_.waits_for_recovery && result_.violation && !result_.is_known();
  return goes_on ? result_with_follow_up() : std::move(result_);
}

// Nothing that happens now changes the verdict, the counts or the digest.
RunResult World::result_with_follow_up() {
  RunResult ended = result_;
  const uint64_t last_event = event_count_ + static_cast<uint64_t>(spec_.params.event_count_max());
  spec_.trail = nullptr;
  const std::string later = cluster_->follow_up([&] {
    if (queue_.empty() || event_count_ >= last_event || oracles_.limit()) return false;
    dispatch(queue_.pop());
    return true;
  });
  ended.violation->message += FailureText::sentence(later);
  return ended;
}

bool World::run_to_stage(uint64_t stage) {
  if (!std::exchange(has_started_, true)) cluster_->start();
  if (paused_at_ && paused_at_->a >= stage) return true;
  if (const std::optional<Event> event = std::exchange(paused_at_, std::nullopt)) step(*event);
  while (!is_over()) {
    CHECK(!queue_.empty());
    const Event event = queue_.pop();
    if (event.kind == EventKind::kStage && event.a >= stage) {
      paused_at_ = event;
      return true;
    }
    step(event);
  }
  return false;
}

void World::switch_to(const RunSpec& spec) {
  CHECK(paused_at_ && last_common_stage(spec_, spec) >= paused_at_->a);
  result_.seed = spec_.seed = spec.seed;
  take_test_params(spec.params, spec_.params);
  spec_.plan = spec.plan;
  spec_.operations = spec.operations;
  spec_.redraw = spec.redraw;
  spec_.second_hold = spec.second_hold;
  spec_.record = spec.record;
  spec_.takes_stacks = spec.takes_stacks;
  spec_.sought_clause = spec.sought_clause;
  spec_.waits_for_recovery = spec.waits_for_recovery;
  faults_.on_new_plan();
  clients_.give(spec_.operations);
}

void World::step(const Event& event) {
  if (!dispatch(event)) return;
  faults_.after_event();
  cluster_->after_event();
  const auto limit = static_cast<uint64_t>(spec_.params.event_count_max());
  if (event_count_ == limit - limit / 10) answers_before_last_tenth_ = clients_.counts().ok;
  if (event_count_ >= limit) end_at_event_limit();
  if (on_progress_) on_progress_(event_count_);
  if (!network_.codec_error().empty()) {
    oracles_.violate(Oracle::kCodec, "the wire codec failed", network_.codec_error());
  }
}

// A run whose last events still serve its clients at a usual cost is merely long.
void World::end_at_event_limit() {
  constexpr uint64_t kAnswerCountMin = 100;
  constexpr uint64_t kEventsPerAnswerMax = 200;
  const uint64_t answer_count = clients_.counts().ok - answers_before_last_tenth_;
  if (!is_over() &&
      answer_count >= std::max(kAnswerCountMin, event_count_ / 10 / kEventsPerAnswerMax)) {
    is_too_long_ = true;
    return oracles_.give_up(fmt::format(
        "the run has reached its limit of {} events after {} ms, while its clients were still "
        "getting answers; raise the limit with --set event_count_max=N",
        event_count_, queue_.now().time_since_epoch() / ms(1)));
  }
  const std::string text = fmt::format(
      "the run has not ended after {} events; if it is just long and "
      "not stuck, raise the limit with --set event_count_max=N",
      event_count_);
  cluster_->on_breakdown(text);
  oracles_.violate(Oracle::kHang, "the run has too many events", text);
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
      if (!cluster_->take_timer(event)) return false;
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
    case EventKind::kFault: faults_.begin(event.a); break;
    case EventKind::kFaultStep: faults_.step(event.a); break;
    case EventKind::kFaultEnd: faults_.end(event.a); break;
    default: cluster_->on_event(event); break;
  }
  if (result_.first_fault_event == 0 && faults_.has_begun())
    result_.first_fault_event = event_count_;
  cluster_->record(digest_);
  digest_.end_event(event_count_);
  print_trail();
  narrator_.end_event();
  return true;
}

// The kernel of a machine takes a segment even while the program is paused.
void World::on_segment(const Event& event) {
  if (!tcp_.on_segment(event)) return;
  const auto host_count = static_cast<uint32_t>(hosts_.size());
  if (event.who >= host_count) {
    return cluster_->on_event(
        {.at = event.at, .kind = EventKind::kClientWake, .who = event.who - host_count});
  }
  dispatch_to_host({.at = event.at, .kind = EventKind::kSocketsReady, .who = event.who});
}

void World::dispatch_to_host(const Event& event) {
  Host& host = *hosts_[event.who];
  if (event.kind == EventKind::kStart) {
    // Try to start the node. start_node() does nothing if a fault is keeping the host down. The
    // node then starts later, when that fault ends.
    faults_.on_start_event(host);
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
    case EventKind::kDeliver: return cluster_->on_event(event);
    case EventKind::kTimer:
      if (narrator_.is_enabled()) narrator_.add_cause(host, "its timer went off");
      stepped = host.on_timer(event.a);
      break;
    case EventKind::kWake:
      if (narrator_.is_enabled()) narrator_.add_wake_cause(host);
      stepped = host.on_wake(event.a);
      break;
    case EventKind::kSocketsReady:
      if (narrator_.is_enabled()) narrator_.add_sockets_cause(host);
      stepped = host.on_sockets_ready();
      break;
    default:
      if (narrator_.is_enabled())
        narrator_.add_cause(host, std::as_const(host).disk().completion_text(event.a));
      stepped = host.on_disk(event.a);
      break;
  }
  if (stepped) cluster_->after_step(host);
  faults_.handle_node_exit(host, host.take_exit_reason());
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

void World::complete_result() {
  digest_.end_event(event_count_ + 1);
  result_.digest = digest_.value();
  result_.checkpoints = digest_.checkpoints();
  result_.marks = digest_.marks();
  fill_counts();
  result_.frames_corrupted = network_.corrupted_count();
  for (const auto& host : hosts_) {
    const DiskLosses& losses = host->disk().losses();
    result_.disk_losses.writes_lost += losses.writes_lost;
    result_.disk_losses.writes_torn += losses.writes_torn;
    result_.disk_losses.names_lost += losses.names_lost;
  }
  give_verdict(oracles_.violation());
}

// Copies the statistics of the run to the result, such as the number of events. If RunSpec::record
// is true, also copies the random choices that the run has made.
void World::fill_counts() {
  result_.event_count = event_count_;
  result_.sim_time = queue_.now().time_since_epoch();
  result_.ops = clients_.counts();
  result_.faults_fired = faults_.fired();
  result_.faults_coincided = faults_.coincided();
  result_.faults_without_effect = faults_.no_effect_count();
  result_.excuses = oracles_.excuses();
  result_.answers = oracles_.answer_counts();
  if (spec_.subject.parameters.contains("faults.rare_paths"))
    result_.work.steps = faults_.step_table();
  for (size_t i = 0; const int64_t begun_ns : faults_.begun_ns()) {
    const Fault& fault = spec_.plan[i++];
    // A strategy waits for steps that most runs never take.
    if (begun_ns >= 0 || !fault.trigger().when().step().has_name() || !spec_.strategies.empty())
      continue;
    result_.remarks[fmt::format("fault {} did not begin {}", fault.id(),
                                trigger_text(fault.trigger()))] = 1;
  }
  const std::vector<OperationId> ids = ids_of(spec_.operations);
  for (size_t i = 0; i < ids.size() && spec_.variation_of.empty() && cluster_->is_over(); ++i) {
    if (us(spec_.operations[i].at_us()) <= ms(spec_.params.duration_ms()) ||
        clients_.has_begun(ids[i]))
      continue;
    result_.remarks[fmt::format("operation {} was never sent, because duration_ms is only {}",
                                i + 1, spec_.params.duration_ms())] = 1;
    break;
  }
  cluster_->fill_counts();
  if (!spec_.record) return;
  RunRecord& record = result_.record;
  for (const Noise& noise : network_.noise()) *record.add_noise() = network_.noise_event(noise);
  for (const ClientOperation& operation : clients_.started_operations()) {
    *record.add_operation() = operation;
  }
  for (const int64_t begun_ns : faults_.begun_ns()) record.add_begun_ns(begun_ns);
  for (size_t i = 0; i < spec_.plan.size(); ++i) *record.add_trigger() = faults_.named_trigger(i);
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
  cluster_->on_breakdown("the simulator has failed: " + message);
  give_verdict(
      Violation{Oracle::kCheck, clause, message + machine_call_text(*workload_), event_count_});
  result_.digest = digest_.value();
  result_.checkpoints = digest_.checkpoints();
  Digest with_this_event = digest_;
  with_this_event.end_event(event_count_);
  result_.marks = with_this_event.marks();
  fill_counts();
  return result_;
}

void World::give_verdict(const std::optional<Violation>& violation) {
  if (oracles_.limit()) {
    using enum RunResult::Verdict;
    result_.set_verdict(is_too_long_ ? kUndecided : kUnsupported, *oracles_.limit());
  } else if (violation) {
    result_.set_violation(*violation);
  }
}

RunResult run(const RunSpec& spec) { return World(spec).run(); }

}  // namespace tally::sim
