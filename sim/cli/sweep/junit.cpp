#include "sim/cli/sweep/junit.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <set>
#include <string_view>
#include <vector>

#include "core/text.h"
#include "sim/cli/output/output.h"
#include "sim/cli/runner/own_files.h"
#include "sim/cli/sweep/xml.h"

namespace tally::tools {
namespace {

// The names of cases contain neither seeds nor counts, because CI systems follow a case by its
// name.
struct JunitCase {
  enum Outcome : uint8_t { kPassed, kFailure, kError, kSkipped };

  std::string group;
  std::string name;
  Outcome outcome = kPassed;
  std::string headline = {};
  std::string details = {};
};

constexpr const char* kCompletion = "the sweep is complete";

std::string first_line(const std::string& text) { return text.substr(0, text.find('\n')); }

// A case has the short name of its failure, unless another failure has that too.
std::string case_name(const sim::SweepRecord& record, const sim::FailedRun& run) {
  const auto shares_it = [&](const sim::FailedRun& other) {
    return other.kind != run.kind &&
           (other.short_kind == run.short_kind || other.kind == run.short_kind);
  };
  const bool is_unique =
      !run.short_kind.empty() && std::ranges::none_of(record.failures, shares_it);
  return is_unique ? run.short_kind : run.kind;
}

JunitCase violation_case(const sim::SweepRecord& record, const FailureKind& runs) {
  const sim::FailedRun* shown = &shown_run(record, runs);
  std::string story;
  if (const auto told = record.stories.find(shown->kind); told != record.stories.end()) {
    story = story_text(told->first, told->second);
  }
  return {"violations", case_name(record, *shown), JunitCase::kFailure,
          first_line(shown->message.text()),
          fmt::format("{} of {} failed in this way{}.\nseed {}: {}\nreplay: {}\n{}",
                      with_commas(runs.size()), counted(record.seed_count, "run"),
                      record.fail_without_faults.contains(shown->kind)
                          ? ", and so did the run without faults"
                          : "",
                      shown->seed, shown->message.text(), shown->replay, story)};
}

// Many CI systems show a skipped case in green, so runs that prove nothing are an error.
JunitCase inconclusive_case(const sim::SweepRecord& record, const FailureKind& runs) {
  constexpr size_t kReasonsMax = 10;
  const sim::FailedRun& shortest = *runs.front();
  std::string details =
      fmt::format("{} of {} had the verdict {}, which says nothing about the system.\n",
                  with_commas(runs.size()), counted(record.seed_count, "run"), shortest.kind);
  std::set<std::string> reasons;
  for (const sim::FailedRun* run : runs) {
    if (reasons.size() == kReasonsMax || !reasons.insert(run->message.text()).second) continue;
    details +=
        fmt::format("seed {}: {}\nreplay: {}\n", run->seed, run->message.text(), run->replay);
  }
  return {"inconclusive", shortest.kind + " runs", JunitCase::kError,
          first_line(shortest.message.text()), details};
}

JunitCase property_case(const sim::Property& property) {
  JunitCase one{"properties",
                fmt::format("{}: {}", sim::kind_name(property.kind()), property.message()),
                JunitCase::kSkipped};
  one.details = fmt::format("true in {}, false in {}\n", counted(property.true_runs(), "run"),
                            with_commas(property.false_runs()));
  switch (sim::state_of(property)) {
    case sim::PropertyState::kHeld: one.outcome = JunitCase::kPassed; break;
    case sim::PropertyState::kUntested: one.headline = "untested: it was never true"; break;
    case sim::PropertyState::kNeverReached: one.headline = "never reached"; break;
    case sim::PropertyState::kFailed:
      one.headline = "failed, but admitted, or in runs with another verdict";
      break;
  }
  return one;
}

std::vector<JunitCase> cases_of(const sim::SweepRecord& record, const SweepVerdict& verdict) {
  std::vector<JunitCase> cases;
  std::map<std::string, size_t> places;  // of the violations that no property has taken over
  for (const FailureKind& runs : kinds_of(record)) {
    if (is_violation(runs)) places[runs.front()->kind] = cases.size();
    cases.push_back(is_violation(runs) ? violation_case(record, runs)
                                       : inconclusive_case(record, runs));
  }

  for (const auto& [key, property] : record.properties) {
    const JunitCase one = property_case(property);
    const auto place =
        places.find(fingerprint(sim::Violation{sim::Oracle::kAssertion, property.message(), {}}));
    if (sim::state_of(property) != sim::PropertyState::kFailed || place == places.end()) {
      cases.push_back(one);
      continue;
    }
    cases[place->second].group = one.group;
    cases[place->second].name = one.name;
    places.erase(place);
  }
  for (const auto& [text, count] : record.known) {
    cases.push_back({"known", text, JunitCase::kSkipped, "the cluster file sets this failure aside",
                     fmt::format("{} of {} failed in this way.\n", with_commas(count),
                                 counted(record.seed_count, "run"))});
  }
  const std::vector<std::string>& shortfalls = verdict.shortfalls;
  const std::string totals =
      verdicts_text(record, false) + checks_text(record) + untested_text(record);
  if (!shortfalls.empty()) {
    cases.push_back({"sweep", kCompletion, JunitCase::kError, first_line(shortfalls.front()),
                     fmt::format("{}\n{}", fmt::join(shortfalls, "\n"), totals)});
  } else if (record.count(sim::RunResult::Verdict::kOk) > 0) {
    cases.push_back({"sweep", kCompletion, JunitCase::kPassed, "", totals});
  }
  return cases;
}

// `flags` come from run_flags(). They keep the cases of two cluster files apart.
std::string junit_document(const std::string& flags, const std::vector<JunitCase>& cases,
                           uint64_t wall_ns) {
  const auto count = [&](JunitCase::Outcome outcome) {
    return std::to_string(std::ranges::count(cases, outcome, &JunitCase::outcome));
  };
  const std::string name = program_name() + flags;
  const std::string tests = std::to_string(cases.size());
  const std::string time =
      fmt::format("{}.{:03}", wall_ns / 1'000'000'000, wall_ns / 1'000'000 % 1000);
  Xml suite("testsuite", {{"name", name},
                          {"tests", tests},
                          {"failures", count(JunitCase::kFailure)},
                          {"errors", count(JunitCase::kError)},
                          {"skipped", count(JunitCase::kSkipped)},
                          {"time", time}});
  for (const JunitCase& one : cases) {
    const char* element = one.outcome == JunitCase::kFailure ? "failure"
                          : one.outcome == JunitCase::kError ? "error"
                                                             : "skipped";
    Xml test("testcase",
             {{"classname", name + ": " + one.group}, {"name", one.name}, {"time", "0"}});
    test.add(one.outcome == JunitCase::kPassed
                 ? Xml("system-out", {}, one.details)
                 : Xml(element, {{"message", one.headline}}, one.details));
    suite.add(test);
  }
  // The schema of Jenkins allows no further attributes here.
  Xml all("testsuites", {{"name", name},
                         {"tests", tests},
                         {"failures", count(JunitCase::kFailure)},
                         {"errors", count(JunitCase::kError)},
                         {"time", time}});
  return all.add(suite).document();
}

bool lies_below(const std::string& path, const std::string& directory) {
  if (directory.empty()) return false;
  std::error_code ignored;
  const std::filesystem::path way = std::filesystem::relative(
      std::filesystem::absolute(path, ignored).parent_path(), directory, ignored);
  return !way.empty() && *way.begin() != "..";
}

}  // namespace

int prepare_junit_file(const std::string& path, const std::string& out_directory) {
  if (path.empty()) return kExitOk;
  const FileKind kind = lies_below(path, out_directory) ? FileKind::kOwnJunit : FileKind::kAnyJunit;
  if (const int code = check_named_file("--junit", path, kind); code != kExitOk) return code;
  std::error_code ignored;
  if (std::filesystem::is_regular_file(std::filesystem::symlink_status(path, ignored)))
    std::filesystem::remove(path, ignored);
  return kExitOk;
}

std::string junit_xml(const sim::SweepRecord& record, const SweepVerdict& verdict) {
  std::set<std::string> flags;
  for (const sim::SweepRecord::Part& part : record.parts) flags.insert(part.flags);
  return junit_document(flags.size() == 1 ? *flags.begin() : "", cases_of(record, verdict),
                        record.wall_ns);
}

}  // namespace tally::tools
