#include "sim/explain/work_table.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/explain/activity.h"
#include "sim/explain/plain_words.h"
#include "sim/plan/risks.h"
#include "sim/world/narrator.h"

namespace tally::sim {

void add_work(const Work& work, Work& sum) {
  for (const WorkTable& table : kWorkTables) {
    for (const auto& [name, attempts] : work.*table.rows) (sum.*table.rows)[name].add(attempts);
  }
  for (const auto& [name, row] : work.steps) {
    StepRow& total = sum.steps[name];
    total.count += row.count;
    for (const auto& [kind, count] : row.faults) total.faults[kind] += count;
  }
  for (const auto& [place, count] : work.places) sum.places[place] += count;
  sum.longest_delay_us = std::max(sum.longest_delay_us, work.longest_delay_us);
}

std::vector<std::string> neglected_requests(const Work& work) {
  constexpr uint64_t kAttemptCountMin = 10;  // fewer may all meet faults
  std::vector<std::string> reasons;
  for (const auto& [kind, attempts] : work.requests) {
    if (attempts.total() < kAttemptCountMin || 20 * attempts.good >= attempts.total()) continue;
    reasons.push_back(
        fmt::format("less than 5 % of the requests {} are answered before healing", excerpt(kind)));
  }
  return reasons;
}

std::vector<std::string> neglected_faults(const Work& work) {
  constexpr uint64_t kAttemptCountMin = 3;
  std::vector<std::string> reasons;
  for (const auto& [name, attempts] : work.actions) {
    if (attempts.total() < kAttemptCountMin || attempts.good > 0) continue;
    reasons.push_back(fmt::format("the action {} never succeeds", excerpt(name)));
  }
  for (const auto& [name, attempts] : work.commands) {
    // Other commands may well run until they are killed.
    if (name.find("/finally_") != name.npos && attempts.unfinished > 0 &&
        attempts.unfinished == attempts.total())
      reasons.push_back(
          fmt::format("{} never runs, because other commands do not end", excerpt(name)));
  }
  const auto has_fired = [](const auto& row) { return row.second.good > 0; };
  if (!work.faults.empty() && std::ranges::none_of(work.faults, has_fired)) {
    reasons.emplace_back("no fault has had an effect");
  }
  return reasons;
}

std::vector<std::string> neglected_checks(const Work& work) {
  constexpr uint64_t kAttemptCountMin = 20;  // fewer may all meet faults
  std::vector<std::string> reasons;
  for (const auto& [name, attempts] : work.checks) {
    if (attempts.total() == 0) reasons.push_back("while faults act, it has no " + printable(name));
    if (attempts.total() < kAttemptCountMin || 200 * attempts.good >= attempts.total()) continue;
    reasons.push_back(fmt::format(
        "while faults act, {} give {} {}", counted(attempts.total(), "request"),
        attempts.good == 0 ? "no" : "only " + with_commas(attempts.good), printable(name)));
  }
  return reasons;
}

std::string work_text(const Work& work) {
  std::string text;
  for (const WorkTable& table : kWorkTables) {
    if (table.columns.back().empty() || (work.*table.rows).empty()) continue;
    std::vector<std::vector<std::string>> rows = {{std::string(table.name)}};
    rows[0].insert(rows[0].end(), table.columns.begin(), table.columns.end());
    for (const auto& [name, one] : work.*table.rows) {
      rows.push_back({printable(name), with_commas(one.good), with_commas(one.bad),
                      with_commas(one.unfinished)});
    }
    text += aligned_table(rows);
  }
  std::string checked;
  for (const auto& [name, one] : work.checks)
    add_to_list(checked, ", ", printable(name) + " " + with_commas(one.good));
  if (!checked.empty()) text += "checked: " + checked + "\n";
  if (!work.places.empty()) {
    const auto is_tried = [](const auto& place) { return place.second > 0; };
    text += fmt::format(
        "threads were seen at {} with a lock or an atomic instruction, and delayed at {}\n",
        counted(work.places.size(), "place"),
        with_commas(std::ranges::count_if(work.places, is_tried)));
  }
  std::string idle;
  for (const auto& [kind, one] : work.faults) {
    if (one.bad > 0)
      add_to_list(idle, ", ",
                  fmt::format("{} of {} x {}", one.bad, one.total(), printable(fault_words(kind))));
  }
  return idle.empty() ? text : text + "faults that had no effect: " + idle + "\n";
}

std::string step_coverage_text(const StepTable& steps) {
  constexpr size_t kNamedMax = 20;
  if (steps.empty()) return {};
  std::map<std::string, uint64_t> met;
  // The verbs take turns, so that the many lines of a log hide no call on the disk.
  std::map<std::string, uint64_t> verb_counts;
  std::multimap<uint64_t, std::string> missed;
  for (const auto& [name, row] : steps) {
    for (const auto& [kind, count] : row.faults) ++met[kind];
    if (row.faults.empty()) missed.emplace(verb_counts[name.substr(0, name.find(' '))]++, name);
  }
  std::string shares;
  for (const auto& [kind, count] : met) {
    const uint64_t percent = 100 * count / steps.size();
    add_to_list(
        shares, ", ",
        fmt::format("{} {} %", printable(kind), percent > 0 ? std::to_string(percent) : "<1"));
  }
  std::string text =
      fmt::format("{} of {} met a fault{}{}\n", with_commas(steps.size() - missed.size()),
                  counted(steps.size(), "step"), shares.empty() ? "" : ": ", shares);
  if (missed.empty()) return text;
  std::set<std::string> named;
  for (const auto& [rank, name] : missed) {
    const Risk* risk = find_risk(name);
    if (named.size() < kNamedMax) named.emplace(risk != nullptr ? risk->text : name);
  }
  text += printable(fmt::format("steps that met none: {}", fmt::join(named, "; ")));
  if (named.size() == missed.size()) return text + "\n";
  return text + fmt::format("; and {} more, which --json lists\n",
                            with_commas(missed.size() - named.size()));
}

Json work_json(const Work& work) {
  Json all = Json::object();
  for (const WorkTable& table : kWorkTables) {
    if (table.rows == &Work::commands && work.commands.empty()) continue;
    Json rows = Json::object();
    for (const auto& [name, attempts] : work.*table.rows) {
      Json row = Json::object();
      for (size_t i = 0; i < table.columns.size() && !table.columns[i].empty(); ++i) {
        row.add(table.columns[i], attempts.*kAttemptFields[i]);
      }
      rows.add(name, row);
    }
    all.add(table.name, rows);
  }
  Json steps = Json::object();
  for (const auto& [name, row] : work.steps)
    steps.add(name, Json::object({{"taken", row.count}, {"faults", Json::object_of(row.faults)}}));
  if (work.longest_delay_us > 0) all.add("longest_delay_us", work.longest_delay_us);
  return all.add("steps", steps).add("places", Json::object_of(work.places));
}

}  // namespace tally::sim
