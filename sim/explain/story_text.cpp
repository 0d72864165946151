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

// The requests of a violation contradict each other from their last answer on. Returns the line of
// that answer, or null if the violation is not about an answer.
const TraceLine* wrong_answer_among(const std::vector<TraceLine>& lines, const RunResult& result) {
  constexpr Oracle kOfAnswers[] = {Oracle::kLinearizability,
                                   Oracle::kReads,
                                   Oracle::kWitness,
                                   Oracle::kLog,
                                   Oracle::kIsolation,
                                   Oracle::kEventualConsistency,
                                   Oracle::kWatch};
  const std::vector<InvolvedRequest> involved = involved_requests(result);
  if (involved.empty() && result.violation->oracle == Oracle::kReads) {
    // This check names no request, but fails in the event that answers the read.
    const auto answer = std::find_if(lines.rbegin(), lines.rend(), [&](const TraceLine& line) {
      return line.event == result.violation->event && line.kind == TraceLine::kStep;
    });
    return answer == lines.rend() ? nullptr : &*answer;
  }
  if (involved.empty() || std::ranges::count(kOfAnswers, result.violation->oracle) == 0)
    return nullptr;
  const InvolvedRequest& last = *std::ranges::max_element(
      involved, {}, [](const InvolvedRequest& one) { return one.return_ns.value_or(-1); });
  const auto lacks_answer = [&](const RequestRecord& one) {
    return one.is_unanswered_write && one.client == last.client && one.invoke_ns == last.invoke_ns;
  };
  if (std::ranges::any_of(result.requests, lacks_answer)) return nullptr;
  const TraceLine* answer = nullptr;
  for (const TraceLine& line : lines) {
    if (line.who != Who::client(last.client) || line.kind != TraceLine::kPlain ||
        line.at.time_since_epoch().count() != last.return_ns) {
      continue;
    }
    // In the same instant, the request itself may come before, or the next request after.
    if (answer == nullptr || last.invoke_ns == last.return_ns) answer = &line;
  }
  return answer;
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

std::string story_lines_text(const RunResult& result, const Story& story,
                             const std::vector<TraceLine>& lines, bool wraps) {
  constexpr size_t kWidthMax = 20;
  const NodeNames names = given_names(story);
  size_t width = 9;
  for (const std::string& name : names) width = std::clamp(name.size(), width, kWidthMax);
  const TraceLine* wrong = wrong_answer_among(lines, result);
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
    if (&line == wrong) text += "    <- wrong answer";
    const std::string prefix =
        fmt::format("{:>10} ms  {:<{}} ", ms_text(line.at.time_since_epoch().count()), who, width);
    all += wraps ? wrapped(prefix, text) : prefix + text + "\n";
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
