// The part of ProcessCluster that leads a run from empty disks to the last answers.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/check.h"
#include "sim/plan/planner.h"
#include "sim/programs/process_cluster.h"
#include "sim/world/fault_runner.h"
#include "sim/world/sim_tcp.h"
#include "sim/world/stages.h"

namespace tally::sim {

constexpr Duration kHarnessBootMax = std::chrono::minutes(10);

void ProcessCluster::start() {
  if (boots_servers()) set_noise(run_.spec.subject.planner->calm());
  if (programs_.setup.has_first_start() || boots_servers() ||
      run_.spec.params.workload().bulk_writes() > 0) {
    enter(Phase::kPrepare);
    after_event();
    return power_on();
  }
  // A fault at time 0 takes effect before any node runs.
  schedule_faults();
  power_on();
  begin_clients();
}

void ProcessCluster::on_event(const Event& event) {
  if (event.kind == EventKind::kPhase) return on_deadline();
  if (event.kind == EventKind::kStage) return begin_stage(event.a);
  if (event.kind == EventKind::kClientOperation) return clients_->on_operation(event.who, event.a);
  CHECK(event.kind == EventKind::kClientWake, "programs use only sockets");
  if (phase_ >= Phase::kClients) return clients_->wake(event.who);
  if (phase_ == Phase::kSetUp) run_setup();
}

void ProcessCluster::after_event() {
  write_cores_if_due();
  if (phase_ <= Phase::kComeUp) release_services();
  if (awaits_health_checks_) on_deadline();
  if (awaits_end_of_solo_ && nodes_.test->program().machine().solo_call_count()) {
    awaits_end_of_solo_ = false;
    run_.hosts.queue.push(programs_.now(), EventKind::kStage, 0);
  }
  // The node that was to miss the load may be the only primary.
  if (phase_ == Phase::kClients && clients_->is_load_stuck()) run_.faults.bring_back();
  while (is_complete()) {
    is_over_ = phase_ == Phase::kLastWork;
    if (is_over_) return;
    enter(std::exchange(has_turn_, false) ? Phase::kRejoin
                                          : static_cast<Phase>(static_cast<int>(phase_) + 1));
  }
}

void ProcessCluster::release_services() {
  const auto is_met = [&](const auto& need) {
    return nodes_.services.at(need.first)->has_met(need.second);
  };
  for (const auto& [number, service] : nodes_.services) {
    if (service->is_waiting() && std::ranges::all_of(service->rules().needs, is_met))
      service->release();
  }
}

bool ProcessCluster::is_complete() const {
  switch (phase_) {
    case Phase::kFirstStart: return programs_.now() >= deadline_;
    case Phase::kClients: return programs_.now() >= deadline_ && clients_->has_booted();
    case Phase::kTurn: return !clients_->is_sending_extra();
    case Phase::kSetUp: return !setup_ || setup_->has_succeeded() || has_setup_said_complete_;
    case Phase::kSettle: return programs_.now() >= settled_at();
    case Phase::kFirstCommand: return clients_->is_prepared();
    case Phase::kTest: return is_test_over();  // or on_deadline() ends it
    case Phase::kLastWork:
      return clients_->is_done() && std::ranges::all_of(nodes_.all, [](const auto& one) {
               return one->has_reached(ProcessHost::Goal::kDone);
             });
    default:
      return std::ranges::none_of(nodes_.all, [&](const auto& one) { return waits_for(*one); });
  }
}

// A program with Antithesis's SDK can say when it is ready, so it gets more time, unless the file
// has decided on one.
VirtualTime ProcessCluster::settled_at() const {
  const ClusterSetup& setup = programs_.setup;
  if (setup.has_project()) {
    if (programs_.sdk.is_setup_complete) return entered_at_;
    if (setup.has_given_start_time) return entered_at_ + setup.starts_within;
    // A `test` may be the one that says it.
    const bool is_harness = !setup.test && (programs_.sdk.is_used || !setup.templates.empty());
    return entered_at_ + (is_harness ? kHarnessBootMax : setup.starts_within);
  }
  if (!boots_servers() || setup.shows_readiness() || programs_.sdk.is_setup_complete)
    return entered_at_;
  const bool waits = programs_.sdk.is_used && !setup.has_given_start_time;
  return entered_at_ + setup.starts_within + (waits ? setup.recovers_within : ms(0));
}

bool ProcessCluster::waits_for(const ProcessHost& node) const {
  using enum ProcessHost::Goal;
  switch (phase_) {
    case Phase::kPrepare: return !node.has_reached(kPrepared);
    case Phase::kComeUp: return !node.has_reached(kUp);
    case Phase::kActions: return !node.has_reached(kIdle);
    default: return !node.has_reached(kWorking);
  }
}

void ProcessCluster::enter(Phase phase) {
  const ClusterSetup& setup = programs_.setup;
  const VirtualTime now = programs_.now();
  phase_ = phase;
  awaits_health_checks_ = false;
  const VirtualTime last_entered_at = std::exchange(entered_at_, now);
  deadline_ = now + (phase < Phase::kTest ? setup.set_up_step_max() : setup.recovers_within);
  switch (phase) {
    case Phase::kPrepare: break;
    case Phase::kComeUp:
      for (ServerRole* node : nodes_.servers) node->restart_after_disk_error();
      break;
    case Phase::kFirstStart:
      run_.faults.schedule(/*in_first_start=*/true);
      deadline_ = now;
      for (const Fault& fault : run_.spec.plan) {
        if (!fault.trigger().first_start()) continue;
        const Trigger& trigger = fault.trigger();
        const int64_t latest_ms = trigger.at_ms() + trigger.deadline_ms() + trigger.after_ms();
        deadline_ = std::max(deadline_, now + ms(latest_ms + fault.duration_ms() + 1));
      }
      break;
    case Phase::kSetUp:
      if (!setup.setup) break;
      setup_machine_.emplace(programs_, programs_.node_count() + run_.clients.client_count() - 1,
                             *setup.setup, nullptr, nullptr);
      setup_.emplace(programs_, *setup_machine_, setup.setup->start,
                     Errand::Rules{"setup", setup.set_up_attempt_max()});
      setup_machine_->on_setup_complete([this] { has_setup_said_complete_ = true; });
      setup_alarm_.set(run_.hosts.queue, run_.clients.client_count() - 1, now);
      break;
    case Phase::kRejoin:
      if (run_.faults.bring_back()) healed_at_ = now;
      for (const auto& node : nodes_.all)
        deadline_ = std::max(deadline_, now + setup.recovers_within + node->extra_recovery_time());
      [[fallthrough]];
    case Phase::kJoin:
      setup_.reset();
      for (const auto& node : nodes_.all) node->check();
      break;
    case Phase::kSettle:
      if (setup.has_project()) deadline_ = now + std::max(kHarnessBootMax, setup.starts_within);
      if (!is_complete()) run_.hosts.queue.push(now + setup.starts_within, EventKind::kPhase, 0);
      break;
    case Phase::kClients:
      deadline_ = now;
      if (!boots_servers() && run_.spec.params.workload().bulk_writes() == 0) break;
      if (!programs_.sdk.is_setup_complete &&
          now - last_entered_at >= setup.starts_within + setup.recovers_within) {
        findings_.remark(setup.has_project()
                             ? "the boot has waited in vain for setup_complete; let a service send "
                               "it, or shorten the wait with starts_within_ms"
                             : "the boot has waited in vain for setup_complete; give ready_when or "
                               "starts_within_ms");
      }
      deadline_ += setup.election_timeout / 10;
      begin_bulk_load();
      clients_->boot();
      break;
    case Phase::kFirstCommand:
      programs_.is_booting = false;
      if (clients_->is_prepared()) return;
      deadline_ = VirtualTime::max();  // the command has its own
      if (boots_servers()) return run_.hosts.queue.push(now, EventKind::kStage, 0);
      return clients_->prepare();
    case Phase::kTest:
      run_.narrator.write_main_line(now, {Who::kPhase},
                                    "the cluster is ready; faults and operations count from here");
      deadline_ = VirtualTime::max();
      if (boots_servers()) return run_.hosts.queue.push(now, EventKind::kStage, 0);
      schedule_faults();
      return begin_clients();
    case Phase::kActions: heal(); break;
    case Phase::kTurn: return begin_turn();
    case Phase::kLastWork:
      for (const auto& node : nodes_.all) node->on_cluster_recovered();
      return clients_->probe();  // they watch the time themselves
  }
  if (!is_complete()) run_.hosts.queue.push(deadline_, EventKind::kPhase, 0);
}

// Commands may share their machine with a server.
ProcessCluster::Traffic ProcessCluster::traffic() const {
  Traffic all;
  for (const auto& node : nodes_.all) {
    const Program& program = node->program();
    all.contact_count += program.contact_count();
    if (!programs_.setup.makes_work(node->number())) continue;
    all.contact_count += program.machine().loopback_count();
    all.work_count += program.machine().loopback_count() + program.recorder().send_count();
  }
  return all;
}

// A service may be the workload of its project, and sleep at first.
bool ProcessCluster::is_warming_up() const {
  const ClusterSetup& setup = programs_.setup;
  if (!setup.has_project() || setup.has_workload()) return clients_->is_warming_up();
  return nodes_.all.size() > 1 && traffic().contact_count == first_traffic_.contact_count &&
         programs_.plan_delay < 2 * setup.recovers_within;
}

void ProcessCluster::schedule_faults() {
  if (!has_stages(run_.spec.params)) return run_.faults.schedule();
  run_.faults.schedule_some(programs_.now(), sets_wall_clock);
  awaits_end_of_solo_ = true;
}

void ProcessCluster::end_solo() {
  nodes_.test->end_boot();
  run_.faults.schedule_some(programs_.test_begin, std::not_fn(sets_wall_clock));
  deadline_ = std::max(programs_.now(), programs_.test_begin + ms(run_.spec.params.duration_ms()));
  run_.hosts.queue.push(deadline_, EventKind::kPhase, 0);
}

// The run may have become another one just before, so all that is planned is read only here.
void ProcessCluster::begin_stage(uint64_t stage) {
  if (phase_ == Phase::kFirstCommand) {
    take_own_seed();
    set_noise(run_.spec.subject.planner->calm());
    return clients_->prepare();
  }
  if (phase_ != Phase::kTest) return;
  if (is_lone_test(run_.spec)) return end_solo();
  const Params& params = run_.spec.params;
  if (stage == 1 && nodes_.test == nullptr && is_warming_up()) {
    const Duration pause = ms(std::max<int64_t>(1, stage_ms(params) / 4));
    if (entered_at_ == programs_.test_begin)
      run_.narrator.write_line(
          {programs_.now(), {Who::kPhase}, "further faults wait until a client reaches a node"});
    entered_at_ += pause;
    programs_.plan_delay += pause;
    run_.clients.postpone(pause);
    run_.result.test_begin += pause;
    return run_.hosts.queue.push(programs_.now() + pause, EventKind::kStage, 0, stage);
  }
  const VirtualTime begin = entered_at_;
  const Duration end = ms(stage_ms(params)) * static_cast<int64_t>(stage + 1);
  if (stage == 0) take_own_seed();
  if (stage == 1) run_.faults.bring_back();  // so that it catches up among the faults
  run_.faults.schedule_stage(begin, stage);
  run_.clients.release_until(begin + end);
  if (stage == 0) begin_clients();
  if (end < ms(params.duration_ms())) {
    return run_.hosts.queue.push(begin + end, EventKind::kStage, 0, stage + 1);
  }
  deadline_ = begin + ms(params.duration_ms());
  run_.hosts.queue.push(deadline_, EventKind::kPhase, 0);
}

void ProcessCluster::take_own_seed() {
  const RunSpec& spec = run_.spec;
  const bool is_redrawn = spec.redraw && programs_.now() >= spec.redraw->from;
  const uint64_t seed = is_redrawn ? spec.redraw->seed : spec.seed;
  run_.hosts.network.set_seed(seed);
  run_.hosts.tcp->set_seed(seed);
  for (Host* host : all_hosts_) host->set_seed(seed);
  for (Program* program : programs_.all) {
    program->machine().set_seed(machine_seed(seed, program->number()));
  }
  run_.clients.set_seed(spec.seed);
  run_.workload.redraw(spec.seed, spec.params);
  set_noise(spec.params);
}

void ProcessCluster::set_noise(const Params& params) {
  run_.hosts.network.set_params(params.network());
  run_.hosts.tcp->set_noise(params);
  for (Host* host : all_hosts_) host->set_disk_latency(params.disk());
}

void ProcessCluster::begin_clients() {
  phase_ = Phase::kTest;
  programs_.is_booting = false;
  programs_.test_begin = programs_.now();
  run_.result.test_begin = programs_.now().time_since_epoch();
  if (run_.spec.params.disk().written_back()) {
    for (const auto& node : nodes_.all) node->write_back();
  }
  first_traffic_ = traffic();
  clients_->start();
  for (const auto& node : nodes_.all) node->on_cluster_ready();
  if (has_stages(run_.spec.params)) return;
  deadline_ = programs_.now() + ms(run_.spec.params.duration_ms());
  run_.hosts.queue.push(deadline_, EventKind::kPhase, 0);
}

void ProcessCluster::run_setup() {
  if (!setup_machine_ || !setup_) return;
  const Time now(programs_.now().time_since_epoch());
  Time next = setup_machine_->run(now);
  next = std::min(next, setup_->step(now));
  if (next == kNever) return;
  setup_alarm_.set(run_.hosts.queue, run_.clients.client_count() - 1,
                   VirtualTime(next.time_since_epoch()));
}

void ProcessCluster::begin_bulk_load() {
  const ClusterSetup& setup = programs_.setup;
  const int64_t count = run_.spec.params.workload().bulk_writes();
  if (count == 0) return;
  run_.narrator.write_main_line(programs_.now(), {Who::kPhase},
                                fmt::format("a bulk load of {} writes begins", count));
  // Of two nodes, both may be needed for a write, unless they only agree eventually.
  const bool can_spare = setup.data_nodes.size() > 2 || setup.model->traits().reads_at_own_node;
  if (count <= kFarBehind || !setup.has_replicas() || !can_spare || !setup.absence() ||
      !has_stages(run_.spec.params))
    return;
  // The first node is often the primary.
  const size_t last = setup.data_nodes.size() - 1;
  const uint32_t absent =
      setup.data_nodes[nodes_.all[setup.data_nodes[last]]->leads() ? last - 1 : last];
  run_.faults.take_away(*setup.absence(), {absent}, "so that it misses the bulk load");
}

void ProcessCluster::begin_turn() {
  if (!run_.spec.params.workload().read_replicas()) return;
  const Host* leader_host = leader();
  std::optional<ReplicaTurns::Turn> turn =
      turns_.next(leader_host == nullptr ? std::nullopt : std::optional(leader_host->number()));
  if (!turn) return;
  has_turn_ = true;
  if (!turn->absent.empty()) {
    run_.faults.take_away(*programs_.setup.absence(), turn->absent,
                          "so that other nodes must serve the reads");
  }
  clients_->send_extra(std::move(turn->reads));
}

// A cluster file does not say which nodes could do without the others, so all are healed.
void ProcessCluster::heal() {
  const Host* leader_host = leader();
  run_.result.leader_at_safety_end = leader_host == nullptr ? kNoNode : leader_host->id();
  healed_at_ = programs_.now();
  run_.faults.bring_back();
  end_faults();
  clients_->on_healed();
  const ClusterSetup& setup = programs_.setup;
  const bool services_work = setup.has_project() && !setup.has_workload() &&
                             programs_.sdk.is_used && nodes_.all.size() > 1;
  if ((services_work || setup.needs_traffic()) && run_.faults.has_begun())
    run_.result.work.checks["messages between services"].good =
        traffic().contact_count - first_traffic_.contact_count;
  for (const auto& node : nodes_.all) {
    node->heal();
    run_.faults.start_node(*node);
  }
  if (programs_.setup.server_count() == 0) return;
  run_.narrator.write_line(
      {programs_.now(), {Who::kPhase}, "healing: all faults are over, and all nodes run"});
}

// A service may have made its last attempt before those that it needs were back. Docker's pause is
// not its fault, so it gets one more start, and all its time for that.
bool ProcessCluster::extend_for_restarts() {
  if (restart_allowance_ > Duration(0)) return false;
  for (const auto& [number, service] : nodes_.services) {
    if (waits_for(*service))
      restart_allowance_ = std::max(restart_allowance_, service->next_pause());
  }
  if (restart_allowance_ == Duration(0)) return false;
  restart_allowance_ += programs_.setup.recovers_within;
  deadline_ += restart_allowance_;
  run_.hosts.queue.push(deadline_, EventKind::kPhase, 0);
  return true;
}

void ProcessCluster::on_deadline() {
  const bool has_own_end = phase_ == Phase::kClients || phase_ >= Phase::kTurn;
  if (programs_.now() < deadline_ || has_own_end || is_complete()) return;
  if (phase_ == Phase::kTest) return enter(Phase::kActions);
  if (phase_ == Phase::kActions) return enter(Phase::kRejoin);
  if (phase_ == Phase::kRejoin && extend_for_restarts()) return;
  // The time is that of the services, and their health checks may notice later.
  awaits_health_checks_ = std::ranges::any_of(nodes_.services, [&](const auto& one) {
    return !setup_ && one.second->awaits_health_check(deadline_);
  });
  if (awaits_health_checks_) return;
  if (phase_ < Phase::kTest) {
    for (const auto& [number, service] : nodes_.services) service->give_up_on_health();
    if (is_complete()) return;
  }
  if (phase_ == Phase::kRejoin) {
    bool has_new_disk = false;
    for (ServerRole* node : nodes_.servers) has_new_disk |= node->replace_if_damaged();
    if (has_new_disk) return enter(Phase::kRejoin);
  }
  const ClusterSetup& setup = programs_.setup;
  // A service that waits for another one is not the cause.
  const auto first = std::ranges::min_element(nodes_.servers, {}, [&](const ServerRole* one) {
    return std::pair(!waits_for(*one), one->is_waiting());
  });
  Finding finding{.oracle = Oracle::kLiveness,
                  .symptom = setup_ ? setup_->symptom() : (*first)->symptom(),
                  .who = setup_ ? "" : (*first)->program().launch().title};
  if (phase_ == Phase::kRejoin) {
    finding.rule = "a healed node does not work again";
    finding.message = fmt::format(
        "{} ms (recovers_within_ms{}{}) after the last fault, ", (deadline_ - entered_at_) / ms(1),
        deadline_ - entered_at_ > setup.recovers_within + restart_allowance_ ? " and start_period"
                                                                             : "",
        restart_allowance_ > Duration(0) ? ", and one more restart" : "");
  } else {
    const bool has_faults = run_.faults.has_begun();
    finding.oracle = has_faults ? Oracle::kLiveness : Oracle::kSetup;
    finding.rule = has_faults ? "faults in its first start stop the cluster"
                              : "the set-up of the cluster file fails";
    finding.message = fmt::format("after {} ms (starts_within_ms and recovers_within_ms), ",
                                  setup.set_up_step_max() / ms(1));
  }
  finding.message += complaints();
  findings_.report(finding);
}

// Says what the phase still waits for. Nodes with the same complaint are named together.
FailureText ProcessCluster::complaints() const {
  if (setup_) return setup_->failure_text();
  FailureText text;
  FailureText last;
  for (const ServerRole* node : nodes_.servers) {
    if (!waits_for(*node)) continue;
    const FailureText complaint = node->complaint();
    const std::string name = programs_.name_of(programs_.who(node->number())) + " ";
    text += text.empty() ? name : FailureText::sentence(name, ";");
    text += complaint == last ? "too" : complaint;
    last = complaint;
  }
  return text;
}

std::string ProcessCluster::follow_up(const std::function<bool()>& step) {
  if (!run_.result.violates(Oracle::kLiveness)) return {};
  run_.narrator.write_line(
      {programs_.now(), {Who::kPhase}, "the time is over; the run goes on to see if they recover"});
  const VirtualTime until = programs_.now() + 3 * programs_.setup.recovers_within;
  run_.hosts.queue.push(until, EventKind::kPhase, 0);
  deadline_ = VirtualTime::max();
  while (!is_complete() && programs_.now() < until && step()) {
  }
  return fmt::format("It {} {} s", is_complete() ? "recovered after" : "did not recover within",
                     (programs_.now() - healed_at_) / ms(1000));
}

}  // namespace tally::sim
