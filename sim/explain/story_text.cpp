#include "sim/explain/story_text.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/explain/layout.h"

namespace tally::sim {
namespace {

NodeNames given_names(const Story& story) {
  NodeNames names;
  for (const TraceLine& line : story.lines()) {
    if (!is_node_name_line(line)) continue;
    while (names.size() <= line.targets[0])
      names.push_back(node_name(static_cast<uint32_t>(names.size()), {}));
    names[line.targets[0]] = line.effects[0].text;
  }
  return names;
}

}  // namespace

std::string name_of(Who who, const NodeNames& names) {
  return who.kind == Who::kNode ? node_name(static_cast<uint32_t>(who.number - 1), names)
                                : to_string(who);
}

TraceLine node_name_line(VirtualTime at, uint32_t host, std::string name) {
  TraceLine line{at, {Who::kWorld}, fmt::format("the name of n{}", host + 1), TraceLine::kStep};
  line.effects.push_back({std::move(name)});
  line.targets.push_back(host);
  return line;
}

bool is_node_name_line(const TraceLine& line) {
  return line.who.kind == Who::kWorld && line.targets.size() == 1 && line.effects.size() == 1;
}

std::string node_names_text(const Story& story) {
  std::string text;
  const NodeNames names = given_names(story);
  for (uint32_t host = 0; host < names.size(); ++host) {
    if (names[host] != node_name(host, {}))
      text += fmt::format("{}n{} is {}", text.empty() ? "" : ", ", host + 1, names[host]);
  }
  return text.empty() ? text : wrapped("", text + ".");
}

std::string story_lines_text(const Story& story, const std::vector<TraceLine>& lines, bool wraps) {
  constexpr size_t kWidthMax = 20;
  const NodeNames names = given_names(story);
  size_t width = 9;
  for (const std::string& name : names) width = std::clamp(name.size(), width, kWidthMax);
  std::string all;
  for (const TraceLine& line : lines) {
    std::string text = line.text();
    if (line.kind == TraceLine::kOmission) {
      all += fmt::format("{:{}}{} (--all shows them)\n", "", width + 16, text);
      continue;
    }
    if (line.kind == TraceLine::kDetail || line.kind == TraceLine::kAside) {
      const std::string indent(width + 18, ' ');
      all += wraps ? wrapped(indent, text) : indent + text + "\n";
      continue;
    }
    std::string who = name_of(line.who, names);
    if (line.fault_id) {
      // The label of a fault stands in for the column's "fault".
      who = line.fault_label();
      text = TraceLine{.words = line.named_words, .kind = line.kind}.text();
    }
    text += line.repeats_text();
    if (!line.mark_text().empty()) text += fmt::format("    <- {}", line.mark_text());
    const std::string prefix =
        fmt::format("{:>10} ms  {:<{}} ", ms_text(line.at.time_since_epoch().count()), who, width);
    all += wraps ? wrapped(prefix, text) : prefix + text + "\n";
    // A line may break just before the mark.
    if (const size_t at = all.rfind("   \n"); at != std::string::npos) all.erase(at, 3);
  }
  return all;
}

std::string crash_frames_text(const RunResult& result) {
  constexpr size_t kShownMax = 3;
  if (!result.scene || result.scene->crashed_pid == 0 || result.scene->stacks.empty()) return {};
  std::vector<std::string> frames;
  for (const StackFrame& frame : result.scene->stacks.front().frames) {
    if (frame.is_interrupted) frames.clear();  // a signal handler only reports the crash
    if (!frame.is_library) frames.push_back(to_string(frame));
  }
  std::string text;
  for (size_t i = 0; i < std::min(frames.size(), kShownMax); ++i)
    text += wrapped(fmt::format("{:25}{} ", "", i == 0 ? "in" : "called from"), frames[i]);
  return text;
}

}  // namespace tally::sim
