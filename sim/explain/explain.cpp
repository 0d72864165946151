#include "sim/explain/explain.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <cstdint>
#include <iterator>
#include <map>
#include <set>
#include <string_view>
#include <vector>

#include "core/counter/operations.h"
#include "sim/explain/layout.h"
#include "sim/explain/marks.h"
#include "sim/explain/node_states.h"
#include "sim/explain/plain_words.h"
#include "sim/explain/shorten.h"
#include "sim/explain/sides.h"
#include "sim/explain/story_text.h"
#include "sim/plan/oracle_list.h"
#include "sim/plan/plan.h"
#include "sim/world/client_schedule.h"

namespace tally::sim {
namespace {

// Like find(), but "c1" is not found in "c10" or "c1.0".
size_t find_words(std::string_view text, std::string_view words) {
  const auto is_letter = [&](size_t i) {
    return i < text.size() && std::isalnum(static_cast<unsigned char>(text[i])) != 0;
  };
  size_t at = text.find(words);
  for (; at != text.npos; at = text.find(words, at + 1)) {
    const size_t end = at + words.size();
    if (!is_letter(end - 1) || !is_letter(text.substr(end).starts_with('.') ? end + 1 : end)) break;
  }
  return at;
}

bool has_words(std::string_view text, std::string_view words) {
  return find_words(text, words) != text.npos;
}

// The history calls a counter that is kept in a record "record c0".
std::string name_in(const Operation& operation) {
  return operation.counter.substr(operation.counter.rfind(' ') + 1);
}

// To find an operation in the trace, we search for a text such as "increment c0 by 5". This
// function builds that text. With `any_delta`, it leaves out the 5, so that all increments of c0
// match.
std::string request_search_text(const Operation& operation, bool any_delta) {
  if (operation.counter.starts_with("record ")) return name_in(operation);
  if (operation.kind == Operation::Kind::kGet) return query_text(value_query(operation.counter));
  const Bytes command = increment_command({.name = operation.counter, .delta = operation.delta});
  const std::string text = command_text(command.view());
  return any_delta ? text.substr(0, text.rfind(' ') + 1) : text;
}

// Finds the first node that committed the log entry named in the violation, and returns that node's
// state at that moment. Returns null if there is no such entry or commit.
const Story::NodeState* commit_of_entry(const RunResult& result, const Story& story) {
  const LogIndex entry = result.violation->entry;
  const Oracle oracle = result.violation->oracle;
  // Index 0 means that the violation is not about a particular log entry.
  if (entry == LogIndex(0)) return nullptr;
  // These two checks detect wrong answers to clients, such as a read that missed a committed log
  // entry.
  const bool is_wrong_answer = oracle == Oracle::kWitness || oracle == Oracle::kReads;
  // The time of an entry's commit matters only if a client has got a wrong answer.
  if (!is_wrong_answer) return nullptr;
  const std::vector<Story::NodeState>& states = story.node_states();
  const auto commit =
      std::find_if(states.begin(), states.end(),
                   [&](const Story::NodeState& state) { return state.commit_index >= entry; });
  return commit == states.end() ? nullptr : &*commit;
}

// Returns the event in which a client sent a request or got an answer, or 0 if there is none.
uint64_t event_of_client(const Story& story, uint32_t client, int64_t at_ns) {
  const VirtualTime at{Duration(at_ns)};
  if (const uint64_t event = story.client_event_at(client, at)) return event;
  // A client inside a node's process has lines, but the events are those of its host.
  const Who who = Who::client(client);
  for (const TraceLine& line : story.lines()) {
    if (line.at == at && line.who == who) return line.event;
  }
  return 0;
}

// To explain a violation, we start from its symptoms, such as a wrong answer to a client, and trace
// back their causes. This function returns the events to start from.
std::vector<uint64_t> root_events(const RunResult& result, const Story& story) {
  const Violation& violation = *result.violation;
  std::vector<uint64_t> events;
  const std::vector<InvolvedRequest> involved = involved_requests(result);
  for (const InvolvedRequest& one : involved) {
    events.push_back(event_of_client(story, one.client, one.invoke_ns));
    if (one.return_ns) events.push_back(event_of_client(story, one.client, *one.return_ns));
  }
  if (violation.oracle == Oracle::kExactlyOnce && !involved.empty()) {
    const std::vector<uint64_t> told = story.events_with([&](const TraceLine& line) {
      return line.text().find(involved.front().words) != std::string::npos;
    });
    events.insert(events.end(), told.begin(), told.end());
  }
  if (checks_final_state(violation.oracle)) {
    events = story.last_events();
    const std::vector<uint64_t> phases =
        story.events_with([](const TraceLine& line) { return line.who.kind == Who::kPhase; });
    events.insert(events.end(), phases.begin(), phases.end());
  }
  if (const Story::NodeState* commit = commit_of_entry(result, story)) {
    events.push_back(commit->event);
    if (violation.oracle == Oracle::kReads) events.push_back(violation.event);
  }
  std::erase(events, uint64_t{0});
  if (events.empty()) events.push_back(std::min(violation.event, story.event_count()));
  return events;
}

// Finds the trace lines about one client request that played a part in the failure.
struct RequestMatcher {
  // The text that identifies this request in the trace, such as "get c0".
  std::string words;
  // The client waited for the answer to its request from `from_ns` to `to_ns`.
  int64_t from_ns;
  int64_t to_ns;
  // If this is not 0, the matcher finds the lines of this event instead (see sides_of()).
  uint64_t event = 0;
  // At the Redis and HTTP ports, a client has other words than the nodes. These are its own lines.
  std::vector<TraceLine> own_lines = {};
};

bool is_commit(const TraceLine& line) { return line.kind == TraceLine::kCommit; }

// Returns what the client has sent to a port and got from it, or nothing if it has used none. If
// the request has a counter's `name`, it may have several steps, and others may be beside it.
std::vector<TraceLine> lines_at_port(const InvolvedRequest& request, const std::string& name,
                                     const Story& story) {
  const Who client = Who::client(request.client);
  const std::vector<TraceLine> lines = story.lines_with([&](const TraceLine& line) {
    const int64_t at_ns = line.at.time_since_epoch().count();
    if (line.who != client) return false;
    if (name.empty()) return at_ns == request.invoke_ns || at_ns == request.return_ns;
    // Without an answer, the connection has ended.
    if (at_ns == request.return_ns && line.kind == TraceLine::kConnectionEnd) return true;
    return at_ns >= request.invoke_ns && at_ns <= request.return_ns.value_or(INT64_MAX) &&
           has_words(line.text(), name);
  });
  const auto is_question = [&](const TraceLine& line) {
    return line.at.time_since_epoch().count() == request.invoke_ns &&
           line.kind == TraceLine::kPortRequest;
  };
  return std::ranges::any_of(lines, is_question) ? lines : std::vector<TraceLine>();
}

// Returns the requests that are involved in the violation, so that the explanation can show all
// trace lines about them. If there are more than eight requests, returns none, because so many
// lines would crowd out everything else.
std::vector<RequestMatcher> request_matchers(const RunResult& result, const Story& story) {
  constexpr size_t kRequestCountMax = 8;
  const std::vector<InvolvedRequest> involved = involved_requests(result);
  std::vector<RequestMatcher> matchers;
  if (involved.size() > kRequestCountMax) return matchers;
  const Violation& violation = *result.violation;
  for (const InvolvedRequest& request : involved) {
    RequestMatcher one{request.words, request.invoke_ns, INT64_MAX};
    std::string name;
    if (matchers.size() >= violation.requests.size()) {
      name = name_in(
          result.history[violation.operations[matchers.size() - violation.requests.size()]]);
    }
    one.own_lines = lines_at_port(request, name, story);
    if (violation.oracle != Oracle::kExactlyOnce) {
      one.to_ns = request.return_ns.value_or(INT64_MAX);
      // Find the trace line in which the client first sent this request. That line includes the
      // session and sequence number, which let us tell this request from similar ones.
      const Who client = Who::client(request.client);
      for (const TraceLine& line : story.lines()) {
        if (!one.own_lines.empty()) break;
        const bool first = line.at.time_since_epoch().count() == request.invoke_ns;
        if (!first || line.who != client) continue;
        const size_t at = find_words(line.words, one.words);
        if (at == std::string::npos) continue;
        one.words = line.words.substr(at);
        break;
      }
    }
    matchers.push_back(std::move(one));
  }
  return matchers;
}

bool is_among(const std::vector<TraceLine>& lines, const TraceLine& line) {
  return std::ranges::any_of(lines, [&](const TraceLine& one) {
    return one.event == line.event && one.who == line.who && one.words == line.words;
  });
}

bool mentions_request(const std::vector<RequestMatcher>& matchers, const TraceLine& line) {
  const int64_t at_ns = line.at.time_since_epoch().count();
  return std::any_of(matchers.begin(), matchers.end(), [&](const RequestMatcher& one) {
    if (one.event != 0) return line.event == one.event;
    return is_among(one.own_lines, line) ||
           (at_ns >= one.from_ns && at_ns <= one.to_ns && has_words(line.text(), one.words));
  });
}

// Some names are padded to the longest that a port allows.
std::string without_padding(std::string text) {
  for (size_t at = 0; (at = text.find("________", at)) != text.npos; at += 4) {
    text.replace(at, text.find_first_not_of('_', at) - at, "_..._");
  }
  return text;
}

// A port stands between its client and the log, so many lines lie between a request and its answer.
// Returns only these two, and what was committed with the request's words: meanwhile, in an entry
// that the verdict names, or else next.
std::string port_requests_text(const RunResult& result, const Story& story, bool wraps) {
  constexpr size_t kLineCountMax = 24;
  std::vector<RequestMatcher> matchers = request_matchers(result, story);
  std::erase_if(matchers, [](const RequestMatcher& one) { return one.own_lines.empty(); });
  std::vector<bool> was_committed(matchers.size());
  const std::vector<TraceLine> lines = story.lines_with([&](const TraceLine& line) {
    bool is_shown = false;
    for (size_t i = 0; i < matchers.size(); ++i) {
      const std::vector<TraceLine>& own = matchers[i].own_lines;
      is_shown |= is_among(own, line);
      if (!is_commit(line) || line.at < own.front().at) continue;
      if (!has_words(line.words, matchers[i].words)) continue;
      is_shown |= line.at <= own.back().at || !was_committed[i] ||
                  has_words(result.violation->message.text(), line.entry_text());
      was_committed[i] = true;
    }
    return is_shown;
  });
  // A long pipeline is shown up to its wrong answer.
  std::vector<TraceLine> shown;
  size_t counts[2] = {};
  for (auto line = lines.rbegin(); line != lines.rend(); ++line) {
    if (++counts[is_commit(*line) ? 1 : 0] > kLineCountMax / 2 && lines.size() > kLineCountMax)
      continue;
    shown.insert(shown.begin(), *line)->words = without_padding(line->words);
  }
  if (shown.empty()) return {};
  mark_answers(result, shown);
  return fmt::format("\nRequests, their commands in the log, and answers{}:\n{}",
                     lines.size() > kLineCountMax ? " (only the last)" : "",
                     story_lines_text(story, shown, wraps));
}

bool is_election(const TraceLine& line) { return line.has_note(NoteKind::became_leader); }

// Returns true for a line that is worth showing even if it is old.
bool is_key_event(const TraceLine& line) {
  using enum NoteKind;
  constexpr NoteKind kKeyNotes[] = {became_leader,
                                    stepped_down_higher_term,
                                    stepped_down_no_quorum,
                                    stepped_down_no_commit,
                                    stepped_down_slow_disk,
                                    stepped_down_full_disk,
                                    stepped_down_removed,
                                    transfer_sent,
                                    members_change_begun,
                                    members_changed,
                                    log_truncated,
                                    snapshot_installed,
                                    repair_begun,
                                    repair_complete,
                                    disk_error,
                                    disk_full};
  const auto is_key = [&](NoteKind note) { return std::ranges::count(kKeyNotes, note) > 0; };
  const bool is_restart = line.has_note(recovered) && line.at > VirtualTime();
  return line.is_fault() || line.who.kind == Who::kPhase || is_restart ||
         line.has_effect(Effect::kRareBranch) || std::ranges::any_of(line.notes, is_key);
}

// A fault may matter only through what it has kept from happening, so that no event follows from
// it. If a run has few faults, and none is among the `causes`, adds them all.
void add_silent_faults(const Story& story, std::vector<TraceLine>& causes) {
  constexpr ptrdiff_t kFaultCountMax = 3;
  if (std::ranges::any_of(causes, &TraceLine::is_fault) ||
      std::ranges::count_if(story.lines(), &TraceLine::is_fault) > kFaultCountMax) {
    return;
  }
  for (const TraceLine& line : story.lines()) {
    if (!line.is_fault()) continue;
    causes.insert(std::ranges::upper_bound(causes, line.event, {}, &TraceLine::event), line);
  }
}

// Shortens the explanation of a failed run: returns only the lines from the first fault onwards.
// Of the earlier lines, it keeps the last election, and what the violation names.
std::vector<TraceLine> from_first_fault(const std::vector<RequestMatcher>& matchers,
                                        std::vector<TraceLine> lines) {
  const auto fault = std::ranges::find_if(lines, &TraceLine::is_fault);
  if (fault == lines.end()) return lines;
  const auto elected = std::find_if(std::make_reverse_iterator(fault), lines.rend(), is_election);
  std::vector<TraceLine> kept;
  std::vector<TraceLine> effects;  // a fault is traced after what it does at once, such as a drill
  for (auto line = lines.begin(); line != fault; ++line) {
    const bool is_last_election = elected != lines.rend() && &*line == &*elected;
    if (line->event == fault->event) {
      effects.push_back(*line);
    } else if (is_last_election || mentions_request(matchers, *line)) {
      kept.push_back(*line);
    }
  }
  kept.push_back(*fault);
  kept.insert(kept.end(), effects.begin(), effects.end());
  lines.erase(lines.begin(), fault + 1);
  lines.insert(lines.begin(), kept.begin(), kept.end());
  return lines;
}

// Returns the events from which a short chain of messages and disk calls leads to one of `roots`.
std::set<uint64_t> direct_causes(const Story& story, const std::vector<uint64_t>& roots) {
  constexpr int kLinkCountMax = 6;
  std::set<uint64_t> events;
  for (uint64_t event : roots) {
    for (int i = 0; i <= kLinkCountMax && event > 0; ++i, event = story.origin_of(event))
      events.insert(event);
  }
  return events;
}

std::vector<WeighedLine> weighed(std::vector<TraceLine> lines, const Story& story,
                                 const std::vector<RequestMatcher>& matchers,
                                 const std::set<uint64_t>& direct) {
  const auto essence = [](const Story::NodeState& state) {
    return std::tuple(state.role, state.term, state.voted_for, state.last_index, state.last_term,
                      state.commit_index);
  };
  std::set<std::pair<uint64_t, Who>> changes;
  std::map<uint32_t, Story::NodeState> latest;
  for (const Story::NodeState& state : story.node_states()) {
    if (essence(std::exchange(latest[state.host], state)) != essence(state))
      changes.emplace(state.event, Who::node(state.host + 1));
  }
  std::vector<WeighedLine> all;
  all.reserve(lines.size());
  for (TraceLine& line : lines) {
    const bool is_named = line.mark != TraceLine::Mark::kNone || mentions_request(matchers, line);
    // Such lines tell what a fault has damaged, and why a node stops.
    const bool is_of_fault = line.who.kind == Who::kNode && line.kind == TraceLine::kPlain &&
                             changes.contains({line.event, line.who});
    const bool is_key = is_key_event(line) || is_of_fault;
    const WeighedLine::Weight weight = is_named                      ? WeighedLine::kNamed
                                       : is_key                      ? WeighedLine::kKey
                                       : direct.contains(line.event) ? WeighedLine::kDirect
                                                                     : WeighedLine::kOrdinary;
    const bool changes_state = changes.contains({line.event, line.who});
    all.push_back({std::move(line), weight, changes_state});
  }
  return all;
}

std::string heading_for(size_t causal_count, size_t relevant_count, size_t shown_count) {
  return fmt::format(
      "{} of the {} lines that led to the violation{}.\n", shown_count, causal_count,
      shown_count < relevant_count ? fmt::format(" (--all shows {})", relevant_count) : "");
}

std::string noise_lines_text(const RunSpec& spec) {
  std::string text;
  for (const NoiseEvent& noise : spec.noise) text += wrapped("  network: ", noise_text(noise));
  return text;
}

std::string broken_rule_text(const Violation& violation) {
  const std::string name = failure_name(fingerprint(violation));
  std::string text = wrapped("FAIL  ", name) + message_text(violation.message) +
                     wrapped("  rule: ", description_of(violation.oracle).rule);
  // `expect` and `known` need the exact words.
  if (name.find(violation.clause) == name.npos)
    text += wrapped("  fingerprint: ", fingerprint(violation));
  return text;
}

int64_t time_of_last_answer_ns(const RunResult& result) {
  // A violation such as a stale read becomes visible only when all the client requests involved
  // have ended. So return the end time of the last request.
  const std::vector<InvolvedRequest> involved = involved_requests(result);
  // If the violation does not concern any client request, use the time at which the run ended,
  // because a run stops at its first violation.
  int64_t at_ns = involved.empty() ? result.sim_time.count() : 0;
  for (const InvolvedRequest& request : involved) {
    at_ns = std::max(at_ns, request.return_ns.value_or(request.invoke_ns));
  }
  return at_ns;
}

}  // namespace

bool checks_final_state(Oracle oracle) {
  return oracle == Oracle::kLiveness || oracle == Oracle::kConvergence || oracle == Oracle::kHang;
}

std::vector<InvolvedRequest> involved_requests(const RunResult& result) {
  const Violation& violation = *result.violation;
  std::vector<InvolvedRequest> involved = violation.requests;
  for (const size_t index : violation.operations) {
    const Operation& operation = result.history[index];
    // Unless the log shows why a counter's total is wrong, each of its increments is a suspect.
    const bool match_all_increments =
        violation.oracle == Oracle::kExactlyOnce && violation.operations.size() > 1;
    involved.push_back({client_of_lane(operation.client), operation.invoke_ns, operation.return_ns,
                        request_search_text(operation, match_all_increments)});
  }
  return involved;
}

int64_t violation_ns(const RunResult& result, const Story& story) {
  // The "witness" check finds bad log entries only after the run has ended. The violation really
  // happened earlier, when the bad entry was committed, so return that time.
  const Story::NodeState* commit = commit_of_entry(result, story);
  if (commit != nullptr && result.violation->oracle == Oracle::kWitness) {
    return commit->at.time_since_epoch().count();
  }
  return time_of_last_answer_ns(result);
}

VirtualTime violation_time(const RunResult& result) {
  // A runner goes on with other tests after one has failed.
  if (result.violates(Oracle::kTest) && result.scene) return result.scene->at;
  return VirtualTime(Duration(time_of_last_answer_ns(result)));
}

Outline outline_of(const Subject& subject, const RunResult& result, const Story& story,
                   size_t line_count_max) {
  Outline outline;
  if (!result.violation && !subject.outlines_passing_runs) {
    outline.lines = story.lines_with(is_key_event);
    return outline;
  }
  if (subject.outline != nullptr) {
    outline = subject.outline(result, story, line_count_max);
    if (result.violation) mark_answers(result, outline.lines);
    return outline;
  }
  const bool is_stall = checks_final_state(result.violation->oracle);
  std::vector<TraceLine> sides;
  if (!is_stall) sides = sides_of(*result.violation, story);
  std::vector<uint64_t> roots = root_events(result, story);
  for (const TraceLine& side : sides) roots.push_back(side.event);
  std::vector<RequestMatcher> matchers = request_matchers(result, story);
  std::vector<TraceLine> causal_lines =
      story.lines_with([&, is_cause = story.leads_to(roots)](const TraceLine& line) {
        // Messages without an effect explain only why nothing happens.
        return is_cause(line) &&
               (is_stall || !line.is_idle() || line.event == result.violation->event) &&
               (!is_commit(line) || mentions_request(matchers, line));
      });
  add_silent_faults(story, causal_lines);
  for (const TraceLine& side : sides) {
    matchers.push_back({"", 0, 0, side.event});
    // The trace need not have a line for this moment.
    const auto later = std::ranges::upper_bound(causal_lines, side.event, {}, &TraceLine::event);
    const auto own = std::find_if(causal_lines.begin(), later, [&](const TraceLine& line) {
      return line.event == side.event && line.who == side.who && !is_commit(line);
    });
    if (own == later) {
      causal_lines.insert(later, side);
    } else {
      own->mark = std::max(own->mark, side.mark);
    }
  }
  if (!mark_answers(result, causal_lines)) mark_failed_step(result, causal_lines);
  const size_t causal_count = causal_lines.size();
  outline.lines = from_first_fault(matchers, std::move(causal_lines));
  const size_t relevant_count = outline.lines.size();
  if (line_count_max > 0) {
    const std::set<uint64_t> direct = is_stall ? std::set<uint64_t>() : direct_causes(story, roots);
    outline.lines =
        shortened(weighed(std::move(outline.lines), story, matchers, direct), line_count_max);
  }
  outline.heading = heading_for(causal_count, relevant_count, outline.lines.size());
  return outline;
}

std::string explain_text(const RunSpec& spec, const RunResult& result, const Story& story,
                         size_t line_count_max) {
  const bool wraps = line_count_max > 0;
  const Outline outline = outline_of(spec.subject, result, story, line_count_max);
  std::string text =
      wrapped_lines(outline.heading) + node_names_text(story) + noise_lines_text(spec);
  text += story_lines_text(story, outline.lines, wraps);
  text += port_requests_text(result, story, wraps);
  // The witness judges a state machine, and not Raft.
  if (spec.subject.outline == nullptr && !spec.subject.infers_notes &&
      !result.violates(Oracle::kWitness))
    text += node_states_text(story, VirtualTime(Duration(violation_ns(result, story))));
  if (result.work.longest_delay_us > 0)
    text += "Threads were delayed. A delay is the cause only if `shrink` confirms it as a RACE.\n";
  if (result.scene && !result.scene->stacks.empty()) {
    const std::string stacks = stacks_text(result.scene->stacks, line_count_max == 0);
    text += "\n" + (wraps ? wrapped_lines(stacks) : stacks);
  }
  return text + "\n" + broken_rule_text(*result.violation);
}

std::string short_story_text(const RunSpec& spec, const RunResult& result, const Story& story) {
  constexpr size_t kShortCountMax = 20;
  const Outline outline = outline_of(spec.subject, result, story, kShortCountMax);
  // If threads were delayed, but no delay is named, their stacks are all that is known.
  const bool is_open = result.sides.empty() && result.work.longest_delay_us > 0 &&
                       result.violates(Oracle::kTest) && result.scene;
  const std::string frames =
      is_open ? stacks_text(result.scene->stacks) : crash_frames_text(result);
  return node_names_text(story) + noise_lines_text(spec) +
         story_lines_text(story, outline.lines, /*wraps=*/true) + frames;
}

}  // namespace tally::sim
