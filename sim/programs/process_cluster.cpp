#include "sim/programs/process_cluster.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>

#include "core/check.h"
#include "core/draw.h"
#include "core/text.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/plan.h"
#include "sim/programs/search/delay_plans.h"
#include "sim/world/fault_runner.h"

namespace tally::sim {

ProcessCluster::ProcessCluster(const ClusterSetup& setup, const RunEnv& run)
    : Cluster(run),
      findings_(setup.allowances, history_, [this] { return run_.faults.first_fired_at(); }),
      programs_{.setup = setup,
                .spec = run.spec,
                .env = run.hosts,
                .tracing = run.tracing,
                .faults = run.faults,
                .findings = findings_} {
  CHECK(run.hosts.params.nodes() == std::ssize(setup.nodes));
  if (run.narrator.is_enabled()) programs_.narrator = &run.narrator;
  programs_.story = run.story;
  for (const auto& node : nodes_.all) all_hosts_.push_back(node.get());
  node_names_ = programs_.node_names();
  if (Chronicle* chronicle = run.narrator.chronicle()) {
    for (const auto& node : nodes_.all)
      chronicle->lanes[node->number()].name = node_names_[node->number()];
  }
  clients_ = !setup.templates.empty() ? make_template_clients(programs_, run.clients, nodes_)
             : setup.has_free_clients ? make_free_clients(programs_, run.clients, history_)
                                      : make_driven_clients(programs_, run.clients, run.workload,
                                                            history_, nodes_, early_answers_);
}

void ProcessCluster::after_step(Host& host) {
  ProcessHost& node = *nodes_.all[host.number()];
  for (const Note& note : node.last_notes()) {
    count_note(node, note.kind);
    if (Chronicle* chronicle = run_.narrator.chronicle())
      chronicle->record_note(programs_.now(), node.number(), note);
    // Faults that have spared a node while it was prepared act on it now.
    if (note.kind == NoteKind::recovered && node.program().launch().prepare) {
      run_.faults.set_disk_faults(node);
    }
  }
  if (node.disk().io_error_count() > 0) run_.faults.count_failed_sync(node);
  if (!run_.narrator.is_enabled()) return;
  run_.narrator.step(programs_.now(), node, node.step_effects(), node.last_notes(),
                     /*always=*/findings_.failure() && !programs_.setup.is_spared(node.number()));
}

void ProcessCluster::record(Digest& digest) {
  uint64_t all = 0;
  for (const Program* program : programs_.all) all = draw(all, program->machine().digest());
  digest.fold(all);
  if (Chronicle* chronicle = run_.narrator.chronicle()) {
    const Host* leader_host = leader();
    for (const auto& node : nodes_.all) {
      const bool has_run =
          chronicle->lanes[node->number()].spans.back().standing != Standing::kDown;
      if (node.get() == nodes_.test && has_run != node->has_node()) {
        chronicle->record_line(programs_.now(), Who::node(node->id().value()),
                               has_run ? "ends its test" : "starts its test");
      }
      const Standing role = node.get() == leader_host ? Standing::kLeader : Standing::kFollower;
      chronicle->record_standing(programs_.now(), *node, run_.hosts.network,
                                 node->has_node() ? role : Standing::kDown);
    }
  }
  if (run_.story == nullptr) return;
  for (const auto& node : nodes_.all) {
    Story::NodeState state;
    if (node.get() == leader()) {
      state.role = NodeStatus::Role::kLeader;
      state.leader = node->id();
    }
    run_.story->record_host_state(*node, state);
  }
}

// ---- Faults

const Host* ProcessCluster::leader() const {
  for (const auto& node : nodes_.all) {
    if (node->has_node() && node->leads()) return node.get();
  }
  return nullptr;
}

// Without a leader, any running node stands in. All servers count as voters.
Cluster::Side ProcessCluster::leaders_side() const {
  const Host* first = leader();
  for (const ServerRole* node : nodes_.servers) {
    if (first == nullptr && node->has_node()) first = node;
  }
  if (first == nullptr) return {};
  Side side{{first->number()}, nodes_.servers.size() / 2 + 1};
  for (const ServerRole* node : nodes_.servers) {
    if (node != first) side.voters.push_back(node->number());
  }
  return side;
}

bool ProcessCluster::begin_fault(const Fault& fault, Host& host) {
  if (fault.kind() == IDLE) {
    const VirtualTime end = programs_.now() + ms(has_end(fault) ? fault.duration_ms() : kPlanMsMax);
    fault.reads() ? run_.clients.only_read_until(end) : run_.clients.rest_until(end);
    return true;
  }
  if (fault.kind() == NEW_DISK && !may_damage(host)) return false;
  if (fault.alone() && std::ranges::any_of(nodes_.servers, &ServerRole::has_action)) return false;
  return static_cast<ProcessHost&>(host).begin_fault(fault);
}

void ProcessCluster::end_fault(const Fault& fault, Host& host) {
  static_cast<ProcessHost&>(host).end_fault(fault);
}

void ProcessCluster::step_fault(const Fault& fault, const std::vector<uint32_t>& targets,
                                const std::vector<uint32_t>& /*peers*/, uint64_t /*step*/) {
  if (fault.kind() != UPGRADE || (upgraded_last_ != nullptr && !upgraded_last_->has_passed()))
    return;
  for (const uint32_t number : targets) {
    ServerRole* node = nodes_.server(number);
    if (node == nullptr || !node->can_upgrade()) continue;
    if (run_.story != nullptr) run_.story->mark_host_affected(number);
    upgraded_last_ = node;
    return node->upgrade();
  }
}

std::optional<uint64_t> ProcessCluster::exposure_to(const Fault& fault,
                                                    const std::vector<uint32_t>& targets,
                                                    const std::vector<bool>& links) const {
  uint64_t count = 0;
  if (traits_of(fault.kind()).scope != FaultScope::kHost) {
    const uint32_t node_count = programs_.node_count();
    for (const Program* from : programs_.all) {
      for (uint32_t to = 0; to < node_count; ++to) {
        const bool is_hit = from->number() < node_count
                                ? links[from->number() * node_count + to]
                                : fault.clients() && std::ranges::count(targets, to) > 0;
        if (is_hit) count += from->recorder().contact_with(to).attempt_count;
      }
    }
    // The built-in clients have no programs.
    return count + (fault.clients() ? history_.size() : 0);
  }
  for (const uint32_t number : targets) {
    const ProcessHost& node = *nodes_.all[number];
    if (node.has_finished() && !is_delay(fault.kind())) continue;
    switch (fault.kind()) {
      case DISK_FULL: count += node.program().machine().disk_trouble_count(); break;
      case BUSY:
      case SLOW_LOOPBACK:
      case DELAY_THREADS: count += node.delay_count(fault); break;
      case MOVE_ADDRESS:
        count += nodes_.services.contains(number) ? nodes_.services.at(number)->move_count() : 0;
        break;
      case SLOW_DISK:
      case DISK_STALL: count += node.point_count(DiskPoint::kBeforeSync); break;
      default: return std::nullopt;
    }
  }
  return count;
}

bool ProcessCluster::may_damage(const Host& host) {
  const auto is_hit = [&](const Host* one) { return one == &host || one->is_damaged(); };
  const bool replaces = programs_.setup.replaces_members();
  if (std::ranges::count_if(all_hosts_, is_hit) <=
          (replaces ? 1 : (static_cast<int64_t>(programs_.setup.server_count()) - 1) / 2) ||
      run_.spec.params.faults().damage_majority() > 0) {
    return true;
  }
  findings_.oracles().excuse(excuse::kDamageSparesQuorum,
                             fmt::format("the disk of n{} is spared, because {}", host.id().value(),
                                         replaces ? "members are replaced one at a time"
                                                  : "damage hits only a minority of the nodes"));
  return false;
}

// ---- The verdict

// Returns true if the node has never worked: the set-up waits for it, or clients have asked it in
// vain.
bool ProcessCluster::is_left_out(const ServerRole& node) const {
  if (phase_ < Phase::kTest) return !run_.faults.has_begun() && waits_for(node);
  const auto has_asked = [&](const Program* client) {
    return client->number() >= programs_.node_count() &&
           client->recorder().contact_with(node.number()).attempt_count > 0;
  };
  const bool asks_all = programs_.setup.clients.empty() && !programs_.setup.has_free_clients;
  return !node.program().launch().probe && !node.program().recorder().answered_at() &&
         (asks_all || std::ranges::any_of(programs_.all, has_asked));
}

// Returns true if the run ends because this node has ended, or does not come up.
bool ProcessCluster::has_failed(const ServerRole& node) const {
  const std::optional<Finding>& violation = findings_.failure();
  if (!violation) return false;
  if (violation->oracle == Oracle::kProcess) return node.program().machine().exit().has_value();
  return (violation->oracle == Oracle::kSetup || violation->oracle == Oracle::kLiveness) &&
         !node.is_up();
}

// A node may be killed before it has shown that it can, and then fail for another reason. Nodes of
// its kind show it instead.
bool ProcessCluster::can_do_without(const Program& program, const std::string& lack) const {
  const ServerRole* failed = nodes_.server(program.number());
  return failed != nullptr && has_failed(*failed) && failed->start_count() > 1 &&
         std::ranges::any_of(nodes_.servers, [&](const ServerRole* node) {
           return node->is_like(*failed) && node->is_up() &&
                  node->program().machine().does_without(lack);
         });
}

void ProcessCluster::report_lacks() {
  // A program that can do without something asks for it once, or a few times.
  constexpr uint64_t kInsistentCount = 20;
  std::set<std::string> missed;
  const auto add = [&](const std::string& lack, uint64_t count) {
    if (!programs_.setup.harmless_lacks.contains(lack)) {
      missed.insert(json_string(lack));
      return true;
    }
    findings_.remark("the simulator lacks " + lack + ", which the file calls harmless", count);
    return false;
  };
  for (const Program* program : programs_.all) {
    if (is_test_over() && program == &nodes_.test->program()) continue;  // TestRole has done it
    for (const auto& [lack, count] : program->machine().lacks()) {
      if (!can_do_without(*program, lack)) add(lack, count);
    }
  }
  std::string insistent;
  for (ServerRole* node : nodes_.servers) {
    const Program& program = node->program();
    for (const std::string& lack : program.machine().refusals_quoted_in(program.last_complaint())) {
      if (has_failed(*node) && !can_do_without(program, lack)) add(lack, 1);
    }
    bool insists = false;
    for (const auto& [lack, count] : node->program().machine().refusals()) {
      if (count >= kInsistentCount && is_left_out(*node)) insists |= add(lack, count);
    }
    if (insists)
      insistent += fmt::format(" n{} keeps asking, and never works.", node->id().value());
  }
  if (missed.empty()) return;
  const std::optional<Finding>& violation = findings_.failure();
  findings_.give_up(fmt::format(
      "the simulator lacks {}.{} If the programs can do without, list that as harmless_lacks in "
      "the cluster file{}",
      fmt::join(missed, ", "), insistent,
      violation ? ". That may be why the run has ended thus: " + violation->message.text() : ""));
}

void ProcessCluster::count_work() {
  const std::vector<uint64_t>& fired = run_.faults.fired();
  const std::map<FaultKind, VirtualTime> felt = run_.faults.first_fired_at();
  for (const FaultKind kind : random_kinds()) {
    const uint64_t count = fired[static_cast<size_t>(kind)];
    if (count > 0 || felt.contains(kind)) run_.result.work.faults[fault_name(kind)].good = count;
  }
  for (const auto& [kind, count] : run_.faults.unfelt())
    run_.result.work.faults[fault_name(kind)].bad = count;
  // The last command counts too, because a service may make the load that it checks.
  if (programs_.setup.needs_traffic() && run_.faults.has_begun() && is_over_)
    run_.result.work.checks["messages from the workload"].good =
        traffic().work_count - first_traffic_.work_count;
  for (const auto& [name, command] : programs_.setup.actions())
    run_.result.work.actions[printable(name)];
  for (const ServerRole* node : nodes_.servers) {
    for (const auto& [name, attempts] : node->action_counts())
      run_.result.work.actions[name].add(attempts);
  }
  const auto add_site = [&](const CodePlace& site, uint64_t count) {
    run_.result.work.places[fmt::format("{}+{:#x}", printable(site.file), site.address)] += count;
  };
  for (const auto& node : nodes_.all) {
    for (const auto& [site, count] : node->program().machine().hold_counts()) add_site(site, count);
  }
  if (const TestRun* calm = run_.spec.subject.calm_test.get()) {
    for (const Passes::Point& point : calm->passes.points) {
      if (!point.where.is_call()) add_site(point.where.site, 0);
    }
    for (const uint64_t address : calm->passes.generated) add_site({kGeneratedFile, address}, 0);
  }
  run_.result.work.longest_delay_us = static_cast<uint64_t>(nodes_.records.delays.longest_us);
}

void ProcessCluster::add_remarks() {
  for (ServerRole* node : nodes_.servers) {
    if (phase_ < Phase::kLastWork || !node->has_fallen_silent()) continue;
    findings_.remark(
        fmt::format("n{} has served, but not since its last start, although it was asked{}",
                    node->id().value(), node->program().launch().probe ? "" : "; give it a probe"));
  }
  for (const auto& [number, node] : nodes_.services) {
    if (!node->rules().runs_commands || !node->program().recorder().accepted_at()) continue;
    findings_.remark(printable(programs_.setup.host_name(node->number())) +
                     " serves others, but has test commands, so it is never killed, stopped or "
                     "paused");
  }
  const auto can_lead = [](const Launch& node) { return !node.leads_when.empty(); };
  if (nodes_.records.election_count == 0 && std::ranges::any_of(programs_.setup.nodes, can_lead)) {
    findings_.remark("no line of any log contains the text of leads_when");
  }
  for (const Program* program : programs_.all) {
    if (!program->machine().is_restless()) continue;
    findings_.remark(to_string(programs_.who(program->number())) +
                     " mostly polls or spins, which makes runs slow; let it wait or sleep if it "
                     "has an option for that");
  }
  const ClusterSetup& setup = programs_.setup;
  const bool clients_judge =
      setup.test || !setup.templates.empty() || (setup.has_free_clients && !setup.clients.empty());
  if (!setup.has_judge() && !setup.check && !clients_judge && programs_.sdk.properties.empty()) {
    findings_.remark(setup.has_project()
                         ? "there is no test, template, model or assertion, so only crashes and "
                           "health were checked"
                         : "there is no model, check or assertion, so no answer is judged");
  }
}

void ProcessCluster::finish(Digest& /*digest*/) {
  RunResult& result = run_.result;
  programs_.reads_half_lines = true;
  for (Program* program : programs_.all) program->flush_lines();
  programs_.reads_half_lines = false;
  findings_.end_run();
  for (const auto& node : nodes_.all) node->finish();
  clients_->judge(result, run_.story);
  if (Chronicle* chronicle = run_.narrator.chronicle(); chronicle && result.history.empty()) {
    Story only_requests(0, 0);
    add_calls_to(only_requests, history_);
    chronicle->requests = only_requests.requests();
  }
  findings_.conclude(result);
  if (!findings_.oracles().limit()) check_if_vacuous(!programs_.setup.has_free_clients);
  report_lacks();
  add_remarks();
  count_work();
  turns_.count_read_nodes(result);
  for (const auto& [key, property] : programs_.sdk.properties)
    result.properties.push_back(property);
  result.remarks = findings_.remarks();
  for (const Program* program : programs_.all) program->recorder().add_to(result);
  if (nodes_.test != nullptr) {
    const Machine& machine = nodes_.test->program().machine();
    result.test = nodes_.test->result();
    result.test->node = nodes_.test->number();
    result.test->passes = machine.passes();
    result.test->spins = machine.spins();
  }
  result.inputs[run_.spec.subject.source.command ? "the command, its variables or its directory"
                                                 : "the cluster file"] = programs_.setup.hash;
  for (const auto& [path, image] : programs_.setup.images) {
    if (!image->is_folder()) result.inputs["the image " + image->digest] = 0;
  }
  for (const Program* program : programs_.all) result.inputs.merge(program->machine().inputs());
  if (run_.spec.record) {
    for (const DelayRecord::Made& made : nodes_.records.delays.last) {
      *result.record.add_delay() = made.single;
      result.record.add_delay_at_ns(made.at.time_since_epoch().count());
    }
  }
  result.sides = nodes_.records.delays.sides;
  result.cores = programs_.cores;
  result.scene = find_scene();
}

std::string ProcessCluster::save_files(const std::string& directory) {
  for (const auto& host : nodes_.all) {
    const Machine& machine = host->program().machine();
    std::string error = machine.save_files(fmt::format("{}/n{}", directory, host->id().value()));
    if (!error.empty()) return error;
  }
  return {};
}

}  // namespace tally::sim
