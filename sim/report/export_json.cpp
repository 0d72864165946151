// The formats that consist of JSON: json_lines() and chrome_trace().
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "core/json.h"
#include "core/text.h"
#include "sim/checker/html/html_text.h"
#include "sim/explain/explain.h"
#include "sim/replay/capsule.h"
#include "sim/report/export.h"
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
  for (char& c : name) c = c == '_' ? ' ' : lower_letter(c);
  return name;
}

std::string_view role_of(const Story::NodeState& state) {
  if (state.is_repairing) return "repairs its log";
  if (!state.votes && state.role == NodeRole::kFollower) {
    return state.is_member ? "learner" : "not a member";
  }
  return to_string(state.role);
}

Json violation_json(const RunResult& result, const Story& story) {
  if (!result.violation) return {};
  const Violation& violation = *result.violation;
  return Json::object({{"oracle", sim::name_of(violation.oracle)},
                       {"message", violation.message.text()},
                       {"event", violation.event},
                       {"fingerprint", fingerprint(result)},
                       {"at_ns", violation_ns(result, story)}});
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
    for (const TraceLine& line : story_.lines()) {
      add_instant(process_of(line.who), line.at, line.text(), "t");
    }
    add_messages();
    add_faults();
    add_operations();
    if (result_.violation) {
      add_instant(kWholeRun, VirtualTime(Duration(violation_ns(result_, story_))),
                  "violation: " + result_.violation->message.text(), "g");
    }
    const Json events = Json::verbatim("[\n" + events_ + "\n]");  // one on each line
    return Json::object({{"displayTimeUnit", "ms"}, {"traceEvents", events}}).line();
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
  static Json us_json(int64_t ns) {
    return Json::verbatim(fmt::format("{}.{:03}", ns / 1000, ns % 1000));
  }

  // Adds an event to the trace. `type` is its one-letter type in Chrome's Trace Event Format.
  // `fields` contains any further JSON fields of the event.
  void add(char type, uint32_t process, uint32_t row, int64_t at_ns, std::string_view name,
           Json::Fields fields) {
    if (!events_.empty()) events_ += ",\n";
    // Include the process number in the thread id (`tid`), because Perfetto needs thread ids to be
    // unique across all processes.
    Json event = Json::object({{"ph", std::string(1, type)},
                               {"pid", process},
                               {"tid", process * 100 + row},
                               {"ts", us_json(at_ns)},
                               {"name", name}});
    events_ += event.add(fields).text();
  }

  void add_process(uint32_t process, const std::string& name) {
    add('M', process, kEvents, 0, "process_name", {{"args", Json::object({{"name", name}})}});
  }

  // Adds a span, which is something that has a beginning and an end, such as an operation. Spans in
  // the same row must not overlap.
  void add_span(uint32_t process, uint32_t row, std::string_view row_name, int64_t begin_ns,
                int64_t end_ns, std::string_view name) {
    if (rows_.insert({process, row}).second) {
      add('M', process, row, 0, "thread_name", {{"args", Json::object({{"name", row_name}})}});
    }
    add('X', process, row, begin_ns, name, {{"dur", us_json(end_ns - begin_ns)}});
  }

  // Adds a bar to the trace's timeline, from `begin_ns` to `end_ns`. Unlike the bars of add_span(),
  // it may overlap with other bars.
  void add_overlapping_span(uint32_t process, std::string_view category, size_t id,
                            int64_t begin_ns, int64_t end_ns, std::string_view name,
                            Json::Fields details) {
    add('b', process, kEvents, begin_ns, name,
        {{"cat", category}, {"id", id}, {"args", Json::object(details)}});
    add('e', process, kEvents, end_ns, name, {{"cat", category}, {"id", id}});
  }

  // Adds an event that happens at a single moment. `scope` says how a trace viewer draws it: "t"
  // (thread) on one row of the timeline, and "g" (global) across all rows.
  void add_instant(uint32_t process, VirtualTime at, std::string_view name,
                   std::string_view scope) {
    if (rows_.insert({process, kEvents}).second) {
      add('M', process, kEvents, 0, "thread_name", {{"args", Json::object({{"name", "events"}})}});
    }
    add('i', process, kEvents, ns_of(at), name, {{"s", scope}});
  }

  // Clients within a node have no process of their own.
  uint32_t process_of(Who who) const {
    const auto number = static_cast<uint32_t>(who.number);
    if (who.kind == Who::kNode) return number;
    return who.kind == Who::kClient && number <= params_.workload().clients()
               ? kFirstClientProcess + number
               : kWholeRun;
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
        add('C', node, kEvents, at_ns, kCurves[i], {{"args", Json::object({{"entries", log[i]}})}});
      }
      shown.log = log;
    }
    for (const auto& [node, shown] : nodes) end_role(node, shown, result_.sim_time.count());
  }

  void add_messages() {
    size_t id = 0;
    for (const Story::Message& message : story_.messages()) {
      add_overlapping_span(process_of(Who::of(message.from)), "message", ++id,
                           ns_of(message.sent_at), ns_of(message.at), name_of(message.type),
                           {{"to", endpoint_text(message.to)},
                            {"text", message.text},
                            {"fate", name_of(message.fate)}});
    }
  }

  void add_faults() {
    size_t id = 0;
    for (const Story::FaultSpan& fault : story_.faults()) {
      const int64_t end_ns = fault.end ? ns_of(*fault.end) : result_.sim_time.count();
      add_overlapping_span(kWholeRun, "fault", ++id, ns_of(fault.begin), end_ns, fault.text, {});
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

  // A trace viewer draws events in rows, grouped by process. The output must give each row a name
  // exactly once. This set holds the (process, row) pairs that already have a name.
  std::set<std::pair<uint32_t, uint32_t>> rows_;
  std::string events_;
};

}  // namespace

std::string json_lines(const RunSpec& spec, const RunResult& result, const Story& story) {
  std::vector<std::pair<int64_t, std::string>> lines;
  const auto add = [&](int64_t at_ns, std::string_view type, Json::Fields fields) {
    lines.emplace_back(at_ns, Json::object({{"at_ns", at_ns}, {"type", type}}).add(fields).line());
  };
  add(0, "run",
      {{"seed", spec.seed},
       {"verdict", to_string(result.verdict)},
       {"reason", Json::null_if_empty(result.reason)},
       {"violation", violation_json(result, story)},
       {"nodes", spec.params.nodes()},
       {"events", result.event_count},
       {"sim_ns", result.sim_time.count()}});
  for (const TraceLine& line : story.lines()) {
    add(ns_of(line.at), "trace",
        {{"event", line.event}, {"who", to_string(line.who)}, {"text", line.text()}});
  }
  for (const Story::Message& message : story.messages()) {
    add(ns_of(message.sent_at), "message",
        {{"event", message.event},
         {"end_ns", ns_of(message.at)},
         {"from", endpoint_text(message.from)},
         {"to", endpoint_text(message.to)},
         {"kind", name_of(message.type)},
         {"fate", name_of(message.fate)},
         {"text", message.text}});
  }
  for (const Story::NodeState& state : story.node_states()) {
    add(ns_of(state.at), "state",
        {{"event", state.event},
         {"node", fmt::format("n{}", state.host + 1)},
         {"power", name_of(state.host_state)},
         {"role", role_of(state)},
         {"term", state.term.value()},
         {"voted_for", state.voted_for.value()},
         {"leader", state.leader.value()},
         {"written", state.last_index.value()},
         {"durable", state.durable_index.value()},
         {"committed", state.commit_index.value()},
         {"applied", state.applied_index.value()}});
  }
  for (const Story::FaultSpan& fault : story.faults()) {
    Json nodes = Json::array();
    for (const uint32_t host : fault.targets) nodes.push(fmt::format("n{}", host + 1));
    add(ns_of(fault.begin), "fault",
        {{"end_ns", fault.end ? ns_of(*fault.end) : Json()},
         {"nodes", nodes},
         {"text", fault.text}});
  }
  for (const Operation& operation : result.history) {
    std::string line;
    write_history_line(operation, line);
    line.pop_back();  // the newline
    add(operation.invoke_ns, "operation", {{"operation", Json::verbatim(line)}});
  }
  std::stable_sort(lines.begin() + 1, lines.end(),
                   [](const auto& a, const auto& b) { return a.first < b.first; });
  std::string out;
  for (const auto& [at_ns, line] : lines) out += line;
  return out;
}

std::string chrome_trace(const RunSpec& spec, const RunResult& result, const Story& story) {
  return ChromeTrace(spec, result, story).json();
}

}  // namespace tally::sim
