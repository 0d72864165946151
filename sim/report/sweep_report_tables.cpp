#include "sim/report/sweep_report_tables.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <map>
#include <set>
#include <vector>

#include "core/text.h"
#include "sim/explain/plain_words.h"
#include "sim/explain/work_table.h"
#include "sim/page/bounded_html.h"
#include "sim/plan/oracle_list.h"
#include "sim/plan/plan.h"

namespace tally::sim {
namespace {

// The rows of a table whose first column is a state.
class StateRows {
 public:
  void add(CheckerState state, const std::string& cells) {
    const char* style = state == CheckerState::kFailed   ? "bad"
                        : state == CheckerState::kPassed ? "good"
                        : state == CheckerState::kKnown  ? "aside"
                                                         : "unsure";
    // The worst come first, and those that have passed last.
    rows_.emplace(state == CheckerState::kPassed ? 1 : -static_cast<int>(state),
                  fmt::format(R"(<tr><td><span class="state {}">{}</span>{})", style,
                              kCheckerStates[static_cast<size_t>(state)], cells));
  }
  std::string table(const std::string& heads, size_t bytes_max) const {
    HtmlList list(bytes_max);
    for (const auto& [rank, row] : rows_) list.add(row);
    return list.table("states", "<th>state" + heads);
  }

 private:
  std::multimap<int, std::string> rows_;
};

bool judges_history(Oracle oracle) {
  return oracle == Oracle::kLinearizability || oracle == Oracle::kLog || oracle == Oracle::kWatch ||
         oracle == Oracle::kIsolation || oracle == Oracle::kEventualConsistency;
}

std::string oracle_table(const SweepRecord& record) {
  const bool has_empty_histories = !neglected_checks(record.work).empty();
  StateRows rows;
  for (auto [name, state] : record.checkers) {
    const std::optional<Oracle> oracle = oracle_named(name);
    if (state == CheckerState::kPassed && oracle && judges_history(*oracle) && has_empty_histories)
      state = CheckerState::kInconclusive;
    rows.add(state, fmt::format("<th>{}<td>{}", html_text(name),
                                html_text(oracle ? description_of(*oracle).rule : "")));
  }
  return rows.table("<th>checker<th>rule", 20'000);
}

std::string assertion_table(const SweepRecord& record) {
  std::set<std::string_view> failed;
  for (const FailedRun& run : record.failures) failed.insert(run.kind);
  StateRows rows;
  for (const auto& [key, one] : record.properties) {
    const std::string kind = fingerprint(Violation{Oracle::kAssertion, one.message(), {}});
    const auto sets_aside = [&](const auto& known) { return kind.find(known.first) != kind.npos; };
    const bool is_excused =
        !failed.contains(kind) && (failed.empty() || std::ranges::any_of(record.known, sets_aside));
    CheckerState state = CheckerState::kNeverExercised;
    if (state_of(one) == PropertyState::kHeld) state = CheckerState::kPassed;
    if (state_of(one) == PropertyState::kFailed)
      state = is_excused ? CheckerState::kKnown : CheckerState::kFailed;
    rows.add(state,
             fmt::format("<td>{}: {}<td>{}<td>{}", kind_name(one.kind()), html_text(one.message()),
                         with_commas(one.true_runs()), with_commas(one.false_runs())));
  }
  return rows.table("<th>assertion<th>runs true<th>runs false", 150'000);
}

std::string counted_item(uint64_t count, std::string_view text) {
  return fmt::format("<li><b>{}</b> {}</li>", with_commas(count), html_text(text, 2000));
}

std::string gap_group(std::string_view title, const HtmlList& items, const char* style = "") {
  return items.between(fmt::format(R"(<div class="gap"><h3>{}</h3><ul class="{}">)", title, style),
                       "</ul></div>");
}

// The colour grows with the logarithm, because a single hit must stay visible beside a million.
std::string heat_cell(uint64_t count, const std::string& title = {}) {
  if (count == 0) return "<td>";
  return fmt::format(
      R"(<td{} style="--heat:{}">{})", title.empty() ? "" : " title=\"" + title + "\"",
      std::min<uint64_t>(static_cast<uint64_t>(std::bit_width(count)), 16), with_commas(count));
}

std::string upright_head(const std::string& fault) {
  return "<th><span>" + html_text(fault_words(fault), 100) + "</span>";
}

std::string pair_table(const SweepRecord& record) {
  if (record.coincided.empty()) return {};
  const AttemptsByName faults = fault_counts(record);
  std::vector<std::string> kinds;
  std::string heads = "<th>";
  HtmlList rows(200'000);
  for (int kind = FaultKind_MIN; kind <= FaultKind_MAX; ++kind) {
    const std::string name = fault_name(static_cast<FaultKind>(kind));
    if (!faults.contains(name) || faults.at(name).good == 0) continue;
    kinds.push_back(name);
    heads += upright_head(name);
    std::string row = "<tr><th>" + fault_words(name);
    for (const std::string& other : kinds) {
      const auto found = record.coincided.find(fmt::format("{}+{}", other, name));
      row += heat_cell(found == record.coincided.end() ? 0 : found->second,
                       fault_words(other) + " and " + fault_words(name));
    }
    rows.add(row);
  }
  return "<p class=\"note\">Each cell counts the runs in which both faults were active at once. "
         "An empty cell means that they were never tested together.</p>" +
         rows.table("matrix pairs", heads);
}

}  // namespace

AttemptsByName fault_counts(const SweepRecord& record) {
  if (!record.work.faults.empty()) return record.work.faults;
  AttemptsByName faults;
  for (int kind = FaultKind_MIN; kind <= FaultKind_MAX; ++kind) {
    const std::string name = fault_name(static_cast<FaultKind>(kind));
    const auto seen = record.seen.find("fault_" + name);
    if (seen != record.seen.end() && seen->second > 0) faults[name].good = seen->second;
  }
  return faults;
}

std::string checkers_html(const SweepRecord& record) {
  std::string html = oracle_table(record);
  if (record.checkers.empty() && record.seed_count > 0)
    html += "<p class=\"note\">These results do not say which checkers have passed.</p>";
  return html + assertion_table(record);
}

std::string gaps_html(const SweepRecord& record) {
  constexpr size_t kGroupBytesMax = 20'000;
  HtmlList known(kGroupBytesMax);
  for (const auto& [text, count] : record.known) known.add(counted_item(count, text));
  HtmlList never(kGroupBytesMax);
  HtmlList idle(kGroupBytesMax);
  HtmlList cut_short(kGroupBytesMax);
  std::set<std::string> begun;
  for (const auto& [kind, one] : record.work.faults) {
    begun.insert("fault_" + kind);
    const auto share = [words = fault_words(kind)](uint64_t part, uint64_t all) {
      return counted_item(part, fmt::format("of {}: {}", with_commas(all), words));
    };
    if (one.bad > 0) idle.add(share(one.bad, one.total()));
    const auto judged = record.seen.find("fault_" + kind);
    if (!record.known.empty() && judged != record.seen.end() && judged->second < one.good)
      cut_short.add(share(one.good - judged->second, one.good));
  }
  for (const auto& [name, count] : record.seen) {
    if (count > 0 || begun.contains(name)) continue;
    never.add(fmt::format(R"(<li title="{}">{}{}</li>)", html_text(name),
                          html_text(seen_words(name)),
                          record.required.contains(name) ? " <b>(required)</b>" : ""));
  }
  HtmlList excused(kGroupBytesMax);
  for (const auto& [reason, count] : record.excused)
    excused.add(counted_item(count, excuse_words(reason)));
  HtmlList remarks;
  for (const auto& [text, count] : record.remarks) remarks.add(counted_item(count, text));
  HtmlList isolated(kGroupBytesMax);
  for (const std::string& names : record.isolated_nodes) isolated.add("<li>" + html_text(names));
  HtmlList refused(kGroupBytesMax);
  for (const std::string& call : record.refused_calls) refused.add("<li>" + html_text(call));
  HtmlList missed;
  const auto add_missed = [&](const auto& all, const auto& is_missed, const char* words) {
    const auto count = static_cast<uint64_t>(std::ranges::count_if(all, is_missed));
    if (count > 0)
      missed.add(counted_item(count, fmt::format("of {} {}", with_commas(all.size()), words)));
  };
  add_missed(
      record.work.steps, [](const auto& step) { return step.second.faults.empty(); },
      "steps had no fault");
  add_missed(
      record.work.places, [](const auto& place) { return place.second == 0; },
      "places with a lock or an atomic instruction had no thread delay");
  const std::string html =
      gap_group("Runs set aside as known failures", known, "times") +
      gap_group("Faults that a known failure followed", cut_short) +
      gap_group("Happened in no run", never, "names") +
      gap_group("Faults without an effect", idle) + gap_group("Not hit", missed) +
      gap_group("Nodes that talk to no other", isolated) +
      gap_group("System calls refused", refused) +
      gap_group("Declined or excused", excused, "times") + gap_group("Remarks", remarks, "times");
  return html.empty() ? "" : "<div class=\"card\">" + html + "</div>";
}

std::string work_html(const SweepRecord& record) {
  std::string tables;
  for (const WorkTable& table : kWorkTables) {
    if (table.rows == &Work::faults) continue;
    const size_t column_count = table.columns.back().empty() ? 2 : 3;
    std::string heads = fmt::format("<th>{}", table.name);
    for (size_t i = 0; i < column_count; ++i) heads += fmt::format("<th>{}", table.columns[i]);
    HtmlList rows(20'000);
    for (const auto& [name, one] : record.work.*table.rows) {
      std::string row = "<tr><td>" + html_text(name);
      for (size_t i = 0; i < column_count; ++i) row += "<td>" + with_commas(one.*kAttemptFields[i]);
      rows.add(row);
    }
    tables += rows.table("numbers", heads);
  }
  HtmlList faults(10'000);
  for (const auto& [kind, one] : fault_counts(record)) {
    if (one.good > 0) faults.add(counted_item(one.good, fault_words(kind)));
  }
  return (tables.empty() ? "" : "<div class=\"beside\">" + tables + "</div>") +
         faults.between(R"(<div class="card"><h3>faults</h3><ul class="events">)", "</ul></div>");
}

std::string steps_html(const SweepRecord& record) {
  std::set<std::string> kinds;
  // The many lines of a log must not crowd out the calls on the disk.
  std::vector<const StepTable::value_type*> steps;
  for (const auto& step : record.work.steps) {
    steps.push_back(&step);
    for (const auto& [kind, count] : step.second.faults) {
      if (std::ssize(kinds) < FaultKind_ARRAYSIZE) kinds.insert(kind);
    }
  }
  if (steps.empty()) return {};
  std::stable_partition(steps.begin(), steps.end(),
                        [](auto* step) { return !step->first.starts_with("print"); });
  std::string heads = "<th>step<th>taken";
  for (const std::string& kind : kinds) heads += upright_head(kind);
  HtmlList hit(250'000);
  HtmlList missed(80'000);
  uint64_t missed_count = 0;
  for (const auto* step : steps) {
    const auto& [name, one] = *step;
    // A step of one word is a note. Scenarios need its name.
    std::string row =
        name.find(' ') == name.npos
            ? fmt::format(R"(<tr><th title="{}">{})", html_text(name), html_text(seen_words(name)))
            : "<tr><th>" + html_text(name);
    row += fmt::format("<td>{}", with_commas(one.count));
    if (one.faults.empty()) {
      ++missed_count;
      missed.add(row);
      continue;
    }
    for (const std::string& kind : kinds)
      row += heat_cell(one.faults.contains(kind) ? one.faults.at(kind) : 0);
    hit.add(row);
  }
  return "<p class=\"note\">A step is something that a node does, such as an fsync. Each cell "
         "counts the faults that began at the step.</p>" +
         hit.table("matrix steps", heads) +
         html_fold(counted(missed_count, "step") + " had no fault",
                   missed.table("numbers steps", "<th>step<th>taken"));
}

std::string coverage_html(const SweepRecord& record) {
  std::multimap<uint64_t, std::string> seen;
  for (const auto& [name, count] : record.seen) {
    if (count > 0) seen.emplace(count, name);
  }
  HtmlList events;
  for (const auto& [count, name] : seen) events.add(counted_item(count, seen_words(name)));
  return html_fold("Which faults were active at the same time", pair_table(record)) +
         html_fold("What happened, the rarest first",
                   events.between(R"(<div class="card"><ul class="events">)", "</ul></div>"));
}

}  // namespace tally::sim
