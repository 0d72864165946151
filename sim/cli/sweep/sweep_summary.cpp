#include "sim/cli/sweep/sweep_summary.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>
#include <tuple>

#include "core/text.h"
#include "sim/cli/output/output.h"
#include "sim/explain/work_table.h"

namespace tally::tools {
namespace {

using Verdict = sim::RunResult::Verdict;

std::vector<std::string> never_seen(const sim::SweepRecord& record) {
  std::vector<std::string> names;
  for (const auto& [name, count] : record.seen) {
    if (count == 0) names.push_back(name);
  }
  return names;
}

// The faults with an effect, by their names in `seen`: those whose runs were judged, and those
// whose runs have ended with a known failure.
sim::AttemptsByName judged_faults(const sim::SweepRecord& record) {
  sim::AttemptsByName kinds;
  for (const auto& [kind, fired] : record.work.faults) {
    const auto seen = record.seen.find("fault_" + kind);
    if (fired.good > 0 && seen != record.seen.end())
      kinds[seen->first] = {seen->second, fired.good - std::min(fired.good, seen->second)};
  }
  return kinds;
}

}  // namespace

const sim::FailedRun& shown_run(const sim::SweepRecord& record, const FailureKind& runs) {
  const auto told = record.stories.find(runs.front()->kind);
  if (told == record.stories.end()) return *runs.front();
  const auto run = std::ranges::find(runs, told->second.seed, &sim::FailedRun::seed);
  return run != runs.end() ? **run : *runs.front();
}

std::vector<std::string> missing_shards(const sim::SweepRecord& record) {
  std::map<std::tuple<std::string, uint64_t, uint64_t, uint64_t>, std::set<uint64_t>> present;
  for (const sim::SweepRecord::Part& part : record.parts) {
    present[{part.flags, part.whole_first_seed, part.whole_last_seed, part.shard_count}].insert(
        part.shard);
  }
  std::vector<std::string> missing;
  for (const auto& [sweep, shards] : present) {
    const auto& [flags, first, last, count] = sweep;
    for (uint64_t shard = 1; shard <= count; ++shard) {
      if (shards.contains(shard)) continue;
      missing.push_back(fmt::format("{}/{} of seeds {}..{}", shard, count, first, last));
    }
  }
  return missing;
}

std::vector<std::string> undone_work(const sim::SweepRecord& record, SweepScope scope) {
  std::vector<std::string> reasons = neglected_requests(record.work);
  if (scope == SweepScope::kWhole) {
    for (const std::string& reason : neglected_faults(record.work)) reasons.push_back(reason);
    for (const std::string& reason : neglected_checks(record.work)) reasons.push_back(reason);
    sim::Attempts faults;
    for (const auto& [name, one] : judged_faults(record)) faults.add(one);
    const auto has_failed = [](const auto& one) { return one.second.false_runs() > 0; };
    const bool has_outlived = faults.good > 0 && std::ranges::any_of(record.properties, has_failed);
    if (record.known_count() > 0 && record.known_count() == record.seed_count && !has_outlived) {
      reasons.emplace_back("every run has ended with a known failure");
    } else if (faults.good == 0 && faults.bad > 0) {
      reasons.emplace_back("every run with a fault has ended with a known failure");
    }
  }
  for (std::string& reason : reasons) reason.insert(0, "the sweep is vacuous: ");
  return reasons;
}

SweepVerdict verdict_of(const sim::SweepRecord& record, SweepScope scope) {
  std::vector<std::string> shortfalls;
  if (record.seed_count == 0) shortfalls.emplace_back(sim::kNoSeedFinished);
  if (record.is_interrupted) shortfalls.emplace_back("a signal has interrupted the sweep");
  if (scope == SweepScope::kWhole) {
    for (const std::string& shard : missing_shards(record))
      shortfalls.push_back(fmt::format("shard {} is missing", shard));
    for (const std::string& name : never_seen(record)) {
      if (record.required.contains(name))
        shortfalls.push_back("no run has reached the required " + name);
    }
  }
  for (const std::string& reason : undone_work(record, scope)) shortfalls.push_back(reason);
  for (const std::string& of_part : record.shortfalls) {
    if (std::ranges::count(shortfalls, of_part) == 0) shortfalls.push_back(of_part);
  }
  if (record.failures.empty() &&
      record.count(Verdict::kOk) + record.known_count() < record.seed_count)
    shortfalls.emplace_back("some runs are not ok, but their lines are missing");
  for (const Verdict worst : {Verdict::kViolation, Verdict::kUnsupported}) {
    if (record.count(worst) > 0 ||
        std::ranges::count(record.failures, worst, &sim::FailedRun::verdict) > 0)
      return {exit_code(worst), shortfalls};
  }
  return {record.failures.empty() && shortfalls.empty() ? kExitOk : kExitUndecided, shortfalls};
}

void add_totals(const sim::SweepRecord& record, const SweepVerdict& judged, Json& summary) {
  Json seen = Json::object();
  for (const auto& [name, count] : record.seen) {
    if (count > 0) seen.add(name, count);
  }
  Json stories = Json::array();
  for (const auto& [kind, story] : record.stories) {
    stories.push(Json::object({{"fingerprint", kind},
                               {"seed", story.seed},
                               {"story", story.text},
                               {"explain", Json::null_if_empty(story.explain)}}));
  }
  summary.add("seeds", record.seed_count);
  for (const auto& [verdict, key] : sim::kVerdictKeys) summary.add(key, record.count(verdict));
  summary.add({{"known", Json::object_of(record.known)},
               {"interrupted", record.is_interrupted},
               {"shortfalls", Json::array_of(judged.shortfalls)},
               {"work", work_json(record.work)},
               {"events", record.event_count},
               {"wall_ns", record.wall_ns},
               {"cpu_ns", record.cpu_ns},
               {"raft_runs", record.raft_run_count},
               {"raft_cpu_ns", record.raft_cpu_ns},
               {"seen", seen},
               {"never_seen", Json::array_of(never_seen(record))},
               {"required", Json::array_of(record.required)},
               {"coincided", Json::object_of(record.coincided)},
               {"excused", Json::object_of(record.excused)},
               {"remarks", Json::object_of(record.remarks)},
               {"answers", record.answer_count},
               {"answers_judged", record.judged_answer_count},
               {"properties", sim::properties_json(record.properties)},
               {"checkers", record.checkers_json()},
               {"stories", stories}});
  const bool has_outage = record.outage_ns > 0;
  summary.add({{"without_service_ns", has_outage ? Json(record.outage_ns) : Json()},
               {"without_service_seed", has_outage ? Json(record.outage_seed) : Json()}});
  if (record.checkers.contains(std::string(name_of(sim::Oracle::kTest))))
    summary.add("fail_without_faults", Json::array_of(record.fail_without_faults));
}

std::string verdicts_text(const sim::SweepRecord& record, bool always_shows_unsupported) {
  return fmt::format("{}: {} ok, {}, {} vacuous, {} undecided{}{}\n",
                     counted(record.seed_count, "seed"), record.count(Verdict::kOk),
                     counted(record.count(Verdict::kViolation), "violation"),
                     record.count(Verdict::kVacuous), record.count(Verdict::kUndecided),
                     always_shows_unsupported || record.count(Verdict::kUnsupported) > 0
                         ? fmt::format(", {} unsupported", record.count(Verdict::kUnsupported))
                         : "",
                     record.known.empty() ? "" : fmt::format(", {} known", record.known_count()));
}

std::string checks_text(const sim::SweepRecord& record) {
  std::string text;
  if (record.answer_count > 0) {
    text = fmt::format("{} {} checked; {} came after the recovery, when no request may fail\n",
                       counted(record.answer_count, "answer"),
                       record.answer_count == 1 ? "was" : "were",
                       with_commas(record.judged_answer_count));
  }
  for (const auto& [known, count] : record.known) {
    text += count > 0 ? fmt::format("known, {}: {}\n", counted(count, "time"), printable(known))
                      : fmt::format("remark: {} has set no run aside\n", known_line(known));
  }
  return text + work_text(record.work) + step_coverage_text(record.work.steps) +
         sim::properties_text(record.properties) + excuses_text(record.excused) +
         remarks_text(record.remarks);
}

Untested untested_in(const sim::SweepRecord& record) {
  Untested untested{never_seen(record), judged_faults(record)};
  // A few runs always get past a known failure by luck, as with a kill before the first write.
  std::erase_if(untested.cut_short,
                [](const auto& one) { return 5 * one.second.good >= one.second.total(); });
  for (const auto& [name, one] : untested.cut_short) std::erase(untested.never_seen, name);
  return untested;
}

std::string untested_text(const sim::SweepRecord& record) {
  const auto [names, faults] = untested_in(record);
  std::string cut_short;
  for (const auto& [name, one] : faults) {
    sim::add_to_list(
        cut_short, ", ",
        fmt::format("{} ({} of {})", name, with_commas(one.bad), with_commas(one.total())));
  }
  std::string text;
  if (!names.empty())
    text = fmt::format("not tested, because it happened in no run: {}\n", fmt::join(names, ", "));
  if (cut_short.empty()) return text;
  return text + "not tested, because a known failure follows: " + cut_short + "\n";
}

std::string story_text(const std::string& kind, const sim::FailureStory& story) {
  return fmt::format(
      "\nthe story of seed {}{}: {}\n{}{}", story.seed, story.explain.empty() ? "" : ", shrunk",
      printable(kind), story.text,
      story.explain.empty() ? "" : "to repeat the shrunk run: " + story.explain + "\n");
}

}  // namespace tally::tools
