// The formats that consist of JSON: json_lines() and chrome_trace().
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <iterator>
#include <map>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "core/text.h"
#include "sim/checker/html_text.h"
#include "sim/replay/capsule.h"
#include "sim/replay/explain.h"
#include "sim/replay/export.h"
#include "sim/world/client_schedule.h"

namespace tally::sim {
namespace {

int64_t ns_of(VirtualTime at) { return at.time_since_epoch().count(); }

std::string_view name_of(Host::State host_state) {
  switch (host_state) {
    case Host::State::kDown: return "down";
    case Host::State::kUp: return "up";
    case Host::State::kPaused: return "paused";
    case Host::State::kFrozen: return "left out";
  }
  return "?";
}

std::string_view name_of(MessageFate fate) {
  switch (fate) {
    case MessageFate::kArrived: return "arrived";
    case MessageFate::kLate: return "late";
    case MessageFate::kDuplicate: return "second copy";
    case MessageFate::kLost: return "lost";
    case MessageFate::kCorrupted: return "corrupted";
    case MessageFate::kCut: return "link cut";
    case MessageFate::kNodeDown: return "node down";
    case MessageFate::kIgnored: return "ignored";
  }
  return "?";
}

// Returns the type of a message in words, such as "vote request".
std::string name_of(MessageType type) {
  // Despite their names, these two types are used for all client requests and answers, whether or
  // not a follower forwards them. So display them simply as "request" and "answer".
  if (type == FORWARDED_REQUEST) return "request";
  if (type == FORWARDED_ANSWER) return "answer";
  std::string name = MessageType_Name(type);
  for (char& c : name) c = c == '_' ? ' ' : static_cast<char>(c - 'A' + 'a');
  return name;
}

std::string_view role_of(const Story::NodeState& state) {
  if (state.is_repairing) return "repairs its log";
  if (!state.votes && state.role == NodeRole::kFollower) {
    return state.is_member ? "learner" : "not a member";
  }
  return to_string(state.role);
}

std::string violation_json(const RunResult& result, const Story& story) {
  if (!result.violation) return "null";
  const Violation& violation = *result.violation;
  return fmt::format(R"({{"oracle":{},"message":{},"event":{},"fingerprint":{},"at_ns":{}}})",
                     json_string(violation.oracle), json_string(violation.message), violation.event,
                     json_string(fingerprint(result)), violation_ns(result, story));
}

// Creates a trace in the Trace Event Format of Chrome, which the trace viewer Perfetto can show:
// https://docs.google.com/document/d/1CvAClvFfyA5R-PhYUmn5OOQtYMH4h6I0nSsKchNAySU
class ChromeTrace {
 public:
  ChromeTrace(const RunSpec& spec, const RunResult& result, const Story& story)
      : params_(spec.params), result_(result), story_(story) {
    // Chrome's trace format groups events by process. So present each node and each client as a
    // process, and use one more process for events that concern the whole run.
    add_process(kWholeRun, "faults and phases");
    for (uint32_t node = 1; node <= static_cast<uint32_t>(spec.params.nodes()); ++node) {
      add_process(node, endpoint_text(Endpoint(node)));
    }
    // The loop includes one extra client, which the simulator uses at the end of the run to test
    // whether the cluster still works.
    for (uint32_t client = 0; client <= params_.workload().clients(); ++client) {
      add_process(kFirstClientProcess + client, fmt::format("client {}", client));
    }
  }

  std::string json() {
    add_states();
    for (const Story::Line& line : story_.lines()) {
      add_instant(process_of(line.who), line.at, line.text, "t");
    }
    add_messages();
    add_faults();
    add_operations();
    if (result_.violation) {
      add_instant(kWholeRun, VirtualTime(Duration(violation_ns(result_, story_))),
                  "violation: " + result_.violation->message, "g");
    }
    return fmt::format("{{\"displayTimeUnit\":\"ms\",\"traceEvents\":[\n{}\n]}}\n", events_);
  }

 private:
  // Chrome's trace format groups events by process number. Node N is shown as process N, and client
  // N as process kFirstClientProcess + N. Events that concern the whole run are shown as process
  // kWholeRun.
  static constexpr uint32_t kWholeRun = 99;
  static constexpr uint32_t kFirstClientProcess = 100;
  // The trace viewer Perfetto draws one row per thread. So to give a node or client several rows,
  // we pretend that each of these rows is a thread.
  enum Row : uint32_t { kRole = 1, kEvents = 2, kLocalReads = 3, kFirstLane = 10 };

  // Formats nanoseconds as microseconds, the unit of Chrome's Trace Event Format. For example, 1500
  // becomes "1.500".
  static std::string us_text(int64_t ns) { return fmt::format("{}.{:03}", ns / 1000, ns % 1000); }

  // Adds an event to the trace. `type` is its one-letter type in Chrome's Trace Event Format.
  // `fields` contains any further JSON fields of the event.
  void add(char type, uint32_t process, uint32_t row, int64_t at_ns, std::string_view name,
           std::string_view fields) {
    if (!events_.empty()) events_ += ",\n";
    // Include the process number in the thread id (`tid`), because Perfetto needs thread ids to be
    // unique across all processes.
    fmt::format_to(std::back_inserter(events_),
                   R"({{"ph":"{}","pid":{},"tid":{},"ts":{},"name":{},{}}})", type, process,
                   process * 100 + row, us_text(at_ns), json_string(name), fields);
  }

  void add_process(uint32_t process, const std::string& name) {
    processes_[name] = process;
    add('M', process, kEvents, 0, "process_name",
        fmt::format(R"("args":{{"name":{}}})", json_string(name)));
  }

  // Adds a span, which is something that has a beginning and an end, such as an operation. Spans in
  // the same row must not overlap.
  void add_span(uint32_t process, uint32_t row, std::string_view row_name, int64_t begin_ns,
                int64_t end_ns, std::string_view name) {
    if (rows_.insert({process, row}).second) {
      add('M', process, row, 0, "thread_name",
          fmt::format(R"("args":{{"name":{}}})", json_string(row_name)));
    }
    add('X', process, row, begin_ns, name, fmt::format(R"("dur":{})", us_text(end_ns - begin_ns)));
  }

  // Adds a bar to the trace's timeline, from `begin_ns` to `end_ns`. Unlike the bars of add_span(),
  // it may overlap with other bars.
  void add_overlapping_span(uint32_t process, std::string_view category, size_t id,
                            int64_t begin_ns, int64_t end_ns, std::string_view name,
                            const std::string& details) {
    const std::string identity = fmt::format(R"("cat":"{}","id":{})", category, id);
    add('b', process, kEvents, begin_ns, name, identity + ",\"args\":{" + details + "}");
    add('e', process, kEvents, end_ns, name, identity);
  }

  // Adds an event that happens at a single moment. `scope` says how a trace viewer draws it: "t"
  // (thread) on one row of the timeline, and "g" (global) across all rows.
  void add_instant(uint32_t process, VirtualTime at, std::string_view name,
                   std::string_view scope) {
    if (rows_.insert({process, kEvents}).second) {
      add('M', process, kEvents, 0, "thread_name", R"("args":{"name":"events"})");
    }
    add('i', process, kEvents, ns_of(at), name, fmt::format(R"("s":"{}")", scope));
  }

  uint32_t process_of(const std::string& who) const {
    const auto found = processes_.find(who);
    return found == processes_.end() ? kWholeRun : found->second;
  }

  // Adds two things to the Chrome trace for each node: its role over time, and curves that show the
  // length of its log.
  void add_states() {
    struct Shown {
      std::string role;
      int64_t since_ns = 0;
      std::array<uint64_t, 4> log = {~uint64_t{0}, ~uint64_t{0}, ~uint64_t{0}, ~uint64_t{0}};
    };
    std::map<uint32_t, Shown> nodes;
    const auto end_role = [&](uint32_t node, const Shown& shown, int64_t end_ns) {
      if (end_ns > shown.since_ns) {
        add_span(node, kRole, "role", shown.since_ns, end_ns, shown.role);
      }
    };
    for (const Story::NodeState& state : story_.node_states()) {
      const uint32_t node = state.host + 1;
      const int64_t at_ns = ns_of(state.at);
      Shown& shown = nodes[node];
      std::string role(name_of(state.host_state));
      if (state.host_state != Host::State::kDown) {
        const std::string role_and_term =
            fmt::format("{}, term {}", role_of(state), state.term.value());
        role = state.host_state == Host::State::kUp ? role_and_term : role + ", " + role_and_term;
      }
      if (role != shown.role) {
        end_role(node, shown, at_ns);
        shown.role = role;
        shown.since_ns = at_ns;
      }
      const std::array<uint64_t, 4> log = {state.last_index.value(), state.durable_index.value(),
                                           state.commit_index.value(), state.applied_index.value()};
      constexpr std::array<std::string_view, 4> kCurves = {"written", "durable", "committed",
                                                           "applied"};
      for (size_t i = 0; i < log.size(); ++i) {
        if (log[i] == shown.log[i]) continue;
        add('C', node, kEvents, at_ns, kCurves[i],
            fmt::format(R"("args":{{"entries":{}}})", log[i]));
      }
      shown.log = log;
    }
    for (const auto& [node, shown] : nodes) end_role(node, shown, result_.sim_time.count());
  }

  void add_messages() {
    size_t id = 0;
    for (const Story::Message& message : story_.messages()) {
      const std::string details =
          fmt::format(R"("to":{},"text":{},"fate":"{}")", json_string(endpoint_text(message.to)),
                      json_string(message.text), name_of(message.fate));
      add_overlapping_span(process_of(endpoint_text(message.from)), "message", ++id,
                           ns_of(message.sent_at), ns_of(message.at), name_of(message.type),
                           details);
    }
  }

  void add_faults() {
    size_t id = 0;
    for (const Story::FaultSpan& fault : story_.faults()) {
      const int64_t end_ns = fault.end ? ns_of(*fault.end) : result_.sim_time.count();
      add_overlapping_span(kWholeRun, "fault", ++id, ns_of(fault.begin), end_ns, fault.text, "");
    }
  }

  void add_operations() {
    for (const Operation& operation : result_.history) {
      const int64_t end_ns = operation.return_ns.value_or(result_.sim_time.count());
      const std::string name = operation.counter + " " + checker_html::label_of(operation);
      if (const auto node = node_of_local_lane(operation.client, params_)) {
        add_span(static_cast<uint32_t>(node->value()), kLocalReads, "local reads",
                 operation.invoke_ns, end_ns, name);
        continue;
      }
      const auto lane = static_cast<uint32_t>((operation.client - 1) % kLanesPerClient);
      add_span(kFirstClientProcess + client_of_lane(operation.client), kFirstLane + lane,
               "requests", operation.invoke_ns, end_ns, name);
    }
  }

  const Params& params_;
  const RunResult& result_;
  const Story& story_;
  std::map<std::string, uint32_t> processes_;
  // A trace viewer draws events in rows, grouped by process. The output must give each row a name
  // exactly once. This set holds the (process, row) pairs that already have a name.
  std::set<std::pair<uint32_t, uint32_t>> rows_;
  std::string events_;
};

}  // namespace

std::string json_lines(const RunSpec& spec, const RunResult& result, const Story& story) {
  // The output lines, each with its time. At the end, they are sorted by time, and the time is
  // written at the start of each line.
  std::vector<std::pair<int64_t, std::string>> lines;
  for (const Story::Line& line : story.lines()) {
    lines.emplace_back(ns_of(line.at),
                       fmt::format(R"("type":"trace","event":{},"who":{},"text":{})", line.event,
                                   json_string(line.who), json_string(line.text)));
  }
  for (const Story::Message& message : story.messages()) {
    lines.emplace_back(
        ns_of(message.sent_at),
        fmt::format(R"("type":"message","event":{},"end_ns":{},"from":{},"to":{},"kind":"{}",)"
                    R"("fate":"{}","text":{})",
                    message.event, ns_of(message.at), json_string(endpoint_text(message.from)),
                    json_string(endpoint_text(message.to)), name_of(message.type),
                    name_of(message.fate), json_string(message.text)));
  }
  for (const Story::NodeState& state : story.node_states()) {
    lines.emplace_back(
        ns_of(state.at),
        fmt::format(R"("type":"state","event":{},"node":"n{}","power":"{}","role":"{}","term":{},)"
                    R"("voted_for":{},"leader":{},"written":{},"durable":{},"committed":{},)"
                    R"("applied":{})",
                    state.event, state.host + 1, name_of(state.host_state), role_of(state),
                    state.term.value(), state.voted_for.value(), state.leader.value(),
                    state.last_index.value(), state.durable_index.value(),
                    state.commit_index.value(), state.applied_index.value()));
  }
  for (const Story::FaultSpan& fault : story.faults()) {
    std::string nodes;
    for (const uint32_t host : fault.targets) {
      nodes += fmt::format("{}\"n{}\"", nodes.empty() ? "" : ",", host + 1);
    }
    lines.emplace_back(ns_of(fault.begin),
                       fmt::format(R"("type":"fault","end_ns":{},"nodes":[{}],"text":{})",
                                   fault.end ? fmt::format("{}", ns_of(*fault.end)) : "null", nodes,
                                   json_string(fault.text)));
  }
  for (const Operation& operation : result.history) {
    std::string line;
    write_history_line(operation, line);
    line.pop_back();  // the newline
    lines.emplace_back(operation.invoke_ns, R"("type":"operation","operation":)" + line);
  }
  std::stable_sort(lines.begin(), lines.end(),
                   [](const auto& a, const auto& b) { return a.first < b.first; });
  std::string out = fmt::format(
      R"({{"at_ns":0,"type":"run","seed":{},"verdict":"{}","reason":{},"violation":{},"nodes":{},)"
      R"("events":{},"sim_ns":{}}})"
      "\n",
      spec.seed, to_string(result.verdict),
      result.reason.empty() ? "null" : json_string(result.reason), violation_json(result, story),
      spec.params.nodes(), result.event_count, result.sim_time.count());
  for (const auto& [at_ns, line] : lines) {
    fmt::format_to(std::back_inserter(out), "{{\"at_ns\":{},{}}}\n", at_ns, line);
  }
  return out;
}

std::string chrome_trace(const RunSpec& spec, const RunResult& result, const Story& story) {
  return ChromeTrace(spec, result, story).json();
}

}  // namespace tally::sim
