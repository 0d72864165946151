#include "sim/programs/nodes/node_steps.h"

#include "core/text.h"
#include "sim/explain/program_log.h"
#include "sim/programs/story/log_steps.h"

namespace tally::sim {

bool NodeSteps::on_program_step(VirtualTime now, const NodeStep& step,
                                std::optional<uint64_t> state) {
  constexpr size_t kLineBytesMax = 600;
  constexpr Duration kDyingTime = ms(100);
  std::string name(step.name.substr(0, kLineBytesMax));
  if (step.type == StepType::kReport) {
    const std::string line = without_colours(name);
    name = line_step_name(line);
    if (name.empty()) return false;
    if (line.starts_with("Traceback") || (is_error_line(line) && error_steps_.insert(name).second))
      spared_until_ = now + kDyingTime;
  }
  const bool waits = take_({.type = step.type,
                            .name = printable(name),
                            .socket = step.socket,
                            .is_spared = now < spared_until_,
                            .state = state});
  if (waits) waits_at_ = now;
  return waits;
}

void NodeSteps::on_command(const std::string& name) { take_({.name = "run " + printable(name)}); }

}  // namespace tally::sim
