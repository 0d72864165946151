// Simulates runs inside a Child. A failed CHECK ends that process, but its result is still sent.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>

#include "sim/cli/runner/child.h"
#include "sim/cli/runner/packing.h"
#include "sim/replay/scenario.h"

namespace tally::tools {

// The processor time of this process, and of its children that have ended.
uint64_t used_cpu_ns();

// Call this first. From then on, a failed CHECK sends its result to `parent`.
void begin_runs_for(const Channel& parent, const sim::Subject& subject);
// Makes that result end with its stack, which takes up to a second.
void show_crash_stacks();
// Simulates `spec`, and applies the expectations of `scenario`.
sim::RunResult run_here(const sim::Scenario& scenario, const sim::RunSpec& spec);
// The same in two steps, for a world that may be paused in between. Each returns the result if the
// run has ended, and then destroys the world.
std::optional<sim::RunResult> run_to_stage(const sim::Scenario& scenario,
                                           std::unique_ptr<sim::World>& world, uint64_t stage);
sim::RunResult finish_run(const sim::Scenario& scenario, std::unique_ptr<sim::World>& world);
// Sends `answer` for each order of `parent`, until it has no more.
void serve_runs(const sim::Subject& subject, Channel& parent,
                const std::function<sim::RunResult(const RunOrder&)>& answer);

}  // namespace tally::tools
