// The part of ProcessCluster that looks at the programs where a run has failed.
#include <algorithm>

#include "sim/programs/process_cluster.h"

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
  for (const auto& node : nodes_.all) {
    for (const int tid : node->program().machine().process_threads())
      node->program().write_core(tid, 0);
  }
}

Scene ProcessCluster::scene_of_hang() const {
  Scene scene{programs_.now()};
  std::vector<const Program*> waiting;
  if (setup_ && setup_machine_) waiting.push_back(&*setup_machine_);
  const bool knows_who =
      std::ranges::any_of(nodes_.all, [&](const auto& one) { return waits_for(*one); });
  if (!knows_who && !history_.empty()) scene.node = history_.back().node;
  for (const auto& node : nodes_.all) {
    if (knows_who && !waits_for(*node)) continue;
    waiting.push_back(&node->program());
    if (!scene.node) scene.node = node->number();
  }
  if (programs_.takes_stacks()) scene.stacks = stacks_of(programs_, waiting);
  return scene;
}

// The test comes first, but it may wait for a server.
Scene ProcessCluster::scene_of_hanging_test() const {
  Scene scene{programs_.now(), nodes_.test->number()};
  if (!programs_.takes_stacks()) return scene;
  scene.stacks = stacks_of(programs_, {&nodes_.test->program()});
  for (const auto& node : nodes_.all) {
    if (node.get() == nodes_.test) continue;
    for (Stack& stack : stacks_of(programs_, {&node->program()}))
      scene.stacks.push_back(std::move(stack));
  }
  return scene;
}

// A wrong answer has happened when the last of the requests that show it has ended.
Scene ProcessCluster::scene_of_answers(const Finding& finding) const {
  Scene scene{finding.calls.empty() ? programs_.now() : VirtualTime()};
  for (const size_t index : finding.calls) {
    const ClientCall& call = history_[index];
    const VirtualTime at{Duration(call.return_time.value_or(call.invoke_time))};
    if (at >= scene.at) scene = {at, call.node};
  }
  return scene;
}

std::optional<Scene> ProcessCluster::find_scene() const {
  for (const auto& node : nodes_.all) {
    if (node->program().machine().breakdown().empty()) continue;
    return Scene{.at = programs_.now(),
                 .node = node->number(),
                 .stacks = stacks_of(programs_, {&node->program()})};
  }
  const std::optional<Finding>& violation = findings_.failure();
  if (!violation) return std::nullopt;
  const bool is_hang =
      violation->oracle == Oracle::kLiveness || violation->oracle == Oracle::kSetup;
  Scene scene = violation->scene                     ? *violation->scene
                : violation->oracle == Oracle::kTest ? scene_of_hanging_test()
                : is_hang                            ? scene_of_hang()
                                                     : scene_of_answers(*violation);
  const bool also_hangs = violation->scene && is_test_over() && nodes_.test->has_node();
  if (also_hangs && scene.stacks.empty()) scene.stacks = scene_of_hanging_test().stacks;
  const std::vector<Stack>& delayed = nodes_.records.delays.stacks;
  // Without a known cause, any thread may matter.
  const bool may_race = programs_.setup.server_count() == 0 || nodes_.records.delays.longest_us > 0;
  if (may_race && delayed.empty() && violation->oracle == Oracle::kTest &&
      scene.stacks.size() <= 1) {
    for (Stack& stack : nodes_.test->stacks_at(scene.at)) {
      if (scene.stacks.empty() || stack.thread != scene.stacks[0].thread)
        scene.stacks.push_back(std::move(stack));
    }
  }
  // Stories take the first stack for that of the crash.
  scene.stacks.insert(scene.crashed_pid != 0 ? scene.stacks.end() : scene.stacks.begin(),
                      delayed.begin(), delayed.end());
  return scene;
}

}  // namespace tally::sim
