#include "sim/report/sweep_record.h"

#include <fmt/format.h>
#include <simdjson.h>

#include <algorithm>

#include "core/integers.h"
#include "core/user_text.h"
#include "sim/explain/activity.h"
#include "sim/explain/work_table.h"

namespace tally::sim {
namespace {

namespace dom = simdjson::dom;

// Reads a number from a field of a JSON object. Returns 0 if there is no such field.
uint64_t number_in(const dom::element& object, std::string_view field) {
  uint64_t number = 0;
  if (object[field].get(number) != simdjson::SUCCESS) return 0;
  return number;
}
// Reads a text from a field of a JSON object. Returns an empty text if there is no such field.
std::string text_in(const dom::element& object, std::string_view field) {
  std::string_view text;
  if (object[field].get(text) != simdjson::SUCCESS) return {};
  return std::string(text);
}

// Returns the items of an array in a JSON object, or none if there is no such field.
std::vector<dom::element> items_in(const dom::element& object, std::string_view field) {
  std::vector<dom::element> items;
  if (dom::array array; object[field].get(array) == simdjson::SUCCESS) {
    for (const dom::element item : array) items.push_back(item);
  }
  return items;
}
std::set<std::string> names_in(const dom::element& object, std::string_view field) {
  std::set<std::string> names;
  for (const dom::element& item : items_in(object, field)) {
    if (std::string_view name; item.get(name) == simdjson::SUCCESS) names.emplace(name);
  }
  return names;
}
bool read_range(const dom::element& object, std::string_view field, uint64_t& first,
                uint64_t& last) {
  const std::vector<dom::element> ends = items_in(object, field);
  return ends.size() == 2 && ends[0].get(first) == simdjson::SUCCESS &&
         ends[1].get(last) == simdjson::SUCCESS;
}

// Adds the numbers in an object such as {"crash":3,"pause":1} to `counts`.
void add_counts(const dom::element& summary, std::string_view field,
                std::map<std::string, uint64_t>& counts) {
  dom::object object;
  if (summary[field].get(object) != simdjson::SUCCESS) return;
  for (const auto& [name, value] : object) {
    uint64_t count = 0;
    if (value.get(count) == simdjson::SUCCESS) counts[std::string(name)] += count;
  }
}

void add_work_in(const dom::element& summary, Work& work) {
  for (const WorkTable& table : kWorkTables) {
    dom::object rows;
    if (summary["work"][table.name].get(rows) != simdjson::SUCCESS) continue;
    for (const auto& [name, row] : rows) {
      Attempts& attempts = (work.*table.rows)[std::string(name)];
      for (size_t i = 0; i < kAttemptFields.size(); ++i)
        attempts.*kAttemptFields[i] += number_in(row, table.columns[i]);
    }
  }
  if (dom::element all; summary["work"].get(all) == simdjson::SUCCESS) {
    add_counts(all, "places", work.places);
    work.longest_delay_us = std::max(work.longest_delay_us, number_in(all, "longest_delay_us"));
  }
  dom::object steps;
  if (summary["work"]["steps"].get(steps) != simdjson::SUCCESS) return;
  for (const auto& [name, row] : steps) {
    StepRow& total = work.steps[std::string(name)];
    total.count += number_in(row, "taken");
    add_counts(row, "faults", total.faults);
  }
}

// Only what SweepRecord::add_activity() needs.
std::vector<NodeActivity> activity_in(const dom::element& summary) {
  constexpr size_t kNodesMax = 1000;  // the work grows with their square
  const std::vector<dom::element> items = items_in(summary, "activity");
  std::vector<NodeActivity> nodes(std::min(items.size(), kNodesMax));
  for (size_t i = 0; i < nodes.size(); ++i) {
    std::map<std::string, uint64_t> sent;
    std::map<std::string, uint64_t> refused;
    add_counts(items[i], "sent_bytes", sent);
    add_counts(items[i], "refused", refused);
    for (size_t to = 1; to <= nodes.size(); ++to)
      nodes[i].add_sent_bytes(sent[fmt::format("n{}", to)]);
    for (const auto& [call, count] : refused) nodes[i].add_refused()->set_call(call);
  }
  return nodes;
}

void add_checkers_in(const dom::element& summary, SweepRecord& record) {
  for (const dom::element& item : items_in(summary, "checkers")) {
    for (size_t state = 0; state < std::size(kCheckerStates); ++state) {
      if (kCheckerStates[state] == text_in(item, "state"))
        record.raise_checker(text_in(item, "name"), static_cast<CheckerState>(state));
    }
  }
}

void add_failures_in(const dom::element& line, RunResult::Verdict verdict, SweepRecord& record) {
  FailedRun run;
  run.seed = number_in(line, "seed");
  run.event_count = number_in(line, "events");
  run.verdict = verdict;
  run.kind = to_string(verdict);
  run.message = text_in(line, "reason");
  run.replay = text_in(line, "replay");
  std::vector<dom::element> violations = items_in(line, "also");
  if (dom::element first; line["violation"].get(first) == simdjson::SUCCESS && first.is_object())
    violations.push_back(first);
  if (violations.empty()) record.failures.push_back(run);
  for (const dom::element& violation : violations) {
    run.kind = text_in(violation, "fingerprint");
    run.short_kind = text_in(violation, "case");
    run.message = text_in(violation, "message");
    record.failures.push_back(run);
  }
}

bool read_shard(const dom::element& shard, SweepRecord::Part& part) {
  return part.read_shard(text_in(shard, "part")) &&
         read_range(shard, "of", part.whole_first_seed, part.whole_last_seed);
}

// This and the next function return an error message, or an empty string on success.
std::string add_part(const dom::element& swept, std::string_view file, SweepRecord& record) {
  SweepRecord::Part part{.flags = text_in(swept, "flags"),
                         .folder = text_in(swept, "folder"),
                         .file = std::string(file)};
  if (!read_range(swept, "range", part.first_seed, part.last_seed))
    return "the range of seeds is not valid";
  dom::element shard;
  if (swept["shard"].get(shard) == simdjson::SUCCESS && !shard.is_null() &&
      !read_shard(shard, part)) {
    return "the shard is not valid";
  }
  for (const SweepRecord::Part& other : record.parts) {
    const uint64_t first = std::max(part.first_seed, other.first_seed);
    if (part.flags == other.flags && first <= std::min(part.last_seed, other.last_seed)) {
      return fmt::format("{} also contains seed {}, which would count twice", other.file, first);
    }
  }
  record.parts.push_back(part);
  return {};
}

std::string add_summary(const dom::element& line, std::string_view file, SweepRecord& record) {
  const std::pair<const char*, uint64_t*> sums[] = {
      {"seeds", &record.seed_count},
      {"events", &record.event_count},
      {"cpu_ns", &record.cpu_ns},
      {"raft_runs", &record.raft_run_count},
      {"raft_cpu_ns", &record.raft_cpu_ns},
      {"answers", &record.answer_count},
      {"answers_judged", &record.judged_answer_count}};
  for (const auto& [field, sum] : sums) *sum += number_in(line, field);
  for (const auto& [verdict, key] : kVerdictKeys) record.verdicts[verdict] += number_in(line, key);
  record.wall_ns = std::max(record.wall_ns, number_in(line, "wall_ns"));
  record.add_outage(number_in(line, "without_service_ns"), number_in(line, "without_service_seed"));
  if (bool yes = false; line["interrupted"].get(yes) == simdjson::SUCCESS)
    record.is_interrupted |= yes;
  add_counts(line, "seen", record.seen);
  add_counts(line, "coincided", record.coincided);
  add_counts(line, "excused", record.excused);
  add_counts(line, "remarks", record.remarks);
  add_counts(line, "known", record.known);
  add_work_in(line, record.work);
  add_checkers_in(line, record);
  record.add_activity(activity_in(line));
  record.shortfalls.merge(names_in(line, "shortfalls"));
  if (number_in(line, "seeds") == 0) record.shortfalls.emplace(kNoSeedFinished);
  for (const std::string& name : names_in(line, "never_seen")) record.seen.try_emplace(name, 0);
  record.fail_without_faults.merge(names_in(line, "fail_without_faults"));
  record.required.merge(names_in(line, "required"));
  for (const dom::element& item : items_in(line, "properties")) {
    Property property;
    property.set_message(text_in(item, "message"));
    for (int number = Property::Kind_MIN; number <= Property::Kind_MAX; ++number) {
      const auto kind = static_cast<Property::Kind>(number);
      if (kind_name(kind) == text_in(item, "kind")) property.set_kind(kind);
    }
    property.set_true_runs(number_in(item, "true_runs"));
    property.set_false_runs(number_in(item, "false_runs"));
    add_property(property, record.properties);
  }
  for (const dom::element& item : items_in(line, "stories")) {
    const FailureStory story{number_in(item, "seed"), text_in(item, "story"),
                             text_in(item, "explain")};
    FailureStory& best =
        record.stories.try_emplace(text_in(item, "fingerprint"), story).first->second;
    if (std::pair(story.explain.empty(), story.text.size()) <
        std::pair(best.explain.empty(), best.text.size()))
      best = story;
  }
  dom::element swept;
  return line["swept"].get(swept) == simdjson::SUCCESS ? add_part(swept, file, record) : "";
}

}  // namespace

bool SweepRecord::Part::read_shard(const std::string& text) {
  const size_t slash = text.find('/');
  return slash != text.npos && read_integer(text.substr(0, slash), shard) &&
         read_integer(text.substr(slash + 1), shard_count) && shard >= 1 && shard <= shard_count;
}

void SweepRecord::add_outage(uint64_t length_ns, uint64_t seed) {
  if (length_ns < outage_ns || (length_ns == outage_ns && seed > outage_seed)) return;
  outage_ns = length_ns;
  outage_seed = seed;
}

void SweepRecord::raise_checker(std::string_view name, CheckerState state) {
  CheckerState& kept = checkers[std::string(name)];
  kept = std::max(kept, state);
}

void SweepRecord::add_activity(const std::vector<NodeActivity>& nodes) {
  if (const std::string names = isolated_nodes_text(nodes); !names.empty())
    isolated_nodes.insert(names);
  for (const NodeActivity& node : nodes) {
    for (const auto& refusal : node.refused()) refused_calls.insert(refusal.call());
  }
}

Json SweepRecord::checkers_json() const {
  Json all = Json::array();
  for (const auto& [name, state] : checkers)
    all.push(Json::object({{"name", name}, {"state", kCheckerStates[static_cast<size_t>(state)]}}));
  return all;
}

uint64_t SweepRecord::known_count() const {
  uint64_t sum = 0;
  for (const auto& [text, count] : known) sum += count;
  return sum;
}

uint64_t SweepRecord::verdict_count() const {
  uint64_t sum = known_count();
  for (const auto& [verdict, count] : verdicts) sum += count;
  return sum;
}

std::vector<FailureKind> kinds_of(const SweepRecord& record) {
  std::map<std::string, FailureKind> by_name;
  for (const FailedRun& run : record.failures) by_name[run.kind].push_back(&run);
  std::vector<FailureKind> kinds;
  for (auto& [name, runs] : by_name) {
    std::ranges::sort(runs, {},
                      [](const FailedRun* run) { return std::pair(run->event_count, run->seed); });
    kinds.push_back(std::move(runs));
  }
  std::ranges::stable_sort(kinds, std::greater(), [&](const FailureKind& runs) {
    return always_fails(record, runs) ? 0 : runs.size();
  });
  return kinds;
}

std::string read_sweep(std::string_view text, std::string_view name, SweepRecord& record) {
  dom::parser parser;
  size_t number = 0;
  bool has_summary = false;
  while (!text.empty()) {
    const size_t end = std::min(text.find('\n'), text.size());
    const std::string line(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
    ++number;
    if (line.find_first_not_of(" \t\r") == std::string::npos) continue;
    dom::element object;
    const simdjson::error_code code = parser.parse(line).get(object);
    if (code != simdjson::SUCCESS || !object.is_object()) {
      return fmt::format(
          "{}:{}: this line is not a JSON object; expected the output of `tallysim sweep --json`",
          name, number);
    }
    uint64_t seed_count = 0;
    if (object["seeds"].get(seed_count) == simdjson::SUCCESS) {
      const std::string error = add_summary(object, name, record);
      if (!error.empty()) return fmt::format("{}:{}: {}", name, number, error);
      has_summary = true;
    } else if (const std::string word = text_in(object, "verdict"); !word.empty()) {
      const std::optional<RunResult::Verdict> verdict = verdict_named(word);
      if (!verdict) return fmt::format("{}:{}: {} is no verdict", name, number, excerpt(word));
      if (verdict != RunResult::Verdict::kOk) add_failures_in(object, *verdict, record);
    }
  }
  if (has_summary) return {};
  return fmt::format(
      "{}: the summary of the sweep is missing. Did it run with --json, and did it finish?", name);
}

}  // namespace tally::sim
