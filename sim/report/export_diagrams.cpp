// Creates diagrams that show which messages the nodes and clients have sent to each other. There
// are two formats: shiviz_log() and mermaid_diagram().
#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <map>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "core/json.h"
#include "core/text.h"
#include "sim/explain/explain.h"
#include "sim/report/export.h"

namespace tally::sim {
namespace {

bool arrives(const Story::Message& message) { return message.fate <= MessageFate::kDuplicate; }

// Returns a name without spaces, such as "client0".
std::string id_text(Who who) {
  std::string name = to_string(who);
  std::erase(name, ' ');
  return name;
}

// ---- ShiViz

// A vector clock says which events could have influenced a given moment of the run. For example,
// {n1: 3, n2: 5} means the first three events of n1, and the first five of n2.
using VectorClock = std::map<std::string, uint64_t>;
// All the values that one node's or client's VectorClock has had. The key is the time at which the
// clock changed to that value.
using ClockHistory = std::map<VirtualTime, VectorClock>;

VectorClock clock_at(const ClockHistory& history, VirtualTime at) {
  const auto next = history.upper_bound(at);
  return next == history.begin() ? VectorClock() : std::prev(next)->second;
}

// Returns the newest vector clock in `history`, for the caller to change at the time `at`. Clocks
// from earlier times stay as they are.
VectorClock& newest_clock(ClockHistory& history, VirtualTime at) {
  if (history.empty()) return history[at];
  const auto newest = std::prev(history.end());
  if (newest->first >= at) return newest->second;
  // The caller is about to change the vector clock. But clock_at() must still be able to return the
  // old value. So copy the clock into a new entry, and let the caller change the copy.
  return history.emplace_hint(history.end(), at, newest->second)->second;
}

// Returns the nodes or clients that `line` is about, such as {"n1"}. Returns an empty list if the
// line is about the whole run.
std::vector<std::string> processes_of(const TraceLine& line) {
  if (line.who.is_endpoint()) return {id_text(line.who)};
  std::vector<std::string> processes;
  for (const uint32_t host : line.targets) processes.push_back(id_text(Who::node(host + 1)));
  return processes;
}

// ---- Mermaid

// The maximum number of trace lines in a diagram. If there are more, those in the middle are left
// out.
constexpr size_t kLineCountMax = 60;

// Escapes the characters in `text` that have a special meaning in Mermaid, and breaks long texts
// into several lines.
std::string mermaid_text(std::string_view text) {
  constexpr size_t kColumns = 44;
  std::string out;
  size_t column = 0;
  for (size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    if (c == ' ' && column >= kColumns) {
      out += "<br/>";
      column = 0;
      continue;
    }
    ++column;
    if (text.substr(i, 2) == "->") {
      out += "→";
      ++i;
    } else if (static_cast<unsigned char>(c) < ' ') {
      out += ' ';
    } else if (c == '#' || c == ';' || c == '<' || c == '>' || c == '&') {
      fmt::format_to(std::back_inserter(out), "#{};", static_cast<int>(c));
    } else {
      out += c;
    }
  }
  return out;
}

// Keeps the diagram readable: if there are more than kLineCountMax lines, replaces those in the
// middle with one line that says how many are missing.
void shorten(std::vector<TraceLine>& lines) {
  if (lines.size() <= kLineCountMax) return;
  const auto begin = lines.begin() + kLineCountMax / 2;
  const auto end = lines.end() - kLineCountMax / 2;
  const TraceLine left_out{.kind = TraceLine::kOmission, .count = lines.size() - kLineCountMax};
  lines.insert(lines.erase(begin, end), left_out);
}

class SequenceDiagram {
 public:
  // The diagram will show `lines`.
  SequenceDiagram(const RunSpec& spec, const Story& story, const std::vector<TraceLine>& lines)
      : node_count_(spec.params.nodes()), messages_(story.messages()) {
    std::set<uint64_t> events;
    for (const TraceLine& line : lines) events.insert(line.event);
    for (size_t position = 0; position < messages_.size(); ++position) {
      const Story::Message& message = messages_[position];
      if (!events.contains(message.event)) continue;
      messages_of_[message.event].push_back(position);
      arrow_origins_.insert({Who::of(message.from), message.sent_at});
    }
    for (const TraceLine& line : lines) add_line(line);
  }

  void add_note_for_all(std::string_view text) {
    const std::string last = node_count_ > 1 ? fmt::format(",n{}", node_count_) : "";
    steps_ += fmt::format("    Note over n1{}: {}\n", last, mermaid_text(text));
  }

  std::string text() const {
    std::string out = "sequenceDiagram\n";
    for (int64_t node = 1; node <= node_count_; ++node) {
      out += fmt::format("    participant n{}\n", node);
    }
    for (const Who client : clients_) {
      out += fmt::format("    actor {} as {}\n", id_text(client), to_string(client));
    }
    return out + steps_;
  }

 private:
  void add_line(const TraceLine& line) {
    if (!line.who.is_endpoint()) return add_note_for_all(line.text());
    bool has_arrow = false;
    for (const size_t position : messages_of_[line.event]) {
      const Story::Message& message = messages_[position];
      if (!arrives(message) || Who::of(message.to) != line.who) continue;
      add_arrow(position);
      has_arrow = true;
    }
    if (line.who.kind == Who::kClient) {
      // If the diagram already shows the client's message as an arrow, do not repeat it as a text
      // note.
      has_arrow |= arrow_origins_.contains({line.who, line.at});
      if (!has_arrow) add_note(line.who, line.text());
    } else if (line.kind != TraceLine::kStep) {
      add_note(line.who, line.text());
    } else {
      // Lost messages have arrows of their own. So may the cause, which is then left out too.
      TraceLine shown = line;
      std::erase_if(shown.effects,
                    [](const Effect& one) { return one.kind == Effect::kLostMessage; });
      if (!shown.effects.empty() || line.is_idle())
        add_note(line.who, has_arrow ? shown.effects_text() : shown.text());
    }
    for (const size_t position : messages_of_[line.event]) {
      const Story::Message& message = messages_[position];
      const bool is_own = Who::of(message.from) == line.who || Who::of(message.to) == line.who;
      if (!arrives(message) && is_own) add_arrow(position);
    }
  }

  void add_note(Who who, std::string_view text) {
    steps_ += fmt::format("    Note over {}: {}\n", id_of(who), mermaid_text(text));
  }

  // Adds an arrow for a message. Does nothing if the diagram already has this arrow: several trace
  // lines can be about the same message.
  void add_arrow(size_t position) {
    if (!shown_.insert(position).second) return;
    const Story::Message& message = messages_[position];
    steps_ += fmt::format("    {}-{}{}: {}\n", id_of(Who::of(message.from)),
                          arrives(message) ? ">>" : "x", id_of(Who::of(message.to)),
                          mermaid_text(message.text));
  }

  // Returns the name that the diagram uses for a node or client.
  std::string id_of(Who who) {
    if (who.kind == Who::kClient) clients_.insert(who);
    return id_text(who);
  }

  const int64_t node_count_;
  const std::vector<Story::Message>& messages_;
  // The messages to draw, grouped by the simulator event in which they arrived or were lost. For
  // example, {7: [2, 3]} means that messages_[2] and messages_[3] arrived or were lost in event 7.
  std::map<uint64_t, std::vector<size_t>> messages_of_;
  // The (sender, send time) of every message that is drawn as an arrow. Before we add a note such
  // as "client 1 sends a request", we check this set, so that the diagram does not show the same
  // message twice.
  std::set<std::pair<Who, VirtualTime>> arrow_origins_;
  // The messages that already have an arrow, as positions in messages_. This keeps a message from
  // being drawn twice.
  std::set<size_t> shown_;
  std::set<Who> clients_;
  std::string steps_;
};

// Makes one line of each step of the Raft level, whose messages get arrows anyway.
void fold_details(std::vector<TraceLine>& lines) {
  std::vector<TraceLine> folded;
  for (TraceLine& line : lines) {
    if (line.kind == TraceLine::kAside) continue;
    if (line.kind != TraceLine::kDetail || folded.empty()) {
      folded.push_back(std::move(line));
      continue;
    }
    folded.back().kind = TraceLine::kStep;
    folded.back().effects.push_back({std::move(line.words)});
  }
  lines = std::move(folded);
}

}  // namespace

std::string shiviz_log(const Story& story) {
  std::vector<const Story::Message*> arrived;
  for (const Story::Message& message : story.messages()) {
    if (arrives(message)) arrived.push_back(&message);
  }
  std::stable_sort(arrived.begin(), arrived.end(),
                   [](const auto* a, const auto* b) { return a->event < b->event; });
  // The trace viewer ShiViz expects two header lines. The first is a regular expression for parsing
  // an event. The second is the separator between several runs, and is empty because this file has
  // only one run.
  std::string out = "(?<time>\\S+ ms) (?<event>.*)\\n(?<host>\\S*) (?<clock>{.*})\n\n";
  std::map<std::string, ClockHistory> clocks;
  auto next = arrived.begin();
  for (const TraceLine& line : story.lines()) {
    // When a message arrives, the receiver learns everything that the sender knew when it sent the
    // message. Vector clocks track this knowledge. So for each arrived message, merge the sender's
    // clock into the receiver's.
    for (; next != arrived.end() && (*next)->event <= line.event; ++next) {
      const Story::Message& message = **next;
      const VectorClock sent = clock_at(clocks[id_text(Who::of(message.from))], message.sent_at);
      VectorClock& clock = newest_clock(clocks[id_text(Who::of(message.to))], message.at);
      for (const auto& [process, count] : sent) clock[process] = std::max(clock[process], count);
    }
    std::string text = line.text();
    std::replace_if(
        text.begin(), text.end(), [](char c) { return c == '\n' || c == '\r'; }, ' ');
    for (const std::string& process : processes_of(line)) {
      VectorClock& clock = newest_clock(clocks[process], line.at);
      ++clock[process];
      fmt::format_to(std::back_inserter(out), "{} ms {}\n{} {}\n",
                     ms_text(line.at.time_since_epoch().count()), text, process,
                     Json::object_of(clock).text());
    }
  }
  return out;
}

std::string mermaid_diagram(const RunSpec& spec, const RunResult& result, const Story& story) {
  std::vector<TraceLine> lines = outline_of(spec.subject, result, story, kLineCountMax / 2).lines;
  fold_details(lines);
  shorten(lines);
  SequenceDiagram diagram(spec, story, lines);
  if (result.violation) diagram.add_note_for_all("violation: " + result.violation->message.text());
  if (std::ranges::count(lines, TraceLine::kOmission, &TraceLine::kind) > 0) {
    diagram.add_note_for_all(
        "This run is too long for a diagram, so some of its events are missing here. If it fails, "
        "make it shorter with tallysim shrink.");
  }
  return diagram.text();
}

}  // namespace tally::sim
