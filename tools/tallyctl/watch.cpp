#include "tools/tallyctl/watch.h"

#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdio>
#include <ctime>
#include <deque>
#include <string>
#include <utility>
#include <vector>

#include "core/cli/terminal.h"
#include "core/text.h"
#include "net/admin/admin.h"
#include "net/posix/loop.h"
#include "net/server/metrics.h"

namespace tally::tools {
namespace {

using std::chrono::milliseconds;

constexpr Duration kInterval = std::chrono::seconds(1);
// The longest time to wait for the answers of the nodes. A suspended node accepts connections, but
// never answers. If the program waited longer for it, the screen would not be updated every second.
constexpr Duration kAnswerTimeout = milliseconds(800);
constexpr size_t kEventsMax = 500;
constexpr size_t kRatesMax = 1000;
constexpr size_t kEventIndent = 10;  // an event begins with a time such as "14:05:59  "

// ---- The terminal ----

// kEnter switches the terminal to its alternate screen and hides the cursor. kLeave undoes both, so
// that the user's previous output reappears when the program ends.
constexpr std::string_view kEnter = "\033[?1049h\033[?25l\033[2J";
constexpr std::string_view kLeave = "\033[?25h\033[?1049l";

volatile std::sig_atomic_t on_alternate_screen = 0;

// Restores the terminal, and then lets the signal do what it does by default.
void on_end(int signal) {
  if (on_alternate_screen != 0) {
    static_cast<void>(!write(STDOUT_FILENO, kLeave.data(), kLeave.size()));
    on_alternate_screen = 0;
  }
  std::signal(signal, SIG_DFL);
  std::raise(signal);
}

// Handles the signal that the window was resized. The handler is empty, because its only purpose is
// to interrupt poll() in wait_until(). The screen is then redrawn in its new size.
void on_resize(int /*signal*/) {}

// Switches the terminal to its alternate screen, unless it is already there. Must be called before
// every redraw, because suspending the program with Ctrl-Z switches back to the normal screen.
void enter_screen() {
  if (on_alternate_screen != 0) return;
  for (const int signal : {SIGINT, SIGTERM, SIGHUP, SIGTSTP}) std::signal(signal, on_end);
  std::signal(SIGWINCH, on_resize);
  on_alternate_screen = 1;
  fmt::print("{}", kEnter);
}

// Waits until `time`. If the size of the window changes before that, returns false at once.
bool wait_until(Time time) {
  const auto left = std::chrono::ceil<milliseconds>(time - monotonic_now()).count();
  return left <= 0 || poll(nullptr, 0, static_cast<int>(left)) == 0;
}

// ---- Texts ----

// One line of the screen. `colour` is an ANSI colour code for the terminal, such as "31" for red.
struct Line {
  std::string text = {};
  std::string_view colour = {};
};

constexpr std::string_view kHeading = "1";   // bold
constexpr std::string_view kGood = "32";     // green
constexpr std::string_view kBad = "31";      // red
constexpr std::string_view kWarning = "33";  // yellow

bool begins_character(char c) { return (static_cast<unsigned char>(c) & 0xc0) != 0x80; }

size_t width_of(std::string_view text) {
  return static_cast<size_t>(std::count_if(text.begin(), text.end(), begins_character));
}

// Returns the beginning of `text` that fits into `width` columns.
std::string_view truncate_to_width(std::string_view text, size_t width) {
  size_t end = 0;
  for (; end < text.size(); ++end) {
    if (begins_character(text[end]) && width-- == 0) break;
  }
  return text.substr(0, end);
}

// Adds `line` to `lines`. If it is longer than `width`, adds several lines instead.
void add_wrapped(const Line& line, size_t width, size_t indent, std::vector<Line>& lines) {
  const std::string text = wrap(line.text, width, indent);
  for (size_t begin = 0; begin <= text.size();) {
    const size_t end = std::min(text.find('\n', begin), text.size());
    lines.push_back({text.substr(begin, end - begin), line.colour});
    begin = end + 1;
  }
}

std::string clock_text() {
  const std::time_t now = std::time(nullptr);
  std::tm local{};
  localtime_r(&now, &local);
  return fmt::format("{:02}:{:02}:{:02}", local.tm_hour, local.tm_min, local.tm_sec);
}

std::string latency_text(uint64_t us) {
  if (us < 10'000) {
    return fmt::format("{:.1f} ms", static_cast<double>(std::max(us, uint64_t{100})) / 1000);
  }
  if (us < 10'000'000) return fmt::format("{} ms", us / 1000);
  return fmt::format("{} s", us / 1'000'000);
}

// Draws a bar chart, with the newest value on the right and the largest value as a label on the
// left. Returns its rows, from top to bottom.
std::vector<std::string> chart(const std::deque<uint64_t>& values, size_t width, size_t height) {
  // kBars[n] is a character that is filled to n eighths of its height.
  constexpr std::array<std::string_view, 9> kBars{" ", "▁", "▂", "▃", "▄", "▅", "▆", "▇", "█"};
  constexpr size_t kLabelWidth = 11;  // for up to 99,999,999, and a space
  width -= std::min(width, kLabelWidth);
  const size_t count = std::min(width, values.size());
  const auto first = values.end() - static_cast<std::ptrdiff_t>(count);
  const uint64_t most = count == 0 ? 0 : *std::max_element(first, values.end());
  std::vector<std::string> rows(height);
  for (size_t row = 0; row < height; ++row) {
    const std::string label = row == 0 ? with_commas(most) : row + 1 == height ? "0" : "";
    rows[row] = fmt::format("{:>{}} {}", label, kLabelWidth - 1, std::string(width - count, ' '));
    const size_t below = 8 * (height - 1 - row);  // the eighths that lower rows show
    for (auto value = first; value != values.end(); ++value) {
      // Round the bar's height up, so that a small nonzero value does not look like 0 in the chart.
      const size_t eighths =
          most == 0 ? 0 : static_cast<size_t>((*value * 8 * height + most - 1) / most);
      rows[row] += kBars[std::min<size_t>(eighths - std::min(eighths, below), 8)];
    }
  }
  return rows;
}

// ---- The state of the cluster ----

using Buckets = std::array<uint64_t, LatencyHistogram::kBucketCount>;

// Keeps the latest status of each node, and detects what has changed since the previous poll.
class Watch {
 public:
  // Stores the answers of all nodes, which were asked at `asked_at`, and compares them with the
  // previous answers. Returns true if the members of the group have changed.
  bool add(std::vector<NodeAnswer> answers, Time asked_at);
  // Returns lines for a screen of this size.
  std::vector<Line> screen(const TerminalSize& size) const;
  // Returns a description of the cluster in a single line.
  std::string summary() const;
  // Returns a message for each change in the cluster since the previous poll, such as "there is
  // no leader".
  const std::vector<std::string>& new_events() const { return new_events_; }

 private:
  const NodeAnswer* previous_of(NodeId node) const;
  void add_event(const std::string& text, std::string_view colour = {});
  void compare(const NodeAnswer& answer, const NodeAnswer& before);
  void compare_leaders(const net::Status* leader, const net::Status* before);
  void add_new_latencies(const net::Status& status, const net::Status& before,
                         Buckets& increments) const;
  // Returns the rate per second for `count` events that have happened between the last two polls of
  // the nodes.
  uint64_t per_second(uint64_t count) const {
    return count * 1000 / static_cast<uint64_t>(std::max<int64_t>(elapsed_ / milliseconds(1), 1));
  }
  // Returns a percentile of the latencies of the most recent increments. For example, if `percent`
  // is 99, then 99 % of them took at most the returned time.
  std::string latency_percentile_text(uint64_t percent) const;
  std::string speed() const;
  std::string headline() const;
  void add_table(size_t width, std::vector<Line>& lines) const;

  std::vector<NodeAnswer> answers_;
  std::vector<NodeAnswer> previous_;  // the answers before `answers_`; empty: there were none
  Time asked_at_;                     // when the nodes were asked for `answers_`
  Duration elapsed_{0};               // the time between `previous_` and `answers_`
  Buckets latency_buckets_{};         // the latencies of the increments in this time
  uint64_t increment_count_ = 0;      // how many increments there were in this time
  std::deque<uint64_t> rates_;        // increments per second, oldest first
  std::deque<Line> events_;           // newest first
  std::vector<std::string> new_events_;
  uint64_t leader_term_ = 0;  // the term of the last leader that was seen
};

bool has_answered(const NodeAnswer& answer) { return answer.error.empty(); }

std::string members_text(const net::Status& status) {
  std::string text;
  for (const net::Member& member : status.members()) {
    text += fmt::format("{}{}{}", text.empty() ? "" : ", ", member.id(),
                        member.votes() ? "" : " (learner)");
  }
  return text;
}

const NodeAnswer* Watch::previous_of(NodeId node) const {
  const auto found = std::find_if(previous_.begin(), previous_.end(),
                                  [&](const NodeAnswer& answer) { return answer.id == node; });
  return found == previous_.end() ? nullptr : &*found;
}

void Watch::add_event(const std::string& text, std::string_view colour) {
  new_events_.push_back(fmt::format("{}  {}", clock_text(), text));
  events_.push_front({new_events_.back(), colour});
  if (events_.size() > kEventsMax) events_.pop_back();
}

void Watch::compare_leaders(const net::Status* leader, const net::Status* before) {
  if (leader == nullptr) {
    if (before != nullptr || previous_.empty()) add_event("there is no leader", kBad);
    return;
  }
  if (before != nullptr && before->term() == leader->term()) return;
  // Report an election only if the term has increased. If it has not, the old leader was just
  // unreachable for a while.
  const bool is_new = !previous_.empty() && leader->term() > leader_term_;
  leader_term_ = leader->term();
  add_event(fmt::format("node {} {} in term {}", leader->id(),
                        is_new ? "was elected as the leader" : "is the leader", leader->term()),
            kGood);
}

void Watch::compare(const NodeAnswer& answer, const NodeAnswer& before) {
  const auto add_node_event = [&](const std::string& text, std::string_view colour = {}) {
    add_event(fmt::format("node {} {}", answer.id.value(), text), colour);
  };
  if (!has_answered(answer)) {
    if (has_answered(before)) add_node_event("is not responding: " + answer.error, kBad);
    return;
  }
  if (!has_answered(before)) add_node_event("is responding again", kGood);
  const net::Status& now = answer.message.status();
  const net::Status& then = before.message.status();
  if (now.uptime_ms() < then.uptime_ms()) add_node_event("has been restarted", kWarning);
  if (now.disk_full() && !then.disk_full()) add_node_event("has a full disk", kBad);
  if (!now.disk_full() && then.disk_full()) add_node_event("has free disk space again", kGood);
  if (now.repairing() && !then.repairing()) {
    add_node_event("is damaged, and is being repaired", kBad);
  }
  if (!now.repairing() && then.repairing()) add_node_event("has been repaired", kGood);
  if (now.snapshot_index() > then.snapshot_index() && has_answered(before)) {
    add_node_event(fmt::format("has a new snapshot, up to entry {}", now.snapshot_index()));
  }
}

void Watch::add_new_latencies(const net::Status& status, const net::Status& before,
                              Buckets& increments) const {
  // A node's latency histogram counts all commands since the node started. To get only the new
  // ones, subtract the previous histogram. After a restart, subtract nothing, because the counts
  // began at 0 again.
  const bool restarted = status.uptime_ms() < before.uptime_ms();
  for (int i = 0; i < status.command_latencies_size(); ++i) {
    if (static_cast<size_t>(i) >= increments.size()) return;
    const uint64_t then =
        restarted || i >= before.command_latencies_size() ? 0 : before.command_latencies(i);
    increments[static_cast<size_t>(i)] += status.command_latencies(i) - then;
  }
}

bool Watch::add(std::vector<NodeAnswer> answers, Time asked_at) {
  new_events_.clear();
  previous_ = std::exchange(answers_, std::move(answers));
  // Compute the time since the previous poll, which we need for rates such as increments per
  // second. Use the times at which we asked the nodes, so that a slow answer does not distort the
  // rates.
  elapsed_ = asked_at - std::exchange(asked_at_, asked_at);
  const net::Status* leader = find_leader(answers_);
  const net::Status* leader_before = find_leader(previous_);
  latency_buckets_ = {};
  for (const NodeAnswer& answer : answers_) {
    const NodeAnswer* before = previous_of(answer.id);
    if (before == nullptr) {
      if (!has_answered(answer)) {
        add_event(fmt::format("node {} is not responding: {}", answer.id.value(), answer.error),
                  kBad);
      }
      continue;
    }
    compare(answer, *before);
    if (has_answered(answer) && has_answered(*before)) {
      add_new_latencies(answer.message.status(), before->message.status(), latency_buckets_);
    }
  }
  compare_leaders(leader, leader_before);
  increment_count_ = 0;
  for (const uint64_t count : latency_buckets_) increment_count_ += count;
  if (!previous_.empty()) {
    rates_.push_back(per_second(increment_count_));
    if (rates_.size() > kRatesMax) rates_.pop_front();
  }
  if (leader == nullptr || leader_before == nullptr) return false;
  if (members_text(*leader) == members_text(*leader_before)) return false;
  add_event("the members are now " + members_text(*leader), kWarning);
  return true;
}

std::string Watch::latency_percentile_text(uint64_t percent) const {
  uint64_t count = 0;
  for (size_t i = 0; i < latency_buckets_.size(); ++i) {
    count += latency_buckets_[i];
    if (100 * count >= percent * increment_count_) {
      return latency_text(LatencyHistogram::bound_us(i));
    }
  }
  return "?";
}

std::string Watch::headline() const {
  const auto answered = std::count_if(answers_.begin(), answers_.end(), has_answered);
  const net::Status* leader = find_leader(answers_);
  const std::string who = leader == nullptr ? "no leader"
                                            : fmt::format("node {} is the leader in term {}",
                                                          leader->id(), leader->term());
  return fmt::format("{}, {} of {} nodes responding", who, answered, answers_.size());
}

std::string Watch::speed() const {
  if (rates_.empty()) return "measuring throughput";
  std::string text = fmt::format("{} increments per second", with_commas(rates_.back()));
  if (increment_count_ == 0) return text;
  return text + fmt::format(", half of them within {}, 99 % within {}", latency_percentile_text(50),
                            latency_percentile_text(99));
}

std::string Watch::summary() const {
  return fmt::format("{}  {}; {}", clock_text(), headline(), speed());
}

// Adds a table of the nodes. If the screen is too narrow, leaves out columns on the right.
void Watch::add_table(size_t width, std::vector<Line>& lines) const {
  using Row = std::vector<std::string>;
  const net::Status* leader = find_leader(answers_);
  uint64_t newest = 0;
  for (const NodeAnswer& answer : answers_) {
    newest = std::max(newest, answer.message.status().commit_index());
  }
  std::vector<Row> rows{{"node", "role", "term", "applied", "lag", "waiting", "syncs/s",
                         "disk free", "replication", "address"}};
  for (const NodeAnswer& answer : answers_) {
    Row& row = rows.emplace_back(rows.front().size(), "-");
    row[0] = std::to_string(answer.id.value());
    row[8] = replication_of(answer.id, leader);
    row[9] = printable(answer.address);
    if (!has_answered(answer)) {
      row[1] = "unreachable";
      continue;
    }
    const net::Status& status = answer.message.status();
    row[1] = status.role();
    row[2] = std::to_string(status.term());
    row[3] = std::to_string(status.applied_index());
    row[4] = std::to_string(newest - std::min(newest, status.applied_index()));
    row[5] = std::to_string(status.waiting());
    row[7] = bytes_text(status.disk_free_bytes());
    const NodeAnswer* before = previous_of(answer.id);
    if (before == nullptr || !has_answered(*before)) continue;
    const uint64_t syncs = before->message.status().sync_count();
    if (syncs > status.sync_count()) continue;
    row[6] = std::to_string(per_second(status.sync_count() - syncs));
  }
  const std::vector<std::string> texts = table_lines(rows, /*left=*/{1, 8, 9}, width);
  lines.push_back({texts.front(), kHeading});
  for (size_t i = 1; i < rows.size(); ++i) {
    const std::string& role = rows[i][1];
    lines.push_back({texts[i], role == "leader"                          ? kGood
                               : role == "unreachable"                   ? kBad
                               : role == "follower" || role == "learner" ? std::string_view()
                                                                         : kWarning});
  }
}

std::vector<Line> Watch::screen(const TerminalSize& size) const {
  std::vector<Line> lines;
  const std::string clock = clock_text();
  const std::string head = headline();
  const size_t gap = size.columns - std::min(size.columns, width_of(head) + clock.size());
  lines.push_back({head + std::string(std::max<size_t>(gap, 1), ' ') + clock,
                   find_leader(answers_) == nullptr ? kBad : kHeading});
  lines.push_back({speed()});
  if (size.rows >= 20) {
    // The chart takes about a sixth of the screen.
    for (std::string& row : chart(rates_, size.columns, size.rows / 6 - 1)) {
      lines.push_back({std::move(row), "36"});
    }
  }
  lines.push_back({});
  add_table(size.columns, lines);
  std::string problems;
  for (const NodeAnswer& answer : answers_) {
    if (has_answered(answer)) problems += warnings_text(answer.message.status());
  }
  problems += refused_nodes_text(answers_);
  if (!problems.empty()) lines.push_back({});
  for (size_t begin = 0; begin < problems.size();) {
    const size_t end = problems.find('\n', begin);
    add_wrapped({problems.substr(begin, end - begin), kWarning}, size.columns, 2, lines);
    begin = end + 1;
  }
  lines.push_back({});
  lines.push_back({"recent events", kHeading});
  for (const Line& event : events_) {
    if (lines.size() >= size.rows) break;
    add_wrapped(event, size.columns, kEventIndent, lines);
  }
  if (lines.size() > size.rows) lines.resize(size.rows);
  return lines;
}

void draw(const Watch& watch) {
  enter_screen();
  const TerminalSize size = terminal_size(STDOUT_FILENO);
  const bool coloured = has_colours(STDOUT_FILENO);
  const std::vector<Line> lines = watch.screen(size);
  // Begin at the top left corner, and clear each line just before it is written. Clearing the whole
  // screen first would make it flicker.
  std::string text = "\033[H";
  for (size_t i = 0; i < lines.size(); ++i) {
    const std::string_view fits = truncate_to_width(lines[i].text, size.columns);
    text += i == 0 ? "\033[K" : "\n\033[K";
    text += coloured && !lines[i].colour.empty()
                ? fmt::format("\033[{}m{}\033[0m", lines[i].colour, fits)
                : std::string(fits);
  }
  if (lines.size() < size.rows) text += "\n\033[J";  // clear the rest of the screen
  fmt::print("{}", text);
}

}  // namespace

int watch_command(const ClusterFlags& flags, Cluster cluster) {
  const bool on_screen = !flags.json && is_ansi_terminal(STDOUT_FILENO);
  Watch watch;
  for (bool is_first = true;; is_first = false) {
    const Time asked_at = monotonic_now();
    const Time next = asked_at + kInterval;
    if (flags.json) {
      status_command(flags, cluster);
    } else {
      auto answers = ask_status(cluster, std::min(timeout_of(flags), kAnswerTimeout));
      const NoLeader why = why_no_leader(flags, answers);
      if (is_first && why.exit == kExitUsage) {
        fmt::print(stderr, "tallyctl: {}\n", why.text);
        return kExitUsage;
      }
      const bool has_new_members = watch.add(std::move(answers), asked_at);
      if (has_new_members) cluster = with_current_members(std::move(cluster));
      if (!on_screen) {
        // We cannot redraw the screen when the output is a file or a pipe. Instead, print a line
        // for each new event, such as an election. Then print a one-line summary.
        for (const std::string& event : watch.new_events()) fmt::print("{}\n", event);
        fmt::print("{}\n", watch.summary());
      }
    }
    do {
      if (on_screen) draw(watch);
      // Stop if printing fails. This happens when the output is piped into a program such as
      // `head`, and that program has ended.
      if (std::fflush(stdout) != 0) return kExitDone;
    } while (!wait_until(next));
  }
}

}  // namespace tally::tools
