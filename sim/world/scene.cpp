#include "sim/world/scene.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>

#include "core/text.h"

namespace tally::sim {
namespace {

std::string stack_heading(const std::vector<const Stack*>& alike) {
  std::set<std::string> machines;
  for (const Stack* one : alike) machines.insert(one->machine);
  return fmt::format("{}: {}{}, {}", fmt::join(machines, ", "), alike[0]->thread,
                     alike.size() > 1 ? fmt::format(" and {} more", alike.size() - 1) : "",
                     alike[0]->state);
}

std::string frame_lines(const std::vector<StackFrame>& frames, size_t count_max) {
  std::string text;
  for (auto one = frames.begin(); one != frames.end();) {
    if (count_max-- == 0) return text + "    ...\n";
    const auto next = std::find_if(one, frames.end(), [&](const auto& it) { return it != *one; });
    if (one->is_interrupted) text += "    -- a signal has interrupted:\n";
    text += fmt::format("    {}{}\n", printable(to_string(*one)),
                        next - one > 1 ? fmt::format(", {} times", next - one) : "");
    one = next;
  }
  return text;
}

}  // namespace

std::string to_string(const StackFrame& frame) {
  const std::string& where = frame.line.empty() ? frame.place : frame.line;
  if (frame.function.empty() || where.empty()) return frame.function + where;
  return fmt::format("{} ({})", frame.function, where);
}

const StackFrame& own_frame(const Stack& stack) {
  const auto own = std::ranges::find(stack.frames, false, &StackFrame::is_library);
  return own == stack.frames.end() ? stack.frames.front() : *own;
}

std::string top_frames_text(const Stack& stack) {
  std::vector<std::string> names;
  size_t count_max = 5;  // without names, the first ones may be those of abort()
  for (const StackFrame& frame : stack.frames) {
    if (frame.is_interrupted) names.clear();
    if (frame.is_library || frame.symbol.empty() || std::ranges::count(names, frame.symbol) > 0)
      continue;
    names.push_back(frame.symbol);
    if (frame.symbol != frame.place) count_max = 3;
  }
  names.resize(std::min(names.size(), count_max));
  return names.empty() ? "" : printable(fmt::format("in {}", fmt::join(names, " < ")));
}

std::string stacks_text(const std::vector<Stack>& stacks, bool is_whole) {
  constexpr int kLinesMax = 80;
  constexpr size_t kFramesMax = 24;
  std::vector<std::vector<const Stack*>> groups;
  for (const Stack& stack : stacks) {
    const auto alike = std::ranges::find_if(groups, [&](const auto& group) {
      return group[0]->frames == stack.frames && group[0]->state == stack.state;
    });
    (alike == groups.end() ? groups.emplace_back() : *alike).push_back(&stack);
  }
  std::string text;
  for (size_t i = 0; i < groups.size(); ++i) {
    if (!is_whole && std::ranges::count(text, '\n') > kLinesMax)
      return text + counted(groups.size() - i, "more stack") + ", which `explain --all` shows\n";
    text += printable(stack_heading(groups[i])) + ":\n" +
            frame_lines(groups[i][0]->frames, is_whole ? SIZE_MAX : kFramesMax);
  }
  return text;
}

}  // namespace tally::sim
