#include "sim/programs/story/program_story.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <numeric>
#include <set>
#include <string>
#include <string_view>

#include "sim/programs/story/lost_files.h"
#include "sim/replay/program_log.h"

namespace tally::sim {
namespace {

enum class Interest : uint8_t { kEssential, kEffect, kNewError, kNewLog, kKnownLog, kNone };

bool is_quoted(const TraceLine& line, std::string_view verdict) {
  constexpr size_t kComparedBytes = 200;  // verdicts shorten lines
  return is_error(line) && verdict.find(line.words.substr(0, kComparedBytes)) != verdict.npos;
}

bool is_request_line(const TraceLine& line) {
  return !line.is_log() && line.who.kind == Who::kClient;
}

// Returns where the last lines begin. A stack trace among them stays whole.
size_t begin_of_ending(const std::vector<TraceLine>& lines) {
  constexpr size_t kEndingMin = 8;
  constexpr size_t kEndingMax = 60;
  size_t begin = lines.size() - std::min(lines.size(), kEndingMin);
  while (begin > 0 && lines.size() - begin < kEndingMax && lines[begin].is_log() &&
         lines[begin - 1].is_log() && lines[begin - 1].who == lines[begin].who) {
    --begin;
  }
  return begin;
}

std::vector<Interest> interests_of(const std::vector<TraceLine>& lines,
                                   const std::function<bool(const TraceLine&)>& is_involved) {
  constexpr int kRequestLinesMax = 16;
  constexpr int kDelayLinesMax = 4;
  constexpr int kAlikeMax = 2;
  const bool has_few_requests = std::ranges::count_if(lines, is_request_line) <= kRequestLinesMax;
  const size_t ending =
      std::ranges::any_of(lines, is_involved) ? lines.size() : begin_of_ending(lines);
  // Logs matter from the first fault on, or without one from the first request.
  const bool has_faults = std::ranges::any_of(lines, &TraceLine::is_fault);
  bool is_calm = has_faults || std::ranges::any_of(lines, is_involved);
  std::set<std::string> calm_shapes;
  std::map<std::pair<Who, std::string>, int> counts;  // since the last fault
  std::vector<Interest> interests;
  auto delays_left = std::ranges::count(lines, TraceLine::kDelay, &TraceLine::kind);
  for (const TraceLine& line : lines) {
    if (line.is_fault()) {
      is_calm = false;
      counts.clear();
    }
    if (!has_faults && is_request_line(line)) is_calm = false;
    const std::string shape = shape_of_line(line.text());
    const int count = ++counts[{line.who, shape}];
    const bool is_last = interests.size() >= ending;
    Interest& interest = interests.emplace_back(Interest::kNone);
    if (line.is_fault() || line.who.kind == Who::kPhase || is_involved(line) || is_last) {
      interest = Interest::kEssential;
    } else if (line.kind == TraceLine::kDelay) {
      if (--delays_left < kDelayLinesMax) interest = Interest::kEssential;
    } else if (is_request_line(line)) {
      if (has_few_requests) interest = Interest::kEssential;
    } else if (!line.is_log()) {
      interest = Interest::kEffect;
    } else if (is_calm) {
      calm_shapes.insert(shape);
    } else if (count <= kAlikeMax) {
      interest = count > 1 || calm_shapes.contains(shape) ? Interest::kKnownLog : Interest::kNewLog;
      if (interest == Interest::kNewLog && is_error(line)) interest = Interest::kNewError;
    }
  }
  return interests;
}

void shorten_log(std::string& text) {
  size_t size = 298;
  if (text.size() <= size) return;
  while ((text[size] & 0xC0) == 0x80) --size;  // within a character of UTF-8
  text.replace(size, std::string::npos, "...");
}

// A write without an answer may have done anything to its key, although no judge can name it.
void add_unanswered_writes(const std::vector<RequestRecord>& all, VirtualTime end,
                           std::vector<InvolvedRequest>& involved) {
  constexpr size_t kAddedMax = 6;
  std::set<std::string> keys;
  for (const RequestRecord& request : all) {
    const auto is_it = [&](const InvolvedRequest& one) {
      return one.client == request.client && one.invoke_ns == request.invoke_ns;
    };
    if (std::ranges::any_of(involved, is_it)) keys.insert(request.key);
  }
  const size_t count_max = involved.size() + kAddedMax;
  for (auto one = all.rbegin(); one != all.rend() && involved.size() < count_max; ++one) {
    if (one->is_unanswered_write && keys.contains(one->key) &&
        VirtualTime(Duration(one->invoke_ns)) <= end) {
      involved.push_back({one->client, one->invoke_ns, one->return_ns});
    }
  }
}

}  // namespace

std::vector<TraceLine> program_story(std::vector<TraceLine> lines,
                                     const std::function<bool(const TraceLine&)>& is_involved,
                                     size_t count_max, std::string_view verdict) {
  std::ranges::stable_sort(
      lines, {}, [](const TraceLine& line) { return std::pair(line.event, !line.is_fault()); });
  if (count_max == 0) return lines;
  std::vector<Interest> interests = interests_of(lines, is_involved);
  for (size_t i = lines.size(); i-- > 0;) {
    if (!is_quoted(lines[i], verdict)) continue;
    interests[i] = Interest::kEssential;
    break;
  }
  // Of equally interesting lines, the later ones are closer to the failure.
  std::vector<size_t> chosen(lines.size());
  std::iota(chosen.rbegin(), chosen.rend(), size_t{0});
  std::erase_if(chosen, [&](size_t i) { return interests[i] == Interest::kNone; });
  std::ranges::stable_sort(chosen, {}, [&](size_t i) { return interests[i]; });
  const auto essential = static_cast<size_t>(std::ranges::count(interests, Interest::kEssential));
  const auto effects = static_cast<size_t>(std::ranges::count(interests, Interest::kEffect));
  const size_t with_some_logs = essential + std::min(effects, count_max) + count_max / 3;
  chosen.resize(std::min(chosen.size(), std::max(count_max, with_some_logs)));
  std::ranges::sort(chosen);
  std::vector<TraceLine> story;
  for (const size_t i : chosen) {
    story.push_back(std::move(lines[i]));
    if (story.back().is_log()) shorten_log(story.back().words);
  }
  return story;
}

// A message that never came can be the cause, so this takes all lines up to the violation.
Outline outline_of_programs(const RunResult& result, const Story& story, size_t line_count_max) {
  std::vector<TraceLine> lines = story.lines();
  const VirtualTime end{Duration(violation_ns(result, story))};
  std::erase_if(lines, [&](const TraceLine& line) { return line.at > end; });
  const size_t count = lines.size();
  if (line_count_max > 0) fold_lost_files(result.programs, lines);
  std::vector<InvolvedRequest> involved = involved_requests(result);
  add_unanswered_writes(result.requests, end, involved);
  const auto is_involved = [&](const TraceLine& line) {
    const int64_t at_ns = line.at.time_since_epoch().count();
    return std::ranges::any_of(involved, [&](const InvolvedRequest& one) {
      return (at_ns == one.invoke_ns || at_ns == one.return_ns) &&
             line.who == Who::client(one.client);
    });
  };
  lines = program_story(std::move(lines), is_involved, line_count_max, result.violation->message);
  return {
      lines,
      fmt::format(
          "{} of the {} lines up to the violation{}. The programs have printed those with '|'.\n",
          lines.size(), count, line_count_max == 0 ? "" : " (--all shows all)")};
}

}  // namespace tally::sim
