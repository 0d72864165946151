// The part of ProcessCluster that looks at the programs where a run has failed.
#include <algorithm>

#include "sim/programs/process_cluster.h"
#include "sim/replay/explain.h"

namespace tally::sim {
namespace {

bool waits_for_lock(const Stack& stack) {
  return stack.state == "BLOCKED (on object monitor)" ||
         std::ranges::any_of(stack.frames, [](const StackFrame& frame) {
           return frame.is_library &&
                  (frame.function.ends_with("lock") || frame.function.ends_with("Lock"));
         });
}

// The likeliest causes come first.
std::vector<Stack> stacks_of(const Programs& programs, const std::vector<const Program*>& some) {
  std::vector<Stack> all;
  for (const Program* program : some) {
    for (Stack& stack : program->machine().stacks())
      all.emplace_back(std::move(stack)).machine = to_string(programs.who(program->number()));
  }
  std::ranges::stable_sort(all, {}, [](const Stack& one) {
    return std::pair(!waits_for_lock(one), own_frame(one).is_library);
  });
  return all;
}

}  // namespace

void ProcessCluster::write_cores_if_due() {
  const std::optional<VirtualTime> due_at = run_.spec.cores_at;
  if (!due_at || programs_.now() < *due_at || std::exchange(has_written_cores_, true)) return;
  for (const auto& node : nodes_) {
    for (const int tid : node->program().machine().process_threads())
      node->program().write_core(tid, 0);
  }
}

Scene ProcessCluster::scene_of_hang() const {
  Scene scene{programs_.now()};
  std::vector<const Program*> waiting;
  if (setup_ && setup_machine_) waiting.push_back(&*setup_machine_);
  const bool knows_who =
      std::ranges::any_of(nodes_, [&](const auto& one) { return waits_for(*one); });
  if (!knows_who && !programs_.history.empty()) scene.node = programs_.history.back().node;
  for (const auto& node : nodes_) {
    if (knows_who && !waits_for(*node)) continue;
    waiting.push_back(&node->program());
    if (!scene.node) scene.node = node->number();
  }
  if (programs_.takes_stacks()) scene.stacks = stacks_of(programs_, waiting);
  return scene;
}

// A wrong answer has happened when the last of the requests that show it has ended.
Scene ProcessCluster::scene_of_answers(const Violation& violation) const {
  RunResult judged;
  judged.history = run_.result.history;
  judged.set_violation(violation);
  const std::vector<InvolvedRequest> involved = involved_requests(judged);
  Scene scene{involved.empty() ? programs_.now() : VirtualTime()};
  for (const InvolvedRequest& one : involved) {
    const VirtualTime at{Duration(one.return_ns.value_or(one.invoke_ns))};
    if (at < scene.at) continue;
    scene = {at};
    for (const ClientCall& call : programs_.history) {
      if (call.client == one.client && call.invoke_time == one.invoke_ns) scene.node = call.node;
    }
  }
  return scene;
}

std::optional<Scene> ProcessCluster::find_scene() const {
  for (const auto& node : nodes_) {
    if (node->program().machine().breakdown().empty()) continue;
    return Scene{.at = programs_.now(),
                 .node = node->number(),
                 .stacks = stacks_of(programs_, {&node->program()})};
  }
  const std::optional<Violation>& violation = programs_.oracles.violation();
  if (!violation) return std::nullopt;
  const bool is_hang =
      violation->oracle == Oracle::kLiveness || violation->oracle == Oracle::kSetup;
  const auto known = programs_.scenes.find(violation->clause);
  Scene scene = known != programs_.scenes.end() ? known->second
                : is_hang                       ? scene_of_hang()
                                                : scene_of_answers(*violation);
  const std::vector<Stack>& delayed = programs_.delayed_stacks;
  if (delayed.size() <= kShownDelaysMax)
    scene.stacks.insert(scene.stacks.begin(), delayed.begin(), delayed.end());
  return scene;
}

}  // namespace tally::sim
