// The page contains the data of the run as one JSON object, with these fields:
//
//   title, replay      texts: the name of the run, and the command that repeats it
//   verdict            "ok", "violation", "vacuous", "undecided" or "unsupported"
//   reason             why the run is vacuous, undecided or unsupported, otherwise ""
//   violation          null, or an object with the texts promise and message, `at`, the time at
//                      which the violation shows, and `entries`, the indexes of the log entries
//                      that it names. `is_stall` is true if the nodes did not recover in time,
//                      and `is_hang` if the run had too many events.
//   digest             as the terminal prints it
//   outages            [begin, end, its length as text, a sentence]: see longest_outages()
//   events, end        the number of events, and the time at the end of the run
//   first, last        the events that the page contains: see kEventCountMax
//   nodes, clients     how many there are
//   has_log            false if the nodes show neither terms nor logs
//   patterns           the patterns of all texts. Below, TEXT stands for a text in the short form
//                      that the class TextCompressor writes.
//   messages           [event, at, how long it took, from, to, type, fate, TEXT]: see
//                      Story::Message
//   names              [name]: the names of a foreign system's messages, which have the types from
//   100 states             [event, at, host, power, role, term, voted for, leader, last index,
//                      durable index, commit index, applied index, sessions, unsynced bytes]:
//                      see Story::NodeState
//   members, followers, sessions, unsynced
//                      [event, at, host, TEXT]: see Story::Detail
//   log                [event, at, host, index, term, TEXT]: see Story::LogEntry
//   faults             [begin, end or -1, hosts, id, TEXT]: see Story::FaultSpan. `hosts` has a bit
//                      for each node.
//   operations         [lane, begin, end or -1, 1 if it is part of the violation, TEXT]: what the
//                      clients requested. A lane is one of a client's concurrent sequences of
//                      operations. The text has three parts, with tabs between them: the style of
//                      the bar, its label, and a description.
//   lines              [event, at, TEXT]: the lines of the trace. The text begins with the name of
//                      what the line is about, and a tab. In the step of a node, another tab
//                      follows the cause.
//   traffic            [at, from, to, bytes]: what real programs have sent to other nodes
//   printed            [position, 1 if it is an error]: the rows of `lines` that programs print
//   threads            [at, how long it is delayed or 0, thread, where]: see RaceSide
//   outline            the most important lines, in the same format as `lines`: see outline_of().
//                      Without a violation, these are the main events.
//   marks              [position, text]: the rows of `outline` that have a TraceLine::mark
//
// All times are in microseconds. Nodes are numbered from 0, and the clients have the numbers after
// them. In rows that begin with [event, at], these two numbers are differences from the previous
// row of the list: see append_moment().
#include "sim/report/report.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <sstream>
#include <vector>

#include "core/json.h"
#include "core/text.h"
#include "sim/checker/html/html_text.h"
#include "sim/explain/event_list.h"
#include "sim/explain/explain.h"
#include "sim/explain/marks.h"
#include "sim/explain/outages.h"
#include "sim/explain/program_log.h"
#include "sim/explain/service.h"
#include "sim/page/page.h"
#include "sim/plan/oracle_list.h"
#include "sim/world/client_schedule.h"
#include "sim/world/output_pieces.h"

namespace tally::sim {
namespace {

// The HTML report includes an outline of the events that led to a failure. A long outline is hard
// to read, so it is cut to about this many lines.
constexpr size_t kOutlineCountMax = 80;
constexpr size_t kMainEventCountMax = 300;

// The HTML report shows at most this many events, because browsers become slow with millions of
// events.
constexpr uint64_t kEventCountMax = 200'000;

int64_t us_of(VirtualTime at) { return at.time_since_epoch().count() / 1000; }

// The HTML report contains many strings that differ only in their numbers, such as "term 1" and
// "term 2". To save space, this class stores the common part only once.
class TextCompressor {
 public:
  // Appends `text` to `row` in compressed form. For example, "term 7" is split into the pattern
  // "term <number>" and the number 7. If this pattern has the index 3 in patterns_, the function
  // appends 3 and 7.
  void append(std::string_view text, Json& row) {
    std::string pattern;
    std::vector<std::string_view> numbers;
    while (!text.empty()) {
      const size_t digits = digit_count(text);
      const bool is_number = digits > 0 && digits <= kDigitsMax && (digits == 1 || text[0] != '0');
      if (is_number) {
        pattern += kNumberPlaceholder;
        numbers.push_back(text.substr(0, digits));
      } else {
        pattern +=
            text[0] == kNumberPlaceholder ? " " : text.substr(0, std::max<size_t>(digits, 1));
      }
      text.remove_prefix(std::max<size_t>(digits, 1));
    }
    const auto [found, is_new] = positions_.try_emplace(pattern, positions_.size());
    if (is_new) patterns_.push_back(pattern);
    row.push(found->second);
    for (const std::string_view number : numbers) row.push(Json::verbatim(std::string(number)));
  }

  const std::vector<std::string>& patterns() const { return patterns_; }

 private:
  static constexpr char kNumberPlaceholder = '\1';
  // JavaScript can represent all integers with this many digits exactly.
  static constexpr size_t kDigitsMax = 15;

  static size_t digit_count(std::string_view text) {
    return std::min(text.find_first_not_of("0123456789"), text.size());
  }

  std::vector<std::string> patterns_;
  std::map<std::string, size_t> positions_;
};

class Report {
 public:
  Report(const World& world, const RunResult& result)
      : spec_(world.spec()),
        result_(result),
        story_(world.story()),
        chronicle_(world.chronicle()),
        lines_(story_.lines()) {
    choose_events();
    outline_ = result.violation || spec_.subject.outlines_passing_runs
                   ? outline_of(spec_.subject, result_, story_, kOutlineCountMax).lines
                   : main_lines();
  }

  // Returns the data of the run as JSON.
  std::string json(std::string_view title, std::string_view replay) {
    data_ = Json::object({{"title", title},
                          {"replay", replay},
                          {"verdict", to_string(result_.verdict)},
                          {"reason", result_.reason},
                          {"violation", violation_json()},
                          {"digest", fmt::format("{:016x}", result_.digest)},
                          {"events", result_.event_count},
                          {"end", result_.sim_time.count() / 1000},
                          {"first", first_event_},
                          {"last", last_event_},
                          {"nodes", spec_.params.nodes()},
                          {"clients", spec_.params.workload().clients() + 1},
                          {"has_log", spec_.subject.reports(NoteKind::committed)}});
    append_rows("messages", visible_rows(story_.messages()), [this](const Story::Message& message) {
      append_moment(message.event, message.at);
      append(us_of(message.at) - us_of(message.sent_at), number_of(message.from),
             number_of(message.to), type_of(message), static_cast<int>(message.fate));
      texts_.append(message.text, row_);
    });
    append_rows("names", names_, [this](const std::string& name) { append(name); });
    append_rows(
        "states", visible_states(story_.node_states()), [this](const Story::NodeState& state) {
          append_moment(state.event, state.at);
          append(state.host, static_cast<int>(state.host_state), role_of(state), state.term.value(),
                 state.voted_for.value(), state.leader.value(), state.last_index.value(),
                 state.durable_index.value(), state.commit_index.value(),
                 state.applied_index.value(), state.session_count, state.unsynced_bytes);
        });
    const auto append_details = [this](std::string_view name, Story::Topic topic) {
      append_rows(name, visible_states(story_.details(topic)), [this](const Story::Detail& detail) {
        append_moment(detail.event, detail.at);
        append(detail.host);
        texts_.append(detail.text, row_);
      });
    };
    append_details("members", Story::Topic::kMembers);
    append_details("followers", Story::Topic::kFollowers);
    append_details("sessions", Story::Topic::kSessions);
    append_details("unsynced", Story::Topic::kUnsyncedFiles);
    append_rows("log", visible_log(), [this](const Story::LogEntry& entry) {
      append_moment(entry.event, entry.at);
      append(entry.host, entry.index.value(), entry.term.value());
      texts_.append(entry.text, row_);
    });
    append_rows("faults", story_.faults(), [this](const Story::FaultSpan& fault) {
      uint64_t hosts = 0;
      for (const uint32_t host : fault.targets) hosts |= uint64_t{1} << host;
      append(us_of(fault.begin), fault.end ? us_of(*fault.end) : -1, hosts,
             spec_.plan[fault.position].id());
      texts_.append(fault.text, row_);
    });
    append_rows("outages", outages_of(result_, chronicle_), [this](const Outage& outage) {
      append(us_of(outage.begin), us_of(outage.end), span_text(outage.length),
             chronicle_.outages.empty() ? "" : outage_text(outage, chronicle_));
    });
    if (story_.requests().empty()) {
      append_operations();
    } else {
      append_requests();
    }
    const auto write_line = [this](const TraceLine& line) {
      append_moment(line.event, line.at);
      std::vector<std::string> parts = {to_string(line.who), line.text()};
      if (line.kind == TraceLine::kStep)
        parts = {to_string(line.who), line.words, line.effects_text()};
      parts.back() += line.repeats_text();
      for (std::string& part : parts) std::ranges::replace(part, '\t', ' ');
      texts_.append(fmt::to_string(fmt::join(parts, "\t")), row_);
    };
    const std::vector<TraceLine> lines = visible_lines();
    append_rows("lines", lines, write_line);
    append_programs(lines);
    append_rows("outline", outline_, write_line);
    Json marks = Json::array();
    for (size_t i = 0; i < outline_.size(); ++i) {
      if (!outline_[i].mark_text().empty()) marks.push(Json::array({i, outline_[i].mark_text()}));
    }
    data_.add("marks", marks);
    return data_.add("patterns", Json::array_of(texts_.patterns())).text();
  }

 private:
  void append(const auto&... values) { (row_.push(values), ...); }

  // Appends a JSON field called `name`, whose value is an array with one inner array for each row.
  // The callback `write` fills in the inner array.
  template <class Rows, class Write>
  void append_rows(std::string_view name, const Rows& rows, Write write) {
    Json all = Json::array();
    previous_event_ = 0;
    previous_us_ = 0;
    for (const auto& row : rows) {
      row_ = Json::array();
      write(row);
      all.push(row_);
    }
    data_.add(name, all);
  }

  // Writes an event's number and time to the HTML report. To save space, both are written as
  // differences from the previous event.
  void append_moment(uint64_t event, VirtualTime at) {
    const auto number = static_cast<int64_t>(event);
    append(number - previous_event_, us_of(at) - previous_us_);
    previous_event_ = number;
    previous_us_ = us_of(at);
  }

  // Returns the main events that the terminal chooses from. Each leads to the nearest line.
  std::vector<TraceLine> main_lines() const {
    const std::vector<MainEvent> events =
        main_events(spec_, result_, chronicle_, VirtualTime(result_.sim_time), {});
    std::vector<TraceLine> lines;
    for (const MainEvent& event : most_telling(
             events, {.line_count_max = kMainEventCountMax, .rank_max = rank::kDetail - 1})) {
      const auto first = std::ranges::lower_bound(lines_, event.moment.at, {}, &TraceLine::at);
      const auto end = std::ranges::upper_bound(lines_, event.moment.at, {}, &TraceLine::at);
      auto line = std::ranges::find(first, end, event.who, &TraceLine::who);
      if (line == end) line = first;
      lines.push_back({.at = event.moment.at,
                       .who = event.who,
                       .words = event.text,
                       .event = line == lines_.end() ? result_.event_count : line->event});
    }
    return lines;
  }

  // Chooses which events of the run appear in the HTML report. The report has room for at most
  // kEventCountMax consecutive events.
  void choose_events() {
    // If there is no violation, show the end of the run.
    last_event_ = result_.event_count;
    if (result_.event_count <= kEventCountMax) return;
    if (result_.violation) {
      // Show the events around the violation, most of them before it.
      const VirtualTime at{Duration(violation_ns(result_, story_))};
      const auto next =
          std::upper_bound(lines_.begin(), lines_.end(), at,
                           [](VirtualTime time, const TraceLine& line) { return time < line.at; });
      if (next != lines_.end()) last_event_ = next->event + kEventCountMax / 10;
    }
    last_event_ = std::clamp(last_event_, kEventCountMax, result_.event_count);
    first_event_ = last_event_ - kEventCountMax + 1;
  }

  // A long run has too many events for the HTML report. So the report shows only the range from
  // first_event_ to last_event_. This function removes all rows outside that range.
  template <class Row>
  std::vector<Row> visible_rows(const std::vector<Row>& all) const {
    std::vector<Row> rows;
    std::ranges::copy_if(all, std::back_inserter(rows),
                         [this](const Row& row) { return is_visible(row.event); });
    return rows;
  }

  bool is_visible(uint64_t event) const { return event >= first_event_ && event <= last_event_; }

  std::vector<TraceLine> visible_lines() const {
    std::vector<TraceLine> lines = story_.lines_with(
        [this](const TraceLine& line) { return is_visible(line.event) || !line.pieces.empty(); });
    split_into_pieces(/*folds=*/false, lines);
    std::erase_if(lines, [this](const TraceLine& line) { return !is_visible(line.event); });
    return lines;
  }

  // Returns the node states to show in the HTML report.
  template <class State>
  std::vector<State> visible_states(const std::vector<State>& all) const {
    std::vector<State> states;
    // The report may begin in the middle of the run, so include each node's state at that point.
    // Otherwise the report would show nothing about a node until its state changes.
    for (uint32_t host = 0; host < spec_.params.nodes(); ++host) {
      const State* before = nullptr;
      for (const State& state : all) {
        if (state.host == host && state.event < first_event_) before = &state;
      }
      if (before != nullptr) states.push_back(*before);
    }
    const std::vector<State> later = visible_rows(all);
    states.insert(states.end(), later.begin(), later.end());
    return states;
  }

  // The HTML report may show only a part of a long run. This function returns the log entries that
  // were appended in that part. For context, it adds each node's last 100 entries from before.
  std::vector<Story::LogEntry> visible_log() const {
    constexpr size_t kEarlierCountMax = 100;  // for each node
    std::vector<size_t> earlier_counts(static_cast<size_t>(spec_.params.nodes()), 0);
    std::vector<Story::LogEntry> entries;
    const std::vector<Story::LogEntry>& all = story_.log_entries();
    for (auto entry = all.rbegin(); entry != all.rend(); ++entry) {
      if (entry->event > last_event_) continue;
      if (entry->event < first_event_ && ++earlier_counts[entry->host] > kEarlierCountMax) continue;
      entries.push_back(*entry);
    }
    std::reverse(entries.begin(), entries.end());
    return entries;
  }

  size_t type_of(const Story::Message& message) {
    constexpr size_t kFirstNamedType = 100;
    constexpr size_t kNameCountMax = 16;
    const auto place =
        static_cast<size_t>(std::ranges::find(names_, message.name) - names_.begin());
    if (message.name.empty() || place == kNameCountMax) return static_cast<size_t>(message.type);
    if (place == names_.size()) names_.push_back(message.name);
    return kFirstNamedType + place;
  }

  // Returns the number that stands for a node or a client in the HTML report. Nodes come first:
  // with three nodes, the nodes are 0 to 2, and the clients are 3, 4 and so on.
  uint64_t number_of(Endpoint endpoint) const {
    return is_client(endpoint) ? static_cast<uint64_t>(spec_.params.nodes()) + endpoint.value() -
                                     kFirstClient.value()
                               : endpoint.value() - 1;
  }

  // Encodes a node's role as a number for the HTML report. 0 to 3 are the values of NodeRole, 4
  // means learner, 5 means repairing a damaged log, and 6 means not a member.
  static int role_of(const Story::NodeState& state) {
    if (state.is_repairing) return 5;
    if (state.votes || state.role != NodeRole::kFollower) return static_cast<int>(state.role);
    return state.is_member ? 4 : 6;
  }

  void append_programs(const std::vector<TraceLine>& lines) {
    std::vector<std::pair<size_t, ProgramRecord::Traffic>> traffic;
    for (size_t from = 0; from < result_.programs.size(); ++from) {
      for (const ProgramRecord::Traffic& one : result_.programs[from].traffic) {
        const bool is_early = first_event_ > 1 && !lines.empty() && one.at < lines.front().at;
        if (!is_early) traffic.emplace_back(from, one);
      }
    }
    append_rows("traffic", traffic, [this](const auto& row) {
      append(us_of(row.second.at), row.first, row.second.to, row.second.bytes);
    });
    append_rows("threads", result_.sides, [this](const RaceSide& side) {
      append(us_of(side.at), side.length / us(1), printable(side.thread), printable(side.where));
    });
    std::vector<size_t> printed;
    for (size_t i = 0; i < lines.size(); ++i) {
      if (lines[i].is_log()) printed.push_back(i);
    }
    append_rows("printed", printed,
                [&](size_t position) { append(position, is_error(lines[position]) ? 1 : 0); });
  }

  Json violation_json() const {
    if (!result_.violation) return {};
    const Violation& violation = *result_.violation;
    Json entries = Json::array();
    for (const LogIndex entry : entries_named_by(violation)) entries.push(entry.value());
    return Json::object({{"promise", description_of(violation.oracle).rule},
                         {"message", violation.message.text()},
                         {"at", violation_ns(result_, story_) / 1000},
                         {"entries", entries},
                         {"is_stall", violation.oracle == Oracle::kLiveness ||
                                          violation.oracle == Oracle::kConvergence},
                         {"is_hang", violation.oracle == Oracle::kHang}});
  }

  void append_operations() {
    std::vector<size_t> culprits;
    if (result_.violation) culprits = result_.violation->operations;
    std::sort(culprits.begin(), culprits.end());
    size_t position = 0;
    append_rows("operations", result_.history, [&](const Operation& operation) {
      const bool is_marked = std::binary_search(culprits.begin(), culprits.end(), position++) ||
                             is_culprit(operation.client, operation.invoke_ns, operation.return_ns);
      append(operation.client, operation.invoke_ns / 1000,
             operation.return_ns ? *operation.return_ns / 1000 : -1, is_marked ? 1 : 0);
      texts_.append(fmt::format("{}\t{}\t{} {} of {}", checker_html::class_of(operation),
                                checker_html::label_of(operation), owner_of(operation.client),
                                operation.kind == Operation::Kind::kGet ? "get" : "increment",
                                operation.counter),
                    row_);
    });
  }

  // Fills the HTML report's "operations" table, with one row per client request. Runs with counters
  // use append_operations() instead.
  void append_requests() {
    append_rows("operations", story_.requests(), [&](const Story::Request& request) {
      append(request.lane, request.begin_ns / 1000, request.end_ns ? *request.end_ns / 1000 : -1,
             is_culprit(request.lane, request.begin_ns, request.end_ns) ? 1 : 0);
      Operation operation;
      operation.kind = request.is_read ? Operation::Kind::kGet : Operation::Kind::kAdd;
      operation.status = request.status;
      std::string label = request.text;
      switch (request.status) {
        case Operation::Status::kOk: label += " → " + request.answer; break;
        case Operation::Status::kUnknown: label += " ?"; break;
        case Operation::Status::kRejected: label += " refused"; break;
        case Operation::Status::kFailed: label += " failed"; break;
      }
      texts_.append(fmt::format("{}\t{}\t{} {}", checker_html::class_of(operation), label,
                                owner_of(request.lane), request.is_read ? "query" : "command"),
                    row_);
    });
  }

  bool is_culprit(uint64_t lane, int64_t begin_ns, std::optional<int64_t> end_ns) const {
    if (!result_.violation) return false;
    const auto is_its_answer = [&](const TraceLine& line) {
      return line.mark != TraceLine::Mark::kNone && line.who == Who::client(client_of_lane(lane)) &&
             line.at.time_since_epoch().count() == end_ns;
    };
    if (std::ranges::any_of(outline_, is_its_answer)) return true;
    const std::vector<InvolvedRequest>& involved = result_.violation->requests;
    return std::any_of(involved.begin(), involved.end(), [&](const InvolvedRequest& one) {
      return one.client == client_of_lane(lane) && one.invoke_ns == begin_ns;
    });
  }

  // Returns a text such as "client 2's", for building labels such as "client 2's query". `lane`
  // says which client sent the request.
  std::string owner_of(uint64_t lane) const {
    const std::optional<NodeId> node = node_of_local_lane(lane, spec_.params);
    // A client that runs inside a node's process is named after that node, as in "n2's local
    // query".
    if (node) return fmt::format("n{}'s local", node->value());
    return fmt::format("client {}'s", client_of_lane(lane));
  }

  const RunSpec& spec_;
  const RunResult& result_;
  const Story& story_;
  const Chronicle& chronicle_;
  const std::deque<TraceLine>& lines_;
  std::vector<TraceLine> outline_;
  // The page contains the events from first_event_ to last_event_.
  uint64_t first_event_ = 1;
  uint64_t last_event_ = 0;
  // To keep the HTML report small, event numbers and times are written as differences: 100, 103,
  // 104 is written as 100, 3, 1. These fields hold the previous event number and time, from which
  // the next differences are computed.
  int64_t previous_event_ = 0;
  int64_t previous_us_ = 0;
  TextCompressor texts_;
  std::vector<std::string> names_;
  Json data_;
  Json row_;  // the one that append_rows() is filling
};

// Adds JSON data to the page. The scripts of the page find it by its id.
void append_data(std::string_view id, std::string_view json, std::string& page) {
  page += fmt::format("<script type=\"application/json\" id=\"{}\">", id);
  // Escape each "<", because a "</script>" inside a JSON string would end the script element.
  for (const char c : json) {
    if (c == '<') {
      page += "\\u003c";
    } else {
      page += c;
    }
  }
  page += "</script>\n";
}

}  // namespace

std::string report_html(const World& world, const RunResult& result, std::string_view title,
                        std::string_view replay, std::string_view debugger) {
  const bool is_debugger = !debugger.empty();
  std::string page = page_head(title, "report.css", is_debugger);
  page += page_file("report.html");
  if (result.violation && result.violation->oracle == Oracle::kIsolation)
    page.insert(page.rfind("</header>"), cycle_html(result.cycle));
  if (result.scene && !result.scene->stacks.empty()) {
    std::string html = R"(<details class="stacks"><summary>Stacks</summary><pre>)";
    std::istringstream lines(stacks_text(result.scene->stacks, /*is_whole=*/true));
    for (std::string line; std::getline(lines, line);) html += escaped(line) + "\n";
    page.insert(page.rfind("</header>"), html + "</pre></details>");
  }
  append_data("run", Report(world, result).json(title, replay), page);
  std::vector<std::string_view> scripts = {"report_run.js",  "report_view.js",
                                           "report_draw.js", "report_details.js",
                                           "report_log.js",  "report_controls.js"};
  if (!result.programs.empty()) scripts.insert(scripts.end() - 1, "report_programs.js");
  if (is_debugger) {
    append_data("play", debugger, page);
    page += fmt::format("<style>\n{}</style>\n", page_file("play.css"));
    // play.js adds the controls for changing the run.
    scripts.insert(scripts.end(), {"play.js", "play_odds.js", "play_tour.js"});
  }
  for (const std::string_view script : scripts) {
    page += fmt::format("<script>\n{}</script>\n", page_file(script));
  }
  return page + "</body></html>\n";
}

}  // namespace tally::sim
