// A Supervisor keeps runs from hanging, and says who is to blame if one breaks down. Code under
// test that runs in the simulator's own process is to blame for all that happens to that process.
// Real programs are not: they run on an emulation, which is distrusted.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "sim/cli/runner/confirm.h"
#include "sim/world/world.h"

namespace tally::tools {

class Supervisor {
 public:
  virtual ~Supervisor() = default;

  // ---- In the process of the run

  // Returns world.run(). The other arguments are those of Watchdog. An exception ends the process
  // while `world` still exists for the result.
  virtual sim::RunResult run(sim::World& world, int64_t cpu_seconds_max,
                             void (*on_endless_event)()) const noexcept = 0;

  // ---- Outside of it. The caller sets the seed of these results.

  // Returns the result of a run that has broken down, which is `violation` if the code under test
  // is to blame. `how` says what has happened.
  virtual sim::RunResult breakdown(sim::Violation violation, const std::string& how) const = 0;
  // The same for a process that has ended with this `status` from waitpid().
  sim::RunResult death(int status) const;
  // Watches the run that the process `pid` begins now. Call the function at least once a second. If
  // it returns a result, the process is to be killed.
  using Watch = std::function<std::optional<sim::RunResult>()>;
  virtual Watch watch(pid_t pid, uint64_t wall_ns_max) const = 0;
  // Returns true if a process may be gone or corrupt after it has sent `result`.
  virtual bool spoils_process(const sim::RunResult& result) const = 0;

  // ---- Further runs that a verdict needs

  // See run_confirmed() and try_without_faults().
  virtual sim::RunResult confirmed(const sim::RunSpec& spec, const RunForResult& run,
                                   const RunForResult& run_shared, RepeatCounts* repeated,
                                   const OnInterim& on_interim) const = 0;
  virtual Trial before_sweep(const SweepOptions& options,
                             const std::function<bool()>& is_interrupted) const = 0;
};

const Supervisor& supervisor_of(const sim::Subject& subject);

sim::RunResult unsupported_run(std::string reason);

}  // namespace tally::tools
