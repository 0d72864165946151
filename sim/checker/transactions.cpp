#include "sim/checker/transactions.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>

#include "core/text.h"
#include "sim/checker/cell.h"
#include "sim/checker/transaction_graph.h"

namespace tally::sim {
namespace {

using checker::Dependency;

// `first` and `second` are the names of its two transactions.
std::string reason_for(const TransactionHistory& history, const Dependency& one,
                       const std::string& first, const std::string& second) {
  if (one.kind == Dependency::kRealTime)
    return fmt::format("{} had ended when {} began", first, second);
  const Transaction::Step& early = history.all[one.from.node].steps[one.from.step];
  const Transaction::Step& late = history.all[one.to.node].steps[one.to.step];
  const std::string key = history.words.text_of(early.key);
  const std::string item = history.words.text_of(early.item);
  const std::string next = history.words.text_of(late.item);
  switch (one.kind) {
    case Dependency::kWriteRead:
      return fmt::format("{} read the {} that {} appended to the list {}", second, item, first,
                         key);
    case Dependency::kReadWrite:
      return fmt::format("{} read the list {} without the {} that {} appended", first, key, next,
                         second);
    case Dependency::kUnseenWrite:
      return fmt::format("the longest read of the list {} has {}'s {}, but not {}'s {}", key, first,
                         item, second, next);
    case Dependency::kAssumedWrite:
      return fmt::format(
          "both appended to the list {}; no read shows their order, but every choice gives a cycle",
          key);
    default:
      return fmt::format("in the list {}, {}'s {} comes right before {}'s {}", key, first, item,
                         second, next);
  }
}

Anomaly anomaly_of(const TransactionHistory& history, checker::Dependencies cycle) {
  std::rotate(cycle.begin(),
              std::ranges::min_element(cycle, {}, [](const auto& one) { return one.from.node; }),
              cycle.end());
  Anomaly anomaly{
      checker::name_of_cycle(cycle), fmt::format("a cycle of {} transactions", cycle.size()), {}};
  for (size_t i = 0; i < cycle.size(); ++i) {
    const Dependency& one = cycle[i];
    const std::string first = fmt::format("T{}", i + 1);
    const std::string second = fmt::format("T{}", (i + 1) % cycle.size() + 1);
    anomaly.transactions.push_back(one.from.node);
    anomaly.cycle.push_back({history.text_of(one.from.node),
                             one.kind == Dependency::kRealTime    ? "rt"
                             : one.kind == Dependency::kReadWrite ? "rw"
                             : one.kind == Dependency::kWriteRead ? "wr"
                                                                  : "ww",
                             fmt::format("{} comes before {}, because {}", first, second,
                                         reason_for(history, one, first, second))});
  }
  return anomaly;
}

}  // namespace

std::optional<Isolation> isolation_named(std::string_view name) {
  const auto found = std::ranges::find(kIsolationNames, name);
  if (found == kIsolationNames.end()) return std::nullopt;
  return static_cast<Isolation>(found - kIsolationNames.begin());
}

uint32_t WordTable::number_of(const std::string& word) {
  uint32_t number = 0;
  const char* end = word.data() + word.size();
  const auto [stop, code] = std::from_chars(word.data(), end, number);
  if (code == std::errc() && stop == end && number < kFirstText && word[0] != '0') return number;
  const auto [known, is_new] =
      numbers_.try_emplace(word, kFirstText + static_cast<uint32_t>(texts_.size()));
  if (is_new) texts_.push_back(word);
  return known->second;
}

std::string WordTable::text_of(uint32_t number) const {
  if (number < kFirstText) return std::to_string(number);
  return printable(checker::abridged(texts_[number - kFirstText]));
}

std::string TransactionHistory::list_text(std::span<const uint32_t> list) const {
  constexpr size_t kShownMax = 6;
  std::string text = list.size() > kShownMax ? "..." : "";
  for (const uint32_t item : list.last(std::min(list.size(), kShownMax)))
    text.append(text.empty() ? "" : " ").append(words.text_of(item));
  return "[" + text + "]";
}

std::string TransactionHistory::text_of(size_t index) const {
  constexpr size_t kBytesMax = 600;
  const Transaction& one = all[index];
  std::string text;
  for (const Transaction::Step& step : one.steps) {
    if (text.size() > kBytesMax) {
      text += ", ...";
      break;
    }
    if (!text.empty()) text += ", ";
    text += (step.is_append ? "append " : "read ") + words.text_of(step.key);
    if (step.is_append) text += " " + words.text_of(step.item);
    if (!step.is_append && one.is_ok()) text += " → " + list_text(step.list);
  }
  if (one.is_ok()) return text;
  return text + (one.status == Call::Status::kFailed ? " (failed)" : " (no answer)");
}

IsolationResult check_isolation(const TransactionHistory& history, const CheckOptions& options) {
  IsolationResult result;
  checker::TransactionGraph graph = checker::infer_dependencies(history, options, result);
  if (result.repeater) return result;
  std::vector<checker::Dependencies> cycles = checker::forbidden_cycles(graph, options.isolation);
  if (options.isolation == Isolation::kSnapshot && cycles.empty() && result.anomalies.empty()) {
    const std::optional<checker::Dependencies> assumed =
        checker::order_unseen_appends(graph, options.budget);
    if (!assumed) {
      result.doubt =
          "the appends that no read shows have too many orders; end the history with a read of "
          "each list, or raise --budget";
    } else if (!assumed->empty()) {
      graph.dependencies.insert(graph.dependencies.end(), assumed->begin(), assumed->end());
      cycles = checker::forbidden_cycles(graph, options.isolation);
      cycles.resize(1);
    }
  }
  for (checker::Dependencies& cycle : cycles)
    result.anomalies.push_back(anomaly_of(history, std::move(cycle)));
  return result;
}

}  // namespace tally::sim
