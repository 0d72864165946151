// Each list of the page has a limit in bytes. Together with those in sweep_report_tables.cpp, the
// limits add up to less than 2 MB.
#include "sim/report/sweep_report.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>
#include <tuple>

#include "core/text.h"
#include "sim/explain/layout.h"
#include "sim/explain/plain_words.h"
#include "sim/page/bounded_html.h"
#include "sim/page/page.h"
#include "sim/report/sweep_report_tables.h"

namespace tally::sim {
namespace {

class SweepPage {
 public:
  SweepPage(const SweepRecord& record, const SweepPageFacts& facts)
      : record_(record), facts_(facts) {}

  std::string html() const {
    const std::tuple<const char*, const char*, std::string> sections[] = {
        {"failures", "Failures", failures()},
        {"checks", "Checkers and assertions", checkers_html(record_)},
        {"gaps", "Gaps and remarks", gaps_html(record_)},
        {"work", "Requests and faults", work_html(record_)},
        {"steps", "Steps by fault", steps_html(record_)},
        {"coverage", "Coverage", coverage_html(record_)}};
    std::string links;
    std::string body;
    for (const auto& [id, title, content] : sections) {
      if (!content.empty()) links += fmt::format(R"(<a href="#{}">{}</a>)", id, title);
      body += html_section(id, title, content);
    }
    const std::string verdict = facts_.has_passed ? "PASSED" : "FAILED";
    return page_head(verdict + ": " + headline(), "sweep.css") +
           fmt::format(
               R"(<body class="{}"><header><span class="badge" id="verdict">{}</span><h1>{}</h1>)"
               "</header>\n{}{}{}{}<nav>{}</nav>\n{}</body></html>\n",
               facts_.has_passed      ? "ok"
               : facts_.has_violation ? "violation"
                                      : "unknown",
               verdict, headline(), commands(), reasons(), verdict_bar(), totals(), links, body);
  }

 private:
  using Verdict = RunResult::Verdict;
  static constexpr size_t kCommandBytesMax = 4000;

  std::string headline() const {
    if (record_.seed_count == 0) return "The sweep has no results";
    const std::string seeds = counted(record_.seed_count, "seed");
    if (facts_.has_passed)
      return fmt::format("No {}failure in {}", record_.known_count() > 0 ? "new " : "", seeds);
    if (!facts_.has_violation) return fmt::format("The sweep of {} is inconclusive", seeds);
    uint64_t distinct = 0;
    for (const ShownFailure& one : facts_.failures) distinct += is_violation(one.runs) ? 1U : 0U;
    return fmt::format("{} of {} failed{}", with_commas(record_.count(Verdict::kViolation)), seeds,
                       distinct > 0 ? ", with " + counted(distinct, "distinct failure") : "");
  }

  // The shards of a sweep share one line.
  std::string commands() const {
    std::map<std::tuple<std::string, uint64_t, uint64_t, uint64_t>, uint64_t> sweeps;
    for (const SweepRecord::Part& part : record_.parts) {
      const bool is_shard = part.shard_count > 0;
      ++sweeps[{part.flags, is_shard ? part.whole_first_seed : part.first_seed,
                is_shard ? part.whole_last_seed : part.last_seed, part.shard_count}];
    }
    HtmlList lines(2000);
    for (const auto& [sweep, count] : sweeps) {
      const auto& [flags, first, last, shard_count] = sweep;
      std::string shards = shard_count > 0 ? " in " + counted(shard_count, "shard") : "";
      if (count < shard_count) {
        shards = fmt::format(R"( <b class="partial">This page covers only {} of {}.</b>)",
                             with_commas(count), counted(shard_count, "shard"));
      }
      lines.add(fmt::format(R"(<p class="counts"><code>{} sweep --seeds {}..{}{}</code>{}</p>)",
                            html_text(facts_.program), first, last,
                            html_text(flags, kCommandBytesMax), shards));
    }
    if (!record_.parts.empty() && !record_.parts.front().folder.empty()) {
      lines.add(fmt::format(R"(<p class="counts" id="folder">The commands on this page run in the )"
                            "folder <code>{}</code></p>",
                            html_text(record_.parts.front().folder)));
    }
    return lines.between("", "");
  }

  std::string reasons() const {
    HtmlList lines(10'000);
    for (const ShownFailure& one : facts_.failures) {
      if (facts_.has_violation) break;
      lines.add(fmt::format("<p>{} {} {}, such as seed {}: {}</p>", counted(one.runs.size(), "run"),
                            one.runs.size() == 1 ? "is" : "are", html_text(one.run->kind),
                            one.run->seed, html_text(one.run->message.text())));
    }
    for (const std::string& text : facts_.shortfalls) {
      lines.add(fmt::format("<{0}>{1}</{0}>", text.find('\n') == text.npos ? "p" : "pre",
                            html_text(text, 20'000)));
    }
    return lines.between(R"(<div class="reason">)", "</div>");
  }

  std::string verdict_bar() const {
    const std::tuple<const char*, uint64_t, const char*> verdicts[] = {
        {"bad", record_.count(Verdict::kViolation), "failed"},
        {"unsure", record_.count(Verdict::kUndecided), "undecided: the run has no verdict"},
        {"unsure", record_.count(Verdict::kUnsupported), "unsupported: a limit of the simulator"},
        {"unsure", record_.count(Verdict::kVacuous), "vacuous: the run proves nothing"},
        {"aside", record_.known_count(), "known: the cluster file sets the failure aside"},
        {"good", record_.count(Verdict::kOk), "passed"}};
    std::string bar;
    std::string legend;
    for (const auto& [style, count, meaning] : verdicts) {
      if (count == 0) continue;
      bar += fmt::format(R"(<i class="{}" style="flex-grow:{}"></i>)", style, count);
      legend +=
          fmt::format(R"(<li><i class="{}"></i><b>{}</b> {})", style, with_commas(count), meaning);
    }
    if (bar.empty()) return {};
    return fmt::format(R"(<div class="verdicts">{}</div><ul class="legend">{}</ul>)", bar, legend);
  }

  static std::string time_text(uint64_t ns) {
    const uint64_t seconds = ns / 1'000'000'000;
    if (seconds < 100) return fmt::format("{}.{} s", seconds, ns / 100'000'000 % 10);
    if (seconds < 3600) return fmt::format("{} min {} s", seconds / 60, seconds % 60);
    return fmt::format("{} h {} min", seconds / 3600, seconds / 60 % 60);
  }

  std::string totals() const {
    std::string tiles;
    const auto add = [&](uint64_t count, const std::string& words) {
      if (count > 0) tiles += fmt::format("<li><b>{}</b> {}", with_commas(count), words);
    };
    Attempts requests;
    for (const auto& [name, one] : record_.work.requests) requests.add(one);
    add(requests.total(),
        fmt::format("request{}, {} % answered", requests.total() == 1 ? "" : "s",
                    100 * requests.good / std::max<uint64_t>(requests.total(), 1)));
    add(record_.answer_count, fmt::format("answers checked; {} had to succeed",
                                          with_commas(record_.judged_answer_count)));
    uint64_t faults = 0;
    uint64_t kinds = 0;
    for (const auto& [name, one] : fault_counts(record_)) {
      faults += one.good;
      kinds += one.good > 0 ? 1U : 0U;
    }
    add(faults, (faults == 1 ? "fault of " : "faults of ") + counted(kinds, "kind"));
    add(record_.event_count, "events");
    if (record_.wall_ns > 0) {
      tiles += fmt::format("<li><b>{}</b> with {} of CPU time", time_text(record_.wall_ns),
                           time_text(record_.cpu_ns));
    }
    return "<ul class=\"totals\">" + tiles + "</ul>\n";
  }

  std::string failures() const {
    constexpr size_t kCardsBytesMax = 500'000;
    std::string cards;
    HtmlList others(100'000);
    for (size_t i = 0; const ShownFailure& one : facts_.failures) {
      if (++i <= kFailureCardsMax && cards.size() < kCardsBytesMax) {
        cards += card(one);
        continue;
      }
      others.add(fmt::format("<tr><td>{}<td>{}<td><code>{}</code>",
                             html_text(failure_name(one.run->kind)), with_commas(one.runs.size()),
                             html_text(one.run->replay, kCommandBytesMax)));
    }
    return cards + html_fold("Rarer failures", others.table("", "<th>failure<th>seeds<th>replay"));
  }

  std::string card(const ShownFailure& failure) const {
    const FailedRun& run = *failure.run;
    const bool is_bug = is_violation(failure.runs);
    std::string html =
        fmt::format(R"(<article class="failure {}"><div class="title"><h3 title="{}">{}</h3>)"
                    R"(<span class="state">{}</span>)",
                    is_bug ? "bad" : "unsure", html_text(run.kind),
                    html_text(is_bug ? failure_name(run.kind) : run.kind + " runs"),
                    always_fails(record_, failure.runs) ? "always, also without faults"
                                                        : counted(failure.runs.size(), "seed"));
    if (!failure.timeline.empty()) {
      html += fmt::format(R"(<a class="timeline" href="{}">Open the timeline</a>)",
                          escaped(failure.timeline));
    }
    html += "</div>\n";
    const auto told = record_.stories.find(run.kind);
    const FailureStory story = told == record_.stories.end() ? FailureStory() : told->second;
    const std::string title = fmt::format("The story of seed {}", story.seed);
    const std::string text =
        story.text.empty() ? ""
                           : "<pre class=\"story\">" + html_text(story.text, 40'000) + "</pre>";
    if (!is_bug) {
      html += distinct_messages(failure.runs);
    } else if (story.explain.empty()) {
      // The story of a whole run would push the next failure far down.
      html += message(run) + html_fold(title, text, facts_.failures.size() == 1);
    } else {
      // The times and values of the whole run are not those of the story.
      html += html_fold(title + ", shrunk", text, true) +
              html_fold("The failure before shrinking", message(run));
    }
    html += "<dl>";
    for (const auto& [label, command] : {std::pair("shrunk run", story.explain),
                                         {"whole run", run.replay},
                                         {"saved run", failure.replay_capsule}}) {
      if (command.empty()) continue;
      html += fmt::format("<dt>{}<dd><code>{}</code>", label, html_text(command, kCommandBytesMax));
    }
    return html + "<dt>seeds<dd>" + seeds(failure.runs) + "</dl></article>\n";
  }

  static std::string message(const FailedRun& run) {
    std::vector<std::string> lines = run.message.lines();
    if (lines.empty()) return {};
    std::string html = fmt::format("<p>Seed {}: {}</p>", run.seed, html_text(lines.front(), 3000));
    lines.erase(lines.begin());
    if (lines.empty()) return html;
    return html + "<pre class=\"evidence\">" +
           html_text(fmt::to_string(fmt::join(lines, "\n")), 6000) + "</pre>";
  }

  // Inconclusive runs have no fingerprint, so one card may have many reasons.
  static std::string distinct_messages(const FailureKind& runs) {
    HtmlList reasons(2000);
    std::set<std::string> seen;
    for (const FailedRun* run : runs) {
      if (seen.insert(run->message.text()).second) reasons.add(message(*run));
    }
    return reasons.between("", "");
  }

  static std::string seeds(const FailureKind& runs) {
    constexpr size_t kSeedsMax = 30;
    std::set<uint64_t> shortest;
    for (size_t i = 0; i < std::min(runs.size(), kSeedsMax); ++i) shortest.insert(runs[i]->seed);
    std::string text = fmt::to_string(fmt::join(shortest, ", "));
    if (runs.size() <= kSeedsMax) return text;
    return fmt::format("{} and {} more", text, with_commas(runs.size() - kSeedsMax));
  }

  const SweepRecord& record_;
  const SweepPageFacts& facts_;
};

}  // namespace

std::string sweep_html(const SweepRecord& record, const SweepPageFacts& facts) {
  return SweepPage(record, facts).html();
}

}  // namespace tally::sim
