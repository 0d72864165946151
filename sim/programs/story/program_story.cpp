#include "sim/programs/story/program_story.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "core/user_text.h"
#include "sim/explain/program_log.h"
#include "sim/explain/story_text.h"
#include "sim/programs/story/log_steps.h"
#include "sim/programs/story/lost_files.h"
#include "sim/programs/story/removed_files.h"
#include "sim/programs/story/short_lines.h"
#include "sim/world/output_pieces.h"

namespace tally::sim {
namespace {

enum class Interest : uint8_t {
  kEssential,
  kEffect,
  kNewError,
  kNewWarning,
  kNewLog,
  kRoutineLog,  // it is shown only if the programs print little
  kNone
};

// A greeting or a crash dump takes no longer than this.
constexpr Duration kLogBurstTime = ms(100);

// Rates log lines, which it must get in their order.
class LogRater {
 public:
  void on_fault() { recent_shapes_.clear(); }
  void on_start(const TraceLine& line) {
    const bool is_first = !starts_.contains(line.who);
    starts_[line.who] = {line.at, is_first};
  }

  Interest rate(const TraceLine& line, bool is_calm) {
    const std::string shape = shape_of_line(line.words);
    const auto start = starts_.find(line.who);
    const bool is_greeting = start != starts_.end() && line.at - start->second.at <= kLogBurstTime;
    if (is_calm || (is_greeting && start->second.is_first && !is_error(line)))
      calm_shapes_.insert(shape);
    if (is_calm) return Interest::kNone;
    if (!recent_shapes_.insert(shape).second || calm_shapes_.contains(shape))
      return Interest::kRoutineLog;
    if (is_error(line)) return Interest::kNewError;
    if (is_warning_line(line.words)) return Interest::kNewWarning;
    return is_greeting ? Interest::kRoutineLog : Interest::kNewLog;
  }

 private:
  struct Start {
    VirtualTime at;
    bool is_first;
  };

  std::map<Who, Start> starts_;
  std::set<std::string> calm_shapes_;
  std::set<std::string> recent_shapes_;  // since the last fault
};

// Errors during the faults are to be expected. `interests` has those of the lines so far.
void play_load_down(const std::vector<TraceLine>& lines, Who test,
                    std::vector<Interest>& interests) {
  for (size_t i = 0; i < interests.size(); ++i) {
    if (!lines[i].is_log()) continue;
    interests[i] = lines[i].who == test || interests[i] > Interest::kNewError ? Interest::kNone
                                                                              : Interest::kNewLog;
  }
}

std::vector<Interest> interests_of(const std::vector<TraceLine>& lines,
                                   const std::function<bool(const TraceLine&)>& is_involved,
                                   bool has_servers) {
  constexpr int kRequestLinesMax = 16;
  constexpr size_t kEndingCount = 6;
  const bool has_few_requests = std::ranges::count_if(lines, is_request_line) <= kRequestLinesMax;
  const bool blames_requests = std::ranges::any_of(lines, is_involved);
  // Logs matter from the first fault on, or without one from the first request.
  const bool has_faults = std::ranges::any_of(lines, &TraceLine::is_fault);
  bool is_calm = has_servers && (has_faults || blames_requests);
  LogRater logs;
  std::vector<Interest> interests;
  for (const TraceLine& line : lines) {
    if (line.is_fault() || line.kind == TraceLine::kDecidingRun) logs.on_fault();
    if (line.kind == TraceLine::kDecidingRun) play_load_down(lines, line.who, interests);
    if (is_program_start(line)) logs.on_start(line);
    if (has_faults ? line.is_fault() : is_request_line(line)) is_calm = false;
    const bool is_last = !blames_requests && interests.size() + kEndingCount >= lines.size();
    Interest& interest = interests.emplace_back(Interest::kNone);
    if (line.kind == TraceLine::kDrawnDelay) continue;
    if (line.is_fault() || line.who.kind == Who::kPhase || line.kind == TraceLine::kDelay ||
        line.kind == TraceLine::kDecidingRun || is_involved(line) || is_last) {
      interest = Interest::kEssential;
    } else if (is_request_line(line)) {
      if (has_few_requests) interest = Interest::kEssential;
    } else if (line.is_log()) {
      interest = logs.rate(line, is_calm);
    } else if (!is_calm || !is_program_start(line)) {
      interest = Interest::kEffect;
    }
  }
  return interests;
}

// Of a boot that has gone well, only the leader matters.
void hide_boot(const std::vector<TraceLine>& lines, VirtualTime ready_at,
               std::vector<Interest>& interests) {
  for (size_t i = 0; i < lines.size() && lines[i].at <= ready_at && !lines[i].is_fault(); ++i) {
    if (lines[i].who.kind == Who::kPhase) break;  // `ready_at` is later if faults wait for clients

    if (interests[i] == Interest::kEffect && !lines[i].has_note(NoteKind::became_leader))
      interests[i] = Interest::kNone;
  }
}

// Keeps the log line that has triggered a fault. Hides the end of a fault if a restart shows it.
void weigh_faults(const std::vector<TraceLine>& lines, std::vector<Interest>& interests) {
  std::map<std::pair<Who, std::string>, size_t> last_prints;  // by the name of the step
  std::set<uint64_t> starts;
  for (const TraceLine& line : lines) {
    if (is_program_start(line)) starts.insert(line.event);
  }
  for (size_t i = 0; i < lines.size(); ++i) {
    const TraceLine& line = lines[i];
    if (line.is_log()) last_prints[{line.who, line_step_name(line.words)}] = i;
    if (line.who.kind != Who::kFault) continue;
    if (line.targets.empty() && starts.contains(line.event)) {
      interests[i] = Interest::kNone;
      for (size_t j = i; j < lines.size() && lines[j].event == line.event; ++j) {
        if (is_program_start(lines[j])) interests[j] = Interest::kEssential;
      }
    }
    for (const auto& step : line.steps) {
      if (last_prints.contains(step)) interests[last_prints.at(step)] = Interest::kEssential;
    }
  }
}

bool is_quoted(const TraceLine& line, const FailureText& verdict) {
  constexpr size_t kComparedBytes = 200;  // verdicts shorten lines
  return is_error(line) && std::ranges::any_of(verdict.evidence, [&](const FailureText::Line& one) {
           return line_has(one.quote, trimmed(line.words).substr(0, kComparedBytes));
         });
}

// Keeps the error that the verdict quotes, and the near end of a stack trace beside it. The rest of
// that burst is a greeting or a crash dump.
void focus_on_quoted_error(const std::vector<TraceLine>& lines, const FailureText& verdict,
                           std::vector<Interest>& interests) {
  constexpr size_t kNearMax = 6;
  size_t error = lines.size();
  while (error > 0 && !is_quoted(lines[error - 1], verdict)) --error;
  if (error-- == 0) return;
  for (size_t i = 0; i < lines.size(); ++i) {
    const TraceLine& line = lines[i];
    if (!line.is_log() || std::chrono::abs(line.at - lines[error].at) > kLogBurstTime) continue;
    const bool is_near =
        line.who == lines[error].who && i + kNearMax >= error && i <= error + kNearMax;
    const bool may_be_cause = line.who != lines[error].who && is_error(line);
    // Python prints its indented frames before the error, and most languages print theirs after it.
    if (is_near && (i + 1 >= error || is_error(line) || line.words.starts_with(' '))) {
      interests[i] = Interest::kEssential;
    } else if (i > error || (interests[i] == Interest::kEssential && !may_be_cause)) {
      interests[i] = Interest::kNone;
    }
    if (line.words.find_first_not_of(" ^~") == line.words.npos) interests[i] = Interest::kNone;
  }
  // The last ordinary line before a stack trace often says what the program was doing.
  for (size_t i = error; i-- > 0 && lines[error].at - lines[i].at <= kLogBurstTime;) {
    const TraceLine& line = lines[i];
    const bool is_of_trace = line.words.starts_with(' ') || lines[i + 1].words.starts_with(' ');
    if (line.who != lines[error].who || is_error(line) || is_of_trace) continue;
    if (line.is_log()) interests[i] = Interest::kEssential;
    break;
  }
}

// The guilty server may say only one line, long before anything else fails. So each one's first
// error stays, and its first since the newest fault that it has complained after.
void keep_first_errors(const std::vector<TraceLine>& lines, std::optional<Who> test,
                       std::vector<Interest>& interests) {
  struct Errors {
    size_t first;
    size_t newest;
  };
  std::map<Who, Errors> all;
  std::optional<size_t> fault;
  for (size_t i = 0; i < lines.size(); ++i) {
    const TraceLine& line = lines[i];
    if (line.is_fault() && !line.targets.empty()) fault = i;
    if (!fault || !is_error(line) || line.who.kind != Who::kNode || line.who == test) continue;
    Errors& errors = all.try_emplace(line.who, Errors{i, i}).first->second;
    if (errors.newest < *fault) errors.newest = i;
  }
  for (const auto& [who, errors] : all)
    interests[errors.first] = interests[errors.newest] = Interest::kEssential;
}

std::vector<bool> most_interesting(const std::vector<Interest>& interests, size_t count_max) {
  constexpr int kRoutineMax = 4;
  std::vector<bool> is_shown(interests.size());
  const auto show = [&](Interest wanted, size_t room) {
    // Of equally interesting lines, the later ones are closer to the failure.
    for (size_t i = interests.size(); i-- > 0 && room > 0;) {
      if (interests[i] != wanted) continue;
      is_shown[i] = true;
      --room;
    }
    return room;
  };
  show(Interest::kEssential, SIZE_MAX);
  show(Interest::kEffect, count_max);
  size_t room = (count_max + 4) / 5;
  for (const Interest logs : {Interest::kNewError, Interest::kNewWarning, Interest::kNewLog})
    room = show(logs, room);
  if (std::ranges::count(interests, Interest::kRoutineLog) <= kRoutineMax)
    show(Interest::kRoutineLog, room);
  return is_shown;
}

// A new phase matters only if it ends a fault, or if the nodes had to recover in it.
void drop_idle_phases(Oracle oracle, const Story& story, std::vector<TraceLine>& lines) {
  if (checks_final_state(oracle) || oracle == Oracle::kEventualConsistency) return;
  std::erase_if(lines, [&](const TraceLine& line) {
    return line.who.kind == Who::kPhase && line.kind != TraceLine::kBulkLoad &&
           std::ranges::none_of(story.faults(), [&](const Story::FaultSpan& fault) {
             return fault.begin < line.at && fault.end.value_or(line.at) >= line.at;
           });
  });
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

// `lines` are those of `all` that the story shows. They may have lost the end of a long path.
void add_removals(const RunResult& result, std::vector<TraceLine> all, bool is_short,
                  std::vector<TraceLine>& lines) {
  constexpr ptrdiff_t kShortCountMax = 6;
  std::set<uint64_t> shown;
  for (const TraceLine& line : lines) shown.insert(line.ordinal);
  std::erase_if(all, [&](const TraceLine& line) { return !shown.contains(line.ordinal); });
  std::vector<TraceLine> removals =
      removal_lines(result.programs, all, result.violation->message.text());
  if (is_short && std::ssize(removals) > kShortCountMax)
    removals.erase(removals.begin(), removals.end() - kShortCountMax);
  insert_lines(std::move(removals), lines);
}

}  // namespace

std::vector<TraceLine> program_story(std::vector<TraceLine> lines,
                                     const std::function<bool(const TraceLine&)>& is_involved,
                                     size_t count_max, const FailureText& verdict,
                                     std::optional<VirtualTime> ready_at, std::optional<Who> test) {
  std::ranges::stable_sort(
      lines, {}, [](const TraceLine& line) { return std::pair(line.event, !line.is_fault()); });
  if (count_max == 0) return lines;
  std::vector<Interest> interests = interests_of(lines, is_involved, ready_at.has_value());
  if (ready_at > VirtualTime()) hide_boot(lines, *ready_at, interests);
  focus_on_quoted_error(lines, verdict, interests);
  keep_first_errors(lines, test, interests);
  weigh_faults(lines, interests);
  return short_lines(lines, most_interesting(interests, count_max));
}

// A message that never came can be the cause, so this takes all lines up to the violation.
Outline outline_of_programs(const RunResult& result, const Story& story, size_t line_count_max) {
  std::vector<TraceLine> lines(story.lines().begin(), story.lines().end());
  // A runner goes on with other tests after one has failed.
  const VirtualTime end = result.violates(Oracle::kTest) && result.scene
                              ? result.scene->at
                              : VirtualTime(Duration(violation_ns(result, story)));
  move_to_last_pieces(end, lines);
  std::erase_if(lines,
                [&](const TraceLine& line) { return line.at > end || is_node_name_line(line); });
  std::vector<TraceLine> all = lines;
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
  const bool has_servers = !result.test || result.programs.size() > 1;
  lines =
      program_story(std::move(lines), is_involved, line_count_max, result.violation->message,
                    has_servers ? std::optional(VirtualTime(result.test_begin)) : std::nullopt,
                    result.test ? std::optional(Who::node(result.test->node + 1)) : std::nullopt);
  if (line_count_max > 0) {
    drop_idle_phases(result.violation->oracle, story, lines);
    join_requests(result.requests, lines);
  }
  // The lines that follow are not in the trace, so they raise both counts of the heading.
  const auto hidden_count = std::ssize(all) - std::ssize(lines);
  add_removals(result, std::move(all), line_count_max > 0, lines);
  split_into_pieces(/*folds=*/line_count_max > 0, lines);
  return {lines,
          fmt::format("{} of the {} lines up to the violation{}. '|' marks a program's log.\n",
                      lines.size(), std::ssize(lines) + hidden_count,
                      line_count_max == 0 ? "" : " (--all shows all)")};
}

}  // namespace tally::sim
