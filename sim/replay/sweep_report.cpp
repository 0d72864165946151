#include "sim/replay/sweep_report.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "core/text.h"
#include "sim/page/page.h"
#include "sim/plan/plan.h"

namespace tally::sim {
namespace {

class SweepPage {
 public:
  SweepPage(const SweepRecord& record, std::string_view program)
      : record_(record), program_(program), run_count_(record.verdict_count()) {}

  std::string html() {
    const std::string title = fmt::format("A sweep of {}", counted(run_count_, "run"));
    const bool is_ok = record_.shortfalls.empty() &&
                       record_.count(RunResult::Verdict::kOk) + record_.known_count() == run_count_;
    page_ = page_head(title, "sweep.css");
    append(R"(<body class="{}"><header><span class="badge">{}</span><h1>{}</h1></header>)",
           record_.count(RunResult::Verdict::kViolation) > 0 ? "violation"
           : is_ok                                           ? "ok"
                                                             : "unknown",
           record_.count(RunResult::Verdict::kViolation) > 0
               ? counted(record_.count(RunResult::Verdict::kViolation), "violation")
           : is_ok ? "ok"
                   : "some runs are inconclusive",
           title);
    append("\n<p class=\"counts\">");
    for (const SweepRecord::Part& part : record_.parts) {
      append("<code>{} sweep --seeds {}..{}{}</code> ", escaped(program_), part.first_seed,
             part.last_seed, escaped(part.flags));
    }
    append("{} in total</p>\n", counted(record_.event_count, "event"));
    add_verdicts();
    add_failures();
    add_excuses();
    add_coincidences();
    add_coverage();
    return page_ + "</body></html>\n";
  }

 private:
  template <class... Arguments>
  void append(fmt::format_string<Arguments...> format, Arguments&&... arguments) {
    fmt::format_to(std::back_inserter(page_), format, std::forward<Arguments>(arguments)...);
  }

  // Adds a bar that shows how many runs have had each verdict.
  void add_verdicts() {
    struct Verdict {
      std::string_view name;
      uint64_t count;
      std::string_view meaning;
    };
    const Verdict verdicts[] = {
        {"violation", record_.count(RunResult::Verdict::kViolation), "a rule was broken"},
        {"undecided", record_.count(RunResult::Verdict::kUndecided),
         "the checker could not judge all answers"},
        {"unsupported", record_.count(RunResult::Verdict::kUnsupported),
         "the simulator has met a limit of its own"},
        {"vacuous", record_.count(RunResult::Verdict::kVacuous), "the run proves nothing"},
        {"known", record_.known_count(), "the cluster file sets the failure aside"},
        {"ok", record_.count(RunResult::Verdict::kOk),
         "the cluster behaved correctly despite the faults"},
    };
    append("<div class=\"verdicts\">");
    for (const Verdict& verdict : verdicts) {
      if (verdict.count == 0) continue;
      append(R"(<i class="{}" style="flex-grow:{}"></i>)", verdict.name, verdict.count);
    }
    append("</div>\n<ul class=\"legend\">");
    for (const Verdict& verdict : verdicts) {
      if (verdict.count == 0) continue;
      append(R"(<li><i class="{}"></i><b>{}</b> {}: {}</li>)", verdict.name,
             with_commas(verdict.count), verdict.name, verdict.meaning);
    }
    append("</ul>\n");
    for (const std::string& shortfall : record_.shortfalls)
      append("<p>{}</p>\n", escaped(shortfall));
  }

  void add_failures() {
    const std::vector<FailureKind> sorted = kinds_of(record_);
    if (!sorted.empty()) append("<h2>What went wrong</h2>\n");
    for (const auto& runs : sorted) add_kind(runs);
  }

  // Adds a section about one kind of failure to the page. `runs` are the runs that have failed in
  // this way, the shortest first.
  void add_kind(const std::vector<const FailedRun*>& runs) {
    constexpr size_t kSeedsMax = 200;
    const FailedRun& shortest = *runs.front();
    append("<section class=\"kind\"><h3><b>{}</b> {}</h3><p>{}</p>\n", counted(runs.size(), "run"),
           escaped(shortest.kind), escaped(shortest.message));
    append("<p class=\"note\">To repeat {}, which has {}:<br><code>{}</code>",
           runs.size() == 1 ? "this run" : "the shortest of these runs",
           counted(shortest.event_count, "event"), escaped(shortest.replay));
    if (!shortest.report.empty()) {
      append("<br>To look at it:<br><code>{}</code>", escaped(shortest.report));
    }
    append("</p>\n<p class=\"seeds\">{}", runs.size() == 1 ? "Seed" : "Seeds");
    for (size_t i = 0; i < std::min(runs.size(), kSeedsMax); ++i) {
      if (runs[i]->link.empty()) {
        append(" <span title=\"{}\">{}</span>",
               escaped(runs[i]->report.empty() ? runs[i]->replay : runs[i]->report), runs[i]->seed);
      } else {
        append(" <a href=\"{}\">{}</a>", escaped(runs[i]->link), runs[i]->seed);
      }
    }
    if (runs.size() > kSeedsMax) append(" and {} more", with_commas(runs.size() - kSeedsMax));
    append("</p></section>\n");
  }

  void add_excuses() {
    if (record_.excused.empty()) return;
    append("<h2>What was declined or excused</h2>\n<ul>");
    for (const auto& [reason, count] : record_.excused) {
      append("<li><b>{}</b> {}</li>", with_commas(count), escaped(reason));
    }
    append("</ul>\n");
  }

  // Adds a table with one cell for each pair of fault kinds. The cell shows the number of runs in
  // which both were active at the same time.
  void add_coincidences() {
    if (record_.coincided.empty()) return;
    std::vector<std::string> kinds;
    for (int kind = FaultKind_MIN; kind <= FaultKind_MAX; ++kind) {
      const std::string name = fault_name(static_cast<FaultKind>(kind));
      const auto seen = record_.seen.find("fault_" + name);
      if (seen != record_.seen.end() && seen->second > 0) kinds.push_back(name);
    }
    append(
        "<h2>Which faults were active at the same time</h2>\n<p class=\"note\">Each cell shows the "
        "number of runs in which both kinds of faults were active at once. An empty cell means "
        "that they were never tested together.</p>\n<div class=\"wide\"><table><tr><th></th>");
    for (const std::string& kind : kinds) {
      append("<th><span>{}</span></th>", underscores_to_spaces(kind));
    }
    append("</tr>\n");
    for (size_t row = 0; row < kinds.size(); ++row) {
      append("<tr><th>{}</th>", underscores_to_spaces(kinds[row]));
      for (size_t column = 0; column <= row; ++column) {
        const auto found = record_.coincided.find(kinds[column] + "+" + kinds[row]);
        const uint64_t count = found == record_.coincided.end() ? 0 : found->second;
        // The cell's colour shows how many runs had both faults at the same time: more runs give a
        // stronger colour. The strength starts at 8%, so that even a single run is visible.
        append(R"(<td title="{} and {}: {}" style="--share:{}%">{}</td>)",
               underscores_to_spaces(kinds[column]), underscores_to_spaces(kinds[row]),
               counted(count, "run"),
               count == 0 ? 0 : 8 + 60 * std::min(count, run_count_) / run_count_,
               count == 0 ? "" : with_commas(count));
      }
      append("</tr>\n");
    }
    append("</table></div>\n");
  }

  static std::string underscores_to_spaces(std::string name) {
    std::replace(name.begin(), name.end(), '_', ' ');
    return name;
  }

  void add_coverage() {
    std::vector<std::pair<uint64_t, std::string>> seen;
    std::string never;
    for (const auto& [name, count] : record_.seen) {
      if (count > 0) {
        seen.emplace_back(count, name);
      } else {
        never += fmt::format("<li>{}</li>", escaped(name));
      }
    }
    std::sort(seen.begin(), seen.end());
    if (!never.empty()) {
      append(
          "<h2>What never happened</h2>\n<p class=\"note\">The sweep has not tested the code "
          "that "
          "handles these events and faults.</p>\n<ul class=\"events never\">{}</ul>\n",
          never);
    }
    append(
        "<h2>What happened, and how often</h2>\n<p class=\"note\">The rarest events come "
        "first, "
        "because they are the least tested ones.</p>\n<ul class=\"events\">");
    for (const auto& [count, name] : seen) {
      append("<li><b>{}</b> {}</li>", with_commas(count), escaped(name));
    }
    append("</ul>\n");
  }

  const SweepRecord& record_;
  const std::string program_;
  const uint64_t run_count_;
  std::string page_;
};

}  // namespace

std::string sweep_html(const SweepRecord& record, std::string_view program) {
  return SweepPage(record, program).html();
}

}  // namespace tally::sim
