#include "sim/programs/list_append.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "core/user_text.h"
#include "sim/checker/transactions.h"

namespace tally::sim {
namespace {

bool lacks_an_append(const Programs& programs) {
  std::map<std::string, std::map<std::string, const ClientCall*>> appends;  // by key and item
  for (const ClientCall& call : programs.history) {
    if (!call.is_answered()) continue;
    const bool is_last = std::cmp_equal(call.client, programs.env.params.workload().clients());
    for (const ListStep& step : is_last ? list_steps_of(call) : list_steps_in(call.request)) {
      if (step.item) appends[step.key][*step.item] = &call;
      if (step.item || !is_last) continue;
      for (const auto& [item, by] : appends[step.key]) {
        if (by->is_answered_before(call) && std::ranges::count(step.list, item) == 0) return true;
      }
    }
  }
  return false;
}

}  // namespace

std::vector<ListStep> list_steps_in(const std::string& request) {
  const std::vector<std::string> words = words_in(request);
  if (words.empty() || words[0] != "txn") return {};
  std::vector<ListStep> steps;
  for (size_t at = 1; at < words.size();) {
    const size_t size = words[at] == "append" ? 3 : 2;
    if ((size == 2 && words[at] != "read") || at + size > words.size()) return {};
    steps.push_back({words[at + 1]});
    at += size;
    if (size == 2) continue;
    if (std::to_string(whole_number_in(words[at - 1]).value_or(0)) != words[at - 1]) return {};
    steps.back().item = words[at - 1];
  }
  return steps;
}

bool fill_in_lists(const std::string& answer, std::vector<ListStep>& steps) {
  std::string text = answer == "ok" ? "" : answer;
  std::ranges::replace_if(
      text, [](char c) { return c == ',' || c == '"' || c == '\''; }, ' ');
  std::string_view rest = trimmed(text);
  for (ListStep& step : steps) {
    if (step.item) continue;
    const size_t end = rest.find(']');
    if (!rest.starts_with('[') || end == rest.npos) return false;
    step.list = words_in(std::string(rest.substr(1, end - 1)));
    rest = trimmed(rest.substr(end + 1));
  }
  return rest.empty();
}

std::vector<ListStep> list_steps_of(const ClientCall& call) {
  std::vector<ListStep> steps = list_steps_in(call.request);
  if (call.is_answered()) fill_in_lists(call.answer(), steps);
  return steps;
}

// Each length is as likely as the others, except that one step shows little.
std::vector<RequestTemplate> transaction_templates() {
  std::vector<RequestTemplate> all;
  for (uint32_t size = 1; size <= 4; ++size) {
    for (uint32_t appends = 0; appends < 1U << size; ++appends) {
      all.push_back({"txn", std::min(4, 16 >> size), /*is_read=*/appends == 0});
      for (uint32_t step = 0; step < size; ++step)
        all.back().text += (appends >> step & 1) != 0 ? " append {key} {unique}" : " read {key}";
    }
  }
  return all;
}

void report_anomaly(Programs& programs, const Finding& finding, const Cycle& cycle,
                    RunResult& result) {
  programs.report({finding});
  const std::optional<Violation>& violation = programs.oracles.violation();
  if (violation && violation->clause == finding.clause) result.cycle = cycle;
}

void judge_isolation(Programs& programs, RunResult& result) {
  TransactionHistory history;
  for (const ClientCall& call : programs.history) {
    history.all.push_back(
        {call.client, call.status, call.invoke_time, call.return_time.value_or(0)});
    for (const auto& [key, item, list] : list_steps_of(call)) {
      Transaction::Step step{history.words.number_of(key), item.has_value(),
                             item ? history.words.number_of(*item) : 0};
      for (const std::string& one : list) step.list.push_back(history.words.number_of(one));
      history.all.back().steps.push_back(std::move(step));
    }
  }
  const IsolationResult found = check_isolation(history, {.isolation = programs.setup.isolation});
  if (found.repeater) {
    return programs.oracles.give_up("each item of a list must be unique, but this repeats one: " +
                                    programs.history[*found.repeater].request);
  }
  if (!found.doubt.empty()) programs.doubt = "the appends that no read shows have too many orders";
  for (const Anomaly& anomaly : found.anomalies) {
    Finding finding{Oracle::kIsolation, anomaly.name, anomaly.summary, anomaly.transactions,
                    /*quotes_calls=*/true};
    for (size_t number = 0; const size_t index : anomaly.transactions) {
      const ClientCall& call = programs.history[index];
      finding.message += fmt::format(". T{} is client {}'s {} ({} to {} ms)", ++number, call.client,
                                     history.text_of(index), ms_text(call.invoke_time),
                                     ms_text(programs.end_of(call).time_since_epoch().count()));
    }
    for (const CycleLink& link : anomaly.cycle) finding.message += ". " + link.reason;
    report_anomaly(programs, finding, anomaly.cycle, result);
  }
  if (found.anomalies.empty() && lacks_an_append(programs)) {
    ++programs.remarks
          ["the last reads lack an acknowledged append, which only strict-serializable forbids"];
  }
}

}  // namespace tally::sim
