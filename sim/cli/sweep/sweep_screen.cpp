#include "sim/cli/sweep/sweep_screen.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/cli/output/output.h"
#include "sim/cli/output/style.h"
#include "sim/cli/sweep/sweep_page.h"
#include "sim/explain/layout.h"
#include "sim/explain/plain_words.h"
#include "sim/explain/service.h"
#include "sim/explain/work_table.h"
#include "sim/plan/failure_id.h"
#include "sim/plan/plan.h"
#include "sim/report/sweep_report_tables.h"

namespace tally::tools {
namespace {

// Of a longer list, only the length is shown.
constexpr size_t kListedMax = 3;

// Phrases that each begin with a count. Those with 0 are left out.
class Counts {
 public:
  template <class Count>
  void add(Count count, std::string_view noun, std::string_view rest = "") {
    if (count > 0) items.push_back(counted(static_cast<uint64_t>(count), noun).append(rest));
  }
  void add(const std::vector<std::string>& names, std::string_view noun, std::string rest) {
    if (names.size() <= kListedMax) rest += fmt::format(" ({})", fmt::join(names, ", "));
    add(names.size(), noun, rest);
  }
  std::string text(std::string_view gap) const { return fmt::to_string(fmt::join(items, gap)); }

  std::vector<std::string> items;
};

sim::Attempts sum_of(const sim::AttemptsByName& rows) {
  sim::Attempts sum;
  for (const auto& [name, one] : rows) sum.add(one);
  return sum;
}

// `seen` also has the effects of faults, such as torn writes.
bool names_fault_kind(const std::string& seen) {
  for (int kind = sim::FaultKind_MIN; kind <= sim::FaultKind_MAX; ++kind) {
    if (seen == "fault_" + sim::fault_name(static_cast<sim::FaultKind>(kind))) return true;
  }
  return false;
}

std::vector<std::string> assertions_that(const sim::SweepRecord& record, sim::PropertyState state) {
  std::vector<std::string> names;
  for (const auto& [key, one] : record.properties) {
    if (sim::state_of(one) == state) names.push_back(excerpt(one.message()));
  }
  return names;
}

std::string failed_rows(const sim::SweepRecord& record, const std::vector<FailureKind>& kinds) {
  constexpr size_t kSeedsShownMax = 5;
  std::string text;
  for (const FailureKind& runs : kinds) {
    const std::string& kind = runs.front()->kind;
    if (always_fails(record, runs)) {
      text += labelled("broken", "in every seed, and without faults: " + sim::failure_name(kind));
      continue;
    }
    std::vector<uint64_t> seeds;
    for (const sim::FailedRun* run : runs) seeds.push_back(run->seed);
    std::ranges::sort(seeds);
    seeds.resize(std::min(seeds.size(), kSeedsShownMax));
    std::string name = record.fail_without_faults.contains(kind) ? ", and without faults" : "";
    if (kinds.size() > 1 || !sim::test_in(kind).empty()) name += ": " + sim::failure_name(kind);
    text += labelled(is_violation(runs) ? "failed" : "unsure",
                     fmt::format("{} ({}{}){}", counted(runs.size(), "seed"), fmt::join(seeds, " "),
                                 seeds.size() < runs.size() ? " ..." : "", name));
  }
  return text;
}

std::string tested_row(const sim::SweepRecord& record) {
  Counts all;
  if (const sim::Attempts requests = sum_of(record.work.requests); requests.total() > 0) {
    all.add(requests.total(), "request",
            fmt::format(" ({} % answered)", 100 * requests.good / requests.total()));
  } else {
    all.add(record.event_count, "event");
    all.add(record.answer_count, "answer");
  }
  uint64_t fault_count = 0;
  uint64_t kind_count = 0;
  for (const auto& [name, one] : fault_counts(record)) {
    fault_count += one.good;
    if (one.good > 0) ++kind_count;
  }
  all.add(fault_count, "fault", " of " + counted(kind_count, "kind"));
  // The Raft level has moves in place of faults.
  const bool has_moves = record.checkers.contains("duties") && !record.checkers.contains("answers");
  if (fault_count == 0 && !has_moves) all.items.emplace_back("no fault");
  if (const sim::Work& work = record.work; work.longest_delay_us > 0) {
    const auto tried =
        std::ranges::count_if(work.places, [](const auto& one) { return one.second > 0; });
    all.items.push_back(
        "delays of up to " + sim::delay_text(static_cast<int64_t>(work.longest_delay_us)) +
        (work.places.empty() ? ""
                             : fmt::format(" at {} of {}", with_commas(tried),
                                           counted(work.places.size(), "lock site"))));
  }
  all.add(sum_of(record.work.actions).good, "action");
  all.add(assertions_that(record, sim::PropertyState::kHeld).size(), "assertion", " that held");
  all.add(sum_of(record.work.commands).total(), "test command");
  if (record.raft_run_count > 0) {
    all.items.push_back(
        fmt::format("Raft alone ({} % of the CPU)",
                    100 * record.raft_cpu_ns / std::max<uint64_t>(1, record.cpu_ns)));
  }
  return labelled("tested", all.text(", "));
}

std::string outage_row(const sim::SweepRecord& record) {
  if (record.outage_ns == 0) return {};
  return labelled("outage",
                  fmt::format("the longest time without service was {}, in seed {}",
                              sim::span_text(Duration(record.outage_ns)), record.outage_seed));
}

void add_unseen(const sim::SweepRecord& record, Counts& gaps) {
  Untested untested = untested_in(record);
  for (const auto& [kind, one] : record.work.faults)
    std::erase(untested.never_seen, "fault_" + kind);  // it has begun, without an effect
  std::vector<std::string> faults;
  std::vector<std::string> events;
  std::vector<std::string> unread;
  for (const std::string& name : untested.never_seen) {
    if (name.starts_with(sim::kDataRead)) {
      unread.push_back(name.substr(sim::kDataRead.size()));
    } else {
      (names_fault_kind(name) ? faults : events).push_back(sim::seen_words(name));
    }
  }
  if (!unread.empty()) {
    gaps.items.push_back(
        fmt::format("no final read is known to come from the data of {}{}", fmt::join(unread, ", "),
                    record.seen.contains("became_leader") ? "" : " (leads_when may help)"));
  }
  std::vector<std::string> cut_short;
  for (const auto& [name, one] : untested.cut_short)
    cut_short.push_back(fmt::format("{} ({} of {})", sim::seen_words(name), one.bad, one.total()));
  if (!cut_short.empty()) {
    gaps.items.push_back(
        fmt::format("not tested, because a known failure follows: {}", fmt::join(cut_short, ", ")));
  }
  gaps.add(faults, "kind", " of fault never happened");
  gaps.add(events, "kind", " of event never happened");
}

std::string gaps_row(const sim::SweepRecord& record, const Closing& closing) {
  const sim::Work& work = record.work;
  Counts gaps;
  add_unseen(record, gaps);
  const auto add_share = [&](const auto& rows, auto is_missed, const char* noun, const char* rest) {
    if (const auto count = std::ranges::count_if(rows, is_missed); count > 0)
      gaps.items.push_back(
          fmt::format("{} of {} {}", with_commas(count), counted(rows.size(), noun), rest));
  };
  add_share(
      work.steps, [](const auto& one) { return one.second.faults.empty(); }, "step",
      "had no fault");
  add_share(
      work.places, [](const auto& one) { return one.second == 0; }, "lock site", "had no delay");
  gaps.add(sum_of(work.faults).bad, "fault", " had no effect");
  gaps.add(sum_of(work.actions).bad, "action", " failed");
  std::vector<std::string> unfinished;
  for (const auto& [name, one] : work.commands) {
    if (one.good + one.bad == 0) unfinished.push_back(printable(name));
  }
  gaps.add(unfinished, "test command", " never finished");
  gaps.add(assertions_that(record, sim::PropertyState::kUntested), "assertion", " never came true");
  gaps.add(assertions_that(record, sim::PropertyState::kNeverReached), "assertion", " never ran");
  gaps.add(record.refused_calls.size(), "kind", " of system call refused");
  for (const std::string& names : record.isolated_nodes)
    gaps.items.push_back("no traffic between " + names + " and other nodes");
  uint64_t planned = 0;
  for (const sim::SweepRecord::Part& part : record.parts)
    planned += part.last_seed - part.first_seed + 1;
  gaps.add(planned - std::min(planned, record.seed_count), "seed", " did not finish");
  gaps.items.insert(gaps.items.end(), closing.gaps.begin(), closing.gaps.end());
  if (!gaps.items.empty() && !closing.is_verbose) gaps.items.emplace_back("--verbose has details");
  return labelled("gaps", gaps.text("; "));
}

std::string excused_rows(const sim::SweepRecord& record) {
  Counts notes;
  uint64_t excuse_count = 0;
  for (const auto& [reason, count] : record.excused) excuse_count += count;
  notes.add(excuse_count, "time", ", the simulator declined a fault or excused a run");
  if (record.failures.empty()) {
    notes.add(assertions_that(record, sim::PropertyState::kFailed), "assertion",
              " failed, but known or admitted");
  }
  for (const auto& [name, state] : record.checkers) {
    if (state == sim::CheckerState::kKnown && record.known_count() == 0)
      notes.items.push_back("a violation of " + name + ", as the scenario expects");
  }
  const auto is_unused = [](const auto& one) { return one.second == 0; };
  // It may have the wording of an earlier release, which a failure above now lacks.
  const auto unused = std::ranges::find_if(record.known, is_unused);
  if (unused != record.known.end() && record.failed_count() > 0)
    notes.items.push_back(known_line(unused->first) + " may need the wording of a failure above");
  notes.add(std::ranges::count_if(record.known, is_unused), "`known` line", " set no run aside");
  if (record.remarks.size() <= kListedMax)
    return labelled("note", notes.text("; ")) + remark_rows(record.remarks);
  uint64_t remark_count = 0;
  for (const auto& [remark, count] : record.remarks) remark_count += count;
  return labelled("note", notes.text("; ")) +
         labelled("remark",
                  fmt::format("{} of {}, which --verbose lists", counted(remark_count, "remark"),
                              counted(record.remarks.size(), "kind")));
}

std::string last_line(const sim::SweepRecord& record, int code, uint64_t distinct_count) {
  using enum sim::RunResult::Verdict;
  std::vector<std::string> parts;
  const auto add = [&](uint64_t count, std::string_view word) {
    if (count > 0) parts.push_back(fmt::format("{} {}", with_commas(count), word));
  };
  add(record.count(kOk), "passed");
  add(record.count(kViolation),
      fmt::format("failed ({})", counted(distinct_count, "distinct failure")));
  for (const auto other : {kVacuous, kUndecided, kUnsupported})
    add(record.count(other), to_string(other));
  add(record.known_count(), "known");
  return verdict_line(
      code,
      fmt::format("{} in {}.{} s{}{}{}", counted(record.seed_count, "seed"),
                  record.wall_ns / 1'000'000'000, record.wall_ns / 100'000'000 % 10,
                  parts.empty() ? "" : ": ", fmt::join(parts, ", "),
                  code == kExitUndecided || code == kExitUnsupported ? "; inconclusive" : ""));
}

}  // namespace

bool Novelties::is_new(const sim::FailedRun& run) {
  // Other verdicts have no fingerprint that would tell their causes apart.
  std::string reason = run.verdict == sim::RunResult::Verdict::kViolation ? "" : run.message.text();
  std::erase_if(reason, [](char c) { return (c >= '0' && c <= '9') || c == ','; });
  std::set<std::string>& told = reasons_[run.kind];
  return told.size() < kListedMax && told.insert(reason).second;
}

std::string told_story(const std::string& kind, const sim::FailureStory& story) {
  return headline("STORY", kExitViolation,
                  fmt::format("of {}, {}from seed {}", sim::failure_name(kind),
                              story.explain.empty() ? "" : "shrunk ", story.seed)) +
         sim::wrapped_lines(story.text) + labelled_command("  details", story.explain);
}

std::string closing_text(const sim::SweepRecord& record, const SweepVerdict& verdict,
                         const Closing& closing) {
  const std::vector<FailureKind> kinds = kinds_of(record);
  sim::Work listed;
  if (!closing.is_verbose) listed.commands = record.work.commands;
  std::string text = sim::work_text(listed) + failed_rows(record, kinds) + tested_row(record) +
                     machine_row(record.seen);
  // After an early stop, the gaps would only distract from the violation.
  if (!closing.has_stopped_early) text += outage_row(record) + gaps_row(record, closing);
  text += excused_rows(record);
  if (!closing.is_written) text += labelled("reason", "a report could not be written");
  if (closing.is_written && !closing.directory.empty())
    text += labelled_command("report", page_path(closing.directory));
  constexpr size_t kReasonsShownMax = 10;
  const std::vector<std::string>& reasons = verdict.shortfalls;
  for (size_t i = 0; i < reasons.size(); ++i) {
    if (i < kReasonsShownMax || closing.is_verbose) text += labelled("reason", reasons[i]);
  }
  if (reasons.size() > kReasonsShownMax && !closing.is_verbose)
    text += labelled("reason", fmt::format("and {} more", reasons.size() - kReasonsShownMax));
  return text + last_line(record, closing.is_written ? verdict.exit_code : kExitEnvironment,
                          static_cast<uint64_t>(std::ranges::count_if(kinds, sim::is_violation)));
}

}  // namespace tally::tools
