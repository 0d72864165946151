#include "sim/tally/plan/tally_planner.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <memory>

#include "sim/plan/declared.h"
#include "sim/plan/draw_plan.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/levels.h"
#include "sim/plan/param_drawer.h"
#include "sim/plan/params.h"
#include "sim/plan/plan.h"
#include "sim/plan/progress.h"
#include "sim/plan/step_faults.h"
#include "sim/tally/plan/lasting_faults.h"
#include "sim/tally/plan/planned_changes.h"
#include "sim/tally/plan/rare_paths.h"
#include "sim/tally/plan/strain.h"
#include "sim/tally/plan/variations.h"

namespace tally::sim {
namespace {

// Shortens seven runs in eight to about a third, with the same load. Most bugs need no more, and
// the long runs still get a third of the time.
Params with_drawn_length(uint64_t seed, Params params) {
  if (ParamDrawer(seed).between("long", 1, 8) == 1) return params;
  Params::Faults& faults = *params.mutable_faults();
  const int64_t calm_ms = faults.calm_start_ms() + faults.calm_end_ms();
  const int64_t window_ms =
      std::max((params.duration_ms() - calm_ms) / 5, 10 * params.raft().election_timeout_ms());
  params.set_duration_ms(calm_ms + window_ms);
  faults.set_interval_ms(std::min(faults.interval_ms(), window_ms / 6));
  return params;
}

// Adds what only Tally's nodes can be given or asked for.
Params with_own_draws(uint64_t seed, Params params) {
  const ParamDrawer drawer(seed);
  Params::Faults& faults = *params.mutable_faults();
  faults.set_rare_paths(drawer.one_of("faults.rare_paths", {0, 3, 6, 12}));
  faults.set_idle(drawer.one_of("faults.idle", {0, 0, 0, 1}));
  params.mutable_workload()->set_again_percent(drawer.one_of("workload.again_percent", {0, 0, 10}));
  params.set_service_ms(params.raft().election_timeout_ms() *
                        drawer.one_of("service_ms", {2, 4, 8}));
  return params;
}

// Returns true if it has aimed the fault at another group than the first.
bool draw_group(const FaultDrawer& drawer, uint64_t fault_id, const Params& params, Fault& fault) {
  const int64_t group = drawer.between(fault_id, FaultAspect::kSide, 1, params.groups());
  if (group > 1) fault.set_group(group);
  return group > 1;
}

// Chooses where a fault damages the disk, and how.
void draw_damage(const FaultDrawer& drawer, uint64_t fault_id, const Params& params, Fault& fault) {
  if (fault.kind() == BIT_ROT && draw_group(drawer, fault_id, params, fault)) return;
  constexpr Fault::Aim kAims[] = {Fault::DATA,
                                  Fault::DATA,
                                  Fault::DATA,
                                  Fault::ANYWHERE,
                                  Fault::NEWEST_WRITE,
                                  Fault::NEWEST_WRITE,
                                  Fault::INTERRUPTED_WRITE};
  const int64_t last = std::ssize(kAims) - (fault.restart() ? 1 : 2);
  const Fault::Aim aim = kAims[drawer.between(fault_id, FaultAspect::kDamageAim, 0, last)];
  if (is_server_level(params) && fault.kind() != MISDIRECTED_WRITE &&
      drawer.between(fault_id, FaultAspect::kFiles, 1, 4) == 1) {
    fault.set_file("NODE");
  } else if (aim != Fault::DATA) {
    fault.set_aim(aim);
  }
  if (fault.kind() != BIT_ROT) return;
  const auto damage = static_cast<Fault::Damage>(
      drawer.between(fault_id, FaultAspect::kDamage, Fault::Damage_MIN, Fault::Damage_MAX));
  const bool hits_file = damage == Fault::CUT || damage == Fault::MISSING;
  if (damage == Fault::BIT || (hits_file && !fault.restart())) return;
  fault.set_damage(damage);
  if (hits_file) return;
  // Smaller segments are miniatures, in which a sector stands for a block.
  const bool has_blocks = params.disk().segment_bytes() >= 16384;
  if (has_blocks && drawer.between(fault_id, FaultAspect::kBlockBytes, 0, 1) == 1) {
    fault.set_block_bytes(4096);
  }
}

void add_details(const FaultDrawer& drawer, uint64_t fault_id, const Params& params, Fault& fault) {
  switch (fault.kind()) {
    case RESET_LINKS: {
      const auto silence = static_cast<int>(drawer.between(fault_id, FaultAspect::kAmount, 0, 2));
      if (is_server_level(params) && Fault::Silence_IsValid(silence)) {
        fault.set_silence(static_cast<Fault::Silence>(silence));
      }
      break;
    }
    case WIPE: draw_group(drawer, fault_id, params, fault); break;
    case DISK_FULL:
      if (drawer.between(fault_id, FaultAspect::kFullManner, 1, 4) == 1) {
        fault.set_copy_on_write(true);
        fault.set_room_bytes(fault.room_bytes() % 2 == 0 ? 0 : fault.room_bytes() % 2048);
      }
      break;
    case BIT_ROT:
    case MISDIRECTED_WRITE:
    case READ_ERROR: draw_damage(drawer, fault_id, params, fault); break;
    default: break;
  }
}

// If the run begins with a recovered node, appends the change that makes all nodes voters.
void add_first_growth(const Params& params, std::vector<Fault>& plan) {
  if (plan.empty() || !is_recovered(params)) return;
  Fault& fault = plan.emplace_back();
  fault.set_id(std::ssize(plan));
  fault.set_kind(CHANGE_MEMBERS);
  fault.mutable_trigger()->set_at_ms(0);
  fault.set_duration_ms(10 * params.raft().election_timeout_ms());
  fault.set_period_ms(params.raft().election_timeout_ms());
  for (int64_t node = 1; node <= params.nodes(); ++node) fault.add_target()->set_node(node);
}

// May append a fault that makes disks small from the start: one of them for a while, or all of them
// for good if `params` leave a correct node a way to make room by itself.
// REQUIRES: the run has no faults but those of draw_plan().
void add_small_disks(uint64_t seed, const Params& params, bool has_counters,
                     std::vector<Fault>& plan) {
  if (plan.empty() || params.faults().disk_full() == 0) return;
  const ParamDrawer drawer(seed);
  const int64_t segment_bytes = params.disk().segment_bytes();
  Fault fault;
  fault.set_id(std::ssize(plan) + 1);
  fault.set_kind(DISK_FULL);
  fault.mutable_trigger()->set_at_ms(0);
  if (has_counters && has_bounded_files(params)) {
    // The least that storage/FORMAT.md asks for, and up to two segments more.
    fault.set_permanent(true);
    fault.set_room_bytes(2 * kSnapshotBytesMax +
                         drawer.between("small_disks.log", 4 * segment_bytes, 6 * segment_bytes));
    for (int64_t node = 1; node <= params.nodes(); ++node) fault.add_target()->set_node(node);
  } else if (params.nodes() - params.spares() >= 3 && drawer.chance("small_disks", 20)) {
    // The others are a quorum, so this may happen in a calm period.
    fault.set_room_bytes(
        std::max<int64_t>(0, drawer.between("small_disks.room", -segment_bytes, segment_bytes)));
    if (fault.room_bytes() == 0) fault.set_copy_on_write(true);
    fault.set_duration_ms(params.raft().election_timeout_ms() *
                          drawer.between("small_disks.length", 2, 15));
    fault.add_target()->set_node(drawer.between("small_disks.node", 1, params.nodes()));
  } else {
    return;
  }
  plan.push_back(std::move(fault));
}

// Returns why a run with these parameters cannot have its server.past, or "".
std::string past_error(const Subject& subject, const Params& params) {
  if (params.server().past() == 0) return {};
  if (!is_server_level(params)) return "server.past needs the level 'server'";
  if (!subject.has_counters(params)) return "server.past needs counters as the state machine";
  const bool is_alone = params.spares() > 0 && params.spares() + 1 == params.nodes();
  return is_recovered(params) && !is_alone
             ? "server.past is 2, so all nodes but the first must be spares, as with nodes=3 and "
               "spares=2"
             : "";
}

// Returns true if some of these parameters have an effect only at the server level.
bool asks_for_servers(const Params& asked) {
  const auto is_asked_for = [&](FaultKind kind) {
    return traits_of(kind).group == FaultGroup::kServer && weight_of(asked.faults(), kind) > 0;
  };
  return asked.groups() > 1 || asked.server().ByteSizeLong() > 0 ||
         std::ranges::any_of(random_kinds(), is_asked_for);
}

class TallyPlanner final : public Planner {
 public:
  TallyPlanner(bool has_server_level, bool has_own_machine)
      : has_server_level_(has_server_level), has_own_machine_(has_own_machine) {}

  // Another state machine gets the faults of a scenario, and its own random operations.
  std::optional<std::string> adapt(const Subject& /*subject*/, Scenario& built_in) const override {
    if (!has_own_machine_) return std::nullopt;
    const Params& params = built_in.params();
    if (!built_in.move().empty() || is_raft_level(params)) return "it runs no state machine";
    // Without its operations, a scenario without faults is an ordinary calm run.
    if ((built_in.fault().empty() && !built_in.operation().empty()) || params.groups() > 1 ||
        params.server().past() > 0 || params.workload().lifetime_percent() > 0 ||
        std::ranges::any_of(built_in.expect(), &Expect::has_violation)) {
      return "it needs the counters";
    }
    built_in.clear_expect();
    built_in.clear_catches();
    built_in.clear_operation();
    return std::nullopt;
  }

  // At the first level, which the counter's scenarios assume, nothing expires in an idle group.
  void adjust(Params& params) const override {
    if (has_own_machine_)
      params.mutable_raft()->set_feature_level(static_cast<int64_t>(kNewestFeatureLevel));
  }

  // Without a scenario, one seed in four of the node level varies a file of scenarios/.
  std::optional<Scenario> choose(const Subject& /*subject*/, const Scenario& scenario,
                                 const Params& assigned, uint64_t seed) const override {
    if (is_all_variations(scenario)) return draw_variation(seed);
    if (scenario.varied()) return vary(scenario, seed);
    if (!scenario.swarm() || !is_variation(seed)) return std::nullopt;
    Scenario asked = swarm_scenario();
    if (scenario.SerializeAsString() != asked.SerializeAsString()) return std::nullopt;
    asked.mutable_params()->MergeFrom(assigned);
    if (level_of(asked, seed) != Params::NODE) return std::nullopt;
    return draw_variation(seed);
  }

  Params draw(const Subject& subject, const Scenario& asked, uint64_t seed) const override {
    Params params = calm();
    if (asked.swarm()) {
      params = draw_params(seed, level_of(asked, seed), asked.params().groups());
      params = with_drawn_length(seed, params);
      if (draws_planned_changes(seed, params)) {
        params = with_planned_changes(seed, with_own_draws(seed, params));
      } else {
        params = with_own_draws(seed, with_strain(seed, params));
        if (draws_lasting_faults(seed, asked, params))
          params = with_time_for_lasting_faults(params);
      }
      fit_event_limit_to_duration(params);
      // A few bugs need a long log.
      if (!ParamDrawer(seed).chance("full_load", 5)) lighten_load(params);
    }
    if (!subject.has_counters(asked.params())) {
      params.set_groups(1);  // only counters can run beside other groups
      fit_to_larger_state(params);
    }
    return params;
  }

  void override_with(const Subject& subject, const Scenario& asked, uint64_t seed,
                     Params& params) const override {
    params.MergeFrom(asked.params());
    params.set_level(level_of(asked, seed));
    if (!is_server_level(params) && !asks_for_servers(params)) params.clear_level();
    if (!asked.params().server().has_past() && !past_error(subject, params).empty()) {
      params.mutable_server()->set_past(0);
    }
  }

  std::vector<Fault> draw_faults(const Subject& subject, const Scenario& asked, uint64_t seed,
                                 const Params& params) const override {
    PlanStyle style;
    std::ranges::copy_if(random_kinds(), std::back_inserter(style.kinds),
                         [&](FaultKind kind) { return subject.faults.contains(kind); });
    std::ranges::remove_copy_if(subject.notes, std::back_inserter(style.notes), is_impossible);
    style.add_details = [&](const FaultDrawer& drawer, uint64_t fault_id, Fault& fault) {
      add_details(drawer, fault_id, params, fault);
    };
    std::vector<Fault> plan = draw_plan(seed, params, style);
    const bool is_planned = is_server_level(params) && has_only_planned_changes(params, plan);
    ensure_effective_fault(seed, params, plan);
    // A crash would switch off the judge of planned changes.
    if (is_planned && plan.back().kind() == CRASH) plan.back().set_kind(STOP);
    aim_crash_points(seed, params, plan);
    add_rare_paths(seed, params, asked.params(), style, plan);
    if (asked.swarm() && asked.fault().empty()) {
      add_first_growth(params, plan);
      add_small_disks(seed, params, subject.has_counters(params), plan);
    }
    if (draws_lasting_faults(seed, asked, params)) add_lasting_faults(seed, params, plan);
    return plan;
  }

  std::string variation_error(const Scenario& varied) const override {
    if (!varied.swarm() && varied.expect().empty()) return {};
    return "a scenario can be varied only if it has neither `swarm` nor `expect`";
  }

  std::string error_in(const Subject& subject, const Params& params) const override {
    if (is_server_level(params) && !has_server_level_) return std::string(kNoServerLevel);
    if (params.groups() > 1 && !subject.has_counters(params)) {
      return "groups must be 1, because only counters can be divided among several groups";
    }
    if (params.disk().harsh()) return std::string(kAlwaysHarsh);
    return past_error(subject, params);
  }

  PlanError error_in(const Subject& subject, const Fault& fault,
                     const Params& params) const override {
    if (subject.faults.contains(fault.kind())) return {level_error(fault, params), "kind"};
    return {fmt::format("has the kind {}, which needs --cluster", FaultKind_Name(fault.kind())),
            "kind"};
  }

 private:
  Params::Level level_of(const Scenario& asked, uint64_t seed) const {
    const Params& params = asked.params();
    if (params.has_level() && params.level() != Params::ANY) return params.level();
    if (!has_server_level_) return Params::NODE;
    if (!asks_for_servers(params)) return params.has_level() ? draw_level(seed) : Params::NODE;
    Params server;
    server.set_level(Params::SERVER);
    const auto fits = [&](const Fault& fault) { return level_error(fault, server).empty(); };
    return std::ranges::all_of(asked.fault(), fits) ? Params::SERVER : Params::NODE;
  }

  const bool has_server_level_;
  const bool has_own_machine_;
};

}  // namespace

void plan_for_tally(Subject& subject, bool has_server_level) {
  subject.planner =
      std::make_shared<TallyPlanner>(has_server_level, !subject.requests.has_counters);
  declare_world(subject);
  declare(subject, {"spares", "groups", "service_ms", "faults.rare_paths", "raft", "network",
                    "workload", "server", "disk.segment_bytes", "disk.batch_bytes",
                    "disk.confirm_syncs", "disk.crash_copies", "disk.bytes_per_ms"});
  for (int number = FaultKind_MIN; number <= FaultKind_MAX; ++number) {
    const auto kind = static_cast<FaultKind>(number);
    if (traits_of(kind).group != FaultGroup::kPrograms) declare_fault(subject, kind);
  }
  for (size_t note = 0; note < kNoteCount; ++note) {
    subject.notes.push_back(static_cast<NoteKind>(note));
  }
}

}  // namespace tally::sim
