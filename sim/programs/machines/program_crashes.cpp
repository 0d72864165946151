// The part of Program that keeps the stacks and core files of its crashes.
#include <fmt/format.h>

#include <algorithm>

#include "sim/plan/failure_id.h"
#include "sim/programs/machines/program.h"

namespace tally::sim {

// Go prints the stack of a panic, and leaves it before it exits.
void Program::read_panic(std::string_view line) {
  constexpr size_t kBytesMax = 20'000;
  if (line.starts_with("panic: ") || line.starts_with("fatal error: ")) {
    panic_.clear();
    panicked_at_ = programs_.now();
  }
  if (programs_.now() - ms(100) < panicked_at_ && panic_.size() < kBytesMax)
    panic_.append(line).push_back('\n');
}

void Program::on_death(const Death& death) {
  const bool is_of_node = number_ < programs_.node_count() && !death.is_of_command;
  if (death.own_signal != 0 || (is_of_node && programs_.spec.cores_at == programs_.now()))
    write_core(death.tid, death.own_signal);
  if (death.own_signal == 0 || !is_of_node) return;
  Stack stack = machine_.stack_of(death.tid);
  stack.machine = to_string(programs_.who(number_));
  stack.state = "as it " + exit_text_of({.signal = death.own_signal});
  crashes_.push_back({programs_.now(), number_, death.pid, death.own_signal, {stack}});
}

void Program::write_core(int tid, int signal) const {
  if (programs_.spec.cores.empty()) return;
  CoreFile core = machine_.write_core(tid, signal, programs_.spec.cores);
  core.title += fmt::format(" on {} at {} ms{}", to_string(programs_.who(number_)),
                            ms_text(programs_.now().time_since_epoch().count()),
                            signal != 0 ? ", as it " + exit_text_of({.signal = signal}) : "");
  if (std::ranges::count(programs_.cores, core.command, &CoreFile::command) == 0)
    programs_.cores.push_back(std::move(core));
}

void Program::blame(Finding finding, VirtualTime at, VirtualTime since) const {
  constexpr int kAbortSignal = 6;
  Scene scene{at, number_};
  bool is_in_log = true;
  const auto crash = std::ranges::lower_bound(crashes_, since, {}, &Scene::at);
  if (crash != crashes_.end()) {
    scene = *crash;
    // A program that aborts has often said why. What it prints at other signals is always the same.
    is_in_log = scene.signal == kAbortSignal && !log_.symptom(scene.at - ms(100)).empty();
  }
  if (const std::vector<Stack> printed = printed_stacks(panic_);
      panicked_at_ >= since && !printed.empty()) {
    scene.stacks = {
        {printed[0].thread, "as it panics", printed[0].frames, to_string(programs_.who(number_))}};
    for (StackFrame& frame : scene.stacks[0].frames) frame.symbol = frame.function;
    is_in_log = !panic_.starts_with("panic: runtime error") && !panic_.starts_with("fatal");
  }
  if (const std::string frames = is_in_log ? "" : top_frames_text(scene.stacks[0]); !frames.empty())
    finding.symptom = finding.symptom.empty() ? frames : with_symptom(finding.symptom, frames);
  finding.scene = std::move(scene);
  programs_.findings.report(finding);
}

}  // namespace tally::sim
