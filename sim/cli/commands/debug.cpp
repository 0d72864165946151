#include "sim/cli/commands/debug.h"

#include <fmt/format.h>

#include <cmath>

#include "core/text.h"
#include "sim/cli/output/output.h"

namespace tally::tools {
namespace {

sim::DebuggedRun::End where_to_debug(const sim::RunResult& result, const DebugOptions& options) {
  const std::string verdict =
      fmt::format("the run ends at {} ms with '{}', digest {:016x}", result.sim_time / sim::ms(1),
                  fingerprint(result), result.digest);
  if (!result.scene && !options.at_ms)
    return {verdict + "; it has no failure, so give --node N --at MS", std::nullopt};
  const Duration at = sim::us(std::llround(options.at_ms.value_or(0) * 1000));
  if (at > result.sim_time) return {verdict + "; --at is later than that", std::nullopt};
  sim::Scene scene = result.scene.value_or(sim::Scene());
  if (options.node && scene.node != *options.node - 1)
    scene = {.at = scene.at, .node = static_cast<uint32_t>(*options.node - 1)};
  // Stories leave out the nanoseconds.
  if (options.at_ms) scene.at = sim::VirtualTime(at + Duration(999));
  return {verdict, scene};
}

}  // namespace

int debug_command(const SubjectChoice& choice, const RunOptions& run, const DebugOptions& options) {
  LoadedRun loaded;
  sim::RunSpec spec;
  if (const std::string error = load_spec(choice, run, loaded, spec); !error.empty())
    return load_error(loaded, error);
  if (spec.subject.debug == nullptr) {
    return usage_error(fmt::format(
        "debug needs the programs of a cluster file. These nodes run inside the simulator, so use: "
        "gdb --args {} run --seed {}{}",
        program_name(), spec.seed, flags_of(choice, run)));
  }
  const auto node_count = static_cast<uint32_t>(spec.params.nodes());
  if (options.node && *options.node > node_count) {
    return usage_error(
        fmt::format("--node {}: this run has only {}", *options.node, counted(node_count, "node")));
  }
  spec.waits_for_recovery = false;
  std::unique_ptr<sim::World> world;
  const auto simulate = [&] {
    world = std::make_unique<sim::World>(spec);
    const sim::RunResult result = world->run();
    sim::DebuggedRun::End end = where_to_debug(result, options);
    if (loaded.capsule) {
      for (const std::string& one : sim::changed_inputs(inputs_of(*loaded.capsule), result.inputs))
        end.verdict += "; since the recording, " + printable(one);
    }
    return end;
  };
  const sim::DebuggerExit exit = spec.subject.debug(
      {simulate, [&] { return world->now(); }, node_count, options.gdb_arguments});
  loaded.blames_computer = exit.is_environment;
  return exit.error.empty() ? exit.code : load_error(loaded, exit.error);
}

}  // namespace tally::tools
