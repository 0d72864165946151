// Runs simulations from your own unit tests. testing_gtest.h and testing_rapidcheck.h connect this
// to googletest and rapidcheck, and examples/single/unit-tests.md shows how to use them.
//
//     const tally::Simulation simulation([] { return std::make_unique<MySystem>(); });
//     EXPECT_TRUE(passes(simulation.run_seeds(1, 100)));
//
// Runs happen in a child process. So a node that aborts, throws or loops forever fails only that
// run, and nothing that a node changes is visible to the test. Do not use a Simulation while
// other threads run.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <ostream>
#include <string>
#include <vector>

#include "core/state_machine.h"
#include "sim/foreign/system.h"
#include "sim/workload/model_workload.h"
#include "sim/workload/simple_workload.h"

namespace tally {

namespace sim {
struct Subject;
}

struct SimulationResult {
  enum class Verdict : uint8_t {
    kOk,
    kViolation,
    // No rule was broken, but every run was vacuous or undecided, or a range of seeds has missed a
    // required state.
    kInconclusive,
    kInvalid,  // nothing was run, because the scenario or a parameter is wrong
  };
  Verdict verdict = Verdict::kOk;
  uint64_t ok_count = 0;
  uint64_t inconclusive_count = 0;
  // Of the last run. A range of seeds stops at its first violation.
  uint64_t seed = 0;
  uint64_t digest = 0;
  // For a violation: the broken rule, and the file with which `replay` and `shrink` repeat the run.
  std::string oracle;
  std::string clause;
  std::string capsule;
  // For people. For a violation, it has the seed, the story and the capsule.
  std::string text;

  bool ok() const { return verdict == Verdict::kOk; }
  friend std::ostream& operator<<(std::ostream& out, const SimulationResult& result) {
    return out << result.text;
  }
};

class Simulation {
 public:
  // The arguments are those of simulate() (simulate.h). Without any, it simulates Tally's counters.
  Simulation();
  Simulation(const StateMachine& machine, sim::SimpleWorkload workload);
  explicit Simulation(sim::MakeSystem make_system);
  Simulation(sim::MakeSystem make_system, sim::ModelWorkload workload);

  // Sets a parameter for all runs, as `--set` does, for example "nodes=5".
  Simulation& set(std::string assignment);
  // Chooses where capsules are saved. The default is a new folder for temporary files.
  Simulation& save_capsules_in(std::string directory);

  // These run what `run --seed` and `sweep --seeds` do.
  SimulationResult run_seed(uint64_t seed) const;
  SimulationResult run_seeds(uint64_t first, uint64_t last) const;
  // Runs a scenario, and checks what it expects. The text names a scenario, its file or a capsule.
  SimulationResult run_scenario(const std::string& name_or_file) const;
  SimulationResult run_scenario(const sim::Scenario& scenario) const;

  // The parts of a random plan, for a library that generates and shrinks test cases. `pick` returns
  // a number from `low` to `end` - 1, and lower numbers give simpler plans.
  using Pick = std::function<int64_t(int64_t low, int64_t end)>;
  // Returns a scenario with a seed and parameters, but nothing that happens.
  sim::Scenario pick_setting(const Pick& pick) const;
  // Returns a scenario with only one fault, noise event or operation, or with nothing if the choice
  // does not suit this system. Merge any number of them into `setting`.
  enum class Part : uint8_t { kFault, kNoise, kOperation };
  sim::Scenario pick_part(Part part, const sim::Scenario& setting, const Pick& pick) const;

 private:
  SimulationResult run(const sim::Scenario& scenario, uint64_t first, uint64_t last) const;

  std::function<sim::Subject()> subject_;
  std::string error_;  // what is wrong with the arguments of the constructor
  std::vector<std::string> assignments_;
  std::string capsule_directory_;
};

// Returns `scenario` as the text of a scenario file.
std::string to_text(const sim::Scenario& scenario);

}  // namespace tally
