#include "sim/replay/work_table.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/replay/activity.h"
#include "sim/world/narrator.h"

namespace tally::sim {

void add_work(const Work& work, Work& sum) {
  for (const WorkTable& table : kWorkTables) {
    for (const auto& [name, attempts] : work.*table.rows) (sum.*table.rows)[name].add(attempts);
  }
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
  const auto has_fired = [](const auto& row) { return row.second.good > 0; };
  if (!work.faults.empty() && std::ranges::none_of(work.faults, has_fired)) {
    reasons.emplace_back("no fault has had an effect");
  }
  return reasons;
}

std::string work_text(const Work& work) {
  std::string text;
  for (const WorkTable& table : kWorkTables) {
    if (table.rows == &Work::faults || (work.*table.rows).empty()) continue;
    std::vector<std::vector<std::string>> rows = {{std::string(table.name)}};
    rows[0].insert(rows[0].end(), table.columns.begin(), table.columns.end());
    for (const auto& [name, one] : work.*table.rows) {
      rows.push_back({printable(name), with_commas(one.good), with_commas(one.bad),
                      with_commas(one.unfinished)});
    }
    text += aligned_table(rows);
  }
  std::string idle;
  for (const auto& [kind, one] : work.faults) {
    if (one.bad > 0)
      add_to_list(idle, ", ", fmt::format("{} of {} x {}", one.bad, one.total(), printable(kind)));
  }
  return idle.empty() ? text : text + "faults that no program has noticed: " + idle + "\n";
}

Json work_json(const Work& work) {
  Json all = Json::object();
  for (const WorkTable& table : kWorkTables) {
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
  return all;
}

}  // namespace tally::sim
