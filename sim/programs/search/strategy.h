// A Strategy is one way in which a seed of a cluster file looks for bugs. Each has a file in
// strategies/, and a row in strategy_table.cpp.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "sim/plan/draw_plan.h"
#include "sim/plan/param_drawer.h"
#include "sim/programs/config/cluster_file.h"

namespace tally::sim {

using KindWeight = std::pair<FaultKind, int64_t>;

// All that a run is drawn from.
struct SeedDraw : ParamDrawer {
  const Subject& subject;
  const ClusterSetup& setup;
  const Params& given;  // by the user; they replace what a strategy sets
  const uint64_t seed;
  const int64_t timeout_ms = setup.election_timeout / ms(1);

  // Returns true if the file survives this kind, and the user has not switched it off.
  bool allows(FaultKind kind) const;
  std::optional<FaultKind> first_allowed(std::initializer_list<FaultKind> kinds) const;
  // Draws CRASH or CRASH_ALL.
  // REQUIRES: one is allowed.
  FaultKind power_loss(std::string_view choice) const {
    return allows(CRASH_ALL) && (!allows(CRASH) || chance(choice, 60)) ? CRASH_ALL : CRASH;
  }
  bool knows_leader() const { return subject.reports(NoteKind::became_leader); }

  // Faults go on for so many election timeouts.
  void set_window(int64_t timeouts, Params& params) const;
  // Some steps come only after hundreds of writes, which are cheap with the built-in client.
  void hurry_sometimes(Params& params) const;
  // Switches all other kinds off, except for damage and upgrades, which a file lists on purpose.
  void set_weights(std::span<const KindWeight> weights, Params& params) const;
};

// The faults of a run, while its strategies add to them.
class PlanDraft {
 public:
  PlanDraft(const SeedDraw& drawn, const Params& chosen);

  // From when faults may wait for steps. That includes the first start, if it is a part of the
  // test.
  int64_t first_step_ms() const;

  // The results are valid until the next fault is added.
  Fault& add(FaultKind kind, int64_t at_ms, int64_t length_ms);
  // With random targets and amounts.
  Fault& add_drawn(FaultKind kind, int64_t at_ms);
  // It hits the node that takes the step, if its kind has a target.
  Fault& add_at_step(FaultKind kind, std::string_view step, int64_t from_ms, int64_t length_ms);
  // Adds independent faults as the parameters say, but leaves some kinds to add_at_rare_steps().
  void add_at_random_times(int64_t from_ms);
  // Adds the faults of faults.rare_paths, unless that has been done.
  void add_at_rare_steps(int64_t from_ms);
  // Adds kills and power losses for the crash points whose turn it is.
  void add_dealt_crashes(uint64_t turn, int64_t from_ms, int64_t deadline_ms);
  // Adds a fault if none is sure to take effect.
  void ensure_effect();
  // Without what does not fit into the run, whose length the user may have given.
  std::vector<Fault> finish();

  const SeedDraw& draw;
  const Params& params;
  const int64_t begin_ms = params.faults().calm_start_ms();
  const int64_t end_ms = params.duration_ms() - params.faults().calm_end_ms();
  std::vector<Fault> faults;

 private:
  Params beginning_at(int64_t from_ms) const;

  PlanStyle style_;
  bool has_rare_steps_ = false;
};

struct Strategy {
  bool (*fits)(const SeedDraw&) = [](const SeedDraw&) { return true; };
  void (*tune)(const SeedDraw&, Params&) = [](const SeedDraw&, Params&) {};
  // If a main strategy adds nothing, the parameters alone decide.
  void (*plan)(PlanDraft&) = [](PlanDraft&) {};
};

struct StrategyRow {
  std::string_view name;
  int64_t share;
  const Strategy* strategy;
};

// Returns the seed's main strategy, and then its additions.
std::vector<StrategyRow> choose_strategies(const SeedDraw& draw);
// Each second seed of a main strategy gets the next number, for add_dealt_crashes(). The others are
// left to chance, which also hits later passages of a step.
std::optional<uint64_t> dealt_turn(const SeedDraw& draw);

extern const Strategy kFaultsAtSteps, kStepsOrTurn, kDiskErrors, kFirstStartFaults,
    kFailureInStages, kRaces, kStorm, kSilentFailOver, kHeavyLoad, kServerLease, kApplicationLease,
    kMemberReplacement, kLongTransactions;
extern const Strategy kAfterEarlyAnswer, kAfterUnsyncedRestart, kAfterUnsyncedRename,
    kLastPowerLoss, kHarshDisk, kSocketResets, kLargeValues, kThreadDelays, kBusyServer, kBusyTest,
    kSlowLoopback, kNewAddresses, kNewKeys, kBulkLoad, kEveryReplica;

// The faults of faults.first_start, which the user can give to any seed.
void add_first_start_faults(PlanDraft& plan);
// The same for faults.move_address. It acts only through the restarts in `plan`.
void add_new_addresses(const ClusterSetup& setup, const Params& params, std::vector<Fault>& plan);

}  // namespace tally::sim
