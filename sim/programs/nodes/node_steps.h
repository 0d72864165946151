// NodeSteps makes steps of what a program does, so that faults can wait for them.
#pragma once

#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "sim/world/event_queue.h"
#include "sim/world/steps/step.h"

namespace tally::sim {

class NodeSteps {
 public:
  // `take` is Host::take_step().
  explicit NodeSteps(std::function<bool(const NodeStep&)> take) : take_(std::move(take)) {}

  // See MachineOptions::on_step and NodeStep::state.
  bool on_program_step(VirtualTime now, const NodeStep& step, std::optional<uint64_t> state);
  void on_command(const std::string& name);
  // Returns true if the program must wait for a fault that begins at this time.
  bool waits_at(VirtualTime now) const { return now == waits_at_; }

 private:
  const std::function<bool(const NodeStep&)> take_;
  VirtualTime waits_at_ = VirtualTime::min();
  VirtualTime spared_until_{};  // see NodeStep::is_spared
  std::set<std::string> error_steps_;
};

}  // namespace tally::sim
