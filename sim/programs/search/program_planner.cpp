#include "sim/programs/search/program_planner.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "core/user_text.h"
#include "sim/plan/chosen_oracles.h"
#include "sim/plan/declared.h"
#include "sim/plan/draw_plan.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/general_scenario.h"
#include "sim/plan/levels.h"
#include "sim/plan/param_drawer.h"
#include "sim/plan/plan.h"
#include "sim/programs/search/delay_plans.h"
#include "sim/programs/search/strategy.h"
#include "sim/programs/search/test_plans.h"
#include "sim/world/stages.h"

namespace tally::sim {
namespace {

// draw_plan() numbers its faults from 1, and never gets this far.
constexpr uint64_t kUpgradeFaultId = 2'000'000;

bool is_made_by_its_faults(const Scenario& scenario) {
  return !scenario.fault().empty() && scenario.group() != SNAPSHOT &&
         !scenario.params().has_network() &&
         std::ranges::none_of(scenario.fault(), &Fault::permanent);
}

// Programs have a pace of their own, so only the faults are kept, and stretched to that pace.
void keep_only_faults(int64_t election_ms, Scenario& scenario) {
  const Params written = scenario.params();
  const auto stretched = [&](int64_t ms) {
    const int64_t from_ms = written.raft().election_timeout_ms();
    return (ms * election_ms + from_ms - 1) / from_ms;
  };
  const auto stretch_times = [&](google::protobuf::Message& message) {
    const auto& access = *message.GetReflection();
    std::vector<const google::protobuf::FieldDescriptor*> fields;
    access.ListFields(message, &fields);
    for (const auto* field : fields) {
      if (!std::string(field->name()).ends_with("_ms")) continue;
      access.SetInt64(&message, field, stretched(access.GetInt64(message, field)));
    }
  };
  for (Fault& fault : *scenario.mutable_fault()) {
    stretch_times(fault);
    stretch_times(*fault.mutable_trigger());
  }
  scenario.clear_operation();
  scenario.clear_params();
  scenario.mutable_params()->set_duration_ms(stretched(written.duration_ms()));
}

// Real servers are tuned for a data centre, whatever their election timeout is.
// `boot` draws what cannot change after a boot.
void draw_data_centre(const ParamDrawer& drawer, const ParamDrawer& boot, int64_t election_ms,
                      Params& params) {
  const int64_t slowest_us = election_ms * 1000 / 20;
  Params::Network& network = *params.mutable_network();
  network.set_latency_us_max(
      std::min(slowest_us, drawer.one_of("network.latency", {200, 1000, 1000, 10'000})));
  network.set_latency_us_min(network.latency_us_max() / 4);
  network.set_loss_ppm(drawer.one_of("network.loss_ppm", {0, 0, 0, 1000}));
  network.set_duplicate_ppm(drawer.one_of("network.duplicate_ppm", {0, 0, 1000, 50000}));
  network.set_heavy_tail_ppm(drawer.one_of("network.heavy_tail_ppm", {0, 0, 1000, 20000}));
  Params::Tcp& tcp = *params.mutable_tcp();
  tcp.set_buffer_bytes(boot.one_of("tcp.buffer_bytes", {16'384, 262'144, 1'048'576}));
  tcp.set_split_percent(drawer.one_of("tcp.split_percent", {0, 10, 30}));
  Params::Disk& disk = *params.mutable_disk();
  disk.set_sync_us_max(std::min(slowest_us, drawer.one_of("disk.latency", {500, 2000, 10'000})));
  disk.set_sync_us_min(disk.sync_us_max() / 5);
  disk.set_written_back(has_stages(params) && drawer.chance("disk.written_back", 55));
  params.mutable_clock()->set_offset_ms_max(boot.one_of("clock.offset_ms_max", {0, 20, 20, 20}));
  params.mutable_clock()->set_rate_ppm_max(boot.one_of("clock.rate_ppm_max", {0, 100, 500}));
}

// Each seed switches about half of the kinds off.
void draw_weights(const SeedDraw& drawer, Params& params) {
  Params::Faults& faults = *params.mutable_faults();
  std::vector<FaultKind> sure;
  std::vector<FaultKind> all;
  for (const FaultKind kind : random_kinds()) {
    if (!drawer.allows(kind) || kind == MOVE_ADDRESS) continue;
    // A file lists damage and actions on purpose, and they must not drown among the other kinds.
    const int64_t factor = traits_of(kind).damages_disk || kind == ACTION ? 4 : 1;
    if (!is_delay(kind) && kind != NEW_DISK)  // which strategies switch on
      set_weight(faults, kind, factor * drawer.one_of("own." + fault_name(kind), {0, 0, 1, 4}));
    all.push_back(kind);
    if (traits_of(kind).always_takes_effect) sure.push_back(kind);
  }
  if (sure.empty()) sure = all;
  const auto is_on = [&](FaultKind kind) { return weight_of(faults, kind) > 0; };
  if (!sure.empty() && std::ranges::none_of(sure, is_on)) {
    set_weight(faults, sure[scale(drawer.bits("own.sure"), sure.size())], 1);
  }
}

// The times in a scenario that names no boot count as they do without one. And faults or requests
// in the first start make it a boot of its own.
int64_t boot_seed_for(const Scenario& asked, uint64_t seed, bool disturbs_first_start) {
  const Params& given = asked.params();
  if (given.has_boot_seed()) return given.boot_seed();
  if (given.faults().has_first_start()) disturbs_first_start = given.faults().first_start() > 0;
  const bool has_times = asked.has_seed() || !asked.fault().empty() || !asked.operation().empty();
  // A boot would be calm, whatever the scenario says.
  if (disturbs_first_start || ((has_times || given.has_network()) && !asked.swarm())) return 0;
  return static_cast<int64_t>(seed / kSeedsPerBoot + 1);
}

class ProgramPlanner final : public Planner, public ChosenOracles {
 public:
  explicit ProgramPlanner(std::shared_ptr<const ClusterSetup> setup) : setup_(std::move(setup)) {}

  std::vector<Oracle> oracles() const override {
    std::vector<Oracle> all = setup_->model->traits().oracles;
    if (setup_->test) all.push_back(Oracle::kTest);
    if (setup_->server_count() > 0) all.insert(all.end(), {Oracle::kProcess, Oracle::kLiveness});
    if (setup_->has_first_start()) all.push_back(Oracle::kSetup);
    if (!setup_->clients.empty() || has_templates()) all.push_back(Oracle::kClient);
    if (setup_->check) all.push_back(Oracle::kRule);
    return all;
  }

  std::optional<std::string> adapt(const Subject& subject, Scenario& built_in) const override {
    if (auto misfit = generalize(subject, built_in)) return misfit;
    if (built_in.params().nodes() != node_count() || built_in.params().spares() > 0) {
      return fmt::format("it needs {} nodes, and this system has {}", built_in.params().nodes(),
                         node_count());
    }
    if (!is_made_by_its_faults(built_in)) return "it needs settings of Tally's nodes or messages";
    keep_only_faults(election_ms(), built_in);
    return std::nullopt;
  }

  std::optional<std::string> misfit_of(const Subject& subject, const Fault& fault) const override {
    return general_misfit_of(subject, fault);
  }

  void adjust(Params& params) const override {
    params.set_nodes(node_count());
    params.set_duration_ms(calm_start_ms(params) + 7 * election_ms());
    if (setup_->test) {
      if (!setup_->tests_after_healing) params.set_duration_ms(kTestTimeMax / ms(1));
      params.set_event_count_max(100'000'000);
    }
    params.mutable_raft()->set_election_timeout_ms(election_ms());
    params.mutable_raft()->set_heartbeat_ms(std::max<int64_t>(1, election_ms() / 10));
    params.mutable_clock()->set_offset_ms_max(20);
    // Only the plan sets the clock of a test without servers, so that shrinking can tell its part.
    if (setup_->server_count() == 0) {
      params.mutable_clock()->set_offset_ms_max(0);
      params.mutable_clock()->set_rate_ppm_max(0);
    }
    Params::Workload& workload = *params.mutable_workload();
    workload.set_clients(setup_->client_count);
    workload.set_attempt_timeout_ms(setup_->answers_within / ms(1));
    workload.set_operation_timeout_ms(setup_->answers_within / ms(1));
    workload.set_think_us_max(election_ms() * (has_templates() ? 4000 : 500));
    obey_requests(workload);
  }

  Params draw(const Subject& subject, const Scenario& asked, uint64_t seed) const override {
    const bool is_lone_test = setup_->server_count() == 0;
    Params params = is_lone_test ? calm() : draw_for_servers(subject, asked, seed);
    if (is_lone_test && asked.swarm()) draw_lone_test(subject, seed, params);
    fit_to_test(subject, *setup_, params);
    return params;
  }

  // Runs are costly, so they are short and dense.
  Params draw_for_servers(const Subject& subject, const Scenario& asked, uint64_t seed) const {
    Params params = calm();
    const SeedDraw drawer = seed_draw(subject, asked, seed);
    const std::vector<StrategyRow> rows = rows_for(drawer, asked);
    Params::Faults& faults = *params.mutable_faults();
    const bool disturbs_first_start = !rows.empty() && rows[0].strategy == &kFirstStartFaults;
    params.set_boot_seed(boot_seed_for(asked, seed, disturbs_first_start));
    if (!asked.swarm()) {
      if (!asked.params().has_boot_seed()) adjust(params);
      return params;
    }
    draw_data_centre(
        drawer, ParamDrawer(has_stages(params) ? static_cast<uint64_t>(params.boot_seed()) : seed),
        election_ms(), params);

    faults.set_calm_start_ms(calm_start_ms(params));
    faults.set_calm_end_ms(setup_->test ? 0 : election_ms() / 2);
    faults.set_interval_ms(election_ms() * drawer.one_of("faults.interval_ms", {6, 10, 16}) / 10);
    faults.set_length_ms_max(election_ms() * drawer.one_of("faults.length_ms_max", {1, 3, 4}));
    faults.set_aimed_percent(drawer.one_of("faults.aimed_percent", {0, 0, 30}));
    draw_weights(drawer, params);
    drawer.set_window(drawer.one_of("duration_ms", {3, 4, 4, 5, 6, 6, 8, 12}), params);
    Params::Workload& workload = *params.mutable_workload();
    workload.set_names(drawer.one_of("workload.names", {1, 2, 4}));
    workload.set_get_percent(drawer.one_of("workload.get_percent", {30, 50}));
    workload.set_think_us_max(election_ms() *
                              drawer.one_of("workload.think_us_max", {100, 200, 400}));
    for (const StrategyRow& row : rows) row.strategy->tune(drawer, params);
    if (has_templates()) {
      // Each start is costly, so a few are spread over the whole run. Some drivers take long to get
      // to their work.
      params.set_duration_ms(params.duration_ms() +
                             election_ms() * drawer.one_of("overtime", {4, 4, 4, 4, 44}));
      workload.set_think_us_max(1000 * params.duration_ms() / drawer.one_of("starts", {2, 3, 6}));
    }
    if (faults.upgrade() > 0)
      params.set_duration_ms(params.duration_ms() + election_ms() * node_count());
    if (has_own_requests() || setup_->model->traits().spans_keys)
      workload.set_names(workload.names() + 1);
    obey_requests(workload);
    return params;
  }

  std::vector<Fault> draw_faults(const Subject& subject, const Scenario& asked, uint64_t seed,
                                 const Params& params) const override {
    if (params.faults().interval_ms() == 0) return {};
    const SeedDraw drawer = seed_draw(subject, asked, seed);
    PlanDraft draft(drawer, params);
    if (draft.begin_ms < draft.end_ms) {
      const std::vector<StrategyRow> rows = rows_for(drawer, asked);
      if (!rows.empty()) rows[0].strategy->plan(draft);
      if (draft.faults.empty()) draft.add_at_random_times(draft.begin_ms);
      draft.add_at_rare_steps(draft.first_step_ms());
      draft.ensure_effect();
      for (size_t i = 1; i < rows.size(); ++i) rows[i].strategy->plan(draft);
    }
    if (setup_->shows_readiness()) add_first_start_faults(draft);
    std::vector<Fault> plan = draft.finish();
    for (const FaultKind kind : style_of(subject, params).kinds) {
      if (kind == UPGRADE) add_upgrade(seed, params, plan);
      if (is_delay(kind)) add_delays(seed, params, kind, plan);
    }
    fit_to_test(subject, seed, *setup_, params, plan);
    add_new_addresses(*setup_, params, plan);
    return plan;
  }

  std::vector<std::string> strategies(const Subject& subject, const Scenario& asked,
                                      uint64_t seed) const override {
    std::vector<std::string> names;
    for (const StrategyRow& row : rows_for(seed_draw(subject, asked, seed), asked))
      names.emplace_back(row.name);
    return names;
  }

  std::string error_in(const Subject& /*subject*/, const Params& params) const override {
    if (is_server_level(params)) return "level has no meaning with --cluster";
    if (has_templates() && params.workload().get_percent() > 0)
      return "workload.get_percent has no meaning for test templates";
    if (setup_->has_free_clients && setup_->clients.empty() && !has_templates() &&
        params.workload().clients() > 0)
      return std::string("workload.clients must be 0, because the ") +
             (setup_->has_project() ? "project has no test templates or clients"
                                    : "cluster file has no clients");
    if (params.nodes() == node_count() && params.spares() == 0) return only_for_tally_error(params);
    return fmt::format("nodes must be {}, without spares, because the cluster file says so",
                       node_count());
  }

  PlanError error_in(const Subject& /*subject*/, const Fault& fault,
                     const Params& /*params*/) const override {
    const auto& actions = setup_->actions();
    if (fault.kind() == ACTION && !actions.contains(fault.action())) {
      std::vector<std::string> names;
      for (const auto& [name, command] : actions) names.push_back(excerpt(name));
      if (names.empty()) return {"is an ACTION, but the cluster file has no `action`", "kind"};
      return {fmt::format("needs one of these in `action`: {}", fmt::join(names, ", ")), "action"};
    }
    if (fault.kind() == NEW_DISK && !setup_->replaces_members()) {
      return {"is a NEW_DISK, but no node has `remove_member` and `add_member`", "kind"};
    }
    if (fault.kind() == IDLE && setup_->has_free_clients)
      return {"is an IDLE, which needs clients that get their requests from the simulator", "kind"};
    if (fault.kind() == BIT_ROT && fault.has_aim()) {
      return {"has aim, which needs the files of Tally", "aim"};
    }
    if (fault.kind() == MOVE_ADDRESS && fault.has_period_ms())
      return {"has period_ms, but a service moves only when it restarts", "period_ms"};
    if (is_delay(fault.kind())) return delay_error(fault);
    if (fault.kind() == CLOCK_JUMP && setup_->server_count() == 0) return {};
    if (const std::optional<uint32_t> test = setup_->test;
        test && !can_hit_test(fault.kind()) &&
        std::ranges::count(fault.target(), *test + 1, &Target::node) > 0) {
      return {"aims at the test, which meets only faults of the network and of threads", "target"};
    }
    if (!fault.trigger().first_start()) return {};
    if (fault.kind() == UPGRADE || fault.kind() == NEW_DISK)
      return {"cannot have first_start", "trigger.first_start"};
    const Trigger& trigger = fault.trigger();
    if (!trigger.has_at_ms() && !(trigger.when().has_step() && trigger.has_deadline_ms())) {
      return {"has first_start, so it needs at_ms, or a step and deadline_ms", "trigger"};
    }
    if (!has_end(fault) && !traits_of(fault.kind()).is_instant) {
      return {"has first_start, so it needs duration_ms", "trigger.first_start"};
    }
    return {};
  }

 private:
  int64_t node_count() const { return std::ssize(setup_->nodes); }
  bool has_templates() const { return !setup_->templates.empty(); }
  bool has_own_requests() const { return !setup_->model->options().requests.empty(); }
  int64_t election_ms() const { return setup_->election_timeout / ms(1); }

  int64_t calm_start_ms(const Params& params) const { return setup_->calm_start(params) / ms(1); }

  SeedDraw seed_draw(const Subject& subject, const Scenario& asked, uint64_t seed) const {
    return {ParamDrawer(seed), subject, *setup_, asked.params(), seed};
  }

  std::vector<StrategyRow> rows_for(const SeedDraw& drawer, const Scenario& asked) const {
    if (!asked.swarm() || setup_->server_count() == 0) return {};
    return choose_strategies(drawer);
  }

  // The weights of these requests also decide how many are reads.
  void obey_requests(Params::Workload& workload) const {
    if (const auto count = setup_->model->options().key_count) workload.set_names(*count);
    if (has_templates()) workload.set_operations_max(16);
    // Each read returns a whole list, so these must stay short.
    if (setup_->model->traits().has_isolation && setup_->model->takes_new_keys() &&
        workload.requests_per_key() == 0)
      workload.set_requests_per_key(256);
    if (has_own_requests() || has_templates() || setup_->model->traits().weighs_reads)
      workload.set_get_percent(0);
  }

  // A run has at most one. It begins early, and goes on until all nodes are done.
  void add_upgrade(uint64_t seed, const Params& params, std::vector<Fault>& plan) const {
    const ParamDrawer drawer(tally::draw(seed, kUpgradeFaultId));
    Fault& fault = plan.emplace_back();
    fault.set_id(std::ssize(plan));
    fault.set_kind(UPGRADE);
    const int64_t last_ms = params.duration_ms() / 3;
    fault.mutable_trigger()->set_at_ms(
        drawer.between("at", std::min(params.faults().calm_start_ms(), last_ms), last_ms));
    fault.set_period_ms(std::max<int64_t>(1, election_ms() / drawer.one_of("period", {1, 4})));
    const int64_t first = drawer.between("first", 0, node_count() - 1);
    for (int64_t i = 0; i < node_count(); ++i) {
      const int64_t number = (first + i) % node_count();
      if (setup_->nodes[static_cast<size_t>(number)].upgrade)
        fault.add_target()->set_node(number + 1);
    }
  }

  const std::shared_ptr<const ClusterSetup> setup_;
};

}  // namespace

void plan_for_programs(Subject& subject, const std::shared_ptr<const ClusterSetup>& setup) {
  subject.planner = std::make_shared<ProgramPlanner>(setup);
  declare_world(subject);
  declare(subject, {"boot_seed", "disk.harsh", "disk.written_back", "network.duplicate_ppm",
                    "faults.rare_paths"});
  if (setup->shows_readiness()) declare(subject, {"faults.first_start"});
  for (const FaultKind kind : setup->faults) {
    // A scenario may have a partition of a single node, to cut off the clients.
    subject.faults.insert(kind);
    if (std::ssize(setup->nodes) >= traits_of(kind).nodes_min) declare_fault(subject, kind);
  }
  if (!setup->has_free_clients) {
    subject.faults.insert(IDLE);
    declare(subject, {"workload.slow_request_us"});
    if (setup->model->row().has_values()) declare(subject, {"workload.value_bytes_max"});
  }
  if (setup->model->takes_new_keys()) {
    declare(subject, {"workload.requests_per_key"});
    if (!setup->model->bulk_requests().write.empty()) declare(subject, {"workload.bulk_writes"});
  }
  // With eventual consistency, the final reads go to every node anyway.
  if (setup->has_replicas() && !setup->model->traits().reads_at_own_node)
    declare(subject, {"workload.read_replicas"});
  subject.notes = {NoteKind::recovered};
  if (std::ranges::any_of(setup->nodes,
                          [](const Launch& one) { return !one.leads_when.empty(); })) {
    subject.notes.push_back(NoteKind::became_leader);
  }
  subject.has_wall_clock = true;
}

}  // namespace tally::sim
